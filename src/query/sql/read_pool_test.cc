#include "sql/read_pool.h"

#include <gtest/gtest.h>
#include <sqlite3.h>
#include <unistd.h>

#include <future>
#include <semaphore>

namespace rq::sql {
namespace {

using namespace std::chrono_literals;

class ReadPoolTest : public ::testing::Test {
 protected:
  ReadPoolTest() : path_(::testing::TempDir() + "read-pool-" + std::to_string(::getpid()) + ".sqlite") {
    sqlite3* db = nullptr;
    EXPECT_EQ(sqlite3_open(path_.c_str(), &db), SQLITE_OK);
    EXPECT_EQ(sqlite3_exec(db, "PRAGMA journal_mode=WAL; CREATE TABLE t(a)", nullptr, nullptr, nullptr), SQLITE_OK);
    sqlite3_close(db);
  }
  ~ReadPoolTest() override {
    for (const char* suffix : {"", "-wal", "-shm"}) ::unlink((path_ + suffix).c_str());
  }
  ReadPool::Options options(int connections, unsigned threads) {
    return {
        .reader = {.path = path_, .vfs = {}, .clock = &clock_}, .connections_max = connections, .threads_max = threads};
  }
  // Submits a job that does nothing; its end, or why there was none.
  std::future<std::string> ask(ReadPool& pool) {
    auto told = std::make_shared<std::promise<std::string>>();
    auto future = told->get_future();
    EXPECT_TRUE(pool.submit(
        [told](Reader* reader, const Error* error) { told->set_value(reader ? "served" : error->text()); }));
    return future;
  }

