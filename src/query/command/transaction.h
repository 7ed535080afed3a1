// What ties a request to a transaction that stays open over several of them (session/backend.h says what is done with
// it). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/types.h"
#include "command/outcome.h"

namespace rq::command {

struct Transaction {
  static constexpr std::string_view kBegin = "begin", kDeferred = "deferred", kImmediate = "immediate",
                                    kExclusive = "exclusive", kReadOnly = "readonly", kConcurrent = "concurrent";
  std::string ticket;  // one of these words opens a transaction; empty: there is none
  Counters counters;
  std::string secret;  // Ticket::secret for a transaction that is opened; empty: a random one
};

// The transaction is over, and Error::effect says how it ended. A retry of the request would not change that.
inline bool ends_transaction(Errc code) {
  return code == Errc::TransactionTimeout || code == Errc::TransactionLost || code == Errc::TransactionConflict;
}

inline Error rolled_back(Cause cause, std::string detail) {
  return {Errc::TransactionLost, std::move(detail), WriteEffect::None, cause};
}
// The cause for a transaction that has to be rolled back because of this error.
Cause rollback_cause(const Error& error);
// The field "cause" of /db/session (docs/reference/http.md#causes).
std::string_view cause_name(const Error& error);

// What a client holds while its transaction is open. Made by the node that he asked first.
struct Ticket {
  std::string secret;  // 16 random bytes
  Index since;         // applied there when it was made

  static Ticket make(Rng& rng, Index applied);
  static std::optional<Ticket> parse(std::string_view text);  // nullopt: it is none
  std::string text() const;
  // 16 bytes: by this the transaction is known in the cluster (pb::Once::key). Another user's are others.
  std::string key(std::string_view user) const;
};

}  // namespace rq::command
