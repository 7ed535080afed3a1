#include "executor/once.h"

#include <map>

#include "executor/test_rig.h"
#include "executor/test_workload.h"

namespace rq::executor {
namespace {

using test::execute;
using test::mixed;

pb::Request once(pb::Request request, const std::string& key, const std::string& digest = "what") {
  request.mutable_once()->set_key(key + std::string(16 - key.size(), '-'));
  request.mutable_once()->set_digest(digest);
  return request;
}
pb::Request batch(pb::Request request, const std::string& queue, std::uint64_t number) {
  request = once(std::move(request), queue, "");
  request.mutable_once()->set_batch(number);
  return request;
}

class Once : public ::testing::Test {
 protected:
  void SetUp() override {
    rig_.open();
    rig_.apply({execute({"CREATE TABLE t(v)"})});
  }
  std::string count() { return rig_.rows("SELECT count(*) FROM t"); }
  test::Rig rig_;
  const pb::Request insert_ = execute({"INSERT INTO t VALUES(7)"});
};

TEST_F(Once, TheSecondRequestIsAnsweredAsTheFirst) {
  const command::Outcome first = rig_.apply({once(insert_, "a")})[0];
  EXPECT_EQ(first.results, R"({"last_insert_id":1,"rows_affected":1})");
  rig_.apply({insert_, insert_});
  for (int i = 0; i < 3; ++i) {
    const command::Outcome again = rig_.apply({once(insert_, "a")})[0];
    EXPECT_EQ(again.results, first.results);
    EXPECT_EQ(again.raft_index, first.raft_index);
    if (i == 1) rig_.reopen();
  }
  EXPECT_EQ(count(), "3\n");
  EXPECT_TRUE(rig_.apply({once(insert_, "a", "other")})[0].other_request);
  EXPECT_EQ(count(), "3\n");
}

TEST_F(Once, AReusedKeyThatAFollowerAppliedIsNotReportedForALaterWrite) {
  rig_.apply({once(insert_, "a")}, false);
  rig_.apply({once(insert_, "a", "other")}, false);
  EXPECT_FALSE(rig_.apply({insert_})[0].other_request);
}

TEST_F(Once, AlsoWithinOneEntry) {
  const auto outcomes = rig_.apply(
      {once(insert_, "a"), insert_, once(insert_, "a"), once(insert_, "b"), once(insert_, "b", "other")});
  EXPECT_EQ(outcomes[2].results, outcomes[0].results);
  EXPECT_TRUE(outcomes[4].other_request);
  EXPECT_EQ(count(), "3\n");
}

TEST_F(Once, ErrorsAreRememberedToo) {
  const pb::Request fails = execute({"INSERT INTO later VALUES(1)"});
  const std::string error = rig_.run(once(fails, "a"));
  EXPECT_EQ(error, R"({"error":"no such table: later"})");
  const pb::Request whole = execute({"BEGIN", "INSERT INTO t VALUES(1)"});
  const std::string left_open = rig_.run(once(whole, "b"));
  EXPECT_EQ(left_open[0], '!');
  rig_.apply({execute({"CREATE TABLE later(v)"})});
  EXPECT_EQ(rig_.run(once(fails, "a")), error);
  EXPECT_EQ(rig_.run(once(whole, "b")), left_open);
  EXPECT_EQ(rig_.rows("SELECT count(*) FROM later"), "0\n");
}

// FTS5 finds out at commit that it can't write.
TEST_F(Once, WhatFailsAtCommitIsRemembered) {
  rig_.apply({execute({"CREATE VIRTUAL TABLE f USING fts5(x)", "INSERT INTO f VALUES('one')"})});
  rig_.apply({execute({"DROP TABLE f_data"})});
  const pb::Request bad = execute({"INSERT INTO f VALUES('two')"});
  const std::string answer = rig_.run(once(bad, "a"));
  rig_.apply({insert_});
  EXPECT_EQ(rig_.run(once(bad, "a")), answer);
  EXPECT_EQ(rig_.apply({once(bad, "a"), once(insert_, "b")})[1].failed, 0u);
}

TEST_F(Once, TheAnswerHasNoTimesAndNothingOfThisNode) {
  const std::uint32_t timings = command::kTimings;
  EXPECT_EQ(rig_.run(once(execute({"INSERT INTO t VALUES(7)"}, {.render = timings}), "a")).find("time"),
            std::string::npos);
  EXPECT_EQ(rig_.run(once(mixed({"EXPLAIN SELECT 1"}), "b")),
            R"({"error":"EXPLAIN can't be part of a request with an Idempotency-Key"})");
  EXPECT_EQ(rig_.run(once(mixed({"PRAGMA cache_size"}), "c")), R"({"error":"not authorized"})");
  EXPECT_NE(rig_.run(mixed({"PRAGMA cache_size"})), R"({"error":"not authorized"})");
  EXPECT_EQ(rig_.run(once(mixed({"SELECT v FROM t"}), "d")), R"({"columns":["v"],"types":["integer"],"values":[[7]]})");
}

TEST_F(Once, OfALongAnswerIsKeptThatItWasDone) {
  const pb::Request large = mixed({"INSERT INTO t VALUES(1)", "SELECT hex(zeroblob(20000)) AS x"});
  const command::Outcome first = rig_.apply({once(large, "a")})[0];
  EXPECT_GT(first.results.size(), 40000u);
  EXPECT_EQ(rig_.run(once(large, "a")),
            "!done at index " + std::to_string(first.raft_index) + "; the answer was too long to be kept");
  EXPECT_EQ(count(), "1\n");
}

TEST_F(Once, AQueueIsKnownByItsLastBatch) {
  rig_.apply({batch(insert_, "q", 5), batch(insert_, "q", 5), batch(insert_, "p", 5)});
  EXPECT_EQ(count(), "2\n");
  rig_.reopen();
  rig_.apply({batch(insert_, "q", 5), batch(insert_, "q", 4)});
  EXPECT_EQ(count(), "2\n");
  rig_.apply({batch(insert_, "q", 9)});
  rig_.apply({batch(insert_, "q", 9), batch(insert_, "q", 5), batch(insert_, "q", 10)});
  EXPECT_EQ(count(), "4\n");
}

TEST(OnceLimits, OldOnesAreForgottenWhenEnoughNewerAreKnown) {
  test::Rig rig;
  rig.options().once = {.requests_min = 10, .kept_ms = 5000, .queues_kept_ms = 60'000, .rows_dropped = 4};
  rig.open();
  rig.apply({execute({"CREATE TABLE t(v)", "CREATE TABLE c(r REFERENCES sqlite_rq_once(number))"})});
  rig.apply({execute({"PRAGMA foreign_keys=ON"})});
  std::int64_t now = test::kWallMs;
  int keys = 0;
  const auto apply = [&](const pb::Request& request, std::int64_t passed) {
    test::Entry entry = test::entry_of(rig.next(), {request});
    entry.wall_ms = now += passed;
    EXPECT_TRUE(rig.apply_entry(entry));
  };
  const pb::Request insert = execute({"INSERT INTO t VALUES(1)"});
  const auto rows = [&] { return std::stoi(rig.rows("SELECT count(*) FROM sqlite_rq_once")); };
  apply(batch(insert, "q", 1), 0);
  for (; keys < 40; ++keys) apply(once(insert, std::to_string(keys)), 10);
  EXPECT_EQ(rows(), 41);  // they are young
  apply(execute({"INSERT INTO c VALUES(2)"}), 10);
  EXPECT_EQ(rig.rows("SELECT count(*) FROM c"), "1\n");
  now += 365LL * 24 * 3600 * 1000;  // a clock that is wrong
  for (; keys < 44; ++keys) apply(once(insert, std::to_string(keys)), 0);
  EXPECT_EQ(rows(), 45);
  for (; keys < 60; ++keys) {
    apply(once(insert, std::to_string(keys)), 1000);
    if (keys % 5 == 0) rig.reopen();
  }
  EXPECT_LT(rows(), 30);
  EXPECT_GE(rows(), 10);
  apply(once(insert, "59"), 0);
  apply(batch(insert, "q", 1), 0);
  EXPECT_EQ(rig.rows("SELECT count(*) FROM t"), "61\n");
  apply(once(insert, "0"), 0);  // forgotten
  EXPECT_EQ(rig.rows("SELECT count(*) FROM t"), "62\n");
  for (; keys < 140; ++keys) apply(once(insert, std::to_string(keys)), 1000);
  apply(batch(insert, "q", 1), 0);  // by now that is, too
  EXPECT_EQ(rig.rows("SELECT count(*) FROM t"), "143\n");
}

TEST_F(Once, WhatTouchesAllTablesWorksOn) {
  const std::string first = rig_.run(once(insert_, "a"));
  for (const char* sql : {"VACUUM", "REINDEX", "ANALYZE", "PRAGMA optimize", "ALTER TABLE t RENAME TO u",
                          "ALTER TABLE u RENAME COLUMN v TO w", "ALTER TABLE u RENAME TO t", "VACUUM"})
    EXPECT_EQ(rig_.run(execute({sql})).find("error"), std::string::npos) << sql << rig_.run(execute({sql}));
  EXPECT_EQ(rig_.run(once(execute({"VACUUM"}), "v")).find("error"), std::string::npos);
  EXPECT_EQ(rig_.run(once(insert_, "a")), first);
  EXPECT_EQ(count(), "1\n");
}

TEST_F(Once, NobodyElseWritesToTheTable) {
  rig_.apply({once(insert_, "a")});
  const std::string refused = R"({"error":"the table sqlite_rq_once is written by rqlited alone"})";
  EXPECT_EQ(rig_.run(execute({"DELETE FROM sqlite_rq_once"})), refused);
  EXPECT_EQ(rig_.run(execute({"UPDATE SQLITE_RQ_ONCE SET entry = 1"})), refused);
  EXPECT_EQ(rig_.run(execute({"INSERT INTO main.sqlite_rq_once VALUES(1, 1, 1, 1, 1)"})), refused);
  for (const char* sql : {"DROP TABLE sqlite_rq_once", "ALTER TABLE sqlite_rq_once RENAME TO x",
                          "CREATE INDEX i ON sqlite_rq_once(entry)", "CREATE TABLE sqlite_rq_once(x)",
                          "CREATE TRIGGER r AFTER INSERT ON sqlite_rq_once BEGIN SELECT 1; END"})
    EXPECT_EQ(rig_.run(execute({sql})).find(R"({"error")"), 0u) << sql;
  rig_.apply({execute({"CREATE TRIGGER r AFTER INSERT ON t BEGIN DELETE FROM sqlite_rq_once; END"})});
  EXPECT_EQ(rig_.run(insert_), refused);
  EXPECT_EQ(rig_.rows("SELECT count(*) FROM sqlite_rq_once"), "1\n");
}

TEST_F(Once, WithoutRoomNothingIsDoneAndOthersGoOn) {
  rig_.apply({execute({"INSERT INTO t SELECT zeroblob(3000) FROM (VALUES(1),(2),(3),(4))"})});
  rig_.apply({execute({"PRAGMA max_page_count=1"})});
  const auto outcomes = rig_.apply(
      {once(execute({"UPDATE t SET v = 1 WHERE rowid = 1"}), "a"), execute({"UPDATE t SET v = 2 WHERE rowid = 2"})});
  EXPECT_EQ(outcomes[0].error, "database or disk is full");
  EXPECT_EQ(outcomes[1].results, R"({"last_insert_id":4,"rows_affected":1})");
  EXPECT_EQ(rig_.rows("SELECT typeof(v) FROM t WHERE rowid < 3"), "blob\ninteger\n");
}

TEST_F(Once, ATableOfAnotherProgramIsLeftAlone) {
  rig_.apply({once(insert_, "a")});
  pb::Request load = execute(
      {"PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = 'CREATE TABLE "
       "sqlite_rq_once(a, b, c, d, e)' WHERE name = 'sqlite_rq_once'"});
  load.set_load(true);
  rig_.apply({load});
  EXPECT_EQ(rig_.run(once(insert_, "b")), "!the table sqlite_rq_once of this database is of another program");
  EXPECT_EQ(count(), "1\n");
}

TEST(OnceRules, OlderOnesDoNotKnowIt) {
  test::Rig rig;
  rig.options().apply_rules = 2;
  rig.open();
  rig.apply({execute({"CREATE TABLE t(v)"})});
  const pb::Request insert = once(execute({"INSERT INTO t VALUES(1)"}), "a");
  rig.apply({insert, insert});
  EXPECT_EQ(rig.rows("SELECT count(*) FROM t"), "2\n");
  EXPECT_EQ(rig.rows("SELECT count(*) FROM sqlite_schema"), "1\n");
}

// Requests of all kinds, many of them sent again: who listens, who was restarted and who wasn't have the same bytes,
// and a repeated request changes nothing.
TEST(OnceDeterminism, AllNodesWriteTheSame) {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    test::Rig leader, follower;
    for (test::Rig* rig : {&leader, &follower}) {
      rig->options().once = {.requests_min = 20, .kept_ms = 50, .rows_dropped = 3, .answer_bytes = 300};
      rig->open();
      rig->apply({execute(test::kSchema)});
    }
    test::Workload workload(seed);
    std::vector<pb::Request> sent;
    for (int i = 0; i < 150; ++i) {
      std::vector<pb::Request> requests;
      for (std::uint64_t n = workload.below(6); requests.size() <= n;) {
        if (!sent.empty() && workload.below(3) == 0) {
          requests.push_back(sent[sent.size() - 1 - workload.below(std::min<std::size_t>(sent.size(), 10))]);
        } else if (workload.below(2) == 0) {
          requests.push_back(workload.request());
        } else {
          requests.push_back(once(workload.request(), std::to_string(seed * 10'000 + sent.size())));
          sent.push_back(requests.back());
        }
      }
      if (workload.below(20) == 0) requests = {execute({"VACUUM"})};
      const test::Entry entry = test::entry_of(leader.next(), requests);
      ASSERT_TRUE(leader.apply_entry(entry, true));
      ASSERT_TRUE(follower.apply_entry(entry, false));
      if (workload.below(20) == 0) follower.reopen();
      ASSERT_EQ(leader.executor().status().chain, follower.executor().status().chain) << "seed " << seed << " " << i;
    }
    EXPECT_EQ(leader.dump(), follower.dump());
    EXPECT_EQ(leader.image(), follower.image());
    EXPECT_EQ(leader.state(), follower.state());
  }
}

// Few different places, so that they are in each other's way.
TEST(OnceIndex, IsAMultimap) {
  rq::test::SeededRng rng(7);
  OnceIndex index;
  std::multimap<std::uint64_t, std::uint64_t> wanted;
  for (int i = 0; i < 50'000; ++i) {
    const std::uint64_t hash = rng.below(40) * (rng.below(2) == 0 ? 1 : 1 + (1ull << 40)), number = rng.below(6);
    const auto [begin, end] = wanted.equal_range(hash);
    const auto there = std::find_if(begin, end, [&](const auto& one) { return one.second == number; });
    ASSERT_EQ(index.find(hash, [&](std::uint64_t one) { return one == number; }), there != end) << i;
    if (rng.below(100) < (i / 1000 % 2 == 0 ? 60u : 40u)) {
      index.add(hash, number);
      wanted.emplace(hash, number);
    } else {
      index.remove(hash, number);
      if (there != end) wanted.erase(there);
    }
    ASSERT_EQ(index.size(), wanted.size());
  }
  index.clear();
  EXPECT_FALSE(index.find(1, [](std::uint64_t) { return true; }));
}

TEST(OnceRecord, ShortensOnlyWhatItCanTellAgain) {
  for (const std::string& text : {changes_text(1, 1), changes_text(-5, 0), changes_text(INT64_MAX, INT64_MIN)}) {
    OnceRecord record{.results = text};
    shorten(record);
    std::string row;
    append(row, record);
    std::string_view rest = row;
    const auto again = take_record(rest);
    ASSERT_TRUE(again && again->kind == OnceRecord::Kind::Changes) << text;
    EXPECT_EQ(changes_text(again->last_insert_id, again->rows_affected), text);
    for (std::size_t size = 0; size < row.size(); ++size) {
      rest = std::string_view(row).substr(0, size);
      EXPECT_FALSE(take_record(rest));
    }
  }
  for (const std::string_view text :
       {"", "{}", R"({"last_insert_id":01,"rows_affected":1})", R"({"last_insert_id":1,"rows_affected":1},{})",
        R"({"last_insert_id":1,"rows_affected":1,"x":2})", R"({"last_insert_id":-0,"rows_affected":1})"}) {
    OnceRecord record{.results = text};
    shorten(record);
    EXPECT_EQ(record.kind, OnceRecord::Kind::Answer) << text;
  }
}

TEST(OnceRecord, EndsWhereItIsCut) {
  std::string row;
  append(row, {.key = {1, 2}, .digest = {3, 4}, .results = "results", .error = "error"});
  const std::size_t first = row.size();
  append(row, {.kind = OnceRecord::Kind::Batch, .key = {5, 6}, .batch = 7, .age_ms = 8});
  std::string_view rest = row;
  EXPECT_EQ(take_record(rest)->results, "results");
  EXPECT_EQ(take_record(rest)->batch, 7u);
  EXPECT_TRUE(rest.empty());
  for (std::size_t size = 0; size < row.size(); ++size) {
    rest = std::string_view(row).substr(0, size);
    EXPECT_EQ(take_record(rest).has_value(), size >= first);
    EXPECT_FALSE(take_record(rest).has_value());  // nothing that is whole is left
  }
}

}  // namespace
}  // namespace rq::executor
