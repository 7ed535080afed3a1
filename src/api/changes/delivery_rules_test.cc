#include "changes/delivery_rules.h"

#include <gtest/gtest.h>

#include "journal/rows.h"

namespace rq::changes {
namespace {

using Rules = DeliveryRules;

class StillClock final : public Clock {
 public:
  SteadyTime now() const override { return time; }
  WallTime wall() const override { return {}; }
  SteadyTime time{std::chrono::hours(1)};
};

class DeliveryRulesTest : public ::testing::Test {
 protected:
  template <class Step>
  static Step as(const Rules::Step& step) {
    EXPECT_TRUE(std::holds_alternative<Step>(step)) << "step " << step.index();
    return std::holds_alternative<Step>(step) ? std::get<Step>(step) : Step{};
  }
  static journal::Held held(std::uint64_t delivered) {
    return {.on = true, .newest = Index{100}, .delivered = Index{delivered}};
  }
  static journal::Piece piece(std::uint64_t index) {
    journal::Piece out{.index = Index{index}, .committed = {}, .reset = {}, .tables = {}, .rows = {}, .bytes = {}};
    out.tables.push_back({"t", {"a"}});
    out.rows.push_back({.op = journal::Op::Insert, .old_row_id = {}, .new_row_id = 7, .before = {}, .after = {{}}});
    return out;
  }

  StillClock clock;
  Metrics metrics;
  CdcConfig config{.batch_max = 2};
  BatchForm form;
};

TEST_F(DeliveryRulesTest, ThePositionMovesBehindWhatWasTaken) {
  Rules rules(config, form, clock, metrics);
  EXPECT_EQ(as<Rules::ReadJournal>(rules.begin(held(7), 0)).behind, Index{7});
  EXPECT_FALSE(as<Rules::ReadJournal>(rules.read(piece(8))).behind);
  EXPECT_EQ(as<Rules::Send>(rules.read(piece(9))).elements, 2u);
  as<Rules::Pause>(rules.sent(fail(Errc::Timeout)));
  EXPECT_EQ(rules.delivered(), Index{7});
  EXPECT_EQ(as<Rules::Send>(rules.paused()).failed, 1u);
  EXPECT_EQ(as<Rules::Note>(rules.sent({})).upto, Index{9});
  as<Rules::ReadJournal>(rules.noted(Index{10}));
  EXPECT_EQ(rules.delivered(), Index{9});
}

TEST_F(DeliveryRulesTest, WhatOneSentItselfHoldsUntilAnotherNotesAPosition) {
  Rules rules(config, form, clock, metrics);
  config.batch_max = 1;
  as<Rules::ReadJournal>(rules.begin(held(7), 0));
  as<Rules::Send>(rules.read(piece(8)));
  as<Rules::Note>(rules.sent({}));
  EXPECT_EQ(as<Rules::ReadJournal>(rules.begin(held(7), 0)).behind, Index{8});
  EXPECT_EQ(as<Rules::ReadJournal>(rules.begin(held(6), 0)).behind, Index{6});
}

// Its rows were all sent, and no entry says so. Another may have begun them anew since, and have sent a part.
TEST_F(DeliveryRulesTest, RowsOfWhichNoEntrySaysThatTheyWereSentComeAgain) {
  config.snapshot = true;
  Rules rules(config, form, clock, metrics);
  EXPECT_EQ(as<Rules::Note>(rules.begin(held(0), 0)).upto, Rules::kUnfinished);
  as<Rules::Send>(rules.noted(Index{5}));
  EXPECT_TRUE(as<Rules::ReadRows>(rules.sent({})).anew);
  as<Rules::Send>(rules.read(piece(6)));
  EXPECT_EQ(as<Rules::Note>(rules.sent({})).upto, Index{6});
  as<Rules::ReadJournal>(rules.noted(fail(Errc::NotLeader)));
  EXPECT_EQ(as<Rules::Note>(rules.begin(held(Rules::kUnfinished.value), 0)).upto, Rules::kUnfinished);
}

TEST_F(DeliveryRulesTest, ASingleRowThatIsTooLargeWaits) {
  config.batch_max = 1;
  Rules rules(config, form, clock, metrics);
  as<Rules::ReadJournal>(rules.begin(held(7), 0));
  EXPECT_FALSE(as<Rules::Send>(rules.read(piece(8))).divisible);
  as<Rules::Pause>(rules.sent(fail(Errc::TooLarge)));
  EXPECT_EQ(rules.delivered(), Index{7});
}

TEST_F(DeliveryRulesTest, ASnapshotFollowsADroppedBatchAndIsNeverDropped) {
  config = {.batch_max = 1, .retry = {.tries_max = 1}, .snapshot = true};
  Rules rules(config, form, clock, metrics);
  as<Rules::ReadJournal>(rules.begin(held(7), 0));
  as<Rules::Send>(rules.read(piece(8)));
  EXPECT_EQ(as<Rules::Note>(rules.sent(fail(Errc::Timeout))).upto, Rules::kUnfinished);
  as<Rules::Send>(rules.noted(Index{9}));
  as<Rules::Pause>(rules.sent(fail(Errc::Timeout)));
  as<Rules::ReadRows>(rules.sent({}));
  as<Rules::Send>(rules.read(piece(10)));
  as<Rules::Pause>(rules.sent(fail(Errc::Timeout)));
}

}  // namespace
}  // namespace rq::changes
