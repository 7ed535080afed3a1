#include "ops/probe.h"

#include <unistd.h>

#include <utility>

#include "base/address.h"
#include "net/listen.h"
#include "net/names.h"

namespace rq::ops {
namespace {

using Deadline = std::chrono::steady_clock::time_point;

class Socket {
 public:
  explicit Socket(int fd) : fd_(fd) {}
  Socket(Socket&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Socket& operator=(Socket&&) = delete;
  ~Socket() {
    if (fd_ >= 0) ::close(fd_);
  }
  int fd() const { return fd_; }

 private:
  int fd_;
};

Result<Socket> dial(const std::string& addr, Deadline deadline) {
  RQ_TRY(const Address to, parse_address(addr));
  const net::Connected connected = net::connect_to(to.host, to.port, {.deadline = deadline});
  if (connected.socket < 0)
    return fail(
        connected.error == 0 && std::chrono::steady_clock::now() >= deadline ? Errc::Timeout : Errc::Unreachable,
        connected.text);
  return Socket(connected.socket);
}

}  // namespace

Result<std::vector<std::string>> resolve(const std::string& host, std::chrono::milliseconds timeout) {
  return net::addresses_of(host, {.deadline = std::chrono::steady_clock::now() + timeout});
}

Result<> reach(const std::string& addr, std::chrono::milliseconds timeout) {
  RQ_TRY(const Socket socket, dial(addr, std::chrono::steady_clock::now() + timeout));
  return {};
}

Result<> can_bind(const std::string& addr, std::chrono::milliseconds timeout) {
  boost::asio::io_context context;
  RQ_CHECK(net::listen_on(context, addr, 1, std::chrono::steady_clock::now() + timeout));
  return {};
}

}  // namespace rq::ops
