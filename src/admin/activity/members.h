// Members: sends one pb::LookRequest to every member of the cluster, and responds to those of others
// (transport::CallType::Console). It also works on a node whose console is disabled, for the activity routes.
//
// Threads: the serve functions before other nodes can call; ask_all() from any. Must outlive the transport's work.
#pragma once

#include <chrono>
#include <functional>
#include <utility>
#include <vector>

#include "activity/console.pb.h"
#include "database/node.h"

namespace rq::activity {

// What one member said, or why it didn't.
struct Answer {
  replica::Member member;
  bool voter = false;
  Result<pb::LookResponse> said = fail(Errc::Timeout);
};

class Members {
 public:
  explicit Members(database::Node& node);

  // A server must not block. It calls `reply` once, on any thread. Without one, a request gets Errc::Unsupported.
  using Reply = std::function<void(Result<pb::LookResponse>)>;
  using Server = std::function<void(const pb::LookRequest&, Reply reply)>;
  void serve_activity(Server server) { activity_ = std::move(server); }  // the requests of activity.h
  void serve_console(Server server) { console_ = std::move(server); }    // all others

  // Calls `done` once, on any thread, with the members in the order of their IDs: when all have responded or their time
  // is over, or as soon as `suffices` accepts a response.
  void ask_all(const pb::LookRequest& request, std::chrono::nanoseconds within,
               std::function<void(std::vector<Answer>)> done,
               std::function<bool(const pb::LookResponse&)> suffices = nullptr);

 private:
  void serve(const pb::LookRequest& request, Reply reply) const;

  database::Node& node_;
  Server activity_, console_;
};

}  // namespace rq::activity
