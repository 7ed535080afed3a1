// Readiness: GET /readyz on a node whose store is open and that knows a leader: is the leader there, is this node a
// member, has it applied its log, and, with `sync`, all that the leader had committed when it was asked?
//
// Threads: answer() from any; `reply` within the query's time.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/view.h"
#include "database/extension_change.h"
#include "database/foreign_keys.h"
#include "http/backend.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

// Why /readyz fails.
struct Obstacle {
  std::string reason;                // the last line of the response
  std::string_view lines_before{};   // after the first, each beginning with a line break
  bool is_missing_leader = false;    // and nothing else

  [[nodiscard]] http::TextReply response() const;
};

inline Obstacle missing_leader() { return {.reason = "leader does not exist", .is_missing_leader = true}; }

class Readiness {
 public:
  Readiness(const cluster::View& view, store::Store& store, const ForeignKeys& foreign_keys,
            const ExtensionChange& extension_change, transport::Transport& transport, const Clock& clock)
      : view_(view), store_(store), foreign_keys_(foreign_keys), extension_change_(extension_change),
        transport_(transport), clock_(clock) {}
  void answer(const http::ReadyQuery& query, const cluster::View::Leader& leader, http::ReplyFn reply);
  std::optional<Obstacle> obstacle() const;  // in this copy

 private:
  void check_here(bool sync, SteadyTime deadline, std::uint64_t leader_commit, http::ReplyFn reply);
  bool takes_part() const;

  const cluster::View& view_;
  store::Store& store_;
  const ForeignKeys& foreign_keys_;
  const ExtensionChange& extension_change_;
  transport::Transport& transport_;
  const Clock& clock_;
  std::atomic<std::uint64_t> followed_from_{0};  // of a read replica: the leader's commit when it was asked first
};

}  // namespace rq::database
