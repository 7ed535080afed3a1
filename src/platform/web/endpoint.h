// Where a request goes: a server, and URLs taken apart.
#pragma once

#include <string>
#include <string_view>

#include "base/address.h"

namespace rq::web {

struct Endpoint {
  bool tls = false;
  Address address;
  std::string unix_socket = {};  // for Client: the path to connect to; `address` is then only the Host header
  // host:port, an IPv6 address in brackets; or unix://path
  std::string name() const { return unix_socket.empty() ? to_string(address) : "unix://" + unix_socket; }
  std::string url() const { return http_url(tls, name()); }  // scheme://host:port
  bool operator==(const Endpoint&) const = default;
};

struct Url {
  Endpoint to;
  std::string target;  // path and query; at least "/"
};

// "https://consul:8501/v1/kv/x?raw". Without a port it is 80 or 443. Errc::BadRequest. A user's name in a URL is
// refused, since URLs come into logs: see basic_authorization() in web/client.h.
Result<Url> parse_url(std::string_view url);
// A reference such as the value of a Location header, which can be relative to `base` (RFC 3986 section 5.2).
Result<Url> resolve_url(const Url& base, std::string_view reference);

}  // namespace rq::web
