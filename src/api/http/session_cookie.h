// The cookie of a session (auth/sessions.h), which a browser sends by itself, whoever's page asks. So a request that is
// let in by it and may change something also has to repeat what only our own page can read: its CSRF token. Pure.
//
// NAME=USER.PATH.SECRET.TOKEN, the first two in base64. Browsers share cookies among all ports of a host, so each
// cluster has a NAME of its own. Older versions know only kSessionCookie, which is therefore set and accepted as well.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq::http {

inline constexpr std::string_view kSessionCookie = "rqlite_console", kCsrfToken = "X-Rqlite-Csrf";

struct SessionCookie {
  std::string username, token;
  std::string path;    // below which the browser sends it
  std::string secret;  // random; stays when the token is renewed, so that other windows can go on
};

// Does not disclose the ID, which is also the key of a cluster that has no secret yet.
std::string cookie_name_of(std::uint64_t cluster_id);
// In the header `Cookie`: the one with this name, else kSessionCookie. Nothing is checked.
std::optional<SessionCookie> session_of(std::string_view cookies, std::string_view name = kSessionCookie);
// A whole line of the answer. `age` 0: it is to be forgotten. `secure`: by HTTPS only. Errc::BadRequest: not a path.
Result<std::string> set_session(const SessionCookie& cookie, std::chrono::seconds age, bool secure,
                                std::string_view name = kSessionCookie);

std::string csrf_token(const SessionCookie& cookie);

}  // namespace rq::http
