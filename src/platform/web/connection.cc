#include "web/connection.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>

#include "base/go_text.h"

namespace rq::web {
namespace {

std::unexpected<Error> broken(int error) {
  return fail(Errc::Closed, error == EPIPE ? "connection reset by peer" : errno_text(error));
}

// In words of our own where OpenSSL's say little.
std::string tls_text(unsigned long error) {
  switch (ERR_GET_REASON(error)) {
    case SSL_R_WRONG_VERSION_NUMBER:
      return "TLS: the server does not use HTTPS on this port";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
      return "TLS: the server requires a client certificate";
    default:
      break;
  }
  const char* text = ERR_reason_error_string(error);
  return std::string("TLS: ") + (text != nullptr ? text : "unknown error");
}

bool is_alert(unsigned long error) {
  const int reason = ERR_GET_REASON(error);
  return ERR_GET_LIB(error) == ERR_LIB_SSL && reason > SSL_AD_REASON_OFFSET && reason < SSL_AD_REASON_OFFSET + 256;
}

}  // namespace

Result<std::unique_ptr<Connection>> Connection::open(const Address& to, Waiter& waiter) {
  const net::Connected connected = net::connect_to(to.host, to.port, waiter.patience());
  if (connected.socket < 0) {
    const Result<> may_wait = waiter.check();
    if (!may_wait && may_wait.error().code == Errc::Canceled) return fail(may_wait.error());
    return fail(Errc::Unreachable, may_wait ? connected.text : may_wait.error().detail);
  }
  waiter.moved();
  const int on = 1;
  ::setsockopt(connected.socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  return std::unique_ptr<Connection>(new Connection(connected.socket, waiter));
}

// A Unix socket connects immediately or not at all.
Result<std::unique_ptr<Connection>> Connection::open_unix(const std::string& path, Waiter& waiter) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  if (path.size() >= sizeof address.sun_path) return fail(Errc::Unreachable, "the path is too long for a Unix socket");
  path.copy(address.sun_path, path.size());
  std::unique_ptr<Connection> out(
      new Connection(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), waiter));
  if (out->socket_ < 0 || ::connect(out->socket_, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
    return fail(Errc::Unreachable, broken(errno).error().detail);
  return out;
}

Connection::~Connection() { ::close(socket_); }

// A server looks at our certificate after we began to send, in TLS 1.3: its alert may come at any time, and says that
// it has taken nothing.
Result<> Connection::tls_failed() const {
  const tls::Session::Cause cause = session_->cause();
  if (cause.verified != X509_V_OK)
    return fail(Errc::Unreachable, std::string("the server's certificate is not trusted: ") +
                                       X509_verify_cert_error_string(cause.verified));
  return fail(is_alert(cause.error) && !reused ? Errc::Unreachable : Errc::Closed, tls_text(cause.error));
}

Result<> Connection::secure(tls::Config& config, const std::string& host) {
  session_ = config.session(host);
  if (!session_) return fail(Errc::Unreachable, "out of memory");
  session_->begin();
  Piece piece;
  while (!session_->established()) {
    RQ_CHECK(send(std::exchange(session_->out(), {})));
    RQ_TRY(const std::size_t size, receive(piece));
    if (size == 0) return fail(Errc::Closed, "the server closed the connection");
    if (!session_->receive({piece.data(), size}, received_)) {
      (void)send(session_->out());  // an alert
      return tls_failed();
    }
  }
  return send(std::exchange(session_->out(), {}));
}

Result<> Connection::write(std::string_view bytes) {
  if (!session_) return send(bytes);
  for (; !bytes.empty(); bytes.remove_prefix(std::min(bytes.size(), kPieceBytes))) {
    if (!session_->send(bytes.substr(0, kPieceBytes))) return tls_failed();
    RQ_CHECK(send(session_->out()));
    session_->out().clear();
  }
  return {};
}

Result<> Connection::send(std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t sent = ::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent >= 0) {
      bytes.remove_prefix(static_cast<std::size_t>(sent));
      waiter_.moved();
    } else if (errno == EAGAIN) {
      RQ_CHECK(waiter_.wait(socket_, POLLOUT));
    } else if (errno != EINTR) {
      return broken(errno);
    }
  }
  return {};
}

// 0: the end.
Result<std::size_t> Connection::receive(Piece& piece) {
  for (;;) {
    RQ_CHECK(waiter_.wait(socket_, POLLIN));
    const ssize_t got = ::recv(socket_, piece.data(), piece.size(), 0);
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) continue;
    if (got < 0) return broken(errno);
    waiter_.moved();
    return static_cast<std::size_t>(got);
  }
}

Result<bool> Connection::read() {
  constexpr auto kGoodbye = tls::Session::Cause::Kind::Closed;
  if (session_ && session_->cause().kind == kGoodbye) return false;
  Piece piece;
  for (const std::size_t before = received_.size(); received_.size() == before;) {
    RQ_TRY(const std::size_t size, receive(piece));
    if (!session_) {
      received_.append(piece.data(), size);
      return size > 0;
    }
    // Without the goodbye of TLS anybody on the way may have cut the answer.
    if (size == 0) return fail(Errc::Closed, "the server closed the connection");
    if (session_->receive({piece.data(), size}, received_)) continue;
    if (session_->cause().kind != kGoodbye) return fail(tls_failed().error());
    return received_.size() > before;
  }
  return true;
}

bool Connection::is_stale() const {
  char byte = 0;
  return ::recv(socket_, &byte, 1, MSG_PEEK | MSG_DONTWAIT) >= 0 || (errno != EAGAIN && errno != EWOULDBLOCK);
}

}  // namespace rq::web
