// Describes an HTTP request for routing::Route, on a node that does not run it. Pure.
#pragma once

#include "http/server.h"
#include "session/resend.h"

namespace rq::relay {

// By its route and, for SQL, by its statements. A large body is not parsed, and counts as a write.
// `identified`: all attempts have the same command::RelayedWrite.
routing::Kind kind_of(const http::Request& request, bool identified = false);
bool needs_write_id(const http::Request& request);  // being identified makes it idempotent

// What a node that cannot serve the request's database may report. Unknown if the request can be the resend of a write:
// it has an idempotency key, or ends a transaction that an earlier request began.
WriteEffect effect_of_refusal(const http::Request& request);

// Whether its route takes the body as a stream of any size.
bool is_upload(const http::Request& request);

}  // namespace rq::relay
