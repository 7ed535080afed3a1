// SlowDisk: tells a leader that its own syncs are what writes wait for. A plain value.
#pragma once

#include <chrono>
#include <optional>

#include "base/clock.h"

namespace rq::replica {

class SlowDisk {
 public:
  // At each tick. `outrun`: a sync is in progress, and the other voters alone are a quorum that has the whole log.
  void tick(SteadyTime now, bool outrun) {
    if (!outrun) return since_.reset();
    since_ = since_.value_or(now);
    late_ |= now - *since_ >= kLate;
  }
  void synced() {
    late_syncs_ = late_ ? late_syncs_ + 1 : 0;
    late_ = false;
    since_.reset();
  }
  [[nodiscard]] bool is_slow() const { return late_syncs_ >= kLateSyncsMax; }

 private:
  static constexpr std::chrono::milliseconds kLate{300};
  static constexpr int kLateSyncsMax = 4;  // in a row; any disk has a single slow sync now and then

  std::optional<SteadyTime> since_;
  bool late_ = false;
  int late_syncs_ = 0;
};

}  // namespace rq::replica
