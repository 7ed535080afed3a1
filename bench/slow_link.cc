// slow_link client|peer PORT: relays the connections of the listening socket on its standard input to a loopback port,
// with that round-trip time (delays.h). Unlike netem, it needs no privilege or kernel module.
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/prctl.h>

#include <algorithm>
#include <deque>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

#include "delays.h"

namespace {

using Clock = std::chrono::steady_clock;

// Until the end of the stream.
void carry(int from, int to, Delay delay) {
  const int on = 1;
  setsockopt(to, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  std::deque<std::pair<Clock::time_point, std::string>> line;
  std::string buffer(std::size_t{64} << 10, 0);
  for (pollfd source{.fd = from, .events = POLLIN, .revents = 0}; source.fd >= 0 || !line.empty();) {
    const std::chrono::nanoseconds wait = line.empty() ? std::chrono::seconds(1) : line.front().first - Clock::now();
    const timespec timeout{.tv_sec = 0, .tv_nsec = std::clamp<long>(wait.count(), 0, 999'999'999)};
    if (ppoll(&source, 1, &timeout, nullptr) > 0) {
      if (const ssize_t size = read(from, buffer.data(), buffer.size()); size > 0)
        line.emplace_back(Clock::now() + current(delay) / 2, buffer.substr(0, static_cast<std::size_t>(size)));
      else
        source.fd = -1;
    }
    for (; !line.empty() && line.front().first <= Clock::now(); line.pop_front())
      if (send(to, line.front().second.data(), line.front().second.size(), MSG_NOSIGNAL) < 0) source.fd = -1;
  }
  shutdown(to, SHUT_WR);
}

void relay(int outer, std::uint16_t port, Delay delay) {
  std::this_thread::sleep_for(current(delay));  // TCP's handshake
  const sockaddr_in target{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
  const int inner = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(inner, reinterpret_cast<const sockaddr*>(&target), sizeof target) == 0) {
    const std::jthread responses(carry, inner, outer, delay);
    carry(outer, inner, delay);
  }
  close(inner);
  close(outer);
}

}  // namespace

int main(int count, char** arguments) {
  if (count != 3) {
    (void)std::fputs("usage: slow_link client|peer PORT\n", stderr);
    return 2;
  }
  prctl(PR_SET_TIMERSLACK, 1);
  const Delay delay = std::string_view(arguments[1]) == "client" ? Delay::ClientRoundTrip : Delay::PeerRoundTrip;
  const auto port = static_cast<std::uint16_t>(std::strtoul(arguments[2], nullptr, 10));
  for (int outer = 0; (outer = accept(STDIN_FILENO, nullptr, nullptr)) >= 0;)
    std::thread(relay, outer, port, delay).detach();
  std::perror("accept");
  return 1;
}
