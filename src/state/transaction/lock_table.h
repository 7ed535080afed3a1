// LockTable: the row locks of one database, in its leader's memory (docs/design/0037-row-locks.md).
//
// A statement runs first, and then asks for all its locks at once. It gets all or none, in the order of arrival unless
// that order would be a deadlock. They are provisional until end_statement(): a statement that has to wait gives them
// up.
//
// Threads: any. Callbacks run outside of the mutex, perhaps before wait() returns, and must not block. After close(),
// an owner gets no lock. Crash behavior: it stores nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/mutex.h"
#include "executor/row_lock.h"
#include "transaction/priority.h"

namespace rq::transaction {

using executor::RowLock;

class LockTable {
 public:
  using Owner = std::uint64_t;
  using Locks = std::span<const RowLock>;

  Owner open();
  void close(Owner owner, bool committed);  // `committed`: its changes may be in every later snapshot

  // Call it before making sure that the statement's snapshot is current.
  void begin_run(Owner owner);
  enum class Attempt : std::uint8_t {
    Granted,
    Stale,  // granted, but a conflicting holder has committed since begin_run(): run the statement again
    Blocked,
  };
  enum class Order : std::uint8_t { AfterWaiters, BeforeWaiters };
  Attempt try_lock(Owner owner, Locks locks, Order order);
  [[nodiscard]] bool is_available(Owner owner, const RowLock& lock, Order order) const;

  struct Wakeup {
    enum class Reason : std::uint8_t { Granted, Deadlock, Canceled } reason = Reason::Granted;
    std::string other_sql;  // of a deadlock: the statement that waits for this owner
  };
  struct Wait {
    std::size_t keeps = 0;     // a result of end_statement(); later locks are released
    bool is_optional = false;  // in a deadlock, it ends instead of the last wait
    bool is_wide = false;      // outside of its Priority, later waiters pass it, or it ends if it is optional
    std::string sql;
    std::function<void(const Wakeup&)> wake;
  };
  void wait(Owner owner, Locks locks, Wait wait);
  void cancel_wait(Owner owner);
  void update_priorities(SteadyTime now);  // several times a second

  // Keeps the locks up to `keeps`, which it has returned before, and `locks`, which it has granted, except for probes.
  // Next::MayResume: it continues to note the commits of others.
  enum class Next : std::uint8_t { Begins, MayResume };
  std::size_t end_statement(Owner owner, std::size_t keeps, Locks locks, Next next = Next::Begins);
  // Instead of begin_run(), for a statement on the snapshot of the previous one: try_lock() then reports the conflicts
  // since the last begin_run(). False: these are no longer known.
  [[nodiscard]] bool resume_run(Owner owner);

  [[nodiscard]] bool holds(Owner owner, const RowLock& lock) const;
  [[nodiscard]] std::vector<Owner> blockers(Owner owner) const;  // empty unless it waits
  [[nodiscard]] std::map<Owner, Owner> waits() const;            // each waiter, and one of its blockers
  struct Stats {
    std::size_t locks = 0, waiting = 0;
    std::uint64_t waits = 0, deadlocks = 0;
  };
  [[nodiscard]] Stats stats() const;

 private:
  using LockSet = std::unordered_map<std::uint64_t, RowLock::Modes>;
  struct Party {
    Owner owner = 0;
    std::vector<RowLock> held;  // in order, each with only the modes that it has added
    enum class Run : std::uint8_t { None, Running, Paused } run = Run::None;
    std::vector<std::shared_ptr<const LockSet>> commits;  // the locks of those that have committed while it runs
    LockSet earlier_commits;                              // the same, before the last resume_run()
    std::uint64_t rank = UINT64_MAX;                      // of its statement in the queue
    LockSet wanted;                                       // while it waits
    Wait wait;
    Priority priority;
    bool is_passed = false, is_slow = false;  // the second has outlasted a Priority

    void start(Run next);  // it forgets the commits
  };
  struct Holder {
    Party* party;
    RowLock::Modes modes;
  };
  using Parties = std::vector<Party*>;
  class Guard;

  static bool conflict(const LockSet& theirs, const LockSet& wanted);
  [[nodiscard]] LockSet missing(const Party& party, Locks locks) const RQ_REQUIRES(mutex_);
  [[nodiscard]] Parties holders_against(const Party& party, const LockSet& wanted) const RQ_REQUIRES(mutex_);
  [[nodiscard]] Parties waiters_against(const Party& party, const LockSet& wanted) const RQ_REQUIRES(mutex_);
  [[nodiscard]] Parties path(Party& from, const Party& to, Order order) const RQ_REQUIRES(mutex_);
  [[nodiscard]] bool can_grant(const Party& party, const LockSet& wanted, Order order) const RQ_REQUIRES(mutex_);
  void grant(Party& party, RowLock lock) RQ_REQUIRES(mutex_);
  void release_after(Party& party, std::size_t keeps) RQ_REQUIRES(mutex_);
  void end_wait(Party& party, Wakeup wakeup) RQ_REQUIRES(mutex_);
  void break_deadlocks(Party& last) RQ_REQUIRES(mutex_);
  void grant_waiters() RQ_REQUIRES(mutex_);

  mutable Mutex mutex_;
  std::uint64_t last_number_ RQ_GUARDED_BY(mutex_) = 0;
  std::unordered_map<Owner, Party> parties_ RQ_GUARDED_BY(mutex_);
  std::unordered_map<std::uint64_t, std::vector<Holder>> holders_ RQ_GUARDED_BY(mutex_);
  std::map<std::uint64_t, Party*> queue_ RQ_GUARDED_BY(mutex_);  // by rank
  std::vector<std::function<void()>> wakeups_ RQ_GUARDED_BY(mutex_);
  Stats stats_ RQ_GUARDED_BY(mutex_);
};

}  // namespace rq::transaction
