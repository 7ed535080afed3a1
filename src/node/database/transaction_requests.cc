#include "database/transaction_requests.h"

#include <algorithm>
#include <utility>

#include "auth/revocation.h"
#include "cluster/peer_call.h"
#include "command/counters.h"
#include "command/outcome.h"
#include "database/forwarding.h"
#include "database/sql_permission.h"
#include "database/sql_response.h"
#include "session/resend.h"
#include "transaction/transactions.h"

namespace rq::database {
namespace {

using command::Transaction;
using transaction::TransactionCall;
using transport::CallType;
using Opens = TransactionCall::Opens;

constexpr int kReopensMax = 3;

constexpr std::string_view kNotYet =
    "interactive transactions are not supported until all nodes have been upgraded; the request was not executed";
constexpr std::string_view kNoTicket =
    "tx must be begin, deferred, immediate, exclusive, concurrent, readonly or a transaction ID";
constexpr std::string_view kOnlyReads =
    "tx=immediate takes the write lock; open the transaction on /db/execute or /db/request";
constexpr std::string_view kNobodyKnows = "a response of the transaction was lost between nodes; retry the transaction";

std::optional<Opens> opens_of(std::string_view word) {
  if (word == Transaction::kBegin || word == Transaction::kDeferred) return Opens::Deferred;
  if (word == Transaction::kImmediate || word == Transaction::kExclusive) return Opens::Immediate;
  if (word == Transaction::kReadOnly) return Opens::ReadOnly;
  if (word == Transaction::kConcurrent) return Opens::Concurrent;
  return std::nullopt;
}

// A session knows whether its client can have sent the request before. Any other client can have.
bool may_have_ended_before(const session::SqlCall& call) {
  if (call.open || call.request.has_session() || opens_of(call.transaction.ticket)) return call.open;
  const session::Nesting begun(std::vector<std::string>{});
  return std::ranges::any_of(call.request.statements(), [&begun](const pb::Statement& one) {
    return session::may_end_transaction(session::split(one.sql()), &begun);
  });
}

}  // namespace

void TransactionRequests::refuse(session::SqlCall& call, Error why) {
  why.effect = may_have_ended_before(call) ? WriteEffect::Unknown : WriteEffect::None;
  call.finish({.failure = std::move(why)});
}

// ---- at the leader, for another node

class TransactionRequests::Served final : public TransactionCall {
 public:
  Served(Requester requester, bool knows_conflict)
      : requester_(std::move(requester)), knows_conflict_(knows_conflict) {}

  void finished(Result<command::Outcome>&& result) override {
    if (!result && result.error().code == Errc::TransactionConflict && !knows_conflict_)
      result.error().code = Errc::TransactionLost;
    if (!result) return requester_.responder->reply(fail(result.error()));
    pb::TransactionResponse response;
    response.set_open(open);
    response.set_raft_index(result->raft_index);
    command::put(counters, *response.mutable_counters());
    send_outcome(requester_, request, *std::move(result), std::move(response));
  }
  bool canceled() const override { return requester_.responder->canceled(); }

