// When the leader switches the capture of changes (journal/journal.h) on and off: on as soon as a member wants them,
// off when none has wanted them for `kept`. Whoever wants them says so again and again, also while they are captured.
// A new leader hasn't been told yet: it counts from the beginning of its leadership.
//
// Pure: its caller tells the time.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

#include "base/clock.h"

namespace rq::database {

class CaptureRules {
 public:
  enum class Switch : std::uint8_t { None, On, Off };

  explicit CaptureRules(std::chrono::nanoseconds kept) : kept_(kept) {}

  void wanted(SteadyTime now) { wanted_ = now; }
  // To be asked now and then, also while this node doesn't lead.
  Switch due(bool leads, bool captured, SteadyTime now);

 private:
  const std::chrono::nanoseconds kept_;
  std::optional<SteadyTime> wanted_, leads_since_;
};

}  // namespace rq::database
