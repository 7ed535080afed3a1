// LostRequests: tells a driver which of its requests a proxy or a virtual address has given to a silent node
// (docs/design/0028-drivers.md#dead-connections).
//
// A request is lost if some member is silent, and all others report that they do not have it. The verdict can be wrong,
// so it only permits what is safe for any lost request. A member of an earlier release cannot report, which prevents a
// verdict while it responds.
//
// Threads: handle() on net threads. Must outlive the work of the HTTP server and of the transport.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "base/mutex.h"
#include "hosting/database.h"

namespace rq::hosting {

class LostRequests {
 public:
  LostRequests(Database& main, const http::RequestNumbers& here, const Clock& clock);

  // Responds to GET /readyz?requests=N,N of any user. False: the request is something else.
  bool handle(const std::shared_ptr<http::Exchange>& exchange);

 private:
  using Numbers = std::set<std::uint64_t>;
  class Inquiry;
  // The calls to a member since its latest response.
  struct Unanswered {
    SteadyTime first, latest;
    std::size_t in_progress = 0;
  };

  [[nodiscard]] bool is_from_user(const http::Request& request) const;
  [[nodiscard]] std::vector<replica::Member> others() const;
  void serve(const pb::HeldRequests& request, const cluster::PeerDoor::Responder& responder);
  // `inquiry` may be null.
  void call(const replica::Member& member, const Numbers& numbers, std::shared_ptr<Inquiry> inquiry);
  [[nodiscard]] Unanswered unanswered(RaftId member) const;  // without such calls, `first` is now

  Database& main_;
  const http::RequestNumbers& here_;
  const Clock& clock_;
  mutable Mutex mutex_;
  std::map<RaftId, Unanswered> unanswered_ RQ_GUARDED_BY(mutex_);
};

}  // namespace rq::hosting