 private:
  const Requester requester_;
  const bool knows_conflict_;
};

TransactionRequests::TransactionRequests(const cluster::View& view, store::Store& store,
                                         transport::Transport& transport, cluster::PeerDoor& door, ResultRelay& relay,
                                         const Clock& clock, Metrics& metrics, cluster::LeaderCall::TryLater try_later)
    : view_(view), authority_(door.authority()), store_(store), transport_(transport), relay_(relay), clock_(clock),
      metrics_(metrics), try_later_(std::move(try_later)) {
  door.add<pb::TransactionRequest>(
      {.type = CallType::Transaction,
       .counter = nullptr,
       .may = [](const auth::Caller& caller,
                 const pb::TransactionRequest& message) { return may_run(caller, message.request().kind()); },
       .serve = [this](pb::TransactionRequest& message,
                       cluster::PeerDoor::Responder responder) { serve(message, std::move(responder)); }});
}

std::function<bool()> TransactionRequests::revocation_check(const std::string& username, const std::string& password,
                                                            pb::Request::Kind kind) const {
  if (authority_ == nullptr) return nullptr;
  return auth::revocation_check(*authority_, username, password,
                                [kind](const auth::Caller& caller) { return may_run(caller, kind); });
}

void TransactionRequests::serve(pb::TransactionRequest& message, cluster::PeerDoor::Responder responder) {
  const std::optional<command::Ticket> ticket = command::Ticket::parse(message.ticket());
  if (!ticket || message.opens() > static_cast<std::uint32_t>(Opens::ReadOnly))
    return responder->reply(fail(Errc::BadRequest, "malformed RPC request"));
  if (const Result<> room = reserve_for(message.request(), *responder); !room)
    return responder->reply(fail(room.error()));
  auto call = std::make_shared<Served>(Requester{std::move(responder), message.fetches() ? &relay_ : nullptr},
                                       message.knows_conflict());
  call->request.Swap(message.mutable_request());
  call->ticket = *ticket;
  call->opens = message.concurrent() ? Opens::Concurrent : static_cast<Opens>(message.opens());
  call->asks = message.asks();
  call->via = RaftId{message.via()};
  call->relay = RaftId{message.relay()};
  call->user = message.credentials().username();
  call->revoked = revocation_check(call->user, message.credentials().password(), call->request.kind());
  call->begun = clock_.now();
  call->leadership_timeout = std::chrono::nanoseconds(message.linearizable_timeout_ns());
  call->counters = command::counters_in(message.counters());
  store_.transactions().run(std::move(call));
}

// ---- where the client is

// One request of a client until it is answered: tried here or at the leader, as often as it takes.
class TransactionRequests::Attempt : public std::enable_shared_from_this<Attempt> {
 public:
  Attempt(TransactionRequests& all, std::shared_ptr<session::SqlCall> call, command::Ticket ticket, Opens opens,
          const NetPoster& net_poster)
      : all_(all), net_poster_(net_poster), call_(std::move(call)), ticket_(std::move(ticket)), opens_(opens),
        begun_(all.clock_.now()),
        until_(begun_ + std::min<std::chrono::nanoseconds>(kParkMax, call_->routing.timeout)), asks_(call_->asks) {}
  ~Attempt() {
    if (call_) give_up({Errc::NotOpen, {}});  // the node is being stopped
  }

  void run();

 private:
  class Here;

  void forward();
  void answered(Result<std::string>&& response, const std::string& leader_addr);
  void done(session::SqlReply&& reply, bool open, std::uint64_t raft_index);
  void failed(const Error& error);
  void ended(const Error& how);
  bool may_reopen(const Error& how) const;
  void run_later();
  void extend_wait();
  void give_up(const Error& last);
  void tell(session::SqlReply&& reply) { std::exchange(call_, nullptr)->done(std::move(reply)); }
  void abandon();

  TransactionRequests& all_;
  const NetPoster& net_poster_;
  std::shared_ptr<session::SqlCall> call_;  // null: answered
  command::Ticket ticket_;
  const Opens opens_;
  const SteadyTime begun_;
  SteadyTime until_;           // then it is given up
  int reopened_ = 0;
  bool on_net_thread_ = true;  // at first
  bool asks_;                  // an answer was lost: what became of the transaction is all that is of interest
};

class TransactionRequests::Attempt::Here final : public TransactionCall {
 public:
  explicit Here(std::shared_ptr<Attempt> attempt) : attempt_(std::move(attempt)), client_(attempt_->call_) {
    request.Swap(&client_->request);
    ticket = attempt_->ticket_;
    opens = attempt_->opens_;
    asks = attempt_->asks_;
    via = attempt_->all_.view_.self().raft_id;
    relay = client_->routing.relay;
    user = client_->routing.credentials.username;
    revoked = attempt_->all_.revocation_check(user, client_->routing.credentials.password, request.kind());
    begun = attempt_->begun_;
    leadership_timeout = client_->linearizable_timeout;
    counters = client_->transaction.counters;
  }
  void finished(Result<command::Outcome>&& result) override {
    client_->request.Swap(&request);
    if (!result) return attempt_->failed(result.error());
    session::SqlReply reply = session::reply_with(*std::move(result), attempt_->all_.view_.self().api_addr);
    reply.transaction.counters = counters;
    const std::uint64_t index = reply.outcome.raft_index;
    attempt_->done(std::move(reply), open, index);
  }
  bool canceled() const override { return client_->canceled(); }
  bool on_net_thread(std::function<void()> work) override {
    if (!attempt_->net_poster_) return false;
    attempt_->net_poster_(client_->net_thread, std::move(work));
    return true;
  }

