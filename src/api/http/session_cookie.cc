#include "http/session_cookie.h"

#include <algorithm>

#include "auth/sha256.h"
#include "base/go_text.h"
#include "base/strings.h"

namespace rq::http {
namespace {
constexpr std::size_t kPathBytesMax = 1024;

std::optional<SessionCookie> named(std::string_view cookies, std::string_view name) {
  while (!cookies.empty()) {
    std::string_view value = take_until(cookies, ';');
    while (value.starts_with(' ')) value.remove_prefix(1);
    if (!value.starts_with(name) || !value.substr(name.size()).starts_with('=')) continue;
    value.remove_prefix(name.size() + 1);
    const auto username = decode_base64(take_until(value, '.')), path = decode_base64(take_until(value, '.'));
    const std::string_view secret = take_until(value, '.');
    if (username && path && !username->empty() && !value.empty())
      return SessionCookie{
          .username = *username, .token = std::string(value), .path = *path, .secret = std::string(secret)};
  }
  return std::nullopt;
}

}  // namespace

std::string cookie_name_of(std::uint64_t cluster_id) {
  const auth::Digest hash = auth::sha256({"cookie ", std::to_string(cluster_id)});
  return std::string(kSessionCookie) + "_" + std::to_string(big_endian(auth::bytes_of(hash).substr(0, 4)));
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
  append_base64(out, auth::bytes_of(auth::sha256({"csrf ", cookie.secret, " ", cookie.username})));
  return out;
}

}  // namespace rq::http
