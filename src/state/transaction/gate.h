// Gate: the leader's order between transactions that clients hold open and all other writes
// (docs/design/0019-transactions.md).
//
// A transaction runs in a private view of the database and enters the log as one write at its COMMIT. Between the two
// no other write may enter the log that changes a table which the transaction has used. So
//   - one transaction at a time has the turn to write; others wait for it in order, as long as their Wait says;
//   - the tables that its statements use are held: writes to them wait here until the turn ends;
//   - a turn that lasts longer than `turn` ends as soon as anybody waits. Those who wait with a plain write go first.
//     So they wait for one turn at most, and never fail here;
//   - neither time runs while the holder waits in hold(), or is working (Turn::set_activity()).
//
// Whatever enters the log and changes data passes here: enter() before Replica::propose(), and the Pass is kept until
// its waiter is told: then leave() or failed(). While nobody has the turn that costs one atomic counter each way.
//
// What a transaction does (`uses`: sql/table_use.h, asked on the connection of its view, or any while it has none):
//   turn = gate.turn(lost);                // lost(why) is called if the turn ends by itself
//   turn->take(told);                      // told {}: it has the turn
//   before each statement:
//     turn->hold(uses, mark, told);        // the mark of its view; nullopt while it has none
//     told View::Good: the statement may run. View::Move: mark = gate.mark(); then pin a view, run the statements so
//     far again and compare (other results: roll back, "run it again"); find the uses again, and hold() again
//   pass = turn->commit();                 // for the unit; from here on the turn can't be lost
//   replica.propose(unit); turn->end();    // in this order: who waits must come behind it
// A transaction that only reads needs none of it. One that reads first and takes the turn later calls hold() with the
// uses of all its statements so far.
//
// With row locks, several parties *share* the turn, in the same queue (Turn::share()). Their tables are held against
// plain writes, but not against each other. A sharer that has been idle for `turn` in total loses its share as soon as
// somebody waits for the sharers to end.
//
// With *table locks* (docs/design/0040-table-locks.md), one holder of the turn and the sharers run side by side, and
// wait for each other in hold() if one of them writes a table that the other uses. A sharer's plain queries do not
// count. In a deadlock the holder gives way: it releases its tables, and waits for all of them at once. Behind a
// slow sharer, it also lets others have the turn meanwhile. A holder that uses all tables has the *pause*: it locks
// only their TableUse::scope, and the remaining sharers wait in hold(). No sharer loses its share for being idle.
//
// What holds within one term only is not decided here: a unit of another term than its view's has no effect when it is
// applied. end_all() on a change of the term only tells everybody sooner.
//
// Threads: all functions from any. Callbacks are called once, outside of locks, by whoever brought the event about (the
// apply thread, too), perhaps before the function returns: they must not block. No thread and no timer of its own: the
// owner calls tick() at next_deadline(). The simulator runs this very code.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/result.h"
#include "base/types.h"
#include "sql/table_set.h"

namespace rq::transaction {

class Gate {
 public:
  static constexpr int kMovesMax = 3;  // then all tables are held

