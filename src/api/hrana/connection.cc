// Invariants
//   1. A lane with jobs is running its first job, or is in stalled_.
//   2. A lane leaves streams_ only with a final job that closes its stream. That job always runs, also after the socket
//      has closed or access has been revoked.
//   3. requests_ and request_bytes_ count the jobs of all lanes.
#include "hrana/connection.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/assert.h"
#include "base/letters.h"
#include "base/spill.h"
#include "hrana/cursor.h"

namespace rq::hrana {
namespace {

using http::CloseCode;
using Type = Message::Type;

constexpr std::array kSubprotocols = {Subprotocol{"hrana3", 3}, Subprotocol{"hrana2", 2}, Subprotocol{"hrana1", 1}};
constexpr std::size_t kFetchBytes = std::size_t{1} << 20;  // a fetch ends with the entry that exceeds this

std::string begin_response(const Message& request, std::string_view type) {
  return R"({"type":")" + std::string(type) + R"(","request_id":)" + std::to_string(request.request_id.value_or(0));
}

std::string begin_ok(const Message& request) { return begin_response(request, "response_ok") + R"(,"response":)"; }

Rope ok(const Message& request, std::string_view type) {
  return Rope(begin_ok(request) + R"({"type":")" + std::string(type) + R"("}})");
}

Rope failure(const Message& request, std::string_view error) {
  return Rope(begin_response(request, "response_error").append(R"(,"error":)").append(error).append("}"));
}

Rope failure(const Message& request, const std::string& text, std::string_view code) {
  return failure(request, error_json(text, code));
}

Rope cursor_not_open(const Message& request) {
  return failure(request, "cursor " + std::to_string(request.cursor_id) + " is not open", "CURSOR_NOT_OPEN");
}

// False: it would exceed the limit, and nothing was taken.
bool reserve(std::atomic<std::size_t>& used, std::size_t amount, std::size_t limit) {
  if (used.fetch_add(amount) + amount <= limit) return true;
  used -= amount;
  return false;
}

}  // namespace

std::optional<Subprotocol> choose_subprotocol(std::string_view offered) {
  if (offered.empty()) return Subprotocol{};
  std::string list = "," + lower_case(offered) + ",";
  std::erase_if(list, [](char c) { return c == ' ' || c == '\t'; });
  for (const Subprotocol& candidate : kSubprotocols)
    if (list.find("," + std::string(candidate.name) + ",") != std::string::npos) return candidate;
  return std::nullopt;
}

bool Connection::wants_message() const {
  const SocketBudget::Limits& limits = context_.budget.limits;
  return !authenticating_ && !short_of_memory_ && requests_ < limits.requests && request_bytes_ < limits.request_bytes;
}

void Connection::receive(std::string&& text, MemoryBudget::Reservation memory) {
  Result<Message> message = parse_message(text);
  if (!message) return socket_->close(CloseCode::ProtocolError, message.error().text());
  if (message->type == Type::Hello) return hello(message->token);
  if (!identity_) return socket_->close(CloseCode::ProtocolError, "the first message must be a hello");
  if (still_authorized(identity_.get()))
    dispatch(
        {.message = *std::move(message), .bytes = text.size(), .identity = identity_, .memory = std::move(memory)});
}

void Connection::closed() {
  *closed_ = true;
  if (identity_) --context_.budget.connections;
  context_.budget.text_bytes -= std::exchange(texts_, {}).bytes();
  for (const auto& [id, lane] : streams_) lane->cursor.reset();
  close_all_streams();
  drained();
}

// ---- authentication

void Connection::hello(const std::string& token) {
  authenticating_ = true;
  context_.authenticate(token, [self = shared_from_this()](Result<Identity> identity) {
    self->socket_->post([self, identity = std::move(identity)]() mutable { self->greet(std::move(identity)); });
  });
}

void Connection::greet(Result<Identity>&& identity) {
  authenticating_ = false;
  if (*closed_) return;
  SocketBudget& budget = context_.budget;
  if (identity && !identity_ && !reserve(budget.connections, 1, budget.limits.all_connections))
    identity = fail(Errc::Busy, "this node already has " + std::to_string(budget.limits.all_connections) +
                                    " WebSocket connections; close some, or use another node");
  if (!identity) {
    const bool refused = identity.error().code == Errc::Unauthorized;
    const std::string why = identity.error().text();
    socket_->send(R"({"type":"hello_error","error":)" + error_json(why, refused ? "UNAUTHORIZED" : "SQLITE_BUSY") +
                  "}");
    return socket_->close(refused ? CloseCode::PolicyViolation : CloseCode::TryAgainLater, why);
  }
  // As over HTTP, a stream belongs to the user who opened it.
  if (identity_ && identity_->credentials.username != identity->credentials.username) close_all_streams();
  identity_ = std::make_shared<const Identity>(*std::move(identity));
  socket_->send(R"({"type":"hello_ok"})");
  socket_->resume();
}

bool Connection::still_authorized(const Identity* identity) {
  if (identity == nullptr || !identity->revoked || !identity->revoked()) return true;
  socket_->abort(CloseCode::PolicyViolation, "unauthorized: access was revoked; connect again with a valid token");
  return false;
}

// ---- requests, in the order they arrive

void Connection::dispatch(Job&& job) {
  Message& message = job.message;
  switch (message.type) {
    case Type::Hello:
      RQ_ASSERT(false);
      return;
    case Type::Invalid:
      return socket_->send(failure(message, message.problem, "HRANA_PROTO_ERROR"));
    case Type::OpenStream:
      return open_stream(message);
    case Type::CloseStream:
      return close_stream(std::move(job));
    case Type::StoreSql:
      return store_sql(message);
    case Type::CloseSql:
      return close_sql(message);
    case Type::Run:
    case Type::OpenCursor:
      return route_to_stream(std::move(job));
    case Type::FetchCursor:
    case Type::CloseCursor:
      return route_to_cursor(std::move(job));
  }
}

void Connection::open_stream(const Message& message) {
  // An error response is not enough for a duplicate ID: the requests that follow would use the wrong object.
  if (streams_.contains(message.stream_id))
    return socket_->close(CloseCode::ProtocolError, "stream " + std::to_string(message.stream_id) + " is already open");
  const SocketBudget::Limits& limits = context_.budget.limits;
  if (streams_.size() >= limits.streams || !reserve(context_.budget.streams, 1, limits.all_streams))
    return socket_->send(failure(message,
                                 "too many open streams (" + std::to_string(limits.streams) + " per connection, " +
                                     std::to_string(limits.all_streams) + " per node); close some and retry",
                                 "SQLITE_BUSY"));
  streams_.emplace(message.stream_id, std::make_shared<Lane>());
  socket_->send(ok(message, "open_stream"));
}

void Connection::close_stream(Job&& job) {
  const auto entry = streams_.extract(job.message.stream_id);
  if (entry.empty()) return socket_->send(ok(job.message, "close_stream"));  // it may have failed to open
  --context_.budget.streams;
  if (entry.mapped()->cursor_id) cursors_.erase(*entry.mapped()->cursor_id);
  job.message.request = {.type = Request::Type::Close};
  enqueue(entry.mapped(), std::move(job));
}

void Connection::close_all_streams() {
  while (!streams_.empty())
    close_stream({.message = {.type = Type::CloseStream, .stream_id = streams_.begin()->first}, .identity = identity_});
}

void Connection::store_sql(Message& message) {
  Sql& sql = message.request.sql;
  if (texts_.contains(*sql.id))
    return socket_->close(CloseCode::ProtocolError, "sql_id " + std::to_string(*sql.id) + " is already in use");
  const SocketBudget::Limits& limits = context_.budget.limits;
  if (!texts_.has_room(*sql.id, *sql.text) ||
      !reserve(context_.budget.text_bytes, sql.text->size(), limits.all_text_bytes))
    return socket_->send(failure(message,
                                 "too much stored SQL (" + std::to_string(kTextsMax) + " texts of " +
                                     std::to_string(kTextBytesMax) + " bytes per connection, " +
                                     std::to_string(limits.all_text_bytes) + " bytes per node); send it inline",
                                 "SQL_STORE_TOO_LARGE"));
  texts_.put(*sql.id, *std::move(sql.text));
  socket_->send(ok(message, "store_sql"));
}

void Connection::close_sql(const Message& message) {
  context_.budget.text_bytes -= texts_.erase(*message.request.sql.id);
  socket_->send(ok(message, "close_sql"));
}

void Connection::route_to_stream(Job&& job) {
  const Message& message = job.message;
  const auto found = streams_.find(message.stream_id);
  if (found == streams_.end())
    return socket_->send(
        failure(message, "stream " + std::to_string(message.stream_id) + " is not open", "STREAM_NOT_OPEN"));
  if (const auto refusal = expand_stored_sql(job)) return socket_->send(failure(message, *refusal));
  const LanePtr& lane = found->second;
  if (message.type == Type::OpenCursor) {
    if (lane->cursor_id || !cursors_.emplace(message.cursor_id, lane).second)
      return socket_->close(CloseCode::ProtocolError, "the cursor ID is in use, or the stream already has a cursor");
    lane->cursor_id = message.cursor_id;
  }
  enqueue(lane, std::move(job));
}

void Connection::route_to_cursor(Job&& job) {
  const Message& message = job.message;
  const bool closes = message.type == Type::CloseCursor;
  const auto found = cursors_.find(message.cursor_id);
  if (found == cursors_.end()) return socket_->send(closes ? ok(message, "close_cursor") : cursor_not_open(message));
  const LanePtr lane = found->second;
  if (closes) {
    lane->cursor_id.reset();
    cursors_.erase(found);
  }
  enqueue(lane, std::move(job));
}

// Done on arrival, because the client may close an ID, or reuse it, before the request runs. Returns the error object
// if the request would be too large.
std::optional<std::string> Connection::expand_stored_sql(Job& job) const {
  const std::size_t stored = texts_.bytes_used_by(job.message.request);
  if (stored == 0) return std::nullopt;
  job.bytes += stored;
  if (job.bytes > context_.budget.limits.expanded_bytes)
    return error_json("the request is too large with the stored SQL that it uses; split it", "SQLITE_TOOBIG");
  std::optional<std::string> refusal = reserve_for_stored_sql(job.memory, job.bytes);
  if (!refusal) texts_.expand(job.message.request);
  return refusal;
}

// ---- jobs, in the order of their stream

void Connection::enqueue(const LanePtr& lane, Job&& job) {
  ++requests_;
  request_bytes_ += job.bytes;
  if (job.memory.bytes() == 0) small_job_bytes_ += job.bytes;
  charge_jobs();
  lane->jobs.push_back(std::move(job));
  if (lane->jobs.size() == 1) start_next(lane);
}

void Connection::charge_jobs() {
  short_of_memory_ = !small_jobs_.try_resize(small_job_bytes_ - small_job_bytes_ % kUnreservedBytes);
}

void Connection::drained() {
  for (const LanePtr& lane : std::exchange(stalled_, {})) start_next(lane);
}

void Connection::start_next(const LanePtr& lane) {
  const Job& job = lane->jobs.front();
  if (job.message.type == Type::CloseStream) {
    lane->cursor.reset();
    return run(lane);
  }
  if (*closed_ || !still_authorized(job.identity.get())) return finish(lane, {});
  if (socket_->congested()) return stalled_.push_back(lane);  // or unread results would pile up
  if (job.message.type == Type::FetchCursor) return fetch(lane);
  if (job.message.type != Type::CloseCursor) return run(lane);
  lane->cursor.reset();
  finish(lane, ok(job.message, "close_cursor"));
}

Caller Connection::caller_for(const Job& job) const {
  Caller caller;
  caller.credentials = job.identity->credentials;
  caller.kind = job.identity->kind;
  caller.net_thread = context_.net_thread;
  caller.on_net_thread = [socket = socket_](std::function<void()> work) { socket->post(std::move(work)); };
  if (job.message.type != Type::CloseStream) caller.gone = [closed = closed_] { return closed->load(); };
  caller.version = context_.version;
  caller.relay = context_.relay;
  caller.takes_pieces = job.message.type == Type::OpenCursor;
  return caller;
}

void Connection::run(const LanePtr& lane) {
  Job& job = lane->jobs.front();
  std::vector<Request> requests;
  requests.push_back(std::move(job.message.request));
  Conversation::start(
      context_.backend, caller_for(job), std::move(lane->stream), std::move(requests),
      [self = shared_from_this(), lane](Conversation::Ended&& ended) {
        self->socket_->post([self, lane, ended = std::make_shared<Conversation::Ended>(std::move(ended))] {
          lane->stream = std::move(ended->stream);
          self->finish(lane, self->response_to(*lane, std::move(*ended)));
        });
      });
}

Rope Connection::response_to(Lane& lane, Conversation::Ended&& ended) const {
  const Job& job = lane.jobs.front();
  if (*closed_) return {};
  if (job.message.type == Type::CloseStream) return ok(job.message, "close_stream");
  if (ended.lost && ended.lost->code == Errc::TransactionTimeout)  // libsql-server's code
    return failure(job.message, ended.lost->text(), "TRANSACTION_TIMEOUT");
  if (ended.lost) return failure(job.message, json_of(*ended.lost));
  const Answer& answer = ended.answers.front();
  if (job.message.type == Type::OpenCursor) {
    lane.cursor = std::make_unique<Cursor>();
    Rope entries;
    append_cursor_entries(entries, answer.outcomes);
    if (ended.rest)
      lane.cursor->more = cursor_rows(context_.backend, caller_for(job), *std::move(ended.rest), /*trailer=*/{});
    else if (entries.is_small())
      lane.cursor->set_lines(rows_to_lines(std::move(entries).to_string()));
    else
      lane.cursor->more = entries.source(RowsToLines());
    return ok(job.message, "open_cursor");
  }
  if (const std::string* const error = error_of(answer)) return failure(job.message, *error);
  Rope response(begin_ok(job.message));
  append_response(response, answer);
  response.append("}");
  return response;
}

// ---- cursors

void Connection::Cursor::set_lines(std::string&& next) {
  lines = std::move(next);
  at = 0;
  memory.force_resize(lines.size() > kUnreservedBytes ? lines.size() : 0);
}

bool Connection::Cursor::collect(std::uint32_t max_count) {
  while (within_entry || (count < max_count && entries.size() < kFetchBytes)) {
    if (at == lines.size()) return !more;
    if (!within_entry && count++ > 0) entries.append(",");
    const std::size_t end = std::min(lines.find('\n', at), lines.size());
    entries.append(std::string_view(lines).substr(at, end - at));
    within_entry = end == lines.size();
    at = within_entry ? end : end + 1;
  }
  return true;
}

void Connection::fetch(const LanePtr& lane) {
  const Message& message = lane->jobs.front().message;
  if (!lane->cursor) return finish(lane, cursor_not_open(message));
  Cursor& cursor = *lane->cursor;
  if (!cursor.collect(message.max_count))
    return cursor.entries.size() < kFetchBytes ? refill(lane) : spill_entries(lane);
  const bool done = cursor.at == cursor.lines.size() && !cursor.more;
  Rope response(begin_ok(message) + R"({"type":"fetch_cursor","entries":[)");
  response.append(std::exchange(cursor.entries, {}));
  response.append(done ? R"(],"done":true}})" : R"(],"done":false}})");
  cursor.count = 0;
  finish(lane, std::move(response));
}

void Connection::refill(const LanePtr& lane) {
  if (!lane->cursor) return fetch(lane);
  lane->cursor->more->next([self = shared_from_this(), lane](Result<Piece> piece) {
    self->socket_->post([self, lane, piece = std::move(piece)]() mutable {
      if (!piece) return self->fail_cursor(lane, piece.error());
      if (lane->cursor) {
        lane->cursor->set_lines(std::move(piece->bytes));
        if (piece->last) lane->cursor->more.reset();
      }
      self->fetch(lane);
    });
  });
}

// One row can be larger than memory allows.
void Connection::spill_entries(const LanePtr& lane) {
  post_spill_io([self = shared_from_this(), lane, entries = std::move(lane->cursor->entries)]() mutable {
    const Result<> stored = entries.store(std::string_view());  // it takes what was appended before
    self->socket_->post([self, lane, stored, entries = std::move(entries)]() mutable {
      if (!stored) return self->fail_cursor(lane, stored.error());
      if (lane->cursor) lane->cursor->entries = std::move(entries);
      self->refill(lane);
    });
  });
}

void Connection::fail_cursor(const LanePtr& lane, const Error& why) {
  lane->cursor.reset();
  finish(lane, failure(lane->jobs.front().message, json_of(without_effect(why))));
}

// Ends the first job. An empty response is not sent.
void Connection::finish(const LanePtr& lane, Rope&& response) {
  const Job& job = lane->jobs.front();
  if (!response.empty() && job.message.request_id && still_authorized(job.identity.get()))
    socket_->send(std::move(response));
  --requests_;
  request_bytes_ -= job.bytes;
  if (job.memory.bytes() == 0) small_job_bytes_ -= job.bytes;
  charge_jobs();
  lane->jobs.pop_front();
  if (!lane->jobs.empty()) start_next(lane);
  socket_->resume();
}

}  // namespace rq::hrana
