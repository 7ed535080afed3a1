#include "coordination/once.h"

#include <gtest/gtest.h>

#include <optional>
#include <vector>

namespace rq::coordination {
namespace {

class OnceTest : public testing::Test {
 protected:
  std::vector<Result<int>> results_;
  std::optional<Once<int>> once_{std::in_place, [this](const Result<int>& result) { results_.push_back(result); }};
};

TEST_F(OnceTest, OnlyTheFirstCallOfAnyCopyCounts) {
  const Once<int> copy = once_.value();
  copy(1);
  once_.value()(2);
  once_.reset();
  ASSERT_EQ(results_.size(), 1U);
  EXPECT_EQ(results_[0].value_or(0), 1);
}

TEST_F(OnceTest, FailsWhenItsLastCopyIsDestroyed) {
  {
    const Once<int> copy = once_.value();
    once_.reset();
    EXPECT_TRUE(results_.empty());
  }
  ASSERT_EQ(results_.size(), 1U);
  EXPECT_EQ(results_[0].error().code, Errc::NotOpen);
}

}  // namespace
}  // namespace rq::coordination
