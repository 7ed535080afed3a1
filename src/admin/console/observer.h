// Observer: events that no line of the log tells, seen by what is different from a second ago: members, snapshots,
// backups, and on the leader who is silent. One thread.
#pragma once

#include <map>
#include <set>
#include <string>

#include "activity/console.pb.h"
#include "console/event_log.h"
#include "database/node.h"

namespace rq::console {

class Observer {
 public:
  Observer(const database::Node& node, EventLog& events) : node_(node), events_(events) {}
  void look(const pb::Sample& sample);

 private:
  void look_at_members(const pb::Sample& sample);
  void look_at_counters();
  void look_at_snapshots();

  const database::Node& node_;
  EventLog& events_;
  std::map<std::string, bool> members_;  // of which this node, as leader, knew a second ago; whether they vote
  std::set<std::uint64_t> silent_;
  std::map<std::string, std::int64_t> counters_;
  Index snapshot_;
  bool first_ = true;
};

}  // namespace rq::console
