#include "executor/forwarded_writes.h"

#include <gtest/gtest.h>

#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using Verdict = ForwardedWrites::Verdict;

constexpr Term kTerm{1}, kLaterTerm{2};

class ForwardedWritesTest : public ::testing::Test {
 public:
  void SetUp() override {
    rig.options().forwarded = writes.get();
    rig.open();
    rig.apply({test::execute({"CREATE TABLE t(v)"})});
  }
  void apply_as_follower(std::uint64_t tag) {
    pb::Request request = test::execute({"INSERT INTO t VALUES(1)"});
    request.set_tag(tag);
    rig.apply({test::execute({"INSERT INTO t VALUES(0)"}), request}, /*listen=*/false);
  }
  [[nodiscard]] Barrier barrier(Term term, std::uint64_t behind = 0) {
    const Index applied = rig.executor().applied_index();
    return {term, Index{applied.value - behind}, applied};
  }

  const std::shared_ptr<ForwardedWrites> writes = std::make_shared<ForwardedWrites>(UINT64_MAX);
  test::Rig rig;
};

TEST_F(ForwardedWritesTest, TheOutcomeIsFinalWhenALeaderHasAppliedItsEntry) {
  const auto watch = writes->watch(kTerm);
  apply_as_follower(watch->tag());
  EXPECT_EQ(watch->verdict(barrier(kTerm, 1)), Verdict::Pending);
  ASSERT_EQ(watch->verdict(barrier(kTerm)), Verdict::Applied);
  EXPECT_EQ(watch->take_outcome().results, R"({"last_insert_id":2,"rows_affected":1})");
}

TEST_F(ForwardedWritesTest, OnlyALaterTermShowsThatAWriteIsMissing) {
  const auto other = writes->watch(kTerm);
  const auto watch = writes->watch(kTerm);
  EXPECT_NE(watch->tag(), 0U);
  apply_as_follower(other->tag());
  EXPECT_EQ(watch->verdict(barrier(kTerm)), Verdict::Pending);
  EXPECT_EQ(watch->verdict(barrier(kLaterTerm)), Verdict::NeverApplied);
}

TEST_F(ForwardedWritesTest, ASnapshotMayContainTheWrite) {
  const auto watch = writes->watch(kTerm);
  (void)rig.executor().restore({.index = Index{9}, .term = kLaterTerm},
                               "");  // even one that fails may change the state
  EXPECT_EQ(watch->verdict(barrier(kLaterTerm)), Verdict::Unknown);
  EXPECT_EQ(writes->watch(kTerm)->verdict(barrier(kLaterTerm)), Verdict::NeverApplied);
}

}  // namespace
}  // namespace rq::executor
