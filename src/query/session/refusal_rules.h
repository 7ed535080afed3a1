// Decides whether a client is told that its whole request was refused, and with which effect. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "session/session.h"

namespace rq::session {

struct Attempt {
  std::span<const Statement> statements;
  bool only_pending = false;     // a transaction has begun in the session, but never on a node
  bool is_repeat = false;        // the client says that it has sent the request before
  bool may_be_resent = false;    // an earlier request may have had its idempotency key
  bool resent_by_relay = false;  // after an attempt with an unknown effect
};

struct Refusal {
  enum class Kind : std::uint8_t {
    InDoubt,       // an earlier attempt may have run the statements that this one did not reach
    Stale,         // no retry can find out what an earlier attempt did
    Unauthorized,  // these two: the client can send the same request elsewhere
    Unavailable,
  };
  Kind kind;
  WriteEffect effect;  // of all attempts
  Error error;         // of this one
};

// None: the client gets the outcome of each statement.
std::optional<Refusal> refusal_of(const Report& report, const Attempt& attempt);
// Of a statement that has failed. If it was turned away, an earlier request with its key may have stored it.
WriteEffect effect_of(const Report& report, const Attempt& attempt, std::size_t statement);

}  // namespace rq::session
