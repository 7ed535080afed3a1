#include "database/entry_skip.h"

#include "base/log.h"
#include "cluster/peer_call.h"
#include "replica/holds.h"
#include "store/recover.h"

namespace rq::database {
namespace {

constexpr auto kAskEvery = std::chrono::seconds(1);

// If the leader has refused for good, this node must apply the entry like the others.
void note_response(store::Store& store, Index index, const Result<>& response) {
  if (response) return;
  const Errc code = response.error().code;
  if (code == Errc::BadRequest || code == Errc::Unsupported) store.replica().holds().defer(Index{});
  log::warn("store", "cannot skip log entry, index=" + std::to_string(index.value) + ": " + response.error().text());
}

}  // namespace

EntrySkip::EntrySkip(const cluster::View& view, store::Store& store, transport::Transport& transport,
                     cluster::PeerDoor& door, const Clock& clock)
    : view_(view), store_(store), transport_(transport), clock_(clock) {
  door.add<pb::SkipRequest>({.type = transport::CallType::Skip,
                             .serve = [this](pb::SkipRequest& message, const cluster::PeerDoor::Responder& responder) {
                               if (message.index() == 0)
                                 return responder->reply(fail(Errc::BadRequest, "malformed RPC request"));
                               cluster::answer(responder, store_.propose_skip(Index{message.index()}));
                             }});
  const Result<Index> index = store::asked_to_skip(store_.disk(), store_.data_dir());
  if (!index) log::warn("store", index.error().text());
  index_ = index.value_or(Index{});
}

void EntrySkip::look() {
  if (!index_ || clock_.now() < ask_again_) return;
  replica::Replica& replica = store_.replica();
  if (replica.applied() >= index_) {
    // After a loss of power the entry may be applied again, and must then not be skipped if it was not this time.
    if (const Result<> removed = store_.disk().remove(store::skip_path(store_.data_dir())); !removed)
      log::warn("store", "could not remove the request to skip an entry: " + removed.error().text());
    index_ = {};
    return;
  }
  const std::optional<cluster::View::Leader> leader = view_.leader();
  if (!leader || (!replica.apply_error() && !replica.holds().defers(index_))) return;
  ask_again_ = clock_.now() + kAskEvery;
  log::info("store", "requesting that the cluster skip the log entry at index " + std::to_string(index_.value));
  if (leader->self) return note_response(store_, index_, store_.propose_skip(index_));
  pb::SkipRequest request;
  fill(*request.mutable_reader(), view_);
  request.set_index(index_.value);
  transport_.call(leader->member.raft_addr, transport::CallType::Skip, request.SerializeAsString(),
                  clock_.now() + cluster::kMembershipTimeout,
                  [&store = store_, index = index_](const Result<std::string>& response) {
                    note_response(store, index, response ? Result<>() : fail(response.error()));
                  });
}

}  // namespace rq::database
