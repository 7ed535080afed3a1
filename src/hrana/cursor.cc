#include "hrana/cursor.h"

#include <utility>

#include "command/counters.h"
#include "hrana/results.h"

namespace rq::hrana {
namespace {

using session::SqlTransaction;
using Went = Outcome::Went;

// Newer drivers take a body without a last line of its own for a broken one.
constexpr std::string_view kLastLine = "{\"type\":\"replication_index\",\"replication_index\":null}\n";

void append_error(std::string& out, std::size_t step, std::string_view error) {
  out += "{\"type\":\"step_error\",\"step\":" + std::to_string(step) + ",\"error\":";
  out.append(error).append("}\n");
}

// The rows of one read, in a transaction that only reads.
class Rows final : public ByteSource {
 public:
  Rows(session::Backend& backend, const Caller& caller, pb::Request&& read)
      : state_(std::make_shared<State>(backend, caller, std::move(read))) {}
  ~Rows() override {
    state_->left = true;
    if (!state_->asks) end(state_);
  }
  void next(std::function<void(Result<Piece>)> done) override {
    pb::Request request = state_->begun ? pb::Request() : state_->read;
    request.set_render(kInPieces);
    ask(state_, std::move(request), state_->begun ? state_->ticket : std::string(SqlTransaction::kReadOnly),
        std::move(done));
  }

 private:
  // Between next() and its answer it belongs to the answer.
  struct State {
    State(session::Backend& backend_of, const Caller& caller_of, pb::Request&& read_of)
        : backend(backend_of), caller(caller_of), read(std::move(read_of)) {}
    session::Backend& backend;
    const Caller caller;
    const pb::Request read;
    std::string ticket;              // of the transaction, while it is open
    bool begun = false;              // the columns are on their way
    std::atomic<bool> asks = false;  // an answer is due
    std::atomic<bool> left = false;  // nobody wants the rest
  };

  class Call final : public session::SqlCall {
   public:
    Call(std::shared_ptr<State> state, std::function<void(Result<Piece>)> done)
        : state_(std::move(state)), done_(std::move(done)) {}
    void done(session::SqlReply&& reply) override {
      if (!done_) return;
      // Too many have a transaction open: then all rows at once.
      const bool no_room = reply.failure && reply.failure->code == Errc::Busy && !transaction.ticket.empty();
      if (!state_->begun && no_room)
        return state_->caller.on_net_thread([state = state_, done = std::move(done_)]() mutable {
          pb::Request whole = state->read;
          whole.set_render(command::kHrana);
          ask(state, std::move(whole), {}, std::move(done));
        });
      state_->ticket = std::move(reply.transaction.ticket);
      Piece piece = piece_of(*state_, std::move(reply));
      state_->asks = false;
      if (state_->left) end(state_);
      done_(std::move(piece));
    }
    bool canceled() const override { return state_->left; }

   private:
    const std::shared_ptr<State> state_;
    std::function<void(Result<Piece>)> done_;  // null: whatever the answer is
  };

  static void ask(const std::shared_ptr<State>& state, pb::Request&& request, std::string ticket,
                  std::function<void(Result<Piece>)> done) {
    if (done) state->asks = true;
    const auto call = std::make_shared<Call>(state, std::move(done));
    call->request = std::move(request);
    call->request.set_kind(state->read.kind());
    *call->request.mutable_session() = state->read.session();
    call->routing = {.timeout = kPatience, .credentials = state->caller.credentials};
    call->net_thread = state->caller.net_thread;
    call->transaction = {.ticket = std::move(ticket),
                         .counters = command::counters_in(state->read.session().counters())};
    state->backend.sql(call);
  }

  // The transaction; also by both who may come to it.
  static void end(const std::shared_ptr<State>& state) {
    state->caller.on_net_thread([state] {
      if (state->ticket.empty()) return;
      pb::Request request;
      request.add_statements()->set_sql("COMMIT");
      ask(state, std::move(request), std::exchange(state->ticket, {}), nullptr);
    });
  }

  static Piece piece_of(State& state, session::SqlReply&& reply) {
    Piece piece{.last = true};
    const auto broken = [&piece](std::string_view error) {
      piece.bytes.append("{\"type\":\"error\",\"error\":").append(error).append("}\n");
      return std::move(piece);
    };
    if (reply.failure) return broken(json_of(*reply.failure));
    const command::Outcome outcome = reply.rendered.empty() ? std::move(reply.outcome)
                                                            : read_legacy_reply(reply.rendered);
    if (!outcome.error.empty() || outcome.statements.empty())
      return broken(error_json(command::StatementError{.code = outcome.error_code, .message = outcome.error}));
    const command::StatementResult& result = outcome.statements.back();  // the session's settings come first
    append_cursor_lines(piece.bytes, outcome.results, result, {.continued = std::exchange(state.begun, true)});
    piece.last = !result.more;
    if (piece.last) piece.bytes += kLastLine;
    return piece;
  }

  const std::shared_ptr<State> state_;
};

}  // namespace

std::string cursor_lines(const std::vector<Outcome>& steps) {
  std::string out;
  for (std::size_t i = 0; i < steps.size(); ++i) {
    if (steps[i].went == Went::Failed) append_error(out, i, steps[i].json);
    if (steps[i].went != Went::Well) continue;
    const session::Outcome& executed = steps[i].executed;
    append_cursor_lines(out, executed.bytes ? *executed.bytes : std::string_view(), executed.result,
                        {.step = i, .rows = steps[i].rows});
  }
  return out.append(kLastLine);
}

std::shared_ptr<ByteSource> cursor_rows(session::Backend& backend, const Caller& caller, pb::Request read) {
  return std::make_shared<Rows>(backend, caller, std::move(read));
}

}  // namespace rq::hrana
