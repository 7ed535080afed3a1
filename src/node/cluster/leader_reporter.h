// LeaderReporter: keeps the key in Consul or etcd on the leader of this cluster, so that new nodes find it: when this
// node becomes the leader, and every ten seconds while it leads.
//
// The key is changed by compare-and-set only, and never when it is another cluster's: that one may live, and new nodes
// would go astray. Both are named in the log then.
#pragma once

#include <string>

#include "base/clock.h"
#include "base/loop.h"
#include "base/result.h"
#include "cluster/view.h"
#include "discovery/leader_key.h"

namespace rq::cluster {

// What the leader does about the key.
enum class KeyDuty : std::uint8_t {
  Nothing,
  Create,   // it is gone
  Replace,  // it names the leader of before, or this one by other addresses
  Leave,    // it is another cluster's
};
KeyDuty duty_of(const View& view, const std::optional<discovery::LeaderKey::Found>& key);

class LeaderReporter {
 public:
  LeaderReporter(View& view, discovery::LeaderKey& key, const Clock& clock) : view_(view), key_(key), clock_(clock) {}
  void start();  // a loop does it all from now on; nobody else may use the key then

  // Once, at the leader. The detail of an error says what is wrong.
  Result<> report();

 private:
  Pause pass();

  View& view_;
  discovery::LeaderKey& key_;
  const Clock& clock_;

  // Of the loop.
  bool led_ = false;
  SteadyTime due_, log_again_;
  std::string logged_;
  Loop loop_{{"disco"}, [this] { return pass(); }};
};

}  // namespace rq::cluster
