// The executor's checks of disk space and of the quota (sql_executor.h).
#include "executor/space.h"

#include <engine.h>

#include <algorithm>

#include "executor/settings.h"
#include "executor/sql_executor.h"
#include "ledger/sqlite_wal.h"

namespace rq::executor {
namespace {

constexpr std::int64_t kSmallFiles = 256 << 10;  // what a commit adds to the ledger, the change log and the WAL's index
constexpr std::int64_t kAllSpace = INT64_MAX / 4;

}  // namespace

void SqlExecutor::begin_space_checks() {
  const bool checks = options_.space != nullptr && apply_rules(position_.registers) >= kDiskStops;
  space_ = {.room = checks ? std::optional(options_.space->room()) : std::nullopt,
            .database_bytes = writer_->database_bytes()};
}

// After each request. The pages go into the WAL, and those beyond the end of the file also into that. The statement
// journal has the old content of the others, and keeps its space until the commit has ended.
Result<> SqlExecutor::check_space(SupervisedRun& supervised) {
  if (!space_.room) return {};
  const Room& room = *space_.room;
  sqlite3* const db = writer_->connection().handle();
  const auto frame_bytes = static_cast<std::int64_t>(rq_page_bytes(db) + ledger::kFrameHeaderBytes);
  const std::uint64_t bytes = writer_->database_bytes();
  const bool grows = bytes > std::exchange(space_.database_bytes, bytes);
  // Even a write of every page would fit, so counting them is not worth its time.
  if (std::min(room.here, room.quorum) / 4 > static_cast<std::int64_t>(bytes)) return {};
  const auto pages = static_cast<std::int64_t>(rq_changed_pages(db));
  if (pages <= std::exchange(space_.pages, pages)) return {};
  const auto wal_bytes = static_cast<std::int64_t>(shim_->wal_bytes());
  if (std::min(room.here, room.quorum) > pages * frame_bytes * 3 + wal_bytes) return {};
  const std::int64_t taken = room.here - options_.space->room().here;  // by the journal and by spilled pages
  const auto wal_file_bytes = static_cast<std::int64_t>(writer_->wal_file_bytes());
  const std::int64_t unwritten = std::max<std::int64_t>(wal_bytes + pages * frame_bytes - wal_file_bytes, 0);
  const auto beyond_file = static_cast<std::int64_t>(writer_->bytes_beyond_file());
  const std::int64_t committed = std::max(pages * frame_bytes, taken + unwritten) + beyond_file;
  const std::int64_t needed = room.copies_on_write ? std::max(committed, 2 * pages * frame_bytes) : committed;
  // The quorum's room is an estimate. If the leader relied on it, it would hand over a write that nobody can stop.
  if (!room.quorum_has(needed, grows) || !room.fits_here(needed)) {
    can_shrink_ = true;  // the WAL may hold the space that a retry needs
    if (!supervised.may_exceed_disk()) return fail(Errc::Canceled);
  }
  // A commit that has begun binds this member to the write, and with it the leader.
  if (!room.fits_here(needed))
    return fail(Errc::NoSpace, "the disk is full: a write needs " + std::to_string(needed) + " bytes");
  options_.space->claim(unwritten + beyond_file + kSmallFiles);
  return {};
}

bool SqlExecutor::request_filled_disk(const Error& error) const {
  return space_.in_request && error.code == Errc::NoSpace && error.cause != Cause::NoDescriptors;
}

// Temporary files and spilled pages claim nothing in advance, so they can fail a DELETE despite an intact reserve. A
// request that enlarges the database gets the second run too, but check_space() does not let it commit.
Result<> SqlExecutor::run_entry_with_reserve(const raft::Group& group, Work todo, SupervisedRun& supervised) {
  Result<> done = run_entry(group, todo, supervised);
  if (done || !space_.room || !request_filled_disk(done.error())) return done;
  const Room room = *space_.room;
  if (room.here >= room.reserve) return done;  // so large a write is not worth a second run
  options_.space->claim(kAllSpace);
  done = run_entry(group, todo, supervised);
  options_.space->freed(room.reserve);
  return done;
}

// Its pages count twice until a checkpoint, so a member that catches up would need more space than its leader did.
bool SqlExecutor::wal_takes_needed_space() const {
  if (options_.space == nullptr) return false;
  const auto wal_bytes = static_cast<std::int64_t>(status().wal_bytes);
  const Room room = options_.space->room();
  return wal_bytes > 0 && room.here < room.reserve + 4 * wal_bytes;
}

void SqlExecutor::claim_for_checkpoint() {
  if (options_.space == nullptr) return;
  std::uint64_t bytes = writer_->bytes_beyond_file();
  // Overwritten pages get their own space from the reserve, but would first use up what is claimed for the new ones.
  if (bytes > 0 && options_.space->room().copies_on_write) bytes = std::max(bytes, shim_->wal_bytes());
  options_.space->claim(static_cast<std::int64_t>(bytes) + kSmallFiles);
}

// The result depends only on the content of the table, so it is the same on all members, also after a restart.
Result<> SqlExecutor::measure_records() {
  const bool counts = quota(position_.registers) != 0 && apply_rules(position_.registers) >= kRecordsBeyondQuota;
  if (counts) RQ_CHECK(open_once());
  record_bytes_ = counts && once_ ? once_->file_bytes() : 0;
  writer_->extend_quota(record_bytes_);
  return {};
}

}  // namespace rq::executor
