#include "database/node.h"

#include <algorithm>
#include <future>

#include "base/log.h"
#include "base/log_event.h"
#include "base/spill.h"
#include "cluster/peer_call.h"
#include "cluster/replies.h"
#include "database/forwarded_sql.h"
#include "database/parts.h"
#include "database/sql_permission.h"
#include "executor/settings.h"
#include "transaction/transactions.h"

namespace rq::database {
namespace {

constexpr auto kIdlePause = std::chrono::milliseconds(500);
using transport::CallType;

constexpr auto kTransferTime = std::chrono::milliseconds(500);  // of leadership; also more than a heartbeat interval
// Drivers notice at once that a node has exited, but need 1.5 s to give up on a silent one.
constexpr auto kReplayAfterExit = std::chrono::milliseconds(500), kReplayAfterContact = std::chrono::milliseconds(2200);

replica::Member member_of(const Identity& identity) {
  return {.raft_id = identity.raft_id,
          .node_id = identity.node_id,
          .raft_addr = identity.raft_addr,
          .api_addr = identity.api_addr,
          .https = identity.https,
          .read_replica = identity.read_replica};
}

}  // namespace

Node::Node(Identity identity, transport::Transport& transport, auth::Authority* authority, Clock& clock,
           Metrics& metrics)
    : identity_(std::move(identity)), transport_(transport), clock_(clock), metrics_(metrics),
      membership_(member_of(identity_), clock), door_(membership_, authority, metrics),
      founding_calls_(door_, membership_), relay_(transport, door_, clock) {
  loop_.wake_within(kIdlePause);
}

Node::~Node() { close(); }

void Node::open(store::Store& store, const NodeOptions& options) {
  parts_ = std::make_unique<Parts>(PartsContext{.membership = membership_,
                                                .store = store,
                                                .transport = transport_,
                                                .door = door_,
                                                .relay = relay_,
                                                .clock = clock_,
                                                .metrics = metrics_,
                                                .version = identity_.version,
                                                .try_later = [this](auto work) { try_later(std::move(work)); },
                                                .on_net_thread = std::bind_front(&Node::on_net_thread, this),
                                                .cluster = [this] { return cluster_for_routing(); }},
                                   options);
  serve_forwarded_sql({membership_, store, door_, relay_, clock_, leaving_});
  unready_ = options.unready;
  if (membership_.members().size() > 1) had_leader_at_ = clock_.now();
  open_.store(parts_.get(), std::memory_order_release);
  door_.open();
  wake();
}

void Node::announce_stop() {
  leaving_ = true;
  if (Parts* const parts = parts_if_open()) parts->dispatcher.stop_follower_reads();
}

void Node::close() {
  std::vector<std::function<void()>> retries;  // dropping one responds to its caller, which must still exist then
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    retries.swap(waiting_for_leader_);
  }
  loop_.request_stop();
  membership_.close();
  retries.clear();
  if (parts_) parts_->proof.stop();
  loop_.stop();
  if (parts_) parts_->stop();
  relay_.stop();
  open_.store(nullptr, std::memory_order_release);
  door_.close();
}

store::Store* Node::store_if_open() const {
  Parts* const parts = parts_if_open();
  return parts == nullptr ? nullptr : &parts->store;
}

const ImageExchange* Node::images() const {
  Parts* const parts = parts_if_open();
  return parts == nullptr ? nullptr : parts->images.get();
}

const ClientTransfers* Node::transfers() const {
  Parts* const parts = parts_if_open();
  return parts == nullptr ? nullptr : &parts->transfers;
}

journal::Journal* Node::journal() const {
  Parts* const parts = parts_if_open();
  return parts == nullptr ? nullptr : &parts->journal;
}

ProofValue Node::poll_agreed_scrub() {
  Parts* const parts = parts_if_open();
  return parts != nullptr ? parts->proof.poll_agreed_scrub() : ProofValue();
}

bool Node::wants_new_start() const {
  Parts* const parts = parts_if_open();
  return parts != nullptr && parts->recovery_numbers.wants_new_start();
}

