// Converts between the two forms of a response body: an http::Outlet that is written to, and a ByteSource that is read.
// The receiver reads a change stream as a source, and the sender writes that to its client.
//
// Threads: the given net thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/byte_source.h"
#include "http/outlet.h"
#include "relay/net_threads.h"

namespace rq::relay {

// Calls `rest` with one end of a socket pair, and returns what it writes there. The source fails if the outlet is
// closed before its last chunk; the outlet sees a disconnect when the source is destroyed. Errc::Io.
Result<std::shared_ptr<ByteSource>> read_outlet(NetThread thread,
                                                const std::function<void(std::unique_ptr<http::Outlet>)>& rest,
                                                std::function<bool()> revoked);

// Sends all of `source`. Resets the connection if that fails, and drops the source when the client is gone or stalls.
void write_outlet(NetThread thread, std::shared_ptr<ByteSource> source, std::unique_ptr<http::Outlet> outlet);

// Decodes the chunked transfer coding as this server writes it: without extensions and trailers.
class ChunkDecoder {
 public:
  void add(std::string_view in, std::string& out);
  [[nodiscard]] bool complete() const { return complete_; }

 private:
  std::string size_line_;
  std::size_t left_ = 0;  // of the current chunk, with its CRLF
  bool complete_ = false;
};

}  // namespace rq::relay
