#include "hrana/cursor.h"

#include <utility>

#include "command/counters.h"
#include "hrana/results.h"

namespace rq::hrana {
namespace {

using session::SqlTransaction;
using Went = Outcome::Went;

// The rows of one read, in a transaction that only reads.
class Rows final : public ByteSource {
 public:
  Rows(session::Backend& backend, const Caller& caller, pb::Request&& read, std::string_view trailer)
      : state_(std::make_shared<State>(backend, caller, std::move(read), trailer)) {}
  ~Rows() override {
    state_->left = true;
    if (!state_->asks) end(state_);
  }
  void next(std::function<void(Result<Piece>)> done) override {
    if (state_->lines) return deliver(state_, std::move(done));
    pb::Request request = state_->begun ? pb::Request() : state_->read;
    request.set_render(kInPieces);
    ask(state_, std::move(request), state_->begun ? state_->ticket : std::string(SqlTransaction::kReadOnly),
        std::move(done));
  }

 private:
  // Between next() and its answer it belongs to the answer.
  struct State {
    State(session::Backend& backend_of, const Caller& caller_of, pb::Request&& read_of, std::string_view trailer_of)
        : backend(backend_of), caller(caller_of), read(std::move(read_of)), trailer(trailer_of) {}
    session::Backend& backend;
    const Caller caller;
    const pb::Request read;
    const std::string trailer;
    std::shared_ptr<ByteSource> lines;  // the rest of the last reply; null: all of it was delivered

    std::string ticket;              // of the transaction, while it is open
    bool begun = false;              // the columns are on their way
    bool more = false;               // another reply follows the last one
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
      state_->lines = entries_of(*state_, std::move(reply)).source(RowsToLines());
      state_->asks = false;
      if (state_->left) end(state_);
      deliver(state_, std::move(done_));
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
    call->routing = {.timeout = kPatience, .credentials = state->caller.credentials, .relay = state->caller.relay};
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

  static void deliver(const std::shared_ptr<State>& state, std::function<void(Result<Piece>)> done) {
    const std::shared_ptr<ByteSource> lines = state->lines;
    lines->next([state, done = std::move(done)](Result<Piece> piece) {
      if (piece && piece->last) {
        state->lines.reset();
        piece->last = !state->more;
      }
      done(std::move(piece));
    });
  }

  static Rope entries_of(State& state, session::SqlReply&& reply) {
    state.more = false;
    const auto broken = [](const std::string& error) { return Rope(R"({"type":"error","error":)" + error + "}\n"); };
    if (reply.failure) return broken(json_of(*reply.failure));
    command::Outcome outcome = reply.rendered.empty() ? std::move(reply.outcome) : read_legacy_reply(reply.rendered);
    if (!outcome.error.empty() || outcome.statements.empty())
      return broken(error_json(command::StatementError{.code = outcome.error_code, .message = outcome.error}));
    const command::StatementResult& result = outcome.statements.back();  // the session's settings come first
    Rope entries;
    append_cursor_step(entries, command::take_results(outcome), result,
                       {.continued = std::exchange(state.begun, true)});
    state.more = result.more;
    if (!state.more) entries.append(state.trailer);
    return entries;
  }

  const std::shared_ptr<State> state_;
};

}  // namespace

void append_cursor_entries(Rope& out, const std::vector<Outcome>& steps) {
  const Rope none;
  for (std::size_t i = 0; i < steps.size(); ++i) {
    const session::Outcome& executed = steps[i].executed;
    if (steps[i].went == Went::Failed)
      out.append(R"({"type":"step_error","step":)" + std::to_string(i) + R"(,"error":)" + steps[i].json + "}\n");
    if (steps[i].went == Went::Well)
      append_cursor_step(out, executed.bytes ? *executed.bytes : none, executed.result,
                         {.step = i, .rows = steps[i].rows});
  }
}

std::shared_ptr<ByteSource> cursor_rows(session::Backend& backend, const Caller& caller, pb::Request read,
                                        std::string_view trailer) {
  return std::make_shared<Rows>(backend, caller, std::move(read), trailer);
}

}  // namespace rq::hrana