Result<> Node::leave(const session::Credentials& credentials, std::chrono::nanoseconds moves_max) {
  Parts* const parts = parts_if_open();
  return parts == nullptr ? fail(Errc::NotOpen) : parts->departure.leave(credentials, moves_max);
}

// ---- SQL

void Node::sql(std::shared_ptr<session::SqlCall> call) {
  call->times = &request_times_;
  call->begun = clock_.now();
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return Dispatcher::refuse(*call, {Errc::NotOpen, {}});
  parts->dispatcher.run(call);
}

bool Node::supports_sessions() const {
  const store::Store* const store = store_if_open();
  return store != nullptr && store->supports_sessions();
}

bool Node::has_row_locks() const {
  const store::Store* const store = store_if_open();
  return store != nullptr && store->has_row_locks();
}

// A session calls this only for a user who lacks `query`, so without grants the secret need not be hashed again.
bool Node::may_read(const session::Credentials& user) {
  auth::Authority* const users = door_.authority();
  if (users == nullptr) return true;
  return users->has_had_table_grants() && admitted_caller(*users, user.username, user.password).may(auth::kRead);
}

bool Node::supports_packed_parameters() const {
  const store::Store* const store = store_if_open();
  return store != nullptr && store->has_feature_version(executor::kPackedParameters);
}

bool Node::enforces_foreign_keys() const {
  const store::Store* const store = store_if_open();
  return store != nullptr && store->foreign_keys();
}

bool Node::on_net_thread(unsigned thread, std::function<void()> work) const {
  if (net_poster_) net_poster_(thread, std::move(work));
  return net_poster_ != nullptr;
}

routing::Cluster Node::cluster_for_routing() const {
  using Leader = routing::Cluster::Leader;
  const Leader leader = membership_.leads() ? Leader::Self : membership_.has_leader() ? Leader::Other : Leader::Unknown;
  return {.now = clock_.now(), .leader = leader, .had_leader_at = had_leader_at_, .stopping = !parking_};
}

void Node::try_later(std::function<void()> work) {
  const std::lock_guard lock(mutex_);
  if (stopping_) return;  // `work` is dropped after the lock
  waiting_for_leader_.push_back(std::move(work));
  loop_.wake_within(routing::kPause);
}

void Node::park(std::function<void()> retry) {
  if (parking_ && (membership_.has_leader() || had_leader_within(routing::kWaitMax))) try_later(std::move(retry));
}

void Node::wake() { loop_.wake(); }

// Parked requests are tried every few milliseconds: an election takes that long at least, and no event is missed.
Pause Node::pass() {
  std::vector<std::function<void()>> waiting;
  {
    const std::lock_guard lock(mutex_);
    waiting.swap(waiting_for_leader_);
  }
  Parts* const parts = parts_if_open();
  if (parts != nullptr) parts->foreign_keys.look();  // before what waits for a leader is written
  for (const auto& work : waiting) work();
  if (parts != nullptr) parts->look();
  relay_.tidy();
  evict_spills();
  return kIdlePause;
}

// ---- events of the replica

void Node::send(std::vector<raft::Message>&& messages) {
  std::erase_if(messages, [this](const raft::Message& message) {
    const bool campaigns = message.type == raft::MessageType::RequestPreVote ||
                           message.type == raft::MessageType::RequestVote;
    return campaigns && replica::LogPoint{message.log_term, message.index} < election_floor_;
  });
  for (const raft::Message& message : messages) sent_.count(message);
  transport_.send(std::move(messages));
}

