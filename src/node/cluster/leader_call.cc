#include "cluster/leader_call.h"

namespace rq::cluster {

void LeaderCall::run() {
  const std::optional<View::Leader> leader = view_.leader();
  if (leader) return leader->self ? run_here() : ask(leader->member.raft_addr);
  const bool first = retries_left_ == operation_.retries;
  if (first || retries_left_ == 0) return done_(fail(Errc::LeaderNotFound), {});
  again_later();
}

void LeaderCall::run_here() {
  operation_.here([self = shared_from_this()](Result<> result) {
    const bool moved = !result && result.error().code == Errc::NotLeader;
    if (!moved || self->retries_left_ == 0) return self->done_(std::move(result), self->view_.self().api_addr);
    --self->retries_left_;
    self->run();
  });
}

void LeaderCall::ask(const std::string& leader_addr) {
  transport_.call(leader_addr, operation_.type, operation_.payload, clock_.now() + operation_.timeout,
                  [self = shared_from_this(), leader_addr](const Result<std::string>& response) {
                    if (response) return self->done_({}, leader_addr);
                    const Errc code = response.error().code;
                    const bool moved = code == Errc::NotLeader || code == Errc::LeaderNotFound;
                    if (!moved || self->retries_left_ == 0) return self->done_(fail(response.error()), leader_addr);
                    self->again_later();  // not at once: the news of the successor is on its way
                  });
}

void LeaderCall::again_later() {
  --retries_left_;
  try_later_([self = shared_from_this()] { self->run(); });
}

}  // namespace rq::cluster
