#include "transaction/committer.h"

#include <gtest/gtest.h>

#include <deque>

#include "command/unit.h"
#include "executor/test_node.h"
#include "sql/table_use.h"
#include "transaction/conflict.h"

namespace rq::transaction {
namespace {

using executor::test::execute;
using executor::test::key_of;
using executor::test::OtherView;
using std::chrono::milliseconds;
using std::chrono::seconds;
using Strings = std::vector<std::string>;

// Long enough for SQLite to check the deadline and the cancellation.
constexpr const char* kLongRead =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<20000) SELECT count(*) FROM n";

class RecordedCommit final : public Committer::Commit {
 public:
  void rejected(const Error& why) override { record("rejected", why); }
  void failed(const Error& why) override { record("failed", why); }
  void applied(command::Outcome&& outcome) override {
    record(command::fate_of(outcome) == command::Fate::Done ? "done" : "no effect", {});
  }
  std::string response;
  Error error;

 private:
  void record(const char* what, const Error& why) {
    EXPECT_EQ(response, "") << "a second response";
    response = what;
    error = why;
  }
};
using Recorded = std::shared_ptr<RecordedCommit>;

// The real gate, views and executor. The test is the committer's thread and the log.
class CommitterTest : public ::testing::Test, protected Committer::Host, protected Gate::Log {
 protected:
  void SetUp() override {
    node_.open();
    write({"CREATE TABLE t(id INTEGER PRIMARY KEY, v)", "CREATE TABLE u(v UNIQUE)", "CREATE TABLE counter(n)",
           "INSERT INTO counter VALUES(0)"});
    client_.emplace(node_);
    batch_.emplace(node_);
  }

  void post(std::function<void()> work) override { posted_.push_back(std::move(work)); }
  Result<Committer::Snapshot> open_snapshot() override {
    if (snapshot_error_) return fail(*std::exchange(snapshot_error_, std::nullopt));
    batch_->begin();
    add_pause(*batch_, &on_pause_);
    const std::shared_ptr<executor::PrivateView> view(&**batch_, [this](executor::PrivateView*) { batch_->end(); });
    return Committer::Snapshot{.view = view, .term = Term{1}, .chains_units = chains_units_};
  }
  std::optional<Error> refusal() override { return refusal_; }
  void propose(std::vector<Committer::Unit> units) override {
    EXPECT_TRUE(gate_.stats().taken) << "other writes could enter the log first";
    std::ranges::move(units, std::back_inserter(proposed_));
  }
  Index applied() const override { return applied_; }
  Index term_start() const override { return {}; }
  void newest(std::function<void(Index)> told) override { told(applied_.next()); }

  // The SQL function pause() lets a test act in the middle of a validation.
  static void add_pause(OtherView& view, std::function<void()>* action) {
    const auto call = [](sqlite3_context* context, int, sqlite3_value**) {
      const auto* const act = static_cast<std::function<void()>*>(sqlite3_user_data(context));
      if (act != nullptr && *act) (*act)();
    };
    sqlite3_create_function(view->connection().handle(), "pause", 0, SQLITE_UTF8, action, call, nullptr, nullptr);
  }

  void write(const Strings& statements) { node_.rig().apply({execute(statements)}); }

  // Runs the transaction on the current database, up to its COMMIT.
  Recorded prepare(const std::string& key, Strings statements) {
    auto commit = std::make_shared<RecordedCommit>();
    commit->key = key_of(key);
    client_->begin();
    add_pause(*client_, nullptr);
    for (const std::string& sql : statements) commit->uses.add(sql::TableUses((*client_)->connection()).of(sql));
    statements.emplace_back("COMMIT");
    for (const std::string& sql : statements)
      EXPECT_EQ(client_->run(executor::test::mixed({sql}), executor::test::context_of(++texts_)).outcome.failed, 0u)
          << sql;
    commit->transcript = client_->take_transcript();
    return commit;
  }
  // The transaction ends by inserting its key into t.
  Recorded submit(const std::string& key, Strings statements = {}) {
    statements.push_back("INSERT INTO t(v) VALUES('" + key + "')");
    Recorded commit = prepare(key, std::move(statements));
    committer_->submit(commit);
    return commit;
  }

