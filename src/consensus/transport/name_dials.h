// NameDials: connections to hosts that are given by name. Each occupies a worker until it stands or has failed,
// so that a name whose DNS server is silent holds nobody else up; what is under way ends within moments of stop().
// Private to transport/.
//
// Threads: dial() on that of the context, where `done` is called too; stop() when that has ended.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>

#include "base/workers.h"
#include "net/names.h"
#include "transport/link.h"

namespace rq::transport {

class NameDials {
 public:
  // With an open socket, or with an error and what is to be said about it. Not called after stop().
  using Done = std::function<void(const error_code& error, const std::string& why, Socket&& socket)>;

  explicit NameDials(net::io_context& context) : context_(context) {}
  ~NameDials() { stop(); }
  void dial(const std::string& host, std::uint16_t port, SteadyTime deadline, Done done);
  void stop();

 private:
  void finished(std::uint64_t id, const rq::net::Connected& result, Socket&& socket);

  net::io_context& context_;
  std::map<std::uint64_t, Done> dials_;
  std::uint64_t last_ = 0;
  std::atomic<bool> stopping_{false};
  Workers workers_{"dial", 1024};
};

}  // namespace rq::transport
