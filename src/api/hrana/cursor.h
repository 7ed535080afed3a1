// The entries of a cursor, each as one line of JSON.
//
// A read that comes alone may have any number of rows: they are read and sent a chunk at a time, in a read-only
// transaction that lasts until the end. All other steps have run before, and their results may be in spill files.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "base/byte_source.h"
#include "base/rope.h"
#include "hrana/conversation.h"

namespace rq::hrana {

// Ends the body of a cursor over HTTP, where newer drivers require it. WebSocket clients reject it.
inline constexpr std::string_view kCursorTrailer = "{\"type\":\"replication_index\",\"replication_index\":null}\n";

// Appends the entries of steps that have run. They are to be read through RowsToLines (results.h).
void append_cursor_entries(Rope& out, const std::vector<Outcome>& steps);

// The lines of Conversation::Ended::rest, followed by `trailer` unless the last one is an `error` entry. The source is
// used and released on the caller's net thread.
std::shared_ptr<ByteSource> cursor_rows(session::Backend& backend, const Caller& caller, pb::Request read,
                                        std::string_view trailer);

}  // namespace rq::hrana
