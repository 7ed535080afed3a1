// PrivateView::validate() and run_if_short() against run() alone, and units that depend on their predecessor.
#include <gtest/gtest.h>

#include <array>
#include <deque>

#include "command/unit.h"
#include "executor/settings.h"
#include "executor/test_node.h"
#include "executor/test_tables.h"
#include "executor/test_workload.h"

namespace rq::executor {
namespace {

using command::Fate;
using test::execute;
using test::key_of;
using test::Node;
using test::OtherView;
using Validation = PrivateView::Validation;
using Went = PrivateView::Went;

struct Text {
  pb::Request request;
  PrivateView::Context context;
  bool setting = false;
};

// Statements that a concurrent transaction may run: they change rows and settings only.
class RowWorkload {
 public:
  explicit RowWorkload(std::uint64_t seed) : workload_(seed) {}
  std::uint64_t below(std::uint64_t bound) { return workload_.below(bound); }

  static pb::Request schema() {
    std::vector<std::string> all = test::kSchema;
    const char* const recursive =
        "CREATE TRIGGER ac AFTER INSERT ON auto WHEN new.v='again' AND new.id%3 "
        "BEGIN INSERT INTO auto(v) VALUES('again'); END";
    all.insert(all.end(), {"CREATE VIRTUAL TABLE fts USING fts5(body)", "CREATE VIRTUAL TABLE fts4 USING fts4(body)",
                           "CREATE TRIGGER ft AFTER INSERT ON t BEGIN INSERT INTO fts VALUES('of t '||new.v); END",
                           "CREATE TABLE auto(id INTEGER PRIMARY KEY AUTOINCREMENT, v)", recursive});
    return execute(all);
  }

  std::string statement() {
    const std::string n = std::to_string(below(6));
    switch (below(24)) {
      case 0:
        return "INSERT INTO fts VALUES('word" + n + " and more text')";
      case 1:
        return "DELETE FROM fts WHERE fts MATCH 'word" + n + "'";
      case 2:
        return "SELECT count(*) FROM fts WHERE fts MATCH 'word" + n + "'";
      case 3:
        return "INSERT INTO fts4 VALUES('word" + n + " four')";
      case 4:
        return "INSERT INTO auto(v) VALUES(random()), (datetime('now'))";
      case 5:
        return "INSERT INTO auto(v) VALUES('again')";
      case 6:
        return "DELETE FROM auto WHERE id=(SELECT max(id) FROM auto)";
      case 7:
        return "INSERT INTO auto(v) VALUES(last_insert_rowid()||' '||changes()||' '||total_changes())";
      case 8:
        return "INSERT INTO auto(v) VALUES('a' LIKE 'A')";
      case 9:
        return below(2) ? "PRAGMA defer_foreign_keys=ON" : setting();
      case 10:
        return "SAVEPOINT a";
      case 11:
        return below(2) ? "ROLLBACK TO a" : "RELEASE a";
      case 12:
        return below(2) ? "DELETE FROM r WHERE v=" + n : "INSERT OR ROLLBACK INTO r(v) VALUES(" + n + ")";
      default:
        return shared_statement();
    }
  }

  // A transaction, with its COMMIT.
  std::vector<Text> transaction(bool concurrent = true) {
    std::vector<Text> texts;
    if (below(3) == 0) texts.push_back(text(setting(), concurrent, true));
    for (std::uint64_t n = 1 + below(5); n > 0; --n)
      texts.push_back(text(below(8) == 0 ? statement() + "; " + statement() : statement(), concurrent));
    texts.push_back(text("COMMIT", concurrent));
    return texts;
  }

  Text text(const std::string& sql, bool concurrent, bool setting = false) {
    return {test::make(below(3) == 0 ? pb::Request::EXECUTE : pb::Request::REQUEST, {sql}),
            test::context_of(++texts_, concurrent), setting};
  }

  sql::Counters counters() {
    const auto draw = [this](std::uint64_t bound) { return static_cast<std::int64_t>(below(bound)); };
    return {draw(9), draw(4), draw(1000)};
  }

 private:
  std::string setting() {
    constexpr std::array kNames = {"foreign_keys", "recursive_triggers", "case_sensitive_like"};
    const std::string name = kNames[below(kNames.size())];
    return "PRAGMA " + name + "=" + std::to_string(below(2));
  }
  std::string shared_statement() {
    for (;;) {
      std::string sql = workload_.statement();
      const auto begins = [&](const char* word) { return sql.starts_with(word); };
      if (sql != "ROLLBACK" && std::ranges::none_of(std::array{"CREATE", "DROP", "PRAGMA", "COMMIT", "END"}, begins))
        return sql;
    }
  }

