#include "hrana/service.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/go_text.h"
#include "hrana/baton.h"
#include "hrana/cursor.h"
#include "hrana/results.h"
#include "routing/route.h"
#include "session/resend.h"

namespace rq::hrana {
namespace {

using Ends = Streams::Ends;

constexpr std::string_view kBadRequest = "HRANA_PROTO_ERROR", kExpired = "STREAM_EXPIRED", kUnknown = "OUTCOME_UNKNOWN";
constexpr std::string_view kNoKeys = "this node has not joined its cluster yet; resend the request";
constexpr std::string_view kNoAnswer =
    "the node that holds this stream became unreachable before it responded; roll back the transaction and retry it";

std::string no_answer(const std::string& why) {
  if (why.empty()) return std::string(kNoAnswer);
  return "the request was executed, but its results could not be delivered: " + why +
         "; roll back the transaction and retry it";
}

void append_answer(Rope& out, const Answer& answer) {
  if (const std::string* const error = error_of(answer))
    return out.append("{\"type\":\"error\",\"error\":" + *error + "}");
  out.append("{\"type\":\"ok\",\"response\":");
  append_response(out, answer);
  out.append("}");
}

std::string baton_member(const std::string& baton) {
  return "{\"baton\":" + (baton.empty() ? "null" : "\"" + baton + "\"") + ",\"base_url\":null";
}

Reply pipeline_reply(const std::vector<Answer>& answers, const std::string& baton) {
  Reply out{.body = Rope(baton_member(baton) + ",\"results\":[")};
  for (const Answer& answer : answers) {
    if (&answer != &answers.front()) out.body.append(",");
    append_answer(out.body, answer);
  }
  out.body.append("]}");
  return out;
}

Reply reply_of(Form form, const Conversation::Ended& ended, const std::string& baton) {
  switch (form) {
    case Form::Pipeline:
      return pipeline_reply(ended.answers, baton);
    case Form::Cursor: {
      Reply out{.lines = true, .body = Rope(baton_member(baton) + "}\n")};
      append_cursor_entries(out.body, ended.answers.front().outcomes);
      out.body.append(kCursorTrailer);
      return out;
    }
    case Form::Execute:
    case Form::Batch: {
      if (const std::string* const error = error_of(ended.answers.front()))
        return {.status = 400, .body = Rope(*error)};
      Reply out{.body = Rope("{\"result\":")};
      append_result(out.body, ended.answers.front());
      out.body.append("}");
      return out;
    }
  }
  return {};
}

// The transaction is gone: an error of HTTP, since after an answer the client would go on without it.
Reply lost(const Error& error) {
  if (error.effect == WriteEffect::Unknown)
    return refusal(503, "the outcome of the commit is not known yet; resend the same request to find out", kUnknown,
                   error.effect);
  if (error.effect == WriteEffect::Committed)
    return refusal(400, error.text(), session::code_name(error), error.effect);
  const std::string_view code = error.code == Errc::TransactionTimeout ? "TRANSACTION_TIMEOUT" : kExpired;
  return refusal(400, "the transaction was rolled back, and none of it took effect: " + error.text(), code);
}

// COMMIT or ROLLBACK, and what clients send along with it.
Ends ends_of(const Body& body) {
  Ends found = Ends::No;
  for (const Request& request : body.requests) {
    if (request.type == Request::Type::GetAutocommit || request.type == Request::Type::Close) continue;
    if (found != Ends::No || request.steps.size() != 1 || !request.steps.front().statement.sql.text) return Ends::No;
    const session::Kind kind = examine(*request.steps.front().statement.sql.text).statement.kind;
    if (kind != session::Kind::Commit && kind != session::Kind::Rollback) return Ends::No;
    found = kind == session::Kind::Commit ? Ends::Commit : Ends::Rollback;
  }
  return found;
}

// What became of a COMMIT can be asked for anywhere.
routing::Kind kind_of(const Body& body) {
  if (ends_of(body) != Ends::No) return routing::Kind::IdempotentWrite;
  return only_reads(body) ? routing::Kind::Read : routing::Kind::Write;
}

// Whether any statement of the body may end a transaction. Scripts and stored SQL are not examined.
bool may_end_transaction(const Body& body) {
  const auto may_end = [](const Step& step) {
    if (!step.statement.sql.text) return true;
    const session::Statement statement = examine(*step.statement.sql.text).statement;
    return session::may_end_transaction({&statement, 1});
  };
  return std::ranges::any_of(body.requests, [&](const Request& request) {
    return request.type == Request::Type::Sequence || std::ranges::any_of(request.steps, may_end);
  });
}

}  // namespace

Reply refusal(int status, std::string_view message, std::string_view code, WriteEffect effect) {
  std::string body = error_json(message, code, effect);
  body.pop_back();
  body += ",\"error\":";  // the Go client reads this one
  append_json_string(body, message);
  return {.status = status, .body = Rope(body + '}')};
}

void Service::answer(Question question, Done done, Way way) {
  Result<Body> body = parse(question.body, question.form);
  if (!body) return done(refusal(400, body.error().text(), kBadRequest));
  std::optional<pb::Baton> baton;
  if (!body->baton.empty()) {
    const BatonKeys keys = around_.keys();
    // It may be the resend of a COMMIT.
    if (keys.current == 0) return done(refusal(503, kNoKeys, kUnknown, WriteEffect::Unknown));
    baton = open_baton(body->baton, keys.current);
    // Streams that were open when the cluster got its secret continue.
    if (!baton && around_.clock.wall() < keys.changed + Streams::Limits().idle)
      baton = open_baton(body->baton, keys.previous);
    if (!baton) return done(refusal(400, "the baton was not issued by this cluster", kBadRequest));
  }
  const bool kept = baton && (baton->bound() || !baton->transaction().empty());
  if (!kept || way == Way::Here || RaftId{baton->node()} == around_.self) {
    std::string().swap(question.body);
    return run(question, *std::move(body), baton, done);
  }
  const auto asked = std::make_shared<const Question>(std::move(question));
  around_.pass_on(
      RaftId{baton->node()}, *asked,
      [this, asked, body = std::make_shared<Body>(*std::move(body)), baton, done = std::move(done)](PassedOn&& there) {
        if (there.reply) return done(*std::move(there.reply));
        routing::Route route;
        route.start(routing::Need::AnotherNode);
        const Error error{Errc::Unreachable, {}, there.open ? WriteEffect::Unknown : WriteEffect::None};
        if (route.failed(error, {.kind = kind_of(*body)}, {.now = around_.clock.now()}) == routing::State::Failed)
          return done(refusal(503, no_answer(there.why), kUnknown, WriteEffect::Unknown));
        asked->caller.on_net_thread([=, this] { run(*asked, std::move(*body), baton, done); });
      });
}

void Service::run(const Question& question, Body&& body, const std::optional<pb::Baton>& baton, const Done& done) {
  const std::string user = question.caller.credentials.username;
  const Ends ends = baton ? ends_of(body) : Ends::No;
  const bool commit = ends == Ends::Commit;
  const EntryNode& entry = question.caller.entry;
  Result<Streams::Taken> taken = baton ? streams_.take(*baton, user, ends, entry) : streams_.fresh(entry);
  if (!taken) {
    const bool expired = taken.error().code == Errc::NotFound;
    return done(refusal(400, taken.error().text(), expired ? kExpired : kBadRequest, taken.error().effect));
  }
  Stream stream = std::move(taken->stream);
  Caller client = question.caller;
  client.may_resend = taken->may_be_resent;
  client.ends_later = !stream.session.aborted.empty() && may_end_transaction(body);
  Conversation::start(
      around_.backend, std::move(client), std::move(stream), std::move(body.requests),
      [this, form = question.form, caller = question.caller, user, commit, taken = *std::move(taken),
       done](Conversation::Ended&& ended) {
        std::string next;
        const bool has_stream = form == Form::Pipeline || form == Form::Cursor;
        // The client is gone, or has no way to go on: nobody will ever end its transaction.
        if (!ended.stream.session.ticket.empty() && (!has_stream || (caller.gone && caller.gone()))) {
          std::vector<Request> close;
          close.push_back({.type = Request::Type::Close});
          Caller nobody = caller;
          nobody.gone = nullptr;
          Conversation::start(around_.backend, std::move(nobody), std::exchange(ended.stream, {}), std::move(close),
                              [](Conversation::Ended&&) {});
          ended.closed = true;
        }
        if (taken.repeats) {
          // Nobody goes on with this stream.
        } else if (ended.closed || (ended.lost && taken.turn == 0)) {
          streams_.close(taken, user, commit);
        } else if (has_stream) {
          const Streams::Turn turn = ended.lost ? Streams::Turn::Same : Streams::Turn::Next;
          next = seal(streams_.give_back(taken, std::move(ended.stream), user, commit, turn), around_.keys().current);
        }
        if (ended.rest)
          return done({.lines = true,
                       .body = Rope(baton_member(next) + "}\n"),
                       .more = cursor_rows(around_.backend, caller, *std::move(ended.rest), kCursorTrailer)});
        done(ended.lost ? lost(*ended.lost) : reply_of(form, ended, next));
      });
}

}  // namespace rq::hrana
