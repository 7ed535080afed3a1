// RequestReader: the reading half of a connection. Bytes become requests; each goes to the service, its body collected
// or piece by piece into a BodySink. What can't be understood, or is too much, gets an answer and ends the reading.
//
// Used on the connection's net thread. Private to the server: included by server_parts.h.
#pragma once

#include <chrono>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "http/request_parser.h"
#include "http/server.h"
#include "http/server_stream.h"

namespace rq::http {

class Http1Connection;
class HttpExchange;
class NetThread;

// The requests of a connection that are under way, in the order they came. One whose body is not collected is in it
// from its head on, and is then the last.
using Exchanges = std::deque<std::shared_ptr<HttpExchange>>;

class RequestReader {
 public:
  using SteadyTime = std::chrono::steady_clock::time_point;

  RequestReader(Http1Connection& connection, NetThread& owner, Stream& stream, const Limits& limits,
                Exchanges& exchanges)
      : connection_(connection), owner_(owner), stream_(stream), limits_(limits), exchanges_(exchanges) {}

  // Asks for more bytes, unless enough wait or no more are wanted. The connection's on_read() is told.
  void read();
  void read_ended() { reading_ = false; }
  void arrived(std::size_t size);  // so many, behind those that are here
  // Makes requests of what is here. Answers that come meanwhile are not sent: the connection does that afterwards.
  void parse();
  // `lost`: nobody will say that the sink took its piece. False: that was answered with an error.
  bool sink_took(bool lost);

  // Nothing more is parsed; the connection ends when all is answered.
  void finish() { finished_ = true; }
  bool finished() const { return finished_; }
  // The last request of the connection is a POST, and the pending read only notices whether its client leaves.
  bool watching() const { return watching_; }
  bool refused() const { return refused_; }  // the client may still be sending
  // The client sends no more; what is here is still answered.
  void end_of_input() { half_closed_ = true; }
  void forget();     // what is here
  void drain();      // reads on, and throws away what comes
  void discharge();  // the request that was coming in is not held any more
  void drop();       // the connection is closed

  // Requests side by side only read (RFC 9112 section 9.3.2): this one waits for the answers of those before it.
  bool must_wait() const;
  bool has_bytes() const { return begin_ < end_; }
  bool reading() const { return reading_; }
  std::string_view bytes() const { return std::string_view(buffer_).substr(begin_, end_ - begin_); }  // not yet parsed
  bool in_request() const { return in_request_; }
  const HttpExchange* incoming() const { return incoming_.get(); }
  bool in_body() const { return incoming_ != nullptr; }
  // True once for each: the client waits for "100 Continue", and all before is answered.
  bool continue_due() {
    return continue_due_ && (exchanges_.empty() || exchanges_.front() == incoming_) &&
           std::exchange(continue_due_, false);
  }
  SteadyTime last_read() const { return last_read_; }
  // The client was silent for longer than it may be. `busy`: it waits for an answer.
  bool overdue(SteadyTime now, bool busy) const;

 private:
  bool step();
  bool begin_request();
  void next_request();
  bool open_request();
  bool take_body();
  void finish_request();
  void refuse(const boost::system::error_code& error);
  void refuse(int status, std::string_view text);
  bool charge(std::size_t used);
  void free_buffer();
  void collect_large(const std::shared_ptr<HttpExchange>& exchange, std::size_t announced);

  Http1Connection& connection_;
  NetThread& owner_;
  Stream& stream_;
  const Limits& limits_;
  Exchanges& exchanges_;
  std::string buffer_;  // bytes read and not parsed: [begin_, end_)
  std::size_t begin_ = 0, end_ = 0;
  std::optional<RequestParser> parser_{std::in_place, limits_.header_bytes};
  std::shared_ptr<HttpExchange> incoming_;  // its head is parsed, its body not yet
  std::shared_ptr<BodySink> sink_;          // of incoming_
  RequestNumbers::Entry number_;
  std::size_t thrown_away_ = 0;
  std::size_t head_bytes_ = 0, collected_ = 0;  // of the request that is coming in: its head, and its large body
  std::size_t last_size_ = 0;                   // of a read
  MemoryBudget::Reservation head_memory_{*limits_.budget, MemoryBudget::Use::Work};
  MemoryBudget::Reservation small_memory_{*limits_.budget, MemoryBudget::Use::SmallRequest};  // goes to the exchange
  MemoryBudget::Reservation buffer_memory_{*limits_.budget, MemoryBudget::Use::ReadAhead};
  bool large_ = false;                      // sink_ collects the body (large_body.h)
  bool apart_ = false;                      // the body of incoming_ is not collected: it goes to the sink, or nowhere
  bool sink_busy_ = false, continue_due_ = false, in_request_ = false;
  bool reading_ = false, half_closed_ = false, finished_ = false, refused_ = false, watching_ = false;
  SteadyTime last_read_ = std::chrono::steady_clock::now(), request_began_ = last_read_;
};

}  // namespace rq::http