  test::Workload workload_;
  int texts_ = 0;
};

bool goes_on(Went went) { return went == Went::Well || went == Went::Failed; }

struct Responses {
  std::vector<std::string> results;
  Went went = Went::Well;  // of the last
  bool operator==(const Responses&) const = default;
};

Responses run_all(OtherView& view, const std::vector<Text>& texts) {
  Responses responses;
  for (const Text& text : texts) {
    const PrivateView::Ran ran = view.run(text.request, text.context, text.setting);
    responses.results.push_back(ran.outcome.results);
    responses.went = ran.went;
    if (!goes_on(ran.went)) break;
  }
  return responses;
}

test::Tables contents(sqlite3* db) {
  test::Tables tables = test::read_tables(db);
  for (const char* sql :
       {"SELECT rowid, body FROM fts", "SELECT rowid, body FROM fts4", "SELECT * FROM sqlite_sequence",
        "SELECT rowid FROM fts WHERE fts MATCH 'text OR of'", "SELECT rowid FROM fts4 WHERE fts4 MATCH 'four'"}) {
    const std::string& rows = tables["queries"][sql] = test::Rig::rows(db, sql);
    EXPECT_EQ(rows.find("error: "), std::string::npos) << sql << ": " << rows;
  }
  return tables;
}

test::Tables contents(Node& node) {
  sqlite3* const db = node.rig().reader();
  test::Tables tables = contents(db);
  sqlite3_close(db);
  return tables;
}

// The leader validates transactions in batches. A second node runs the same ones one after the other, each on its
// current database, and commits those whose responses are what the client has seen.
class BatchesAndSerial {
 public:
  struct Counts {
    int accepted = 0, differing = 0, lost_views = 0, schema_conflicts = 0, shared_batches = 0, split_batches = 0;
  };

  BatchesAndSerial(std::uint64_t seed, Counts& counts) : workload_(seed), counts_(counts) {
    for (Node* const node : {&leader_, &serial_}) node->open();
    write(RowWorkload::schema());
    if (seed % 2 == 0) write(execute({"PRAGMA foreign_keys=ON"}));
    client_.emplace(leader_);
    batch_.emplace(leader_);
    judge_.emplace(serial_);
  }

  void round() {
    for (std::uint64_t n = 1 + workload_.below(8); n > 0; --n) run_transaction();
    if (const std::string sql = workload_.statement(); !sql.starts_with("PRAGMA")) write(execute({sql}));
    if (workload_.below(25) == 0) write(execute({"CREATE TABLE added" + std::to_string(++schema_version_) + "(x)"}));
    commit_batch();
  }

  void check_end() {
    EXPECT_EQ(leader_.rig().executor().status().units_refused, 0u);
    EXPECT_EQ(leader_.rig().rows("PRAGMA integrity_check"), "ok\n");
  }

 private:
  struct Waiting {
    std::vector<Text> texts;
    sql::Counters counters;
    Responses seen;
    int schema_version;
    PrivateView::Transcript transcript;
  };

  // With the same time and seed on both nodes, whose indexes differ.
  void write(const pb::Request& request) {
    test::Entry entry = test::entry_of(leader_.rig().next(), {request});
    EXPECT_TRUE(leader_.rig().apply_entry(entry));
    entry.index = serial_.rig().next();
    EXPECT_TRUE(serial_.rig().apply_entry(entry));
  }

  void run_transaction() {
    Waiting one{workload_.transaction(), workload_.counters(), {}, schema_version_, {}};
    client_->begin(one.counters);
    one.seen = run_all(*client_, one.texts);
    const bool commits = one.seen.went == Went::Commit && (*client_)->changed();
    one.transcript = client_->take_transcript();
    if (commits) waiting_.push_back(std::move(one));
  }

  void commit_batch() {
    batch_->begin();
    std::vector<pb::Request> units;
    bool lost = false;
    for (std::uint64_t n = 1 + workload_.below(10); n > 0 && !waiting_.empty() && !lost; --n) {
      lost = validate(waiting_.front(), units) == Validation::ViewLost;
      waiting_.pop_front();
    }
    const test::Tables in_view = lost ? test::Tables() : contents((*batch_)->connection().handle());
    batch_->end();
    apply(units);
    const test::Tables applied = contents(leader_);
    ASSERT_EQ(applied, contents(serial_));
    if (!lost) {
      ASSERT_EQ(applied, in_view);
    }
  }

