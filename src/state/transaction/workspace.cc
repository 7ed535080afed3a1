#include "transaction/workspace.h"

#include <engine.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "executor/settings.h"
#include "sql/statement_facts.h"
#include "transaction/conflict.h"

namespace rq::transaction {
namespace {

constexpr std::size_t kTranscriptTextsMax = 10'000, kTranscriptBytesMax = 64U << 20;
constexpr std::size_t kUnitBytesMax = 500U << 20;  // it must fit into one log entry
constexpr std::size_t kCopiesOfParts = 3;          // at the peak of its commit

}  // namespace

Result<std::optional<Error>> repeat_statements(const Machine& machine, const executor::PrivateView& earlier,
                                               executor::PrivateView& view,
                                               const executor::PrivateView::Limits& limits) {
  // Either decides which tables the earlier statements have used.
  if (!machine.used().used.empty() && view.schema() != earlier.schema()) return schema_conflict();
  if (machine.mode() == Mode::FellBack && !executor::same_settings(view.settings(), earlier.settings()))
    return schema_conflict();
  RQ_TRY(const bool same, view.repeat(earlier, limits));
  return same ? std::nullopt : std::optional(conflict_at(view.last_sql()));
}

// ---- the view

Result<> Workspace::begin(executor::PrivateView& view, sql::PinnedRead& reader) const {
  return view.begin(reader.reader(), {ground_.settings(), begun_with_});
}

Result<> Workspace::open_view(Mode mode) {
  RQ_ASSERT(reader_ && !view_);
  view_ = ground_.views.take();
  return mode == Mode::ReadOnly ? begin(*view_, *reader_) : renew_view();
}

// The mark and the term are taken first, so that the snapshot has all that they stand for.
Result<> Workspace::renew_view() {
  view_->end();
  mark_ = ground_.gate.mark();
  term_ = ground_.replica.applied_term();
  RQ_CHECK(reader_->renew());
  if (reader_->outdated()) {
    RQ_TRY(sql::PinnedRead reader, ground_.pool.pin(reader_.get()));
    reader_ = std::make_shared<sql::PinnedRead>(std::move(reader));
  }
  RQ_CHECK(begin(*view_, *reader_));
  measure_schema();
  return {};
}

Result<std::optional<Error>> Workspace::move_view(const Machine& machine, const executor::PrivateView::Limits& limits) {
  if (view_->texts() == 0) {
    RQ_CHECK(renew_view());
    return std::nullopt;
  }
  const Gate::Mark mark = ground_.gate.mark();
  const Term term = ground_.replica.applied_term();
  RQ_TRY(sql::PinnedRead reader, ground_.pool.pin(reader_.get()));
  auto pinned = std::make_shared<sql::PinnedRead>(std::move(reader));
  Views::View view = ground_.views.take();
  auto conflict = [&]() -> Result<std::optional<Error>> {
    RQ_CHECK(begin(*view, *pinned));
    return repeat_statements(machine, *view_, *view, limits);
  }();
  if (conflict && !*conflict) {
    std::swap(view, view_);
    std::swap(pinned, reader_);
    mark_ = mark;
    term_ = term;
  }
  ground_.views.give_back(std::move(view));
  return conflict;
}

Result<> Workspace::restore_view(RowTransaction& rows, const executor::PrivateView::Limits& limits) {
  if (!view_) view_ = ground_.views.take();
  RQ_CHECK(renew_view());
  return rows.restore(*view_, mark_, term_, limits);
}

// What does not compile in the view cannot change anything there, whatever it may do elsewhere.
sql::TableUse Workspace::tables_of(const pb::Request& statement) {
  const std::uint32_t facts = sql::examine(statement);
  if (facts == sql::kExplain) return {};
  sql::TableUse use = view_->uses_of(statement);
  constexpr std::uint32_t kActs = sql::kPragmaSetting | sql::kPragmaData | sql::kVacuum | sql::kAttach;
  if (!use.written.is_all() || (facts & kActs) != 0) return use;
  const Result<sql::Statement> first = view_->connection().prepare(statement.statements(0).sql(),
                                                                   sql::Connection::Reuse::Fresh);
  return first ? use : sql::TableUse();
}

void Workspace::release_view() {
  if (view_) ground_.views.give_back(std::exchange(view_, {}));
}

void Workspace::release() {
  release_view();
  reader_.reset();
  connection_memory_.release();
  if (std::exchange(has_place_, false)) ground_.views.leave_place();
}

// ---- memory

Workspace::Room Workspace::reserve_for(const pb::Statement& statement, const Machine& machine) {
  const executor::PrivateView::Size kept = view_->kept_bytes();
  const std::size_t plain = kept.plain + statement.ByteSizeLong(), bytes = plain + kept.compressed;
  const std::size_t cost = request_cost(plain) + (kCopiesOfParts * kept.compressed);
  const bool fits = bytes <= kUnreservedBytes || (bytes <= kUnitBytesMax && statement_memory_.try_resize(cost));
  const bool spares_exclusive_lock = executor::has_table_locks(view_->settings());
  const std::size_t texts_max = spares_exclusive_lock ? 2 * kTranscriptTextsMax : kTranscriptTextsMax;
  const bool is_long = machine.writes() != 0 &&
                       view_->texts() >= std::max(texts_max, ground_.options.limits.statements);
  if (view_->has_transcript() && view_->texts() != 0 && (!fits || is_long || plain > kTranscriptBytesMax) &&
      executor::apply_rules(view_->settings()) >= executor::kUnitParts)
    return Room::OnlyWithoutTranscript;
  return fits ? Room::Enough : Room::None;
}

// Only short statements need the transcript of such a view.
Workspace::Room Workspace::reserve_for_rows(const pb::Statement& statement, const RowTransaction& rows) {
  if (view_->texts() >= kTranscriptTextsMax || view_->text_bytes() > kUnreservedBytes) view_->drop_transcript();
  const std::size_t plain = statement.ByteSizeLong();
  const bool fits = plain + rows.bytes() <= kUnreservedBytes ||
                    statement_memory_.try_resize(request_cost(plain) + (2 * rows.bytes()));
  return fits ? Room::Enough : Room::None;
}

Error Workspace::lack_of_room(const pb::Statement& statement) const {
  const executor::PrivateView::Size kept = view_->kept_bytes();
  const std::size_t plain = kept.plain + statement.ByteSizeLong();
  const auto rolled_back = [](const std::string& why) {
    return command::rolled_back(Cause::Memory, "the transaction was rolled back: " + why);
  };
  if (plain + kept.compressed > kUnitBytesMax)
    return rolled_back("its statements exceed the " + std::to_string(kUnitBytesMax >> 20) +
                       " MiB of one write; split it");
  MemoryBudget& budget = process_budget();
  if (budget.refuse(request_cost(plain) + (kCopiesOfParts * kept.compressed)).code == Errc::Busy)
    return rolled_back("other large transactions are using the memory that it needs; retry it");
  const std::size_t copies = kept.compressed > plain ? kCopiesOfParts : request_cost(1);
  return rolled_back("its statements exceed the " + std::to_string(budget.largest() / copies >> 20) +
                     " MiB that the leader's -memory-limit allows; split it, or raise the limit");
}

bool Workspace::reserve_connections(Mode mode) {
  const std::size_t bytes = ground_.views.schema_bytes() * (mode == Mode::ReadOnly ? 1 : 2);
  return bytes <= kUnreservedBytes || connection_memory_.try_resize(bytes);
}

bool Workspace::can_pin_quickly(Mode mode) const {
  if (!ground_.views.has_large_schema()) return true;
  const sql::ReadPool::Stats readers = ground_.pool.stats();
  return readers.connections > readers.busy && (mode == Mode::ReadOnly || ground_.views.spares() != 0);
}

// Applying a long row log again for each statement would take quadratic time.
bool Workspace::keep_view(const RowTransaction& rows) {
  Views& views = ground_.views;
  if (2 * views.schema_bytes() <= kUnreservedBytes) return true;
  if (rows.bytes() > kShortRowLogBytes) return reserve_connections(Mode::ReadCommitted);
  if (!views.has_memory_for_places()) return false;
  if (!views.has_large_schema()) return true;
  has_place_ = has_place_ || views.take_place(rows.bytes());
  return has_place_;
}

// That takes a walk through the schema, so it is done once for each version.
void Workspace::measure_schema() {
  if (!reader_) return;
  sqlite3* const reader = reader_->reader().connection().handle();
  const std::int64_t version = rq_schema_version(reader);
  if (ground_.schema_version.exchange(version) == version) return;
  int bytes = 0, unused = 0;
  sqlite3_db_status(view_ ? view_->connection().handle() : reader, SQLITE_DBSTATUS_SCHEMA_USED, &bytes, &unused, 0);
  // Measured, with its pages and the overhead of malloc.
  ground_.views.set_schema(version, static_cast<std::size_t>(bytes) / 2 * 5);
}

}  // namespace rq::transaction
