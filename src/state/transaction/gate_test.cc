#include "transaction/gate.h"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <condition_variable>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "transaction/exclusive.h"

namespace rq::transaction {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class HandClock final : public Clock {
 public:
  SteadyTime now() const override { return now_; }
  WallTime wall() const override { return {}; }
  SteadyTime now_{std::chrono::hours(1)};
};

class HandLog final : public Gate::Log {
 public:
  Index applied() const override { return applied_; }
  void newest(std::function<void(Index)> told) override { asked_.push_back(std::move(told)); }
  Index term_start() const override { return term_start_; }
  bool has_table_locks() const override { return has_table_locks_; }
  bool has_table_locks_ = false;
  Index applied_{7}, term_start_;
  std::vector<std::function<void(Index)>> asked_;
};

sql::TableUse writes(std::string_view table) { return {{table}, {table}}; }
sql::TableUse reads(std::string_view table) { return {{table}, {}}; }

class GateTest : public ::testing::Test {
 protected:
  // One transaction as its owner sees it.
  struct Transaction {
    explicit Transaction(Gate& gate) : turn(gate.turn([this](const Error& why) { lost = why.code; })) {}
    std::function<void(const Result<>&)> note_taken() {
      return [this](const Result<>& told) { taken = told ? "yes" : told.error().code == Errc::Busy ? "busy" : "no"; };
    }
    void take() { turn->take(note_taken()); }
    void take_next() { turn->take_next(note_taken()); }
    void hold(const sql::TableUse& uses) {
      held = "";
      turn->hold(uses, view, [this](const Result<Gate::View>& told) {
        held = !told ? "lost" : *told == Gate::View::Good ? "good" : "move";
      });
    }
    std::shared_ptr<Gate::Turn> turn;
    std::optional<Gate::Mark> view;
    std::string taken, held;
    std::optional<Errc> lost;
  };
  // With the turn, a view, and `uses` held.
  void begin(Transaction& one, const sql::TableUse& uses) {
    one.take();
    ASSERT_EQ(one.taken, "yes");
    one.hold(uses);
    ASSERT_EQ(one.held, "move");
    one.view = gate_.mark();
    one.hold(uses);
    ASSERT_EQ(one.held, "good");
  }
  // A write of one request; its pass is kept until `passes_[name]` goes.
  void write(const std::string& name, const sql::TableUse& uses) {
    gate_.enter(uses, gate_.mark(), [this, name](Gate::Pass pass) {
      order_ += name + " ";
      passes_[name] = std::move(pass);
    });
  }
  void pass_time(std::chrono::nanoseconds time) {
    clock_.now_ += time;
    gate_.tick();
  }

