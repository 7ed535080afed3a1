// Activity: the routes that list running statements and open transactions of all members, cancel one, and show which
// statements took most (docs/reference/http.md#activity). They do not depend on the console, which uses them.
//
// Threads: the worker `activity-0`, on which this node writes its report. Must outlive the Api's server.
#pragma once

#include <string>

#include "activity/local_activity.h"
#include "activity/members.h"
#include "activity/recorder.h"
#include "base/workers.h"
#include "database/node.h"
#include "http/api.h"

namespace rq::activity {

class Activity {
 public:
  Activity(database::Node& node, http::Api& api, Members& members, Recorder& recorder, Rng& rng);  // adds the routes
  void add_console_routes();  // /console/api/statements and cancel, of earlier releases
  void stop() {
    workers_.stop();
    cancels_.stop();
  }

 private:
  using Render = std::function<std::string(const std::vector<Answer>&)>;
  struct Cancel;

  void authorize(const pb::LookRequest& request, const Members::Reply& reply);
  void serve(const pb::LookRequest& request, const Members::Reply& reply);
  bool refuses(const http::Call& call) const;
  void show(const http::Call& call, const pb::LookRequest& request, Render render);
  void show_period(http::Call& call);
  void set_slow_log(const http::Call& call);
  void cancel(const http::Call& call, bool of_console);
  void interrupt(const http::Call& call);
  void cancel_on_earlier_release(Cancel cancel);
  void send(const Cancel& cancel);
  void respond(const Cancel& cancel, const std::vector<Answer>& answers) const;

  database::Node& node_;
  http::Api& api_;
  Members& members_;
  Recorder& recorder_;
  const LocalActivity local_;
  Workers workers_{"activity", 1, 100};
  Workers cancels_{"cancel", 1, 100};  // they wait for the cluster, and must not delay the lists
};

}  // namespace rq::activity
