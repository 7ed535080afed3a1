// Transactions over several requests: they run in a private view, and what lasted of them runs again in the log.
#include "executor/private_view.h"

#include <sys/resource.h>

#include <csignal>
#include <map>

#include "command/unit.h"
#include "executor/settings.h"
#include "executor/test_node.h"

namespace rq::executor {
namespace {

using command::Fate;
using test::execute;
using test::mixed;
using test::Node;
using Went = PrivateView::Went;

using test::key_of;

Fate fate(Node& node, const pb::Request& request) { return command::fate_of(node.rig().apply({request})[0]); }

class PrivateViews : public ::testing::Test {
 protected:
  void SetUp() override {
    node_.open();
    node_.rig().apply(
        {execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)", "INSERT INTO t(v) VALUES(1),(2)"})});
  }
  std::string rows(const std::string& sql) { return node_.rig().rows(sql); }
  Node node_;
};

// --- one transaction

TEST_F(PrivateViews, NobodySeesIt_AndTheUnitDoesTheSame) {
  node_.begin();
  EXPECT_EQ(node_.run(execute({"INSERT INTO t(v) VALUES(random())"})).outcome.results,
            R"({"last_insert_id":3,"rows_affected":1})");
  node_.run(execute({"INSERT INTO t(v) VALUES(datetime('now')), (hex(randomblob(8)))"}));
  const std::string seen = node_.show("SELECT v FROM t ORDER BY id");
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "2\n");
  EXPECT_EQ(node_.run(execute({"COMMIT"})).went, Went::Commit);
  const pb::Request unit = node_.unit();
  EXPECT_EQ(unit.statements_size(), 2);
  node_.end();
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "2\n");
  EXPECT_EQ(fate(node_, unit), Fate::Done);
  EXPECT_EQ(node_.rig().run(mixed({"SELECT v FROM t ORDER BY id"})), seen);
}

TEST_F(PrivateViews, TheNodesOwnCountersTimeAndNumbersAreBackBehindIt) {
  const std::string own = "SELECT last_insert_rowid(), changes(), total_changes(), datetime('now')";
  node_.begin({77, 5, 1000});
  EXPECT_NE(node_.show("SELECT last_insert_rowid(), changes(), total_changes()").find("[[77,5,1000]]"),
            std::string::npos);
  node_.run(execute({"INSERT INTO t(id, v) VALUES(500, 5)"}));
  EXPECT_EQ(node_.view().counters().last_insert_rowid, 500);
  EXPECT_EQ(node_.view().counters().total_changes, 1001);
  const pb::Request unit = node_.unit();
  node_.end();
  const auto outcomes = node_.rig().apply({mixed({own, "SELECT random()"}), unit, mixed({own})});
  EXPECT_EQ(outcomes[0].results.substr(0, outcomes[2].results.size()), outcomes[2].results);
  EXPECT_EQ(rows("SELECT id FROM t ORDER BY id"), "1\n2\n500\n");
}

TEST_F(PrivateViews, ReadsFailedStatementsAndWhatWasRolledBackAreNotInTheUnit) {
  node_.begin();
  node_.run(mixed({"SELECT * FROM t"}));
  EXPECT_EQ(node_.run(execute({"INSERT INTO t(v) VALUES(7), (1)"})).went, Went::Failed);
  EXPECT_EQ(node_.run(execute({"INSERT INTO nowhere VALUES(1)"})).went, Went::Failed);
  node_.run(execute({"SAVEPOINT a; INSERT INTO t(v) VALUES(8); SAVEPOINT b"}));
  node_.run(execute({"INSERT INTO t(v) VALUES(9)"}));
  node_.run(execute({"ROLLBACK TO b"}));
  EXPECT_EQ(node_.unit().statements_size(), 1);
  node_.run(execute({"RELEASE A"}));
  EXPECT_EQ(node_.run(execute({"ROLLBACK TO b"})).outcome.results, R"({"error":"no such savepoint: b"})");
  // What OR FAIL has kept is there, although it failed.
  EXPECT_EQ(node_.run(execute({"INSERT OR FAIL INTO t(v) VALUES(10), (1), (11)"})).went, Went::Failed);
  EXPECT_EQ(node_.run(execute({"BEGIN"})).outcome.results,
            R"({"error":"cannot start a transaction within a transaction"})");
  const pb::Request unit = node_.unit();
  ASSERT_EQ(unit.statements_size(), 2);
  EXPECT_TRUE(unit.unit().steps(1).fails());
  node_.end();
  EXPECT_EQ(fate(node_, unit), Fate::Done);
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n2\n8\n10\n");
}

TEST_F(PrivateViews, SeveralStatementsOfATextWithTheirParameters) {
  node_.begin();
  pb::Request request = execute(
      {"INSERT INTO t(v) VALUES(?); SELECT 1; INSERT INTO t(v) VALUES(?1 + :more); COMMIT; x"});
  for (const int value : {10, 20, 5})
    request.mutable_statements(0)->add_parameters()->mutable_value()->set_integer(value);
  request.mutable_statements(0)->mutable_parameters(2)->set_name("more");
  const PrivateView::Ran ran = node_.run(request);
  EXPECT_EQ(ran.went, Went::Commit);
  EXPECT_TRUE(ran.more);
  const pb::Request unit = node_.unit();
  node_.end();
  EXPECT_EQ(fate(node_, unit), Fate::Done);
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n2\n10\n25\n");
}

TEST_F(PrivateViews, WhatSqliteRollsBackAsAWholeIsLost) {
  node_.begin();
  node_.run(execute({"INSERT INTO t(v) VALUES(3)"}));
  const PrivateView::Ran ran = node_.run(
      execute({"INSERT OR ROLLBACK INTO t(v) VALUES(1); INSERT INTO t(v) VALUES(9)"}));
  EXPECT_EQ(ran.went, Went::Lost);
  EXPECT_EQ(ran.outcome.results, R"({"error":"UNIQUE constraint failed: t.v"})");
  node_.end();
  node_.begin();
  EXPECT_EQ(node_.show("SELECT count(*) n FROM t"), R"({"columns":["n"],"types":["integer"],"values":[[2]]})");
  node_.end();
}

TEST_F(PrivateViews, TimeLimitsEndStatementsOrWithAWriteAllOfIt) {
  const std::string endless = "WITH r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r) ";
  const PrivateView::Limits over{.deadline = node_.rig().clock().now()};
  node_.begin();
  const PrivateView::Ran read = node_.run(mixed({endless + "SELECT sum(i) FROM r"}), over);
  EXPECT_EQ(read.went, Went::Failed);
  EXPECT_EQ(read.outcome.results, R"({"error":"query timeout"})");
  const PrivateView::Ran write = node_.run(execute({endless + "INSERT INTO t(v) SELECT i + 100 FROM r"}), over);
  EXPECT_EQ(write.went, Went::Lost);
  EXPECT_EQ(write.outcome.results, R"({"error":"execute timeout"})");
  node_.end();
}

TEST_F(PrivateViews, DeferredForeignKeysAreDueAtCommit) {
  node_.rig().apply({execute({"CREATE TABLE c(p REFERENCES t(id) DEFERRABLE INITIALLY DEFERRED)"})});
  node_.begin();
  // As the setting of a stream; within the transaction it does nothing.
  node_.run(execute({"PRAGMA foreign_keys=ON"}), {}, true);
  node_.run(execute({"INSERT INTO c VALUES(9)"}));
  node_.run(execute({"PRAGMA foreign_keys=OFF"}));
  const PrivateView::Ran early = node_.run(execute({"COMMIT"}));
  EXPECT_EQ(early.went, Went::Failed);
  EXPECT_EQ(early.outcome.results, R"({"error":"FOREIGN KEY constraint failed"})");
  node_.run(execute({"INSERT INTO t VALUES(9, 9)"}));
  EXPECT_EQ(node_.run(execute({"END"})).went, Went::Commit);
  const pb::Request unit = node_.unit();
  EXPECT_EQ(unit.statements_size(), 3);
  node_.end();
  EXPECT_EQ(fate(node_, unit), Fate::Done);
  EXPECT_EQ(rows("SELECT p FROM c"), "9\n");
  // The setting was the transaction's.
  EXPECT_FALSE(foreign_keys(node_.settings()));
  pb::Request alone = execute({"PRAGMA foreign_keys=ON"});
  node_.begin();
  node_.run(alone, {}, true);
  EXPECT_EQ(fate(node_, node_.unit("alone")), Fate::Done);
  node_.end();
  EXPECT_FALSE(foreign_keys(node_.settings()));
}

// --- what another state does to a unit

TEST_F(PrivateViews, AnotherStateIsRefusedAndLeavesNothing) {
  node_.begin();
  node_.run(execute({"INSERT INTO t(v) VALUES(3)"}));
  node_.run(execute({"UPDATE t SET v = v + 100 WHERE v < 3"}));
  const pb::Request unit = node_.unit();
  node_.end();
  const std::string before = rows("SELECT * FROM t");
  const auto planted = [&](const std::string& key, auto change) {
    pb::Request other = unit;
    other.mutable_once()->set_key(key_of(key));
    other.mutable_once()->set_digest(key_of(key));
    change(*other.mutable_unit());
    return other;
  };
  using Unit = pb::Unit;
  std::map<std::string, pb::Request> all;
  all["rowid"] = planted("rowid", [](Unit& u) { u.mutable_steps(0)->mutable_after()->set_last_insert_rowid(4); });
  all["changes"] = planted("changes", [](Unit& u) { u.mutable_steps(1)->mutable_after()->set_changes(1); });
  all["total"] = planted("total", [](Unit& u) { u.mutable_steps(1)->mutable_after()->set_total_changes(9); });
  all["fails"] = planted("fails", [](Unit& u) { u.mutable_steps(1)->set_fails(true); });
  for (const auto& [name, request] : all) EXPECT_EQ(fate(node_, request), Fate::Refused) << name;
  EXPECT_EQ(node_.rig().executor().status().units_refused, 4u);
  EXPECT_EQ(fate(node_, planted("term", [](Unit& u) { u.set_term(2); })), Fate::NeverDone);
  EXPECT_EQ(fate(node_, planted("steps", [](Unit& u) { u.mutable_steps()->RemoveLast(); })), Fate::NeverDone);
  EXPECT_EQ(rows("SELECT * FROM t"), before);
  // Somebody else's write, as a gate with a hole lets it through: with the others of its entry untouched.
  const auto outcomes = node_.rig().apply(
      {execute({"DELETE FROM t WHERE v = 2"}), unit, execute({"INSERT INTO t(v) VALUES(50)"})});
  EXPECT_EQ(command::fate_of(outcomes[1]), Fate::Refused);
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n50\n");
}

TEST_F(PrivateViews, AUnitThatIsRolledBackFromWithinIsRefusedAlone) {
  node_.begin();
  node_.run(execute({"INSERT OR ROLLBACK INTO t(v) VALUES(3)"}));
  const pb::Request unit = node_.unit();
  node_.end();
  const auto outcomes = node_.rig().apply(
      {execute({"INSERT INTO t(v) VALUES(3)"}), unit, execute({"INSERT INTO t(v) VALUES(50)"})});
  EXPECT_EQ(command::fate_of(outcomes[1]), Fate::Refused);
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n2\n3\n50\n");
}

// --- what became of it

TEST_F(PrivateViews, ItIsDoneOnceAndCanBeAskedFor) {
  const Index since = node_.rig().executor().applied_index();
  node_.begin();
  node_.run(execute({"INSERT INTO t(v) VALUES(3)"}));
  const pb::Request unit = node_.unit("done"), late = node_.unit("late");
  node_.end();
  EXPECT_EQ(fate(node_, unit), Fate::Done);
  EXPECT_EQ(fate(node_, unit), Fate::Done);
  EXPECT_EQ(fate(node_, PrivateView::question(key_of("done"), since)), Fate::Done);
  EXPECT_EQ(fate(node_, PrivateView::question(key_of("late"), since)), Fate::NeverDone);
  node_.reopen();
  EXPECT_EQ(fate(node_, PrivateView::question(key_of("done"), since)), Fate::Done);
  EXPECT_EQ(fate(node_, late), Fate::NeverDone);
  EXPECT_EQ(rows("SELECT v FROM t"), "1\n2\n3\n");
}

TEST(PrivateView, WhatIsForgottenIsNotCalledUndone) {
  Node node;
  node.rig().options().once = {.requests_min = 5, .kept_ms = 1000, .rows_dropped = 2};
  node.open();
  node.rig().apply({execute({"CREATE TABLE t(v)"})});
  const Index since = node.rig().executor().applied_index();
  std::int64_t now = test::kWallMs;
  for (int i = 0; i < 20; ++i) {
    node.begin();
    node.run(execute({"INSERT INTO t VALUES(1)"}));
    test::Entry entry = test::entry_of(node.rig().next(), {node.unit(std::to_string(i))});
    entry.wall_ms = now += 1000;
    node.end();
    ASSERT_TRUE(node.rig().apply_entry(entry));
  }
  EXPECT_EQ(fate(node, PrivateView::question(key_of("19"), since)), Fate::Done);
  EXPECT_EQ(fate(node, PrivateView::question(key_of("0"), since)), Fate::Forgotten);
  const Index latest = node.rig().executor().applied_index();
  EXPECT_EQ(fate(node, PrivateView::question(key_of("never"), latest)), Fate::NeverDone);
}

// A member of an older version takes the request for an ordinary one. So nobody makes one before all know it; and if
// one did, all would do the same.
TEST(PrivateView, UnderOlderRulesAUnitIsAnOrdinaryRequest) {
  Node node;
  node.rig().options().apply_rules = 3;
  node.open();
  pb::Request request = execute({"CREATE TABLE t(v)", "INSERT INTO t VALUES(1)"}, {.transaction = true});
  request.mutable_unit()->set_term(99);
  EXPECT_EQ(node.rig().run(request), "{},{\"last_insert_id\":1,\"rows_affected\":1}");
}

// --- the view itself

TEST(PrivateView, SpillsBeyondItsCacheUpToALimit) {
  Node node({.cache_kib = 100, .changed_bytes_max = 12u << 20});
  node.open();
  node.rig().apply({execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, n, v)", "CREATE INDEX i ON t(n)",
                             "WITH r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 8000) INSERT INTO t "
                             "SELECT i, i, hex(zeroblob(100)) FROM r"})});
  const std::string sum = "SELECT sum(n), count(*), sum(length(v)) FROM t";
  for (int round = 0; round < 3; ++round) {
    node.begin();
    node.run(execute({"SAVEPOINT s"}));
    node.run(execute({"UPDATE t SET n = n + 1, v = v || 'x'"}));
    node.run(execute({"ROLLBACK TO s"}));
    node.run(execute({"UPDATE t SET n = n + 1"}));
    node.run(execute({"INSERT INTO t(n, v) SELECT n, v FROM t WHERE id % 4 = 0"}));
    EXPECT_EQ(node.show("PRAGMA integrity_check"),
              R"({"columns":["integrity_check"],"types":["text"],"values":[["ok"]]})");
    const std::string seen = node.show(sum);
    const pb::Request unit = node.unit(std::to_string(round));
    node.end();
    EXPECT_EQ(fate(node, unit), Fate::Done);
    EXPECT_EQ(node.rig().run(mixed({sum})), seen);
  }
  node.begin();
  const PrivateView::Ran ran = node.run(execute({"INSERT INTO t(v) SELECT zeroblob(3000) FROM t"}));
  EXPECT_NE(ran.outcome.results.find("the transaction changes more than 12 MiB of the database"), std::string::npos)
      << ran.outcome.results;
  EXPECT_NE(ran.went, Went::Well);
  node.end();
  node.begin();  // it goes on with the next one
  EXPECT_EQ(node.run(execute({"DELETE FROM t WHERE id < 100"})).outcome.results, R"({"rows_affected":99})");
  node.end();
}

