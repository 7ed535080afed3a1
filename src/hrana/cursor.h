// What /v3/cursor answers behind its first line: a line for each row.
//
// A read that comes alone may have any number of rows: they are read, and go out, a piece at a time, on a state of the
// database that is held until then (a transaction that only reads). All else was run before, and is here as a whole.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/byte_source.h"
#include "hrana/conversation.h"

namespace rq::hrana {

std::string cursor_lines(const std::vector<Outcome>& steps);

// `read`: Conversation::Ended::rest. The source is used and let go of on the caller's net thread.
std::shared_ptr<ByteSource> cursor_rows(session::Backend& backend, const Caller& caller, pb::Request read);

}  // namespace rq::hrana