  HandClock clock_;
  HandLog log_;
  int sooner_ = 0;
  Gate gate_{clock_, log_, {}, [this] { ++sooner_; }};
  std::map<std::string, Gate::Pass> passes_;
  std::string order_;
};

TEST_F(GateTest, WritesAreOnlyCountedWhileNobodyHasTheTurn) {
  auto one = gate_.enter();
  ASSERT_TRUE(one);
  Transaction transaction(gate_);
  transaction.take();
  EXPECT_EQ(transaction.taken, "yes");
  EXPECT_FALSE(gate_.enter());
  transaction.turn->end();
  EXPECT_TRUE(gate_.enter());
}

TEST_F(GateTest, AnExclusiveEntryFollowsEarlierWritesAndPrecedesLaterOnes) {
  std::optional<Gate::Pass> counted = gate_.enter();
  write("named", writes("a"));
  enter_exclusively(gate_, [this](const Result<Gate::Pass>& pass) {
    write("meanwhile", writes("c"));
    order_ += pass ? "exclusive " : "failed ";
  });
  write("later", writes("b"));
  pass_time(seconds(100));
  passes_.erase("named");
  EXPECT_EQ(order_, "named ");
  counted.reset();
  EXPECT_EQ(order_, "named exclusive later meanwhile ");

  std::optional<Error> error;
  enter_exclusively(gate_, [&error](const Result<Gate::Pass>& pass) { error = pass.error(); });
  gate_.end_all({Errc::NotLeader, {}});
  ASSERT_TRUE(error);
  EXPECT_EQ(error->effect, WriteEffect::None);
  EXPECT_FALSE(gate_.stats().taken);
}

TEST_F(GateTest, OnlyTheIdleTimeOfTheHolderCounts) {
  using Activity = Gate::Turn::Activity;
  write("earlier", writes("a"));
  Transaction holder(gate_), next(gate_), patient(gate_), last(gate_);
  holder.take();
  holder.hold(writes("a"));
  next.take();
  patient.turn->take(patient.note_taken(), {.limit = seconds(60)});
  last.take();
  pass_time(seconds(100));
  passes_.clear();
  for (const Activity activity : {Activity::Progressing, Activity::Working}) {
    pass_time(seconds(4));
    holder.turn->set_activity(activity);
    pass_time(seconds(100));
    holder.turn->set_activity(Activity::Idle);
  }
  EXPECT_FALSE(holder.lost);
  EXPECT_EQ(next.taken + patient.taken + last.taken, "");
  EXPECT_EQ(gate_.next_deadline(), clock_.now_ + seconds(1));
  pass_time(seconds(1));
  EXPECT_TRUE(holder.lost);
  EXPECT_EQ(next.taken + "," + patient.taken + "," + last.taken, "yes,,busy");
}

TEST_F(GateTest, AReservedTurnGoesBeforeAllWhoWaitedForIt) {
  gate_.reserve(milliseconds(500));
  EXPECT_FALSE(gate_.enter());
  write("a", writes("a"));
  Transaction early(gate_), replay(gate_), second_replay(gate_);
  early.take();
  replay.turn->take_reserved(replay.note_taken());
  second_replay.turn->take_reserved(second_replay.note_taken());
  write("b", writes("b"));
  pass_time(seconds(1));
  EXPECT_EQ(replay.taken, "yes");
  EXPECT_EQ(early.taken + second_replay.taken + order_, "");
  replay.turn->end();
  EXPECT_EQ(order_, "a b ");
  EXPECT_EQ(early.taken + second_replay.taken, "yes");
  early.turn->end();
  EXPECT_EQ(second_replay.taken, "yes");
}

TEST_F(GateTest, AReservationEndsWithItsTimeOrTheLeadership) {
  gate_.reserve(milliseconds(500));
  EXPECT_EQ(gate_.next_deadline(), clock_.now_ + milliseconds(500));
  EXPECT_EQ(sooner_, 1);
  write("a", writes("a"));
  pass_time(milliseconds(499));
  EXPECT_EQ(order_, "");
  pass_time(milliseconds(1));
  EXPECT_EQ(order_, "a ");
  gate_.reserve(milliseconds(500));
  write("b", writes("b"));
  gate_.end_all({Errc::NotLeader, {}});
  EXPECT_EQ(order_, "a b ");
  EXPECT_TRUE(gate_.enter());
}

TEST_F(GateTest, ReplaysExtendAReservationUpToItsLimit) {
  gate_.reserve(milliseconds(500), milliseconds(400));
  write("a", writes("a"));
  for (int replayed = 0; replayed < 4; ++replayed) {
    pass_time(milliseconds(200));
    gate_.extend_reservation();
  }
  EXPECT_EQ(order_, "");
  pass_time(milliseconds(100));
  EXPECT_EQ(order_, "a ");
}

TEST_F(GateTest, AViewIsPinnedOnlyWhenWhatWasUnderWayIsApplied) {
  auto counted = gate_.enter();
  Transaction transaction(gate_);
  transaction.take();
  transaction.hold(writes("a"));
  EXPECT_EQ(transaction.held, "");
  counted->leave();
  EXPECT_EQ(transaction.held, "move");
}

TEST_F(GateTest, OnlyWritesToTablesInUseWait) {
  Transaction transaction(gate_);
  begin(transaction, reads("a"));
  write("other", writes("b"));
  write("reader", {{"a", "b"}, {"b"}});
  write("a", writes("a"));
  write("schema", sql::TableUse::everything());
  EXPECT_EQ(order_, "other reader ");
  transaction.turn->end();
  EXPECT_EQ(order_, "other reader a schema ");
}

TEST_F(GateTest, WritersComeBehindTheCommitAndBeforeTheNextTurn) {
  Transaction first(gate_), second(gate_);
  begin(first, writes("a"));
  second.take();
  write("a", writes("a"));
  Result<Gate::Pass> unit = first.turn->commit();
  ASSERT_TRUE(unit);
  EXPECT_EQ(order_, "") << "the unit isn't in the log yet";
  first.turn->end();
  EXPECT_EQ(order_, "a ");
  EXPECT_EQ(second.taken, "yes");
  second.hold(writes("a"));
  EXPECT_EQ(second.held, "");
  unit->leave();
  EXPECT_EQ(second.held, "");
  passes_.clear();
  EXPECT_EQ(second.held, "move");
}

TEST_F(GateTest, AViewMovesWhenATableWasWrittenSince) {
  Transaction transaction(gate_);
  begin(transaction, reads("a"));
  write("b", writes("b"));
  transaction.hold(reads("b"));
  EXPECT_EQ(transaction.held, "") << "not applied yet";
  passes_.clear();
  EXPECT_EQ(transaction.held, "move");
  transaction.view = gate_.mark();
  transaction.hold(reads("b"));
  EXPECT_EQ(transaction.held, "good");
  transaction.hold(reads("c"));
  EXPECT_EQ(transaction.held, "good");
}

TEST_F(GateTest, AViewFromBeforeTheTurnMovesIfAnythingWasWritten) {
  Transaction still(gate_), moved(gate_);
  auto applied_later = gate_.enter();
  moved.view = gate_.mark();
  applied_later->leave();
  still.view = gate_.mark();
  still.take();
  still.hold(reads("a"));
  EXPECT_EQ(still.held, "good");
  still.turn->end();
  moved.take();
  moved.hold(reads("a"));
  EXPECT_EQ(moved.held, "move");
}

TEST_F(GateTest, TheThirdMoveHoldsAllTables) {
  Transaction transaction(gate_);
  begin(transaction, reads("a"));
  for (const std::string table : {"b", "c", "d"}) {
    write(table, writes(table));
    write("under way " + table, writes("z"));
    passes_[table].leave();
    transaction.hold(reads(table));
    if (table == "d") {
      EXPECT_EQ(transaction.held, "") << "all that is under way must be in the last view";
      passes_.clear();
    }
    EXPECT_EQ(transaction.held, "move") << table;
    transaction.view = gate_.mark();
    transaction.hold(reads(table));
    EXPECT_EQ(transaction.held, "good") << table;
  }
  order_.clear();
  write("e", writes("e"));
  EXPECT_EQ(order_, "");
}

TEST_F(GateTest, AWriteCompiledBeforeASchemaChangeMayWriteAnything) {
  const Gate::Mark before = gate_.mark();
  write("schema", sql::TableUse::everything());
  passes_.clear();
  Transaction transaction(gate_);
  begin(transaction, writes("a"));
  order_.clear();
  gate_.enter(writes("b"), before, [this](Gate::Pass) { order_ += "old "; });
  write("b", writes("b"));
  EXPECT_EQ(order_, "b ");
  transaction.turn->end();
  EXPECT_EQ(order_, "b old ");
}

TEST_F(GateTest, WhileASchemaChangeIsUnderWayEveryWriteMayWriteAnything) {
  write("schema", sql::TableUse::everything());
  Transaction transaction(gate_);
  transaction.take();
  write("b", writes("b"));
  transaction.hold(writes("a"));
  passes_["schema"].leave();
  EXPECT_EQ(transaction.held, "") << "b may have a trigger by now that writes to a";
  passes_["b"].leave();
  EXPECT_EQ(transaction.held, "move");
}

TEST_F(GateTest, AnIdleHolderKeepsItsTurnOnlyWhileNobodyWaits) {
  Transaction holder(gate_), next(gate_);
  begin(holder, writes("a"));
  EXPECT_EQ(gate_.next_deadline(), SteadyTime::max());
  pass_time(seconds(3));
  write("a", writes("a"));
  EXPECT_EQ(gate_.next_deadline(), clock_.now() + seconds(2));
  EXPECT_EQ(sooner_, 1);
  pass_time(milliseconds(1999));
  EXPECT_EQ(order_, "");
  pass_time(milliseconds(1));
  EXPECT_EQ(order_, "a ");
  EXPECT_EQ(holder.lost, Errc::Timeout);
  holder.hold(writes("a"));
  EXPECT_EQ(holder.held, "lost");
  EXPECT_FALSE(holder.turn->commit());
  holder.turn->end();

  begin(next, writes("b"));
  pass_time(seconds(60));
  EXPECT_EQ(next.lost, std::nullopt);
  write("b", writes("b"));
  EXPECT_EQ(order_, "a b ") << "its time had been over for long";
}

TEST_F(GateTest, ATransactionIsBusyAfterFiveSecondsInTheQueue) {
  Transaction first(gate_), second(gate_), third(gate_), fourth(gate_);
  begin(first, writes("a"));
  second.take();
  third.take();
  fourth.take();
  fourth.turn->end();
  EXPECT_EQ(fourth.taken, "no");
  pass_time(seconds(5));
  EXPECT_EQ(first.lost, Errc::Timeout);
  EXPECT_EQ(second.taken, "yes");
  EXPECT_EQ(third.taken, "busy");
  EXPECT_EQ(gate_.stats().waiting_turns, 0u);
}

TEST_F(GateTest, AWaitPerHolderLastsWhileTheQueueMoves) {
  Transaction first(gate_), second(gate_), third(gate_), patient(gate_), limited(gate_);
  for (Transaction* one : {&first, &second}) one->take();
  for (Transaction* one : {&third, &patient}) one->turn->take(one->note_taken(), {.per_holder = true});
  limited.turn->take(limited.note_taken(), {.limit = seconds(7)});
  for (Transaction* holder : {&first, &second}) {
    pass_time(seconds(4));
    holder->turn->end();
  }
  EXPECT_EQ(third.taken + "," + patient.taken + "," + limited.taken, "yes,,busy");
  ASSERT_TRUE(third.turn->commit());  // so it cannot lose the turn
  pass_time(seconds(4));
  EXPECT_EQ(patient.taken, "");
  pass_time(seconds(1));
  EXPECT_EQ(patient.taken, "busy");
}

TEST_F(GateTest, AHolderThatYieldsLearnsItWhenItWorksAgain) {
  using enum Gate::Turn::Activity;
  Transaction holder(gate_), next(gate_);
  begin(holder, reads("a"));
  holder.turn->set_activity(Yielding);
  pass_time(seconds(60));
  EXPECT_EQ(holder.turn->set_activity(Working), Gate::Turn::Standing::Holds);
  next.take();
  EXPECT_TRUE(holder.turn->is_held()) << "it is not idle now";
  holder.turn->set_activity(Yielding);
  pass_time(milliseconds(10));
  EXPECT_EQ(next.taken, "yes");
  EXPECT_FALSE(holder.lost);
  EXPECT_EQ(holder.turn->set_activity(Working), Gate::Turn::Standing::Yielded);
  EXPECT_FALSE(holder.turn->commit());
}

TEST_F(GateTest, InheritedEntriesPrecedeEveryViewThatWrites) {
  log_.term_start_ = Index{9};
  Transaction transaction(gate_);
  transaction.view = gate_.mark();
  transaction.take();
  transaction.hold(writes("a"));
  EXPECT_EQ(transaction.held, "");
  EXPECT_LT(gate_.next_deadline(), clock_.now() + seconds(1));
  log_.applied_ = Index{9};
  pass_time(milliseconds(10));
  EXPECT_EQ(transaction.held, "move");
}

TEST_F(GateTest, ACommitOnItsWayIsNotLost) {
  Transaction holder(gate_);
  begin(holder, writes("a"));
  write("a", writes("a"));
  ASSERT_TRUE(holder.turn->commit());
  pass_time(seconds(60));
  gate_.end_all({Errc::NotLeader, {}});
  EXPECT_EQ(holder.lost, std::nullopt);
  EXPECT_EQ(order_, "");
  holder.turn->end();
  EXPECT_EQ(order_, "a ");
}

// Its client hears after a while that no majority has written it yet, or that the disk is full. It is in the log.
TEST_F(GateTest, AWriteWhoseFateIsOpenIsWaitedFor) {
  auto counted = gate_.enter();
  auto refused = gate_.enter();
  write("a", writes("a"));
  Transaction transaction(gate_);
  transaction.take();
  transaction.hold(writes("a"));
  counted->failed({Errc::Timeout, {}});
  passes_["a"].failed({Errc::LeadershipLost, {}});
  refused->failed({Errc::NotLeader, {}});
  ASSERT_EQ(log_.asked_.size(), 1u);
  log_.asked_[0](Index{8});
  ASSERT_EQ(log_.asked_.size(), 2u);
  log_.asked_[1](Index{9});
  EXPECT_EQ(log_.asked_.size(), 2u);
  EXPECT_LT(gate_.next_deadline(), clock_.now() + seconds(1));
  log_.applied_ = Index{8};
  pass_time(milliseconds(10));
  EXPECT_EQ(transaction.held, "");
  log_.applied_ = Index{9};
  pass_time(milliseconds(10));
  EXPECT_EQ(transaction.held, "move");
}

TEST_F(GateTest, AViewDoesNotShowAWriteWhoseFateWasOpen) {
  auto open = gate_.enter();
  open->failed({Errc::Timeout, {}});
  log_.asked_[0](Index{8});
  Transaction transaction(gate_);
  transaction.view = gate_.mark();
  log_.applied_ = Index{8};
  transaction.take();
  transaction.hold(reads("a"));
  EXPECT_EQ(transaction.held, "move");
}

TEST_F(GateTest, AnotherTermEndsAllTurns) {
  Transaction holder(gate_), next(gate_);
  begin(holder, writes("a"));
  holder.hold(reads("b"));
  next.take();
  write("a", writes("a"));
  gate_.end_all({Errc::NotLeader, {}});
  EXPECT_EQ(holder.lost, Errc::NotLeader);
  EXPECT_EQ(next.taken, "no");
  EXPECT_EQ(order_, "a ");
  EXPECT_TRUE(gate_.enter());
}

TEST_F(GateTest, ATurnThatIsDroppedEnds) {
  {
    Transaction holder(gate_);
    begin(holder, writes("a"));
    write("a", writes("a"));
  }
  EXPECT_EQ(order_, "a ");
  EXPECT_FALSE(gate_.stats().taken);
}

TEST_F(GateTest, TheCommitterGoesBeforeWaitingTransactionsAndAfterHeldBackWrites) {
  Transaction holder(gate_), waiting(gate_), committer(gate_);
  begin(holder, writes("a"));
  waiting.take();
  committer.turn->take_next([this](const Result<>& taken) { order_ += taken ? "committer " : "failed "; });
  write("a", writes("a"));
  holder.turn->end();
  EXPECT_EQ(order_, "a committer ");
  EXPECT_EQ(waiting.taken, "");
  committer.hold(writes("a"));
  EXPECT_EQ(committer.held, "") << "the write is not applied yet";
  passes_.clear();
  EXPECT_EQ(committer.held, "move");
}

TEST_F(GateTest, TheCommitterNeverTimesOutButTransactionsAfterItDo) {
  Transaction holder(gate_), waiting(gate_), committer(gate_);
  begin(holder, writes("a"));
  ASSERT_TRUE(holder.turn->commit());
  waiting.take();
  committer.take_next();
  EXPECT_EQ(gate_.next_deadline(), clock_.now() + seconds(5));
  pass_time(std::chrono::hours(24));
  EXPECT_EQ(waiting.taken, "busy");
  EXPECT_EQ(committer.taken, "");
  EXPECT_EQ(gate_.next_deadline(), SteadyTime::max());
  holder.turn->end();
  EXPECT_EQ(committer.taken, "yes");
}

TEST_F(GateTest, AnIdleHolderLosesTheWriteLockToTheCommitter) {
  Transaction holder(gate_), committer(gate_);
  begin(holder, writes("a"));
  committer.take_next();
  EXPECT_EQ(gate_.next_deadline(), clock_.now() + seconds(5));
  pass_time(seconds(5));
  EXPECT_EQ(holder.lost, Errc::Timeout);
  EXPECT_EQ(committer.taken, "yes");
}

TEST_F(GateTest, TheCommitterAlternatesWithTransactions) {
  std::array locking{Transaction(gate_), Transaction(gate_)};
  auto round = std::make_unique<Transaction>(gate_);
  round->take_next();
  for (Transaction& one : locking) one.take();
  for (Transaction& one : locking) {
    ASSERT_EQ(round->taken, "yes");
    EXPECT_EQ(one.taken, "");
    round = std::make_unique<Transaction>(gate_);
    round->take_next();
    EXPECT_EQ(one.taken, "yes");
    EXPECT_EQ(round->taken, "");
    one.turn->end();
  }
  EXPECT_EQ(round->taken, "yes");
}

// Writers and transactions of many threads: between a view and its commit nobody else is in the log of table "a".
class GateThreads : public ::testing::Test {
 protected:
  // One thread's answer from a callback, perhaps of another one.
  class Answer {
   public:
    void give(int value) {
      const std::lock_guard lock(mutex_);
      value_ = value;
      given_.notify_one();
    }
    int take() {
      std::unique_lock lock(mutex_);
      given_.wait(lock, [this] { return value_ != 0; });
      return std::exchange(value_, 0);
    }

