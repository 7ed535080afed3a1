#include "command/unit.h"

namespace rq::command {

Fate fate_of(const Outcome& outcome) {
  if (outcome.error.empty() && !outcome.other_request) return Fate::Done;
  const Rejection rejection = decode_rejection(outcome.error);
  if (rejection == Rejection::Refused) return Fate::Refused;
  if (rejection == Rejection::NeverDone || rejection == Rejection::Canceled) return Fate::NeverDone;
  return rejection == Rejection::Forgotten ? Fate::Forgotten : Fate::Failed;
}

Rejection decode_rejection(std::string_view error) {
  if (error.empty()) return Rejection::None;
  if (error == kRefused) return Rejection::Refused;
  if (error == kNeverDone) return Rejection::NeverDone;
  if (error == kWasCanceled) return Rejection::Canceled;
  if (error == kForgotten) return Rejection::Forgotten;
  if (error == kReplaced) return Rejection::Replaced;
  if (error == kExpired) return Rejection::Expired;
  return error == kErased ? Rejection::Erased : Rejection::None;
}

}  // namespace rq::command
