#include "database/dispatcher.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/audit_log.h"
#include "cluster/peer_call.h"
#include "command/counters.h"
#include "command/unit.h"
#include "database/forwarded_sql.h"
#include "database/sql_options.h"
#include "database/sql_permission.h"
#include "database/sql_response.h"
#include "session/resend.h"
#include "sql/statement_facts.h"
#include "transaction/transactions.h"

namespace rq::database {
namespace {

using command::Transaction;
using routing::State;
using session::SqlCall;
using session::SqlReply;
using transport::CallType;
using Opens = transaction::TransactionCall::Opens;

constexpr auto kResponseTime = std::chrono::milliseconds(500);  // for a leader that has waited for min_index in vain

constexpr const char* kNoKeysYet =
    "Idempotency-Key is not supported until all nodes have been upgraded; the request was not executed";
constexpr const char* kNoTransactionsYet =
    "interactive transactions are not supported until all nodes have been upgraded; the request was not executed";
constexpr const char* kNoTicket =
    "tx must be begin, deferred, immediate, exclusive, concurrent, readonly or a transaction ID";
constexpr const char* kOnlyReads =
    "tx=immediate takes the write lock; open the transaction on /db/execute or /db/request";

Opens opens_of(const SqlCall& call) {
  const std::string_view word = call.transaction.ticket;
  if (word == Transaction::kBegin || word == Transaction::kDeferred) return Opens::Deferred;
  if (word == Transaction::kImmediate || word == Transaction::kExclusive) return Opens::Immediate;
  if (word == Transaction::kReadOnly) return Opens::ReadOnly;
  return word == Transaction::kConcurrent ? Opens::Concurrent : Opens::None;
}

// A session knows whether its client can have sent the end of the transaction before. With `tx=`, any client can have.
bool ends_plain_transaction(const SqlCall& call) {
  if (call.request.has_session() || !command::Ticket::parse(call.transaction.ticket)) return false;
  const session::Nesting begun(std::vector<std::string>{});
  return std::ranges::any_of(call.request.statements(), [&begun](const pb::Statement& one) {
    return session::may_end_transaction(session::split(one.sql()), &begun);
  });
}

routing::Request describe(const SqlCall& call, bool watched = false) {
  const bool in_transaction = !call.transaction.ticket.empty();
  return {.kind = in_transaction ? routing::Kind::Transaction : session::kind_of(call.request),
          .begun = call.begun,
          .timeout = call.routing.timeout,
          .may_be_resent = call.may_be_resent || call.routing.relayed.resent || ends_plain_transaction(call),
          .client_retries = call.options.numbered,
          .client_gone = call.canceled(),
          .watched = watched,
          .may_commit = in_transaction && transaction::has_commit(call.request),
          .may_reopen = opens_of(call) != Opens::None && call.transaction.secret.empty()};
}

// Clients take a failure of their COMMIT for a rollback, so one that has happened is not reported as a failure.
SqlReply reply_for(const SqlCall& call, const Error& error) {
  if (error.effect != WriteEffect::Committed || !call.ticket || !transaction::has_commit(call.request))
    return {.failure = error};
  return {.outcome = {.error = error.detail, .error_effect = WriteEffect::Committed}};
}

struct RemoteNames {  // as in rqlite v10
  std::string_view counter, failure_counter, unauthorized;
};

RemoteNames remote_names(const SqlCall& call) {
  if (call.request.load()) return {"remote_loads", "remote_executions_failed", "remote load not authorized"};
  if (!call.ticket && call.request.kind() == pb::Request::EXECUTE)
    return {"remote_executions", "remote_executions_failed", "remote Execute not authorized"};
  if (!call.ticket && call.request.kind() == pb::Request::QUERY)
    return {"remote_queries", "remote_queries_failed", "remote query not authorized"};
  return {"remote_requests", "remote_requests_failed", "remote Request not authorized"};
}

// For the activity record. A driver retries by itself, so its refusal costs the driver's pause and is no failure.
// Drivers look for the leader with queries that ask for a redirect.
void count_leader_wait(const Dispatcher::Context& context, const SqlCall& call) {
  constexpr auto kDriverPause = std::chrono::milliseconds(250);
  const Errc code = call.route.error().code;
  const bool has_failed = call.route.state() == State::Failed && (awaits_leader(code) || code == Errc::LeadershipLost);
  if (!has_failed && !call.route.has_waited()) return;
  std::chrono::nanoseconds waited = context.clock.now() - call.begun;
  const routing::Cluster cluster = context.cluster();
  const bool has_backed_off = cluster.leader == routing::Cluster::Leader::Unknown &&
                              cluster.now >= cluster.had_leader_at + (2 * kDriverPause);
  const bool is_driver = call.options.numbered || (call.routing.redirect && call.request.kind() == pb::Request::QUERY);
  if (has_failed && call.options.numbered && has_backed_off) waited += kDriverPause;
  if (has_failed && !is_driver) context.metrics.counter("proxy", "leader_wait_failures").add();
  context.metrics.counter("proxy", "leader_wait_us").add(waited / std::chrono::microseconds(1));
}

}  // namespace

// This class and the next borrow the call's request while the store has it.
class Dispatcher::LocalJob final : public store::SqlJob {
 public:
  LocalJob(Dispatcher& dispatcher, Call call) : dispatcher_(dispatcher), call_(std::move(call)) {
    request.Swap(&call_->request);
    options = call_->options;
    net_thread = static_cast<int>(call_->net_thread);
    begun = call_->route.has_waited() ? dispatcher.context_.clock.now() : call_->begun;
    user = call_->routing.credentials.username;
  }
  [[nodiscard]] std::function<bool()> revocation() const override {
    return revocation_check(dispatcher_.context_.door.authority(), user, call_->routing.credentials.password,
                            request.kind());
  }
  [[nodiscard]] std::chrono::milliseconds time_limit() const override {
    return time_limit_of(dispatcher_.context_.door.authority(), user);
  }
  [[nodiscard]] bool canceled() const override {
    return call_->canceled() || dispatcher_.context_.store.statements().is_interrupted(options.cancel_key);
  }
  bool on_net_thread(std::function<void()> work) override {
    return dispatcher_.context_.on_net_thread(call_->net_thread, std::move(work));
  }

