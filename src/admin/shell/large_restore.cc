// .restore of a dump that is too large for one request (docs/backup.md#restore-a-large-dump): the shell runs it on a
// copy of the database, and loads the result as a database file. That discards any write since the copy was taken, so
// the database must be empty, or the user must state that its writers are stopped.
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <system_error>
#include <utility>

#include "shell/local_load.h"
#include "shell/session.h"

namespace rq::shell {
namespace {

// A private directory that is removed with its contents.
class ScratchDirectory {
 public:
  ScratchDirectory() = default;
  ~ScratchDirectory() { remove(); }
  ScratchDirectory(const ScratchDirectory&) = delete;
  ScratchDirectory& operator=(const ScratchDirectory&) = delete;

  Result<std::string> create() {
    std::error_code error;
    std::filesystem::path parent = std::filesystem::temp_directory_path(error);
    if (error) return fail(Errc::Io, "cannot use the temporary directory: " + error.message() + "; set TMPDIR");
    // /tmp is often in memory.
    if (parent == "/tmp" && ::access("/var/tmp", W_OK) == 0) parent = "/var/tmp";
    std::string path = parent / "rqlite-restore-XXXXXX";
    if (::mkdtemp(path.data()) == nullptr) return fail(Errc::Io, open_problem(parent, errno) + "; set TMPDIR");
    path_ = path;
    return path;
  }
  void remove() {
    std::error_code ignored;
    if (!path_.empty()) std::filesystem::remove_all(std::exchange(path_, {}), ignored);
  }

 private:
  std::string path_;
};

struct RestoreTarget {
  bool empty = false;
  bool foreign_keys = false;
  std::string last_write;  // its log index
  bool operator==(const RestoreTarget&) const = default;
};

constexpr std::string_view kRestoreTargetQuery =
    "SELECT (SELECT count(*) FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*'), foreign_keys FROM pragma_foreign_keys";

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
                   "database, or stop all writers and add --offline, which keeps the existing data but "
                   "can discard concurrent writes"});

  std::optional<InterruptScope> until_removed;
  if (!ignores_interrupts()) until_removed.emplace();
  ScratchDirectory scratch;
  const Result<std::string> directory = scratch.create();
  if (!directory) return refuse(directory.error());
  const std::string copy = *directory + "/copy.sqlite";
  if (!download("db/backup?fmt=delete", copy, "download")) return;
  const auto file = [&]() -> Result<std::unique_ptr<FileSource>> {
    RQ_TRY(const std::unique_ptr<TextInput> dump, TextInput::open(path, {.encoding = encoding}));
    Progress progress("convert", settings_.style != Style::Piped);
    RQ_CHECK(load_locally(*dump, copy, before->foreign_keys, progress));
    RQ_TRY(const RestoreTarget after, examine());
    if (after != *before)
      return fail(Errc::Busy, "another client has changed the database meanwhile; stop all writers and retry");
    return FileSource::open(copy);
  }();
  scratch.remove();
  if (!file) return refuse(file.error());

  Progress progress("restore", settings_.style != Style::Piped);
  (*file)->watch(progress);
  web::Request load{.method = "POST", .target = "db/load", .source = file->get()};
  load.headers.emplace_back("Content-Type", "application/octet-stream");
  if (const auto response = upload_database(std::move(load), /*is_image=*/true))
    report_restore(*response, path, /*is_image=*/true);
}

}  // namespace rq::shell
