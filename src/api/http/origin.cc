#include "http/origin.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>

#include "base/address.h"
#include "base/letters.h"

namespace rq::http {
namespace {

// nullopt: no IP address.
std::optional<std::string> address_text(const std::string& host) {
  std::array<unsigned char, 16> bytes{};
  std::array<char, INET6_ADDRSTRLEN> text{};
  for (const int family : {AF_INET, AF_INET6})
    if (::inet_pton(family, host.c_str(), bytes.data()) == 1 &&
        ::inet_ntop(family, bytes.data(), text.data(), text.size()) != nullptr)
      return std::string(text.data());
  return std::nullopt;
}

}  // namespace

OwnOrigins::OwnOrigins(std::string allowed, bool https, const std::vector<std::string>& addresses)
    : allowed_(lower_case(allowed)), scheme_(https ? "https" : "http") {
  for (const std::string& address : addresses)
    if (const std::optional<Site> site = parse(scheme_, address)) own_.push_back(*site);
}

std::optional<OwnOrigins::Site> OwnOrigins::parse(std::string_view origin) {
  const std::size_t end = origin.find("://");
  if (end == std::string_view::npos) return std::nullopt;
  std::string_view authority = origin.substr(end + 3);
  if (authority.ends_with('/')) authority.remove_suffix(1);
  return parse(origin.substr(0, end), authority);
}

std::optional<OwnOrigins::Site> OwnOrigins::parse(std::string_view scheme, std::string_view authority) {
  Site site{.scheme = lower_case(scheme),
            .host = {},
            .port = static_cast<std::uint16_t>(lower_case(scheme) == "https" ? 443 : 80)};
  const std::optional<AddressParts> parts = split_address(authority);
  if (!parts || parts->ambiguous) return std::nullopt;
  if (parts->port && !parts->port->empty()) {
    const std::optional<std::uint16_t> port = parse_port(*parts->port);
    if (!port) return std::nullopt;
    site.port = *port;
  }
  std::string_view host = parts->host;
  if (host.ends_with('.')) host.remove_suffix(1);
  if (host.empty()) return std::nullopt;
  site.host = lower_case(host);
  if (const auto address = address_text(site.host)) site.host = *address;
  return site;
}

bool OwnOrigins::is_ours(const std::string& host) const {
  return address_text(host) || host.find('.') == std::string::npos || host.ends_with(".localhost") ||
         std::ranges::any_of(own_, [&](const Site& own) { return own.host == host; });
}

bool OwnOrigins::contain(std::string_view origin, std::string_view host, std::string_view fetch_site) const {
  if (allowed_ == "*" || (!allowed_.empty() && allowed_ == lower_case(origin))) return true;
  const std::optional<Site> site = parse(origin);  // `null` is a page that hides where it is from
  if (!site) return false;
  if (parse(allowed_) == site || std::ranges::find(own_, *site) != own_.end()) return true;
  if (fetch_site == "same-origin" && (site->scheme == "https" || is_ours(site->host))) return true;
  return parse(scheme_, host) == site && is_ours(site->host);
}

bool OwnOrigins::is_same_origin(std::string_view origin, std::string_view host, std::string_view fetch_site) const {
  if (!fetch_site.empty()) return fetch_site == "same-origin";
  // Browsers send Sec-Fetch-Site only over HTTPS and to localhost.
  const std::optional<Site> site = parse(origin);
  return site && parse(scheme_, host) == site;
}

}  // namespace rq::http
