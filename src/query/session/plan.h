// How a session runs its next statements: which of them go to the node together, and in what kind of request. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "command/command.pb.h"
#include "command/outcome.h"
#include "session/script.h"
#include "session/state.h"

namespace rq::session {

// Statements in one request, except in a whole transaction. Also the largest whole transaction that is run again
// interactively after it failed.
inline constexpr std::size_t kStatementsPerRequest = 1000;

// Why a statement is planned for the second time. The first attempt had no effect.
enum class Retry : std::uint8_t {
  None,
  AsWrite,      // a query tried to write, through a function
  Interactive,  // a whole transaction failed, and SQLite would have left it open
};

struct Situation {
  const State& state;
  pb::Request::Kind permission;
  bool supports_sessions;  // Backend::supports_sessions()
  Retry retry = Retry::None;
  bool is_driver = false;      // it identifies its transactions itself, so a token need not
  bool has_row_locks = false;  // Backend::has_row_locks(), in a pending transaction
  bool has_grants = false;     // the permission is EXECUTE, and the user may also read some tables
};

struct Step {
  enum class Mode : std::uint8_t {
    Local,       // one statement that needs no request: it succeeds, or fails with `error`
    Autocommit,  // a query, or consecutive writes with a commit each
    Wrapped,     // one statement in a transaction of its own, for the session's counters on an older cluster
    Whole,       // a transaction from its first statement to its last, as one write
    Begin,       // opens an interactive transaction, and runs the statements that follow in it
    Inside,      // continues it
    End,         // commits it or rolls it back
  };
  Mode mode = Mode::Local;
  std::size_t count = 1;  // statements that it covers
  std::optional<command::StatementError> error;

  pb::Request request;       // kind, flags and statements
  std::size_t settings = 0;  // so many statements at the start of `request` are the session's own
  std::string ticket;        // SqlTransaction::ticket
  bool may_write = false;    // it is sent as a query, but Retry::AsWrite is allowed
  bool asks = false;         // SqlCall::asks: whatever its statement is, it only learns how the transaction ended
  bool only_locks = false;   // if its statement succeeds, it is planned again for its rows
};

// `statements` is not empty. Those after the first are included only if they are to run when all before succeeded.
Step plan(const Situation& situation, std::span<const Statement> statements);

// Whether they are writes that run as one request with a commit each, so that one idempotency key can cover them.
bool is_one_batch(std::span<const Statement> statements);

// The step that compiles a statement without running it.
Step plan_description(const Situation& situation, const Statement& statement);

// Steps that cover no statement: they ask for the transaction of `state.ticket`, or roll it back.
Step plan_check(const Situation& situation);
Step plan_rollback(const Situation& situation);

}  // namespace rq::session
