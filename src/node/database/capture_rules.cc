#include "database/capture_rules.h"

#include <algorithm>

namespace rq::database {

CaptureRules::Switch CaptureRules::due(bool leads, bool captured, SteadyTime now) {
  if (!leads) {
    leads_since_.reset();
    return Switch::None;
  }
  if (!leads_since_) leads_since_ = now;
  if (!captured) return wanted_ && now - *wanted_ < kept_ ? Switch::On : Switch::None;
  return now - std::max(*leads_since_, wanted_.value_or(*leads_since_)) < kept_ ? Switch::None : Switch::Off;
}

}  // namespace rq::database
