// .app add (docs/reference/shell.md#applications).
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <filesystem>

#include "base/json_writer.h"
#include "base/strings.h"
#include "shell/app_rules.h"
#include "shell/edition.h"
#include "shell/scratch_directory.h"
#include "shell/session.h"
#include "sql/connection.h"

namespace rq::shell {
namespace {

constexpr std::chrono::seconds kAppFailoverTime{60};
constexpr std::chrono::milliseconds kAppRetryPause{300};
constexpr const char* kTablesQuery =
    "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') AND name NOT GLOB 'sqlite_*'";

Result<Contents> contents_of_file(const std::string& path) {
  RQ_TRY(const auto connection, sql::Connection::open(sql::Purpose::Image, {.path = path}));
  Contents contents;
  RQ_TRY(contents.application_id, connection->number("PRAGMA application_id"));
  RQ_TRY(sql::Statement tables, connection->prepare(kTablesQuery));
  while (tables.step() == SQLITE_ROW) contents.tables.emplace(tables.text(0));
  if (contents.tables.empty()) return fail(Errc::BadRequest, "it has no tables; omit --from for an empty database");
  return contents;
}

// Also a dangling symbolic link.
bool is_taken(const std::filesystem::path& path) {
  struct stat info {};
  return ::lstat(path.c_str(), &info) == 0;
}

Result<> create_private_file(const std::filesystem::path& path, const std::string& text) {
  if (is_taken(path)) return fail(Errc::Io, path.string() + " exists with other content, and was left as it is");
  ::mkdir(path.parent_path().c_str(), 0700);
  RQ_TRY(const std::unique_ptr<WholeFile> file, WholeFile::create(path, 0600));
  RQ_CHECK(file->write(text));
  return file->finish();
}

}  // namespace

// One .app add. Only the settings go to stdout.
class Session::NewApplication {
 public:
  NewApplication(Session& session, AppArguments given)
      : session_(session), client_(session.client_), given_(std::move(given)), path_("d/" + given_.name + "/") {}

  Result<> run() {
    RQ_CHECK(read_local_files());
    const auto deadline = std::chrono::steady_clock::now() + kAppFailoverTime;
    Result<AppPlan> done = attempt();
    while (!done && may_pass(done.error()) && std::chrono::steady_clock::now() < deadline &&
           client_.pause(kAppRetryPause))
      done = attempt();
    if (!done) return fail(done.error().code, done.error().text() + (has_begun_ ? kRepeat : ". Nothing was changed"));
    report(*done);
    return {};
  }

 private:
  static constexpr const char* kRepeat = ". The application is incomplete; it is safe to repeat the command";

  static bool may_pass(const Error& error) {
    return error.code == Errc::Busy || error.code == Errc::Closed || error.code == Errc::Timeout;
  }
  std::filesystem::path secret_file() const { return directory_ / "passwords" / given_.name; }

  Result<> read_local_files() {
    directory_ = session_.settings_.profile.directory;
    if (!directory_.empty() && is_taken(secret_file())) {
      RQ_TRY(const std::string text, read_file(secret_file()));
      state_.secret = trimmed(text);
    }
    if (given_.file.empty()) return {};
    RQ_TRY(const std::string directory, scratch_.create());
    copy_ = directory + "/copy.sqlite";
    RQ_CHECK(session_.copy_as_database(given_.file, copy_));
    const Result<Contents> contents = contents_of_file(copy_);
    if (!contents) return fail(Errc::BadRequest, given_.file + ": " + contents.error().text());
    state_.file = *contents;
    return {};
  }

  Result<Json> send(std::string method, std::string target, std::string body = {}) {
    const bool repeatable = method != "POST";
    return successful_body(client_.send_to_cluster(
        {.method = std::move(method), .target = std::move(target), .body = std::move(body), .repeatable = repeatable}));
  }