  SystemClock clock_;
  std::string path_;
};

// The one connection belongs to a job that waits for a thread, the one thread has a job that waits for a connection.
TEST_F(ReadPoolTest, APinnedReadFindsAThreadWhileOthersWaitForConnections) {
  ReadPool pool(options(1, 1));
  auto pinned = pool.pin();
  ASSERT_TRUE(pinned);
  auto waits = ask(pool);
  EXPECT_EQ(waits.wait_for(20ms), std::future_status::timeout);
  EXPECT_EQ(pool.pin().error().code, Errc::Busy);
  std::promise<void> ran;
  ASSERT_TRUE(pool.submit_pinned(std::make_shared<PinnedRead>(*std::move(pinned)), [&](Reader&) { ran.set_value(); }));
  ASSERT_EQ(ran.get_future().wait_for(10s), std::future_status::ready);
  ASSERT_EQ(waits.wait_for(10s), std::future_status::ready);
  EXPECT_EQ(waits.get(), "served");
  EXPECT_EQ(pool.stats().waits, 1u);
}

TEST_F(ReadPoolTest, AUserWithAllThreadsConnectionsAndPlacesDoesNotStopAnother) {
  std::counting_semaphore<> started(0), finish(0);
  ReadPool::Options small = options(4, 4);
  small.queue_max = 2;
  ReadPool pool(small);
  const auto slow = [&](Reader*, const Error*) { started.release(), finish.acquire(); };
  const auto starts = [&](const char* user) { return pool.submit(slow, user) && started.try_acquire_for(10s); };
  for (int i = 0; i < 4; ++i) EXPECT_TRUE(starts("ana"));
  EXPECT_TRUE(pool.submit(slow, "ana") && pool.submit(slow, "ana"));
  EXPECT_FALSE(pool.submit(slow, "ana") || pool.pin_for("ana"));
  EXPECT_TRUE(pool.pin_for("app"));
  EXPECT_TRUE(starts("app") && starts("app"));
  EXPECT_FALSE(pool.pin_for("app"));
  EXPECT_EQ(pool.stats().waiting, 2u);
  finish.release(9);
}

TEST_F(ReadPoolTest, NoUserExceedsAStrictLimitOfConnections) {
  ReadPool::Options strict = options(1, 4);
  strict.connections_max_is_strict = true;
  ReadPool pool(strict);
  const Result<PinnedRead> held = pool.pin_for("ana");
  EXPECT_TRUE(held);
  EXPECT_FALSE(pool.pin_for("app"));
}

TEST(FairShares, ManyUsersCannotExceedTheOverdraft) {
  FairShares shares(4);
  for (char user = 'a'; user <= 'z'; ++user)
    while (shares.admits({user})) shares.add({user});
  EXPECT_EQ(shares.total(), 12u);
}

// A transaction that moves its view during a checkpoint must not be lost.
TEST_F(ReadPoolTest, AHeldConnectionCanBeReplacedWhileThePoolDrains) {
  struct Stopped final : Clock {  // the held read never counts as a long one
    SteadyTime now() const override { return SteadyTime(1h); }
    WallTime wall() const override { return {}; }
  } clock;
  ReadPool::Options stopped = options(0, 4);
  stopped.reader.clock = &clock;
  ReadPool pool(stopped);
  const Result<PinnedRead> held = pool.pin();
  ASSERT_TRUE(held);
  ASSERT_FALSE(pool.drain(1ms));
  EXPECT_FALSE(pool.pin());
  EXPECT_TRUE(pool.pin(&*held));
}

TEST_F(ReadPoolTest, WhoCameWhileReadersWereKeptOutIsServedWhenTheyAreAdmitted) {
  ReadPool pool(options(0, 4));
  ASSERT_EQ(ask(pool).get(), "served");
  ASSERT_TRUE(pool.drain(10s));
  std::vector<std::future<std::string>> waiting;
  for (int i = 0; i < 20; ++i) waiting.push_back(ask(pool));
  EXPECT_EQ(waiting.front().wait_for(20ms), std::future_status::timeout);
  pool.admit();
  for (auto& one : waiting) EXPECT_EQ(one.get(), "served");
  pool.begin_exchange();
  auto later = ask(pool);
  EXPECT_EQ(later.wait_for(20ms), std::future_status::timeout);
  pool.end_exchange();
  EXPECT_EQ(later.get(), "served");
}

TEST_F(ReadPoolTest, WhoKeepsAConnectionReadsOneStateUntilHeRenewsIt) {
  ReadPool pool(options(1, 1));
  std::promise<std::shared_ptr<PinnedRead>> got;
  ASSERT_TRUE(pool.submit_to_keep([&](Result<std::shared_ptr<PinnedRead>> kept) { got.set_value(*std::move(kept)); }));
  std::shared_ptr<PinnedRead> kept = got.get_future().get();
  const auto rows = [&] { return kept->reader().connection().number("SELECT count(*) FROM t").value_or(-1); };
  const auto insert = [this] {
    sqlite3* db = nullptr;
    EXPECT_EQ(sqlite3_open(path_.c_str(), &db), SQLITE_OK);
    EXPECT_EQ(sqlite3_exec(db, "INSERT INTO t VALUES(1)", nullptr, nullptr, nullptr), SQLITE_OK);
    sqlite3_close(db);
  };
  ASSERT_TRUE(kept->renew());
  insert();
  EXPECT_EQ(rows(), 0);
  ASSERT_TRUE(kept->renew());
  EXPECT_EQ(rows(), 1);
  auto waits = ask(pool);
  EXPECT_EQ(waits.wait_for(20ms), std::future_status::timeout);
  kept.reset();
  EXPECT_EQ(waits.get(), "served");
}

TEST_F(ReadPoolTest, ConnectionsThatNobodyUsesAreClosedButForSome) {
  ReadPool pool(options(0, 4));
  std::vector<PinnedRead> many;
  for (int i = 0; i < 20; ++i) many.push_back(*pool.pin());
  many.clear();
  EXPECT_EQ(pool.stats().connections, 20u);
  pool.drop_unused(clock_.now() - 1h);
  EXPECT_EQ(pool.stats().connections, 20u);
  pool.drop_unused(clock_.now() + 1h);
  EXPECT_EQ(pool.stats().connections, 8u);
  pool.drop_unused(clock_.now() + 1h, 0);
  EXPECT_EQ(pool.stats().connections, 0u);
  EXPECT_TRUE(pool.pin());
}

TEST_F(ReadPoolTest, AStopTellsThoseWhoWait) {
  ReadPool pool(options(1, 2));
  std::optional<PinnedRead> pinned(*pool.pin());
  auto waits = ask(pool);
  pool.stop();
  EXPECT_EQ(waits.get(), Error(Errc::NotOpen, {}).text());
  EXPECT_EQ(pool.submit([](Reader*, const Error*) {}).error().code, Errc::NotOpen);
}

}  // namespace
}  // namespace rq::sql
