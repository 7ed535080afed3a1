#include "http/session_cookie.h"

#include <openssl/evp.h>

#include <algorithm>
#include <array>

#include "base/go_text.h"

namespace rq::http {
namespace {
constexpr std::size_t kPathBytesMax = 1024;

// What stands before the next dot.
std::string_view next_part(std::string_view& text) {
  const std::size_t end = std::min(text.find('.'), text.size());
  const std::string_view out = text.substr(0, end);
  text.remove_prefix(std::min(end + 1, text.size()));
  return out;
}

std::string sha256(std::string_view text) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> hash{};
  unsigned size = 0;
  EVP_Digest(text.data(), text.size(), hash.data(), &size, EVP_sha256(), nullptr);
  return {reinterpret_cast<const char*>(hash.data()), size};
}

std::optional<SessionCookie> named(std::string_view cookies, std::string_view name) {
  while (!cookies.empty()) {
    const std::size_t end = std::min(cookies.find(';'), cookies.size());
    std::string_view value = cookies.substr(0, end);
    cookies.remove_prefix(std::min(end + 1, cookies.size()));
    while (value.starts_with(' ')) value.remove_prefix(1);
    if (!value.starts_with(name) || !value.substr(name.size()).starts_with('=')) continue;
    value.remove_prefix(name.size() + 1);
    const auto username = decode_base64(next_part(value)), path = decode_base64(next_part(value));
    const std::string_view secret = next_part(value);
    if (username && path && !username->empty() && !value.empty())
      return SessionCookie{
          .username = *username, .token = std::string(value), .path = *path, .secret = std::string(secret)};
  }
  return std::nullopt;
}

}  // namespace

std::string cookie_name_of(std::uint64_t cluster_id) {
  std::uint32_t tag = 0;
  for (const char byte : sha256("cookie " + std::to_string(cluster_id)).substr(0, sizeof tag))
    tag = tag << 8 | static_cast<unsigned char>(byte);
  return std::string(kSessionCookie) + "_" + std::to_string(tag);
}

std::optional<SessionCookie> session_of(std::string_view cookies, std::string_view name) {
  std::optional<SessionCookie> own = named(cookies, name);
  return own ? own : named(cookies, kSessionCookie);
}

Result<std::string> set_session(const SessionCookie& cookie, std::chrono::seconds age, bool secure,
                                std::string_view name) {
  const auto clean = [](char c) { return c > 0x20 && c < 0x7f && c != ';' && c != ','; };
  if (!cookie.path.starts_with('/') || !std::ranges::all_of(cookie.path, clean) || cookie.path.size() > kPathBytesMax)
    return fail(Errc::BadRequest, "\"base\" must be a URL path that begins with /");
  std::string out = "Set-Cookie: " + std::string(name) + "=";
  if (age.count() > 0) {
    append_base64(out, cookie.username);
    out += '.';
    append_base64(out, cookie.path);
    out += "." + cookie.secret + "." + cookie.token;
  }
  out += "; Path=" + cookie.path + "; Max-Age=" + std::to_string(age.count()) + "; HttpOnly; SameSite=Strict";
  return out + (secure ? "; Secure\r\n" : "\r\n");
}

std::string csrf_token(const SessionCookie& cookie) {
  std::string out;
  append_base64(out, sha256("csrf " + cookie.secret + " " + cookie.username));
  return out;
}

}  // namespace rq::http