// As on a disk that fails: the transaction is over, and the next one works.
TEST(PrivateView, TemporaryFilesThatCantBeWrittenEndTheTransaction) {
  Node node({.cache_kib = 100});
  node.open();
  node.rig().apply({execute({"CREATE TABLE t(v)"})});
  node.begin();
  rlimit before{};
  getrlimit(RLIMIT_FSIZE, &before);
  const auto signal_before = std::signal(SIGXFSZ, SIG_IGN);
  const rlimit small{1u << 20, before.rlim_max};
  setrlimit(RLIMIT_FSIZE, &small);
  const Result<PrivateView::Ran> ran = node.view().run(
      execute({"WITH r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 999) INSERT INTO t SELECT "
               "zeroblob(4000) FROM r"}),
      {}, {});
  setrlimit(RLIMIT_FSIZE, &before);
  std::signal(SIGXFSZ, signal_before);
  ASSERT_FALSE(ran);
  EXPECT_EQ(ran.error().code, Errc::Io) << ran.error().text();
  node.end();
  node.begin();
  EXPECT_EQ(node.show("SELECT count(*) n FROM t"), R"({"columns":["n"],"types":["integer"],"values":[[0]]})");
  node.end();
}

TEST(PrivateView, AnEmptyDatabase) {
  Node node;
  node.open();
  node.begin();
  EXPECT_EQ(node.run(execute({"CREATE TABLE t(v); INSERT INTO t VALUES(1)"})).went, Went::Well);
  EXPECT_EQ(node.show("SELECT v FROM t"), R"({"columns":["v"],"types":["integer"],"values":[[1]]})");
  const pb::Request unit = node.unit();
  node.end();
  EXPECT_EQ(fate(node, unit), Fate::Done);
  EXPECT_EQ(node.rig().rows("SELECT v FROM t"), "1\n");
}