   private:
    std::mutex mutex_;
    std::condition_variable given_;
    int value_ = 0;
  };

  std::uint64_t append() {
    const std::lock_guard lock(mutex_);
    return ++log_;
  }
  std::uint64_t end_of_log() {
    const std::lock_guard lock(mutex_);
    return log_;
  }
  void write(Answer& answer) {
    if (const auto pass = gate_.enter()) {
      append();
      return;
    }
    gate_.enter(writes("a"), gate_.mark(), [&](Gate::Pass pass) {
      append();
      pass.leave();
      answer.give(1);
    });
    answer.take();
  }
  void transact(Answer& answer) {
    const auto turn = gate_.turn(nullptr);
    turn->take([&](const Result<>& taken) { answer.give(taken ? 1 : 2); });
    if (answer.take() != 1) return;
    std::optional<Gate::Mark> view;
    std::uint64_t seen = 0;
    const auto must_move = [&] {
      turn->hold(writes("a"), view, [&](const Result<Gate::View>& held) {
        answer.give(!held ? 3 : *held == Gate::View::Good ? 1 : 2);
      });
      return answer.take() == 2;
    };
    while (must_move()) {
      view = gate_.mark();
      seen = end_of_log();
    }
    const Result<Gate::Pass> pass = turn->commit();
    if (!pass) return;
    if (append() != seen + 1) ++broken_;
    turn->end();
    ++committed_;
  }

