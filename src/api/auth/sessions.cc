#include "auth/sessions.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/assert.h"
#include "base/go_text.h"
#include "base/strings.h"

namespace rq::auth {
namespace {

constexpr std::string_view kMark = "session.";
constexpr int kRounds = 200'000;
constexpr std::size_t kIdText = 16, kMacText = 44;  // 32 bytes in base64

struct Parts {
  std::string_view until, id, signed_text, mac;  // all empty: it is no token
};

bool consists_of(std::string_view text, std::string_view letters) {
  return !text.empty() && text.find_first_not_of(letters) == std::string_view::npos;
}

Parts parts_of(std::string_view token) {
  if (!token.starts_with(kMark) || token.size() <= kMark.size() + kIdText + 2 + kMacText) return {};
  const std::string_view whole = token.substr(kMark.size(), token.size() - kMark.size() - 1 - kMacText);
  const std::string_view until = whole.substr(0, whole.size() - kIdText - 1), id = whole.substr(until.size() + 1);
  const bool good = until.size() <= 11 && consists_of(until, "0123456789") && whole[until.size()] == '.' &&
                    consists_of(id, "0123456789abcdef") && token[kMark.size() + whole.size()] == '.';
  return good ? Parts{until, id, whole, token.substr(token.size() - kMacText)} : Parts();
}

// Without white space between its texts.
std::string compact(std::string_view json) {
  std::string out;
  bool quoted = false;
  for (std::size_t i = 0; i < json.size(); ++i) {
    const char c = json[i];
    if (c == '"') quoted = !quoted;
    if (quoted || (c != ' ' && c != '\t' && c != '\n' && c != '\r')) out += c;
    if (quoted && c == '\\' && i + 1 < json.size()) out += json[++i];
  }
  return out;
}

}  // namespace

bool is_session(std::string_view password) { return !parts_of(password).until.empty(); }

std::string_view id_of_session(std::string_view token) { return parts_of(token).id; }

WallTime end_of_session(std::string_view token) {
  const std::int64_t seconds = to_number<std::int64_t>(parts_of(token).until).value_or(0);
  constexpr std::int64_t kLast = 9'000'000'000;  // nanoseconds still fit 64 bits
  return WallTime(std::chrono::seconds(std::min(seconds, kLast)));
}

SessionKey SessionKey::derive(std::string_view file, std::uint64_t cluster_key) {
  const std::string whole = compact(file);
  const std::string salt = "rqlite++ sessions " + std::to_string(cluster_key);
  SessionKey out;
  RQ_ASSERT(PKCS5_PBKDF2_HMAC(whole.data(), static_cast<int>(whole.size()),
                              reinterpret_cast<const unsigned char*>(salt.data()), static_cast<int>(salt.size()),
                              kRounds, EVP_sha256(), static_cast<int>(out.key_.size()), out.key_.data()) == 1);
  return out;
}

std::string SessionKey::sign(std::string_view username, std::string_view until_and_id) const {
  std::string text(until_and_id);  // without spaces, so the rest can't be taken for a part of it
  text.append(" ").append(username);
  std::array<unsigned char, 32> mac{};
  unsigned size = 0;
  HMAC(EVP_sha256(), key_.data(), static_cast<int>(key_.size()), reinterpret_cast<const unsigned char*>(text.data()),
       text.size(), mac.data(), &size);
  RQ_ASSERT(size == mac.size());
  std::string out;
  append_base64(out, {reinterpret_cast<const char*>(mac.data()), mac.size()});
  return out;
}

std::string SessionKey::token(std::string_view username, std::string_view id, WallTime until) const {
  RQ_ASSERT(id.size() == kIdText);
  const auto seconds = std::chrono::floor<std::chrono::seconds>(until).time_since_epoch().count();
  const std::string text = std::to_string(seconds) + "." + std::string(id);
  return std::string(kMark) + text + "." + sign(username, text);
}

bool SessionKey::is_good(std::string_view token, std::string_view username, WallTime now) const {
  const Parts parts = parts_of(token);
  if (parts.until.empty()) return false;
  return equal_in_constant_time(parts.mac, sign(username, parts.signed_text)) && now < end_of_session(token);
}

}  // namespace rq::auth
