// Whether a request may be sent again after an attempt has failed. Forwarding, the relay and libSQL streams all decide
// that here. Pure, except that it looks at the extensions of this process.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "base/error.h"
#include "command/command.pb.h"
#include "session/script.h"

namespace rq::session {

// What a second copy of a request would do.
enum class Resend : std::uint8_t {
  Unsafe,
  Read,        // nothing, like the first
  Idempotent,  // it is applied at most once; unless a retry succeeds, the outcome stays unknown
};
Resend resend_of(const pb::Request& request);

// The effect of a failed attempt, for the client. A query never has an unknown outcome.
inline WriteEffect effect_of(WriteEffect attempt, Resend resend) {
  return resend == Resend::Read ? WriteEffect::None : attempt;
}
inline bool may_resend(WriteEffect attempt, Resend resend) {
  return attempt == WriteEffect::None || resend != Resend::Unsafe;
}

enum class Scope : std::uint8_t {
  Request,     // no session: a setting can change the cluster's
  NewSession,  // no transaction is open
  Session,     // a transaction may be open
};
// Whether the script cannot change the database, by its text. With extensions a query can, through their functions.
bool only_reads(std::string_view script, Scope scope);

// Whether one of the statements can end a transaction that an earlier request began. Such a request may be the resend
// of the one that committed. `open` is that transaction; if it is null, any RELEASE counts.
bool may_end_transaction(std::span<const Statement> statements, const Nesting* open = nullptr);

}  // namespace rq::session
