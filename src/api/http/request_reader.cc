#include "http/request_reader.h"

#include <algorithm>

#include "http/large_body.h"
#include "http/server_parts.h"

namespace rq::http {

namespace beast_http = boost::beast::http;

namespace {
constexpr std::size_t kReadSmall = 4096;
constexpr std::size_t kReadLarge = 256 * 1024;
constexpr std::size_t kHeldBack = 64 * 1024;  // of requests that wait for their turn
}  // namespace

void RequestReader::read() {
  if (reading_ || connection_.closed() || half_closed_ || sink_busy_) return;
  if (finished_ && (!watching_ || has_bytes())) return;
  if (end_ - begin_ >= kHeldBack && must_wait()) return;
  // The buffer grows with what the client sends, not with what it announces.
  std::size_t chunk = parser_->is_header_done() ? std::clamp(16 * last_size_, kReadSmall, kReadLarge) : kReadSmall;
  if (const std::size_t size = end_ - begin_ + chunk;
      size > std::max(kKeptBuffer, buffer_memory_.bytes()) && !buffer_memory_.try_resize(size)) {
    if (has_bytes() && must_wait()) return;
    chunk = kReadSmall;
  }
  if (begin_ > 0) {
    buffer_.erase(0, begin_);
    end_ -= begin_;
    begin_ = 0;
  }
  reading_ = true;
  stream_.async_read(buffer_, end_, chunk,
                     [connection = connection_.shared_from_this()](const error_code& error, std::size_t size) {
                       connection->on_read(error, size);
                     });
}

void RequestReader::arrived(std::size_t size) {
  end_ += size;
  last_size_ = size;
  last_read_ = std::chrono::steady_clock::now();
}

void RequestReader::forget() {
  discharge();
  if (!reading_) free_buffer();
  begin_ = end_ = 0;
}

void RequestReader::free_buffer() {
  std::string().swap(buffer_);
  buffer_memory_.release();
}

void RequestReader::drain() {
  if (reading_) return;
  reading_ = true;
  stream_.async_read(buffer_, 0, buffer_memory_.try_resize(kReadLarge) ? kReadLarge : kReadSmall,
                     [connection = connection_.shared_from_this()](const error_code& error, std::size_t size) {
                       connection->on_read(error, size);
                     });
}

bool RequestReader::must_wait() const {
  if (incoming_ || in_request_ || exchanges_.empty()) return false;
  const bool reads = bytes().starts_with("GET ") && std::ranges::all_of(exchanges_, [](const auto& exchange) {
                       return exchange->request.method == "GET";
                     });
  return !reads || exchanges_.size() >= limits_.pipelined;
}

void RequestReader::parse() {
  while (!connection_.closed() && !sink_busy_ && step()) {
  }
  if (begin_ == end_ && !reading_) {  // else more is being read to where it ends
    begin_ = end_ = 0;
    if (buffer_.size() > kKeptBuffer || buffer_memory_.bytes() != 0) free_buffer();
  }
  if (half_closed_ && !sink_busy_ && !(begin_ < end_ && must_wait())) {
    finished_ = true;
    // the rest of it never comes
    if (incoming_ && apart_ && !incoming_->responded) std::erase(exchanges_, incoming_);
    incoming_.reset();
    sink_.reset();
  }
}

// False: there is nothing more to do with what is here.
bool RequestReader::step() {
  if (incoming_ && parser_->is_done()) {
    finish_request();
    return true;
  }
  if (finished_ || begin_ == end_ || (!in_request_ && !begin_request())) return false;
  error_code error;
  const std::size_t used = parser_->take(bytes(), error);
  begin_ += used;
  if (!charge(used)) {
    (void)limits_.budget->refuse(0);  // counts it
    refuse(503, "503 Service Unavailable: too many large requests");
    return false;
  }
  if (error) {
    refuse(error);
    return false;
  }
  if (!parser_->is_header_done() || (!incoming_ && !open_request()) || !take_body()) return false;
  return parser_->is_done() || used > 0;
}

bool RequestReader::begin_request() {
  // Empty lines between requests are allowed.
  while (begin_ < end_ && (buffer_[begin_] == '\r' || buffer_[begin_] == '\n')) ++begin_;
  if (begin_ == end_ || must_wait()) return false;
  in_request_ = true;
  request_began_ = last_read_;
  return true;
}

// The head is here: who takes the body? False: nothing more is to be parsed.
bool RequestReader::open_request() {
  if (parser_->http11() && !parser_->has_host()) {
    refuse(400, "400 Bad Request: missing required Host header");
    return false;
  }
  auto exchange = std::make_shared<HttpExchange>();
  exchange->connection = connection_.shared_from_this();
  exchange->net_thread = owner_.number;
  exchange->keep_alive = parser_->keep_alive() && owner_.server.accepts();
  exchange->http10 = !parser_->http11();
  exchange->request = std::move(parser_->request());
  exchange->request.client = connection_.address();
  number_.note(owner_.server.request_numbers(), exchange->request.target);
  exchange->head = exchange->request.method == "HEAD";
  // What follows a WebSocket handshake is not HTTP.
  if (exchange->request.websocket && exchange->request.method == "GET") exchange->keep_alive = false;
  const bool waits = !parser_->is_done() && parser_->expects_continue();
  exchange->body_has_arrived = parser_->is_done();
  sink_ = owner_.server.service().open(exchange);
  if (const std::uint64_t length = parser_->content_length().value_or(0);
      length > kUnreservedBytes && length <= limits_.body_bytes && !sink_ && !exchange->responded)
    collect_large(exchange, length);
  apart_ = sink_ || exchange->responded;
  if (apart_) exchanges_.push_back(exchange);
  if (exchange->responded && waits) {  // the body may never come: whatever comes next can't be told from it
    exchange->keep_alive = false;
    finished_ = true;
    return false;
  }
  incoming_ = std::move(exchange);
  continue_due_ = waits;
  return true;
}

void RequestReader::collect_large(const std::shared_ptr<HttpExchange>& exchange, std::size_t announced) {
  large_ = true;
  sink_ = collect_large_body(owner_.server, exchange, announced);
}

// What was parsed of the body. False: the connection ends.
bool RequestReader::take_body() {
  std::string& body = parser_->body();
  if (!apart_ || large_) {
    if (std::max<std::uint64_t>(collected_ + body.size(), parser_->content_length().value_or(0)) > limits_.body_bytes) {
      refuse(413, "413 Request Entity Too Large");
      return false;
    }
    if (!large_) {
      if (body.size() <= kUnreservedBytes) return true;
      apart_ = true;
      exchanges_.push_back(incoming_);
      collect_large(incoming_, 0);
    }
    collected_ += body.size();
  }
  if (incoming_->responded) sink_.reset();
  std::string piece = std::exchange(body, {});
  if (piece.empty()) return true;
  if (sink_) {
    sink_busy_ = true;
    const auto told = std::make_shared<LastWord<bool>>(
        owner_.server, true, [connection = connection_.shared_from_this()](bool lost) {
          connection->owner().post([connection, lost] { connection->on_sink(lost); });
        });
    sink_->write(std::move(piece), [told] { told->say(false); });
    return true;
  }
  thrown_away_ += piece.size();
  if (thrown_away_ <= limits_.body_bytes) return true;
  connection_.close();
  return false;
}

bool RequestReader::sink_took(bool lost) {
  sink_busy_ = false;
  if (lost && incoming_ && !incoming_->responded) {  // it is all the same to who has his answer
    refuse(500, "500 Internal Server Error");
    return false;
  }
  last_read_ = std::chrono::steady_clock::now();
  return true;
}

void RequestReader::finish_request() {
  const std::shared_ptr<HttpExchange> exchange = std::exchange(incoming_, nullptr);
  const std::shared_ptr<BodySink> sink = std::exchange(sink_, nullptr);
  const bool apart = apart_;
  if (!apart) {
    exchange->request.body = std::move(parser_->body());
    exchange->memory = std::move(small_memory_);
  }
  if (!exchange->keep_alive) finished_ = true;
  watching_ = finished_ && exchange->request.method == "POST";
  next_request();
  if (!apart) {
    exchanges_.push_back(exchange);
    // After all sockets that are ready have been read: a system call between two requests would take their caches.
    return owner_.post(exchange, [&service = owner_.server.service(), exchange] { service.handle(exchange); });
  }
  if (sink && !exchange->responded) sink->end();
}

void RequestReader::next_request() {
  parser_.emplace(limits_.header_bytes);
  in_request_ = false;
  apart_ = false;
  continue_due_ = false;
  large_ = false;
  thrown_away_ = collected_ = 0;
  discharge();
}

void RequestReader::refuse(const error_code& error) {
  if (error == beast_http::error::header_limit) return refuse(431, "431 Request Header Fields Too Large");
  if (error == beast_http::error::bad_version) {
    // A space in the target looks like a bad version; only what calls itself HTTP gets 505.
    const std::string_view line = bytes();
    const std::string_view first = line.substr(0, line.find('\r'));
    const std::size_t space = first.rfind(' ');
    const bool three_words = space != std::string_view::npos && std::count(first.begin(), first.end(), ' ') == 2;
    if (three_words && first.substr(space + 1).starts_with("HTTP/"))
      return refuse(505, "505 HTTP Version Not Supported: unsupported protocol version");
  }
  refuse(400, "400 Bad Request");
}

// What came can't be understood or is too much: no common headers, and the connection ends.
void RequestReader::refuse(int status, std::string_view text) {
  finished_ = true;
  refused_ = true;
  const std::shared_ptr<HttpExchange> unfinished = std::exchange(incoming_, nullptr);
  sink_.reset();
  std::string().swap(parser_->body());
  if (unfinished && unfinished->responded) return;  // while its body came: there is no second answer
  if (unfinished) {
    unfinished->gone.store(true, std::memory_order_relaxed);
    std::erase(exchanges_, unfinished);
  }
  auto exchange = std::make_shared<HttpExchange>();
  exchange->connection = connection_.shared_from_this();
  exchange->keep_alive = false;
  exchange->answer = Response{.status = status, .headers = std::string(kPlainText), .body = std::string(text)};
  if (status == 503) exchange->answer->headers += kRetryAfter;
  exchanges_.push_back(std::move(exchange));
}

// Reserves memory for the head, and for a body that is collected here. False: there is none.
bool RequestReader::charge(std::size_t used) {
  if (!incoming_) head_bytes_ += used;
  const bool in_head = !parser_->is_header_done();
  const std::size_t head = head_bytes_ + (in_head ? end_ - begin_ : 0);
  if (in_head && head > kUnreservedBytes) return head_memory_.try_resize(head);
  if (apart_) return true;
  const std::size_t held = head + std::min(parser_->body().size(), kUnreservedBytes);
  return held <= kReadSmall || small_memory_.try_resize(held);
}

void RequestReader::discharge() {
  head_bytes_ = 0;
  head_memory_.release();
  small_memory_.release();
}

void RequestReader::drop() {
  number_.clear();
  incoming_.reset();
  sink_.reset();
}

bool RequestReader::overdue(SteadyTime now, bool busy) const {
  const auto silent = now - last_read_;
  if (incoming_ && apart_ && !sink_busy_ && silent > limits_.body_stall) return true;
  if (busy) return false;  // the server's turn
  if (!in_request_) return silent > limits_.idle_time;
  return parser_->is_header_done() ? silent > limits_.body_stall : now - request_began_ > limits_.header_time;
}

}  // namespace rq::http
