// WalLimit: keeps SQLite's WAL near its limit when short readers always overlap (docs/design/0019-transactions.md).
//
// SQLite restarts the WAL only at a moment when no reader uses it. Beyond the limit this class makes such a moment: new
// transactions wait until the open ones have ended, then other new readers wait too, then the apply thread checkpoints
// and all are admitted. Nobody waits for a reader that has already run for `patience`, and writers are never held.
// A transaction with row locks can give up its snapshot between requests, so it counts as one of the other readers.
//
// Threads: look() from one thread; the rest from any. Work that had to wait runs in look() or stop().
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "base/clock.h"

namespace rq::transaction {

class WalLimit {
 public:
  enum class Reader : std::uint8_t { Transaction, Other };
  // Asks the apply thread for a checkpoint; calls `done` afterwards, or never.
  using Checkpoint = std::function<void(std::function<void()> done)>;
  WalLimit(std::uint64_t bytes, std::chrono::nanoseconds patience, Checkpoint checkpoint);

  bool admits(Reader reader) const {
    return stage_.load(std::memory_order_relaxed) < (reader == Reader::Transaction ? Stage::Transactions : Stage::All);
  }
  void admit(Reader reader, std::function<void()> work);  // runs it now, or when the reader is admitted
  // For a reader with a connection outside the pool, such as a backup: it is waited for until the value is destroyed.
  std::shared_ptr<void> track(SteadyTime now);

  struct Facts {
    SteadyTime now;
    std::uint64_t wal_bytes = 0;
    bool transactions_read = false;              // some transaction without row locks holds a snapshot
    SteadyTime oldest_read = SteadyTime::max();  // transactions included; max: none
  };
  struct Verdict {
    std::chrono::nanoseconds look_again;
    bool roll_back_long_transactions = false;  // those that have been open for `patience` and hold a snapshot
    bool release_snapshots = false;            // of the idle transactions with row locks
  };
  Verdict look(const Facts& facts);
  void stop();  // admits everybody, permanently

 private:
  enum class Stage : std::uint8_t { Nobody, Transactions, All, Checkpoint };  // who waits
  Stage next_stage(const Facts& facts, SteadyTime oldest) const;
  SteadyTime oldest_tracked();
  void enter(Stage stage);

  const std::uint64_t bytes_;
  const std::chrono::nanoseconds patience_;
  const Checkpoint checkpoint_;

  // Of the thread that calls look().
  std::uint64_t seen_bytes_ = 0, retry_bytes_ = 0;
  SteadyTime too_large_since_ = SteadyTime::max(), give_up_at_, next_release_;
  std::shared_ptr<std::atomic<bool>> checkpointed_;

  std::mutex mutex_;  // guards the rest; stage_ changes only with it held
  std::atomic<Stage> stage_{Stage::Nobody};
  bool stopped_ = false;
  std::vector<std::function<void()>> waiting_;
  std::vector<std::weak_ptr<SteadyTime>> tracked_;
};

}  // namespace rq::transaction
