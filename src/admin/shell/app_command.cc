// .app add (docs/reference/shell.md#applications).
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <chrono>
#include <filesystem>

#include "base/digest.h"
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
  int code = tables.step();
  for (; code == SQLITE_ROW; code = tables.step()) contents.tables.emplace(tables.text(0));
  if (code != SQLITE_DONE) return fail(connection->error(code));
  if (contents.tables.empty()) return fail(Errc::BadRequest, "it has no tables; omit --from for an empty database");
  return contents;
}

Result<> add_rows(sql::Connection& connection, const std::string& query, Digest& digest) {
  RQ_TRY(sql::Statement rows, connection.prepare(query));
  digest.add(query);
  int code = rows.step();
  for (; code == SQLITE_ROW; code = rows.step()) {
    if (interrupted()) return fail(Errc::Canceled, "interrupted");
    for (int i = 0; i < sqlite3_column_count(rows.handle()); ++i) {
      const int type = sqlite3_column_type(rows.handle(), i);
      const double real = type == SQLITE_FLOAT ? sqlite3_column_double(rows.handle(), i) : 0;
      const auto* const blob = type == SQLITE_BLOB ? sqlite3_column_blob(rows.handle(), i) : nullptr;
      const std::string_view bytes = blob == nullptr ? rows.text(i)
                                                     : std::string_view(static_cast<const char*>(blob),
                                                                        sqlite3_column_bytes(rows.handle(), i));
      digest.add(std::to_string(type) + " " + std::to_string(std::bit_cast<std::uint64_t>(real)) + " " +
                 Digest::of(bytes));
    }
  }
  return code == SQLITE_DONE ? Result<>() : fail(connection.error(code));
}

