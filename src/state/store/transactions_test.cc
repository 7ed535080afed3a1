// Transactions on one node's store, on real files: what can't be brought about from outside of a server.
#include "transaction/transactions.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <future>
#include <random>
#include <thread>

#include "store/test_store.h"

namespace rq::store {
namespace {

using Opens = transaction::TransactionCall::Opens;
using namespace std::chrono_literals;

struct Answer {
  std::optional<Error> error;
  std::string results;
  bool open = false;
};

class Call final : public transaction::TransactionCall {
 public:
  Call(const command::Ticket& of, Opens how, const std::vector<std::string>& texts) {
    request.set_kind(pb::Request::REQUEST);
    for (const std::string& text : texts) request.add_statements()->set_sql(text);
    ticket = of;
    opens = how;
    begun = SystemClock().now();
  }
  void finished(Result<command::Outcome>&& result) override {
    if (result)
      told.set_value({.error = {}, .results = result->results, .open = open});
    else
      told.set_value({.error = result.error(), .results = {}, .open = open});
  }
  std::promise<Answer> told;
};

class Job final : public SqlJob {
 public:
  void finished(Result<command::Outcome>&& result) override {
    told.set_value(result ? result->results + result->error : "error: " + result.error().text());
  }
  std::promise<std::string> told;
};

class TransactionsTest : public test::OneStore {
 protected:
  std::future<Answer> send(const command::Ticket& ticket, const std::vector<std::string>& texts,
                           Opens opens = Opens::None) {
    const auto call = std::make_shared<Call>(ticket, opens, texts);
    auto future = call->told.get_future();
    store_->transactions().run(call);
    return future;
  }
  command::Ticket ticket() { return command::Ticket::make(rng_, store_->replica().applied()); }
  // All of it in a transaction of its own.
  Answer run(std::vector<std::string> texts) {
    texts.emplace_back("COMMIT");
    return send(ticket(), texts, Opens::Deferred).get();
  }
  // Outside of any transaction.
  std::string ask(pb::Request::Kind kind, pb::Request::Level level, const std::string& sql, int net_thread = -1) {
    const auto job = std::make_shared<Job>();
    job->begun = clock_.now();
    job->net_thread = net_thread;
    job->request.set_kind(kind);
    job->request.set_level(level);
    job->request.add_statements()->set_sql(sql);
    store_->run(job);
    return job->told.get_future().get();
  }
};

// Readers of one kind, or of all kinds, always overlap beside a writer. The WAL must restart again and again, nothing
// may fail, and every snapshot must show the same total while money is transferred. RQ_SEED varies the run.
class OverlappingReadersTest : public TransactionsTest, public ::testing::WithParamInterface<std::string_view> {
 protected:
  static constexpr const char* kTotal = "SELECT sum(n) AS total FROM account";

  static void expect_total(const std::string& results) {
    EXPECT_NE(results.find(R"("values":[[100]])"), std::string::npos) << results;
  }
  void read_in_transaction(Opens opens, std::minstd_rand& random) {
    const command::Ticket mine = ticket();
    const std::string blob = "SELECT length(v) FROM blob";
    const Answer first = send(mine, {kTotal, blob}, opens).get();
    std::this_thread::sleep_for(60ms + std::chrono::milliseconds(random() % 40));
    EXPECT_EQ(send(mine, {kTotal, blob}).get().results, first.results);
    expect_total(first.results);
    EXPECT_FALSE(send(mine, {"COMMIT"}).get().error);
  }
  void transfer() {
    const command::Ticket mine = ticket();
    const Answer taken = send(mine, {"UPDATE account SET n = n - 1 WHERE id = 1"}, Opens::Immediate).get();
    EXPECT_EQ(taken.results.find("error"), std::string::npos) << taken.results;
    std::this_thread::sleep_for(5ms);
    const Answer given = send(mine, {"UPDATE account SET n = n + 1 WHERE id = 2", kTotal, "COMMIT"}).get();
    expect_total(given.results);
    if (!given.error) ++transfers_;
  }
  void query(pb::Request::Level level) {
    expect_total(ask(pb::Request::QUERY, level,
                     std::string(kTotal) + " WHERE (WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c "
                                           "LIMIT 150000) SELECT count(*) FROM c)"));
  }
  void read_once(std::minstd_rand& random) {
    static constexpr std::string_view kKinds[] = {"deferred", "readonly", "pool", "strong", "immediate", "inline"};
    const std::string_view kind = GetParam() == "all" ? kKinds[random() % std::size(kKinds)] : GetParam();
    if (kind == "deferred" || kind == "readonly")
      read_in_transaction(kind == "deferred" ? Opens::Deferred : Opens::ReadOnly, random);
    else if (kind == "immediate")
      transfer();
    else if (kind == "inline")
      expect_total(ask(pb::Request::QUERY, pb::Request::NONE, kTotal, 0));
    else
      query(kind == "pool" ? pb::Request::NONE : pb::Request::STRONG);
  }