 private:
  void finished(Result<command::Outcome>&& result) override {
    call_->request.Swap(&request);
    if (!result) return dispatcher_.failed(call_, result.error());
    dispatcher_.responded(call_, session::reply_with(*std::move(result), dispatcher_.context_.view.self().api_addr));
  }

  Dispatcher& dispatcher_;
  const Call call_;
};

class Dispatcher::LocalStep final : public transaction::TransactionCall {
 public:
  LocalStep(Dispatcher& dispatcher, Call call) : dispatcher_(dispatcher), call_(std::move(call)) {
    request.Swap(&call_->request);
    options = call_->options;
    ticket = *call_->ticket;
    opens = opens_of(*call_);
    asks = call_->route.in_doubt();
    reads_here = !call_->route.has_waited();
    via = dispatcher.context_.view.self().raft_id;
    relay = call_->routing.relay;
    user = call_->routing.credentials.username;
    revoked = revocation_check(dispatcher.context_.door.authority(), user, call_->routing.credentials.password,
                               request.kind());
    time_limit = time_limit_of(dispatcher.context_.door.authority(), user);
    begun = call_->begun;
    counters = call_->transaction.counters;
  }
  [[nodiscard]] bool canceled() const override {
    return call_->canceled() || dispatcher_.context_.store.statements().is_interrupted(options.cancel_key);
  }
  bool on_net_thread(std::function<void()> work) override {
    return dispatcher_.context_.on_net_thread(call_->net_thread, std::move(work));
  }
  void finished(Result<command::Outcome>&& result) override {
    call_->request.Swap(&request);
    if (!result) return dispatcher_.failed(call_, result.error());
    SqlReply reply = session::reply_with(*std::move(result), dispatcher_.context_.view.self().api_addr);
    reply.transaction.counters = counters;
    if (open) reply.transaction.ticket = ticket.text();
    dispatcher_.responded(call_, std::move(reply));
  }

