// Link: one TCP connection between nodes, whoever opened it: frames in and out, inside of TLS where that is on. Private
// to transport/.
//
// Threads: send() and queued() from any; everything else on the thread of the owner's context. The output side has a
// mutex; a TLS session is used with it held, the plain text of one read is handled without it.
#pragma once

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#pragma GCC diagnostic pop

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>

#include "base/clock.h"
#include "tls/tls.h"
#include "transport/codec.h"
#include "transport/frames.h"

namespace rq::transport {

namespace net = boost::asio;
using Tcp = net::ip::tcp;
using boost::system::error_code;
using Socket = net::basic_stream_socket<Tcp, net::io_context::executor_type>;
using TlsEnd = tls::Session::Cause::Kind;

// The words in which Go's net package says it; clients print them.
std::string reason(const error_code& error);

class LinkOwner {
 public:
  virtual net::io_context& context() = 0;
  virtual void complain(const std::string& remote, const std::string& why) = 0;
  virtual void handshake_failed(const std::string& remote, const std::string& why) = 0;
  // Bytes of messages that are not whole yet, of all links.
  std::size_t held = 0;

 protected:
  ~LinkOwner() = default;
};

class Link : public std::enable_shared_from_this<Link> {
 public:
  Link(LinkOwner& owner, Socket&& socket) : owner_(owner), socket_(std::move(socket)) {}

  // Before start(): all that comes and goes is inside of this session. `established`: null, or called once it is.
  void secure(std::unique_ptr<tls::Session> session, std::function<void()> established);
  void start();  // begins to read
  // After start(). Ends the link when the other side has acknowledged nothing for so long, whether or not we have
  // something to send.
  void end_when_silent(std::chrono::seconds after);
  // Any thread. Sends at once where nothing waits; false: closed, or more than `limit` bytes would wait
  // behind others.
  // When::Soon: after the work that the peer thread has now, in one write with what is sent until then.
  enum class When : std::uint8_t { Now, Soon };
  bool send(std::string&& bytes, std::size_t limit, When when = When::Now);
  // The same; only large messages that are not being sent yet count toward `limit`, without this one.
  bool send(LargeMessage&& message, std::size_t limit);
  void close();  // peer thread; the owner hears nothing of it
  std::size_t queued() const {
    const std::lock_guard lock(mutex_);
    return framed(lock) + unframed(lock);
  }
  Socket& socket() { return socket_; }
  const std::string& remote() const { return remote_; }
  const std::string& local() const { return local_; }
  TlsEnd tls_end() const { return tls_end_; }
  // Set by the owner. on_frame: false ends the link. on_end: once, after an error or the end of the stream.
  std::function<bool(MessageFrame&&)> on_frame;
  std::function<bool(MessageFrame&&)> next_on_frame;  // takes on_frame's place when that returns
  std::function<void()> on_batch_end;
  std::function<void(const error_code&, const std::string& why)> on_end;
  std::shared_ptr<Link> bypass;  // a second connection to the same peer, which is closed with this one
  FrameReader reader;
  bool heard = false;         // a whole message came
  std::atomic<bool> more_frames = false;  // have arrived after the one that is being handled
  bool may_idle_out = false;  // of calls: ends when nobody uses it
  // requests of it under way here
  const std::shared_ptr<std::atomic<int>> serving = std::make_shared<std::atomic<int>>(0);
  // by stream: set when nobody waits for the answer any more; null: answered
  std::unordered_map<std::uint32_t, std::weak_ptr<std::atomic<bool>>> abandoned;
  SteadyTime last_used = std::chrono::steady_clock::now();
  SteadyTime born = std::chrono::steady_clock::now();

 private:
  void note_addresses();
  void read();
  void on_read(const error_code& error, std::size_t size);
  bool decrypt(std::string_view bytes, std::string& plain, std::string& why);
  void queue(std::string&& bytes, const std::lock_guard<std::mutex>& lock);
  bool flush(const std::lock_guard<std::mutex>& lock);
  void wait_writable();
  void end(const error_code& error, const std::string& why);
  bool hold(std::size_t bytes);
  bool write_some(const std::lock_guard<std::mutex>&);
  bool refill(const std::lock_guard<std::mutex>&);
  std::size_t framed(const std::lock_guard<std::mutex>&) const;    // bytes that wait as frames
  std::size_t unframed(const std::lock_guard<std::mutex>&) const;  // and in large messages

  LinkOwner& owner_;
  Socket socket_;
  std::string in_;
  std::size_t held_ = 0;  // its part of owner_.held
  std::string remote_, local_;
  TlsEnd tls_end_ = TlsEnd::None;
  mutable std::mutex mutex_;  // guards the output side below, and the closing of the socket
  std::unique_ptr<tls::Session> session_;
  std::function<void()> established_;
  std::string before_handshake_;  // plain text that waits for the end of the handshake
  std::string unflushed_;         // frames that follow all others, not encrypted yet
  std::string out_;
  std::size_t out_at_ = 0;
  struct Later {
    LargeMessage message;
    std::string frames;  // of the messages that follow it, not encrypted yet
  };
  std::deque<Later> later_;  // follows out_
  bool flush_posted_ = false;
  bool waiting_writable_ = false;
  bool closed_ = false;
};

// Link::send() for the two halves of a call. A large payload is not copied.
bool send_request(Link& link, std::uint32_t stream, CallRequest&& request, Link::When when);
bool send_response(Link& link, std::uint32_t stream, Result<std::string>&& result, std::size_t limit,
                   Link::When when = Link::When::Now);

}  // namespace rq::transport
