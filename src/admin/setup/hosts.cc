#include "setup/hosts.h"

#include <arpa/inet.h>

#include <array>
#include <optional>
#include <set>

#include "base/letters.h"
#include "base/localhost.h"
#include "base/strings.h"
#include "config/go_flags.h"

namespace rq::setup {
namespace {

constexpr std::uint16_t kHttpPort = 4001;
constexpr std::size_t kLabelMax = 63, kNameMax = 253;

// In its canonical form, so that duplicates are equal.
std::optional<std::string> ip_address(const std::string& text) {
  in6_addr bytes{};
  std::array<char, INET6_ADDRSTRLEN> out{};
  for (const int family : {AF_INET, AF_INET6})
    if (::inet_pton(family, text.c_str(), &bytes) == 1) return ::inet_ntop(family, &bytes, out.data(), out.size());
  return std::nullopt;
}

// RFC 1123. A last label of digits is a mistyped IP address.
bool is_host_name(std::string_view name) {
  if (name.size() > kNameMax) return false;
  for (;;) {
    const std::string_view label = name.substr(0, name.find('.'));
    if (label.empty() || label.size() > kLabelMax || label.starts_with('-') || label.ends_with('-') ||
        label.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") != std::string_view::npos)
      return false;
    if (label.size() == name.size()) return label.find_first_not_of("0123456789") != std::string_view::npos;
    name.remove_prefix(label.size() + 1);
  }
}

}  // namespace

Result<Host> parse_host(std::string_view text) {
  const auto invalid = [text](const std::string& why) {
    return fail(Errc::BadRequest, "invalid host " + config::go_quoted(text) + ": " + why);
  };
  if (text.find('/') != std::string_view::npos) return invalid("write HOST or HOST:HTTP_PORT, not a URL");
  if (split_address(text).value_or(AddressParts()).ambiguous)
    return invalid("write an IPv6 address in brackets, as in [2001:db8::1]:4001");
  const Result<Address> parsed = parse_address(text, kHttpPort);
  if (!parsed) return invalid(parsed.error().detail);
  if (parsed->port == 0 || parsed->port == UINT16_MAX)
    return invalid("the HTTP port must be from 1 to 65534, because Raft uses the next one");
  std::string name = lower_case(parsed->host);
  if (name.ends_with('.')) name.pop_back();
  const std::optional<std::string> address = ip_address(name);
  if (!address && !is_host_name(name)) return invalid("it is neither an IP address nor a host name");
  name = address.value_or(name);
  if (name == "0.0.0.0" || name == "::") return invalid("give the address at which other machines reach it");
  return Host{.http = {name, parsed->port}, .raft = {name, static_cast<std::uint16_t>(parsed->port + 1)}};
}

Result<std::vector<Host>> parse_hosts(std::string_view list) {
  std::vector<Host> hosts;
  for (const std::string_view item : list_items(list, " \t\r\n")) {
    RQ_TRY(hosts.emplace_back(), parse_host(item));
  }
  if (hosts.empty()) return fail(Errc::BadRequest, "the list of hosts is empty");
  RQ_CHECK(check_hosts(hosts));
  return hosts;
}

Result<> check_hosts(const std::vector<Host>& hosts) {
  std::set<std::string> used;
  for (const Host& host : hosts) {
    for (const Address& address : {host.http, host.raft})
      if (!used.insert(to_string(address)).second)
        return fail(Errc::BadRequest, "duplicate host: two nodes would use " + to_string(address) +
                                          " (each needs its HTTP port and the next one)");
    const std::string& first = hosts.front().http.host;
    if (is_loopback_host(host.http.host) != is_loopback_host(first))
      return fail(Errc::BadRequest, first + " and " + host.http.host +
                                        " cannot reach each other, because only one is a loopback address");
  }
  return {};
}

Result<std::string> parse_certificate_name(std::string_view text) {
  std::string name = lower_case(text);
  if (std::optional<std::string> address = ip_address(std::string(trimmed(name, "[]")))) return *std::move(address);
  if (name.ends_with('.')) name.pop_back();
  if (is_host_name(name.substr(name.starts_with("*.") ? 2 : 0))) return name;
  return fail(Errc::BadRequest,
              "invalid name " + config::go_quoted(text) + ": give a host name or an IP address, without a port");
}

// On Debian a machine's own name is a loopback address, and behind NAT its address is not its own.
Address listen_address(const Address& address) {
  return is_loopback_host(address.host) ? address : Address{"0.0.0.0", address.port};
}

}  // namespace rq::setup
