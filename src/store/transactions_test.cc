// Transactions on one node's store, on real files: what can't be brought about from outside of a server.
#include "transaction/transactions.h"

#include <gtest/gtest.h>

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
};

// Whoever holds an old state fast keeps SQLite's WAL from beginning anew.
TEST_F(TransactionsTest, ATooLargeWalEndsThoseThatHoldStates) {
  open({.wal_bytes = 1u << 20});
  ASSERT_FALSE(run({"CREATE TABLE t(v)"}).error);
  const command::Ticket old = ticket();
  ASSERT_TRUE(send(old, {"SELECT count(*) FROM t"}, Opens::ReadOnly).get().open);
  ASSERT_FALSE(run({"INSERT INTO t VALUES(randomblob(3000000))"}).error);
  std::this_thread::sleep_for(400ms);  // until it is noticed, which nobody tells
  auto later = send(ticket(), {"SELECT count(*) FROM t"}, Opens::ReadOnly);
  EXPECT_EQ(later.wait_for(1s), std::future_status::timeout);
  ASSERT_EQ(later.wait_for(10s), std::future_status::ready);
  EXPECT_TRUE(later.get().open);
  const Answer ended = send(old, {"SELECT 1"}).get();
  ASSERT_TRUE(ended.error);
  EXPECT_EQ(ended.error->code, Errc::TransactionTimeout);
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
