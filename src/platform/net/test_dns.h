// A DNS server for tests on loopback, which answers late, in part, differently later, or never. While it lives the
// process asks it alone (RQLITE_DNS_SERVERS).
#pragma once

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "net/names.h"

namespace rq::net {

struct Zone {
  std::vector<std::string> v4, v6;
  std::vector<Service> services;
  bool silent = false, silent_v6 = false;
  std::chrono::milliseconds late{0};
};

class DnsServer {
 public:
  DnsServer() : fd_(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    EXPECT_EQ(::bind(fd_, reinterpret_cast<sockaddr*>(&address), size), 0);
    ::getsockname(fd_, reinterpret_cast<sockaddr*>(&address), &size);
    ::setenv("RQLITE_DNS_SERVERS", ("127.0.0.1:" + std::to_string(ntohs(address.sin_port))).c_str(), 1);
    thread_ = std::thread([this] { serve(); });
  }
  ~DnsServer() {
    stopping_ = true;
    thread_.join();
    ::close(fd_);
    ::unsetenv("RQLITE_DNS_SERVERS");
  }
  void set(const std::string& name, Zone zone) {
    const std::lock_guard lock(mutex_);
    zones_[name] = std::move(zone);
  }
  std::set<std::string> asked() {
    const std::lock_guard lock(mutex_);
    return asked_;
  }

 private:
  void serve() {
    while (!stopping_) {
      pollfd poller{fd_, POLLIN, 0};
      if (::poll(&poller, 1, 10) <= 0) continue;
      char bytes[512];
      sockaddr_in from{};
      socklen_t size = sizeof from;
      const ssize_t got = ::recvfrom(fd_, bytes, sizeof bytes, 0, reinterpret_cast<sockaddr*>(&from), &size);
      if (got < 17) continue;
      const std::optional<std::string> answer = answer_to({bytes, static_cast<std::size_t>(got)});
      if (answer) ::sendto(fd_, answer->data(), answer->size(), 0, reinterpret_cast<sockaddr*>(&from), size);
    }
  }

  std::optional<std::string> answer_to(std::string question) {
    std::string name;
    std::size_t at = 12;
    while (question[at] != 0) {
      const auto length = static_cast<std::size_t>(question[at]);
      name += (name.empty() ? "" : ".") + question.substr(at + 1, length);
      at += length + 1;
    }
    const char kind = question[at + 2];
    const bool v6 = kind == 28;
    question.resize(at + 5);  // without EDNS
    std::optional<Zone> zone;
    {
      const std::lock_guard lock(mutex_);
      asked_.insert(name);
      if (const auto found = zones_.find(name); found != zones_.end()) zone = found->second;
    }
    if (zone && (zone->silent || (zone->silent_v6 && v6))) return std::nullopt;
    if (zone) std::this_thread::sleep_for(zone->late);
    const std::vector<std::string> addresses = !zone || kind == 33 ? std::vector<std::string>()
                                               : v6                ? zone->v6
                                                                   : zone->v4;
    question[2] = static_cast<char>(0x81);
    question[3] = static_cast<char>(zone ? 0x80 : 0x83);  // no such name
    question[7] = static_cast<char>(addresses.size());
    question[9] = question[11] = 0;
    for (const std::string& address : addresses) {
      unsigned char raw[16];
      ::inet_pton(v6 ? AF_INET6 : AF_INET, address.c_str(), raw);
      const std::size_t size = v6 ? 16 : 4;
      question += std::string("\xc0\x0c\0", 3) + static_cast<char>(v6 ? 28 : 1) + std::string("\0\1\0\0\0\1\0", 7) +
                  static_cast<char>(size) + std::string(reinterpret_cast<char*>(raw), size);
    }
    if (!zone || kind != 33) return question;
    question[7] = static_cast<char>(zone->services.size());
    for (const Service& service : zone->services) {
      const std::string port{static_cast<char>(service.port >> 8), static_cast<char>(service.port & 255)};
      const std::string host = static_cast<char>(service.host.size()) + service.host + '\0';  // of one label
      question += std::string("\xc0\x0c\0\x21\0\1\0\0\0\1\0", 11) + static_cast<char>(6 + host.size()) +
                  std::string(4, '\0') + port + host;
    }
    return question;
  }

  const int fd_;
  std::atomic<bool> stopping_{false};
  std::mutex mutex_;  // guards the two below
  std::map<std::string, Zone> zones_;
  std::set<std::string> asked_;
  std::thread thread_;
};

}  // namespace rq::net
