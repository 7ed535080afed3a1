// Addresses of servers as people write them: "db1:4001", "10.0.0.1:4001", "[::1]:4001". The one place that takes them
// apart and puts them together.
//
// An IPv6 address stands in brackets. Where that was forgotten ("::1:4001") what is behind the last colon is the port;
// who must be sure of what was meant looks at AddressParts::ambiguous.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq {

struct Address {
  std::string host;  // without brackets
  std::uint16_t port = 0;
  bool operator==(const Address&) const = default;
};

// The text's two sides, neither of them judged: for who has own words, or own rules, for what is wrong with one.
struct AddressParts {
  std::string_view host;                 // without brackets
  std::optional<std::string_view> port;  // nullopt: there is no colon behind the host
  bool ambiguous = false;                // several colons, and no brackets
};
// nullopt: the brackets are wrong.
std::optional<AddressParts> split_address(std::string_view text);

// 0 to 65535, in decimal digits.
std::optional<std::uint16_t> parse_port(std::string_view text);

// Without `default_port` there must be a port. An empty host is taken: to a listener it means all addresses, to a
// client this machine. Errc::BadRequest, with a detail that doesn't repeat the text: "missing port in address".
Result<Address> parse_address(std::string_view text, std::optional<std::uint16_t> default_port = {});

// What parse_address() takes.
std::string to_string(const Address& address);

// Where an HTTP API is reached. `address`: host:port.
inline std::string http_url(bool https, std::string_view address) {
  return (https ? "https://" : "http://") + std::string(address);
}

}  // namespace rq
