#include "hosting/main_member.h"

#include <algorithm>

#include "access/change_rules.h"
#include "cluster/peer_call.h"
#include "database/attached_catalog.h"
#include "executor/settings.h"

namespace rq::hosting {
namespace {

// The users without their grants for a database that `next` begins to drop. Version 0: they are unchanged.
Result<replica::Attachment> access_with(const replica::Attachment& next, const replica::MembershipRecord& record,
                                        WallTime now) {
  if (next.version == 0 || record.access.version == 0) return replica::Attachment();
  RQ_TRY(const catalog::Catalog before, database::catalog_in(record));
  RQ_TRY(const catalog::Catalog after, catalog::decode_catalog(*next.value));
  RQ_TRY(auth::Access users, auth::decode_access(*record.access.value));
  const auto exists = [](const catalog::Entry* entry) {
    return entry != nullptr && entry->state != catalog::State::Dropping;
  };
  bool changed = false;
  for (const auto& [name, entry] : before.databases)
    if (exists(&entry) && !exists(after.find(entry.id))) changed |= access::remove_grants(users, name);
  if (!changed) return replica::Attachment();
  users.changed_ms = unix_ms(now);
  return replica::Attachment{record.access.version + 1, std::make_shared<const std::string>(encode(users))};
}

}  // namespace

using coordination::Calls;

void MainMember::listen(coordination::Agent& agent) {
  const auto receive = [this, &agent](Calls::Call& call, const cluster::PeerDoor::Responder& responder) {
    const std::vector<replica::Member> all = main_.node().view().members();
    const auto sender = std::ranges::find(all, RaftId{call.reader().raft_id()}, &replica::Member::raft_id);
    if (sender == all.end()) return responder->reply(fail(Errc::Unauthorized));
    agent.receive(
        std::move(call), sender->node_id, Calls::Reply([responder](const Result<Calls::Response>& response) {
          responder->reply(response ? Result<std::string>(response->SerializeAsString()) : fail(response.error()));
        }));
  };
  main_.node().door().add<Calls::Call>({.type = transport::CallType::Databases, .serve = receive});
  main_.node().set_observer([&agent] { agent.main_changed(); });
}

void MainMember::send(const catalog::NodeId& node, Calls::Call call, std::chrono::nanoseconds timeout,
                      std::function<void(Result<Calls::Response>)> done) {
  database::Node& main = main_.node();
  const std::vector<replica::Member> all = main.view().members();
  const auto member = std::ranges::find(all, node, &replica::Member::node_id);
  if (member == all.end()) return done(fail(Errc::Unreachable, "node " + node + " is not a member"));
  cluster::fill(*call.mutable_reader(), main.view());
  main.transport().call(member->raft_addr, transport::CallType::Databases, call.SerializeAsString(),
                        main.clock().now() + timeout, [done = std::move(done)](const Result<std::string>& bytes) {
                          done(cluster::parse_response<Calls::Response>(bytes));
                        });
}

std::vector<MainMember::Member> MainMember::members() const {
  const cluster::View& view = main_.node().view();
  std::vector<Member> out;
  for (const replica::Member& member : view.members())
    out.push_back(
        {.node = member.node_id,
         .raft_id = member.raft_id,
         .voter = !member.read_replica,
         .connected = member.raft_id == view.self().raft_id || !main_.transport().heard_at(member.raft_id).empty()});
  return out;
}

std::optional<catalog::NodeId> MainMember::leader() const {
  const std::optional<cluster::View::Leader> known = main_.node().view().leader();
  if (!known) return std::nullopt;
  return known->self ? self() : known->member.node_id;
}

Term MainMember::leading_term() const {
  const replica::View view = main_.store()->raft_view();
  return view.role == raft::Role::Leader && view.own_term_committed ? view.term : Term{};
}

MainMember::EncodedCatalog MainMember::applied_catalog() const {
  const replica::Attachment attachment = main_.node().record().attachment;
  return {attachment.version, attachment.value};
}

bool MainMember::supports_databases() const {
  return executor::apply_rules(main_.store()->settings()) >= executor::kDatabases;
}

void MainMember::commit(EncodedCatalog catalog, coordination::Done done) {
  replica::Attachments next{.catalog = {catalog.version, std::move(catalog.bytes)}};
  Result<replica::Attachment> access = access_with(next.catalog, main_.node().record(), main_.node().clock().wall());
  if (!access) return done(fail(access.error()));
  next.access = *std::move(access);
  main_.node().attach(std::move(next), std::move(done));
}

void MainMember::remove_member(const catalog::NodeId& node, coordination::Done done) {
  main_.remove_member(node, std::move(done));
}

}  // namespace rq::hosting