 private:
  const std::shared_ptr<Attempt> attempt_;
  const std::shared_ptr<session::SqlCall> client_;
};

void TransactionRequests::Attempt::run() {
  auto call = std::make_shared<Here>(shared_from_this());
  call->reads_here = std::exchange(on_net_thread_, false);
  all_.store_.transactions().run(std::move(call));
}

void TransactionRequests::Attempt::forward() {
  const std::optional<cluster::View::Leader> leader = all_.view_.leader();
  if (!leader || leader->self) return failed(without_effect(Errc::LeaderNotFound));  // it may be this node soon
  if (call_->routing.redirect)
    return tell({.failure = without_effect(Errc::NotLeader), .redirect_to = leader->member.api_url()});
  pb::TransactionRequest message;
  message.mutable_request()->Swap(&call_->request);
  cluster::fill(*message.mutable_credentials(), call_->routing.credentials);
  message.set_ticket(ticket_.text());
  message.set_concurrent(opens_ == Opens::Concurrent);
  message.set_opens(static_cast<std::uint32_t>(message.concurrent() ? Opens::Deferred : opens_));
  message.set_knows_conflict(true);
  message.set_asks(asks_);
  message.set_via(all_.view_.self().raft_id.value);
  message.set_relay(call_->routing.relay.value);
  message.set_fetches(true);
  message.set_linearizable_timeout_ns(call_->linearizable_timeout.count());
  command::put(call_->transaction.counters, *message.mutable_counters());
  std::string payload = message.SerializeAsString();
  message.mutable_request()->Swap(&call_->request);
  all_.metrics_.counter("proxy", "remote_requests").add();
  const std::string& addr = leader->member.raft_addr;
  transport::Patience patience{.deadline = all_.clock_.now() + call_->routing.timeout, .canceled = {}};
  if (!asks_) patience.canceled = [client = call_] { return client->canceled(); };  // that is to be known in any case
  all_.transport_.call(
      addr, CallType::Transaction, std::move(payload), std::move(patience),
      [self = shared_from_this(), addr](Result<std::string> response) { self->answered(std::move(response), addr); });
}

void TransactionRequests::Attempt::answered(Result<std::string>&& response, const std::string& leader_addr) {
  if (!response) return failed(response.error());
  pb::TransactionResponse message;
  session::SqlReply reply;
  if (!take_outcome(*response, message, reply)) return failed({Errc::Internal, "malformed response from the leader"});
  if (!message.top_level_error()) reply.served_by = leader_addr;
  reply.transaction.counters = command::counters_in(message.counters());
  auto deliver = [self = shared_from_this(), open = message.open(),
                  index = message.raft_index()](session::SqlReply&& complete) {
    if (open && self->call_->canceled()) self->abandon();
    self->done(std::move(complete), open, index);
  };
  if (!message.outcome().has_held()) return deliver(std::move(reply));
  all_.relay_.fetch(
      leader_addr, message.outcome().held(), [client = call_] { return client->canceled(); },
      [deliver, reply = std::move(reply)](Result<Rope> results) mutable {
        put_fetched(std::move(results), reply.outcome);
        deliver(std::move(reply));
      });
}

// Nobody will ever use it again.
void TransactionRequests::Attempt::abandon() {
  const std::optional<cluster::View::Leader> leader = all_.view_.leader();
  if (!leader || leader->self) return;
  pb::TransactionRequest message;
  message.mutable_request()->set_kind(call_->request.kind());
  message.mutable_request()->add_statements()->set_sql("ROLLBACK");
  cluster::fill(*message.mutable_credentials(), call_->routing.credentials);
  message.set_ticket(ticket_.text());
  all_.transport_.call(leader->member.raft_addr, CallType::Transaction, message.SerializeAsString(),
                       all_.clock_.now() + std::chrono::seconds(1), [](const Result<std::string>&) {});
}

void TransactionRequests::Attempt::done(session::SqlReply&& reply, bool open, std::uint64_t raft_index) {
  if (open) reply.transaction.ticket = ticket_.text();
  // It was committed; what else the request answered is lost.
  if (asks_ && !transaction::is_commit(call_->request))
    return ended({Errc::TransactionLost,
                  "done at index " + std::to_string(raft_index) + "; the answer was lost on its way",
                  WriteEffect::Committed});
  tell(std::move(reply));
}

// The client has seen nothing of a transaction that this request opens, so another one can take its place.
bool TransactionRequests::Attempt::may_reopen(const Error& how) const {
  return opens_ != Opens::None && how.effect == WriteEffect::None && call_->transaction.secret.empty() &&
         (how.cause == Cause::Failover || how.cause == Cause::Disconnect) && reopened_ < kReopensMax &&
         !call_->canceled();
}

void TransactionRequests::Attempt::run_later() {
  all_.try_later_([self = shared_from_this()] { self->run(); });
}

void TransactionRequests::Attempt::extend_wait() {
  until_ = std::max(until_, all_.clock_.now() + std::min<std::chrono::nanoseconds>(kParkMax, call_->routing.timeout));
}

// Clients take a failure of their COMMIT for a rollback, so one that has happened is not reported as one.
void TransactionRequests::Attempt::ended(const Error& how) {
  if (may_reopen(how)) {
    ++reopened_;
    ticket_ = command::Ticket::make(all_.rng_, all_.store_.applied());
    asks_ = false;
    extend_wait();
    return run_later();
  }
  if (how.effect != WriteEffect::Committed || !transaction::has_commit(call_->request)) return tell({.failure = how});
  tell({.outcome = {.error = how.detail, .error_effect = WriteEffect::Committed}});
}

void TransactionRequests::Attempt::failed(const Error& error) {
  if (error.code == Errc::NotLeader && !all_.view_.leads() && all_.view_.leader()) return forward();
  if (command::ends_transaction(error.code)) return ended(error);
  const SteadyTime now = all_.clock_.now();
  const bool drains = error.code == Errc::TransferInProgress && now < begun_ + call_->routing.timeout;
  const bool in_doubt = error.effect != WriteEffect::None && !std::exchange(asks_, true);
  if (drains || in_doubt) extend_wait();
  const bool restarts = error.code == Errc::NotOpen && !all_.view_.leads();
  const bool unsent = error.code == Errc::Canceled;  // the leader changed while this node was connecting to it
  if (now < until_ && (asks_ || restarts || unsent || awaits_leader(error.code))) return run_later();
  give_up(told_after_waiting(error));
}

// No leader has said what became of the transaction.
void TransactionRequests::Attempt::give_up(const Error& last) {
  if (!asks_) return refuse(*std::exchange(call_, nullptr), last);
  const bool may_have_committed = transaction::has_commit(call_->request) || may_have_ended_before(*call_);
  tell({.failure = may_have_committed ? Error{Errc::LeadershipLost, {}}
                                      : command::rolled_back(Cause::Disconnect, std::string(kNobodyKnows))});
}

void TransactionRequests::run(std::shared_ptr<session::SqlCall> call, const NetPoster& net_poster) {
  if (!store_.does_transactions()) return refuse(*call, {Errc::Unsupported, std::string(kNotYet)});
  const std::string& text = call->transaction.ticket;
  const std::optional<Opens> opens = opens_of(text);
  if (opens == Opens::Immediate && call->request.kind() == pb::Request::QUERY)
    return refuse(*call, {Errc::BadRequest, std::string(kOnlyReads)});
  std::optional<command::Ticket> ticket = opens ? command::Ticket::make(rng_, store_.applied())
                                                : command::Ticket::parse(text);
  if (!ticket) return call->finish({.failure = without_effect(Errc::BadRequest, std::string(kNoTicket))});
  if (opens && !call->transaction.secret.empty()) ticket->secret = call->transaction.secret;
  std::make_shared<Attempt>(*this, std::move(call), *std::move(ticket), opens.value_or(Opens::None), net_poster)->run();
}

}  // namespace rq::database
