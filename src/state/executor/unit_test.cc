// Random transactions over several requests: what they did in a private view
// they do again in the log, on all nodes, while others write. What must be kept
// apart for that, sql/table_use.h says; here it is held to its word.
#include <gtest/gtest.h>

#include "command/unit.h"
#include "executor/test_node.h"
#include "executor/test_tables.h"
#include "executor/test_workload.h"
#include "sql/table_use.h"

namespace rq::executor {
namespace {

using test::execute;
using test::Node;
using Went = PrivateView::Went;

std::vector<std::string> schema() {
  auto all = test::kSchema;
  for (const char* sql : {"CREATE VIRTUAL TABLE fts USING fts5(body)", "CREATE VIRTUAL TABLE fts4 USING fts4(body)",
                          "CREATE TRIGGER ft AFTER INSERT ON t BEGIN INSERT INTO fts VALUES('of "
                          "t '||new.v); END",
                          "CREATE TABLE auto(id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE)",
                          "CREATE TABLE rnd(id INTEGER PRIMARY KEY, a DEFAULT (random()), b "
                          "DEFAULT (randomblob(9)), c DEFAULT "
                          "CURRENT_TIMESTAMP)",
                          "CREATE INDEX rnd_a ON rnd(a)", "INSERT INTO rnd(id) VALUES(9223372036854775807)"})
    all.emplace_back(sql);
  return all;
}

std::string text(test::Workload& workload) {
  const std::string n = std::to_string(workload.below(40));
  switch (workload.below(26)) {
    case 0:
      return "INSERT INTO fts VALUES('word" + n + " and more text " + n + "')";
    case 1:
      return "DELETE FROM fts WHERE fts MATCH 'word" + n + "'";
    case 2:
      return "SELECT rowid, body FROM fts WHERE fts MATCH 'text OR of' ORDER BY "
             "rank, rowid LIMIT 5";
    case 3:
      return "INSERT INTO rnd DEFAULT VALUES RETURNING *";
    case 4:
      return "UPDATE rnd SET a=random(), c=datetime('now') WHERE id%3=1";
    case 5:
      return workload.below(4) == 0 ? "ANALYZE" : "SELECT count(*) FROM rnd";
    case 6:
      return workload.below(4) == 0 ? "PRAGMA optimize" : "SELECT * FROM rnd ORDER BY a LIMIT 3";
    case 7:
      return "INSERT OR FAIL INTO auto(v) SELECT value%" + n + " FROM json_each('[7,8,9,50,51]')";
    case 8:
      return "INSERT INTO auto(v) VALUES(random()%5) ON CONFLICT(v) DO UPDATE "
             "SET v=v+100 RETURNING id, v";
    case 9:
      return "INSERT INTO fts4 VALUES('word" + n + " four')";
    case 10:
      return "DELETE FROM fts4 WHERE fts4 MATCH 'word3'";
    case 11:
      return workload.below(5) == 0 ? "ALTER TABLE t ADD COLUMN c" + n : "DELETE FROM auto WHERE id%4=1";
    case 12:
      return "INSERT INTO fts(fts) VALUES('optimize')";
    case 13:
      return "UPDATE fts SET body=body||' again' WHERE rowid<" + n;
    case 14:
      return "SELECT a.v, b.v FROM auto a, t b WHERE a.v<b.v LIMIT 4";
    default: {
      const std::string other = workload.text();
      // Whoever ends the transaction so early learns little.
      const bool ends = other.find("COMMIT") + 1 != 0 || other.find("ROLLBACK") == 0 || other.find("END") == 0;
      return ends && workload.below(3) != 0 ? "SELECT 1" : other;
    }
  }
}

// Two nodes with the same log. The first leads: it has the views, and lets
// nothing pass that would disturb them.
class Cluster {
 public:
  explicit Cluster(std::uint64_t seed) : workload_(seed) {
    for (Node* const node : {&leader_, &spare_, &follower_}) node->open();
    apply({execute(schema())});
    if (seed % 4 < 2) apply({execute({"PRAGMA foreign_keys=ON"})});
  }

  void run_transactions(int count) {
    for (int i = 0; i < count && !::testing::Test::HasFatalFailure(); ++i) transaction();
  }
  void check_end() {
    EXPECT_TRUE(leader_.rig().image() == follower_.rig().image());
    EXPECT_EQ(leader_.rig().rows("PRAGMA integrity_check"), "ok\n");
    EXPECT_EQ(leader_.rig().executor().status().units_refused, 0u);
  }
  struct Counts {
    int committed = 0, moved = 0, other = 0, lost = 0, steps = 0, beside = 0;
  } counts;

