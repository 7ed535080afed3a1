// What the subcommands of `rqlited history` have in common. They need only the archive, never a node.
#pragma once

#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "archive/catalog_files.h"
#include "archive/storage.h"
#include "history/replay.h"
#include "history/write_filter.h"
#include "io/posix_disk.h"
#include "restore/history_source.h"

namespace rq::app {

struct HistoryFlags {
  std::string config, output, match, when, extensions_path, tmp_dir, auth, http_addr = "localhost:4011";
  std::string database;  // empty: `main`
  bool names_database = false;
  bool json = false, unproven = false, each_entry = false, extensions_trust = false;
  std::string skip_tables;
  history::WriteFilter::Options wanted;
  history::WriteFilter filter;  // of those
  std::optional<history::WriteRange> ids;
  bool full = false, skip_conflicts = false, trust_keys = false;
  std::uint64_t index = 0, request = 0, limit = 0;  // 0: not given
  history::TimelineId timeline;
  std::optional<history::Point> at, from, to;
};

// Threads: the main thread; `canceled` is set by a signal.
class HistoryCommand {
 public:
  HistoryCommand(HistoryFlags parsed, archive::HistoryConfig config, archive::Storage& storage,
                 archive::CatalogFiles& catalogs, std::atomic<bool>& canceled)
      : flags(std::move(parsed)), catalog_files(catalogs), reader(storage, &clock), config_(std::move(config)),
        canceled_(canceled) {
    reader.observe_searches([this](std::uint64_t done, std::uint64_t total) { show({"search", done, total}); });
  }
  HistoryCommand(const HistoryCommand&) = delete;
  HistoryCommand& operator=(const HistoryCommand&) = delete;
  ~HistoryCommand();  // removes the scratch directory

  // The timeline of -timeline, or else the one that the point means. Prints warnings about it.
  Result<history::Timeline> timeline_for(const history::Point& point);
  Result<restore::Located> locate(const history::Point& point);  // in that timeline
  // That of -timeline, or else all.
  Result<history::Catalog> catalog();

  // Creates the scratch directory in `parent`, or in -tmp-dir if that is empty. Once.
  Result<std::string> make_scratch(const std::string& parent = {});
  // The same, and prepares SQLite and its extensions for replays in it.
  Result<history::ReplayContext> replay_context(const std::string& parent = {});
  Error with_full_directory(const Error& error) const;  // SQLite does not say which disk is full
  // The absolute path of -o, which must not exist, and the move of a finished file from the scratch directory to it.
  Result<std::filesystem::path> output_path() const;
  Result<> publish(const std::string& from, const std::filesystem::path& to);
  // Reports progress as lines of JSON on standard output instead of as text on standard error.
  void report_progress_as_json() { json_progress_ = true; }

  Result<> print(const std::string& line);  // Errc::Closed: standard output is not writable
  void warn(const std::string& text);
  const std::vector<std::string>& warnings() const { return warnings_; }
  void warn_of_other_databases();  // if there are any, and the command means `main` only by default
  const std::atomic<bool>& canceled() const { return canceled_; }

  const HistoryFlags flags;
  archive::CatalogFiles& catalog_files;  // the lists of databases
  const SystemClock clock;
  history::Reader reader;
  io::PosixDisk disk;

 private:
  void show(const history::Progress& progress);
  void clear_progress();

  const archive::HistoryConfig config_;
  std::atomic<bool>& canceled_;
  std::string scratch_;
  std::vector<std::string> warnings_;
  bool json_progress_ = false, progress_shown_ = false;
  const bool terminal_ = ::isatty(STDERR_FILENO) == 1;
  SteadyTime progress_at_ = clock.now();  // when it was shown last
};

// They return the exit status. The flags that a subcommand requires are set.
Result<int> history_list(HistoryCommand& command);
Result<int> history_log(HistoryCommand& command);
Result<int> history_forget(HistoryCommand& command);
Result<int> history_find(HistoryCommand& command);
Result<int> history_restore(HistoryCommand& command);
Result<int> history_undo(HistoryCommand& command);
Result<int> history_verify(HistoryCommand& command);
Result<int> history_serve(HistoryCommand& command);

}  // namespace rq::app
