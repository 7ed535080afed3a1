#include "web/endpoint.h"

#include <algorithm>

#include "base/hex.h"
#include "base/letters.h"

namespace rq::web {
namespace {

// RFC 3986 section 5.2.4, for a path that starts with a slash.
std::string without_dot_segments(std::string_view path) {
  std::string out;
  while (!path.empty()) {
    const std::string_view segment = path.substr(0, path.find('/', 1));
    path.remove_prefix(segment.size());
    if (segment == "/.." && !out.empty()) out.resize(out.rfind('/'));
    if (segment != "/.." && segment != "/.")
      out += segment;
    else if (path.empty())
      out += '/';
  }
  return out;
}

// Servers send spaces and UTF-8 in Location, and browsers escape them.
std::string escaped(std::string_view target) {
  std::string out;
  for (const char& c : target)
    out += c == ' ' || static_cast<unsigned char>(c) >= 0x80 ? "%" + hex_of({&c, 1}) : std::string(1, c);
  return out;
}

}  // namespace

Result<Url> parse_url(std::string_view url) {
  constexpr std::string_view kHttp = "http://", kHttps = "https://";
  const bool tls = url.starts_with(kHttps);
  if (!tls && !url.starts_with(kHttp)) return fail(Errc::BadRequest, "the URL must begin with http:// or https://");
  url.remove_prefix(tls ? kHttps.size() : kHttp.size());
  url = url.substr(0, url.find('#'));
  const std::size_t end = std::min(url.find_first_of("/?"), url.size());
  const std::string_view authority = url.substr(0, end);
  if (authority.find('@') != std::string_view::npos)
    return fail(Errc::BadRequest, "the URL must not contain credentials");
  const Result<Address> address = parse_address(authority, tls ? 443 : 80);
  if (!address) return fail(Errc::BadRequest, address.error().detail + " " + std::string(authority));
  if (address->host.empty()) return fail(Errc::BadRequest, "no host in address " + std::string(authority));
  std::string target(url.substr(end));
  if (!target.starts_with('/')) target.insert(0, 1, '/');
  return Url{{tls, *address}, std::move(target)};
}

Result<Url> resolve_url(const Url& base, std::string_view reference) {
  reference = reference.substr(0, reference.find('#'));
  const std::string base_path = base.target.substr(0, base.target.find('?'));
  const std::size_t mark = reference.find_first_of(":/?");
  Result<Url> url = base;
  if (mark != std::string_view::npos && reference[mark] == ':')
    url = parse_url(lower_case(reference.substr(0, mark)) + std::string(reference.substr(mark)));
  else if (reference.starts_with("//"))
    url = parse_url((base.to.tls ? "https:" : "http:") + std::string(reference));
  else if (reference.starts_with('/'))
    url->target = reference;
  else if (reference.starts_with('?'))
    url->target = base_path + std::string(reference);
  else if (!reference.empty())
    url->target = base_path.substr(0, base_path.rfind('/') + 1) + std::string(reference);
  if (!url) return url;
  const std::size_t query = std::min(url->target.find('?'), url->target.size());
  url->target = escaped(without_dot_segments(url->target.substr(0, query)) + url->target.substr(query));
  return url;
}

}  // namespace rq::web
