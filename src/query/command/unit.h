// What became of a transaction over several requests, told by the outcome of its request in the log (pb::Unit). Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "command/outcome.h"

namespace rq::command {

enum class Fate : std::uint8_t {
  Done,
  Refused,    // it met another state than its view had: nothing was done, run it again. Tells of a bug in the gate
  NeverDone,  // nothing was done, nor will be: another leader came first, or it never got into the log
  Forgotten,  // asked too late: nobody knows any more
  Failed,     // nothing was done, for another reason (Outcome::error): no space in the database (max_page_count)
};
Fate fate_of(const Outcome& outcome);

// Outcome::error of these.
inline constexpr const char* kRefused =
    "the transaction met another state than it had seen: nothing was done, run it again";
inline constexpr const char* kNeverDone = "the transaction was not committed: nothing was done, run it again";
inline constexpr const char* kWasCanceled = "the transaction was canceled and rolled back";  // Fate::NeverDone
inline constexpr const char* kForgotten =
    "whether the transaction was committed is not known any more: it was asked too late";
// Also for an idempotent request (pb::Session::load_count).
inline constexpr const char* kReplaced =
    "the database was replaced after the previous response, so the outcome of an earlier attempt is unknown";
// Not an Outcome::error: a load has come between two statements of a READ COMMITTED transaction.
inline constexpr const char* kReplacedAfterBegin =
    "the transaction was rolled back: the database was replaced after it began";
// pb::Session::since.
inline constexpr const char* kExpired =
    "the session token is older than the idempotency records, so the outcome of an earlier attempt is unknown";
// pb::Request::erases_responses.
inline constexpr const char* kErased =
    "the request was executed earlier, but its response was erased, so its outcome is unknown";

// Idempotency records and the responses of peers encode a rejection as one of the texts above, which therefore belong
// to those formats. Only decode_rejection() compares them.
enum class Rejection : std::uint8_t { None, Refused, NeverDone, Canceled, Forgotten, Replaced, Expired, Erased };
Rejection decode_rejection(std::string_view error);
// Whether the log has rejected an idempotent request because it cannot check it.
constexpr bool is_stale(Rejection rejection) {
  return rejection == Rejection::Replaced || rejection == Rejection::Expired || rejection == Rejection::Erased;
}

}  // namespace rq::command