  struct Limits {
    std::chrono::nanoseconds turn = std::chrono::seconds(5);  // then it ends if anybody waits
    std::chrono::nanoseconds wait = std::chrono::seconds(5);  // of a transaction, for the turn
    std::size_t held_back_max = 10'000;                       // beyond so many waiting writes the turn ends at once
  };
  // A moment: writes that had left the gate by then are in every view that is pinned later.
  struct Mark {
    std::uint32_t counted = 0;
    std::uint64_t named = 0;
    Index applied;
    std::uint64_t all_written = 0;  // `named` after the last write that may have changed anything
  };
  // For the turn, in idle time of its holders.
  struct Wait {
    std::chrono::nanoseconds limit{0};  // at least Limits::wait
    bool per_holder = false;            // it starts again whenever the turn passes on
    bool keeps_turn = false;            // also while it waits for the tables of a slow sharer
  };
  // What the gate asks of the log.
  class Log {
   public:
    virtual ~Log() = default;
    virtual Index applied() const = 0;
    // The first entry of this leader. Those before it have not passed the gate, and may change any table.
    virtual Index term_start() const = 0;
    // Tells, once, an index that is not before any entry which was proposed until now.
    virtual void newest(std::function<void(Index)> told) = 0;
    virtual bool has_table_locks() const { return false; }  // called outside of the gate's lock
    // A write that may have changed anything has left. Open sharers have locked these tables. Called under the lock.
    virtual void schema_changed(const sql::TableSet& /*in_use*/) {}
  };
  // A write on its way through the log. Leaves when it is destroyed.
  class Pass {
   public:
    Pass() = default;
    Pass(Pass&& other) noexcept : gate_(std::exchange(other.gate_, nullptr)), number_(other.number_) {}
    Pass& operator=(Pass&& other) noexcept;
    ~Pass() { leave(); }
    void leave();
    // Its waiter was told this error. It may yet take effect: then it leaves when that is over.
    void failed(const Error& why);
    explicit operator bool() const { return gate_ != nullptr; }

   private:
    friend class Gate;
    Pass(Gate* gate, std::uint64_t number) : gate_(gate), number_(number) {}
    Gate* gate_ = nullptr;
    std::uint64_t number_ = 0;  // 0: it is only counted
  };
  // For a write that would wait for sharers. Each may be null, and is called instead of letting the write enter.
  struct Detours {
    std::function<void(const sql::TableUse&)> share;  // it can be one of them
    std::function<void()> recompile;                  // the schema has changed, and so may its tables
  };
  enum class View : std::uint8_t { Good, Move, MoveAfterGivingWay };  // after the last, results can differ
  enum class Sharer : std::uint8_t { No, Transaction, Write };
  class Turn;

  // `sooner`: next_deadline() is earlier than it was; as the other callbacks. May be null.
  Gate(const Clock& clock, Log& log, Limits limits, std::function<void()> sooner = nullptr);
  ~Gate();  // behind all turns and passes
  Gate(const Gate&) = delete;

  Mark mark() const;
  bool may_change_schema() const;  // a write that is in progress

  // ---- writes of one request
  // Of rows only (not the schema, settings, the file). nullopt: somebody has the turn, so its tables must be known.
  std::optional<Pass> enter();
  // `compiled`: taken before `uses` was asked. Told at once, or when the turn ends that it waits for.
  // Once `withdrawn` is true, a write that still waits gets an empty Pass. It may be null, and is called under a lock.
  void enter(sql::TableUse uses, const Mark& compiled, std::function<void(Pass)> entered,
             std::function<bool()> withdrawn = nullptr, Detours detours = {});

  // ---- transactions
  // `lost`: the turn ended before end() or commit(); never called while the transaction only waits for it. May be null.
  std::shared_ptr<Turn> turn(std::function<void(const Error&)> lost);
  void end_all(const Error& why);
  // Keeps the turn and all tables for the first Turn::take_reserved(), for this time at most. Does nothing if somebody
  // has the turn. Sharers do not end it, and meanwhile only replays get tables. If it is `for_sharers`, a holder with
  // table locks does not end it either.
  void reserve(std::chrono::nanoseconds time, std::chrono::nanoseconds extension_max = {}, bool for_sharers = false);
  // A replay has made progress: a reservation lasts for at least kReplayPause from now, within its `extension_max`.
  void extend_reservation();
  bool is_reserved() const;
  static constexpr std::chrono::milliseconds kReplayPause{250};

  // ---- time
  SteadyTime next_deadline() const;  // max: nothing waits for a time
  void tick();

  struct Stats {
    bool taken = false;             // somebody has the turn
    std::size_t waiting_turns = 0;  // transactions that wait for it, or for table locks
    std::size_t held_back = 0;      // writes that wait for its end
    std::uint64_t turns_lost = 0, held_back_ever = 0, ways_given = 0;
    std::size_t sharers = 0;
  };
  Stats stats() const;

