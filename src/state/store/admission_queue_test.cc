#include "store/admission_queue.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

namespace rq::store {
namespace {

class AdmissionQueueTest : public testing::Test {
 protected:
  static constexpr std::int64_t kLarge = AdmissionQueue::kLargeBytes;

  struct Waiter final : raft::Waiter {
    void failed(const Error& error) override {
      EXPECT_EQ(error.code, Errc::NoSpace);
      EXPECT_EQ(error.effect, WriteEffect::None);
      refused();
    }
    std::function<void()> refused;
  };

  void add(char name, std::int64_t bytes, const std::function<void()>& after_refusal = nullptr) {
    const auto waiter = std::make_shared<Waiter>();
    waiter->refused = [=, this] {
      refused_ += name;
      if (after_refusal) after_refusal();
    };
    queue_.add({.bytes = std::string(static_cast<std::size_t>(bytes), name), .waiter = waiter});
  }
  void add_batch(std::string first, std::string second) {
    std::vector<replica::Proposal> batch;
    batch.push_back({.bytes = std::move(first)});
    batch.push_back({.bytes = std::move(second)});
    queue_.add_batch(std::move(batch));
  }
  void measure(std::int64_t wanted, AdmissionQueue::Measured done) {
    EXPECT_FALSE(report_);
    wanted_ = wanted;
    report_ = std::move(done);
  }
  void report(std::int64_t space) { std::exchange(report_, nullptr)(space); }

  std::string proposed_, refused_;
  std::int64_t wanted_ = 0;
  AdmissionQueue::Measured report_;
  AdmissionQueue queue_{{.measure = std::bind_front(&AdmissionQueueTest::measure, this),
                         .propose = [this](const replica::Proposal& proposal) { proposed_ += proposal.bytes.front(); },
                         .propose_batch = [this](const auto& batch) { proposed_ += std::to_string(batch.size()); }}};
};

TEST_F(AdmissionQueueTest, SmallProposalsWaitOnlyBehindALargeOne) {
  add('a', kLarge - 1);
  add('B', kLarge);
  add('c', 1);
  EXPECT_EQ(proposed_, "a");
  report(kLarge);
  add('d', 1);
  EXPECT_EQ(proposed_, "aBcd");
  EXPECT_FALSE(report_);
}

TEST_F(AdmissionQueueTest, ProposalsOfOneRoundShareTheSpace) {
  add('A', kLarge);
  add('B', 9 * kLarge);
  add('C', 2 * kLarge);
  add('D', 2 * kLarge);
  add('E', kLarge);
  report(kLarge);
  EXPECT_EQ(wanted_, 14 * kLarge);
  report(3 * kLarge);
  EXPECT_EQ(proposed_, "ACE");
  EXPECT_EQ(refused_, "BD");
}

TEST_F(AdmissionQueueTest, ARefusalNeitherFailsNorReordersSmallProposals) {
  add('A', kLarge);
  add('B', kLarge, [this] { add('d', 1); });
  add('c', 1);
  report(-1);
  report(-1);
  EXPECT_EQ(proposed_, "cd");
  EXPECT_EQ(refused_, "AB");
}

TEST_F(AdmissionQueueTest, ABatchStaysTogetherUnlessItHasToWait) {
  add_batch("a", "b");
  add_batch("c", std::string(kLarge, 'D'));
  add_batch("e", "f");
  EXPECT_EQ(proposed_, "2c");
  report(kLarge);
  EXPECT_EQ(proposed_, "2cDef");
}

TEST_F(AdmissionQueueTest, StopLeavesNothingWaiting) {
  add('A', kLarge);
  add('B', kLarge);
  queue_.stop();
  report(0);
  add('C', kLarge);
  EXPECT_EQ(proposed_, "ABC");
  EXPECT_EQ(refused_, "");
}

}  // namespace
}  // namespace rq::store
