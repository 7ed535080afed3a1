// A raw TCP client for the tests of the server.
#pragma once

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <string>
#include <string_view>

namespace rq::http {

class Client {
 public:
  explicit Client(int port) : fd_(::socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in addr{};
    addr.sin_family = AF_INET;
    addr.sin_port = htons(static_cast<std::uint16_t>(port));
    addr.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    const int small = 64 << 10;
    ::setsockopt(fd_, SOL_SOCKET, SO_RCVBUF, &small, sizeof small);
    EXPECT_EQ(::connect(fd_, reinterpret_cast<sockaddr*>(&addr), sizeof addr), 0);
  }
  ~Client() { ::close(fd_); }
  void send(std::string_view text) {
    EXPECT_EQ(::send(fd_, text.data(), text.size(), MSG_NOSIGNAL), static_cast<ssize_t>(text.size()));
  }
  void finish() { ::shutdown(fd_, SHUT_WR); }
  bool has_answer() {  // within a moment: a packet of its own for each send()
    pollfd poller{fd_, POLLIN, 0};
    return ::poll(&poller, 1, 1) > 0;
  }
  static void wait_for_any(const Client& one, const Client& other) {  // until one of them has something to read
    pollfd pollers[2] = {{one.fd_, POLLIN, 0}, {other.fd_, POLLIN, 0}};
    EXPECT_GT(::poll(pollers, 2, 10'000), 0);
  }
  std::string read_some() {  // empty: closed, or nothing came in time
    pollfd poller{fd_, POLLIN, 0};
    char buffer[65536];
    if (::poll(&poller, 1, 10'000) <= 0) return {};
    const ssize_t size = ::recv(fd_, buffer, sizeof buffer, 0);
    return size <= 0 ? std::string() : std::string(buffer, static_cast<std::size_t>(size));
  }
  // All that comes until `wanted` is in it or the connection ends; "<closed>" is appended at the end.
  std::string read_until(std::string_view wanted) {
    std::string got;
    std::size_t looked_at = 0;
    while (got.find(wanted, looked_at) == std::string::npos) {
      looked_at = got.size() < wanted.size() ? 0 : got.size() - wanted.size();
      pollfd poller{fd_, POLLIN, 0};
      if (::poll(&poller, 1, 10'000) <= 0) return got + "<timeout>";
      char buffer[65536];
      const ssize_t size = ::recv(fd_, buffer, sizeof buffer, 0);
      if (size < 0 && errno == ECONNRESET) return got + "<reset>";
      if (size <= 0) return got + "<closed>";
      got.append(buffer, static_cast<std::size_t>(size));
    }
    return got;
  }

 private:
  const int fd_;
};

}  // namespace rq::http