void Node::membership_changed(const replica::MembershipRecord& record, const raft::ConfState& conf) {
  std::vector<std::pair<RaftId, std::string>> peers;
  for (const replica::Member& member : record.members.all())
    if (member.raft_id != identity_.raft_id) peers.emplace_back(member.raft_id, member.raft_addr);
  transport_.set_peer_key(record.secret ? record.secret->peer_key : 0);
  transport_.set_cluster_id(record.cluster_id);
  transport_.set_peers(std::move(peers));
  // First, because a node reports the version in its record as enforced.
  if (auth::Authority* const users = door_.authority(); users != nullptr && record.access.version != 0)
    users->replicated().follow(record.access.version, *record.access.value);
  if (!membership_.set(record, conf)) log::warn("store", "this node was removed from the cluster");
  wake();
  if (observer_) observer_();
}

// Only a leadership transfer skips the pre-vote. It leaves only long transactions to replay, which nobody waits for.
void Node::note_election(raft::Role role) {
  store::Store* const store = store_if_open();
  const raft::Role before = std::exchange(role_, role);
  if (role != raft::Role::Candidate || store == nullptr) return;
  const std::optional<SteadyTime> contact = store->replica().leader_contact();
  if (!contact) return;
  store->expect_replayed_rowids();
  if (before != raft::Role::PreCandidate) return;
  const auto silence = std::chrono::ceil<std::chrono::milliseconds>(clock_.now() - *contact);
  store->expect_replay(silence < kTransferTime ? kReplayAfterExit
                                               : std::max(kReplayAfterExit, kReplayAfterContact - silence));
}

void Node::role_changed(const raft::Status& status) {
  note_election(status.role);
  // First, so that a request which finds no leader also finds the reason.
  if (membership_.has_leader()) had_leader_at_ = clock_.now();
  const std::optional<cluster::Membership::LeaderChange> change = membership_.set_leader(status.leader);
  if (!change) return;
  if (store::Store* const store = store_if_open(); store != nullptr && status.leader != identity_.raft_id)
    store->transactions().leadership_ended();
  wake();
  if (observer_) observer_();
  metrics_.counter("store", "leader_changes_observed").add();
  if (status.leader == identity_.raft_id)
    log::info(log::Event::BecameLeader, "store",
              "this node (ID=" + identity_.node_id + ", addr=" + identity_.raft_addr + ") is now Leader");
  else if (change->now)
    log::info("store", "node " + change->now->node_id + " at " + change->now->raft_addr + " is now Leader");
  else if (status.leader)
    log::info("store", "found the Leader, waiting for the cluster membership from it");
  else
    log::info("store", "Leader is now unknown");
  // Whoever waits for the old leader would wait in vain, or for an answer that no longer counts.
  if (!change->before || change->before->raft_id == identity_.raft_id) return;
  const store::Store* const store = store_if_open();
  const std::optional<SteadyTime> contact = store != nullptr ? store->replica().leader_contact() : std::nullopt;
  const bool transferred = contact && clock_.now() - *contact < kTransferTime && !status.leader &&
                           !transport_.heard_at(change->before->raft_id).empty();
  using When = transport::Transport::When;
  transport_.cancel_calls(change->before->raft_addr, transferred ? When::IfSilent : When::Now);
}

void Node::state_wanted(Index) {
  if (Parts* const parts = parts_if_open()) parts->images->state_wanted();
}

// ---- what other nodes send

transport::Transport::Handlers Node::handlers() {
  return {
      .on_messages = [this](std::vector<raft::Message>&& messages) { receive(std::move(messages)); },
      .on_peer_dead =
          [this](RaftId peer) {
            if (store::Store* store = store_if_open()) store->replica().peer_dead(peer);
          },
      .on_unreachable =
          [this](RaftId peer) {
            store::Store* store = store_if_open();
            if (store == nullptr) return;
            if (store->is_leader()) metrics_.counter("store", "failed_heartbeat_observed").add();
            store->replica().unreachable(peer);
          },
      .on_call = [this](CallType type, const std::string& payload,
                        cluster::PeerDoor::Responder responder) { door_.receive(type, payload, std::move(responder)); },
  };
}

