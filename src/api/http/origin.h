// Whose page sends a request: a browser says it in `Origin`, programs don't.
//
// Any web site that is open in a browser can make it post to every address that the browser reaches, this node's too.
// The site can't read the answer, but the statement has run. So what changes something is taken from pages of this node
// only, and of the origin that the operator names. The node's own pages are those whose origin is one of its addresses,
// or what `Host` says. A name in `Host` proves little: its owner may let it lead to this node for a moment (DNS
// rebinding). It counts when nobody out there can own it: an IP address, a name without a dot, localhost, the host of
// an address of ours.
//
// A reverse proxy changes the scheme, the port or `Host`. The browser's `Sec-Fetch-Site: same-origin` then identifies
// our own pages, unless the origin could have been rebound. An HTTPS origin cannot: the proxy has a certificate for it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace rq::http {

class OwnOrigins {
 public:
  // `allowed`: "*", an origin, or empty. `addresses`: host:port.
  OwnOrigins(std::string allowed, bool https, const std::vector<std::string>& addresses);
  bool contain(std::string_view origin, std::string_view host, std::string_view fetch_site = {}) const;
  // Whether the page was loaded from the address to which it sends the request. True for a rebound name too.
  bool is_same_origin(std::string_view origin, std::string_view host, std::string_view fetch_site) const;

 private:
  struct Site {
    std::string scheme, host;  // lower case; an IP address in its shortest form
    std::uint16_t port = 0;
    bool operator==(const Site&) const = default;
  };
  static std::optional<Site> parse(std::string_view origin);
  static std::optional<Site> parse(std::string_view scheme, std::string_view authority);
  bool is_ours(const std::string& host) const;

  const std::string allowed_;
  const std::string_view scheme_;
  std::vector<Site> own_;
};

}  // namespace rq::http
