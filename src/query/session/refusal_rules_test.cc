#include "session/refusal_rules.h"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

namespace rq::session {
namespace {

using Verdict = std::optional<std::pair<Refusal::Kind, WriteEffect>>;

// All statements but the last have succeeded.
Verdict verdict_on(const char* script, const Outcome& last, Attempt attempt = {}) {
  const std::vector<Statement> statements = split(script);
  attempt.statements = statements;
  Report report{.outcomes = std::vector<Outcome>(statements.size())};
  report.outcomes.back() = last;
  const std::optional<Refusal> refusal = refusal_of(report, attempt);
  return refusal ? Verdict({refusal->kind, refusal->effect}) : std::nullopt;
}

TEST(RefusalRules, ARequestIsTurnedAwayOnlyIfNoStatementCanHaveHadAnEffect) {
  const Outcome no_leader{.failure = without_effect(Errc::LeaderNotFound)};
  const Verdict harmless({Refusal::Kind::Unavailable, WriteEffect::None});
  EXPECT_EQ(verdict_on("DELETE FROM t", no_leader), harmless);
  EXPECT_EQ(verdict_on("BEGIN; DELETE FROM t", no_leader, {.only_pending = true}), harmless);
  EXPECT_FALSE(verdict_on("DELETE FROM t; BEGIN; DELETE FROM t", no_leader, {.only_pending = true}));
  EXPECT_FALSE(verdict_on("DELETE FROM t", {.failure = Error{Errc::LeadershipLost, {}}}));
}

TEST(RefusalRules, AnEarlierAttemptOfAWriteMakesItsEffectUnknown) {
  const Outcome revoked{.failure = without_effect(Errc::Unauthorized)};
  EXPECT_EQ(verdict_on("DELETE FROM t", revoked, {.may_be_resent = true}),
            Verdict({Refusal::Kind::Unauthorized, WriteEffect::Unknown}));
  EXPECT_EQ(verdict_on("SELECT 1", revoked, {.may_be_resent = true}),
            Verdict({Refusal::Kind::Unauthorized, WriteEffect::None}));
  EXPECT_EQ(verdict_on("DELETE FROM t", {.failure = Error{Errc::LeadershipLost, {}}}, {.resent_by_relay = true}),
            Verdict({Refusal::Kind::InDoubt, WriteEffect::Unknown}));
}

// The texts are spelled out because stored records and other releases have them.
TEST(RefusalRules, AStaleRequestHadNoEffectUnlessItWasSentBefore) {
  const auto rejected = [](const char* text) {
    return Outcome{.result = {.error = command::StatementError{.message = text}}};
  };
  const Outcome expired = rejected(
      "the session token is older than the idempotency records, so the outcome of an earlier attempt is unknown");
  const Outcome erased = rejected(
      "the request was executed earlier, but its response was erased, so its outcome is unknown");
  const Verdict unknown({Refusal::Kind::Stale, WriteEffect::Unknown});
  EXPECT_EQ(verdict_on("DELETE FROM t", expired), Verdict({Refusal::Kind::Stale, WriteEffect::None}));
  EXPECT_EQ(verdict_on("DELETE FROM t", expired, {.is_repeat = true}), unknown);
  EXPECT_EQ(verdict_on("DELETE FROM t", erased), unknown);
  EXPECT_FALSE(verdict_on("DELETE FROM t", rejected("no such table: t")));
}

}  // namespace
}  // namespace rq::session
