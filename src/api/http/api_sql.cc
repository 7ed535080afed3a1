// SQL: /db/execute, /db/query, /db/request, and queued writes.
#include <algorithm>

#include "base/go_text.h"
#include "command/render.h"
#include "http/api_answers.h"
#include "http/body_parser.h"
#include "http/idempotency_key.h"
#include "routing/route.h"

namespace rq::http {
namespace {

constexpr int kManyStatements = 8, kManyStatementsMax = 2000;

constexpr std::string_view kNotKnownYet =
    "the outcome of the commit is not known yet; retry COMMIT with the same transaction ID to find out";
constexpr auto kQueueFullWait = std::chrono::seconds(10);
constexpr auto kQueueRetry = std::chrono::milliseconds(2);

// The one place where an error becomes an HTTP status; 200: the error goes into the body, as rqlite v10 does.
int status_of(Errc code) {
  switch (code) {
    case Errc::LeaderNotFound:
    case Errc::Busy:
      return 503;
    case Errc::Unauthorized:
      return 401;
    case Errc::BadRequest:
      return 400;
    case Errc::TransactionTimeout:
    case Errc::TransactionLost:
    case Errc::TransactionConflict:
      return 409;
    case Errc::TooLarge:
      return 413;
    case Errc::KeyReused:
      return 422;
    default:
      return 200;
  }
}

bool is_plain_text(std::string_view content_type) { return content_type.starts_with("text/plain"); }

}  // namespace

void Api::DbCall::done(SqlReply&& reply) {
  // Freed on the thread that will allocate the next ones (base/block_cache.h), unless that would hold it up.
  if (request.statements_size() >= kManyStatements && request.statements_size() <= kManyStatementsMax &&
      reply.outcome.raft_index != 0) {
    auto statements = std::make_shared<google::protobuf::RepeatedPtrField<pb::Statement>>();
    statements->Swap(request.mutable_statements());
    exchange_->on_net_thread([unused = std::move(statements)] {});
  }
  if ((request.render() & command::kTimings) != 0) reply.outcome.elapsed = api_.clock_.now() - begun_;
  if (request.kind() == pb::Request::QUERY && transaction.ticket.empty())
    reply.outcome.error_effect = WriteEffect::None;
  if (reply.failure) {
    exchange_->effect = reply.failure->effect;
    // Status 409 promises a rollback.
    if (command::ends_transaction(reply.failure->code) && reply.failure->effect == WriteEffect::Unknown)
      return api_.respond_error(*exchange_, 500, reply.failure->text());
  }
  // Asked to redirect, and nowhere to: rqlite v10 answers 500 then.
  if (routing.redirect && reply.failure && reply.failure->code == Errc::LeaderNotFound)
    return api_.respond_error(*exchange_, 500, reply.failure->text());
  // With a key, or in a transaction, 200 means that this is the answer for good. All else is to be sent again, and says
  // so.
  const bool for_good = request.has_once() || !transaction.ticket.empty();
  if (!transaction.ticket.empty() && reply.failure && reply.failure->code == Errc::LeadershipLost)
    return api_.respond_error(*exchange_, 503, kNotKnownYet);
  if (for_good && reply.failure && status_of(reply.failure->code) == 200 && reply.redirect_to.empty() &&
      !rq::routing::blames_request(reply.failure->code))
    return api_.respond_error(*exchange_, 503, reply.failure->text());
  api_.sql_answered(exchange_, request.render(), type_, path_, query_, std::move(reply));
}

void Api::respond(const std::shared_ptr<Exchange>& exchange, int status, std::string_view type, Rope body,
                  Indent indent, std::string_view extra) const {
  if (exchange->stats != nullptr) exchange->stats->answered(status, clock_.now() - exchange->begun);
  respond_with_rope(exchange, {.status = status, .headers = headers_for(*exchange, type, extra)}, std::move(body),
                    indent);
}

void Api::sql_answered(const std::shared_ptr<Exchange>& holder, std::uint32_t render, std::string_view type,
                       std::string_view path, std::string_view raw_query, SqlReply&& reply) const {
  Exchange& exchange = *holder;
  if (reply.failure) {
    const Error& error = *reply.failure;
    if (error.code == Errc::NotLeader && !reply.redirect_to.empty())
      return respond(exchange, 301, kJson, {}, location_of(reply.redirect_to, path, raw_query));
    const int status = status_of(error.code);
    if (error.code == Errc::LeaderNotFound) metrics_.counter("http", "leader_not_found").add();
    if (error.code == Errc::Busy) return respond_busy(exchange, error.text());
    if (status != 200) return respond_error(exchange, status, error.text());
    return respond(exchange, 200, type,
                   command::render_body({.error = error.text(), .elapsed = reply.outcome.elapsed}, render),
                   effect_headers(error.effect));
  }
  std::string extra;
  if (reply.rendered_error || !reply.outcome.error.empty()) extra = effect_headers(reply.outcome.error_effect);
  if (!reply.served_by.empty()) extra += "X-Rqlite-Served-By: " + reply.served_by + "\r\n";
  if (!reply.transaction.ticket.empty()) {
    extra += "X-Rqlite-Transaction: " + reply.transaction.ticket + "\r\n";
    if (!options_.allow_origin.empty()) extra += "Access-Control-Expose-Headers: X-Rqlite-Transaction\r\n";
  }
  if (!reply.outcome.spilled.empty())
    return respond(holder, 200, type, command::render_compact_body(std::move(reply.outcome), render),
                   (render & command::kPretty) != 0 ? Indent::Json : Indent::No, extra);
  std::string body = reply.rendered.empty() ? command::render_body(reply.outcome, render) : std::move(reply.rendered);
  respond(exchange, 200, type, std::move(body), extra);
}

void Api::execute(Call& call) {
  if (call.target.parameters.queue) return enqueue(call);
  run_sql(call, pb::Request::EXECUTE);
}

void Api::query(Call& call) { run_sql(call, pb::Request::QUERY); }

void Api::request(Call& call) { run_sql(call, pb::Request::REQUEST); }

void Api::run_sql(Call& call, pb::Request::Kind kind) {
  Exchange& exchange = *call.exchange;
  const Parameters& parameters = call.target.parameters;
  exchange.effect = WriteEffect::None;
  counts_.requests[kind]->add();
  auto sql = std::make_shared<DbCall>(*this, call);
  pb::Request& request = sql->request;
  request.set_kind(kind);
  sql->transaction.ticket = parameters.tx;
  const bool may_be_empty = !parameters.tx.empty();  // what opens a transaction, or only shows that it is open
  const std::size_t bytes_max = kind == pb::Request::EXECUTE ? kWriteBytesMax : SIZE_MAX;
  if (exchange.request.method == "GET") {
    if (parameters.q) request.add_statements()->set_sql(*parameters.q);
  } else if (kind != pb::Request::REQUEST && is_plain_text(exchange.request.content_type)) {
    if (exchange.request.body.size() > bytes_max) return respond_error(exchange, 413, write_too_large().text());
    if (!exchange.request.body.empty()) request.add_statements()->set_sql(std::move(exchange.request.body));
  } else if (!may_be_empty || !exchange.request.body.empty()) {
    const Result<std::size_t> elements = parse_statements(exchange.request.body, request, bytes_max, call.packing);
    std::string().swap(exchange.request.body);
    if (!elements) return respond_error(exchange, status_of(elements.error().code), elements.error().text());
    if (*elements == 0 && !may_be_empty) return respond_error(exchange, 400, "no statements");
  }
  counts_.statements[kind]->add(request.statements_size());
  request.set_transaction(parameters.transaction);
  request.set_render(render_of(parameters));
  request.set_level(parameters.level);
  request.set_db_timeout_ns(std::max<std::int64_t>(parameters.db_timeout.count(), 0));
  sql->routing = routing(call);
  sql->options = parameters.options;
  if (kind == pb::Request::REQUEST && sql->options.linearizable_timeout.count() <= 0)
    sql->options.linearizable_timeout = command::Options().linearizable_timeout;
  if (exchange.request.min_index) {
    const Result<Index> index = parse_index(kMinIndex, *exchange.request.min_index);
    if (!index) return respond_error(exchange, 400, index.error().text());
    sql->options.min_index = std::max(*index, parameters.options.min_index);
  }
  if (exchange.request.idempotency_key && !parameters.tx.empty())
    return respond_error(
        exchange, 400,
        "Idempotency-Key cannot be used with tx; to retry COMMIT, resend it with the same transaction ID");
  if (exchange.request.idempotency_key && kind != pb::Request::QUERY) {
    const Result<std::string> key = parse_idempotency_key(*exchange.request.idempotency_key);
    if (!key) return respond_error(exchange, 400, key.error().text());
    request.set_render(command::without_additions(render_of(parameters, /*has_key=*/true)));
    *request.mutable_once() = once_of(call.credentials.username, *key, request);
    sql->may_be_resent = true;
  }
  sql->net_thread = exchange.net_thread;
  backend_.sql(std::move(sql));
}

void Api::enqueue(Call& call) {
  Exchange& exchange = *call.exchange;
  const Parameters& parameters = call.target.parameters;
  exchange.effect = WriteEffect::None;
  const auto refuse = [&](const std::string& why) {
    respond(exchange, 200, kJson, command::render_body({.error = why}, render_of(parameters)),
            effect_headers(WriteEffect::None));
  };
  metrics_.counter("http", "queued_executions").add();
  if (exchange.request.idempotency_key)
    return respond_error(
        exchange, 400, "Idempotency-Key cannot be used with a queued write; remove the header or the queue parameter");
  if (!parameters.tx.empty())
    return respond_error(exchange, 400, "a queued write cannot be part of a transaction; remove the queue parameter");
  if (!queue_refusal_.empty()) return refuse(queue_refusal_);
  if (!parameters.no_leader && !backend_.has_leader()) {
    metrics_.counter("http", "leader_not_found").add();
    return respond_error(exchange, 503, "leader not found");
  }
  pb::Request request;
  const Result<std::size_t> elements = parse_statements(exchange.request.body, request, SIZE_MAX, call.packing);
  std::string().swap(exchange.request.body);  // the exchange may wait for long
  if (!elements) return respond_error(exchange, 400, elements.error().text());
  if (*elements == 0 && !parameters.wait) return respond_error(exchange, 400, "no statements");
  for (const pb::Statement& statement : request.statements())
    if (options_.queue.disallowed && options_.queue.disallowed(statement.sql()))
      return refuse(Error{Errc::DisallowedPragma, {}}.text());
  metrics_.counter("http", "queued_executions_num_stmts_rx").add(request.statements_size());
  const std::uint32_t render = render_of(parameters) & (command::kPretty | command::kTimings);
  const SteadyTime begun = clock_.now();
  const auto answer = [this, holder = call.exchange, render, begun](const WriteQueue::Applied& applied) {
    respond(*holder, 200, kJson, command::render_body({.elapsed = clock_.now() - begun}, render, applied.sequence),
            applied.rolled_back ? effect_headers(*applied.rolled_back) : std::string());
  };
  auto waiting = std::make_shared<Enqueued>();
  waiting->statements.Swap(request.mutable_statements());
  waiting->credentials = call.credentials;
  waiting->until = begun + kQueueFullWait;
  if (!parameters.wait) {
    waiting->accepted = [answer](std::int64_t sequence) { answer({.sequence = sequence}); };
    return put_into_queue(call.exchange, waiting);
  }
  metrics_.counter("http", "queued_executions_wait").add();
  // Whoever comes first answers: the batch, or the end of the client's patience.
  waiting->done = [this, keep = waiting, answer, holder = call.exchange](const Result<WriteQueue::Applied>& applied) {
    if (keep->answered.exchange(true)) return;
    if (applied) return answer(*applied);
    holder->effect = applied.error().effect;
    respond_error(*holder, 503, applied.error().text());
  };
  exchange.after(parameters.timeout, [this, weak = std::weak_ptr<Enqueued>(waiting),
                                      weak_exchange = std::weak_ptr<Exchange>(call.exchange)] {
    const std::shared_ptr<Enqueued> late = weak.lock();
    const std::shared_ptr<Exchange> holder = weak_exchange.lock();
    if (!late || !holder || late->answered.exchange(true)) return;
    metrics_.counter("http", "queued_executions_wait_timeout").add();
    holder->effect = WriteEffect::Unknown;
    respond_error(*holder, 408, "queue wait timeout");
  });
  put_into_queue(call.exchange, waiting);
}

// A full queue holds the request back for a while before it says busy, as rqlite v10 holds it back for ever.
void Api::put_into_queue(const std::shared_ptr<Exchange>& exchange, const std::shared_ptr<Enqueued>& waiting) {
  if (waiting->answered.load()) {  // its time is over, and the exchange
    waiting->done = nullptr;
    return;
  }
  const Result<std::int64_t> sequence = queue_.add(waiting->statements, waiting->credentials, waiting->done,
                                                   &exchange->memory);
  if (sequence) {
    waiting->done = nullptr;  // the queue has it now; it holds `waiting`
    if (waiting->accepted) waiting->accepted(*sequence);
    return;
  }
  if (sequence.error().code == Errc::Busy && clock_.now() < waiting->until && !exchange->client_gone())
    return exchange->after(kQueueRetry, [this, exchange, waiting] { put_into_queue(exchange, waiting); });
  waiting->done = nullptr;  // it holds itself
  if (waiting->answered.exchange(true)) return;
  if (sequence.error().code == Errc::Busy) return respond_busy(*exchange, sequence.error().text());
  respond_error(*exchange, 503, sequence.error().text());
}

}  // namespace rq::http
