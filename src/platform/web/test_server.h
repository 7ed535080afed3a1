// A server for tests of the client: real sockets on loopback, plain or TLS, one connection after the other. What it
// says is up to the test, byte by byte. Declare it before the client, which keeps connections that it waits for.
#pragma once

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <thread>

#include "tls/tls.h"
#include "web/endpoint.h"

namespace rq::web {

class Peer {
 public:
  Peer(int fd, std::unique_ptr<tls::Session> session) : fd_(fd), session_(std::move(session)) {}
  ~Peer() { ::close(fd_); }
  Peer(const Peer&) = delete;
  Peer& operator=(const Peer&) = delete;

  // The next request, head and body. Empty: the client has gone.
  std::string request() {
    std::size_t end = 0;
    while ((end = received_.find("\r\n\r\n")) == std::string::npos)
      if (!receive()) return {};
    end += 4;
    if (const std::size_t length = received_.find("Content-Length: "); length < end)
      end += std::stoul(received_.substr(length + 16));
    while (received_.size() < end)
      if (!receive()) return {};
    std::string out = received_.substr(0, end);
    received_.erase(0, end);
    return out;
  }
  // What comes next, whatever it is. Empty: the client has gone.
  std::string bytes() {
    while (received_.empty() && receive()) {
    }
    return std::exchange(received_, {});
  }
  void send(std::string_view text) {
    if (session_) {
      (void)session_->send(text);
      flush();
    } else {
      write(text);
    }
  }
  // Says goodbye in TLS.
  void finish() {
    session_->finish();
    flush();
  }
  // From now on it speaks TLS.
  void secure(tls::Config& config) { session_ = config.session({}); }
  void wait_until_gone() {
    while (receive()) received_.clear();
  }

 private:
  bool receive() {
    char piece[16384];
    const ssize_t got = ::recv(fd_, piece, sizeof piece, 0);
    if (got <= 0) return false;
    const std::string_view bytes(piece, static_cast<std::size_t>(got));
    if (!session_) return received_ += bytes, true;
    const bool good = session_->receive(bytes, received_);
    flush();
    return good;
  }
  void flush() { write(std::exchange(session_->out(), {})); }
  void write(std::string_view bytes) {
    while (!bytes.empty()) {
      const ssize_t sent = ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
      if (sent <= 0) return;  // the client has gone
      bytes.remove_prefix(static_cast<std::size_t>(sent));
    }
  }

  const int fd_;
  std::unique_ptr<tls::Session> session_;
  std::string received_;
};

class TestServer {
 public:
  // `talk` runs for each connection, on the server's thread; it ends when its client has gone.
  explicit TestServer(std::function<void(Peer&)> talk, std::shared_ptr<tls::Config> config = nullptr)
      : talk_(std::move(talk)), config_(std::move(config)), fd_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    EXPECT_EQ(::bind(fd_, reinterpret_cast<sockaddr*>(&address), size), 0);
    EXPECT_EQ(::listen(fd_, 16), 0);
    ::getsockname(fd_, reinterpret_cast<sockaddr*>(&address), &size);
    port_ = ntohs(address.sin_port);
    thread_ = std::thread([this] { serve(); });
  }
  ~TestServer() {
    stopping_ = true;
    thread_.join();
    ::close(fd_);
  }

  Endpoint endpoint(const std::string& host = "127.0.0.1") const { return {config_ != nullptr, {host, port_}}; }
  int connections() const { return connections_; }

 private:
  void serve() {
    while (!stopping_) {
      pollfd poller{fd_, POLLIN, 0};
      if (::poll(&poller, 1, 5) <= 0) continue;
      Peer peer(::accept4(fd_, nullptr, nullptr, SOCK_CLOEXEC), config_ ? config_->session({}) : nullptr);
      ++connections_;
      talk_(peer);
    }
  }

  const std::function<void(Peer&)> talk_;
  const std::shared_ptr<tls::Config> config_;
  const int fd_;
  std::uint16_t port_ = 0;
  std::atomic<bool> stopping_{false};
  std::atomic<int> connections_{0};
  std::thread thread_;
};

}  // namespace rq::web
