#include "database/node.h"

#include <algorithm>
#include <future>

#include "base/log.h"
#include "base/log_event.h"
#include "base/spill.h"
#include "cluster/peer_call.h"
#include "cluster/replies.h"
#include "database/forwarding.h"
#include "database/parts.h"
#include "database/sql_permission.h"
#include "database/sql_response.h"
#include "session/resend.h"
#include "transaction/transactions.h"

namespace rq::database {
namespace {

constexpr auto kIdlePause = std::chrono::milliseconds(500);
using transport::CallType;

constexpr std::string_view kNotYetOnce =
    "Idempotency-Key is not supported until all nodes have been upgraded; the request was not executed";
constexpr auto kTransferTime = std::chrono::milliseconds(500);  // of leadership; also more than a heartbeat interval
// Drivers notice at once that a node has exited, but need 1.5 s to give up on a silent one.
constexpr auto kReplayAfterExit = std::chrono::milliseconds(500), kReplayAfterSilence = std::chrono::milliseconds(1200);
constexpr auto kAnswerTime = std::chrono::milliseconds(500);

replica::Member member_of(const Identity& identity) {
  return {.raft_id = identity.raft_id,
          .node_id = identity.node_id,
          .raft_addr = identity.raft_addr,
          .api_addr = identity.api_addr,
          .https = identity.https,
          .read_replica = identity.read_replica};
}

std::string_view peer_counter(const pb::SqlRequest& message) {
  if (message.request().load()) return "num_load_req";
  switch (message.request().kind()) {
    case pb::Request::EXECUTE:
      return "num_execute_req";
    case pb::Request::QUERY:
      return "num_query_req";
    default:
      return "num_request_req";
  }
}

bool may_send(const auth::Caller& caller, const pb::SqlRequest& message) {
  if (message.request().load()) return caller.may("load");
  return may_run(caller, message.request().kind());
}

std::string_view remote_counter(const pb::Request& request, bool failed) {
  if (request.load() && !failed) return "remote_loads";
  switch (request.kind()) {
    case pb::Request::EXECUTE:
      return failed ? "remote_executions_failed" : "remote_executions";
    case pb::Request::QUERY:
      return failed ? "remote_queries_failed" : "remote_queries";
    default:
      return failed ? "remote_requests_failed" : "remote_requests";
  }
}

std::string_view refused_text(const pb::Request& request) {
  if (request.load()) return "remote load not authorized";
  switch (request.kind()) {
    case pb::Request::EXECUTE:
      return "remote Execute not authorized";
    case pb::Request::QUERY:
      return "remote query not authorized";
    default:
      return "remote Request not authorized";
  }
}

void fail_call(session::SqlCall& call, Error error) {
  if (!leaves_doubt(error, call.request)) error.effect = WriteEffect::None;
  if (call.open) error = {Errc::LeadershipLost, {}};
  call.finish({.failure = std::move(error)});
}

}  // namespace

// A client's request while it runs in the store of this node.
class Node::LocalJob final : public store::SqlJob {
 public:
  LocalJob(Node& node, std::shared_ptr<session::SqlCall> call, SteadyTime parked_until)
      : node_(node), call_(std::move(call)), parked_until_(parked_until) {
    request.Swap(&call_->request);
    freshness = call_->freshness.bound;
    freshness_strict = call_->freshness.strict;
    linearizable_timeout = call_->linearizable_timeout;
    min_index = call_->min_index;
    min_index_timeout = call_->routing.timeout;
    net_thread = static_cast<int>(call_->net_thread);
    begun = node.clock_.now();
    user = call_->routing.credentials.username;
  }

  void finished(Result<command::Outcome>&& result) override {
    call_->request.Swap(&request);
    if (result) return call_->finish(session::reply_with(*std::move(result), node_.identity_.api_addr));
    // The store can find no leader a moment before the membership hears of that.
    const bool had_leader = node_.membership_.has_leader() || node_.had_leader_within(kParkMax);
    NextStep next = after_local_failure(result.error(), call_->request,
                                        parked_until_ != SteadyTime::max() || had_leader);
    switch (next.what) {
      case NextStep::What::Forward:
        if (needs_leader && facts == 0 && parked_until_ == SteadyTime::max() && node_.read_as_follower(call_)) return;
        return node_.forward(call_, parked_until_);
      case NextStep::What::Park:
        return node_.park(call_, parked_until_, std::move(next.error));
      case NextStep::What::Tell:
        return fail_call(*call_, std::move(next.error));
    }
  }
  bool canceled() const override { return call_->canceled(); }
  bool on_net_thread(std::function<void()> work) override {
    return node_.on_net_thread(call_->net_thread, std::move(work));
  }

