// .restore of a dump that is too large for one request (docs/operate/backup.md#restore-a-large-dump): the shell runs it
// on a copy of the database, and loads the result as a database file. The leader refuses that load if the database has
// changed since the copy was taken. Before feature version 17 only the shell can check that, before its upload.
#include <utility>

#include "shell/local_load.h"
#include "shell/scratch_directory.h"
#include "shell/session.h"

namespace rq::shell {
namespace {

struct RestoreTarget {
  bool empty = false;
  bool foreign_keys = false;
  std::string last_write;  // its log index
  bool operator==(const RestoreTarget&) const = default;
};

constexpr std::string_view kRestoreTargetQuery =
    "SELECT (SELECT count(*) FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*'), foreign_keys FROM pragma_foreign_keys";

constexpr const char* kChangedMeanwhile =
    "another client has changed the database meanwhile; stop all writers and retry";
constexpr std::string_view kUnconditionalLoad =
    "this cluster cannot refuse the load after a concurrent write, so a write during the upload will be lost. Keep all "
    "writers stopped, or upgrade all nodes";

}  // namespace

void Session::restore_through_file(const std::string& path, const std::string& encoding, bool offline) {
  const auto refuse = [&](const Error& why) {
    const std::string advice = why.code == Errc::NoSpace ? ". Set TMPDIR to a directory with more space" : "";
    error(Error{why.code, path + ": " + why.text() + ". Nothing was restored" + advice});
  };
  const auto examine = [&]() -> Result<RestoreTarget> {
    const std::string query(kRestoreTargetQuery);
    RQ_TRY(const Json result, own_query(query, "db/query?level=linearizable&q=" + query_escaped(query)));
    const std::vector<Json>& rows = result["values"].elements();
    if (rows.size() != 1 || rows.front().elements().size() != 2) return fail(Errc::Sql, "unexpected query result");
    RQ_TRY(const web::Response response, client_.send({.method = "GET", .target = "status"}));
    if (response.status != 200) return fail(Errc::Unreachable, status_problem(response, StatusForm::Colon));
    RQ_TRY(const Json status, Json::parse(response.body));
    return RestoreTarget{.empty = rows.front().elements().front().text() == "0",
                         .foreign_keys = rows.front().elements().back().text() == "1",
                         .last_write = status["store"]["db_applied_index"].text()};
  };
  const Result<RestoreTarget> before = examine();
  if (!before) return refuse(before.error());
  if (!before->empty && !offline)
    return refuse({Errc::TooLarge,
                   "the dump is too large for one request, and the database is not empty. Use an empty "
                   "database, or stop all writers and add --offline, which keeps the existing data"});

  ScratchDirectory scratch;
  const Result<std::string> directory = scratch.create();
  if (!directory) return refuse(directory.error());
  const std::string copy = *directory + "/copy.sqlite";
  const std::optional<web::Response> backup = download("db/backup?fmt=delete", copy, "download");
  if (!backup) return;
  const std::string version(backup->header("X-Rqlite-Data-Version"));
  const auto file = [&]() -> Result<std::unique_ptr<FileSource>> {
    RQ_TRY(const std::unique_ptr<TextInput> dump, TextInput::open(path, {.encoding = encoding}));
    Progress progress("convert", settings_.style != Style::Piped);
    RQ_CHECK(load_locally(*dump, copy, before->foreign_keys, progress));
    if (version.empty()) {
      RQ_TRY(const RestoreTarget after, examine());
      if (after != *before) return fail(Errc::Busy, kChangedMeanwhile);
      note(kUnconditionalLoad);
    }
    return FileSource::open(copy);
  }();
  scratch.remove();
  if (!file) return refuse(file.error());

  Progress progress("restore", settings_.style != Style::Piped);
  (*file)->watch(progress);
  web::Request load{.method = "POST", .target = "db/load", .source = file->get()};
  load.headers.emplace_back("Content-Type", "application/octet-stream");
  if (!version.empty()) load.target += "?if_data_version=" + query_escaped(version);
  const std::optional<web::Response> response = upload_database(std::move(load), /*is_image=*/true);
  if (response && response->status == 412) return refuse({Errc::Busy, kChangedMeanwhile});
  if (response) report_restore(*response, path, /*is_image=*/true);
  if (!failed_) check_loaded_data();
}

}  // namespace rq::shell
