#include "app/rqlited/history/command.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <set>

#include "app/rqlited/history/database_list.h"
#include "base/strings.h"
#include "config/validate.h"
#include "extensions/folder.h"
#include "history/requests.h"
#include "restore/history_json.h"
#include "restore/history_source.h"
#include "store/temp_folder.h"

namespace rq::app {

HistoryCommand::~HistoryCommand() {
  clear_progress();
  std::error_code failed;
  if (!scratch_.empty()) std::filesystem::remove_all(scratch_, failed);
  if (failed) warn("cannot remove " + scratch_ + ": " + failed.message());
}

Result<history::Timeline> HistoryCommand::timeline_for(const history::Point& point) {
  RQ_TRY(history::Timeline timeline, restore::select_timeline(config_, reader, flags.timeline, point));
  for (const std::string& warning : restore::warnings_about(timeline)) warn(warning);
  return timeline;
}

Result<restore::Located> HistoryCommand::locate(const history::Point& point) {
  RQ_TRY(history::Timeline timeline, timeline_for(point));
  return restore::locate(reader, std::move(timeline), point);
}

Result<history::Catalog> HistoryCommand::catalog() {
  if (!flags.timeline) return reader.catalog();
  history::Catalog catalog;
  RQ_TRY(catalog.timelines.emplace_back(), reader.timeline(flags.timeline));
  return catalog;
}

Result<std::string> HistoryCommand::make_scratch(const std::string& parent) {
  // /tmp is often in memory, and too small for a database.
  const char* const variable = std::getenv("TMPDIR");  // NOLINT(concurrency-mt-unsafe): nothing sets variables
  const std::string standard = variable != nullptr && *variable != '\0' ? variable : "/var/tmp";
  const std::string& dir = !parent.empty() ? parent : !flags.tmp_dir.empty() ? flags.tmp_dir : standard;
  std::string path = (std::filesystem::absolute(dir) / "rqlited-history-XXXXXX").string();
  if (::mkdtemp(path.data()) == nullptr)
    return fail(Errc::Io, "cannot create a directory in " + dir + ": " + std::generic_category().message(errno));
  scratch_ = path;
  return path;
}

Error HistoryCommand::with_full_directory(const Error& error) const {
  if (error.code != Errc::NoSpace || scratch_.empty()) return error;
  return {error.code, error.text() + " (in " + std::filesystem::path(scratch_).parent_path().string() + ")"};
}

Result<history::ReplayContext> HistoryCommand::replay_context(const std::string& parent) {
  RQ_TRY(const std::string dir, make_scratch(parent));
  RQ_CHECK(store::set_temp_folder(disk, dir, nullptr));
  store::spill_into_temp_folder(nullptr);
  RQ_CHECK(extensions::prepare(
      disk, {.data_dir = dir, .paths = config::split_list(flags.extensions_path), .trusted = flags.extensions_trust}));
  return history::ReplayContext{.reader = reader,
                                .disk = disk,
                                .clock = clock,
                                .dir = dir,
                                .allow_unproven = flags.unproven,
                                .canceled = canceled_,
                                .progress = [this](const history::Progress& progress) { show(progress); },
                                .warn = [this](const std::string& text) { warn(text); }};
}

// SQLite would apply a WAL or a rollback journal of an earlier file with this name to the new one.
Result<std::filesystem::path> HistoryCommand::output_path() const {
  if (flags.output == "-") return fail(Errc::BadRequest, "-o must name a file; standard output is not supported");
  const std::string path = std::filesystem::absolute(flags.output).string();
  for (const char* const suffix : {"", "-wal", "-journal"}) {
    std::error_code ignored;  // then creating the file fails
    if (std::filesystem::exists(std::filesystem::symlink_status(path + suffix, ignored)))
      return fail(Errc::AlreadyExists, path + suffix + " exists and is never replaced; choose another name with -o");
  }
  return std::filesystem::path(path);
}

Result<> HistoryCommand::publish(const std::string& from, const std::filesystem::path& to) {
  if (::renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_NOREPLACE) != 0) {
    if (errno != EINVAL && errno != ENOSYS)
      return fail(Errc::Io, "cannot create " + to.string() + ": " + std::generic_category().message(errno));
    RQ_CHECK(disk.link(from, to.string()));  // NFS has no such rename
  }
  return disk.sync_dir(to.parent_path().string());
}

Result<> HistoryCommand::print(const std::string& line) {
  clear_progress();
  if (std::fwrite(line.data(), 1, line.size(), stdout) == line.size() && std::fputc('\n', stdout) != EOF) return {};
  return fail(errno == EPIPE ? Errc::Closed : Errc::Io, "cannot write: " + std::generic_category().message(errno));
}

void HistoryCommand::warn(const std::string& text) {
  clear_progress();
  warnings_.push_back(text);
  (void)std::fprintf(stderr, "warning: %s\n", text.c_str());
}

void HistoryCommand::warn_of_other_databases() {
  if (flags.names_database || flags.timeline) return;
  const Result<std::vector<ArchivedDatabase>> listed = archived_databases(catalog_files);
  if (!listed) return warn("cannot list the other databases: " + listed.error().text());
  std::set<std::string> names;
  for (const ArchivedDatabase& one : *listed)
    if (!one.dropped_ms) names.insert(one.listed.name);
  if (!names.empty()) warn("this covers only the database main; repeat it with -database for: " + joined(names));
}

void HistoryCommand::show(const history::Progress& progress) {
  const SteadyTime now = clock.now();
  if (now - progress_at_ < std::chrono::milliseconds(terminal_ || json_progress_ ? 250 : 5000)) return;
  progress_at_ = now;
  if (json_progress_) {
    JsonTree tree;
    tree["progress"]["phase"] = progress.phase;
    tree["progress"]["done"] = progress.done;
    tree["progress"]["total"] = progress.total;
    if (!print(restore::json_of(tree)) || std::fflush(stdout) != 0) canceled_ = true;
    return;
  }
  clear_progress();
  (void)std::fprintf(stderr, terminal_ ? "%s" : "%s\n", describe(progress).c_str());
  progress_shown_ = terminal_;
}

void HistoryCommand::clear_progress() {
  if (std::exchange(progress_shown_, false)) (void)std::fputs("\r\x1b[K", stderr);
}

}  // namespace rq::app