  Result<> examine_database() {
    RQ_TRY(const Json tables, query_rows(client_, path_, kTablesQuery));
    Contents& contents = state_.database.emplace();
    for (const Json& row : tables.elements()) contents.tables.insert(joined(texts_of(row)));
    RQ_TRY(contents.application_id, read_pragma(client_, path_, "application_id"));
    RQ_TRY(state_.edition, read_pragma(client_, path_, "edition"));
    return {};
  }

  Result<AppPlan> examine() {
    RQ_TRY(const web::Response access, client_.send_to_cluster({.target = "access"}));
    if (access.status == 401)
      return fail(Errc::Unreachable, "unauthorized: .app requires a user with the permission all");
    RQ_CHECK(require_editions(client_, "d/main/"));
    if (access.status != 409) {  // the node has no users
      RQ_TRY(state_.access, successful_body(access));
    }
    RQ_TRY(const Json list, send("GET", "databases"));
    state_.database.reset();
    for (const Json& entry : list["databases"].elements())
      if (entry["name"].text() == given_.name) RQ_CHECK(examine_database());
    return plan_app(given_.name, state_);
  }

  Result<AppPlan> attempt() {
    RQ_TRY(AppPlan plan, examine());
    has_begun_ = true;
    if (plan.creates) RQ_CHECK(send("PUT", "databases/" + given_.name, "{}"));
    if (plan.sets_edition) {
      // Another client may have created the database at the same time, or written to it since.
      RQ_TRY(plan, examine());
      RQ_CHECK(set_edition(client_, path_, 2));
    }
    if (plan.loads) RQ_CHECK(load());
    RQ_CHECK(obtain_secret(plan.secret));
    return plan;
  }

  // The database is found empty after its version has been read, and the leader refuses the load after any later write.
  Result<> load() {
    const Error in_use{Errc::BadRequest, "another client has written to the database, so the file was not loaded"};
    if (version_.empty()) {
      RQ_TRY(const web::Response backup, client_.send_to_cluster({.target = path_ + "db/backup"}));
      if (backup.status != 200) RQ_CHECK(successful_body(backup));
      version_ = backup.header("X-Rqlite-Data-Version");
    }
    RQ_CHECK(examine_database());
    if (!state_.database.value_or(Contents()).tables.empty()) return fail(in_use);
    RQ_TRY(const std::unique_ptr<FileSource> file, FileSource::open(copy_));
    Progress progress("load", session_.settings_.style != Style::Piped);
    file->watch(progress);
    has_sent_file_ = true;
    const Result<web::Response> response = client_.send_to_cluster(
        {.method = "POST",
         .target = path_ + "db/load?if_data_version=" + query_escaped(version_),
         .headers = {{"Content-Type", "application/octet-stream"}},
         .source = file.get()},
        Client::Patience::Endless);
    if (response && response->status == 412) return fail(in_use);
    RQ_TRY(const Json body, successful_body(response));
    if (body.has("warning")) note_on_stderr(body["warning"].text());
    return {};
  }

  Result<> obtain_secret(SecretSource source) {
    if (source == SecretSource::Saved) secret_ = state_.secret.value_or("");
    if (source == SecretSource::Saved || source == SecretSource::None) return {};
    const std::string& name = given_.name;
    const std::vector<std::string> permissions{"query@" + name, "execute@" + name};
    const std::string user = JsonObject().raw("perms", json_strings(permissions)).text("database", name).json();
    RQ_TRY(const Json token, source == SecretSource::NewUser ? send("POST", "access/users/" + name, user)
                                                             : send("POST", "access/users/" + name + "/tokens", "{}"));
    secret_ = token["secret"].text();
    save(secret_file(), secret_ + "\n", "the secret");
    session_.warn_of_pending_nodes(token);
    if (source == SecretSource::NewToken)
      note_on_stderr("the earlier secret of " + name +
                     " was never used and is not saved here, so these settings have " + "another, of the token " +
                     token["id"].text() + ". If the earlier one is lost, use .token revoke");
    return {};
  }

