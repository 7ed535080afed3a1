#include "transaction/abandoned_writes.h"

#include <string>
#include <string_view>

#include "base/assert.h"
#include "command/unit_parts.h"
#include "replica/group.h"
#include "sql/changed_tables.h"

namespace rq::transaction {
namespace {

sql::TableSet changed_by(sql::Connection& connection, const replica::AbandonedWrite& write) {
  const Result<replica::GroupView> group = replica::read_group(*write.payload);
  if (!group) return sql::TableSet::all();
  RQ_ASSERT(write.position < group->proposals.size());
  const std::string_view bytes = group->proposals[write.position];
  std::size_t examined = bytes.size();
  pb::Proposal proposal;
  if (examined > AbandonedWrites::kExaminedBytesMax ||
      !proposal.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || proposal.has_load_image())
    return sql::TableSet::all();
  if (proposal.request().read_only()) return {};
  sql::ChangedTables changed(connection);
  const auto add = [&changed](const pb::Request& request) {
    for (const pb::Statement& statement : request.statements()) changed.add(statement.sql());
  };
  for (const std::string& compressed : proposal.request().unit().parts()) {
    const Result<pb::Request> part = command::decompress_part(compressed);
    if (!part) return sql::TableSet::all();
    examined += part->ByteSizeLong();
    if (examined > AbandonedWrites::kExaminedBytesMax) return sql::TableSet::all();
    add(*part);
  }
  add(proposal.request());
  return changed.tables();
}

Error still_running(Index index) {
  return {.code = Errc::Timeout,
          .detail = "index " + std::to_string(index.value) +
                    ": timeout waiting for fsm: a write whose client has left is still changing a table of this "
                    "query; retry, cancel the write, or use level=weak to read the state before it",
          .cause = Cause::NotApplied};
}

}  // namespace

void AbandonedWrites::wait(const pb::Request& request, SteadyTime deadline, const Done& done) {
  std::vector<replica::AbandonedWrite> writes = replica_.abandoned_writes();
  if (writes.empty()) return done(sql::TableSet());
  const Result<> queued = pool_.submit(
      [this, &request, deadline, done, writes = std::move(writes)](sql::Reader* reader, const Error* error) {
        if (error != nullptr) return done(fail(*error));
        Conflict conflict = find_conflict(reader->connection(), request, writes);
        const Index last = conflict.last;
        replica_.wait_applied(last, deadline, [done, conflict = std::move(conflict)](const Result<Index>& applied) {
          if (applied) return done(conflict.others);
          done(fail(applied.error().code == Errc::Timeout ? still_running(conflict.last) : applied.error()));
        });
      });
  if (!queued) done(fail(queued.error()));
}

AbandonedWrites::Conflict AbandonedWrites::find_conflict(sql::Connection& connection, const pb::Request& request,
                                                         const std::vector<replica::AbandonedWrite>& writes) {
  const sql::TableSet queried = sql::queried_tables(connection, request);
  const std::lock_guard lock(mutex_);  // also keeps all threads of the pool from examining the same write
  changed_.erase(changed_.begin(), changed_.lower_bound({writes.front().index, 0}));
  Conflict conflict;
  for (const replica::AbandonedWrite& write : writes) {
    const auto [known, is_new] = changed_.try_emplace({write.index, write.position});
    if (is_new) known->second = changed_by(connection, write);
    if (known->second.meets(queried))
      conflict = {.last = write.index};
    else if (write.index > conflict.last)
      conflict.others.add(known->second);
  }
  return conflict;
}

}  // namespace rq::transaction
