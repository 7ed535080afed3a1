#include "transaction/views.h"

#include <gtest/gtest.h>
#include <sqlite3.h>
#include <unistd.h>

#include <string>
#include <vector>

namespace rq::transaction {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kMib = 1U << 20;

struct ManualClock final : Clock {
  SteadyTime now() const override { return time; }
  WallTime wall() const override { return {}; }
  SteadyTime time{1h};
};

class ViewsTest : public ::testing::Test {
 public:
  ~ViewsTest() override { ::unlink(path_.c_str()); }

 protected:
  ViewsTest() {
    sqlite3* db = nullptr;
    EXPECT_EQ(sqlite3_open(path_.c_str(), &db), SQLITE_OK);
    EXPECT_EQ(sqlite3_exec(db, "CREATE TABLE t(a)", nullptr, nullptr, nullptr), SQLITE_OK);
    sqlite3_close(db);
  }

  void burst(Views& views, sql::ReadPool& pool, int transactions) {
    std::vector<Views::View> taken;
    std::vector<sql::PinnedRead> readers;
    for (int i = 0; i < transactions; ++i) {
      taken.push_back(views.take());
      readers.push_back(*pool.pin());
    }
    for (Views::View& view : taken) views.give_back(std::move(view));
  }
  // The numbers of views and read connections after so long, in a database that closes all it may.
  std::pair<std::size_t, std::size_t> left_after(std::chrono::seconds time, Views& views, sql::ReadPool& pool) {
    clock_.time += time;
    views.drop_unused(pool);
    pool.drop_unused(clock_.time - 10s, 0);
    return {views.spares(), pool.stats().connections};
  }
  std::pair<std::size_t, std::size_t> left_after(std::chrono::seconds time) { return left_after(time, views_, pool_); }
  static std::pair<std::size_t, std::size_t> both(std::size_t count) { return {count, count}; }

  int refusals_before_a_place(std::size_t row_log_bytes) {
    int refusals = 0;
    while (!views_.take_place(row_log_bytes)) ++refusals;
    return refusals;
  }

  ManualClock clock_;
  const std::string path_ = ::testing::TempDir() + "views-" + std::to_string(::getpid()) + ".sqlite";
  const sql::ReadPool::Options pool_options_{.reader = {.path = path_, .vfs = {}, .clock = &clock_}};
  MemoryBudget budget_{1024 * kMib};
  sql::ReadPool pool_{pool_options_};
  Views views_{{.clock = &clock_}, budget_};
};

TEST_F(ViewsTest, WithASmallSchemaAllAreKeptForSeconds) {
  views_.set_schema(0, 10'000);
  burst(views_, pool_, 100);
  EXPECT_EQ(left_after(9s), both(100));
  EXPECT_EQ(left_after(2s), both(0));
}

TEST_F(ViewsTest, WithALargeSchemaASixteenthOfTheMemoryIsKeptForMinutes) {
  views_.set_schema(0, kMib / 2);  // and as much for its caches
  burst(views_, pool_, 100);
  EXPECT_EQ(left_after(9s), both(100));
  EXPECT_EQ(left_after(2s), both(32));
  EXPECT_EQ(left_after(9min), both(32));
  EXPECT_EQ(left_after(1min), both(0));
}

TEST_F(ViewsTest, AllDatabasesShareThatMemory) {
  sql::ReadPool other_pool(pool_options_);
  Views other({.clock = &clock_}, budget_);
  views_.set_schema(0, kMib / 2);
  other.set_schema(0, kMib / 2);
  burst(views_, pool_, 20);
  EXPECT_EQ(left_after(11s), both(20));
  burst(other, other_pool, 20);
  EXPECT_EQ(left_after(11s, other, other_pool), both(12));
}

TEST_F(ViewsTest, TheOthersAreClosedAtOnceWhenTheMemoryIsNeeded) {
  views_.set_schema(0, kMib / 2);
  burst(views_, pool_, 100);
  EXPECT_EQ(left_after(1s), both(100));
  EXPECT_TRUE(views_.has_memory_for_places());
  MemoryBudget::Reservation large(budget_, MemoryBudget::Use::Transaction);
  ASSERT_TRUE(large.try_resize(budget_.largest() - (100 * kMib)));
  EXPECT_EQ(left_after(0s), both(32));
  EXPECT_FALSE(views_.has_memory_for_places());
}

TEST_F(ViewsTest, APlaceIsAddedWhenSharingHasCostAsMuch) {
  views_.set_schema(0, kMib);
  const int with_few_changes = refusals_before_a_place(100);
  EXPECT_GT(with_few_changes, 120);
  EXPECT_LT(refusals_before_a_place(50'000), with_few_changes / 10);
  views_.leave_place();
  EXPECT_EQ(refusals_before_a_place(100), 0);
  EXPECT_EQ(refusals_before_a_place(100), with_few_changes);
}

TEST_F(ViewsTest, AfterASchemaChangeThereAreNoSparesAndNoPlaces) {
  views_.set_schema(0, kMib);
  refusals_before_a_place(100);
  views_.leave_place();
  burst(views_, pool_, 3);
  Views::View in_use = views_.take();
  views_.set_schema(1, kMib);
  views_.give_back(std::move(in_use));
  EXPECT_EQ(views_.spares(), 0U);
  EXPECT_FALSE(views_.take_place(100));
}

}  // namespace
}  // namespace rq::transaction
