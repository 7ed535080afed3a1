#include "auth/access.h"

#include "auth/sha256.h"
#include "base/hex.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "base/strings.h"

namespace rq::auth {
namespace {

constexpr std::uint32_t kAccessFormat = 1;
constexpr std::string_view kSecretPrefix = "rqt_";
constexpr std::size_t kDigitsOf256Bits = 64;

JsonObject encode_account(const std::string& name, const Account& account) {
  JsonArray tokens;
  for (const Token& token : account.tokens)
    tokens.add(JsonObject()
                   .text("sha256", token.hash)
                   .number("created_ms", token.created_ms)
                   .number("expires_ms", token.expires_ms));
  JsonObject out;
  out.text("name", name)
      .raw("perms", json_strings(account.permissions))
      .text("database", account.database)
      .flag("file_passwords", account.file_passwords)
      .raw("tokens", tokens.json());
  if (account.time_limit_ms != 0) out.number("time_limit_ms", account.time_limit_ms);
  return out;
}

std::vector<JsonValue> required_array(const JsonValue& value, bool& valid) {
  valid = valid && value.is_array();
  return value.elements();
}

Account decode_account(const JsonValue& in, bool& valid) {
  Account out{.database = in["database"].required<std::string>(valid),
              .file_passwords = in["file_passwords"].required<bool>(valid),
              .time_limit_ms = in["time_limit_ms"].as<std::int64_t>().value_or(0)};
  for (const JsonValue& one : required_array(in["perms"], valid))
    out.permissions.insert(one.required<std::string>(valid));
  for (const JsonValue& one : required_array(in["tokens"], valid))
    out.tokens.push_back({.hash = one["sha256"].required<std::string>(valid),
                          .created_ms = one["created_ms"].required<std::int64_t>(valid),
                          .expires_ms = one["expires_ms"].required<std::int64_t>(valid)});
  return out;
}

}  // namespace

std::string encode(const Access& access) {
  JsonArray users, changes;
  for (const auto& [name, account] : access.accounts) users.add(encode_account(name, account));
  for (const std::uint64_t id : access.recent_changes) changes.raw(std::to_string(id));
  return JsonObject()
      .number("format", kAccessFormat)
      .number("changed_ms", access.changed_ms)
      .raw("users", users.json())
      .raw("dropped", json_strings(access.dropped))
      .raw("recent_changes", changes.json())
      .json();
}

Result<Access> decode_access(std::string_view json) {
  const JsonDocument in(json);
  bool valid = true;
  if (in["format"].required<std::uint32_t>(valid) > kAccessFormat)
    return fail(Errc::Unsupported, "the cluster's users were written by a later release; upgrade this node");
  Access out{.changed_ms = in["changed_ms"].required<std::int64_t>(valid)};
  for (const JsonValue& one : required_array(in["users"], valid))
    out.accounts.emplace(one["name"].required<std::string>(valid), decode_account(one, valid));
  for (const JsonValue& one : required_array(in["dropped"], valid))
    out.dropped.insert(one.required<std::string>(valid));
  for (const JsonValue& one : required_array(in["recent_changes"], valid))
    out.recent_changes.push_back(one.required<std::uint64_t>(valid));
  if (!valid) return fail(Errc::Corrupt, "the record of the cluster's users is damaged");
  return out;
}

std::string new_token_secret(std::uint64_t version, Rng& rng) {
  std::string random;
  while (random.size() < kDigitsOf256Bits) random += hex_text(rng.next());
  return std::string(kSecretPrefix) + std::to_string(version) + "_" + random;
}

std::uint64_t version_of_token(std::string_view secret) {
  if (!secret.starts_with(kSecretPrefix)) return 0;
  secret.remove_prefix(kSecretPrefix.size());
  const std::size_t end = secret.find('_');
  if (end == std::string_view::npos || secret.size() - end - 1 != kDigitsOf256Bits) return 0;
  return to_number<std::uint64_t>(secret.substr(0, end)).value_or(0);
}

std::string token_hash(std::string_view secret) { return hex_of(bytes_of(sha256({secret}))); }

}  // namespace rq::auth