  // The settings are more important than these files, so a failure is only a warning.
  void save(const std::filesystem::path& path, const std::string& text, const std::string& what) {
    if (directory_.empty()) return;
    const Result<> saved = read_file(path) == text ? Result<>() : create_private_file(path, text);
    if (!saved) return session_.warn(what + " was not saved: " + saved.error().text());
    note_on_stderr(what + " is in " + path.string());
  }

  void report(const AppPlan& plan) {
    const std::string& name = given_.name;
    const Settings& settings = session_.settings_;
    const bool has_users = !state_.access.is(Json::Kind::Null);
    note_on_stderr("the database " + name + " is ready, in edition 2");
    save(directory_ / (name + ".toml"), settings.profile.text + "database = " + json_string(name) + "\n",
         "the shell's profile for it");
    const connect::Application application{.hosts = session_.voter_addresses(),
                                           .uses_tls = client_.current().tls,
                                           .ca_path = std::filesystem::path(settings.ca_file).filename(),
                                           .database = name,
                                           .user = has_users ? name : "",
                                           .secret = secret_,
                                           .origin = plan.origin};
    for (std::size_t i = 0; i < connect::kStackNames.size(); ++i) {
      const auto stack = static_cast<connect::Stack>(i);
      if (!given_.stack) session_.print("\n==== " + std::string(connect::kStackNames.at(i)) + "\n");
      if (given_.stack.value_or(stack) == stack) session_.print(connect::settings_text(stack, application));
    }
    if (application.uses_tls) check_certificates(application.hosts);
    if (has_users && secret_.empty())
      note_on_stderr("the secret of " + name + " is not saved here; .token create " + name + " makes another");
    if (!secret_.empty() && directory_.empty()) note_on_stderr("save the secret now: it cannot be shown again");
    if (has_users && given_.stack.value_or(connect::Stack::Django) == connect::Stack::Django)
      note_on_stderr("to allow Django's manage.py test and pytest -n, run:\n.grant " + name + " databases@test-" +
                     name + " all@test-" + name + " databases@test-" + name + "-gw* all@test-" + name + "-gw*");
    if (state_.file && !has_sent_file_)
      session_.warn(given_.file +
                    " was not loaded, because the database already has its tables, as after an earlier run");
    const Contents data = state_.file.value_or(state_.database.value_or(Contents()));
    for (const std::string& text : origin_notes(plan.origin, data, given_.stack)) note_on_stderr(text);
    if (state_.file) session_.note_edition_findings(path_);
  }

  void check_certificates(const std::vector<std::string>& hosts) {
    const std::string& ca_file = session_.settings_.ca_file;
    if (!ca_file.empty()) note_on_stderr("copy " + ca_file + " to the application's working directory");
    for (const std::string& host : hosts) {
      const Result<web::Endpoint> to = client_.endpoint_of(host);
      const Result<web::Response> response = to ? client_.ask(*to, "/readyz?noleader") : fail(to.error());
      if (!response) session_.warn("the host " + host + " could not be verified: " + response.error().text());
    }
  }

  Session& session_;
  Client& client_;
  const AppArguments given_;
  const std::string path_;
  std::filesystem::path directory_;  // of the profile; empty: no file is saved
  ScratchDirectory scratch_;
  std::string copy_;     // FILE as a plain database file
  std::string version_;  // of the empty database, kept for all attempts
  std::string secret_;
  AppState state_;
  bool has_begun_ = false, has_sent_file_ = false;
};

void Session::run_app(const std::string& argument) {
  Result<AppArguments> given = parse_app_arguments(command_words(argument));
  if (!given) return error(given.error());
  if (refused_in_transaction(".app")) return;
  if (const Result<> done = NewApplication(*this, *std::move(given)).run(); !done) error(done.error());
  schema_read_ = {};
}

}  // namespace rq::shell
