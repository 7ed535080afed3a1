#include "ops/probe.h"

#include <unistd.h>

#include "base/address.h"
#include "net/listen.h"
#include "net/names.h"

namespace rq::ops {

Result<std::vector<std::string>> resolve(const std::string& host, std::chrono::milliseconds timeout) {
  return net::addresses_of(host, {.deadline = std::chrono::steady_clock::now() + timeout});
}

Result<> reach(const std::string& addr, std::chrono::milliseconds timeout) {
  const SteadyTime deadline = std::chrono::steady_clock::now() + timeout;
  RQ_TRY(const Address to, parse_address(addr));
  const net::Connected connected = net::connect_to(to.host, to.port, {.deadline = deadline});
  if (connected.socket < 0) {
    const bool timed_out = connected.error == 0 && std::chrono::steady_clock::now() >= deadline;
    return fail(timed_out ? Errc::Timeout : Errc::Unreachable, connected.text);
  }
  ::close(connected.socket);
  return {};
}

Result<> can_bind(const std::string& addr, std::chrono::milliseconds timeout) {
  boost::asio::io_context context;
  RQ_CHECK(net::listen_on(context, addr, 1, std::chrono::steady_clock::now() + timeout));
  return {};
}

}  // namespace rq::ops
