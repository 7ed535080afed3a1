// The time and the memory that an OpenTransaction may use (docs/design/0033-waiting-transactions.md).
#include <engine.h>

#include <algorithm>
#include <string>

#include "executor/settings.h"
#include "transaction/open_transaction.h"

namespace rq::transaction {
namespace {

// A transaction whose client has sent so many rows is an import, and gets that multiple of its time.
constexpr std::int64_t kImportRows = 1000;
constexpr std::size_t kImportBytes = 8U << 10;
constexpr int kImportTimeFactor = 10;

constexpr std::size_t kTranscriptTextsMax = 10'000, kTranscriptBytesMax = 64U << 20;
constexpr std::size_t kUnitBytesMax = 500U << 20;  // it must fit into one log entry
constexpr std::size_t kCopiesOfParts = 3;          // at the peak of its commit

}  // namespace

// ---- time

// It never falls back, because a client may reset its migration_timeout before COMMIT.
void OpenTransaction::update_time_limit() {
  if (const std::uint32_t milliseconds = call_->request.session().migration_timeout_ms(); milliseconds != 0) {
    migration_timeout_ms_ = milliseconds;
    short_ = false;  // short statements do not get view_limits()
    time_limit_ = std::chrono::milliseconds(milliseconds);
    extended_ = true;
  } else if (!extended_ && ground_.limits.statements == 0 && view_ && view_->text_bytes() >= kImportBytes &&
             std::max(static_cast<std::int64_t>(writes_), counters_.total_changes - begun_with_.total_changes) >=
                 kImportRows) {
    const bool may_overflow = ground_.limits.total > std::chrono::years(1);
    time_limit_ = ground_.limits.total * (may_overflow ? 1 : kImportTimeFactor);
    extended_ = true;
  }
}

SteadyTime OpenTransaction::until() const {
  const SteadyTime start = started_;
  return start == SteadyTime::max() ? start : start + time_limit_.load();
}

std::chrono::nanoseconds OpenTransaction::lock_wait() const {
  if (read_committed_ || extended_) return time_limit_;
  return std::chrono::milliseconds(call_->request.session().busy_timeout_ms());
}

executor::PrivateView::Limits OpenTransaction::view_limits() {
  const std::int64_t room = migration_timeout_ms_ != 0 ? ground_.disk_room() : 0;
  disk_allowance_ = std::max(disk_allowance_, room);  // its own files reduce the room
  return {.deadline = until(), .changed_bytes = static_cast<std::uint64_t>(disk_allowance_)};
}

void OpenTransaction::set_working(bool working) {
  using Activity = Gate::Turn::Activity;
  if (turn_) turn_->set_activity(!working ? Activity::Idle : extended_ ? Activity::Progressing : Activity::Working);
}

void OpenTransaction::expire(std::string why) {
  std::unique_lock lock(mutex_);
  const bool may_replay = !call_ && !committing_ && last_step_ != 0 && !has_turn() && writes_ == 0;
  lock.unlock();
  end(may_replay ? command::rolled_back(Cause::Disconnect, std::move(why))
                 : Error{Errc::TransactionTimeout, std::move(why)});
}

// ---- memory

OpenTransaction::Room OpenTransaction::reserve_for(const pb::Statement& text) {
  const executor::PrivateView::Size kept = view_->kept_bytes();
  const std::size_t plain = kept.plain + text.ByteSizeLong(), bytes = plain + kept.compressed;
  const std::size_t cost = request_cost(plain) + (kCopiesOfParts * kept.compressed);
  const bool fits = bytes <= kUnreservedBytes || (bytes <= kUnitBytesMax && memory_.try_resize(cost));
  const bool is_long = writes_ != 0 && view_->texts() >= std::max(kTranscriptTextsMax, ground_.limits.statements);
  if (view_->has_transcript() && view_->texts() != 0 && (!fits || is_long || plain > kTranscriptBytesMax) &&
      executor::apply_rules(view_->settings()) >= executor::kUnitParts)
    return Room::OnlyWithoutTranscript;
  return fits ? Room::Enough : Room::None;
}

Error OpenTransaction::lack_of_room(const pb::Statement& text) const {
  const executor::PrivateView::Size kept = view_->kept_bytes();
  const std::size_t plain = kept.plain + text.ByteSizeLong();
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

// Its reader and its view each have a copy of the schema. The holder of the write lock is never refused.
bool OpenTransaction::reserve_connections() {
  const std::size_t bytes = ground_.schema_size.bytes * (read_only_ ? 1 : 2);
  return bytes <= kUnreservedBytes || connection_memory_.try_resize(bytes) || turn_;
}

// That takes a walk through the schema, so it is done once for each version.
void OpenTransaction::measure_schema() {
  if (!reader_ || writes_ != 0) return;
  sqlite3* const reader = reader_->reader().connection().handle();
  const std::int64_t version = rq_schema_version(reader);
  if (ground_.schema_size.version.exchange(version) == version) return;
  int bytes = 0, unused = 0;
  sqlite3_db_status(view_ ? view_->connection().handle() : reader, SQLITE_DBSTATUS_SCHEMA_USED, &bytes, &unused, 0);
  // Measured, with its pages and the overhead of malloc.
  ground_.schema_size.bytes = static_cast<std::size_t>(bytes) / 2 * 5;
}

}  // namespace rq::transaction