void Node::receive(std::vector<raft::Message>&& messages) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return;
  // The image of a snapshot travels apart: Raft sees the message when it is here.
  const auto has_image = [](const raft::Message& message) {
    return message.type == raft::MessageType::Snapshot && message.snapshot;
  };
  if (std::ranges::any_of(messages, has_image)) {
    const auto rest = std::stable_partition(messages.begin(), messages.end(), std::not_fn(has_image));
    for (auto message = rest; message != messages.end(); ++message) parts->images->receive(std::move(*message));
    messages.erase(rest, messages.end());
  }
  if (!messages.empty()) parts->store.replica().step(std::move(messages));
}

// ---- operations of clients

// Queued writes are also accepted in the moment between two leaders.
bool Node::has_leader() const {
  return store_if_open() != nullptr && (membership_.has_leader() || had_leader_within(kTransferTime));
}

void Node::nodes(const http::NodesQuery& query, http::ReplyFn reply) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return reply(cluster::text_reply(503, "store nodes: store not open"));
  parts->probe.nodes(query, std::move(reply));
}

void Node::leader(bool pretty, std::chrono::nanoseconds timeout, http::ReplyFn reply) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return reply(cluster::text_reply(503, "leader not found"));
  parts->probe.leader(pretty, timeout, std::move(reply));
}

void Node::step_down(std::string node_id, bool wait, const session::Routing& routing, http::ReplyFn reply) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return reply(cluster::text_reply(503, "stepdown: store not open"));
  parts->operations.step_down(node_id, wait, routing, std::move(reply));
}

void Node::await_transactions(SteadyTime opened_by, SteadyTime deadline,
                              transaction::Transactions::Leftovers leftovers) {
  if (Parts* const parts = parts_if_open()) parts->draining.await(opened_by, deadline, leftovers);
}

void Node::hurry_backlog() {
  if (const Parts* const parts = parts_if_open()) parts->operations.hurry_backlog();
}

void Node::await_backlog(SteadyTime deadline) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return;
  auto done = std::make_shared<std::promise<void>>();
  const std::future<void> ended = done->get_future();
  parts->operations.after_backlog(cluster::Handover::Leadership, deadline,
                                  [done = std::move(done)] { done->set_value(); });
  ended.wait();  // also ends if the callback is dropped
}

void Node::remove_node(std::string node_id, const session::Routing& routing, http::ReplyFn reply) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return reply(cluster::text_reply(500, "store not open"));
  parts->operations.remove(node_id, routing, std::move(reply));
}

void Node::snapshot(std::uint64_t trailing, http::ReplyFn reply) {
  store::Store* const store = store_if_open();
  if (store == nullptr) return reply(cluster::text_reply(503, "store not open"));
  store->keeper().snapshot(trailing, [reply = std::move(reply)](const Result<bool>& result) {
    if (!result) return reply(cluster::text_reply(500, result.error().text()));
    reply(cluster::empty_reply(*result ? 200 : 204));
  });
}

void Node::reap(http::ReplyFn reply) {
  store::Store* const store = store_if_open();
  if (store == nullptr) return reply(cluster::text_reply(503, "store not open"));
  store->begin_checkpoint();
  reply({.body = "{\"snapshots_reaped\":0,\"wals_checkpointed\":0}\n"});
}

void Node::set_disk_failure(std::string why) {
  const std::lock_guard lock(mutex_);
  disk_failure_ = std::move(why);
}

void Node::set_recovery_obstacle(std::string why) {
  const std::lock_guard lock(mutex_);
  recovery_obstacle_ = std::move(why);
}

// What fails before the leader is asked.
std::optional<Obstacle> Node::obstacle() const {
  const auto [disk_failure, recovery] = [this] {
    const std::lock_guard lock(mutex_);
    return std::pair(disk_failure_, recovery_obstacle_);
  }();
  if (leaving_) return Obstacle{"the node is shutting down"};
  if (!recovery.empty()) return Obstacle{"recovery not complete: " + recovery, "\n[+]leader does not exist"};
  if (!disk_failure.empty()) return Obstacle{"disk not ok: " + disk_failure};
  if (parts_if_open() == nullptr || !membership_.leader()) return missing_leader();
  const std::string why = unready_ ? unready_() : std::string();
  return why.empty() ? std::nullopt : std::optional(Obstacle{why, "\n[+]leader ok"});
}

