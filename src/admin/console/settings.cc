#include "console/settings.h"

#include <chrono>
#include <string>
#include <utility>

#include "auth/credentials.h"
#include "auth/sessions.h"
#include "base/go_text.h"
#include "console/held_permissions.h"
#include "ops/certificates.h"

namespace rq::console {
namespace {

constexpr std::size_t kUsersMax = std::size_t{16} << 20;  // bytes of their file

template <class List>
void append_list(std::string& out, const List& texts) {
  out += '[';
  for (const std::string& text : texts) {
    if (out.back() != '[') out += ',';
    append_json_string(out, text);
  }
  out += ']';
}

std::string certificate(std::string_view port, const std::string& path) {
  std::string out = R"({"port":")" + std::string(port) + R"(","file":)";
  append_json_string(out, path);
  if (const Result<ops::CertificateFacts> facts = ops::read_certificate(path)) {
    out += R"(,"subject":)";
    append_json_string(out, facts->subject);
    out += R"(,"names":)";
    append_list(out, facts->names);
    const auto since_1970 = facts->not_after.time_since_epoch();
    out += R"(,"not_after":)" +
           std::to_string(std::chrono::duration_cast<std::chrono::milliseconds>(since_1970).count());
  } else {
    out += R"(,"error":)";
    append_json_string(out, facts.error().text());
  }
  return out + '}';
}

std::string users_of(const auth::CredentialStore& store) {
  std::string out = "[";
  for (const auto& [name, user] : store.users()) {
    if (out.size() > 1) out += ',';
    out += R"({"name":)";
    append_json_string(out, name);
    out += R"(,"permissions":)";
    append_list(out, user.permissions);
    if (!user.database.empty()) append_json_string(out += R"(,"database":)", user.database);
    out += '}';
  }
  return out + ']';
}

Result<std::string> settings(io::Disk& disk, const config::Options& options, bool shows_users) {
  std::string out = R"({"certificates":[)";
  for (const auto& [port, path] : {std::pair("http", options.http_cert), std::pair("node", options.node_cert)}) {
    if (path.empty()) continue;
    if (out.back() != '[') out += ',';
    out += certificate(port, path);
  }
  out += ']';
  if (options.auth.empty()) {
    out += R"(,"users":null)";
  } else if (shows_users) {
    RQ_TRY(const std::string text, io::read_file(disk, options.auth, kUsersMax));
    RQ_TRY(const auth::CredentialStore store, auth::CredentialStore::parse(text));
    out += R"(,"users":)" + users_of(store);
  }
  return out + "}\n";
}

}  // namespace

void add_settings(const hosting::Surroundings& around, io::Disk& disk) {
  const auto answer = [&disk, &api = around.api, &options = around.options](const http::Call& call, bool shows_users) {
    Result<std::string> body = settings(disk, options, shows_users);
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
