// Listening sockets for an address that a user has configured. Any thread; resolving a name blocks until the deadline.
#pragma once

#include <boost/asio/basic_socket_acceptor.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/result.h"

namespace rq::net {

using Acceptor = boost::asio::basic_socket_acceptor<boost::asio::ip::tcp, boost::asio::io_context::executor_type>;

// Listens on every address of the host in HOST:PORT. As in Go, an empty host, 0.0.0.0 and [::] all mean every address
// of both IPv4 and IPv6. Each family has its own socket, so IPv4 clients never appear as ::ffff:a.b.c.d.
//
// A family that the user did not name is left out if it is unavailable. Errors: Errc::AlreadyExists if the port is in
// use, Errc::Io, and those of parse_address() and addresses_of(). The detail has only the cause.
Result<std::vector<Acceptor>> listen_on(boost::asio::io_context& context, const std::string& address, int backlog,
                                        SteadyTime deadline);

}  // namespace rq::net