std::optional<Obstacle> Node::unready() const {
  std::optional<Obstacle> found = obstacle();
  const Parts* const parts = parts_if_open();
  return found || parts == nullptr ? found : parts->readiness.obstacle();
}

bool Node::is_current() const {
  const Parts* const parts = parts_if_open();
  return parts != nullptr && membership_.leader() && !parts->readiness.obstacle();
}

void Node::ready(const http::ReadyQuery& query, http::ReplyFn reply) {
  if (query.stop && stop_check_) return stop_check_(std::move(reply));
  if (query.no_leader) return reply(cluster::text_reply(200, "[+]node ok"));
  if (const std::optional<Obstacle> found = obstacle()) return reply(found->response());
  Parts* const parts = parts_if_open();
  const std::optional<cluster::View::Leader> leader = membership_.leader();
  if (parts == nullptr || !leader) return reply(missing_leader().response());
  parts->readiness.answer(query, *leader, std::move(reply));
}

void Node::backup(const http::BackupQuery& query, const session::Routing& routing,
                  std::function<void(http::BackupReply&&)> done) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return done({.failure = Error{Errc::NotOpen, {}}});
  parts->leader_transfers.backup(query, routing, std::move(done));
}

Result<std::string> Node::leader_url() const {
  if (store_if_open() == nullptr) return fail(Errc::NotOpen);
  const std::optional<cluster::View::Leader> leader = membership_.leader();
  if (!leader) return fail(Errc::LeaderNotFound);
  return leader->self ? std::string() : leader->member.api_url();
}

Result<std::shared_ptr<http::UploadWriter>> Node::begin_upload(const http::UploadOptions& options) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return fail(Errc::NotOpen);
  return parts->transfers.begin_upload(options);
}

Result<> Node::may_boot() const {
  if (store_if_open() == nullptr) return fail(Errc::NotOpen);
  if (!membership_.leads()) return fail(Errc::BadRequest, "not leader");
  if (membership_.members().size() != 1) return fail(Errc::BadRequest, "not single-node");
  return {};
}

void Node::attach(replica::Attachments next, replica::ConfDone done) {
  store::Store* const store = store_if_open();
  if (store == nullptr) return done(fail_without_effect(Errc::NotOpen));
  // An earlier release stops at a larger membership change.
  constexpr std::size_t kContextMaxOfRelease5 = 64U << 10;
  if (!store->has_feature_version(executor::kLargeAttachments) &&
      replica::attachment_context(view().self(), view().cluster_id(), next).size() > kContextMaxOfRelease5)
    return done(store->applied() <= Index{1}
                    ? fail_without_effect(Errc::Busy, "the node does not know the feature version yet; retry")
                    : fail_without_effect(Errc::AlreadyExists,
                                          "the users and the list of databases cannot exceed 64 KiB until all nodes "
                                          "have been upgraded; finish the upgrade, and retry"));
  store->replica().attach(std::move(next), clock_.now() + cluster::kMembershipTimeout, std::move(done));
}

void Node::load_image(const pb::LoadImage& image, std::uint64_t if_version, const session::Routing& routing,
                      std::function<void(Result<Index> result, std::string served_by)> done) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return done(fail_without_effect(Errc::NotOpen), {});
  pb::LoadImage with_author = image;
  if (auth::Authority* const users = door_.authority())
    set_author(with_author, admitted_caller(*users, routing.credentials.username, routing.credentials.password));
  parts->leader_transfers.load(with_author, if_version, routing, std::move(done));
}

void Node::proof(const http::ProofQuery& query, const session::Routing& routing, http::ReplyFn reply) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return reply(cluster::text_reply(503, Error{Errc::NotOpen, {}}.text()));
  parts->proof.answer(query, routing, std::move(reply));
}

}  // namespace rq::database
