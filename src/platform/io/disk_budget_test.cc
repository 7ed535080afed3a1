#include "io/disk_budget.h"

#include <gtest/gtest.h>

namespace rq::io {
namespace {

constexpr std::uint64_t kMiB = 1U << 20;

TEST(DiskBudget, AllLogsTogetherStayWithinAnEighthOfTheSpaceAndOneGiB) {
  for (const std::uint64_t available : {0 * kMiB, 40 * kMiB, 3000 * kMiB, 1'000'000 * kMiB}) {
    for (const std::size_t databases : {1U, 2U, 5U, 65U}) {
      const std::uint64_t total = log_share(available, databases, {.is_main = true}) +
                                  (databases - 1) * log_share(available, databases, {});
      EXPECT_LE(total, std::min(available / 8, 1024 * kMiB)) << available << " " << databases;
    }
  }
}

TEST(DiskBudget, AQuotaLimitsTheLogAndMainKeepsItsShare) {
  constexpr std::uint64_t kPlenty = 100'000 * kMiB;
  EXPECT_EQ(log_share(kPlenty, 65, {.is_main = true}), 256 * kMiB);
  EXPECT_EQ(log_share(kPlenty, 2, {}), 256 * kMiB);
  EXPECT_EQ(log_share(kPlenty, 2, {.quota = kMiB}), 4 * kMiB);
  EXPECT_EQ(log_share(kPlenty, 2, {.quota = 50 * kMiB}), 50 * kMiB);
}

TEST(DiskBudget, ADiskThatCannotBeMeasuredLimitsNothing) {
  const SystemClock clock;
  DiskBudget budget("/no/such/directory", clock);
  EXPECT_FALSE(budget.maintain().is_short());
  EXPECT_EQ(budget.log_limit(&budget, {.is_main = true}), 256 * kMiB);
}

}  // namespace
}  // namespace rq::io
