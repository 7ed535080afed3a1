// Keeper: what a node does beside its requests: snapshots (make what is applied durable, move it into the database
// file, cut the log), the next log segment ahead of need, VACUUM and optimize when they are due.
//
// A snapshot copies nothing and stops nobody: SQLite's WAL is synced beside the apply thread, a checkpoint moves it in
// the background, whole segments of the log are removed. Taken when the log has grown by `log_entries` entries since
// the last one or SQLite's WAL has reached `wal_bytes` (looked at every `interval` to twice of it), when the log takes
// more than half of `log_bytes_max` on disk, and on request. VACUUM and optimize go through the log, proposed by
// whoever leads; the time of the last run is that of its entry, kept in maintenance.json on every node, so that a
// change of leader repeats nothing. Threads: the loop `snapshot`; public functions from any. stop() ends it; may be
// called twice. Crash: nothing here needs undoing; each step leaves a state that recovery knows (ledger, log segments).
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/loop.h"
#include "base/metrics.h"
#include "base/result.h"
#include "executor/executor.h"
#include "io/disk.h"
#include "replica/replica.h"
#include "store/disk_share.h"

namespace rq::store {

struct KeeperOptions {
  std::string dir;                                               // of the node's data
  std::uint64_t log_entries = 8192;                              // -raft-snap; 0: off
  std::uint64_t wal_bytes = 4u << 20;                            // -raft-snap-wal-size; 0: off
  std::chrono::nanoseconds interval = std::chrono::seconds(10);  // -raft-snap-int
  std::uint64_t log_bytes_max = 256u << 20;                      // trailing entries go beyond it
  DiskShare* disk_share = nullptr;                               // lowers log_bytes_max; may be null
  bool is_main = true;                                           // these two determine its share
  std::function<std::uint64_t()> quota;
  std::chrono::nanoseconds vacuum_every{0}, optimize_every{0};   // 0: off
  std::function<Result<>()> room_for_vacuum = [] { return Result<>(); };
  std::function<void(const pb::Proposal&, std::shared_ptr<executor::SqlWaiter>)> propose;  // an entry of its own
  std::function<void()> release_unused;  // called on the apply thread every few seconds; may be null
  std::uint64_t trailing() const { return log_entries + log_entries / 4; }
};

class Keeper {
 public:
  Keeper(KeeperOptions options, io::Disk& disk, Clock& clock, Rng& rng, Metrics& metrics, executor::Executor& executor,
         replica::Replica& replica);
  ~Keeper() { stop(); }
  void start();
  void stop();

  // POST /snapshot: `trailing` 0: the default. The value: whether there was anything new. Any other `trailing` is
  // exact: a member that needs an older entry gets a snapshot, also after a restart, even if a segment still holds it.
  void snapshot(std::uint64_t trailing, std::function<void(Result<bool>)> done);
  // Removes the entries up to `index` from the Raft log, the change log and SQLite's WAL. A log's last file can be
  // removed only after a later entry. Errc::Busy: repeat the call; the detail says what it waits for.
  struct Erasure {
    Index index;
    journal::Undelivered undelivered;
    std::function<void(const Result<>&)> done;
  };
  void erase(Erasure erasure);
  // An entry that runs VACUUM or optimize was applied; on the apply thread.
  void maintained(executor::Maintenance kind, WallTime sealed);

  // Keeps the log from archived() on for the history archive, while the log takes at most `bytes_max` and a quarter of
  // the free disk. Until set_archived() is called, that is the whole log.
  void retain_for_archive(std::uint64_t bytes_max) { backlog_bytes_ = bytes_max; }
  void set_archived(Index index) { archived_ = index.value; }
  Index archived() const { return Index{archived_.load()}; }  // 0: unknown

  struct Facts {
    Index index;  // of the last snapshot; 0: none yet
    Term term;
    WallTime taken{};
    std::optional<WallTime> last_vacuum, next_vacuum;
  };
  Facts facts() const;

 private:
  struct Request {
    std::uint64_t trailing;
    std::function<void(Result<bool>)> done;
    Index erased = {};  // not 0: instead of a snapshot, erase_log()
  };
  void post(Request request);
  Result<bool> erase_log(Index index);
  Pause pass();
  void work(std::vector<Request> requests);
  void follow_disk_budget();
  bool due();
  Index cut_limit() const;
  Result<bool> take(std::uint64_t trailing);
  Result<> withhold_log(std::uint64_t trailing);
  void propose_maintenance();
  void propose(executor::Maintenance kind);
  void load_times();
  void store_times();
  std::chrono::nanoseconds jittered();

  const KeeperOptions options_;
  io::Disk& disk_;
  Clock& clock_;
  Rng& rng_;
  Metrics& metrics_;
  executor::Executor& executor_;
  replica::Replica& replica_;

  SteadyTime check_at_, release_at_;  // snapshot thread
  std::uint64_t log_limit_ = options_.log_bytes_max;
  Index cut_for_limit_;  // how far the log could be cut when it last exceeded its limit
  std::uint64_t commits_taken_ = 0;
  Index applied_taken_;
  Index erased_;                // the highest Erasure::index so far
  std::string erased_segment_;  // the last one that can have entries up to it
  Index log_first_;  // earlier entries are not sent to members
  bool unknown_before_ = false;  // no snapshot was taken by this process, and there is something from before
  SteadyTime vacuum_again_, optimize_again_;
  std::atomic<std::uint64_t> cut_applied_{0};
  std::atomic<std::uint64_t> backlog_bytes_{0}, archived_{0};

  mutable std::mutex mutex_;  // guards all below
  std::vector<Request> requests_;
  Facts facts_;
  std::optional<WallTime> vacuum_at_, optimize_at_;  // the last runs; at first start: that start
  bool times_changed_ = false;
  bool started_ = false, stop_ = false;
  Loop loop_{{"snapshot"}, [this] { return pass(); }};
};

}  // namespace rq::store