TEST_F(PrivateViews, PragmasShowTheDatabaseAndNotTheView) {
  node_.begin();
  EXPECT_NE(node_.show("PRAGMA journal_mode").find(R"([["wal"]])"), std::string::npos);
  EXPECT_EQ(node_.show("PRAGMA database_list").find("private"), std::string::npos);
  for (const char* sql :
       {"VACUUM", "ATTACH ':memory:' AS x", "SELECT * FROM sqlite_dbpage", "DELETE FROM sqlite_rq_once"})
    EXPECT_EQ(node_.run(mixed({sql})).went, Went::Failed) << sql;
  EXPECT_FALSE(node_.view().changed());
  node_.end();
}

class Stop final : public sql::Cancellation {
 public:
  bool canceled() const override { return true; }
};

TEST_F(PrivateViews, ACanceledReadEndsAlone) {
  const Stop stop;
  node_.begin();
  node_.run(execute({"INSERT INTO t(v) VALUES(3)"}));
  const std::string endless = "WITH r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r) SELECT sum(i) FROM r";
  const PrivateView::Ran ran = node_.run(mixed({endless}), {.cancellation = &stop});
  EXPECT_EQ(ran.went, Went::Failed);
  EXPECT_EQ(ran.outcome.results, R"({"error":"interrupted"})");
  EXPECT_EQ(fate(node_, node_.unit()), Fate::Done);
  node_.end();
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "3\n");
}