 private:
  std::vector<command::Outcome> apply(const std::vector<pb::Request>& requests) {
    const test::Entry entry = test::entry_of(leader_.rig().next(), requests);
    const auto outcomes = leader_.rig().apply_entry(entry);
    EXPECT_TRUE(outcomes);
    for (Node* const node : {&spare_, &follower_}) EXPECT_TRUE(node->rig().apply_entry(entry, false));
    EXPECT_EQ(leader_.rig().state(), follower_.rig().state()) << "entry " << entry.index.value;
    return outcomes ? *outcomes : std::vector<command::Outcome>(requests.size());
  }

  // A write of somebody else, if it may pass.
  void write_beside() {
    const pb::Request write = workload_.request();
    sql::TableUses uses(leader_.view().connection());
    const sql::TableSet written = uses.of(write).written;
    if (written.meets(held_)) return;
    ++counts.beside;
    written_.add(written);
    apply({write});
  }

  // Holds the tables of a text. Those that were written since the view's
  // snapshot: it moves.
  bool hold(const std::string& sql) {
    sql::TableUses uses(leader_.view().connection());
    held_.add(uses.of(sql).used);
    if (!written_.meets(held_)) return true;
    ++counts.moved;
    written_ = {};
    spare_.begin(started_);  // has the database of now, as the leader has
    const Result<bool> same = spare_.view().repeat(leader_.view(), {});
    EXPECT_TRUE(same);
    if (same && *same) {
      leader_.end();
      leader_.begin(started_);
      const Result<bool> back = leader_.view().repeat(spare_.view(), {});
      EXPECT_TRUE(back && *back);
    }
    spare_.end();
    return same && *same;
  }

  void checkpoint() { EXPECT_TRUE(leader_.rig().executor().checkpoint()); }

  void transaction() {
    held_ = written_ = {};
    started_ = {static_cast<std::int64_t>(workload_.below(9)), static_cast<std::int64_t>(workload_.below(4)),
                static_cast<std::int64_t>(workload_.below(1000))};
    leader_.begin(started_);
    Went went = Went::Well;
    for (std::uint64_t n = 1 + workload_.below(14); n > 0 && (went == Went::Well || went == Went::Failed); --n) {
      if (workload_.below(3) == 0) write_beside();
      if (workload_.below(12) == 0) checkpoint();
      const std::string sql = text(workload_);
      if (!hold(sql)) return leader_.end(), void(++counts.other);
      went = leader_.run(test::make(workload_.below(2) ? pb::Request::EXECUTE : pb::Request::REQUEST, {sql})).went;
    }
    if (went == Went::Well || went == Went::Failed) went = leader_.run(execute({"COMMIT"})).went;
    if (went != Went::Commit) return leader_.end(), void(++counts.lost);
    sqlite3* const view = leader_.view().connection().handle();
    sqlite3_exec(view, "SAVEPOINT last", nullptr, nullptr,
                 nullptr);  // full-text tables write what they hold back
    const test::Tables seen = test::read_tables(view);
    const pb::Request unit = leader_.unit(std::to_string(++key_));
    leader_.end();
    ++counts.committed;
    counts.steps += unit.statements_size();
    const auto outcomes = apply({unit});
    ASSERT_EQ(command::fate_of(outcomes[0]), command::Fate::Done) << outcomes[0].error << unit.Utf8DebugString();
    sqlite3* const db = leader_.rig().reader();
    const test::Tables now = test::read_tables(db);
    sqlite3_close(db);
    for (const auto& [name, rows] : seen) {
      if (held_.meets(sql::TableSet{name})) {
        ASSERT_EQ(rows, now.at(name)) << name;
      }
    }
  }

  test::Workload workload_;
  Node leader_, spare_, follower_;
  sql::TableSet held_,
      written_;  // by the transaction; by others since its snapshot
  sql::Counters started_;
  int key_ = 0;
};

TEST(Units, RandomOnesDoInTheLogWhatTheyDidInTheView) {
  Cluster::Counts all;
  for (std::uint64_t seed = 1; seed <= 6; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    Cluster cluster(seed);
    cluster.run_transactions(60);
    cluster.check_end();
    if (HasFatalFailure()) return;
    all.committed += cluster.counts.committed;
    all.moved += cluster.counts.moved;
    all.beside += cluster.counts.beside;
    all.steps += cluster.counts.steps;
    all.other += cluster.counts.other;
    all.lost += cluster.counts.lost;
  }
  // It does what it says.
  EXPECT_GT(all.committed, 150);
  EXPECT_GT(all.steps, 500);
  EXPECT_GT(all.beside, 100);
  EXPECT_GT(all.moved, 20);
  std::printf(
      "committed %d (%d steps), moved %d, other results %d, lost %d, "
      "writes beside %d\n",
      all.committed, all.steps, all.moved, all.other, all.lost, all.beside);
}

}  // namespace
}  // namespace rq::executor
