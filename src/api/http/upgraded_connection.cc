// Invariants
//   1. At most one read and one write (a message or the close frame) of Beast's stream are in progress, and each keeps
//      this object alive. Fetching the next fragment counts as writing.
//   2. Once closing_since_ is set, the handler receives no message and send() queues none.
//   3. The handler's closed() is called exactly once, and never from within a call that the handler made.
//   4. While admitting_, nothing is read, and large_ may be in use by a spill thread.
#include "http/upgraded_connection.h"

#include <poll.h>

#include <algorithm>
#include <deque>
#include <optional>
#include <utility>

#include "base/log.h"
#include "base/spill.h"
#include "http/large_body.h"
#include "http/server_parts.h"

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/websocket/stream.hpp>
#pragma GCC diagnostic pop

namespace rq::http {
namespace {

namespace beast = boost::beast;
namespace websocket = beast::websocket;

constexpr std::size_t kReadMin = 4096, kReadMax = std::size_t{256} * 1024, kWriteMax = std::size_t{64} * 1024;
// Messages up to this size are allowed before authentication, and do not count toward Limits::collected_bytes.
constexpr std::size_t kSmallMessage = kUnreservedBytes;
constexpr std::size_t kCongestedBytes = std::size_t{1} << 20;
constexpr std::size_t kReasonMax = 123;  // RFC 6455 section 5.5
constexpr auto kCloseTime = std::chrono::seconds(1);

SteadyTime steady_now() { return std::chrono::steady_clock::now(); }

// The server's Stream in the form that Beast needs (AsyncStream).
class Wire {
 public:
  using executor_type = net::io_context::executor_type;

  Wire(Http1Connection& connection, Stream& stream, std::string received)
      : connection_(connection), stream_(stream), in_(std::move(received)), end_(in_.size()) {}

  executor_type get_executor() { return stream_.socket().get_executor(); }

  template <class Buffers, class Handler>
  void async_read_some(const Buffers& buffers, Handler&& handler) {
    auto deliver = [this, buffers, handler = std::forward<Handler>(handler)](const error_code& error) mutable {
      connection_.owner().serve(&connection_);
      const std::size_t size = net::buffer_copy(buffers, net::buffer(in_.data() + begin_, end_ - begin_));
      begin_ += size;
      handler(error, size);
    };
    if (begin_ < end_) return net::post(get_executor(), [deliver = std::move(deliver)]() mutable { deliver({}); });
    const std::size_t chunk = std::clamp(net::buffer_size(buffers), kReadMin, kReadMax);
    if (chunk == kReadMin && in_.capacity() > kKeptBuffer) std::string().swap(in_);
    begin_ = end_ = 0;
    stream_.async_read(in_, 0, chunk,
                       [this, deliver = std::move(deliver)](const error_code& error, std::size_t size) mutable {
                         end_ = size;
                         last_read = steady_now();
                         deliver(error);
                       });
  }

  template <class Buffers, class Handler>
  void async_write_some(const Buffers& buffers, Handler&& handler) {
    out_.resize(std::min(net::buffer_size(buffers), kWriteMax));
    net::buffer_copy(net::buffer(out_), buffers);
    writing_since = steady_now();
    stream_.async_write_some(
        out_, [this, handler = std::forward<Handler>(handler)](const error_code& error, std::size_t size) mutable {
          connection_.owner().serve(&connection_);
          writing_since.reset();
          if (out_.capacity() > kKeptBuffer) std::string().swap(out_);
          handler(error, size);
        });
  }

  // Beast calls this after its close frame. Closing a socket with unread input resets it, which can discard that frame,
  // so the input is read to its end first.
  template <class Handler>
  friend void async_teardown(beast::role_type, Wire& wire, Handler&& handler) {
    wire.finished = true;
    wire.stream_.finish_sending();
    wire.discard_input(std::forward<Handler>(handler));
  }
  friend void beast_close_socket(Wire& wire) { wire.stream_.close(); }

  SteadyTime last_read = steady_now();
  std::optional<SteadyTime> writing_since;
  bool finished = false;  // nothing more is sent

 private:
  template <class Handler>
  void discard_input(Handler handler) {
    begin_ = end_ = 0;
    stream_.async_read(in_, 0, kReadMax,
                       [this, handler = std::move(handler)](const error_code& error, std::size_t) mutable {
                         connection_.owner().serve(&connection_);
                         if (!error) return discard_input(std::move(handler));
                         handler(error_code());
                       });
  }

