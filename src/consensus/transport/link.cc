#include "transport/link.h"

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/asio/post.hpp>
#pragma GCC diagnostic pop

#include <netinet/tcp.h>

#include <algorithm>
#include <cerrno>

#include "base/contain.h"
#include "base/letters.h"

namespace rq::transport {
namespace {

constexpr std::size_t kReadBytes = 64 * 1024;
constexpr std::size_t kKeptBuffer = 256 * 1024;
constexpr std::size_t kHeldMax = 1u << 30;  // of all links: strangers may begin many large messages
constexpr std::size_t kHeldFree = 2 * kFramePayloadMax;

std::string text_of(const Tcp::endpoint& endpoint) {
  const std::string host = endpoint.address().to_string();
  return (endpoint.address().is_v6() ? "[" + host + "]" : host) + ":" + std::to_string(endpoint.port());
}

std::string with_hint(const std::string& tls_error, TlsEnd end) {
  if (end != TlsEnd::NotTls) return tls_error;
  return tls_error +
         "; HTTP clients must use the HTTP port, and node-to-node TLS must be enabled on all nodes or on none";
}

}  // namespace

std::string reason(const error_code& error) {
  if (error == net::error::connection_refused) return "connection refused";
  if (error == net::error::connection_reset) return "connection reset by peer";
  if (error == net::error::timed_out) return "i/o timeout";
  if (error == net::error::host_unreachable) return "no route to host";
  if (error == net::error::network_unreachable) return "network is unreachable";
  return lower_case(error.message());
}

void Link::note_addresses() {
  error_code ignored;
  const Tcp::endpoint remote = socket_.remote_endpoint(ignored);
  if (!ignored) remote_ = text_of(remote);
  const Tcp::endpoint local = socket_.local_endpoint(ignored);
  if (!ignored) local_ = text_of(local);
}

void Link::start() {
  error_code ignored;
  socket_.set_option(Tcp::no_delay(true), ignored);
  socket_.set_option(net::socket_base::keep_alive(true), ignored);
  socket_.non_blocking(true, ignored);
  end_when_silent(std::chrono::seconds(30));
  note_addresses();
  in_.resize(kReadBytes);
  {
    const std::lock_guard lock(mutex_);
    if (session_ && !session_->out().empty()) queue(std::exchange(session_->out(), {}), lock);
  }
  read();
}

void Link::end_when_silent(std::chrono::seconds after) {
  const auto set = [this](int option, int value) {
    ::setsockopt(socket_.native_handle(), IPPROTO_TCP, option, &value, sizeof value);
  };
  const int seconds = static_cast<int>(after.count());
  set(TCP_USER_TIMEOUT, seconds * 1000);
  set(TCP_KEEPIDLE, seconds);  // by itself the kernel asks after two hours
  set(TCP_KEEPINTVL, std::max(seconds / 5, 1));
}

void Link::secure(std::unique_ptr<tls::Session> session, std::function<void()> established) {
  const std::lock_guard lock(mutex_);
  session_ = std::move(session);
  established_ = std::move(established);
  session_->begin();
}

// What the session makes of bytes of the peer. False: it has ended, `why` says how.
bool Link::decrypt(std::string_view bytes, std::string& plain, std::string& why) {
  std::function<void()> established;
  bool good = false;
  {
    const std::lock_guard lock(mutex_);
    if (closed_) return false;
    good = session_->receive(bytes, plain);
    if (session_->established()) {
      established = std::exchange(established_, nullptr);
      if (good && !before_handshake_.empty()) (void)session_->send(std::exchange(before_handshake_, {}));
    }
    if (!session_->out().empty()) queue(std::exchange(session_->out(), {}), lock);
    if (!good) why = session_->error();
    tls_end_ = session_->cause().kind;
  }
  if (good && established) established();
  return good;
}

void Link::read() {
  socket_.async_read_some(net::buffer(in_), [self = shared_from_this()](const error_code& error, std::size_t size) {
    if (!contained("peer", [&] { self->on_read(error, size); }))
      self->end(net::error::no_memory, "an exception was caught");
  });
}

void Link::on_read(const error_code& error, std::size_t size) {
  if (error) return end(error, error == net::error::eof ? "EOF" : "read: " + reason(error));
  last_used = std::chrono::steady_clock::now();
  std::string_view bytes(in_.data(), size);
  if (!heard && bytes.starts_with("GET ") && bytes.find(kJoinProbeAgent) != std::string_view::npos)
    return end(net::error::operation_aborted, "closed");
  std::string plain, why;
  bool going_on = true;
  if (session_) {
    going_on = decrypt(bytes, plain, why);
    if (!going_on && tls_end_ != TlsEnd::Closed && !heard) owner_.handshake_failed(remote_, with_hint(why, tls_end_));
    if (!going_on) return end(net::error::operation_aborted, why);
    bytes = plain;
  }
  while (going_on) {
    Result<std::optional<MessageFrame>> frame = reader.next(bytes);
    if (!frame) {
      if (on_batch_end) on_batch_end();
      owner_.complain(remote_, frame.error().text());
      return end(net::error::invalid_argument, frame.error().text());
    }
    if (!*frame) break;
    heard = true;
    more_frames.store(!bytes.empty(), std::memory_order_relaxed);
    going_on = on_frame && on_frame(std::move(**frame));
    if (next_on_frame) on_frame = std::exchange(next_on_frame, nullptr);
  }
  more_frames.store(false, std::memory_order_relaxed);
  if (on_batch_end) on_batch_end();
  if (going_on && !hold(reader.held())) {
    owner_.complain(remote_, "too many large messages are being received");
    going_on = false;
  }
  if (!going_on) return end(net::error::operation_aborted, "closed");
  read();
}

// False: all links together hold too much, and this one not only a little of it.
bool Link::hold(std::size_t bytes) {
  owner_.held += bytes - held_;
  held_ = bytes;
  return owner_.held <= kHeldMax || held_ <= kHeldFree;
}

std::size_t Link::framed(const std::lock_guard<std::mutex>&) const {
  std::size_t bytes = out_.size() - out_at_ + before_handshake_.size() + unflushed_.size();
  for (const Later& later : later_) bytes += later.frames.size();
  return bytes;
}

std::size_t Link::unframed(const std::lock_guard<std::mutex>&) const {
  std::size_t bytes = 0;
  for (const Later& later : later_) bytes += later.message.left();
  return bytes;
}

// All of out_ was sent: replaces it with what comes next. False: there is nothing.
bool Link::refill(const std::lock_guard<std::mutex>&) {
  while (!later_.empty()) {
    Later& next = later_.front();
    const bool sent = next.message.left() == 0;
    std::string bytes = sent ? std::move(next.frames) : next.message.next_frame();
    if (sent) later_.pop_front();
    if (bytes.empty()) continue;
    if (session_ && !session_->send(bytes)) {
      later_.clear();
      ::shutdown(socket_.native_handle(), SHUT_RDWR);  // the reader ends the link
      return false;
    }
    out_ = session_ ? std::exchange(session_->out(), {}) : std::move(bytes);
    out_at_ = 0;
    return true;
  }
  return false;
}

bool Link::write_some(const std::lock_guard<std::mutex>& lock) {
  while (out_at_ < out_.size() || refill(lock)) {
    const ssize_t sent = ::send(socket_.native_handle(), out_.data() + out_at_, out_.size() - out_at_,
                                MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent < 0 && errno == EINTR) continue;
    if (sent < 0) return errno == EAGAIN || errno == EWOULDBLOCK;  // an error shows up at the reader too
    out_at_ += static_cast<std::size_t>(sent);
  }
  out_at_ = 0;
  if (out_.capacity() > kKeptBuffer)
    std::string().swap(out_);
  else
    out_.clear();
  return true;
}

bool Link::send(std::string&& bytes, std::size_t limit, When when) {
  const std::lock_guard lock(mutex_);
  const std::size_t waiting = framed(lock);
  const std::size_t most = waiting == 0 ? kMessageMax : limit;  // one message always fits
  if (closed_ || waiting + bytes.size() > most + kFramePayloadMax) return false;
  if (unflushed_.empty())
    unflushed_ = std::move(bytes);
  else
    unflushed_ += bytes;
  if (when == When::Now || unflushed_.size() >= kReadBytes) return flush(lock);
  if (!std::exchange(flush_posted_, true))
    net::post(owner_.context(), [self = shared_from_this()] {
      const std::lock_guard posted_lock(self->mutex_);
      self->flush_posted_ = false;
      if (!self->closed_) (void)self->flush(posted_lock);
    });
  return true;
}

// False: the TLS session has failed. Earlier senders were told that their frames are on the way, so the link ends.
bool Link::flush(const std::lock_guard<std::mutex>& lock) {
  if (unflushed_.empty()) return true;
  std::string bytes = std::exchange(unflushed_, {});
  if (!later_.empty()) {
    later_.back().frames += bytes;
  } else if (!session_) {
    queue(std::move(bytes), lock);
  } else if (!session_->established()) {
    before_handshake_ += bytes;
    if (!session_->out().empty()) queue(std::exchange(session_->out(), {}), lock);
  } else {
    if (!session_->send(bytes)) {
      ::shutdown(socket_.native_handle(), SHUT_RDWR);  // the reader ends the link
      return false;
    }
    queue(std::exchange(session_->out(), {}), lock);
  }
  return true;
}

bool Link::send(LargeMessage&& message, std::size_t limit) {
  const std::lock_guard lock(mutex_);
  const std::size_t waiting = later_.empty() ? 0 : unframed(lock) - later_.front().message.left();
  if (closed_ || waiting > limit || message.left() > kMessageMax || !flush(lock)) return false;
  if (session_ && !session_->established()) {
    while (message.left() != 0) before_handshake_ += message.next_frame();
    return true;
  }
  later_.push_back({std::move(message), {}});
  queue({}, lock);
  return true;
}

// Bytes as they go over the wire: at once where nothing waits.
void Link::queue(std::string&& bytes, const std::lock_guard<std::mutex>& lock) {
  const bool nothing_waits = out_.empty();
  // A peer that never quite catches up must not make the buffer grow.
  if (out_at_ > kKeptBuffer && out_at_ > out_.size() / 2) out_.erase(0, std::exchange(out_at_, 0));
  if (nothing_waits)
    out_ = std::move(bytes);
  else
    out_ += bytes;
  if (nothing_waits) (void)write_some(lock);
  if (out_.empty() || waiting_writable_) return;
  waiting_writable_ = true;
  net::post(owner_.context(), [self = shared_from_this()] { self->wait_writable(); });
}

void Link::wait_writable() {
  socket_.async_wait(Tcp::socket::wait_write, [self = shared_from_this()](const error_code& error) {
    const std::lock_guard lock(self->mutex_);
    self->waiting_writable_ = false;
    if (error || self->closed_ || !self->write_some(lock) || self->out_.empty()) return;
    self->waiting_writable_ = true;
    self->wait_writable();
  });
}

void Link::close() {
  {
    const std::lock_guard lock(mutex_);
    if (closed_) return;
    (void)flush(lock);
    closed_ = true;
    later_.clear();
    if (session_ && session_->established() && out_.empty()) {
      session_->finish();
      out_ = std::exchange(session_->out(), {});
      (void)write_some(lock);
    }
    established_ = nullptr;
    error_code ignored;
    socket_.shutdown(Tcp::socket::shutdown_both, ignored);
    socket_.close(ignored);
  }
  if (bypass) bypass->close();
  (void)hold(0);
  on_frame = nullptr;
  on_batch_end = nullptr;
  on_end = nullptr;
}

void Link::end(const error_code& error, const std::string& why) {
  auto told = std::move(on_end);
  const auto keep = shared_from_this();
  close();
  if (told) told(error, why);
}

bool send_request(Link& link, std::uint32_t stream, CallRequest&& request, Link::When when) {
  if (request.payload.size() > kFramePayloadMax)
    return link.send(LargeMessage(FrameType::Request, stream, encode_parts(std::move(request))), kMessageMax);
  std::string bytes;
  append_frames(bytes, FrameType::Request, stream, encode(std::move(request)));
  return link.send(std::move(bytes), kMessageMax, when);
}

bool send_response(Link& link, std::uint32_t stream, Result<std::string>&& result, std::size_t limit, Link::When when) {
  if (result && result->size() > kFramePayloadMax)
    return link.send(LargeMessage(FrameType::Response, stream, encode_response_parts(*std::move(result))), limit);
  std::string bytes;
  append_frames(bytes, FrameType::Response, stream, encode_response(result));
  return link.send(std::move(bytes), limit, when);
}

}  // namespace rq::transport