  std::atomic<int> transfers_ = 0;
};

TEST_P(OverlappingReadersTest, TheWalStaysNearItsLimit) {
  constexpr std::uint64_t kLimit = 1u << 20;
  constexpr int kWrites = 120, kWriteBytes = 100'000;
  open({.turn = 60s, .wal_bytes = kLimit, .wal_patience = 60s});
  ASSERT_FALSE(run({"CREATE TABLE account(id, n)", "INSERT INTO account VALUES(1, 100), (2, 0)", "CREATE TABLE blob(v)",
                    "INSERT INTO blob VALUES(0)"})
                   .error);
  const char* const seed = std::getenv("RQ_SEED");
  std::atomic<int> reads = 0;
  std::vector<std::jthread> clients;
  for (int client = 1; client <= 4; ++client) {
    clients.emplace_back([&, client](const std::stop_token& stop) {
      std::minstd_rand random(static_cast<unsigned>(client + (seed != nullptr ? 100 * std::atoi(seed) : 0)));
      for (; !stop.stop_requested(); ++reads) read_once(random);
    });
  }
  // At most 2 writes for each read that ends, so that the bound does not depend on the machine's speed.
  std::uint64_t largest = 0;
  for (int i = 0, seen = 0; i < kWrites; ++i) {
    while (i % 2 == 0 && seen == reads) std::this_thread::sleep_for(1ms);
    if (i % 2 == 0) seen = reads;
    const std::string results = ask(pb::Request::EXECUTE, pb::Request::WEAK,
                                    "UPDATE blob SET v = randomblob(" + std::to_string(kWriteBytes + i) + ")");
    ASSERT_EQ(results.find("error"), std::string::npos) << results;
    largest = std::max(largest, store_->apply_status().wal_bytes);
  }
  clients.clear();
  EXPECT_LT(largest, kWrites * kWriteBytes / 2);
  EXPECT_NE(run({"SELECT n FROM account WHERE id = 2"}).results.find("[[" + std::to_string(transfers_) + "]]"),
            std::string::npos);
  EXPECT_EQ(store_->transactions().stats().refused, 0);
  std::printf("largest WAL %.1f MiB, %d reads\n", static_cast<double>(largest) / (1 << 20), reads.load());
}

INSTANTIATE_TEST_SUITE_P(Kinds, OverlappingReadersTest, ::testing::Values("readonly", "pool", "strong", "all"),
                         [](const auto& kind) { return std::string(kind.param); });

// Whoever holds an old state fast keeps SQLite's WAL from beginning anew.
TEST_F(TransactionsTest, ATooLargeWalEndsThoseThatHoldStates) {
  open({.wal_bytes = 1u << 20});
  ASSERT_FALSE(run({"CREATE TABLE t(v)"}).error);
  const command::Ticket old = ticket();
  ASSERT_TRUE(send(old, {"SELECT count(*) FROM t"}, Opens::ReadOnly).get().open);
  ASSERT_FALSE(run({"INSERT INTO t VALUES(zeroblob(3000000))"}).error);
  const transaction::WalLimit& limit = store_->transactions().wal_limit();
  for (const SteadyTime end = clock_.now() + 10s; limit.admits(transaction::WalLimit::Reader::Transaction);) {
    ASSERT_LT(clock_.now(), end);
    std::this_thread::sleep_for(5ms);
  }
  auto later = send(ticket(), {"SELECT count(*) FROM t"}, Opens::ReadOnly);
  EXPECT_EQ(later.wait_for(1s), std::future_status::timeout);
  ASSERT_EQ(later.wait_for(10s), std::future_status::ready);
  EXPECT_TRUE(later.get().open);
  const Answer ended = send(old, {"SELECT 1"}).get();
  ASSERT_TRUE(ended.error);
  EXPECT_EQ(ended.error->code, Errc::TransactionTimeout);
}

TEST_F(TransactionsTest, TheSnapshotOfAConsistencyCheckCountsAsAReaderOfTheWal) {
  open({.wal_bytes = 1u << 20, .wal_patience = 1h});
  ASSERT_FALSE(run({"CREATE TABLE t(v)"}).error);
  std::promise<Store::Pinned> promise;
  store_->pin_at_scrub([&promise](const Result<Store::Pinned>& pinned) { promise.set_value(pinned.value()); });
  const Store::Pinned pinned = promise.get_future().get();
  ASSERT_FALSE(run({"INSERT INTO t VALUES(zeroblob(3000000))"}).error);
  // It is not yet a long one, so it is waited for. Otherwise, no reader would be known.
  const transaction::WalLimit& limit = store_->transactions().wal_limit();
  for (const SteadyTime end = clock_.now() + 30s; limit.admits(transaction::WalLimit::Reader::Other);) {
    ASSERT_LT(clock_.now(), end);
    std::this_thread::sleep_for(5ms);
  }
}

TEST_F(TransactionsTest, AWriteThatExceedsTheWriteTimeoutEndsItsTransaction) {
  open({.write_timeout = 200ms});
  const std::string endless = "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c) SELECT max(i) FROM c";
  const Answer stopped = send(ticket(), {"CREATE TABLE t AS " + endless}, Opens::Deferred).get();
  ASSERT_TRUE(stopped.error) << stopped.results;
  EXPECT_EQ(stopped.error->detail,
            "the transaction was rolled back: a statement exceeded -write-timeout; PRAGMA migration_timeout extends "
            "that for a session");
  EXPECT_FALSE(stopped.open);
}

// Times so short that transactions end at any moment of their lives: each request is answered, once, the sums are
// right, and nothing is left behind.
TEST_F(TransactionsTest, TheyMayEndAtAnyMoment) {
  open({.limits = {.total = 25ms}, .turn = 4ms, .open_max = 15});
  ASSERT_FALSE(run({"CREATE TABLE t(n)", "INSERT INTO t VALUES(0)", "CREATE TABLE done(n)"}).error);
  std::atomic<int> committed = 0, over = 0;
  const SteadyTime end = clock_.now() + 3s;
  std::vector<std::thread> clients;
  for (unsigned seed = 0; seed < 16; ++seed) {
    clients.emplace_back([&, random = std::minstd_rand(seed + 1)]() mutable {
      while (clock_.now() < end) {
        const command::Ticket mine = ticket();
        if (store_->transactions().stats().open > 10) std::this_thread::yield();
        Answer answer = send(mine, {}, random() % 2 == 0 ? Opens::Deferred : Opens::Immediate).get();
        for (int i = 0; answer.open && i < 3; ++i) {
          if (random() % 8 == 0) std::this_thread::sleep_for(std::chrono::milliseconds(random() % 9));
          const char* const texts[] = {"SELECT n FROM t", "SELECT count(*) FROM done", "SAVEPOINT a"};
          answer = send(mine, {texts[random() % 3]}).get();
        }
        if (answer.open) answer = send(mine, {"UPDATE t SET n = n + 1", "INSERT INTO done VALUES(1)"}).get();
        const bool whole = answer.open && answer.results.find("error") == std::string::npos;
        if (answer.open) answer = send(mine, {whole && random() % 4 != 0 ? "COMMIT" : "ROLLBACK"}).get();
        EXPECT_FALSE(answer.open);
        ++(answer.error ? over : committed);
      }
    });
  }
  std::thread writer([&] {
    while (clock_.now() < end) (void)run({"INSERT INTO done VALUES(0)", "DELETE FROM done WHERE n = 0"});
  });
  for (std::thread& client : clients) client.join();
  writer.join();
  const Answer sums = run({"SELECT n = (SELECT count(*) FROM done) AS same FROM t"});
  EXPECT_NE(sums.results.find(R"("values":[[1]])"), std::string::npos) << sums.results;
  EXPECT_GT(committed, 0);
  EXPECT_GT(over, 0);
  const transaction::Transactions::Stats stats = store_->transactions().stats();
  EXPECT_EQ(stats.open, 0u);
  EXPECT_EQ(stats.refused, 0);
  EXPECT_FALSE(stats.gate.taken);
  std::printf("ended well %d, otherwise %d\n", committed.load(), over.load());
}

}  // namespace
}  // namespace rq::store
