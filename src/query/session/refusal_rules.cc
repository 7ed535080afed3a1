#include "session/refusal_rules.h"

#include <algorithm>

#include "command/unit.h"
#include "routing/route.h"
#include "session/resend.h"

namespace rq::session {
namespace {

// The first statement that can have had an effect on a node. Those of a pending transaction before it have none.
std::size_t first_effective(const Report& report, const Attempt& attempt) {
  const auto earlier = attempt.statements.first(report.outcomes.size() - 1);
  const bool may_write = std::ranges::count(earlier, Kind::Write, &Statement::kind) != 0;
  return attempt.only_pending && !may_write ? earlier.size() : 0;
}

std::optional<Refusal> refusal_by_log(const Outcome& outcome, const Attempt& attempt) {
  if (outcome.bytes || !outcome.result.error) return std::nullopt;
  const std::string& message = outcome.result.error->message;
  const command::Rejection rejection = command::decode_rejection(message);
  if (!command::is_stale(rejection)) return std::nullopt;
  const bool was_sent = attempt.is_repeat || rejection == command::Rejection::Erased;
  return Refusal{Refusal::Kind::Stale, was_sent ? WriteEffect::Unknown : WriteEffect::None, {Errc::Sql, message}};
}

bool was_turned_away(const Report& report, const Error& failure) {
  if (command::ends_transaction(failure.code)) return false;
  // A COMMIT that was turned away has an unknown outcome too, because the client may have sent it before.
  const bool in_doubt = failure.effect != WriteEffect::None;
  if (in_doubt && (!report.lost || failure.code == Errc::LeadershipLost)) return false;
  return failure.code == Errc::Unauthorized || code_name(without_effect(failure)) == "SQLITE_BUSY";
}

}  // namespace

std::optional<Refusal> refusal_of(const Report& report, const Attempt& attempt) {
  if (report.outcomes.empty()) return std::nullopt;
  const std::optional<Error>& last = report.outcomes.back().failure;
  if (attempt.resent_by_relay && last && last->effect == WriteEffect::Unknown)
    return Refusal{Refusal::Kind::InDoubt, WriteEffect::Unknown, *last};
  const std::size_t first = first_effective(report, attempt);
  const std::optional<Error>& failure = report.outcomes[first].failure;
  if (!failure) return refusal_by_log(report.outcomes[first], attempt);
  if (attempt.is_repeat && failure->code == Errc::TransactionLost && failure->effect == WriteEffect::Unknown)
    return Refusal{Refusal::Kind::Stale, WriteEffect::Unknown, *failure};
  if (report.outcomes.size() > first + 1 || !was_turned_away(report, *failure)) return std::nullopt;
  return Refusal{failure->code == Errc::Unauthorized ? Refusal::Kind::Unauthorized : Refusal::Kind::Unavailable,
                 effect_of(report, attempt, first), *failure};
}

WriteEffect effect_of(const Report& report, const Attempt& attempt, std::size_t statement) {
  const Outcome& outcome = report.outcomes[statement];
  if (!outcome.failure || outcome.effect() != WriteEffect::None) return outcome.effect();
  const bool may_be_resent = attempt.may_be_resent &&
                             !only_reads(attempt.statements[statement].facts.text, Scope::NewSession);
  return routing::effect_of_refusal(outcome.failure->code, {.may_be_resent = may_be_resent});
}

}  // namespace rq::session