 private:
  Node& node_;
  const std::shared_ptr<session::SqlCall> call_;
  const SteadyTime parked_until_;
};

// A request that a peer forwarded to us.
class Node::PeerJob final : public store::SqlJob {
 public:
  PeerJob(const Node& node, Requester requester) : node_(node), requester_(std::move(requester)) {}

  void finished(Result<command::Outcome>&& result) override {
    // The shutdown may have interrupted it, and the next leader can run it again.
    if (node_.leaving_ && result && result->failed != 0 && node_.membership_.has_leader() &&
        !node_.membership_.leads() && session::resend_of(request) == session::Resend::Read)
      result = fail_without_effect(Errc::NotLeader);
    if (!result) return requester_.responder->reply(fail(result.error()));
    send_outcome(requester_, request, *std::move(result), pb::SqlResponse());
  }
  bool canceled() const override { return requester_.responder->canceled(); }

 private:
  const Node& node_;
  const Requester requester_;
};

Node::Node(Identity identity, transport::Transport& transport, auth::Authority* authority, Clock& clock,
           Metrics& metrics)
    : identity_(std::move(identity)), transport_(transport), clock_(clock), metrics_(metrics),
      membership_(member_of(identity_), clock), door_(membership_, authority, metrics),
      founding_calls_(door_, membership_), relay_(transport, door_, clock) {
  loop_.wake_within(kIdlePause);
}

Node::~Node() { close(); }

void Node::open(store::Store& store, const NodeOptions& options) {
  const FollowerReads::Node for_reads{.forward = [this](const auto& call) { forward(call, SteadyTime::max()); },
                                      .on_net_thread = std::bind_front(&Node::on_net_thread, this)};
  parts_ = std::make_unique<Parts>(PartsContext{.membership = membership_,
                                                .store = store,
                                                .transport = transport_,
                                                .door = door_,
                                                .relay = relay_,
                                                .clock = clock_,
                                                .metrics = metrics_,
                                                .version = identity_.version,
                                                .try_later = [this](auto work) { try_later(std::move(work)); },
                                                .for_reads = for_reads},
                                   options);
  add_sql_calls(store);
  unready_ = options.unready;
  if (membership_.members().size() > 1) had_leader_at_ = clock_.now();
  open_.store(parts_.get(), std::memory_order_release);
  door_.open();
  wake();
}

void Node::stop_parking() {
  std::vector<Parked> parked;
  {
    const std::lock_guard lock(mutex_);
    parking_ = false;
    parked.swap(parked_);
  }
  for (Parked& one : parked) fail_call(*one.call, without_effect(Errc::LeaderNotFound));
}

void Node::close() {
  std::vector<Parked> parked;
  std::vector<std::function<void()>> retries;  // dropping one responds to its caller, which must still exist then
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    parked.swap(parked_);
    retries.swap(waiting_for_leader_);
  }
  loop_.request_stop();
  membership_.close();
  for (Parked& one : parked) fail_call(*one.call, without_effect(Errc::NotOpen));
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
  if (call->transaction.ticket.empty()) return dispatch(call, SteadyTime::max());
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return TransactionRequests::refuse(*call, {Errc::NotOpen, {}});
  parts->transactions.run(std::move(call), net_poster_);
}

bool Node::supports_sessions() const {
  const store::Store* const store = store_if_open();
  return store != nullptr && store->supports_sessions();
}

bool Node::supports_packed_parameters() const {
  const store::Store* const store = store_if_open();
  return store != nullptr && store->supports_packed_parameters();
}

void Node::dispatch(const std::shared_ptr<session::SqlCall>& call, SteadyTime parked_until) {
  store::Store* const store = store_if_open();
  if (store == nullptr) return fail_call(*call, without_effect(Errc::NotOpen));
  if (call->request.has_once() && !store->does_once()) {
    if (call->request.once().batch() == 0)
      return fail_call(*call, without_effect(Errc::Busy, std::string(kNotYetOnce)));
    call->request.clear_once();
  }
  store->run(std::make_shared<LocalJob>(*this, call, parked_until));
}

bool Node::on_net_thread(unsigned thread, std::function<void()> work) const {
  if (net_poster_) net_poster_(thread, std::move(work));
  return net_poster_ != nullptr;
}