 private:
  Dispatcher& dispatcher_;
  const Call call_;
};

// Fails its call if the node closes before the next attempt.
class Dispatcher::Waiting {
 public:
  explicit Waiting(Call call) : call_(std::move(call)) {}
  ~Waiting() {
    if (call_) refuse(*call_, {Errc::NotOpen, {}});
  }
  Waiting(const Waiting&) = delete;
  Waiting& operator=(const Waiting&) = delete;
  Call take() { return std::move(call_); }

 private:
  Call call_;
};

Dispatcher::Dispatcher(Context context)
    : context_(std::move(context)), lost_responses_(context_.view, context_.store, context_.transport, context_.door,
                                                    context_.clock, context_.try_later),
      follower_reads_(context_.view, context_.store, context_.transport, context_.door, context_.clock,
                      context_.metrics,
                      {.deliver = std::bind_front(&Dispatcher::responded, this),
                       .decline = [this](const Call& call) { failed(call, without_effect(Errc::NotLeader)); },
                       .on_net_thread = context_.on_net_thread}) {}

void Dispatcher::run(const Call& call) {
  if (const Result<> identified = identify(*call); !identified) return refuse(*call, identified.error());
  const session::Credentials& user = call->routing.credentials;
  apply_credentials(call->request, context_.door.authority(), user.username, user.password);
  if (call->request.has_readable()) call->request.mutable_readable()->set_address(user.address);
  // The leader knows only the author, which has no address because it is stored in the log and the archive.
  if (call->request.has_author() && (sql::examine(call->request) & sql::kSchema) != 0) {
    const log::InScope scope(log_scope_);
    const pb::Author& author = call->request.author();
    log::audit(log::Audited::Change, "sent a schema change", {author.user(), author.token_id(), user.address});
  }
  start(call);
}

void Dispatcher::refuse(SqlCall& call, Error why) {
  call.route.give_up(std::move(why), describe(call));
  call.finish({.failure = call.route.error()});
}

// Gives the request what a leader needs to recognize a second attempt.
Result<> Dispatcher::identify(SqlCall& call) {
  pb::Request& request = call.request;
  const command::RelayedWrite& relayed = call.routing.relayed;
  if (!call.transaction.ticket.empty()) return relayed.resent ? fail(Errc::LeadershipLost) : identify_transaction(call);
  if (request.has_once() && !context_.store.does_once()) {
    if (request.once().batch() == 0) return fail(Errc::Busy, kNoKeysYet);
    request.clear_once();
  }
  if (request.has_once() || request.kind() == pb::Request::QUERY || request.load()) return {};
  if (relayed.id == 0) return relayed.resent ? fail(Errc::LeadershipLost) : Result<>();
  request.set_relay_id(relayed.id);
  request.set_relay_since(relayed.since.value);
  return {};
}

// The client's node makes the ticket, so that it can ask for the outcome even if the first response is lost.
Result<> Dispatcher::identify_transaction(SqlCall& call) {
  if (!context_.store.does_transactions()) return fail(Errc::Unsupported, kNoTransactionsYet);
  const Opens opens = opens_of(call);
  if (opens == Opens::Immediate && call.request.kind() == pb::Request::QUERY) return fail(Errc::BadRequest, kOnlyReads);
  if (opens == Opens::None)
    call.ticket = command::Ticket::parse(call.transaction.ticket);
  else if (call.transaction.secret.empty())
    call.ticket = command::Ticket::make(rng_, context_.store.applied());
  else
    call.ticket = {call.transaction.secret, context_.store.applied()};
  if (!call.ticket) return fail(Errc::BadRequest, kNoTicket);
  if (call.asks) call.route.assume_doubt();
  return {};
}

// ---- the events

void Dispatcher::start(const Call& call) {
  using Triage = store::Store::Triage;
  store::Store& store = context_.store;
  routing::Need need = routing::Need::ThisNode;
  if (!store.is_leader() && store.knows_leader()) {
    const Triage triage = call->ticket ? Triage::ForLeader
                                       : store.triage(call->request, static_cast<int>(call->net_thread));
    if (triage != Triage::Undecided) need = routing::Need::Leader;
    if (triage == Triage::PlainQuery && follower_reads_.accepts(*call)) need = routing::Need::LeadersState;
  }
  call->route.start(need);
  advance(call);
}

void Dispatcher::responded(const Call& call, SqlReply&& reply) {
  using Response = routing::Route::Response;
  routing::Route& route = call->route;
  if (call->ticket && route.in_doubt() && !transaction::is_commit(call->request)) {
    const std::string index = std::to_string(reply.outcome.raft_index);
    return failed(call, {Errc::TransactionLost, "done at index " + index + "; the answer was lost on its way",
                         WriteEffect::Committed});
  }
  if (route.state() == State::Forwarded && !reply.transaction.ticket.empty() && call->canceled())
    roll_back_at_leader(*call);
  const bool is_stale = command::is_stale(command::decode_rejection(reply.outcome.error));
  if (route.responded(is_stale ? Response::Refusal : Response::Outcome) != State::Succeeded) return advance(call);
  count_leader_wait(context_, *call);
  call->finish(std::move(reply));
}

void Dispatcher::failed(const Call& call, const Error& error, const Watch& watch) {
  const bool was_remote = call->route.state() != State::Running;
  const State next = call->route.failed(error, describe(*call, watch != nullptr), context_.cluster());
  if (next == State::Resolving) return resolve(call, watch, [this, call, error] { failed(call, error); });
  if (next == State::Failed && was_remote && !call->ticket)
    context_.metrics.counter("proxy", remote_names(*call).failure_counter).add();
  advance(call);
}

// ---- the states

void Dispatcher::advance(const Call& call) {
  switch (call->route.state()) {
    case State::Running:
      return run_here(call);
    case State::ReadingAsFollower:
      return follower_reads_.read(call);
    case State::Forwarded:
      return forward(call);
    case State::Reopening:
      call->ticket = command::Ticket::make(rng_, context_.store.applied());
      [[fallthrough]];
    case State::Waiting:
      return context_.try_later([this, waiting = std::make_shared<Waiting>(call)] { start(waiting->take()); });
    case State::Failed:
      count_leader_wait(context_, *call);
      return call->finish(reply_for(*call, call->route.error()));
    case State::Resolving:  // the event that leads to one of these has what it needs
    case State::Succeeded:
    case State::Relayed:
      RQ_ASSERT(false);
  }
}

void Dispatcher::run_here(const Call& call) {
  if (call->ticket) return context_.store.transactions().run(std::make_shared<LocalStep>(*this, call));
  context_.store.run(std::make_shared<LocalJob>(*this, call));
}

void Dispatcher::forward(const Call& call) {
  const std::optional<cluster::View::Leader> leader = context_.view.leader();
  if (!leader || leader->self) return failed(call, without_effect(Errc::LeaderNotFound));
  if (call->routing.redirect)
    return call->finish({.failure = without_effect(Errc::NotLeader), .redirect_to = leader->member.api_url()});
  const std::string& address = leader->member.raft_addr;
  if (!call->ticket) {
    pb::SqlRequest message;
    return send<pb::SqlResponse>(call, address, CallType::Sql, message, lost_responses_.watch(call->request));
  }
  const Opens opens = opens_of(*call);
  pb::TransactionRequest message;
  message.set_ticket(call->ticket->text());
  message.set_concurrent(opens == Opens::Concurrent);
  message.set_opens(static_cast<std::uint32_t>(message.concurrent() ? Opens::Deferred : opens));
  message.set_knows_conflict(true);
  message.set_asks(call->route.in_doubt());
  message.set_via(context_.view.self().raft_id.value);
  message.set_relay(call->routing.relay.value);
  command::put(call->transaction.counters, *message.mutable_counters());
  send<pb::TransactionResponse>(call, address, CallType::Transaction, message, nullptr);
}

template <class Response, class Message>
void Dispatcher::send(const Call& call, const std::string& leader, CallType type, Message& message, Watch watch) {
  message.mutable_request()->Swap(&call->request);
  cluster::fill(*message.mutable_credentials(), call->routing.credentials);
  command::Options options = call->options;
  options.forward_timeout = call->routing.timeout;
  put_options(options, message);
  message.set_fetches(true);
  if (watch) {
    message.mutable_request()->set_tag(watch->tag());
    message.set_term(watch->term().value);
  }
  std::string payload = message.SerializeAsString();
  message.mutable_request()->Swap(&call->request);
  call->request.clear_tag();
  transport::Patience patience{.deadline = context_.clock.now() + call->routing.timeout,
                               .canceled = [call] { return call->canceled(); },
                               .probes = call->options.numbered};
  if (call->options.min_index) patience.deadline += kResponseTime;
  context_.metrics.counter("proxy", remote_names(*call).counter).add();
  context_.transport.call(leader, type, std::move(payload), std::move(patience),
                          [this, call, leader, watch = std::move(watch)](Result<std::string> bytes) {
                            if (bytes) return received<Response>(call, leader, watch, *bytes);
                            if (bytes.error().code == Errc::Unauthorized && !call->ticket)
                              bytes.error().detail = remote_names(*call).unauthorized;
                            failed(call, bytes.error(), watch);
                          });
}

template <class Response>
void Dispatcher::received(const Call& call, const std::string& leader, const Watch& watch, const std::string& bytes) {
  Response message;
  SqlReply reply;
  if (!take_outcome(bytes, message, reply)) return failed(call, {Errc::Internal, "malformed response from the leader"});
  if (!message.top_level_error()) reply.served_by = leader;
  if constexpr (std::is_same_v<Response, pb::TransactionResponse>) {
    reply.outcome.raft_index = message.raft_index();
    reply.outcome.wall_ms = message.wall_ms();
    reply.outcome.row_choices = message.row_choices();
    reply.transaction.counters = command::counters_in(message.counters());
    if (message.open()) reply.transaction.ticket = call->ticket->text();
  }
  if (!message.outcome().has_held()) return responded(call, std::move(reply));
  context_.results.fetch(
      leader, message.outcome().held(), [call] { return call->canceled(); },
      [this, call, watch, reply = std::move(reply)](Result<Rope> results) mutable {
        fetched(call, watch, std::move(reply), std::move(results));
      });
}

// The leader has run the request, and kept its large result for this node to fetch.
void Dispatcher::fetched(const Call& call, const Watch& watch, SqlReply&& reply, Result<Rope>&& results) {
  const bool lost = !results && routing::lost_leader(results.error().code) && !call->canceled();
  if (lost && (!reply.transaction.ticket.empty() || describe(*call).kind == routing::Kind::Read))
    return failed(call, {results.error().code, results.error().detail});  // nothing was committed
  put_fetched(std::move(results), reply.outcome);
  if (!lost || !watch) return responded(call, std::move(reply));
  resolve(call, watch, [this, call, reply = std::move(reply)]() mutable { responded(call, std::move(reply)); });
}

void Dispatcher::resolve(const Call& call, const Watch& watch, std::function<void()> otherwise) {
  lost_responses_.resolve(watch, call, [=, this, otherwise = std::move(otherwise)](LostResponses::Verdict verdict) {
    if (verdict == LostResponses::Verdict::Unknown) return otherwise();
    context_.metrics.counter("proxy", "outcomes_from_log").add();
    if (verdict == LostResponses::Verdict::NeverApplied) return failed(call, without_effect(Errc::LeaderNotFound));
    responded(call, session::reply_with(watch->take_outcome(), context_.view.self().api_addr));
  });
}

// Its client has gone. A driver may send the request again through another node, and must then learn that it can replay
// the transaction. The ROLLBACK is for other clients, and for a leader that does not know disconnected_at.
void Dispatcher::roll_back_at_leader(const SqlCall& call) {
  const std::optional<cluster::View::Leader> leader = context_.view.leader();
  if (!leader || leader->self) return;
  pb::TransactionRequest message;
  message.mutable_request()->set_kind(call.request.kind());
  message.mutable_request()->add_statements()->set_sql("ROLLBACK");
  if (call.options.step != 0) message.mutable_request()->mutable_session()->set_disconnected_at(call.options.step + 1);
  cluster::fill(*message.mutable_credentials(), call.routing.credentials);
  message.set_ticket(call.ticket->text());
  context_.transport.call(leader->member.raft_addr, CallType::Transaction, message.SerializeAsString(),
                          context_.clock.now() + std::chrono::seconds(1), [](const Result<std::string>&) {});
}

}  // namespace rq::database
