// Names of machines: which addresses they have, and a connection to one of them. Blocks the caller, never for longer
// than it allows, and ends within moments of `canceled` saying so.
//
// Asked are, in this order: the name itself if it is an address, /etc/hosts, the DNS servers with the search domains of
// /etc/resolv.conf (both read anew each time, nothing is remembered: a pod that is moved has another address), and at
// the same time as those what else /etc/nsswitch.conf names (mdns, myhostname). `localhost` never goes to a DNS server.
// RQLITE_DNS_SERVERS (10.0.0.2,[fd00::2]:5353) takes the place of the servers in /etc/resolv.conf.
//
// Why not getaddrinfo(): it can't be ended, and one server that is silent holds its thread for 10 s or more.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/result.h"

namespace rq::net {

struct Patience {
  SteadyTime deadline;
  std::function<bool()> canceled;  // asked 20 times a second, on the caller's thread; may be empty
};

// In the order in which they should be tried, as texts (10.0.0.1, fd00::1, fe80::1%eth0). Errors: Errc::NotFound ("no
// such host"), Unreachable (what the servers answered), Timeout, Canceled.
Result<std::vector<std::string>> addresses_of(const std::string& host, const Patience& patience);

// What the DNS servers' SRV records say of a name (_rqlite._tcp.example.com), in their order. Errors as above.
struct Service {
  std::string host;  // a name
  std::uint16_t port = 0;
};
Result<std::vector<Service>> services_of(const std::string& name, const Patience& patience);

struct Connected {
  int socket = -1;   // non-blocking; the caller's. -1: no connection
  int error = 0;     // errno of the last refusal; 0: no address, no answer in time, or canceled
  std::string text;  // why, in few words: "connection refused", "no such host", "i/o timeout"
};
// The host's addresses are tried in turn: the next one as soon as one refuses, or is silent for 300 ms; who answers
// first is taken.
Connected connect_to(const std::string& host, std::uint16_t port, const Patience& patience);

}  // namespace rq::net
