#include "console/settings.h"

#include <string>
#include <utility>

#include "auth/credentials.h"
#include "auth/sessions.h"
#include "base/json_writer.h"
#include "console/held_permissions.h"
#include "ops/certificates.h"

namespace rq::console {
namespace {

constexpr std::size_t kUsersMax = std::size_t{16} << 20;  // bytes of their file

JsonObject certificate(std::string_view port, const std::string& path) {
  JsonObject out;
  out.text("port", port).text("file", path);
  const Result<ops::CertificateFacts> facts = ops::read_certificate(path);
  if (!facts) return out.text("error", facts.error().text());
  out.text("subject", facts->subject).raw("names", json_strings(facts->names));
  return out.number("not_after", unix_ms(facts->not_after));
}

std::string users_of(const auth::CredentialStore& store) {
  JsonArray out;
  for (const auto& [name, user] : store.users()) {
    JsonObject one;
    one.text("name", name).raw("permissions", json_strings(user.permissions)).text_if_any("database", user.database);
    out.add(one);
  }
  return out.json();
}

std::string given_json(const std::vector<config::GivenSetting>& given) {
  JsonArray out;
  for (const config::GivenSetting& setting : given) {
    JsonObject one;
    one.text("name", setting.name).text("source", setting.source);
    if (setting.value) one.text("value", *setting.value);
    out.add(one);
  }
  return out.json();
}

Result<std::string> settings(io::Disk& disk, const config::Options& options, std::string_view given, bool shows_users) {
  JsonArray certificates;
  for (const auto& [port, path] : {std::pair("http", options.http_cert), std::pair("node", options.node_cert)})
    if (!path.empty()) certificates.add(certificate(port, path));
  JsonObject out;
  out.raw("certificates", certificates.json()).raw("settings", given);
  if (options.auth.empty()) {
    out.raw("users", "null");
  } else if (shows_users) {
    RQ_TRY(const std::string text, io::read_file(disk, options.auth, kUsersMax));
    RQ_TRY(const auth::CredentialStore store, auth::CredentialStore::parse(text));
    out.raw("users", users_of(store));
  }
  return out.json() + "\n";
}

}  // namespace

void add_settings(const hosting::Surroundings& around, io::Disk& disk, const std::vector<config::GivenSetting>& given) {
  const auto answer = [&disk, &api = around.api, &options = around.options,
                       json = given_json(given)](const http::Call& call, bool shows_users) {
    Result<std::string> body = settings(disk, options, json, shows_users);
    if (!body) return api.respond_error(*call.exchange, 500, body.error().text());
    api.respond(*call.exchange, 200, "Content-Type: application/json; charset=utf-8\r\n", *std::move(body));
  };
  const auto ask = [answer, &api = around.api, &workers = around.workers](http::Call& call) {
    // `all@main` does not suffice: the users are those of all databases.
    const auto identified = [answer, call, &api, &workers](const Result<std::optional<auth::User>>& user) {
      const bool all = held_permissions(api.authority(), user ? *user : std::nullopt).contains("all");
      const bool posted = workers.post([answer, call, all] { answer(call, all); });
      if (!posted) api.respond_error(*call.exchange, 503, "this node is overloaded; retry");
    };
    if (api.authority() == nullptr) return identified(std::optional<auth::User>());
    auth::Sessions::of(*api.authority()).who(call.credentials.username, call.credentials.password, identified);
  };
  around.api.add({"/console/api/settings", http::Match::Exact, {"GET"}, {"status"}, ask});
}

}  // namespace rq::console