  Validation validate(Waiting& one, std::vector<pb::Request>& units) {
    std::string story;
    for (const Text& text : one.texts) story += text.request.statements(0).sql() + "\n";
    SCOPED_TRACE(story);
    const Result<Validation> result = (*batch_)->validate(std::move(one.transcript), {});
    EXPECT_TRUE(result) << result.error().text();
    if (!result) return Validation::ViewLost;
    EXPECT_EQ(*result == Validation::SchemaChanged, one.schema_version != schema_version_);
    if (*result == Validation::SchemaChanged) return ++counts_.schema_conflicts, *result;

    judge_->begin(one.counters);
    const Responses serial = run_all(*judge_, one.texts);
    if (*result != Validation::Same) {
      ++(*result == Validation::Differs ? counts_.differing : counts_.lost_views);
      EXPECT_FALSE(serial == one.seen) << "a conflict without a cause";
      const auto first = std::ranges::mismatch(one.seen.results, serial.results).in1 - one.seen.results.begin();
      EXPECT_EQ((*batch_)->last_sql(), one.texts.at(static_cast<std::size_t>(first)).request.statements(0).sql());
      judge_->end();
      return *result;
    }
    ++counts_.accepted;
    EXPECT_EQ(serial.results, one.seen.results);
    EXPECT_EQ((*batch_)->counters(), (*judge_)->counters());
    const std::string key = key_of(std::to_string(++keys_));
    pb::Request unit = (*batch_)->unit(Term{1}, key);
    if (!units.empty()) unit.mutable_unit()->set_previous(units.back().once().key());
    units.push_back(std::move(unit));
    const pb::Request alone = (*judge_)->unit(Term{1}, key);
    judge_->end();
    EXPECT_EQ(command::fate_of(serial_.rig().apply({alone})[0]), Fate::Done);
    return *result;
  }

  void apply(const std::vector<pb::Request>& units) {
    const bool splits = units.size() > 1 && workload_.below(2) == 0;
    if (units.size() > 1) ++(splits ? counts_.split_batches : counts_.shared_batches);
    for (auto first = units.begin(); first != units.end();) {
      const std::ptrdiff_t left = units.end() - first;
      const auto last = first + (splits ? 1 + static_cast<std::ptrdiff_t>(workload_.below(2)) % left : left);
      for (const command::Outcome& outcome : leader_.rig().apply(std::vector<pb::Request>(first, last)))
        EXPECT_EQ(command::fate_of(outcome), Fate::Done) << outcome.error;
      first = last;
    }
  }

  RowWorkload workload_;
  Counts& counts_;
  Node leader_, serial_;
  std::optional<OtherView> client_, batch_, judge_;
  std::deque<Waiting> waiting_;
  int schema_version_ = 0, keys_ = 0;
};

TEST(Validation, BatchesEqualSerialExecution) {
  BatchesAndSerial::Counts counts;
  for (std::uint64_t seed = 1; seed <= 6 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    BatchesAndSerial nodes(seed, counts);
    for (int round = 0; round < 60 && !HasFailure(); ++round) nodes.round();
    nodes.check_end();
  }
  EXPECT_GT(counts.accepted, 500);
  EXPECT_GT(counts.differing, 50);
  EXPECT_GT(counts.lost_views, 5);
  EXPECT_GT(counts.schema_conflicts, 5);
  EXPECT_GT(counts.shared_batches, 50);
  EXPECT_GT(counts.split_batches, 50);
}

// ---- run_if_short()

std::string rows_up_to(int count) {
  return "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<" + std::to_string(count) + ") ";
}

// Runs in a few steps, but compiles to a thousand subqueries.
std::string costly_to_compile() {
  std::string sql = "WITH c0(x) AS NOT MATERIALIZED (SELECT count(*) FROM p)";
  for (int i = 1; i <= 10; ++i) {
    const std::string part = "SELECT x FROM c" + std::to_string(i - 1);
    sql += ", c" + std::to_string(i) + "(x) AS NOT MATERIALIZED (";
    sql.append(part).append(" UNION ALL ").append(part).append(")");
  }
  return sql + " SELECT x FROM c10 LIMIT 1";
}

// Each exceeds one limit, as a read and as a write.
std::vector<std::string> long_statements() {
  return {rows_up_to(2000) + "SELECT sum(i), random() FROM n",
          rows_up_to(2000) + "INSERT INTO auto(v) SELECT random() FROM n WHERE i%100=0",
          "INSERT INTO auto(v) VALUES('before'); " + rows_up_to(500) + "INSERT INTO fts SELECT 'word'||i FROM n",
          "SELECT sum(length(b||'')) FROM big",
          "DELETE FROM big",
          "SELECT printf('%.*c', 1100000, 'x')",
          "INSERT INTO auto(v) VALUES('large') RETURNING printf('%.*c', 1100000, 'x')",
          costly_to_compile(),
          "INSERT INTO auto(v) SELECT * FROM (" + costly_to_compile() + ")"};
}

std::string all_results(command::Outcome& outcome) {
  EXPECT_TRUE(command::gather_results(outcome));
  return outcome.results;
}

class ShortStatements : public ::testing::Test {
 protected:
  void SetUp() override {
    node_.open();
    node_.rig().apply(
        {RowWorkload::schema(),
         execute({"CREATE TABLE big(b)", rows_up_to(8) + "INSERT INTO big SELECT zeroblob(80000) FROM n"})});
    plain_.emplace(node_);
    hurried_.emplace(node_);
  }

