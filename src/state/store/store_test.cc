// One node's store with its threads, on real files.
#include "store/store.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <future>
#include <thread>

#include "store/quarantine.h"
#include "store/test_store.h"

namespace rq::store {
namespace {

class Job final : public SqlJob {
 public:
  Job(pb::Request::Kind kind, pb::Request::Level level, const std::string& sql) {
    begun = SystemClock().now();  // the time limits count from it
    request.set_kind(kind);
    request.set_level(level);
    request.add_statements()->set_sql(sql);
  }
  void finished(Result<command::Outcome>&& result) override {
    told.set_value(result ? result->results + result->error : result.error().text());
  }
  std::promise<std::string> told;
};

class StoreTest : public test::OneStore {
 protected:
  void SetUp() override {
    open();
    ASSERT_EQ(ask(pb::Request::EXECUTE, pb::Request::WEAK, "CREATE TABLE t(v)"), "{}");
  }
  std::string ask(pb::Request::Kind kind, pb::Request::Level level, const std::string& sql, int net_thread = -1) {
    const auto job = std::make_shared<Job>(kind, level, sql);
    job->net_thread = net_thread;
    store_->run(job);
    return job->told.get_future().get();
  }
};

// A new database admits its other members only then.
TEST_F(StoreTest, TheViewOfALeaderThatServesShowsItsTermAsCommitted) {
  EXPECT_TRUE(store_->raft_view().own_term_committed);
}

// A client that reads /status after a write may take the applied index for a point to restore.
TEST_F(StoreTest, TheStatusIncludesAWriteWhenItIsAcknowledged) {
  std::promise<std::pair<Index, RaftStatus>> seen;
  store_->propose_proof({}, [&](const Result<Index>& index) { seen.set_value({*index, store_->raft_status()}); });
  const auto [index, status] = seen.get_future().get();
  EXPECT_EQ(status.applied, index);
  EXPECT_GE(status.commit, index);
}

TEST_F(StoreTest, TheScrubsOfAProcessShareTheRate) {
  (void)ask(pb::Request::EXECUTE, pb::Request::WEAK, "INSERT INTO t VALUES(zeroblob(8 << 20))");
  constexpr std::uint64_t kRate = 40u << 20;  // 200 ms for one
  Scrubber first(store_->replica().machine(), clock_, kRate), second(store_->replica().machine(), clock_, kRate);
  first.start();
  second.start();
  const SteadyTime begun = clock_.now();
  std::promise<void> pinned;
  store_->replica().on_apply_thread([&] {
    first.begin(store_->applied());
    second.begin(store_->applied());
    pinned.set_value();
  });
  pinned.get_future().wait();
  while (first.busy() || second.busy()) std::this_thread::yield();
  EXPECT_NE(first.newest().value, 0u);
  EXPECT_EQ(first.newest().value, second.newest().value);
  EXPECT_GT(clock_.now() - begun, std::chrono::milliseconds(300));
}

// SQLite obeys a PRAGMA when it compiles it, and requests are compiled to see whether they only read.
TEST_F(StoreTest, APragmaOfOneClientIsNotFeltByTheNext) {
  const std::string question = "SELECT 'a' LIKE 'A' AS n",
                    answer = ask(pb::Request::QUERY, pb::Request::NONE, question, 0);
  for (const char* sql : {"SELECT 1; PRAGMA case_sensitive_like=1", "EXPLAIN PRAGMA case_sensitive_like=1",
                          "PRAGMA case_sensitive_like=1 x"}) {
    (void)ask(pb::Request::REQUEST, pb::Request::NONE, sql, 0);
    EXPECT_EQ(ask(pb::Request::QUERY, pb::Request::NONE, question, 0), answer) << sql;
  }
  // Alone it is the cluster's, and all readers follow.
  (void)ask(pb::Request::REQUEST, pb::Request::NONE, "PRAGMA case_sensitive_like=1", 0);
  EXPECT_NE(ask(pb::Request::QUERY, pb::Request::NONE, question, 0), answer);
}

// A request that was parked, or classified in the read pool, runs on another thread than the one whose connection it
// may use.
TEST_F(StoreTest, RequestsOfOneNetThreadMayRunOnSeveral) {
  std::atomic<int> wrong = 0;
  std::vector<std::thread> threads;
  for (int thread = 0; thread < 4; ++thread) {
    threads.emplace_back([&, thread] {
      for (int i = 0; i < 3000; ++i) {
        const std::string number = std::to_string(thread * 1'000'000 + i % 50);
        const auto kind = i % 2 == 0 ? pb::Request::QUERY : pb::Request::REQUEST;
        if (ask(kind, pb::Request::NONE, "SELECT " + number + " AS n", 0).find("[[" + number + "]]") ==
            std::string::npos)
          ++wrong;
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(wrong, 0);
}

TEST_F(StoreTest, AReadWaitsForTheIndexThatItNames) {
  const auto read = [&](pb::Request::Level level, Index at_least, std::chrono::milliseconds timeout) {
    const auto job = std::make_shared<Job>(pb::Request::QUERY, level, "SELECT count(*) > 5 AS n FROM t");
    job->options.min_index = at_least;
    job->options.min_index_timeout = timeout;
    store_->run(job);
    return job->told.get_future();
  };
  const std::string shown = R"({"columns":["n"],"types":["integer"],"values":[[1]]})";
  for (const auto level :
       {pb::Request::NONE, pb::Request::WEAK, pb::Request::LINEARIZABLE, pb::Request::STRONG, pb::Request::AUTO}) {
    ask(pb::Request::EXECUTE, pb::Request::WEAK, "DELETE FROM t");
    const Index later{store_->replica().applied().value + 10};  // a new store may write some entries of its own
    auto waits = read(level, later, std::chrono::minutes(1));
    EXPECT_EQ(waits.wait_for(std::chrono::milliseconds(20)), std::future_status::timeout) << level;
    while (store_->replica().applied() < later) ask(pb::Request::EXECUTE, pb::Request::WEAK, "INSERT INTO t VALUES(1)");
    EXPECT_EQ(waits.get(), shown) << level;
    EXPECT_EQ(read(level, later, {}).get(), shown) << level;
    EXPECT_EQ(read(level, Index{1'000'000}, std::chrono::milliseconds(5))
                  .get()
                  .find("index 1000000 was not reached in time, this node is at "),
              0)
        << level;
  }
}

TEST_F(StoreTest, StrongReadsShowTheCountersOfTheLastWrite) {
  const std::string question = "SELECT last_insert_rowid() AS id, changes() AS c, total_changes() AS t";
  const std::string wanted = R"({"columns":["id","c","t"],"types":["integer","integer","integer"],"values":[[3,2,3]]})";
  ask(pb::Request::EXECUTE, pb::Request::WEAK, "INSERT INTO t VALUES(1); INSERT INTO t VALUES(2),(3)");
  EXPECT_EQ(ask(pb::Request::QUERY, pb::Request::STRONG, question), wanted);
  EXPECT_EQ(ask(pb::Request::REQUEST, pb::Request::STRONG, question), wanted);
  EXPECT_EQ(ask(pb::Request::QUERY, pb::Request::STRONG, "BEGIN; " + question + "; COMMIT"), wanted);  // runs alone
}

TEST_F(StoreTest, AWithClauseWithoutEndDoesNotEnterTheLog) {
  std::string sql = "WITH a AS (SELECT 1)";
  for (int i = 0; i < 6000; ++i) sql += ",a" + std::to_string(i) + " AS (SELECT 1)";
  bool entered = true;
  for (int i = 0; i < 5 && entered; ++i) {  // a new store may write an entry of its own meanwhile
    const Index before = store_->replica().applied();
    EXPECT_EQ(ask(pb::Request::EXECUTE, pb::Request::WEAK, sql + " INSERT INTO t SELECT 1"),
              "too many common table expressions: max 5000");
    entered = store_->replica().applied() != before;
  }
  EXPECT_FALSE(entered);
  EXPECT_EQ(ask(pb::Request::QUERY, pb::Request::NONE, sql + " SELECT 1"),
            R"({"error":"too many common table expressions: max 5000"})");
}

// Else the next process would serve what this one has given up.
TEST_F(StoreTest, AQuarantineIsMarkedAsSoonAsTheDiskTakesIt) {
  Integrity& integrity = store_->integrity();
  EXPECT_TRUE(integrity.is_marked());
  const std::string in_the_way = dir_ + "/quarantine.tmp";
  std::filesystem::create_directory(in_the_way);
  integrity.quarantine("differs", integrity.state_number());
  ASSERT_TRUE(integrity.quarantined());
  EXPECT_FALSE(integrity.is_marked());
  EXPECT_EQ(*read_quarantine_mark(disk_, dir_), std::nullopt);
  std::filesystem::remove(in_the_way);
  EXPECT_TRUE(integrity.is_marked());
  EXPECT_EQ(*read_quarantine_mark(disk_, dir_), "differs");
}

TEST_F(StoreTest, WhatWasFoundOutAboutAStateSaysNothingOfTheNext) {
  Integrity& integrity = store_->integrity();
  const std::uint64_t before = integrity.state_number();
  ASSERT_TRUE(integrity.will_copy({.source = RaftId{12}, .copied_from = {RaftId{13}}}));
  const std::vector<RaftId> lineage{RaftId{12}, RaftId{13}};
  integrity.proven(before);  // by the chains of the state that is given up
  integrity.quarantine("differs", before);
  EXPECT_EQ(integrity.copy_of(), lineage);
  EXPECT_FALSE(integrity.quarantined());
  const std::uint64_t meanwhile = integrity.state_number();
  integrity.exchanged(Index{9}, 5);
  integrity.proven(meanwhile);
  EXPECT_EQ(integrity.copy_of(), lineage);
  integrity.proven(integrity.state_number());
  EXPECT_TRUE(integrity.copy_of().empty());
}

// What SQLite would only find later, on all nodes at once, is found before the log, and changes nothing.
TEST_F(StoreTest, ATextThatWouldDamageTheSchemaIsTriedFirst) {
  const auto load = [this](const std::string& sql) {
    const auto job = std::make_shared<Job>(pb::Request::EXECUTE, pb::Request::WEAK, sql);
    job->request.set_load(true);
    store_->run(job);
    return job->told.get_future().get();
  };
  ask(pb::Request::EXECUTE, pb::Request::WEAK, "CREATE TABLE a(x INTEGER PRIMARY KEY, y TEXT)");
  ask(pb::Request::EXECUTE, pb::Request::WEAK, "CREATE INDEX ay ON a(y)");
  ask(pb::Request::EXECUTE, pb::Request::WEAK,
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<2000) INSERT INTO a SELECT i, 'row ' || i "
      "FROM n");
  const std::string state = "SELECT group_concat(name||rootpage||sql), (SELECT sum(x) FROM a) FROM sqlite_schema",
                    before = ask(pb::Request::QUERY, pb::Request::NONE, state);
  const Index index = store_->apply_status().applied;
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"UPDATE sqlite_schema SET sql='CREATE TABLE a(' WHERE name='a'", "malformed database schema"},
      {"UPDATE sqlite_schema SET rootpage=99999 WHERE name='a'", "invalid rootpage"},
      {"UPDATE sqlite_schema SET rootpage=(SELECT rootpage FROM sqlite_schema WHERE name='ay') WHERE name='a'", ""},
      {"UPDATE sqlite_schema SET rootpage=rootpage+5 WHERE name='a'", ""},  // into the midst of something
      {"INSERT INTO sqlite_schema VALUES('table','b','b',7,'CREATE TABLE b(z)')", ""},
      {"UPDATE sqlite_schema SET sql='CREATE TABLE a(x PRIMARY KEY, y) WITHOUT ROWID' WHERE name='a'", ""},
      {"DELETE FROM sqlite_schema WHERE name='a'", "malformed database schema"}};  // its index stays
  for (const auto& [sql, why] : cases) {
    const std::string answer = load("CREATE TABLE more(v);pragma WRITABLE_SCHEMA=ON;" + sql);
    EXPECT_TRUE(answer.find("the text leaves a ") != std::string::npos ||
                answer.find("would corrupt the database") != std::string::npos)
        << sql << ": " << answer;
    EXPECT_NE(answer.find(why), std::string::npos) << sql << ": " << answer;
    EXPECT_EQ(ask(pb::Request::QUERY, pb::Request::NONE, state), before) << sql;
  }
  EXPECT_EQ(store_->apply_status().applied, index);
  EXPECT_FALSE(std::filesystem::exists(dir_ + "/load-trial"));
  // What dumps of virtual tables do is right.
  const std::string dump =
      "PRAGMA writable_schema=ON;INSERT INTO sqlite_schema VALUES('table','f','f',0,'CREATE VIRTUAL TABLE f USING "
      "fts5(x)');"
      "CREATE TABLE f_data(id INTEGER PRIMARY KEY, block BLOB);CREATE TABLE f_idx(segid, term, pgno, PRIMARY "
      "KEY(segid, term)) WITHOUT ROWID;"
      "CREATE TABLE f_content(id INTEGER PRIMARY KEY, c0);CREATE TABLE f_docsize(id INTEGER PRIMARY KEY, sz BLOB);"
      "CREATE TABLE f_config(k PRIMARY KEY, v) WITHOUT ROWID;INSERT INTO f_config VALUES('version',4);INSERT INTO "
      "f_data VALUES(1,x''),(10,x'00000000000000');"
      "PRAGMA writable_schema=OFF;";
  EXPECT_EQ(load(dump).find("error"), std::string::npos) << load(dump);
  EXPECT_EQ(ask(pb::Request::EXECUTE, pb::Request::WEAK, "INSERT INTO f VALUES('found')").find("error"),
            std::string::npos);
  EXPECT_NE(ask(pb::Request::QUERY, pb::Request::NONE, "SELECT x FROM f('found')").find("[[\"found\"]]"),
            std::string::npos);
  // its own error
  EXPECT_EQ(load("PRAGMA writable_schema=ON;INSERT INTO nosuch VALUES(1)").find("corrupt"), std::string::npos);
}

}  // namespace
}  // namespace rq::store
