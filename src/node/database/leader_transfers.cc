#include "database/leader_transfers.h"

#include <algorithm>

#include "cluster/peer_call.h"
#include "executor/settings.h"

namespace rq::database {
namespace {

using transport::CallType;

constexpr auto kLoadTime = std::chrono::hours(1);  // at the most, of spreading an image

}  // namespace

LeaderTransfers::LeaderTransfers(const cluster::View& view, store::Store& store, ClientTransfers& transfers,
                                 ImageExchange& images, transport::Transport& transport, cluster::PeerDoor& door,
                                 const Clock& clock, Metrics& metrics)
    : view_(view), store_(store), transfers_(transfers), images_(images), transport_(transport), clock_(clock),
      metrics_(metrics) {
  door.add<pb::BackupOpenRequest>(
      {.type = CallType::BackupOpen,
       .counter = cluster::counted("num_backup_req"),
       .may = cluster::needs("backup"),
       .serve = [this](pb::BackupOpenRequest& message, cluster::PeerDoor::Responder responder) {
         if (const Result<> leads = check_leads(); !leads) return responder->reply(fail(leads.error()));
         transfers_.open_session(message, std::move(responder));
       }});
  door.add<pb::LoadRequest>({.type = CallType::Load,
                             .counter = cluster::counted("num_load_req"),
                             .may = cluster::needs("load"),
                             .serve = [this](pb::LoadRequest& message, cluster::PeerDoor::Responder responder) {
                               serve_load(message, std::move(responder));
                             }});
}

Result<> LeaderTransfers::check_leads() const {
  if (view_.leads()) return {};
  return fail_without_effect(view_.has_leader() ? Errc::NotLeader : Errc::LeaderNotFound);
}

void LeaderTransfers::backup(const http::BackupQuery& query, const session::Routing& routing,
                             std::function<void(http::BackupReply&&)> done) {
  const std::optional<cluster::View::Leader> leader = view_.leader();
  if (query.here || (leader && leader->self)) {
    if (store_.integrity().quarantined())
      return done(
          {.failure = Error{Errc::Busy,
                            "this node is quarantined; use another node, or retry after it has resynchronized"}});
    return transfers_.backup(query, [done = std::move(done)](Result<ClientTransfers::Backup> opened) {
      if (opened) return done({.source = std::move(opened->source), .data_version = opened->data_version});
      done({.failure = opened.error()});
    });
  }
  if (!leader) return done({.failure = Error{Errc::LeaderNotFound, {}}});
  if (routing.redirect) return done({.redirect_to = leader->member.api_url()});
  metrics_.counter("proxy", "remote_backups").add();
  pb::BackupOpenRequest message = backup_message(query);
  cluster::fill(*message.mutable_credentials(), routing.credentials);
  open_remote_backup(transport_, clock_, leader->member.raft_addr, message, routing.timeout,
                     [done = std::move(done)](Result<ClientTransfers::Backup> opened) {
                       if (opened)
                         return done({.source = std::move(opened->source), .data_version = opened->data_version});
                       Error error = opened.error();
                       if (error.code == Errc::NotLeader) error = {Errc::LeaderNotFound, {}};
                       if (error.code == Errc::Unauthorized) error.detail = "remote backup not authorized";
                       done({.failure = std::move(error)});
                     });
}

void LeaderTransfers::load(const pb::LoadImage& image, std::uint64_t if_version, const session::Routing& routing,
                           Loaded loaded) {
  const Loaded done = [this, name = image.name(), loaded = std::move(loaded)](const Result<Index>& result,
                                                                              std::string served_by) {
    if (result) metrics_.counter("store", "num_loads").add();
    if (!result && result.error().effect == WriteEffect::None) transfers_.discard(name);  // no entry will name it
    loaded(result, std::move(served_by));
  };
  const SteadyTime deadline = clock_.now() + std::max<std::chrono::nanoseconds>(routing.timeout, kLoadTime);
  const replica::Member& self = view_.self();
  const std::optional<cluster::View::Leader> leader = view_.leader();
  if (!leader) return done(fail_without_effect(Errc::LeaderNotFound), {});
  if (leader->self) {
    return images_.load(image, if_version, self.raft_addr, self.raft_id, deadline,
                        [done, api = self.api_addr](const Result<Index>& result) { done(result, api); });
  }
  if (if_version != 0 && !store_.has_feature_version(executor::kConditionalLoads))
    return done(fail_without_effect(Errc::Unsupported, "the leader may ignore the load's condition; upgrade all nodes"),
                {});
  metrics_.counter("proxy", "remote_loads").add();
  pb::LoadRequest message;
  *message.mutable_image() = image;
  message.set_if_version(if_version);
  message.set_source_addr(self.raft_addr);
  message.set_source(self.raft_id.value);
  cluster::fill(*message.mutable_credentials(), routing.credentials);
  transport_.call(leader->member.raft_addr, CallType::Load, message.SerializeAsString(), deadline,
                  [done, addr = leader->member.raft_addr](const Result<std::string>& response) {
                    const auto answer = cluster::parse_response<pb::LoadResponse>(response, Errc::Corrupt);
                    if (!answer) return done(fail(answer.error()), addr);
                    done(Index{answer->raft_index()}, addr);
                  });
}

void LeaderTransfers::serve_load(const pb::LoadRequest& message, cluster::PeerDoor::Responder responder) {
  if (!is_staged_name(message.image().name())) return responder->reply(fail(Errc::BadRequest, "malformed RPC request"));
  if (const Result<> leads = check_leads(); !leads) return responder->reply(fail(leads.error()));
  images_.load(message.image(), message.if_version(), message.source_addr(), RaftId{message.source()},
               clock_.now() + kLoadTime, [responder = std::move(responder)](const Result<Index>& result) {
                 if (!result) return responder->reply(fail(result.error()));
                 pb::LoadResponse answer;
                 answer.set_raft_index(result->value);
                 responder->reply(answer.SerializeAsString());
               });
}

}  // namespace rq::database