  // Returns whether it was short.
  bool run_both(const Text& text, Went& went) {
    SCOPED_TRACE(text.request.statements(0).sql());
    PrivateView::Ran expected = plain_->run(text.request, text.context, text.setting);
    pb::Request request = text.request;
    Result<std::optional<PrivateView::Ran>> tried = (*hurried_)->run_if_short(request, text.context, text.setting);
    EXPECT_TRUE(tried) << tried.error().text();
    const bool is_short = tried && *tried;
    if (!is_short) {
      EXPECT_TRUE(request.SerializeAsString() == text.request.SerializeAsString());
    }
    PrivateView::Ran ran = is_short ? **std::move(tried) : hurried_->run(request, text.context, text.setting);
    EXPECT_TRUE(all_results(ran.outcome) == all_results(expected.outcome)) << ran.outcome.results.substr(0, 200);
    EXPECT_EQ(ran.went, expected.went);
    EXPECT_EQ((*hurried_)->counters(), (*plain_)->counters());
    EXPECT_EQ((*hurried_)->texts(), (*plain_)->texts());
    EXPECT_EQ((*hurried_)->text_bytes(), (*plain_)->text_bytes());
    went = expected.went;
    return is_short;
  }

  void compare_units(const std::string& key, bool applies) {
    const pb::Request unit = (*hurried_)->unit(Term{1}, key);
    EXPECT_TRUE(unit.SerializeAsString() == (*plain_)->unit(Term{1}, key).SerializeAsString());
    plain_->begin();
    const Result<Validation> validated = (*plain_)->validate(hurried_->take_transcript(), {});
    EXPECT_TRUE(validated && *validated == Validation::Same) << (*plain_)->last_sql();
    plain_->end();
    if (applies) {
      EXPECT_EQ(command::fate_of(node_.rig().apply({unit})[0]), Fate::Done);
    }
  }