TEST_F(PrivateViews, AKeptViewShowsWhatOthersWrote) {
  for (int i = 0; i < 20; ++i) {
    const std::string n = std::to_string(i);
    node_.begin();
    EXPECT_EQ(node_.run(mixed({"SELECT * FROM t" + (i > 10 ? std::string(" WHERE v = " + n) : "")})).went, Went::Well);
    node_.run(execute({"INSERT INTO t(v) VALUES('own" + n + "')"}));
    const std::string count = node_.show("SELECT count(*), max(v) FROM t");
    switch (i % 5) {
      case 0:
        node_.rig().apply({execute({"ALTER TABLE t ADD COLUMN c" + n})});
        break;
      case 1:
        node_.rig().apply({execute({"ANALYZE"})});
        break;
      case 2:
        node_.rig().apply({execute({"INSERT INTO t(v) SELECT random() FROM t"})});
        break;
      case 3:
        EXPECT_TRUE(node_.rig().executor().checkpoint());
        break;
      default:
        node_.rig().apply({execute({"VACUUM"})});
    }
    EXPECT_EQ(node_.show("SELECT count(*), max(v) FROM t"), count);
    node_.end();
    node_.begin();
    EXPECT_EQ(node_.show("SELECT * FROM t ORDER BY id"), node_.rig().run(mixed({"SELECT * FROM t ORDER BY id"}))) << i;
    node_.end();
  }
}

