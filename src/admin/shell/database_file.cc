#include "shell/database_file.h"

#include <cstdint>
#include <filesystem>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "base/strings.h"
#include "shell/interrupt.h"
#include "shell/scratch_directory.h"
#include "sql/journal_files.h"

namespace rq::shell {
namespace {

namespace fs = std::filesystem;

constexpr int kCopyAttempts = 5;
constexpr std::size_t kWalHeaderBytes = 32;  // it also covers the change counter of a database

struct FileState {
  std::string header;  // empty: the file is missing or empty
  std::uintmax_t size = 0;
  fs::file_time_type modified;
  bool operator==(const FileState&) const = default;

  // A finished transaction can leave a journal that begins with zeros.
  [[nodiscard]] bool is_live_journal() const { return !header.empty() && header.front() != '\0'; }
};

Result<FileState> state_of(const std::string& path) {
  std::error_code error;
  FileState state{.header = {}, .size = fs::file_size(path, error), .modified = {}};
  if (!error) state.modified = fs::last_write_time(path, error);
  if (error == std::errc::no_such_file_or_directory || error == std::errc::filename_too_long) return FileState();
  if (error) return fail(Errc::Io, open_problem(path, error.value()));
  const Result<std::unique_ptr<FileSource>> file = FileSource::open(path);
  if (!file) return fs::exists(path, error) ? Result<FileState>(fail(file.error())) : FileState();
  state.header = (*file)->head(kWalHeaderBytes);
  return state;
}

struct DatabaseState {
  FileState file, wal, journal;
  bool operator==(const DatabaseState&) const = default;
};

Result<DatabaseState> database_state(const std::string& path) {
  DatabaseState state;
  RQ_TRY(state.file, state_of(path));
  RQ_TRY(state.wal, state_of(path + std::string(sql::kWalSuffix)));
  RQ_TRY(state.journal, state_of(path + std::string(sql::kRollbackSuffix)));
  return state;
}

Error copy_error(const std::string& from, const std::string& to, const std::error_code& error) {
  return {Errc::Io, "cannot copy " + from + " to " + to + ": " + error.message() +
                        "; if space is short, set TMPDIR to another directory"};
}

// Returns the names of the journals. The database comes first: whatever a checkpoint writes to it meanwhile is in the
// WAL, until the WAL restarts.
Result<std::vector<std::string>> copy_database(const std::string& path, const std::string& copy) {
  std::vector<std::string> journals;
  for (const std::string_view suffix : {std::string_view(), sql::kWalSuffix, sql::kRollbackSuffix}) {
    const std::string from = path + std::string(suffix);
    const std::string to = copy + std::string(suffix);
    std::error_code error;
    fs::remove(to, error);
    fs::copy_file(from, to, error);
    if (error == std::errc::no_such_file_or_directory && !suffix.empty()) continue;
    if (!error) fs::permissions(to, fs::perms::owner_read | fs::perms::owner_write, error);
    if (error) return fail(copy_error(from, to, error));
    if (!suffix.empty() && fs::file_size(to, error) > 0) journals.push_back(from);
  }
  return journals;
}

Result<DatabaseFile> open_copy(const std::string& path, const std::string& copy,
                               const std::vector<std::string>& journals) {
  const std::string what = journals.empty() ? path : path + " together with " + joined(journals, " and ");
  if (const Result<> absorbed = sql::absorb_journals(copy); !absorbed)
    return fail(absorbed.error().code, "cannot read " + what + ": " + absorbed.error().text());
  RQ_TRY(std::unique_ptr<FileSource> file, FileSource::open(copy));
  return DatabaseFile{std::move(file), journals.empty() ? "" : "read " + what};
}

std::string ignoring(const std::string& journal, const std::string& path) {
  return "ignoring " + journal + ", because " + path +
         " is compressed. If they belong together, the database lacks its last commits or is inconsistent: "
         "decompress it in the same directory, and load it again";
}

Error removal_error(const std::string& journal, const std::error_code& error) {
  return {Errc::Io, "cannot remove " + journal + ": " + error.message() +
                        "; remove it before you use the backup, because it belongs to the earlier file"};
}

// SQLite puts the journals beside the target of a symbolic link.
std::string without_link(const std::string& path) {
  std::error_code error;
  const std::string target = fs::is_symlink(path, error) ? fs::canonical(path, error).string() : path;
  return error ? path : target;
}

}  // namespace

Result<DatabaseFile> with_journals(const std::string& path) {
  const std::string original = without_link(path);
  RQ_TRY(DatabaseState before, database_state(original));
  if (!before.wal.is_live_journal() && !before.journal.is_live_journal()) return DatabaseFile();
  ScratchDirectory scratch;
  RQ_TRY(const std::string directory, scratch.create());
  const std::string copy = directory + "/copy.sqlite";
  for (int attempt = 0; attempt < kCopyAttempts; ++attempt) {
    RQ_TRY(const std::vector<std::string> journals, copy_database(original, copy));
    RQ_TRY(const DatabaseState after, database_state(original));
    if (interrupted()) return fail(Errc::Canceled, "interrupted");
    const bool same_wal = before.wal.is_live_journal() && before.wal.header == after.wal.header;
    if (std::exchange(before, after) != after && !same_wal) continue;
    return open_copy(path, copy, journals);
  }
  return fail(Errc::Busy, path +
                              " keeps changing; stop the program that writes it, or load a copy from: sqlite3 FILE " +
                              "\".backup COPY\"");
}

std::string ignored_journal_note(const std::string& path) {
  const std::string plain = path.ends_with(".gz") ? path.substr(0, path.size() - 3) : path;
  for (const std::string_view suffix : {sql::kWalSuffix, sql::kRollbackSuffix})
    for (const std::string& journal : {plain + std::string(suffix), plain + std::string(suffix) + ".gz"})
      if (state_of(journal).value_or(FileState()).is_live_journal()) return ignoring(journal, path);
  return {};
}

Result<> remove_journals(const std::string& path) {
  std::error_code error;
  if (!fs::is_regular_file(path, error)) return {};
  for (const std::string_view suffix : {sql::kWalSuffix, sql::kRollbackSuffix, sql::kSharedMemorySuffix}) {
    const std::string journal = path + std::string(suffix);
    if (!fs::is_regular_file(journal, error)) continue;
    if (!fs::remove(journal, error) && error) return fail(removal_error(journal, error));
  }
  return {};
}

}  // namespace rq::shell
