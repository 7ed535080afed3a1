// LeaderCall: an operation that only the leader can carry out, for a client of any node: done here if this node leads,
// else asked of the leader. While it had no effect, because leadership was just handed over, it is tried again.
//
// `done` is told once: the result, and who gave it (X-RQLITE-SERVED-BY; empty: nobody). Errc::LeaderNotFound at once
// when there is no leader at the first try. Threads: run() from any; what follows on those of the transport, the
// replica and `try_later`, each of which keeps the call alive.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "cluster/view.h"
#include "transport/transport.h"

namespace rq::cluster {

class LeaderCall : public std::enable_shared_from_this<LeaderCall> {
 public:
  using Done = std::function<void(Result<> result, std::string served_by)>;
  struct Operation {
    transport::CallType type;  // how it is asked of another node, with this payload
    std::string payload;
    std::function<void(std::function<void(Result<>)>)> here;
    std::chrono::nanoseconds timeout{};  // of each call to another node
    int retries = 0;                     // at the most
  };
  // Runs its work a moment later, when leadership may have settled.
  using TryLater = std::function<void(std::function<void()>)>;

  LeaderCall(const View& view, transport::Transport& transport, const Clock& clock, TryLater try_later,
             Operation operation, Done done)
      : view_(view), transport_(transport), clock_(clock), try_later_(std::move(try_later)),
        operation_(std::move(operation)), done_(std::move(done)), retries_left_(operation_.retries) {}
  void run();

 private:
  void run_here();
  void ask(const std::string& leader_addr);
  void again_later();

  const View& view_;
  transport::Transport& transport_;
  const Clock& clock_;
  const TryLater try_later_;
  const Operation operation_;
  const Done done_;
  int retries_left_;  // one try at a time
};

}  // namespace rq::cluster