// Which row comes first is a matter of the plan, and that one of statistics, which SQLite keeps in memory.
TEST_F(PrivateViews, StatisticsAreThoseOfTheWriter) {
  const std::vector<std::string> few_a = {"UPDATE p SET a = id <= 3, b = 1", "ANALYZE"},
                                 few_b = {"UPDATE p SET a = 1, b = id <= 3", "ANALYZE"};
  node_.rig().apply({execute({"CREATE TABLE p(id INTEGER PRIMARY KEY, a, b)", "CREATE INDEX up ON p(a, id)",
                              "CREATE INDEX down ON p(b, id DESC)", "CREATE TABLE first(id)",
                              "WITH r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 300) INSERT INTO p(id) "
                              "SELECT i FROM r"}),
                     execute(few_a)});
  const auto first = [&](const std::string& key) {
    node_.begin();
    const std::string seen = node_.show(
        "INSERT INTO first SELECT id FROM p WHERE a = 1 AND b = 1 LIMIT 1 RETURNING id AS i");
    const pb::Request unit = node_.unit(key);
    node_.end();
    EXPECT_EQ(fate(node_, unit), Fate::Done);
    EXPECT_EQ(node_.rig().run(mixed({"SELECT id AS i FROM first ORDER BY rowid DESC LIMIT 1"})), seen);
    return seen;
  };
  (void)first("0");  // the first unit makes a table, and with it the view anew
  const std::string by_a = first("1");
  node_.rig().apply({execute(few_b)});  // by others
  const std::string by_b = first("2");
  EXPECT_NE(by_a, by_b);
  node_.begin();
  for (const std::string& sql : few_a) node_.run(execute({sql}));  // and rolled back
  node_.end();
  EXPECT_EQ(first("3"), by_b);
}