bool Node::read_as_follower(const std::shared_ptr<session::SqlCall>& call) {
  Parts* const parts = parts_if_open();
  return parts != nullptr && !leaving_ && parts->follower_reads.try_read(call);
}

void Node::add_sql_calls(store::Store& store) {
  door_.add<pb::SqlRequest>({.type = CallType::Sql,
                             .counter = peer_counter,
                             .may = may_send,
                             .serve = [this, &store](pb::SqlRequest& message, cluster::PeerDoor::Responder responder) {
                               if (const Result<> room = reserve_for(message.request(), *responder); !room)
                                 return responder->reply(fail(room.error()));
                               auto job = std::make_shared<PeerJob>(
                                   *this,
                                   Requester{std::move(responder), message.fetches() ? &relay_ : nullptr});
                               job->request.Swap(message.mutable_request());
                               job->linearizable_timeout = std::chrono::nanoseconds(message.linearizable_timeout_ns());
                               job->min_index = Index{message.min_index()};
                               job->min_index_timeout = std::chrono::nanoseconds(message.min_index_timeout_ns());
                               job->begun = clock_.now();
                               job->user = message.credentials().username();
                               job->term = Term{message.term()};
                               store.run(job);
                             }});
}

void Node::forward(const std::shared_ptr<session::SqlCall>& call, SteadyTime parked_until) {
  const std::optional<cluster::View::Leader> leader = membership_.leader();
  if (!leader) {
    const Error error = without_effect(Errc::LeaderNotFound);
    if (parked_until == SteadyTime::max() && !had_leader_within(kParkMax)) return fail_call(*call, error);
    return park(call, parked_until, error);
  }
  if (leader->self)  // just became it: once more, here
    return park(call, parked_until, without_effect(Errc::NotLeader));
  if (call->routing.redirect)
    return call->finish({.failure = without_effect(Errc::NotLeader), .redirect_to = leader->member.api_url()});
  SteadyTime deadline = clock_.now() + call->routing.timeout;
  pb::SqlRequest message;
  message.mutable_request()->Swap(&call->request);
  cluster::fill(*message.mutable_credentials(), call->routing.credentials);
  message.set_linearizable_timeout_ns(call->linearizable_timeout.count());
  message.set_fetches(true);
  Parts* const parts = parts_if_open();
  const auto watch = parts != nullptr ? parts->lost_responses.watch(message.request()) : nullptr;
  if (watch) {
    message.mutable_request()->set_tag(watch->tag());
    message.set_term(watch->term().value);
  }
  if (call->min_index) {
    message.set_min_index(call->min_index.value);
    message.set_min_index_timeout_ns(call->routing.timeout.count());
    deadline += kAnswerTime;  // to hear how far the leader is
  }
  std::string payload = message.SerializeAsString();
  message.mutable_request()->Swap(&call->request);
  call->request.clear_tag();
  metrics_.counter("proxy", remote_counter(call->request, false)).add();
  transport_.call(leader->member.raft_addr, CallType::Sql, std::move(payload),
                  {.deadline = deadline, .canceled = [call] { return call->canceled(); }},
                  [this, call, addr = leader->member.raft_addr, parked_until, watch](Result<std::string> response) {
                    if (response) return forwarded(call, addr, parked_until, watch, *response);
                    const auto failed = [=, this] { forwarding_failed(call, parked_until, response.error()); };
                    resolve(call, parked_until, lost_response(response.error(), call->request) ? watch : nullptr,
                            failed);
                  });
}

void Node::forwarded(const std::shared_ptr<session::SqlCall>& call, const std::string& leader_addr,
                     SteadyTime parked_until, const Watch& watch, const std::string& response) {
  pb::SqlResponse message;
  session::SqlReply reply;
  if (!take_outcome(response, message, reply))
    return fail_call(*call, {Errc::Internal, "malformed response from the leader"});
  if (!message.top_level_error()) reply.served_by = leader_addr;
  if (!message.outcome().has_held()) return call->finish(std::move(reply));
  relay_.fetch(leader_addr, message.outcome().held(), [call] { return call->canceled(); },
               [this, call, parked_until, watch, reply = std::move(reply)](Result<Rope> results) mutable {
                 if (!results && !call->canceled() && repeats_after_lost_result(results.error(), call->request))
                   return park(call, parked_until, results.error());
                 const bool lost = !results && (results.error().code == Errc::Unreachable ||
                                                lost_response(results.error(), call->request));
                 put_fetched(std::move(results), reply.outcome);
                 resolve(call, parked_until, lost ? watch : nullptr,
                         [call, reply = std::move(reply)]() mutable { call->finish(std::move(reply)); });
               });
}