  Http1Connection& connection_;
  Stream& stream_;
  std::string in_, out_;
  std::size_t begin_ = 0, end_ = 0;  // in_[begin_, end_) has not been passed to Beast yet
};

class WebSocketConnection final : public UpgradedConnection,
                                  public WebSocket,
                                  public std::enable_shared_from_this<WebSocketConnection> {
 public:
  WebSocketConnection(std::shared_ptr<Service> service, std::shared_ptr<Http1Connection> connection, Stream& stream,
                      std::string received)
      : service_(std::move(service)), connection_(std::move(connection)), server_(connection_->owner().server),
        stream_(stream), socket_(*connection_, stream, std::move(received)),
        queue_memory_(*server_.limits().budget, MemoryBudget::Use::Buffer) {}

  void start(const Request& request, Upgrade upgrade);

  // UpgradedConnection
  void sweep(SteadyTime now, bool stopping) override;
  bool idle() const override { return !handler_ || !handler_->authenticated(); }
  void disconnected() override {
    begin_closing();
    discharge();
    waiter_ = {};
  }

  // WebSocket
  void send(Rope&& message) override;
  bool congested() const override { return queued_bytes_ >= kCongestedBytes; }
  void resume() override { read(); }
  void close(CloseCode code, std::string_view reason) override;
  void abort(CloseCode code, std::string_view reason) override;
  void post(std::function<void()> work) override;

 private:
  struct Outgoing {
    std::size_t size = 0;
    std::string bytes;                      // a small message, or the fragment that is being sent
    std::shared_ptr<ByteSource> fragments;  // null: it is small
  };

  void read();
  void on_read(const error_code& error, std::size_t size);
  void on_large_read();
  void wait_for_memory();
  void deliver_large();
  void refuse(const Error& why);
  void off_thread(std::function<Result<>()> work, void (WebSocketConnection::*then)());
  std::size_t large_cost() const { return request_cost(received_, items_.items()); }
  bool charge();
  void discharge() { server_.collected.fetch_sub(std::exchange(charged_, 0), std::memory_order_relaxed); }
  void write();
  void write_fragment(Result<Piece>&& piece);
  void on_written(const error_code& error, bool message_done);
  void charge_queue() { queue_memory_.force_resize(small_bytes_ - small_bytes_ % kUnreservedBytes); }
  void begin_closing();
  void ping();
  bool client_hung_up();
  Wire& wire() { return socket_.next_layer(); }

  const std::shared_ptr<Service> service_;  // null unless the handshake was bound to one
  const std::shared_ptr<Http1Connection> connection_;
  ServerImpl& server_;
  Stream& stream_;
  websocket::stream<Wire, false> socket_;
  std::shared_ptr<WebSocketHandler> handler_;  // null during the handshake and after closed()
  // The message that is arriving has received_ bytes so far: those of large_, then the first filled_ of message_.
  Rope large_;
  std::string message_;
  std::size_t received_ = 0, filled_ = 0, charged_ = 0;
  ItemCounter items_;
  MemoryBudget::Waiter waiter_;
  MemoryBudget::Reservation message_memory_;
  std::deque<Outgoing> queue_;                          // while writing_, the front is being sent
  std::size_t queued_bytes_ = 0, small_bytes_ = 0;      // of all messages; of the small ones
  MemoryBudget::Reservation queue_memory_;              // for the small ones: ropes account for themselves
  std::optional<websocket::close_reason> close_frame_;  // to be sent after queue_
  std::optional<SteadyTime> closing_since_;
  const SteadyTime opened_ = steady_now();
  SteadyTime pinged_ = opened_;
  bool reading_ = false, admitting_ = false, writing_ = false, pinging_ = false;
};

void WebSocketConnection::start(const Request& request, Upgrade upgrade) {
  using beast::http::field;
  beast::http::request<beast::http::empty_body> handshake(beast::http::verb::get, "/", 11);
  handshake.set(field::host, request.host);
  handshake.set(field::connection, "upgrade");
  handshake.set(field::upgrade, "websocket");
  if (!request.rare().websocket_key.empty()) handshake.set(field::sec_websocket_key, request.rare().websocket_key);
  handshake.set(field::sec_websocket_version, request.rare().websocket_version);
  socket_.set_option(
      websocket::stream_base::decorator([subprotocol = upgrade.subprotocol](websocket::response_type& response) {
        response.set(field::server, "rqlited");
        if (!subprotocol.empty()) response.set(field::sec_websocket_protocol, subprotocol);
      }));
  socket_.auto_fragment(false);
  socket_.async_accept(handshake, [self = shared_from_this(), open = std::move(upgrade.open)](const error_code& error) {
    if (error || self->closing_since_) return self->connection_->close();
    self->handler_ = open(self);
    self->read();
  });
}

// ---- reading

void WebSocketConnection::read() {
  if (reading_ || admitting_ || closing_since_ || !handler_ || server_.stopping()) return;
  if (received_ == 0 && (congested() || !handler_->wants_message())) return;
  reading_ = true;
  socket_.read_message_max(handler_->authenticated() ? server_.limits().body_bytes : kSmallMessage);
  message_.resize(std::max(message_.size(), filled_ + std::clamp(received_, kReadMin, kReadMax)));
  socket_.async_read_some(
      net::buffer(message_.data() + filled_, message_.size() - filled_),
      [self = shared_from_this()](const error_code& error, std::size_t size) { self->on_read(error, size); });
}

void WebSocketConnection::on_read(const error_code& error, std::size_t size) {
  connection_->owner().serve(connection_.get());
  reading_ = false;
  if (closing_since_ && writing_) return;  // the write ends the connection
  if (error || closing_since_) return connection_->close();
  if (!socket_.got_text()) return close(CloseCode::UnsupportedData, "only text messages are supported");
  received_ += size;
  filled_ += size;
  if (received_ > kSmallMessage) return on_large_read();
  if (socket_.is_message_done() && !server_.stopping()) {
    message_.resize(filled_);
    received_ = filled_ = 0;
    handler_->receive(std::exchange(message_, {}), {});
  }
  read();
}

// As with an HTTP body, only a complete message waits for the memory to run it, so incomplete ones cannot deadlock.
void WebSocketConnection::on_large_read() {
  if (!charge()) return close(CloseCode::TryAgainLater, "too many large requests are being received; retry later");
  MemoryBudget& budget = *server_.limits().budget;
  if (large_cost() > budget.largest()) return refuse(budget.refuse(large_cost()));
  const bool complete = socket_.is_message_done();
  if (!complete && filled_ < kReadMax) return read();
  message_.resize(std::exchange(filled_, 0));
  off_thread(
      [this, chunk = std::exchange(message_, {})] {
        items_.add(chunk);
        return large_.store(chunk);
      },
      complete ? &WebSocketConnection::wait_for_memory : &WebSocketConnection::read);
}

void WebSocketConnection::wait_for_memory() {
  admitting_ = true;
  const auto granted = [self = shared_from_this()](Result<MemoryBudget::Reservation> result) {
    self->post([self, memory = std::make_shared<Result<MemoryBudget::Reservation>>(std::move(result))] {
      if (self->closing_since_) return;
      if (!*memory) return self->refuse(memory->error());
      self->message_memory_ = *std::move(*memory);
      self->off_thread(
          [self]() -> Result<> {
            RQ_TRY(self->message_, std::exchange(self->large_, {}).read(0, self->received_));
            return {};
          },
          &WebSocketConnection::deliver_large);
    });
  };
  const Limits& limits = server_.limits();
  waiter_ = limits.budget->wait(large_cost(), steady_now() + limits.memory_wait, granted);
}

void WebSocketConnection::deliver_large() {
  if (server_.stopping()) return;
  received_ = 0;
  items_ = {};
  discharge();
  handler_->receive(std::exchange(message_, {}), std::move(message_memory_));
  read();
}

// The message has not been parsed, so there is no request to respond to.
void WebSocketConnection::refuse(const Error& why) {
  close(why.code == Errc::TooLarge ? CloseCode::MessageTooBig : CloseCode::TryAgainLater, why.text());
}

// Runs `work` on a spill thread, and then `then` on the net thread unless the socket is closing.
void WebSocketConnection::off_thread(std::function<Result<>()> work, void (WebSocketConnection::*then)()) {
  admitting_ = true;
  post_spill_io([self = shared_from_this(), work = std::move(work), then] {
    self->post([self, done = work(), then] {
      self->admitting_ = false;
      if (!done) self->refuse(done.error());
      if (!self->closing_since_) (self.get()->*then)();
    });
  });
}

// False: the large requests of all connections together exceed their limit.
bool WebSocketConnection::charge() {
  if (received_ <= kSmallMessage) return true;
  const std::size_t more = received_ - kSmallMessage - charged_;
  charged_ += more;
  return server_.collected.fetch_add(more, std::memory_order_relaxed) + more <= server_.limits().collected_bytes;
}

// ---- writing

void WebSocketConnection::send(Rope&& message) {
  if (closing_since_) return;
  Outgoing& outgoing = queue_.emplace_back(Outgoing{.size = message.size()});
  queued_bytes_ += outgoing.size;
  if (message.is_small()) {
    outgoing.bytes = std::move(message).to_string();
    small_bytes_ += outgoing.size;
    charge_queue();
  } else {
    outgoing.fragments = message.source();
  }
  write();
}

void WebSocketConnection::write() {
  if (writing_ || connection_->closed()) return;
  writing_ = !queue_.empty() || close_frame_;
  if (!queue_.empty() && queue_.front().fragments)
    return queue_.front().fragments->next([self = shared_from_this()](Result<Piece> piece) {
      self->post([self, piece = std::move(piece)]() mutable { self->write_fragment(std::move(piece)); });
    });
  if (!queue_.empty())
    return socket_.async_write(
        net::buffer(queue_.front().bytes),
        [self = shared_from_this()](const error_code& error, std::size_t) { self->on_written(error, true); });
  if (close_frame_)
    socket_.async_close(*close_frame_, [self = shared_from_this()](const error_code&) { self->connection_->close(); });
}

void WebSocketConnection::write_fragment(Result<Piece>&& piece) {
  if (connection_->closed()) return;
  if (!piece) {
    log::error("http", "a WebSocket message was cut off: " + piece.error().text());
    close(CloseCode::InternalError, "a response was cut off: " + piece.error().text());
    queue_.clear();  // only a close frame may follow an unfinished message
    writing_ = false;
    return write();
  }
  queue_.front().bytes = std::move(piece->bytes);
  socket_.async_write_some(piece->last, net::buffer(queue_.front().bytes),
                           [self = shared_from_this(), last = piece->last](const error_code& error, std::size_t) {
                             self->on_written(error, last);
                           });
}

void WebSocketConnection::on_written(const error_code& error, bool message_done) {
  connection_->owner().serve(connection_.get());
  writing_ = false;
  if (error) return connection_->close();
  if (!message_done) return write();
  const bool was_congested = congested();
  queued_bytes_ -= queue_.front().size;
  if (!queue_.front().fragments) small_bytes_ -= queue_.front().size;
  charge_queue();
  queue_.pop_front();
  write();
  if (!was_congested || congested() || closing_since_) return;
  handler_->drained();
  read();
}

void WebSocketConnection::post(std::function<void()> work) {
  connection_->owner().post([service = service_, connection = connection_, work = std::move(work)] {
    connection->owner().serve(connection.get());
    work();
  });
}

// ---- closing

void WebSocketConnection::close(CloseCode code, std::string_view reason) {
  if (closing_since_) return;
  begin_closing();
  std::string text(reason.substr(0, kReasonMax));
  // The reason may quote the client, and must be valid UTF-8 wherever it was cut.
  std::ranges::replace_if(
      text, [](unsigned char byte) { return byte >= 0x80; }, '?');
  close_frame_.emplace(static_cast<websocket::close_code>(code), text);
  write();
}

void WebSocketConnection::abort(CloseCode code, std::string_view reason) {
  if (!queue_.empty()) return connection_->reset();  // a close frame cannot interrupt a frame
  close(code, reason);
}

void WebSocketConnection::begin_closing() {
  if (closing_since_) return;
  closing_since_ = steady_now();
  if (handler_) post([handler = std::exchange(handler_, nullptr)] { handler->closed(); });
}

// ---- time limits

void WebSocketConnection::sweep(SteadyTime now, bool stopping) {
  const Limits& limits = server_.limits();
  if (wire().finished) begin_closing();
  if (closing_since_) return now - *closing_since_ > kCloseTime ? connection_->close() : void();
  if (wire().writing_since && now - *wire().writing_since > limits.write_stall) return connection_->close();
  if (!handler_) return;
  if (stopping && !handler_->busy() && queue_.empty())
    return close(CloseCode::GoingAway, "the server is shutting down");
  if (service_ && service_->closed() && queue_.empty())
    return close(CloseCode::GoingAway, "the database was dropped or has moved to another node");
  if (!handler_->authenticated() && now - opened_ > limits.header_time)
    return close(CloseCode::PolicyViolation, "the client did not authenticate in time");
  if (!reading_) {
    if (client_hung_up()) return connection_->close();
    wire().last_read = now;  // the silence is not the client's
  }
  const auto silent = now - wire().last_read;
  if (silent > (received_ > 0 ? limits.body_stall : limits.idle_time)) return connection_->close();
  if (now - pinged_ > limits.ping_time && (silent > limits.ping_time || !reading_)) ping();
  handler_->tick();
}

void WebSocketConnection::ping() {
  if (std::exchange(pinging_, true)) return;
  pinged_ = steady_now();
  socket_.async_ping({}, [self = shared_from_this()](const error_code&) { self->pinging_ = false; });
}

// For a socket that is not being read.
bool WebSocketConnection::client_hung_up() {
  pollfd watched{.fd = stream_.socket().native_handle(), .events = POLLRDHUP, .revents = 0};
  return ::poll(&watched, 1, 0) > 0;
}

}  // namespace

std::shared_ptr<UpgradedConnection> UpgradedConnection::accept(std::shared_ptr<Http1Connection> connection,
                                                               Stream& stream, const Exchange& exchange,
                                                               Upgrade upgrade, std::string received) {
  const auto upgraded = std::make_shared<WebSocketConnection>(exchange.service.lock(), std::move(connection), stream,
                                                              std::move(received));
  upgraded->start(exchange.request, std::move(upgrade));
  return upgraded;
}

}  // namespace rq::http
