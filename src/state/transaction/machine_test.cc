#include "transaction/machine.h"

#include <gtest/gtest.h>
#include <sqlite3.h>

#include <optional>
#include <random>
#include <set>
#include <vector>

namespace rq::transaction {
namespace {

using Went = executor::PrivateView::Went;
using Statement = Machine::Statement;
using States = std::vector<State>;
using enum State;

sql::TableUse reads(std::string_view table) { return {.used = {table}}; }
sql::TableUse writes(std::string_view table) { return {.used = {table}, .written = {table}}; }

// What the surroundings say during one request.
struct Request {
  sql::TableUse use;
  Statement kind = Statement::Other;
  Went went = Went::Well;
  Machine::Needs needs;
  bool is_lock_free = true;
  bool is_stale = false;  // others have changed its tables
  bool conflicts = false;
  bool needs_view = false;
  bool lacks_room = false;
  bool waits_for_rows = false, needs_exclusive_lock = false;
};

// Runs one statement, and returns the states that it has passed.
States run(Machine& machine, Request request) {
  States passed;
  bool has_begun = false;
  for (State state = machine.request(0); state != Idle && state < Committing; state = machine.state()) {
    if (state != Dispatching) passed.push_back(state);
    if (state == Dispatching)
      std::exchange(has_begun, true) ? machine.request_ended() : machine.statement(request.kind);
    if (state == Locking) request.is_lock_free ? machine.locked() : machine.refused({Errc::Busy, "held"});
    if (state == LockingRows) request.needs_exclusive_lock ? machine.locked_exclusively() : machine.rows_locked();
    if (state == Confirming || state == ConfirmingEnd) machine.confirmed();
    if (state == AwaitingWrites) machine.writes_awaited();
    if (state == Pinning) machine.pinned();
    if (state == Reading) request.needs_view ? machine.needs_view() : machine.read();
    if (state == OpeningView || state == Refreshing) machine.view_opened();
    if (state == Compiling) {
      const bool drops = request.lacks_room && machine.has_transcript() && !machine.locks_rows();
      drops ? machine.drop_transcript() : machine.compiled(request.use, request.needs);
    }
    if (state == LockingTables)
      machine.tables_locked(std::exchange(request.is_stale, false) ? Gate::View::Move : Gate::View::Good);
    if (state == Moving) {
      const bool conflicts = request.conflicts || !machine.has_transcript();
      machine.moved(conflicts ? std::optional(Error{Errc::TransactionConflict, {}}) : std::nullopt);
    }
    if (state == Executing) {
      const bool repeats = machine.locks_rows() && std::exchange(request.waits_for_rows, false);
      repeats ? machine.repeat() : machine.executed(request.went, machine.writes() != 0);
    }
    if (state == Rejecting) machine.rejected();
  }
  if (machine.state() != Idle) passed.push_back(machine.state());
  return passed;
}

States commit(Machine& machine) { return run(machine, {.kind = Statement::Control, .went = Went::Commit}); }

Machine having_read(Mode mode) {
  Machine machine(mode);
  run(machine, {.use = reads("a")});
  return machine;
}

TEST(Machine, ADeferredTransactionLocksAtItsFirstWrite) {
  Machine machine(Mode::Deferred);
  EXPECT_EQ(run(machine, {.use = reads("a")}),
            (States{Confirming, AwaitingWrites, Pinning, OpeningView, Compiling, Executing}));
  EXPECT_EQ(run(machine, {.use = writes("b"), .is_stale = true}),
            (States{Compiling, Locking, LockingTables, Moving, Compiling, LockingTables, Executing}));
  EXPECT_EQ(run(machine, {.use = writes("b")}), (States{Compiling, Executing}));
  EXPECT_EQ(machine.used(), (sql::TableUse{.used = {"a", "b"}, .written = {"b"}}));
  EXPECT_EQ(commit(machine).back(), Committing);
}

TEST(Machine, AConflictFailsOnlyTheStatementUnlessTheTransactionHasWritten) {
  Machine reader = having_read(Mode::Deferred);
  EXPECT_EQ(run(reader, {.use = writes("a"), .is_stale = true, .conflicts = true}).back(), Rejecting);
  EXPECT_EQ(reader.rejection().code, SQLITE_BUSY);
  EXPECT_FALSE(reader.has_lock());
  EXPECT_EQ(commit(reader).back(), Ended);

  Machine concurrent(Mode::Concurrent);
  run(concurrent, {.use = writes("a")});
  EXPECT_FALSE(concurrent.has_lock());
  EXPECT_EQ(run(concurrent, {.use = reads("a"), .needs = {.lock = true}, .is_stale = true, .conflicts = true}).back(),
            Aborted);
  EXPECT_EQ(concurrent.error().code, Errc::TransactionConflict);
}

TEST(Machine, AfterAYieldItContinuesOnlyIfItsReadsAreUnchanged) {
  for (const bool conflicts : {false, true}) {
    Machine machine = having_read(Mode::Immediate);
    machine.yielded(std::chrono::seconds(5));
    EXPECT_EQ(run(machine, {.use = reads("a"), .is_lock_free = false}), (States{Locking, Rejecting}));
    const States continued{Locking, LockingTables, Moving, Compiling, Executing};
    const States aborted{Locking, LockingTables, Moving, Aborted};
    EXPECT_EQ(run(machine, {.use = reads("a"), .is_stale = true, .conflicts = conflicts}),
              conflicts ? aborted : continued);
    EXPECT_EQ(machine.error().text().find("(-tx-turn-timeout is 5s)") != std::string::npos, conflicts);
  }
  Machine machine = having_read(Mode::ReadCommitted);
  machine.yielded(std::chrono::seconds(5));
  EXPECT_EQ(run(machine, {.kind = Statement::Rollback, .went = Went::Rollback}), (States{Compiling, Executing, Ended}));
}

TEST(Machine, OnlyAHolderThatHasNotWrittenMayYield) {
  EXPECT_FALSE(having_read(Mode::Deferred).may_yield());
  Machine machine = having_read(Mode::Immediate);
  EXPECT_TRUE(machine.may_yield());
  run(machine, {.use = writes("a"), .went = Went::Failed});
  EXPECT_FALSE(machine.may_yield());
}

TEST(Machine, AReadOnlyTransactionNeverLocks) {
  Machine machine = having_read(Mode::ReadOnly);
  EXPECT_EQ(run(machine, {.use = writes("a"), .needs_view = true}),
            (States{Reading, OpeningView, Compiling, Rejecting}));
  EXPECT_EQ(machine.rejection().code, SQLITE_READONLY);
  EXPECT_EQ(run(machine, {.use = reads("a"), .needs = {.lock = true}}), (States{Compiling, Executing}));
}

// The machine asserts its invariants at every step.
TEST(Machine, RandomRequestsReachEveryStateAndCommitOnlyWithTheLock) {
  std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the test is reproducible
  const auto one_in = [&random](unsigned count) { return random() % count == 0; };
  const std::vector<sql::TableUse> uses{{},          reads("a"),  reads("b"),
                                        writes("a"), writes("b"), sql::TableUse::everything()};
  std::set<State> reached{Idle, Dispatching};
  for (int round = 0; round < 20'000; ++round) {
    Machine machine(static_cast<Mode>(random() % 5));
    if (machine.mode() == Mode::ReadCommitted && one_in(2)) machine.use_row_locks();
    while (machine.state() == Idle) {
      if (machine.may_yield() && one_in(3)) machine.yielded(std::chrono::seconds(5));
      Request request{.use = uses[random() % uses.size()],
                      .needs = {.lock = one_in(8)},
                      .is_lock_free = !one_in(6),
                      .is_stale = one_in(3),
                      .conflicts = one_in(3),
                      .needs_view = one_in(2),
                      .lacks_room = one_in(12),
                      .waits_for_rows = one_in(3),
                      .needs_exclusive_lock = one_in(4)};
      if (one_in(6)) request = {.kind = Statement::Setting, .needs_view = true};
      if (one_in(6)) request = {.kind = Statement::Control, .went = Went::Commit, .needs_view = true};
      for (const State state : run(machine, request)) reached.insert(state);
    }
    EXPECT_TRUE(machine.state() != Committing || machine.has_lock());
    EXPECT_TRUE(machine.state() != Validating || (machine.has_transcript() && !machine.has_lock()));
  }
  EXPECT_EQ(reached.size(), static_cast<std::size_t>(Aborted) + 1);
}

}  // namespace
}  // namespace rq::transaction