TEST_F(PrivateViews, ItMovesUnlessTheClientWouldHaveSeenAnotherThing) {
  Node other;
  other.open();  // has another database: the views alone matter
  other.rig().apply({execute(
      {"CREATE TABLE t(id INTEGER PRIMARY KEY, v UNIQUE)", "INSERT INTO t(v) VALUES(1),(2)", "CREATE TABLE u(x)"})});
  node_.begin();
  node_.run(mixed({"SELECT v, random() r, datetime('now') d FROM t WHERE v < 100"}, {.render = command::kTimings}));
  node_.rig().clock().advance(std::chrono::seconds(1));
  node_.run(execute({"INSERT INTO t(v) VALUES(random())"}));
  node_.run(execute({"INSERT INTO t(v) VALUES(1)"}));
  other.begin();
  const Result<bool> same = other.view().repeat(node_.view(), {});
  ASSERT_TRUE(same);
  EXPECT_TRUE(*same);
  EXPECT_EQ(other.unit().SerializeAsString(), node_.unit().SerializeAsString());
  other.end();
  other.rig().apply({execute({"UPDATE t SET v = 3 WHERE v = 2"})});
  other.begin();
  EXPECT_FALSE(*other.view().repeat(node_.view(), {}));
  other.end();
  node_.end();
}

}  // namespace
}  // namespace rq::executor
