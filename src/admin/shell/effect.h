// What a failed request did to the database, and how the shell words it. Pure.
#pragma once

#include <optional>
#include <string_view>

#include "base/error.h"
#include "web/client.h"

namespace rq::shell {

inline constexpr std::string_view kEffectHeader = "X-Rqlite-Effect";

// Nothing: the response comes from an older server, or from a proxy.
std::optional<WriteEffect> stated_effect(const web::Response& response);

// The effect of a request that failed with this status, or with status 200 and a top-level error. Without the header it
// follows from the status, and for status 200 from `error`.
WriteEffect effect_of(const web::Response& response, std::string_view error = {});

inline bool is_server_gone(const Error& error) {
  return error.code == Errc::Unreachable || error.code == Errc::Timeout || error.code == Errc::Closed;
}

// The error of a request that cannot have committed anything, such as a query or a part of an open transaction.
Error as_harmless(Error error);

// If the shell has stopped waiting for SQL that may still commit, adds how to stop it.
Error with_cancel_advice(Error error);

// What the user must know in addition to the error. Empty for WriteEffect::None.
std::string_view effect_note(WriteEffect effect);

}  // namespace rq::shell