 private:
  struct State;
  template <class Change>
  void with_state(Change&& change);
  void leave(std::uint64_t number);
  void doubt(std::uint64_t number);
  void ask_newest();
  void drained();

  // Writes that are only counted: how many ever entered (high half, modulo 2^32), whether somebody has the turn (then
  // none may), how many are under way.
  static constexpr std::uint64_t kEntered = std::uint64_t{1} << 32, kTaken = std::uint64_t{1} << 31;
  std::atomic<std::uint64_t> counted_{0};
  Log& log_;
  mutable Mutex mutex_;
  const std::unique_ptr<State> state_ RQ_POINTEE_GUARDED_BY(mutex_);
};

// The part of one transaction. Any thread, one at a time, except that end() may interrupt it.
class Gate::Turn {
 public:
  ~Turn();  // as end()
  Turn(const Turn&) = delete;

  // Before take(). `released` is called once: when the Pass of its commit() has left, or else when its turn ends.
  // Once `withdrawn` is true, it loses its share, unless it commits. That function is as for enter().
  void share(Sharer as, std::function<void(bool committed)> released, std::function<bool()> withdrawn = nullptr);
  // A sharer keeps the others from running, or waits to do so. Another party pauses them from its first hold().
  void set_exclusive(bool exclusive);
  void set_replaying(bool replaying);
  // Told {} when it has the turn. Errc::Busy: others had it for too long.
  void take(std::function<void(const Result<>&)> told, Wait wait = {});
  // The same for the committer of concurrent transactions: it goes before the transactions that wait, and waits without
  // a limit. It ends one turn before it asks for the next, so the two kinds alternate.
  void take_next(std::function<void(const Result<>&)> told);
  // As take(), but if the turn is reserved it gets it at once. The writes that were held back then wait for its end.
  void take_reserved(std::function<void(const Result<>&)> told, Wait wait = {});
  // From now on nobody changes `uses` (and what was held before). Told when the writes to them that were under way are
  // applied: whether the view of that mark shows them as they are. The third Move of a view holds all tables, so that
  // it is the last. Errc::Timeout: the turn is lost, what was done in it is to be forgotten.
  // Errc::TransactionConflict: the same, because sharers have kept its tables beyond a Wait that is not `per_holder`.
  void hold(const sql::TableUse& uses, const std::optional<Mark>& view, std::function<void(const Result<View>&)> told,
            bool has_locking_clause = false);
  // Of a sharer: holds these tables against later writes, without waiting for earlier ones. To read them, call hold().
  void hold_unread(const sql::TableSet& tables);
  // Of the holder, which begins as Idle. Progressing is Working, and also cancels its earlier idle time for everybody.
  // Yielding is Idle, but if the turn ends by itself, `lost` is not called: the next call here returns Yielded.
  enum class Activity : std::uint8_t { Idle, Yielding, Working, Progressing };
  enum class Standing : std::uint8_t { Holds, Yielded, Lost };
  Standing set_activity(Activity activity);
  bool is_held() const;  // from any thread
  // Of a sharer without the exclusive lock, just before commit(). False: a pause or a schema change has come since its
  // last hold(), so it must call that again.
  [[nodiscard]] bool begin_commit();
  // For the write that carries the transaction. Errc::Timeout: lost.
  Result<Pass> commit();
  // Whoever waits goes on. What it waits for itself is told Errc::Canceled. May be called twice.
  void end();
  void end_if_waiting_for_tables();  // those of sharers

 private:
  friend class Gate;
  Turn(Gate& gate, std::uint64_t id) : gate_(gate), id_(id) {}
  enum class Place : std::uint8_t { First, Last, Reserved };
  void queue_up(Place place, Wait wait, std::function<void(const Result<>&)> told);
  Gate& gate_;
  const std::uint64_t id_;
};

}  // namespace rq::transaction
