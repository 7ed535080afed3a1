#include "command/unit.h"

namespace rq::command {

Fate fate_of(const Outcome& outcome) {
  if (outcome.error.empty() && !outcome.other_request) return Fate::Done;
  if (outcome.error == kRefused) return Fate::Refused;
  if (outcome.error == kNeverDone || outcome.error == kWasCanceled) return Fate::NeverDone;
  if (outcome.error == kForgotten) return Fate::Forgotten;
  return Fate::Failed;
}

}  // namespace rq::command
