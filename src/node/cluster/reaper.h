// Members that were silent for too long: silent_members() says which, purely; Reaper has them removed.
#pragma once

#include <atomic>
#include <chrono>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/metrics.h"
#include "cluster/view.h"
#include "replica/replica.h"

namespace rq::cluster {

struct ReapLimits {
  std::chrono::nanoseconds voter{0}, read_replica{0};  // 0: never
  bool any() const { return voter.count() > 0 || read_replica.count() > 0; }
};

struct SilentMember {
  std::string node_id;
  bool voter = false;
};

// The members silent for longer than their limit, counted from the beginning of leadership at the earliest. None while
// the leader itself was away (its process stood still): it must have heard a majority within `contact`.
std::vector<SilentMember> silent_members(const replica::View& view, RaftId self, SteadyTime now,
                                         const ReapLimits& limits, std::chrono::nanoseconds contact);

// At the leader, removes one after the other. look() on the cluster thread, now and then; it doesn't wait.
class Reaper {
 public:
  Reaper(const View& view, replica::Replica& replica, const Clock& clock, Metrics& metrics, const ReapLimits& limits,
         std::chrono::nanoseconds contact)
      : view_(view), replica_(replica), clock_(clock), metrics_(metrics), limits_(limits), contact_(contact) {}
  void look();

 private:
  void remove(const SilentMember& member);

  const View& view_;
  replica::Replica& replica_;
  const Clock& clock_;
  Metrics& metrics_;
  const ReapLimits limits_;
  const std::chrono::nanoseconds contact_;
  SteadyTime again_;  // cluster thread
  // One removal at a time: the membership must settle in between.
  std::atomic<bool> busy_{false};
};

}  // namespace rq::cluster
