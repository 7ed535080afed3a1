// .backup --all and .sync: commands that cover every database (docs/operate/backup.md#back-up-all-databases).
#include <filesystem>

#include "base/database_name.h"
#include "base/go_text.h"
#include "shell/files.h"
#include "shell/options.h"
#include "shell/session.h"

namespace rq::shell {

// A failure does not keep the other databases from their turn. Ctrl-C fails each of the remaining ones.
void Session::for_all_databases(const Json& list, std::string_view done,
                                const std::function<bool(const std::string& name)>& action) {
  const std::string current = client_.database();
  std::string succeeded, failed;
  bool has_main = false;
  for (const Json& entry : list["databases"].elements()) {
    const std::string& name = entry["name"].text();
    has_main |= name == kMainDatabase;
    if (entry["state"].text() == "creating" || entry["state"].text() == "dropping") continue;
    client_.use(name);
    std::string& names = (name == kMainDatabase || is_database_name(name)) && action(name) ? succeeded : failed;
    names += (names.empty() ? "" : ", ") + name;
  }
  client_.use(current);
  if (!succeeded.empty()) print(std::string(done) + ": " + succeeded + "\n");
  if (!failed.empty()) error("not " + std::string(done) + ": " + failed);
  if (!has_main) error("not " + std::string(done) + ": main, and any other database that this user may not list");
}

void Session::back_up_all(const std::string& directory) {
  if (directory.empty()) return error("please specify a directory for the backups");
  const auto response = request_databases({.method = "GET", .target = "databases"}, "status");
  if (!response) return;
  const Result<Json> list = Json::parse(response->body);
  if (!list) return error(list.error());
  std::error_code failed;
  std::filesystem::create_directories(directory, failed);
  if (failed) return error(open_problem(directory, failed.value()));
  // It has the options that PUT /databases/NAME needs, which a database file does not contain.
  auto options = WholeFile::create(directory + "/databases.json");
  Result<> written = options ? (*options)->write(response->body) : fail(options.error());
  if (written) written = (*options)->finish();
  if (!written) return error(written.error());
  for_all_databases(*list, "backed up", [&](const std::string& name) {
    return download_backup(directory + "/" + name + ".sqlite", "backup of " + name);
  });
}

void Session::run_sync(const std::string& argument) {
  bool all = false;
  std::string timeout;
  for (const std::string& word : command_words(argument)) {
    if (word == "--all" || word == "-all")
      all = true;
    else if (timeout.empty() && parse_go_duration(word).value_or(std::chrono::nanoseconds()).count() > 0)
      timeout = word;
    else
      return error("usage: .sync [--all] [TIMEOUT], where TIMEOUT is a duration such as 5m");
  }
  const auto sync = [&](const std::string& /*name*/) {
    const std::string target = "db/history/sync" + (timeout.empty() ? "" : "?timeout=" + query_escaped(timeout));
    const auto response = client_.send({.method = "POST", .target = target}, Client::Patience::Endless);
    if (!response) return error(response.error()), false;
    if (response->status == 200 && Json::parse(response->body).value_or(Json()).has("ranges")) return true;
    return report_history_error(*response, "the backup permission"), false;
  };
  if (!all) {
    if (sync(client_.database())) print("all writes to this database are restorable\n");
    return;
  }
  const auto response = request_databases({.method = "GET", .target = "databases"}, "status");
  if (!response) return;
  const Result<Json> list = Json::parse(response->body);
  if (!list) return error(list.error());
  for_all_databases(*list, "restorable", sync);
}

}  // namespace rq::shell
