#include "database/forwarded_sql.h"

#include <memory>
#include <utility>

#include "auth/revocation.h"
#include "command/counters.h"
#include "database/sql_options.h"
#include "database/sql_permission.h"
#include "database/sql_response.h"
#include "session/resend.h"
#include "transaction/transactions.h"

namespace rq::database {
namespace {

class ForwardedJob final : public store::SqlJob {
 public:
  ForwardedJob(const ForwardedSql& node, Requester requester, std::string password)
      : view_(node.view), statements_(node.store.statements()), leaving_(node.leaving), users_(node.door.authority()),
        password_(std::move(password)), requester_(std::move(requester)) {}
  [[nodiscard]] std::function<bool()> revocation() const override {
    return revocation_check(users_, user, password_, request.kind());
  }
  [[nodiscard]] std::chrono::milliseconds time_limit() const override { return time_limit_of(users_, user); }
  [[nodiscard]] bool canceled() const override {
    return requester_.responder->canceled() || statements_.is_interrupted(options.cancel_key);
  }

 private:
  void finished(Result<command::Outcome>&& result) override {
    // The shutdown may have interrupted it, and the next leader can run it again.
    if (leaving_ && result && result->failed != 0 && view_.has_leader() && !view_.leads() &&
        session::kind_of(request) == routing::Kind::Read)
      result = fail_without_effect(Errc::NotLeader);
    if (!result) return requester_.responder->reply(fail(result.error()));
    send_outcome(requester_, request, *std::move(result), pb::SqlResponse());
  }

  const cluster::View& view_;
  const sql::Statements& statements_;
  const std::atomic<bool>& leaving_;
  auth::Authority* const users_;
  const std::string password_;
  const Requester requester_;
};

class ForwardedStep final : public transaction::TransactionCall {
 public:
  ForwardedStep(const ForwardedSql& node, Requester requester, bool knows_conflict)
      : statements_(node.store.statements()), requester_(std::move(requester)), knows_conflict_(knows_conflict) {}

  void finished(Result<command::Outcome>&& result) override {
    if (!result && result.error().code == Errc::TransactionConflict && !knows_conflict_)
      result.error().code = Errc::TransactionLost;
    if (!result) return requester_.responder->reply(fail(result.error()));
    pb::TransactionResponse response;
    response.set_open(open);
    response.set_wall_ms(result->wall_ms);
    response.set_row_choices(result->row_choices);
    response.set_raft_index(result->raft_index);
    command::put(counters, *response.mutable_counters());
    send_outcome(requester_, request, *std::move(result), std::move(response));
  }
  [[nodiscard]] bool canceled() const override {
    return requester_.responder->canceled() || statements_.is_interrupted(options.cancel_key);
  }

 private:
  const sql::Statements& statements_;
  const Requester requester_;
  const bool knows_conflict_;
};

std::string_view peer_counter(const pb::SqlRequest& message) {
  if (message.request().load()) return "num_load_req";
  const pb::Request::Kind kind = message.request().kind();
  if (kind == pb::Request::EXECUTE) return "num_execute_req";
  return kind == pb::Request::QUERY ? "num_query_req" : "num_request_req";
}

void serve_request(const ForwardedSql& node, pb::SqlRequest& message, cluster::PeerDoor::Responder responder) {
  if (const Result<> room = reserve_for(message.request(), *responder); !room)
    return responder->reply(fail(room.error()));
  const auto job = std::make_shared<ForwardedJob>(
      node, Requester{std::move(responder), message.fetches() ? &node.results : nullptr},
      message.credentials().password());
  job->request.Swap(message.mutable_request());
  job->options = options_in(message);
  job->begun = node.clock.now();
  job->user = message.credentials().username();
  apply_credentials(job->request, node.door.authority(), job->user, message.credentials().password());
  node.store.run(job);
}

void serve_step(const ForwardedSql& node, pb::TransactionRequest& message, cluster::PeerDoor::Responder responder) {
  using Opens = transaction::TransactionCall::Opens;
  const std::optional<command::Ticket> ticket = command::Ticket::parse(message.ticket());
  if (!ticket || message.opens() > static_cast<std::uint32_t>(Opens::ReadOnly))
    return responder->reply(fail(Errc::BadRequest, "malformed RPC request"));
  if (const Result<> room = reserve_for(message.request(), *responder); !room)
    return responder->reply(fail(room.error()));
  auto call = std::make_shared<ForwardedStep>(
      node, Requester{std::move(responder), message.fetches() ? &node.results : nullptr}, message.knows_conflict());
  call->request.Swap(message.mutable_request());
  call->options = options_in(message);
  call->ticket = *ticket;
  call->opens = message.concurrent() ? Opens::Concurrent : static_cast<Opens>(message.opens());
  call->asks = message.asks();
  call->via = RaftId{message.via()};
  call->relay = RaftId{message.relay()};
  call->user = message.credentials().username();
  apply_credentials(call->request, node.door.authority(), call->user, message.credentials().password());
  call->revoked = revocation_check(node.door.authority(), call->user, message.credentials().password(),
                                   call->request.kind());
  call->time_limit = time_limit_of(node.door.authority(), call->user);
  call->begun = node.clock.now();
  call->counters = command::counters_in(message.counters());
  node.store.transactions().run(std::move(call));
}

}  // namespace

void serve_forwarded_sql(const ForwardedSql& node) {
  const auto may_send = [](const auth::Caller& caller, const pb::SqlRequest& message) {
    return message.request().load() ? caller.may("load") : may_run(caller, message.request().kind());
  };
  const auto may_step = [](const auth::Caller& caller, const pb::TransactionRequest& message) {
    return may_run(caller, message.request().kind());
  };
  node.door.add<pb::SqlRequest>({.type = transport::CallType::Sql,
                                 .counter = peer_counter,
                                 .may = may_send,
                                 .serve = std::bind_front(serve_request, node)});
  node.door.add<pb::TransactionRequest>(
      {.type = transport::CallType::Transaction, .may = may_step, .serve = std::bind_front(serve_step, node)});
}

std::function<bool()> revocation_check(auth::Authority* authority, const std::string& username,
                                       const std::string& password, pb::Request::Kind kind) {
  if (authority == nullptr) return nullptr;
  return auth::revocation_check(*authority, username, password,
                                [kind](const auth::Caller& caller) { return may_run(caller, kind); });
}

}  // namespace rq::database
