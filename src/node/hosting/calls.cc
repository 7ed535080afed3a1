#include "hosting/calls.h"

#include <algorithm>

#include "cluster/peer_call.h"

namespace rq::hosting {

Calls::Calls(database::Node& main, Loop& loop, Handler handler)
    : main_(main), loop_(loop), handler_(std::move(handler)) {
  main.door().add<Call>(
      {.type = transport::CallType::Databases,
       .serve = [this](Call& call, const cluster::PeerDoor::Responder& responder) { receive(call, responder); }});
}

void Calls::receive(Call& call, const cluster::PeerDoor::Responder& responder) {
  const std::vector<replica::Member> members = main_.view().members();
  const auto sender = std::ranges::find(members, RaftId{call.reader().raft_id()}, &replica::Member::raft_id);
  if (sender == members.end()) return responder->reply(fail(Errc::Unauthorized));
  const Reply reply([responder](const Result<Response>& response) {
    responder->reply(response ? Result<std::string>(response->SerializeAsString()) : fail(response.error()));
  });
  loop_.post([this, call = std::move(call), node = sender->node_id, reply] { handler_(call, node, reply); });
}

std::optional<catalog::NodeId> Calls::coordinator() const {
  const std::optional<cluster::View::Leader> leader = main_.view().leader();
  if (!leader) return std::nullopt;
  return leader->self ? self() : leader->member.node_id;
}

void Calls::send(const catalog::NodeId& node, Call call, std::chrono::nanoseconds timeout,
                 std::function<void(Result<Response>)> done) {
  const auto later = [&loop = loop_, done = std::move(done)](Result<Response> response) {
    loop.post([done, response = std::move(response)] { done(response); });
  };
  if (node == self())
    return loop_.post([this, call = std::move(call), reply = Reply(later)] { handler_(call, self(), reply); });
  const std::vector<replica::Member> members = main_.view().members();
  const auto member = std::ranges::find(members, node, &replica::Member::node_id);
  if (member == members.end()) return later(fail(Errc::Unreachable, "node " + node + " is not a member"));
  cluster::fill(*call.mutable_reader(), main_.view());
  main_.transport().call(member->raft_addr, transport::CallType::Databases, call.SerializeAsString(),
                         main_.clock().now() + timeout, [later](const Result<std::string>& bytes) {
                           if (!bytes) return later(fail(bytes.error()));
                           Response response;
                           if (!response.ParseFromString(*bytes))
                             return later(fail(Errc::Internal, "malformed RPC response"));
                           later(std::move(response));
                         });
}

}  // namespace rq::hosting
