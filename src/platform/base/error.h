// An error is a code, on which callers should base decisions, and a detail for people. error.cc has the standard text
// of each code. CONTRIBUTING.md says which texts must not change.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace rq {

enum class Errc {
  // leadership and cluster
  NotLeader,           // the operation needs the leader and this node is not it (a leader may be known)
  LeaderNotFound,      // no leader is known
  LeadershipLost,      // the proposal's fate is unknown: leadership went away before it was committed
  TransferInProgress,  // leadership is being handed over
  Timeout,             // a deadline passed
  Busy,                // a bounded queue is full
  NotOpen,             // the store is not open yet, or is closed
  NotReady,
  StaleRead,  // freshness bound not met
  Unauthorized,
  AlreadyExists,
  NotFound,
  // requests
  BadRequest,  // detail: the whole text for the client
  DisallowedPragma,
  DeadlineExceeded,  // an already expired db_timeout
  OpenTransaction,   // the request ended with a transaction open
  KeyReused,         // its Idempotency-Key is another request's; nothing was done
  // A transaction over several requests is over, and the request was not executed. Detail: why.
  TransactionTimeout,  // it was open for too long
  TransactionLost,     // any other reason: the leader changed, it had ended before ...
  TransactionConflict,  // a concurrent transaction would get other results on the current database
  Sql,               // an SQL error that concerns the whole request; detail: SQLite's text
  // devices and peers
  Io,       // a system call failed; detail: operation, path, reason
  NoSpace,  // the disk (or the file size limit) is full
  Corrupt,  // stored bytes contradict themselves; detail: where
  Truncated,
  Unproven,     // a replay of the history archive cannot show that it has reached the original state
  Unsupported,  // unknown version of a format or a message
  TooLarge,     // a limit was exceeded
  Closed,       // the other side, or we, closed
  Unreachable,  // a peer could not be dialled; detail: Go-like text for the client
  Canceled,
  Internal,
};

// What a failed request did to the database (docs/reference/errors.md#did-the-write-happen). The code that detects the
// failure sets it, and everything else passes it on. It is never derived from the code or the text, except for the
// errors of older nodes (transport/codec.cc).
enum class WriteEffect : std::uint8_t {
  Unknown,    // it may have been committed, or may still be
  None,       // nothing was changed, and nothing will be
  Committed,  // it was executed, and only its response is missing
};

// Distinguishes errors that have the same code, for the few callers that must.
enum class Cause : std::uint8_t {
  Unspecified,
  IndexNotReached,    // Busy: the node has not applied the index that a read waits for
  ConnectionRefused,  // Unreachable: nothing listens at the address
  NotApplied,         // Timeout: leadership was confirmed, but the node has not applied the entries before the read
  NoDescriptors,      // NoSpace: the process or the system has too many open files
  Locked,             // Busy: other transactions have held the write lock for too long
  // Why a transaction was rolled back, with TransactionLost.
  Failover,    // its leader has changed or stopped
  Disconnect,  // a request or a response was lost
  Canceled,    // by an operator
  Revoked,     // its user has lost access
  DiskFull,
  Memory,
  Overloaded,  // Busy: the node works, but has too much to do
};

struct Error {
  Errc code = Errc::Internal;
  std::string detail;
  WriteEffect effect = WriteEffect::Unknown;
  Cause cause = Cause::Unspecified;

  // The text for people and clients: the code's fixed text, or the detail where the code has none.
  std::string text() const;
  bool operator==(const Error&) const = default;
};

std::string_view fixed_text(Errc code);  // empty: the detail is the text
Errc errc_of_errno(int number);          // NoSpace for a full disk, a quota or the file size limit; otherwise Io

// Whether another attempt can succeed once there is a leader. It says nothing about the effect of this one.
constexpr bool awaits_leader(Errc code) {
  return code == Errc::NotLeader || code == Errc::LeaderNotFound || code == Errc::TransferInProgress ||
         code == Errc::NotReady || code == Errc::Unreachable;
}

// The error of a request that certainly changed nothing.
Error without_effect(Errc code, std::string detail = {});
Error without_effect(Error error);

inline Error overloaded(std::string detail) {
  return {.code = Errc::Busy, .detail = std::move(detail), .cause = Cause::Overloaded};
}

// "none", "committed" or "unknown": the value of the header X-Rqlite-Effect and of the field "effect".
std::string_view effect_name(WriteEffect effect);
WriteEffect effect_named(std::string_view name);  // Unknown for any other string

}  // namespace rq
