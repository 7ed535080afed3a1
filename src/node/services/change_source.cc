#include "services/change_source.h"

#include "executor/settings.h"
#include "store/store.h"

namespace rq::services {

std::optional<std::uint32_t> public_history(const store::Store& store) {
  const replica::MembershipRecord record = store.raft_view().record;
  if (record.cluster_id == 0) return std::nullopt;
  if (const std::uint32_t recovered = replica::history(record); recovered != 0) return recovered;
  // An imported cluster has no state from before its first entry.
  const auto founded = ledger::decode(std::string_view(record.base_machine).substr(0, ledger::kLineBytes));
  if (!founded || executor::apply_rules(founded->position.registers) < executor::kExactCapture) return 0;
  return replica::history_of_cluster(record.cluster_id);
}

void find_uncaptured_tables(store::Store& store, const std::function<void(UncapturedTables)>& done) {
  const Result<> submitted = store.read_pool().submit([done](sql::Reader* reader, const Error* error) {
    done(reader == nullptr ? fail(*error) : sql::uncaptured_tables(reader->connection()));
  });
  if (!submitted) done(fail(submitted.error()));
}

}  // namespace rq::services