void Node::forwarding_failed(const std::shared_ptr<session::SqlCall>& call, SteadyTime parked_until,
                             const Error& error) {
  NextStep next = after_forwarding_failed(error, call->request);
  if (next.what == NextStep::What::Park) return park(call, parked_until, std::move(next.error));
  metrics_.counter("proxy", remote_counter(call->request, true)).add();
  if (next.error.code == Errc::Unauthorized) next.error.detail = refused_text(call->request);
  fail_call(*call, std::move(next.error));
}

// Finishes or retries the call if this node's log tells its outcome.
void Node::resolve(const std::shared_ptr<session::SqlCall>& call, SteadyTime parked_until, const Watch& watch,
                   std::function<void()> otherwise) {
  if (!watch) return otherwise();
  parts_->lost_responses.resolve(watch, call,
                                 [=, this, otherwise = std::move(otherwise)](LostResponses::Verdict verdict) {
                                   if (verdict == LostResponses::Verdict::Unknown) return otherwise();
                                   metrics_.counter("proxy", "outcomes_from_log").add();
                                   if (verdict == LostResponses::Verdict::NeverApplied)
                                     return park(call, parked_until, without_effect(Errc::LeaderNotFound));
                                   call->finish(session::reply_with(watch->take_outcome(), identity_.api_addr));
                                 });
}

void Node::park(const std::shared_ptr<session::SqlCall>& call, SteadyTime until, Error last) {
  const SteadyTime now = clock_.now();
  call->open |= leaves_doubt(last, call->request);
  if (until == SteadyTime::max()) until = now + std::min<std::chrono::nanoseconds>(kParkMax, call->routing.timeout);
  {
    const std::lock_guard lock(mutex_);
    if (!stopping_ && parking_ && now < until) {
      parked_.push_back({call, until, std::move(last)});
      return loop_.wake_within(kParkedPause);
    }
  }
  fail_call(*call, told_after_waiting(std::move(last)));
}

void Node::try_later(std::function<void()> work) {
  const std::lock_guard lock(mutex_);
  if (stopping_) return;  // `work` is dropped after the lock
  waiting_for_leader_.push_back(std::move(work));
  loop_.wake_within(kParkedPause);
}

void Node::wake() { loop_.wake(); }

// Parked requests are tried every few milliseconds: an election takes that long at least, and no event is missed.
Pause Node::pass() {
  std::vector<Parked> parked;
  std::vector<std::function<void()>> waiting;
  {
    const std::lock_guard lock(mutex_);
    parked.swap(parked_);
    waiting.swap(waiting_for_leader_);
  }
  Parts* const parts = parts_if_open();
  if (parts != nullptr) parts->foreign_keys.look();  // before what waits for a leader is written
  for (Parked& one : parked) dispatch(one.call, one.until);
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
  if (!membership_.set(record, conf)) log::warn("store", "this node was removed from the cluster");
  wake();
  if (observer_) observer_();
}

// Only a leadership transfer skips the pre-vote, and it leaves no transaction to replay.
void Node::note_election(raft::Role role) {
  store::Store* const store = store_if_open();
  if (std::exchange(role_, role) != raft::Role::PreCandidate || role != raft::Role::Candidate || store == nullptr)
    return;
  const std::optional<SteadyTime> contact = store->replica().leader_contact();
  if (contact) store->expect_replay(clock_.now() - *contact < kTransferTime ? kReplayAfterExit : kReplayAfterSilence);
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
  if (!transferred) transport_.cancel_calls(change->before->raft_addr);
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
  store->snapshot(trailing, [reply = std::move(reply)](const Result<bool>& result) {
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

void Node::load_image(const pb::LoadImage& image, const session::Routing& routing,
                      std::function<void(Result<Index> result, std::string served_by)> done) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return done(fail_without_effect(Errc::NotOpen), {});
  parts->leader_transfers.load(image, routing, std::move(done));
}

void Node::proof(const http::ProofQuery& query, const session::Routing& routing, http::ReplyFn reply) {
  Parts* const parts = parts_if_open();
  if (parts == nullptr) return reply(cluster::text_reply(503, Error{Errc::NotOpen, {}}.text()));
  parts->proof.answer(query, routing, std::move(reply));
}

}  // namespace rq::database
