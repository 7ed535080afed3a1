#include "services/access_member.h"

#include <algorithm>

#include "cluster/peer_call.h"
#include "executor/settings.h"

namespace rq::services {

AccessMember::AccessMember(access::Replicator::Options options, database::Node& node)
    : node_(node), users_(node.door().authority()),
      replicator_(std::move(options), *this, users_ == nullptr ? nullptr : &users_->replicated(), node.clock()) {
  const auto serve = [this](const access::Call& call, const cluster::PeerDoor::Responder& responder) {
    const access::Reply reply = [responder](const Result<access::Response>& response) {
      responder->reply(response ? Result<std::string>(response->SerializeAsString()) : fail(response.error()));
    };
    if (!loop_.post([this, call, reply] { replicator_.receive(call, reply); }))
      reply(fail_without_effect(Errc::NotOpen));
  };
  node.door().add<access::Call>({.type = transport::CallType::Access, .serve = serve});
  loop_.wake();
}

void AccessMember::post(std::function<void(access::Replicator&)> work) {
  loop_.post([this, work = std::move(work)] { work(replicator_); });
}

std::set<access::NodeId> AccessMember::members() const {
  std::set<access::NodeId> nodes;
  for (const replica::Member& member : node_.view().members()) nodes.insert(member.node_id);
  return nodes;
}

std::optional<access::NodeId> AccessMember::leader() const {
  const std::optional<cluster::View::Leader> known = node_.view().leader();
  if (!known) return std::nullopt;
  return known->self ? node_.identity().node_id : known->member.node_id;
}

bool AccessMember::leads() const {
  const store::Store* const store = node_.store_if_open();
  if (store == nullptr) return false;
  const replica::View view = store->raft_view();
  return view.role == raft::Role::Leader && view.own_term_committed;
}

bool AccessMember::upgraded() const {
  const store::Store* const store = node_.store_if_open();
  return stored().version != 0 || (store != nullptr && store->has_feature_version(executor::kReplicatedUsers));
}

access::Group::Stored AccessMember::stored() const {
  const replica::Attachment access = node_.record().access;
  return {access.version, access.value};
}

void AccessMember::commit(Stored next, std::function<void(Result<>)> done) {
  // A restore replaces the users with the archived ones, which would undo the change.
  if (store::Store* const store = node_.store_if_open(); store != nullptr && store->held() && store->is_untouched())
    return done(fail_without_effect(
        Errc::Unsupported, "users cannot be changed while the cluster is being restored or waits for .rebuild"));
  node_.attach({.access = {next.version, std::move(next.value)}}, on_loop(std::move(done)));
}

void AccessMember::send(const access::NodeId& node, access::Call call, std::chrono::nanoseconds timeout,
                        access::Reply done) {
  if (node == node_.identity().node_id) return replicator_.receive(call, done);
  const std::vector<replica::Member> all = node_.view().members();
  const auto member = std::ranges::find(all, node, &replica::Member::node_id);
  if (member == all.end()) return done(fail_without_effect(Errc::Unreachable, "node " + node + " is not a member"));
  cluster::fill(*call.mutable_reader(), node_.view());
  const auto parse = [done = on_loop(std::move(done))](const Result<std::string>& bytes) {
    done(cluster::parse_response<access::Response>(bytes));
  };
  node_.transport().call(member->raft_addr, transport::CallType::Access, call.SerializeAsString(),
                         node_.clock().now() + timeout, parse);
}

void AccessMember::authorize(const pb::Credentials& user, std::function<void(Result<pb::Author>)> done) {
  const auto identified = [this, done = std::move(done)](const Result<auth::Caller>& caller) {
    if (!caller) return done(fail(caller.error()));
    if (!caller->knows_the_same_users(users_->anybody())) return done(fail_without_effect(Errc::Busy));
    if (!caller->may("all")) return done(fail_without_effect(Errc::Unauthorized));
    pb::Author administrator;
    administrator.set_user(std::string(caller->name()));
    administrator.set_token_id(caller->token_id());
    done(administrator);
  };
  users_->identify(user.username(), user.password(), on_loop<Result<auth::Caller>>(identified));
}

}  // namespace rq::services