  // Runs posted work until the committer waits. Returns the proposed units as "key<previous".
  Strings run() {
    for (; !posted_.empty(); posted_.pop_front()) posted_.front()();
    Strings units;
    for (const Committer::Unit& unit : proposed_) {
      const std::string& previous = unit.request.unit().previous();
      units.push_back(unit.request.once().key().substr(0, 1) + (previous.empty() ? "" : "<" + previous.substr(0, 1)));
    }
    return units;
  }
  Committer::Unit next_unit() {
    Committer::Unit unit = std::move(proposed_.at(0));
    proposed_.pop_front();
    return unit;
  }
  void apply_one() {
    const Committer::Unit unit = next_unit();
    unit.waiter->applied(std::move(node_.rig().apply({unit.request})[0]));
  }
  void apply_all() {
    while (!proposed_.empty()) apply_one();
  }
  std::string keys() { return node_.rig().rows("SELECT group_concat(v, '') FROM (SELECT v FROM t ORDER BY id)"); }
  void pass_time(std::chrono::nanoseconds time) {
    node_.rig().clock().advance(time);
    gate_.tick();
  }
  std::shared_ptr<Gate::Turn> take_write_lock() {
    std::shared_ptr<Gate::Turn> turn = gate_.turn(nullptr);
    turn->take([](const Result<>& taken) { EXPECT_TRUE(taken); });
    return turn;
  }
  void enter_plain_write(const std::string& table) {
    gate_.enter({{table}, {table}}, gate_.mark(), [this](Gate::Pass pass) { plain_write_ = std::move(pass); });
  }

