#include "executor/relayed_writes.h"

#include <gtest/gtest.h>

#include <string>

namespace rq::executor {
namespace {

class RelayedWritesTest : public ::testing::Test {
 public:
  std::string claim(std::uint64_t id, std::uint64_t since = 1, std::uint64_t term = 2) {
    const Result<std::optional<command::Outcome>> earlier = writes.claim(id, Index{since}, Term{term});
    if (earlier) return *earlier ? (*earlier)->results : "new";
    return std::string(effect_name(earlier.error().effect));
  }
  void apply(std::uint64_t id_and_index, std::string results = "results") {
    const command::Outcome outcome{.results = std::move(results)};
    writes.applied(id_and_index, Index{id_and_index}, &outcome);
  }

  RelayedWrites writes{{.writes = 8, .outcome_bytes = 40'000}};
};

TEST_F(RelayedWritesTest, OnlyOneAttemptOfATermIsProposed) {
  EXPECT_EQ(claim(7), "new");
  EXPECT_EQ(claim(7), "unknown");
  writes.release(7, Term{2});
  EXPECT_EQ(claim(7), "new");
  EXPECT_EQ(claim(7, 1, 3), "new");
  writes.release(7, Term{2});
  EXPECT_EQ(claim(7, 1, 2), "none");
  EXPECT_EQ(claim(7, 1, 3), "unknown");
  apply(7);
  EXPECT_EQ(claim(7, 1, 4), "results");
}

TEST_F(RelayedWritesTest, WhatIsForgottenIsNeverNew) {
  const std::string large(9000, 'x');
  for (std::uint64_t id = 2; id <= 11; ++id) apply(id, large);
  EXPECT_EQ(claim(11), large);
  EXPECT_EQ(claim(4), "committed");
  EXPECT_EQ(claim(3, 2), "none");
  EXPECT_EQ(claim(20, 3), "new");
  writes.note_gap(Index{9});
  EXPECT_EQ(claim(11, 10), "none");
  EXPECT_EQ(claim(21, 11), "new");
}

}  // namespace
}  // namespace rq::executor
