#include "base/address.h"

#include <algorithm>

#include "base/strings.h"

namespace rq {

std::optional<AddressParts> split_address(std::string_view text) {
  AddressParts out;
  if (text.starts_with('[')) {
    const std::size_t end = text.find(']');
    if (end == std::string_view::npos) return std::nullopt;
    out.host = text.substr(1, end - 1);
    text.remove_prefix(end + 1);
    if (!text.empty() && text.front() != ':') return std::nullopt;
    if (!text.empty()) out.port = text.substr(1);
  } else {
    const std::size_t colon = text.rfind(':');
    out.host = text.substr(0, colon);
    if (colon != std::string_view::npos) out.port = text.substr(colon + 1);
    out.ambiguous = out.host.find(':') != std::string_view::npos;
  }
  constexpr std::string_view kBrackets = "[]";
  if (out.host.find_first_of(kBrackets) != std::string_view::npos) return std::nullopt;
  if (out.port && out.port->find_first_of(kBrackets) != std::string_view::npos) return std::nullopt;
  return out;
}

std::optional<std::uint16_t> parse_port(std::string_view text) { return to_number<std::uint16_t>(text); }

Result<Address> parse_address(std::string_view text, std::optional<std::uint16_t> default_port) {
  const std::optional<AddressParts> parts = split_address(text);
  if (!parts)
    return fail(Errc::BadRequest,
                text.find(']') == std::string_view::npos ? "missing ']' in address" : "misplaced brackets in address");
  const bool odd = std::ranges::any_of(
      parts->host, [](char c) { return static_cast<unsigned char>(c) <= ' ' || c == 0x7f || c == '/' || c == '@'; });
  if (odd) return fail(Errc::BadRequest, "invalid host in address");
  if (!parts->port && !default_port) return fail(Errc::BadRequest, "missing port in address");
  const std::optional<std::uint16_t> port = parts->port ? parse_port(*parts->port) : default_port;
  if (!port) return fail(Errc::BadRequest, "invalid port in address");
  return Address{std::string(parts->host), *port};
}

std::string to_string(const Address& address) {
  const bool v6 = address.host.find(':') != std::string::npos;
  return (v6 ? "[" + address.host + "]" : address.host) + ":" + std::to_string(address.port);
}

}  // namespace rq