// Covers the schema and all rows, but not the pages, which a load may change. A virtual table has its rows in others.
Result<std::string> digest_of_data(const std::string& path) {
  RQ_TRY(const auto connection, sql::Connection::open(sql::Purpose::Image, {.path = path}));
  const std::string objects = " FROM sqlite_schema WHERE (name NOT GLOB 'sqlite_*' OR name = 'sqlite_sequence')";
  Digest digest;
  RQ_CHECK(add_rows(*connection, "SELECT sql" + objects + " ORDER BY type, name", digest));
  RQ_CHECK(add_rows(*connection, "SELECT * FROM pragma_user_version, pragma_application_id", digest));
  RQ_TRY(sql::Statement queries, connection->prepare("SELECT format('SELECT * FROM \"%w\" NOT INDEXED', name)" +
                                                     objects + " AND type = 'table' AND rootpage > 0 ORDER BY name"));
  int code = queries.step();
  for (; code == SQLITE_ROW; code = queries.step())
    RQ_CHECK(add_rows(*connection, std::string(queries.text(0)), digest));
  if (code != SQLITE_DONE) return fail(connection->error(code));
  return digest.value();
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
    for (bool is_first = true; !done && may_pass(done.error()) && std::chrono::steady_clock::now() < deadline;
         is_first = false) {
      RQ_CHECK(check_not_awaiting_rebuild());
      if (is_first) note_on_stderr("retrying for up to a minute: " + done.error().text());
      if (!client_.pause(kAppRetryPause)) break;
      done = attempt();
    }
    if (!done) return fail(done.error().code, done.error().text() + (has_begun_ ? kRepeat : ". Nothing was changed"));
    report(*done);
    return {};
  }

 private:
  static constexpr const char* kRepeat = ". The application is incomplete; it is safe to repeat the command";

  static bool may_pass(const Error& error) {
    return error.code == Errc::Busy || error.code == Errc::Closed || error.code == Errc::Timeout;
  }

  Result<> check_not_awaiting_rebuild() {
    for (const Json& one :
         successful_body(client_.look_at_cluster("d/main/findings")).value_or(Json()).take("findings"))
      if (one["code"].text() == "awaits_rebuild")
        return fail(Errc::BadRequest, one["cause"].text() + "; " + one["remedy"].text() + ". Then repeat .app add");
    return {};
  }

  Result<> read_local_files() {
    directory_ = session_.settings_.profile.directory;
    state_.secret_file = directory_ / "passwords" / given_.name;
    if (!directory_.empty() && is_taken(state_.secret_file)) {
      RQ_TRY(const std::string text, read_file(state_.secret_file));
      state_.secret = trimmed(text);
    }
    if (given_.file.empty()) return {};
    RQ_TRY(const std::string directory, scratch_.create());
    copy_ = directory + "/copy.sqlite";
    RQ_CHECK(session_.copy_as_database(given_.file,
                                       given_.encoding.empty() ? session_.settings_.encoding : given_.encoding, copy_));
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
    RQ_TRY(state_.row_locks, read_pragma(client_, path_, "row_locks"));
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
    if (state_.file && !plan.loads) RQ_CHECK(compare());
    has_begun_ = true;
    state_.is_new |= plan.creates;
    if (plan.creates) RQ_CHECK(send("PUT", "databases/" + given_.name, "{}"));
    if (plan.sets_edition) {
      // Another client may have created the database at the same time, or written to it since.
      RQ_TRY(plan, examine());
      RQ_CHECK(set_edition(client_, path_, 2));
    }
    RQ_CHECK(examine_database());
    if (plan.origin == connect::Origin::SqliteFile && state_.row_locks != 0) {
      RQ_CHECK(send("POST", path_ + "db/execute", R"(["PRAGMA row_locks=OFF"])"));
      state_.row_locks = 0;
    }
    if (plan.loads) RQ_CHECK(load());
    RQ_CHECK(obtain_secret(plan));
    return plan;
  }

  // Succeeds only if the database has exactly the file's data.
  Result<> compare() {
    RQ_CHECK(examine_database());
    if (state_.database.value_or(Contents()).tables == state_.file.value_or(Contents()).tables) {
      const std::string backup = copy_ + ".backup";
      RQ_TRY(const std::unique_ptr<WholeFile> file, WholeFile::create(backup));
      const web::BodySink sink = [&](std::string_view piece, std::uint64_t /*total*/) { return file->write(piece); };
      RQ_TRY(const web::Response response, client_.send_to_cluster({.target = path_ + "db/backup?fmt=delete"},
                                                                   Client::Patience::WhileBytesMove, sink));
      if (response.status != 200) RQ_CHECK(successful_body(response));
      RQ_CHECK(file->finish());
      RQ_TRY(const std::string present, digest_of_data(backup));
      RQ_TRY(const std::string wanted, digest_of_data(copy_));
      if (present == wanted) return {};
    }
    return fail(Errc::BadRequest, "the database " + given_.name + " has other data, so the file was not loaded. To " +
                                      "print the settings, omit --from. To replace the data, .use the database and " +
                                      ".restore a database file, or .drop it and repeat this command");
  }

  // The database is found empty after its version has been read, and the leader refuses the load after any later write.
  // That write may be the load of an earlier attempt.
  Result<> load() {
    if (version_.empty()) {
      RQ_TRY(const web::Response backup, client_.send_to_cluster({.target = path_ + "db/backup"}));
      if (backup.status != 200) RQ_CHECK(successful_body(backup));
      version_ = backup.header("X-Rqlite-Data-Version");
    }
    RQ_CHECK(examine_database());
    if (!state_.database.value_or(Contents()).tables.empty()) return compare();
    RQ_TRY(const std::unique_ptr<FileSource> file, FileSource::open(copy_));
    Progress progress("load", session_.settings_.style != Style::Piped);
    file->watch(progress);
    const Result<web::Response> response = client_.send_to_cluster(
        {.method = "POST",
         .target = path_ + "db/load?if_data_version=" + query_escaped(version_),
         .headers = {{"Content-Type", "application/octet-stream"}},
         .source = file.get()},
        Client::Patience::Endless);
    if (response && response->status == 412) return compare();
    RQ_TRY(const Json body, successful_body(response));
    if (body.has("warning")) note_on_stderr(body["warning"].text());
    return {};
  }

  // A token is added only if the response that created the user was lost. Any other secret may be in use.
  Result<> obtain_secret(const AppPlan& plan) {
    const std::string& name = given_.name;
    const std::string permissions = json_strings(std::vector{"query@" + name, "execute@" + name});
    const std::string target = "access/users/" + name;
    if (plan.grants) {
      RQ_TRY(const Json change, send("PATCH", target, JsonObject().raw("grant", permissions).json()));
      session_.warn_of_pending_nodes(change);
      note_on_stderr("the user " + name + " has its permissions again, and keeps its secret");
    }
    if (plan.secret == SecretSource::Saved) secret_ = state_.secret.value_or("");
    const bool is_new = plan.secret == SecretSource::NewUser;
    has_sent_user_ |= is_new;
    if (!has_sent_user_) return {};
    const std::string user = JsonObject().raw("perms", permissions).text("database", name).json();
    RQ_TRY(const Json token, is_new ? send("POST", target, user) : send("POST", target + "/tokens", "{}"));
    secret_ = token["secret"].text();
    save(state_.secret_file, secret_ + "\n", "the secret");
    session_.warn_of_pending_nodes(token);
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
         "the shell's profile for it, with your administrator's login,");
    const connect::Application application{.hosts = session_.voter_addresses(),
                                           .uses_tls = client_.current().tls,
                                           .ca_path = std::filesystem::path(settings.ca_file).filename(),
                                           .database = name,
                                           .user = has_users ? name : "",
                                           .secret = secret_,
                                           .has_row_locks = state_.row_locks != 0,
                                           .origin = plan.origin};
    std::string texts;
    for (std::size_t i = 0; i < connect::kStackNames.size(); ++i) {
      const auto stack = static_cast<connect::Stack>(i);
      if (!given_.stack) texts += "\n==== " + std::string(connect::kStackNames.at(i)) + "\n";
      if (given_.stack.value_or(stack) == stack) texts += connect::settings_text(stack, application);
    }
    session_.put(texts);
    if (application.uses_tls) check_certificates(application.hosts);
    if (has_users && secret_.empty())
      note_on_stderr("the secret of " + name +
                     " is not saved here. If the application has one, keep it; otherwise run .token create " + name);
    if (!secret_.empty() && directory_.empty()) note_on_stderr("save the secret now: it cannot be shown again");
    if (has_users && given_.stack.value_or(connect::Stack::Django) == connect::Stack::Django)
      note_on_stderr("to allow Django's manage.py test and pytest -n, run:\n.grant " + name + " databases@test-" +
                     name + " all@test-" + name + " databases@test-" + name + "-gw* all@test-" + name + "-gw*");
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
  bool has_begun_ = false, has_sent_user_ = false;
};

void Session::run_app(const std::string& argument) {
  Result<AppArguments> given = parse_app_arguments(command_words(argument));
  if (!given) return error(given.error());
  if (refused_in_transaction(".app")) return;
  if (const Result<> done = NewApplication(*this, *std::move(given)).run(); !done) error(done.error());
  schema_read_ = {};
}

}  // namespace rq::shell
