#include "http/outlet.h"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

namespace rq::http {
namespace {

constexpr std::size_t kEncryptedAtOnce = 64 * 1024;

// 0: the socket takes nothing now.
Result<std::size_t> send_some(int socket, std::string_view bytes) {
  const ssize_t sent = ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
  if (sent >= 0) return static_cast<std::size_t>(sent);
  if (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR) return std::size_t{0};
  return fail(Errc::Closed);
}

}  // namespace

void reset_on_close(int socket, bool on) {
  const linger option{.l_onoff = on ? 1 : 0, .l_linger = 0};
  ::setsockopt(socket, SOL_SOCKET, SO_LINGER, &option, sizeof option);
}

Outlet::Outlet(int socket, std::unique_ptr<tls::Session> session, bool chunked, std::function<bool()> revoked)
    : socket_(socket), session_(std::move(session)), chunked_(chunked), revoked_(std::move(revoked)) {
  reset_on_close(socket_, true);
}

Outlet::~Outlet() { ::close(socket_); }

// True: nothing is left of what was encrypted.
Result<bool> Outlet::send_wire() {
  while (wire_at_ < wire_.size()) {
    RQ_TRY(const std::size_t sent, send_some(socket_, std::string_view(wire_).substr(wire_at_)));
    if (sent == 0) return false;
    wire_at_ += sent;
  }
  std::string().swap(wire_);  // thousands of idle clients hold no buffers
  wire_at_ = 0;
  return true;
}

Result<std::size_t> Outlet::write(std::string_view bytes) {
  if (revoked()) return fail(Errc::Closed);
  std::size_t taken = 0;
  while (taken < bytes.size()) {
    if (session_ == nullptr) {
      RQ_TRY(const std::size_t sent, send_some(socket_, bytes.substr(taken)));
      if (sent == 0) return taken;
      taken += sent;
      continue;
    }
    RQ_TRY(const bool sent, send_wire());
    if (!sent) return taken;
    const std::string_view piece = bytes.substr(taken, kEncryptedAtOnce);
    if (!session_->send(piece)) return fail(Errc::Closed);
    wire_.swap(session_->out());
    session_->out().clear();
    taken += piece.size();
  }
  RQ_CHECK(send_wire());
  return taken;
}

bool Outlet::drain() {
  std::array<char, 4096> bytes;
  for (;;) {
    const ssize_t size = ::recv(socket_, bytes.data(), bytes.size(), MSG_DONTWAIT);
    if (size < 0) return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR;
    if (size == 0) return false;
    if (session_ == nullptr) continue;
    std::string ignored;
    if (!session_->receive({bytes.data(), static_cast<std::size_t>(size)}, ignored)) return false;
    wire_ += session_->out();
    session_->out().clear();
  }
}

void Outlet::finish() {
  reset_on_close(socket_, false);
  if (session_ != nullptr) {
    session_->finish();
    wire_ += session_->out();
    (void)send_wire();
  }
  ::shutdown(socket_, SHUT_WR);
}

}  // namespace rq::http
