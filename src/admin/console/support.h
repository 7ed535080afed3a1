// Support: one archive with what somebody needs who is to help with a cluster (/console/api/support): of each node its
// status, counters, metrics and events, and the list of nodes. Values of users' data aren't in it, nor are secrets: it
// is what the node's pages show, without the words that the process was started with.
//
// Must outlive the Api's server.
#pragma once

#include <functional>

#include "console/live.h"
#include "database/node.h"
#include "http/api.h"

namespace rq::console {

class Support {
 public:
  Support(database::Node& node, http::Api& api, Live& live);  // adds the route, and what this node tells others

 private:
  // Adds this node's pages, then calls `done`, once, on any thread.
  void collect(std::function<void(std::vector<pb::File>)> done) const;
  void show(http::Call& call);

  database::Node& node_;
  http::Api& api_;
  Live& live_;
};

}  // namespace rq::console
