#include "access/http_forms.h"

#include <algorithm>
#include <set>

#include "base/duration.h"
#include "base/json_reader.h"
#include "base/json_writer.h"
#include "text/decoder.h"

namespace rq::access {
namespace {

constexpr std::string_view kUsersPath = "/access/users/", kTokensPath = "/access/tokens/", kTokensOfUser = "/tokens";
constexpr std::size_t kBodyBytesMax = std::size_t{128} << 10U;
constexpr auto kLifetimeMax = std::chrono::years(100);

Result<Change> change_for(std::string_view method, std::string_view path) {
  if (path.ends_with('/')) path.remove_suffix(1);
  const auto make = [](Change::Kind kind, std::string_view name) {
    Change change;
    change.set_kind(kind);
    change.set_name(std::string(name));
    return change;
  };
  if (method == "DELETE" && path.starts_with(kTokensPath))
    return make(Change::REVOKE_TOKEN, path.substr(kTokensPath.size()));
  if (path.starts_with(kUsersPath)) {
    const std::string_view name = path.substr(kUsersPath.size());
    const bool of_tokens = name.ends_with(kTokensOfUser);
    if (method == "PUT" && !of_tokens) return make(Change::PUT_USER, name);
    if (method == "POST" && !of_tokens) return make(Change::ADD_USER, name);
    if (method == "PATCH" && !of_tokens) return make(Change::ALTER_USER, name);
    if (method == "DELETE" && !of_tokens) return make(Change::DROP_USER, name);
    if (method == "POST" && of_tokens)
      return make(Change::CREATE_TOKEN, name.substr(0, name.size() - kTokensOfUser.size()));
  }
  return fail(
      Errc::Unsupported,
      "use GET /access; POST, PUT, PATCH or DELETE /access/users/NAME; POST /access/users/NAME/tokens; or DELETE "
      "/access/tokens/ID");
}

std::set<std::string_view> keys_of(Change::Kind kind) {
  if (kind == Change::PUT_USER) return {"perms", "database"};
  if (kind == Change::ALTER_USER) return {"grant", "revoke", "time_limit"};
  if (kind == Change::ADD_USER) return {"perms", "database", "expires", "time_limit"};
  if (kind == Change::CREATE_TOKEN) return {"expires"};
  return {};
}

Result<> read_field(const JsonField& field, Change& change, WallTime now) {
  if (field.value.is_null()) return {};
  if (field.name == "database") {
    if (!field.value.is_string()) return fail(Errc::BadRequest, R"("database" must be the name of a database)");
    change.set_database(field.value.text());
  } else if (field.name == "expires") {
    const auto lifetime = parse_duration_with_days(field.value.text());
    if (!lifetime || lifetime->count() <= 0 || *lifetime > kLifetimeMax)
      return fail(Errc::BadRequest, R"("expires" must be a duration of up to 100 years, such as "90d" or "12h")");
    change.set_expires_ms(unix_ms(now + *lifetime));
  } else if (field.name == "time_limit") {
    const auto limit = parse_duration_with_days(field.value.text());
    if (!limit || limit->count() < 0 || *limit > kLifetimeMax)
      return fail(Errc::BadRequest, R"(the time limit must be a duration such as "30s", or "0" for none)");
    change.set_time_limit_ms(std::chrono::ceil<std::chrono::milliseconds>(*limit).count());
  } else {
    const std::vector<JsonValue> list = field.value.elements();
    if (!field.value.is_array() || !std::ranges::all_of(list, &JsonValue::is_string))
      return fail(Errc::BadRequest, json_string(field.name) + R"( must be a list of permissions, such as ["query"])");
    for (const JsonValue& one : list)
      field.name == "revoke" ? change.add_revoke(one.text()) : change.add_grant(one.text());
  }
  return {};
}

std::string time_text(std::int64_t ms) {
  return ms == 0 ? std::string() : rfc3339_text(WallTime(std::chrono::seconds(ms / 1000)));
}

JsonObject user_json(const auth::User& user, const auth::TokenUses& uses, std::int64_t now_ms) {
  JsonArray tokens;
  if (!user.passwords.empty() && user.name != "*")
    tokens.add(JsonObject().text("id", std::string(kFileToken) + user.name));
  for (const auth::Token& token : user.tokens) {
    JsonObject one;
    one.text("id", token.id())
        .text("created", time_text(token.created_ms))
        .text_if_any("expires", time_text(token.expires_ms));
    if (const auto use = uses.find(token.id()); use != uses.end()) one.text("last_used", time_text(use->second));
    tokens.add(token.expired(now_ms) ? one.flag("expired", true) : one);
  }
  return JsonObject()
      .text("name", user.name)
      .text("source", user.replicated ? "cluster" : "file")
      .raw("perms", json_strings(user.permissions))
      .text_if_any("database", user.database)
      .text_if_any("time_limit",
                   user.time_limit_ms == 0 ? "" : go_duration_text(std::chrono::milliseconds(user.time_limit_ms)))
      .raw("tokens", tokens.json());
}

}  // namespace

Result<Change> read_change(const HttpRequest& request, WallTime now) {
  RQ_TRY(Change change, change_for(request.method, request.path));
  if (request.body.size() > kBodyBytesMax) return fail(Errc::BadRequest, "the body is larger than 128 KiB");
  const Result<std::string> text = text::decode(request.body);
  if (!text) return fail(Errc::BadRequest, "the body is not JSON: " + text.error().text());
  const JsonDocument body(text->find_first_not_of(" \t\r\n") == std::string::npos ? "{}" : *text);
  if (const auto& error = body.error()) return fail(Errc::BadRequest, "the body is not JSON: " + error->go_reason);
  if (!body.is_object()) return fail(Errc::BadRequest, "the body must be a JSON object");
  std::set<std::string_view> unused = keys_of(change.kind());
  for (const JsonField& field : body.fields()) {
    if (unused.erase(field.name) == 0)
      return fail(Errc::BadRequest, "unknown or repeated key " + json_string(field.name.substr(0, 100)) +
                                        "; this request takes " + json_strings(keys_of(change.kind())));
    RQ_CHECK(read_field(field, change, now));
  }
  if (keys_of(change.kind()).contains("perms") && !body["perms"].is_array())
    return fail(Errc::BadRequest, R"("perms" is missing; send a body such as {"perms":["query"]})");
  if (change.kind() == Change::ALTER_USER && change.grant().empty() && change.revoke().empty() &&
      !change.has_time_limit_ms())
    return fail(Errc::BadRequest, R"(nothing to change: set "grant" or "revoke")");
  const std::set<std::string_view> granted(change.grant().begin(), change.grant().end());
  for (const std::string& permission : change.revoke())
    if (granted.contains(permission))
      return fail(Errc::BadRequest, json_string(permission) + " is both granted and revoked");
  return change;
}

std::string outcome_json(const Change& change, const Replicator::Outcome& outcome, std::string_view secret) {
  JsonObject out;
  out.text_if_any("id", auth::Token{change.token_hash()}.id())
      .text_if_any("secret", secret)
      .text_if_any("expires", time_text(change.expires_ms()))
      .number("version", outcome.committed.version());
  if (!outcome.pending.empty()) out.raw("pending", json_strings(outcome.pending));
  return out.json();
}

std::string users_json(const auth::CredentialStore& file, const auth::ReplicatedUsers::Version& version,
                       const auth::TokenUses& uses, const Replicator::Versions& nodes, WallTime now) {
  const auth::CredentialStore with_expired = file.with(*version.access, 0);
  JsonArray users, members;
  for (const auto& [name, user] : with_expired.users()) users.add(user_json(user, uses, unix_ms(now)));
  for (const auto& [node, response] : nodes) {
    JsonObject one;
    one.text("id", node);
    members.add(response ? one.number("version", response->version()) : one.text("error", response.error().text()));
  }
  return JsonObject()
      .number("version", version.number)
      .text_if_any("changed", time_text(version.access->changed_ms))
      .raw("users", users.json())
      .raw("dropped", json_strings(version.access->dropped))
      .raw("nodes", members.json())
      .json();
}

}  // namespace rq::access
