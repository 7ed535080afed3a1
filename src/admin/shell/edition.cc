// .edition, and the findings after a load (docs/reference/shell.md#editions).
#include "shell/edition.h"

#include <algorithm>
#include <cstdint>

#include "base/database_name.h"
#include "base/strings.h"
#include "shell/confirm.h"
#include "shell/edition_rules.h"
#include "shell/effect.h"
#include "shell/session.h"

namespace rq::shell {
namespace {

constexpr int kEditionsFeatureVersion = 22;
constexpr std::size_t kBriefFindings = 5;
constexpr const char* kNoEditions = "the cluster does not support editions yet; upgrade all nodes";

}  // namespace

Result<Json> successful_body(const Result<web::Response>& response) {
  if (!response) return fail(response.error());
  if (response->status == 401)
    return fail(Errc::Unreachable, "unauthorized: the password is missing or wrong, or the user lacks a permission");
  if (response->status != 200 && response->status != 201) {
    const bool passes = response->status > 501 || stated_effect(*response) == WriteEffect::Unknown;
    return fail(passes ? Errc::Busy : Errc::BadRequest,
                "server responded with " + response->status_text() + ": " + std::string(trimmed(response->body)));
  }
  RQ_TRY(Json body, Json::parse(response->body));
  if (body.has("error")) return fail(Errc::Busy, body["error"].text());
  for (const Json& result : body["results"].elements())
    if (result.has("error")) return fail(Errc::Sql, result["error"].text());
  return body;
}

Result<Json> query_rows(Client& client, const std::string& path, const std::string& sql) {
  // PRAGMA edition_check reads every table that has a foreign key.
  const auto patience = sql.ends_with("edition_check") ? Client::Patience::Endless : Client::Patience::Whole;
  RQ_TRY(const Json body, successful_body(client.send_to_cluster(
                              {.target = path + "db/query?level=linearizable&q=" + query_escaped(sql)}, patience)));
  if (body["results"].elements().size() != 1) return fail(Errc::Sql, "unexpected results length");
  return body["results"].elements()[0]["values"];
}

Result<int> read_pragma(Client& client, const std::string& path, const std::string& name) {
  RQ_TRY(const Json rows, query_rows(client, path, "PRAGMA " + name));
  if (rows.elements().empty() || rows.elements()[0].elements().empty()) return 0;
  return to_number<int>(rows.elements()[0].elements()[0].text()).value_or(0);
}

Result<> require_editions(Client& client, const std::string& path) {
  RQ_TRY(const int edition, read_pragma(client, path, "edition"));
  const Json proof = successful_body(client.send_to_cluster({.target = path + "db/proof"})).value_or(Json());
  const int version = to_number<int>(proof["apply_rules"].text()).value_or(kEditionsFeatureVersion);
  return edition == 0 || version < kEditionsFeatureVersion ? fail(Errc::BadRequest, kNoEditions) : Result<>();
}

Result<> set_edition(Client& client, const std::string& path, int edition) {
  RQ_CHECK(successful_body(client.send_to_cluster({.method = "POST",
                                                   .target = path + "db/execute",
                                                   .body = "[\"PRAGMA edition=" + std::to_string(edition) + "\"]",
                                                   .repeatable = true})));
  RQ_TRY(const int actual, read_pragma(client, path, "edition"));
  if (actual == edition) return {};
  return fail(Errc::BadRequest, actual == 0 ? kNoEditions : "another client has changed the edition back");
}

void Session::run_edition(const std::string& argument) {
  const std::vector<std::string> words = command_words(argument);
  if (words.empty()) {
    const Result<int> edition = read_pragma(client_, client_.database_path(), "edition");
    return edition ? print(std::to_string(std::max(*edition, 1)) + "\n") : error(edition.error());
  }
  if (words.size() != 1 || (words[0] != "1" && words[0] != "2")) return error("usage: .edition [1|2]");
  const auto is_file = [](const Place& place) { return !place.script->empty(); };
  if (settings_.style == Style::Piped || std::ranges::any_of(scripts_, is_file))
    return error("a file or a pipe cannot change the edition; type .edition " + words[0] + ", or pass it with -e");
  if (refused_in_transaction(".edition")) return;
  if (const Result<> changed = change_edition(words[0] == "1" ? 1 : 2); !changed) error(changed.error());
}

std::string Session::current_database() {
  if (!client_.database().empty()) return client_.database();
  const Json user = describe_user();
  if (!user["default_database"].text().empty()) return user["default_database"].text();
  return !settings_.has_user || user.has("permissions") ? std::string(kMainDatabase) : "";
}

Result<> Session::change_edition(int edition) {
  const std::string path = client_.database_path();
  RQ_TRY(const int before, read_pragma(client_, path, "edition"));
  const std::string name = current_database();
  if (name.empty()) return fail(Errc::BadRequest, "the user's default database is unknown; select one with -D NAME");
  if (std::max(before, 1) != edition) {
    RQ_CHECK(require_editions(client_, path));
    RQ_TRY(const Json rows, query_rows(client_, path, "PRAGMA edition_check"));
    for (const std::string& finding : edition_findings(rows, SIZE_MAX)) note(finding);
    if (rows.elements().empty()) note("PRAGMA edition_check has no findings");
    const std::string question = edition_change_text(name, edition);
    if (settings_.style != Style::Interactive)
      note(trimmed(question));
    else if (!confirm(question, name))
      return fail(Errc::BadRequest, "not confirmed; nothing was changed");
    if (const Result<> set = set_edition(client_, path, edition); !set)
      return fail(set.error().code, set.error().text() + "; .edition shows the current edition");
  }
  RQ_TRY(const int foreign_keys, read_pragma(client_, path, "foreign_keys"));
  RQ_TRY(const int row_locks, read_pragma(client_, path, "row_locks"));
  print("Database " + name + ": edition=" + std::to_string(edition) + ", foreign_keys=" + std::to_string(foreign_keys) +
        ", row_locks=" + std::to_string(row_locks) + "\n");
  return {};
}

// The load has succeeded, so nothing here is an error.
void Session::note_edition_findings(const std::string& path) {
  const Result<Json> rows = query_rows(client_, path, "PRAGMA edition_check");
  if (!rows) return note_on_stderr("the data was not checked: " + rows.error().text() + "; run PRAGMA edition_check");
  for (const std::string& finding : edition_findings(*rows, kBriefFindings)) note_on_stderr(finding);
}

void Session::check_loaded_data() {
  if (client_.is_v10()) return;
  // A refused query would be a denial in the audit log.
  const Result<web::Response> me = client_.look_at_cluster("d/" + current_database() + "/console/api/me");
  const Json user = successful_body(me).value_or(Json());
  const auto may_query = [](const Json& held) { return held.text() == "all" || held.text() == "query"; };
  if (user["auth"].truth() && std::ranges::none_of(user["permissions"].elements(), may_query)) return;
  const Result<web::Response> response = client_.look("db/query?q=PRAGMA+edition");
  for (const Json& result : successful_body(response).value_or(Json()).take("results"))
    for (const Json& row : result["values"].elements())
      if (texts_of(row) == std::vector<std::string>{"2"}) note_edition_findings(client_.database_path());
}

}  // namespace rq::shell
