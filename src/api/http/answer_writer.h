// AnswerWriter: the writing half of a connection. Puts answers into one buffer and sends it; of an answer that comes in
// pieces it asks for the next one while the one before is on its way. Whose turn it is decides the connection.
//
// Used on the connection's net thread. Private to the server: included by server_parts.h.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/byte_source.h"
#include "base/result.h"
#include "http/server.h"
#include "http/server_stream.h"

namespace rq::http {

class Http1Connection;
class HttpExchange;
class NetThread;

class AnswerWriter {
 public:
  using SteadyTime = std::chrono::steady_clock::time_point;

  AnswerWriter(Http1Connection& connection, NetThread& owner, Stream& stream)
      : connection_(connection), owner_(owner), stream_(stream) {}

  // Bytes are on their way, and nothing may be added: the connection's on_written() tells when.
  bool writing() const { return writing_; }
  // The last answer has more pieces: they go out before any other answer.
  bool streaming() const { return streaming_ != nullptr; }
  // The answer that was added last is for somebody else to go on with: nothing may be added behind its head.
  bool leaving() const { return rest_ != nullptr; }
  std::function<void(std::unique_ptr<Outlet>)> take_rest() { return std::exchange(rest_, nullptr); }
  std::function<bool()> take_revocation_check() { return std::exchange(revoked_, nullptr); }
  // The client of the streamed response has lost its access.
  bool revoked() const { return streaming() && revoked_ && revoked_(); }
  bool chunked() const { return chunked_; }
  bool piece_waits() const { return pulled_.has_value(); }
  bool unfinished() const { return streaming() || unsent(); }
  SteadyTime last_write() const { return last_write_; }

  void add(const HttpExchange& exchange, Response&& answer);
  void add_continue() { out_ += "HTTP/1.1 100 Continue\r\n\r\n"; }
  // Adds the piece that waits, when all before it is sent. False: the answer's source failed, which is logged.
  bool add_piece();
  // Asks for the next piece, unless it is here or was asked for. The connection's on_piece() gets it.
  void pull();
  void take(Result<Piece>&& piece);

  // Sends what was added; what the socket doesn't take at once follows by itself. False: the client is gone.
  bool send();
  void written(std::size_t size);
  void drop();  // the connection is closed

 private:
  bool unsent() const { return out_at_ < out_.size(); }
  void consume(std::size_t size);  // so many bytes were sent
  void compose(const HttpExchange& exchange, const Response& answer);
  void append_chunk(std::string_view bytes);
  void append_number(std::size_t value, int base = 10);

  Http1Connection& connection_;
  NetThread& owner_;
  Stream& stream_;
  std::string out_;  // being written from out_at_ on
  std::size_t out_at_ = 0;
  std::shared_ptr<ByteSource> streaming_;  // what is left of the answer that is being written
  std::optional<Result<Piece>> pulled_;    // the next piece of it
  std::function<void(std::unique_ptr<Outlet>)> rest_;
  std::function<bool()> revoked_;            // of streaming_ or rest_
  std::optional<std::uint64_t> announced_;  // the part of a stream's Content-Length that is still to be added
  bool writing_ = false, chunked_ = false, pulling_ = false;
  SteadyTime last_write_ = std::chrono::steady_clock::now();
};

}  // namespace rq::http