  Node node_;
  std::optional<OtherView> plain_, hurried_;
};

// A view that has touched the statistics is restored on a new connection.
TEST_F(ShortStatements, TheTablesOfAStatementAreStillKnownAfterTheConnectionWasReplaced) {
  RowWorkload workload(1);
  plain_->begin();
  hurried_->begin();
  const pb::Request write = execute({"DELETE FROM big"});
  EXPECT_EQ((*hurried_)->uses_of(write).written, sql::TableSet{"big"});
  Went went = Went::Well;
  EXPECT_TRUE(run_both(workload.text("EXPLAIN QUERY PLAN ANALYZE big", false), went));
  EXPECT_FALSE(run_both(workload.text("DELETE FROM big", false), went));
  EXPECT_EQ((*hurried_)->uses_of(write).written, sql::TableSet{"big"});
}

TEST_F(ShortStatements, OneThatExceedsALimitLeavesNoTrace) {
  RowWorkload workload(1);
  const std::vector<std::string> kinds = long_statements();
  std::vector<int> stopped(kinds.size());
  int short_ones = 0;
  for (std::size_t round = 0; round < 8 * kinds.size() && !HasFailure(); ++round) {
    const std::size_t kind = round % kinds.size();
    const bool concurrent = workload.below(2) == 0;
    std::vector<Text> texts = workload.transaction(concurrent);
    const std::size_t first = texts.front().setting ? 1 : 0, place = first + workload.below(texts.size() - first);
    // The view does not try a text again that it knows to be long.
    const std::string sql = kinds[kind] + " -- " + std::to_string(round / kinds.size() % 7);
    texts.insert(texts.begin() + static_cast<std::ptrdiff_t>(place), workload.text(sql, concurrent));
    texts[place].request.set_kind(pb::Request::REQUEST);
    const sql::Counters counters = workload.counters();
    plain_->begin(counters);
    hurried_->begin(counters);
    Went went = Went::Well;
    for (std::size_t at = 0; at < texts.size() && goes_on(went); ++at) {
      const bool is_short = run_both(texts[at], went);
      if (is_short) ++short_ones;
      if (at != place) continue;
      EXPECT_FALSE(is_short) << sql;
      ++stopped[kind];
    }
    if (went == Went::Commit) compare_units(key_of(std::to_string(round)), kinds[kind] != "DELETE FROM big");
    plain_->end();
    hurried_->end();
  }
  EXPECT_GT(std::ranges::min(stopped), 4);
  EXPECT_GT(short_ones, 200);
}

// ---- pb::Unit::previous

class ChainedUnits : public ::testing::Test {
 protected:
  void open(std::uint32_t rules) {
    node_.rig().options().apply_rules = rules;
    node_.open();
    node_.rig().apply({execute({"CREATE TABLE t(k PRIMARY KEY) WITHOUT ROWID"})});
  }
  // It inserts its key, and would succeed in any order.
  pb::Request unit(const std::string& key, const std::string& previous = {}) {
    node_.begin();
    node_.show("INSERT INTO t VALUES('" + key + "')");
    pb::Request request = node_.unit(key);
    node_.end();
    if (!previous.empty()) request.mutable_unit()->set_previous(key_of(previous));
    return request;
  }
  std::vector<Fate> fates(const std::vector<pb::Request>& entry) {
    std::vector<Fate> all;
    for (const command::Outcome& outcome : node_.rig().apply(entry)) all.push_back(command::fate_of(outcome));
    return all;
  }
  std::string keys() { return node_.rig().rows("SELECT group_concat(k, '') FROM t"); }

  Node node_;
};

TEST_F(ChainedUnits, ThePredecessorMayBeInTheSameEntryOrAnEarlierOne) {
  open(kChainedUnits);
  const pb::Request third = unit("c", "b");
  EXPECT_EQ(fates({unit("a"), unit("b", "a")}), std::vector(2, Fate::Done));
  node_.reopen();
  EXPECT_EQ(fates({third}), std::vector{Fate::Done});
  EXPECT_EQ(keys(), "abc\n");
}

TEST_F(ChainedUnits, AMissingPredecessorCancelsTheRestOfTheBatchPermanently) {
  open(kChainedUnits);
  const pb::Request first = unit("a"), second = unit("b", "a");
  EXPECT_EQ(fates({second, unit("c", "b"), unit("d")}), (std::vector{Fate::NeverDone, Fate::NeverDone, Fate::Done}));
  EXPECT_EQ(fates({first, second}), (std::vector{Fate::Done, Fate::NeverDone}));
  EXPECT_EQ(keys(), "ad\n");
  EXPECT_EQ(node_.rig().executor().status().units_refused, 0u);
}

TEST_F(ChainedUnits, APredecessorThatAStatusRequestOvertookHasNoSuccessor) {
  open(kChainedUnits);
  EXPECT_EQ(fates({PrivateView::question(key_of("a"), node_.rig().next()), unit("a"), unit("b", "a")}),
            std::vector(3, Fate::NeverDone));
  EXPECT_EQ(keys(), "NULL\n");
}

TEST_F(ChainedUnits, ARefusedPredecessorHasNoSuccessor) {
  open(kChainedUnits);
  const pb::Request first = unit("a"), second = unit("b", "a");
  node_.rig().apply({execute({"INSERT INTO t VALUES('a')"})});
  EXPECT_EQ(fates({first, second}), (std::vector{Fate::Refused, Fate::NeverDone}));
  EXPECT_EQ(keys(), "a\n");
}

// A member with an older version does not know the field.
TEST_F(ChainedUnits, OlderApplyRulesIgnoreThePredecessor) {
  open(kChainedUnits - 1);
  EXPECT_EQ(fates({unit("b", "a")}), std::vector{Fate::Done});
  EXPECT_EQ(keys(), "b\n");
}

}  // namespace
}  // namespace rq::executor
