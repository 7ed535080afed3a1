#include "database/draining.h"

#include <algorithm>
#include <future>
#include <thread>
#include <utility>

#include "cluster/peer_call.h"

namespace rq::database {
namespace {

constexpr auto kCallTime = std::chrono::milliseconds(500);
constexpr auto kPoll = std::chrono::milliseconds(10);

}  // namespace

Draining::Draining(const cluster::View& view, transport::Transport& transport, cluster::PeerDoor& door,
                   const Clock& clock, transport::CallType type, Count count, Nodes nodes, Post post)
    : view_(view), transport_(transport), clock_(clock), type_(type), count_(std::move(count)),
      nodes_(std::move(nodes)) {
  const auto serve = [this, post = std::move(post)](const pb::DrainRequest& request,
                                                    const cluster::PeerDoor::Responder& responder) {
    const auto respond = [this, request, responder] {
      pb::DrainResponse response;
      response.set_open(count_(RaftId{request.reader().raft_id()}, std::chrono::nanoseconds(request.min_age_ns()),
                               request.roll_back() ? Leftovers::RollBack : Leftovers::Keep));
      responder->reply(response.SerializeAsString());
    };
    post ? post(respond) : respond();
  };
  door.add<pb::DrainRequest>({.type = type, .serve = serve});
}

void Draining::await(SteadyTime opened_by, SteadyTime deadline, Leftovers leftovers) const {
  while (count_everywhere(opened_by, Leftovers::Keep) != 0) {
    if (clock_.now() >= deadline) return (void)count_everywhere(opened_by, leftovers);
    std::this_thread::sleep_for(kPoll);
  }
}

std::size_t Draining::count_everywhere(SteadyTime opened_by, Leftovers leftovers) const {
  const std::chrono::nanoseconds min_age = std::max(clock_.now(), opened_by) - opened_by;
  pb::DrainRequest request;
  cluster::fill(*request.mutable_reader(), view_);
  request.set_min_age_ns(min_age.count());
  request.set_roll_back(leftovers == Leftovers::RollBack);
  std::vector<std::future<Result<std::string>>> calls;
  for (const std::string& address : nodes_())
    calls.push_back(cluster::ask(transport_, address, type_, request, clock_.now() + kCallTime));
  std::size_t open = count_(view_.self().raft_id, min_age, leftovers);
  for (auto& call : calls) {
    const Result<std::string> bytes = call.get();
    if (!bytes && bytes.error().code == Errc::Timeout) ++open;  // it may only have stalled
    if (pb::DrainResponse response; bytes && response.ParseFromString(*bytes)) open += response.open();
  }
  return open;
}

}  // namespace rq::database