  const SystemClock clock_;
  HandLog applied_;
  Gate gate_{clock_, applied_, {.turn = seconds(60), .wait = seconds(60)}};
  std::mutex mutex_;  // guards log_
  std::uint64_t log_ = 0;
  std::atomic<int> broken_{0}, committed_{0};
  std::array<Answer, 4> answers_;
};

TEST_F(GateThreads, NoWritePassesBetweenAViewAndItsCommit) {
  std::vector<std::thread> threads;
  for (std::size_t i = 0; i < answers_.size(); ++i) {
    threads.emplace_back([this, i] {
      for (int n = 0; n < 5'000; ++n) i % 2 == 0 ? write(answers_[i]) : transact(answers_[i]);
    });
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(broken_, 0);
  EXPECT_EQ(committed_, 10'000);
}

class TableLocksTest : public GateTest {
 protected:
  struct Sharer : Transaction {
    explicit Sharer(Gate& gate) : Transaction(gate) {
      turn->share(Gate::Sharer::Transaction, [](bool /*committed*/) {});
    }
  };
  TableLocksTest() { log_.has_table_locks_ = true; }
  static sql::TableUse alters(std::string_view table) {
    sql::TableUse use = sql::TableUse::everything();
    use.scope = {{table}, {table}};
    return use;
  }
  void begin_long_job(Transaction& job, std::string_view table) {
    begin(job, writes(table));
    job.turn->set_activity(Gate::Turn::Activity::Idle);
    pass_time(seconds(1));
  }

  Sharer job_{gate_}, other_{gate_};
  Transaction serial_{gate_};
};

TEST_F(TableLocksTest, LaterSharersWaitBehindTheHolderExceptWhileASlowOneKeepsIt) {
  Sharer third(gate_);
  begin(job_, writes("a"));
  serial_.take();
  serial_.hold(reads("a"));
  other_.take();
  other_.hold(writes("a"));
  EXPECT_EQ(serial_.held + other_.held, "");
  pass_time(milliseconds(100));
  EXPECT_EQ(other_.held, "move");
  job_.turn->end();
  third.take();
  third.hold(writes("a"));
  pass_time(milliseconds(199));
  other_.turn->end();
  EXPECT_EQ(serial_.held + "," + third.held, "move,");
}

TEST_F(TableLocksTest, BehindASlowSharerTheHolderLendsTheTurnUnlessItMustKeepIt) {
  Transaction unrelated(gate_), keeper(gate_), last(gate_);
  begin(job_, writes("a"));
  serial_.take();
  serial_.hold(writes("a"));
  pass_time(milliseconds(100));
  begin(unrelated, writes("b"));
  unrelated.turn->end();
  keeper.turn->take(keeper.note_taken(), {.keeps_turn = true});
  keeper.hold(writes("a"));
  last.take();
  pass_time(seconds(2));
  job_.turn->end();
  EXPECT_EQ(keeper.held + "," + serial_.held + "," + last.taken, "move,,");
  keeper.turn->end();
  EXPECT_EQ(serial_.held + "," + last.taken, "move,");
}

TEST_F(TableLocksTest, AHolderThatWaitsForLongGivesWayToWrites) {
  begin(job_, writes("a"));
  begin(serial_, writes("b"));
  serial_.hold(writes("a"));
  write("b", writes("b"));
  pass_time(milliseconds(999));
  EXPECT_EQ(order_, "");
  pass_time(milliseconds(1));
  EXPECT_EQ(order_, "b ");
  job_.turn->end();
  EXPECT_EQ(serial_.held, "") << "that write is not applied yet";
  passes_.clear();
  EXPECT_EQ(serial_.held, "move");
}

TEST_F(TableLocksTest, TheHolderTimesOutInsteadOfAnIdleSharer) {
  begin(job_, writes("a"));
  job_.turn->set_activity(Gate::Turn::Activity::Idle);
  serial_.take();
  serial_.hold(writes("a"));
  pass_time(seconds(4));
  EXPECT_FALSE(serial_.lost);
  pass_time(seconds(1));
  EXPECT_EQ(serial_.lost, Errc::TransactionConflict);
  EXPECT_FALSE(job_.lost);
}

TEST_F(TableLocksTest, AWriteThatHasWaitedForTheHolderMayStillBecomeASharer) {
  begin(serial_, writes("a"));
  gate_.enter(writes("a"), gate_.mark(), [](Gate::Pass) { FAIL(); }, nullptr,
              {.share = [this](const sql::TableUse&) { order_ += "shares"; }, .recompile = nullptr});
  job_.take();
  job_.hold(writes("a"));
  serial_.turn->end();
  EXPECT_EQ(order_ + "," + job_.held, "shares,move");
}

TEST_F(TableLocksTest, CommitsOfSharersDoNotMoveAViewThatHoldsAllTablesAgainstWrites) {
  gate_.reserve(milliseconds(500));
  serial_.turn->take_reserved(serial_.note_taken());
  serial_.view = gate_.mark();
  begin(job_, writes("a"));
  ASSERT_TRUE(job_.turn->begin_commit());
  const Result<Gate::Pass> unit = job_.turn->commit();
  serial_.hold(writes("b"));
  EXPECT_EQ(serial_.held, "good");
}

TEST_F(TableLocksTest, ASchemaChangeWaitsForShortSharersAndPausesLongOnes) {
  begin_long_job(job_, "a");
  begin(other_, writes("b"));
  serial_.take();
  serial_.hold(alters("c"));
  EXPECT_EQ(serial_.held, "");
  other_.turn->end();
  EXPECT_EQ(serial_.held, "move");
  EXPECT_FALSE(job_.turn->begin_commit());
  job_.hold({});
  EXPECT_EQ(job_.held, "");
  std::optional<Result<Gate::Pass>> unit = serial_.turn->commit();
  serial_.turn->end();
  EXPECT_EQ(job_.held, "") << "the schema change is not applied yet";
  unit.reset();
  EXPECT_EQ(job_.held, "move");
  EXPECT_TRUE(job_.turn->begin_commit());
}

TEST_F(TableLocksTest, AMigrationThatWaitsEndsThePauseButKeepsItsTables) {
  begin_long_job(job_, "a");
  begin(serial_, alters("b"));
  serial_.hold(alters("a"));
  write("b", writes("b"));
  write("c", writes("c"));
  other_.take();
  other_.hold(writes("b"));
  pass_time(seconds(30));
  EXPECT_EQ(order_ + other_.taken + other_.held + serial_.held, "c yes");
  passes_.clear();
  job_.turn->set_activity(Gate::Turn::Activity::Working);  // perhaps it waits for a row of the other
  pass_time(seconds(1));
  EXPECT_EQ(other_.held, "move");
  EXPECT_FALSE(job_.lost || serial_.lost);
}

TEST_F(TableLocksTest, AWriteThatNeedsAllTablesNeitherEndsNorStallsSharersBehindAJob) {
  begin_long_job(job_, "a");
  write("alter", alters("b"));
  passes_.clear();
  write("vacuum", sql::TableUse::everything());
  other_.take();
  EXPECT_EQ(order_ + other_.taken, "alter ");
  for (int tick = 0; tick < 2; ++tick) pass_time(milliseconds(100));
  EXPECT_EQ(other_.taken, "yes");
  pass_time(seconds(30));
  EXPECT_FALSE(job_.lost);
  job_.turn->end();
  EXPECT_EQ(order_, "alter vacuum ");
}

TEST_F(TableLocksTest, AReservationForSharersOutlastsTheReplayOfTheHolder) {
  gate_.reserve(milliseconds(500), {}, /*for_sharers=*/true);
  other_.take();
  for (Transaction* const replay : {&serial_, static_cast<Transaction*>(&job_)}) {
    replay->turn->take_reserved(replay->note_taken());
    replay->turn->set_replaying(true);
    replay->hold(writes(replay == &job_ ? "a" : "b"));
    EXPECT_EQ(replay->held, "move");
  }
  serial_.turn->set_replaying(false);
  serial_.hold(writes("c"));
  EXPECT_EQ(serial_.held + other_.taken, "");
  pass_time(milliseconds(500));
  EXPECT_EQ(serial_.held + "," + other_.taken, "move,yes");
}

}  // namespace
}  // namespace rq::transaction
