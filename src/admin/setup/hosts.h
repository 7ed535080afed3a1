// The machines that `rqlited init` is given. Pure. Errors: Errc::BadRequest, naming the host.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"
#include "base/result.h"

namespace rq::setup {

// Where other machines reach a node.
struct Host {
  Address http, raft;
};

// HOST or HOST:HTTP_PORT. The Raft port is the next one.
Result<Host> parse_host(std::string_view text);
Result<std::vector<Host>> parse_hosts(std::string_view list);  // separated by commas, and checked
// Fails if two would share a port, or if some could not reach the others.
Result<> check_hosts(const std::vector<Host>& hosts);

// A host name, which may begin with "*.", or an IP address, in its canonical form.
Result<std::string> parse_certificate_name(std::string_view text);

// Where to listen for connections to `address`.
Address listen_address(const Address& address);

}  // namespace rq::setup