  executor::test::Node node_;
  std::optional<OtherView> client_, batch_;
  Index applied_{1};
  Gate gate_{node_.rig().clock(), *this, {}};
  const std::shared_ptr<Committer> committer_ = std::make_shared<Committer>(
      gate_, node_.rig().clock(), static_cast<Host&>(*this),
      Committer::Limits{.batch = milliseconds(10), .validation = seconds(1)});
  std::deque<std::function<void()>> posted_;
  std::deque<Committer::Unit> proposed_;
  Gate::Pass plain_write_;
  std::function<void()> on_pause_;
  std::optional<Error> snapshot_error_, refusal_;
  bool chains_units_ = true;
  int texts_ = 0;
};

TEST_F(CommitterTest, ABatchKeepsTheOrderOfArrivalAndChainsItsUnits) {
  const Recorded late = prepare("c", {"INSERT INTO t(v) VALUES('c')"});
  const Recorded a = submit("a"), b = submit("b");
  committer_->submit(late);
  EXPECT_EQ(committer_->stats().waiting, 3u);
  ASSERT_EQ(run(), (Strings{"a", "b<a", "c<b"}));
  EXPECT_FALSE(gate_.stats().taken);
  EXPECT_EQ(a->response, "");
  apply_all();
  EXPECT_EQ((Strings{a->response, b->response, late->response}), Strings(3, "done"));
  EXPECT_EQ(keys(), "abc\n");
  EXPECT_EQ(late->counters.last_insert_rowid, 3);
  EXPECT_EQ(committer_->stats().batches, 1u);
  EXPECT_EQ(committer_->stats().validated, 3u);
}

TEST_F(CommitterTest, BlindIncrementsOfOneRowDoNotConflict) {
  for (const char* key : {"a", "b", "c"}) submit(key, {"UPDATE counter SET n=n+1"});
  ASSERT_EQ(run().size(), 3u);
  apply_all();
  EXPECT_EQ(node_.rig().rows("SELECT n FROM counter"), "3\n");
}

TEST_F(CommitterTest, ATransactionWithOtherTablesWaitsForTheNextBatchAndIsNotOvertaken) {
  submit("a");
  submit("b", {"UPDATE counter SET n=n+1"});
  submit("c");
  ASSERT_EQ(run(), Strings{"a"});
  apply_all();
  EXPECT_EQ(run(), (Strings{"b", "c<b"}));
}

TEST_F(CommitterTest, AConflictInMidBatchLeavesNothingBehind) {
  submit("a", {"UPDATE counter SET n=n+1"});
  const Recorded b = submit("b", {"INSERT INTO t(v) VALUES('x')", "SELECT n FROM counter"});
  const Recorded c = submit("c");
  ASSERT_EQ(run(), (Strings{"a", "c<a"}));
  EXPECT_EQ(b->error.code, Errc::TransactionConflict);
  EXPECT_EQ(b->error.detail, conflict_at("SELECT n FROM counter").detail);
  apply_all();
  EXPECT_EQ(c->response, "done");
  EXPECT_EQ(keys(), "ac\n");
}

TEST_F(CommitterTest, AChangedSchemaIsAConflict) {
  const Recorded a = submit("a");
  write({"CREATE TRIGGER audit AFTER INSERT ON t BEGIN UPDATE counter SET n=n+1; END"});
  EXPECT_EQ(run(), Strings{});
  EXPECT_EQ(a->error.detail, schema_conflict().detail);
}

TEST_F(CommitterTest, ALostViewEndsTheBatchAndFailsOneTransaction) {
  const Recorded a = submit("a", {"INSERT INTO u VALUES(1)"});
  const Recorded b = submit("b", {"INSERT OR ROLLBACK INTO u VALUES(1)"});
  const Recorded c = submit("c");
  ASSERT_EQ(run(), Strings{"a"});
  EXPECT_EQ(b->error.code, Errc::TransactionConflict);
  EXPECT_EQ(c->response, "");
  apply_all();
  ASSERT_EQ(run(), Strings{"c"});
  apply_all();
  EXPECT_EQ(keys(), "ac\n");
}

TEST_F(CommitterTest, ABatchClosesAtItsTimeLimit) {
  on_pause_ = [this] { pass_time(milliseconds(5)); };
  for (const char* key : {"a", "b", "c"}) submit(key, {"SELECT pause()"});
  ASSERT_EQ(run(), (Strings{"a", "b<a"}));
  apply_all();
  EXPECT_EQ(run(), Strings{"c"});
}

TEST_F(CommitterTest, ASlowValidationFailsAloneEvenWhileAPlainWriteWaits) {
  on_pause_ = [this] { pass_time(seconds(60)); };
  const Recorded a = submit("a"), b = submit("b", {"SELECT pause()", kLongRead}), c = submit("c");
  enter_plain_write("t");
  ASSERT_EQ(run(), Strings{"a"});
  EXPECT_EQ(b->error.detail, validation_timeout(seconds(1)).detail);
  ASSERT_TRUE(plain_write_);
  apply_all();
  EXPECT_EQ(run(), Strings{}) << "the plain write is not applied yet";
  plain_write_.leave();
  EXPECT_EQ(run(), Strings{"c"});
}

TEST_F(CommitterTest, WithoutChainingABatchHasOneUnit) {
  chains_units_ = false;
  const Recorded a = submit("a", {"SELECT count(*) FROM t"});
  write({"INSERT INTO t(v) VALUES('x')"});
  submit("b");
  submit("c");
  ASSERT_EQ(run(), Strings{"b"});
  EXPECT_EQ(a->response, "rejected");
  apply_all();
  EXPECT_EQ(run(), Strings{"c"});
}

TEST_F(CommitterTest, ACommitCanBeWithdrawnUntilItsValidationBegins) {
  const Error why{Errc::TransactionLost, "gone"};
  const Recorded a = submit("a"), b = submit("b", {"SELECT pause()"});
  EXPECT_TRUE(committer_->withdraw(a, why));
  EXPECT_EQ(a->error.detail, "gone");
  EXPECT_FALSE(committer_->withdraw(a, why));
  on_pause_ = [&] { EXPECT_FALSE(committer_->withdraw(b, why)); };
  EXPECT_EQ(run(), Strings{"b"});
}

TEST_F(CommitterTest, ARoundWhoseCommitsWereAllWithdrawnReleasesTheWriteLock) {
  committer_->withdraw(submit("a"), {Errc::TransactionLost, {}});
  EXPECT_EQ(run(), Strings{});
  EXPECT_FALSE(gate_.stats().taken);
  submit("b");
  EXPECT_EQ(run(), Strings{"b"});
}

TEST_F(CommitterTest, StopInterruptsTheValidationAndRejectsAllOthers) {
  on_pause_ = [this] { committer_->stop({Errc::TransactionLost, "stopped"}); };
  const Recorded a = submit("a", {"SELECT pause()", kLongRead}), b = submit("b");
  EXPECT_EQ(run(), Strings{});
  EXPECT_EQ(a->error.code, Errc::NotOpen);
  EXPECT_EQ(b->error.detail, "stopped");
  EXPECT_EQ(submit("c")->error.detail, "stopped");
  EXPECT_FALSE(gate_.stats().taken);
}

TEST_F(CommitterTest, ARoundThatLosesTheWriteLockBeginsAgain) {
  const Recorded a = submit("a", {"SELECT n FROM counter"}), b = submit("b");
  enter_plain_write("counter");
  ASSERT_FALSE(plain_write_);
  pass_time(seconds(5));
  ASSERT_TRUE(plain_write_);
  EXPECT_EQ(run(), Strings{}) << "it must wait for the write that went first";
  write({"UPDATE counter SET n=7"});
  plain_write_.leave();
  EXPECT_EQ(run(), Strings{"b"});
  EXPECT_EQ(a->error.code, Errc::TransactionConflict);
}

TEST_F(CommitterTest, ARoundThatIsEndedWhileItWaitsBeginsAgain) {
  enter_plain_write("t");
  const auto lock = take_write_lock();
  const Recorded a = submit("a");
  gate_.end_all({Errc::NotLeader, {}});  // while it waits for the write lock
  gate_.end_all({Errc::NotLeader, {}});  // while it waits for the plain write
  EXPECT_EQ(run(), Strings{});
  plain_write_.leave();
  EXPECT_EQ(run(), Strings{"a"});
}

TEST_F(CommitterTest, TheNextBatchWaitsForTheLastResponseOfThisOne) {
  for (const char* key : {"a", "b", "c"}) submit(key);
  ASSERT_EQ(run().size(), 3u);
  submit("d");
  apply_one();
  const Committer::Unit b = next_unit();
  apply_one();
  EXPECT_EQ(run(), Strings{});
  b.waiter->failed(without_effect(Errc::TooLarge));
  ASSERT_EQ(run(), Strings{"d"});
  apply_all();
  EXPECT_EQ(keys(), "ad\n");
}

TEST_F(CommitterTest, AUnitWithAnUnknownOutcomeDelaysTheNextBatchUntilTheLogIsApplied) {
  const Recorded a = submit("a"), b = submit("b");
  ASSERT_EQ(run().size(), 2u);
  submit("c");
  next_unit().waiter->failed({Errc::Timeout, {}});
  next_unit().waiter->failed({Errc::NotLeader, {}});
  EXPECT_EQ((Strings{a->response, b->response}), Strings(2, "failed"));
  pass_time(milliseconds(10));
  EXPECT_EQ(run(), Strings{});
  applied_ = applied_.next();
  pass_time(milliseconds(10));
  EXPECT_EQ(run(), Strings{"c"});
}

TEST_F(CommitterTest, ASnapshotThatCannotBeOpenedFailsOneTransaction) {
  snapshot_error_ = Error{Errc::Io, "no snapshot"};
  const Recorded a = submit("a"), b = submit("b");
  EXPECT_EQ(run(), Strings{"b"});
  EXPECT_EQ(a->response, "rejected");
  EXPECT_EQ(a->error.code, Errc::Io);
}

TEST_F(CommitterTest, ARefusalDuringTheValidationRejectsTheWholeBatch) {
  on_pause_ = [this] { refusal_ = Error{Errc::Busy, "quarantined"}; };
  const Recorded a = submit("a"), b = submit("b", {"SELECT pause()"});
  EXPECT_EQ(run(), Strings{});
  EXPECT_EQ((Strings{a->error.detail, b->error.detail}), Strings(2, "quarantined"));
  refusal_.reset();
  submit("c");
  EXPECT_EQ(run(), Strings{"c"});
}

// After a failed sync, the difference may come from a lost page.
TEST_F(CommitterTest, ARefusalReplacesAConflict) {
  const Recorded a = submit("a", {"SELECT n FROM counter", "UPDATE counter SET n=n+1"});
  write({"UPDATE counter SET n=7"});
  refusal_ = Error{Errc::Busy, "the disk has failed"};
  EXPECT_EQ(run(), Strings{});
  EXPECT_EQ(a->error.detail, refusal_->detail);
}

}  // namespace
}  // namespace rq::transaction
