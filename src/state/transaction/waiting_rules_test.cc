#include "transaction/waiting_rules.h"

#include <gtest/gtest.h>

namespace rq::transaction {
namespace {

using namespace std::chrono_literals;

Allowance allowed(const Profile& profile) { return allowance_of(profile, {.write_timeout = 30s}); }

TEST(WaitingRules, ADriverWaitsWhileTheQueueMovesUnlessItsUserHasSetALimit) {
  EXPECT_FALSE(allowed({}).queues || allowed({}).lock.per_holder);
  EXPECT_TRUE(allowed({.is_driver = true}).lock.per_holder);
  const Allowance limited = allowed({.is_driver = true, .busy_timeout_ms = 7000});
  EXPECT_FALSE(limited.lock.per_holder);
  EXPECT_EQ(limited.lock.limit, 7s);
  EXPECT_EQ(allowed({.is_read_committed = true, .busy_timeout_ms = 7000}).lock.limit, 60s);
}

TEST(WaitingRules, OnlyTheBusyTimeoutLimitsTheWaitForARow) {
  EXPECT_EQ(allowed({.is_read_committed = true}).row_wait, 0s);
  EXPECT_EQ(allowed({.is_read_committed = true, .busy_timeout_ms = 7000}).row_wait, 7s);
}

TEST(WaitingRules, ADriverYieldsOnlyIfItSaysSo) {
  EXPECT_TRUE(allowed({}).yields);
  EXPECT_FALSE(allowed({.is_driver = true}).yields);
  EXPECT_TRUE(allowed({.is_driver = true, .may_yield = true}).yields);
}

TEST(WaitingRules, AMigrationKeepsItsTimeWhenItsSessionResetsTheTimeouts) {
  pb::Session session;
  session.set_migration_timeout_ms(90'000);
  session.set_busy_timeout_ms(7000);
  Profile profile;
  profile.follow(session);
  profile.follow({});
  EXPECT_TRUE(allowed(profile).is_migration);
  EXPECT_EQ(allowed(profile).lifetime, 90s);
  EXPECT_EQ(allowed(profile).row_wait, 0s);
}

TEST(WaitingRules, ImportsAndMigrationsHaveMoreTime) {
  EXPECT_EQ(allowed({}).lifetime, 60s);
  EXPECT_EQ(allowed({.is_import = true}).lifetime, 10min);
  EXPECT_EQ(allowed({.is_import = true}).write_timeout, 30s);
  const Allowance migration = allowed({.is_import = true, .migration_timeout_ms = 90'000});
  EXPECT_EQ(migration.lifetime, 90s);
  EXPECT_EQ(migration.write_timeout, 0s);
  const TransactionOptions unlimited{.limits = {.total = std::chrono::years(200)}};
  EXPECT_EQ(allowance_of({.is_import = true}, unlimited).lifetime, unlimited.limits.total);
}

}  // namespace
}  // namespace rq::transaction
