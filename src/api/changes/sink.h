// Sink: where batches of changes go: a web hook, standard output, or a file.
//
// A batch is a JSON text without line ends. send() blocks; success means that the other side has it for good, an error
// that it may or may not have it. Errors: Errc::Canceled; all others are worth another try, the detail is for people
// and holds no secret. One thread sends; cancel() comes from any, also while send() runs, and ends all that follow,
// too.
//
// Web hook: POST; the status code alone decides, and each 2xx is a success. 413 is Errc::TooLarge. 307 and 308 are
// followed; 301 and 302 aren't, since they would turn the request into a GET without its body. Signed, if there is a
// key:
//   X-Rqlite-Signature: t=SECONDS,v1=HEX    HEX: HMAC-SHA256 of "SECONDS.BODY" with the key
// Standard output: a line each; waits as long as the reader takes nothing.
// File: a line each, synced. It is opened anew for each batch, so that it may be moved, cut or removed at any time. A
// line that couldn't be written as a whole is taken back; behind one that a crash cut off a new line begins.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/result.h"
#include "changes/cdc_config.h"
#include "io/disk.h"

namespace rq::changes {

class Sink {
 public:
  virtual ~Sink() = default;
  virtual Result<> send(const std::string& batch) = 0;
  virtual void cancel() noexcept = 0;
  // How long the receiver asked to be left alone when the last send() failed; at most an hour.
  virtual std::chrono::nanoseconds retry_after() const { return {}; }
};

// Shared by the sinks of several databases that write lines to the same file or descriptor. They write one at a time.
struct SharedOutput {
  std::mutex mutex;
  std::string line;  // on its way to standard output; if its sink is canceled, the next one completes it
  std::size_t written = 0;
};

// What a sink needs beside its configuration; all of it outlives the sink.
struct SinkWorld {
  io::Disk& disk;
  const Clock& clock;
  std::string content_type;
  // Asked 20 times a second while a web hook is waited for: true ends the request as cancel() does, but not those that
  // follow. May be unset.
  std::function<bool()> useless;
  int standard_output = 1;
  std::shared_ptr<SharedOutput> output = std::make_shared<SharedOutput>();
};

// Errc::BadRequest as read_cdc_config(): certificates that can't be read, a file that can't be written.
Result<std::unique_ptr<Sink>> open_sink(const CdcConfig& config, SinkWorld world);

// The header's value.
std::string signature_of(std::string_view body, std::string_view key, WallTime now);

}  // namespace rq::changes
