// The archived catalog: which databases a cluster had besides `main`, and with which options
// (docs/formats/history.md#catalog). Each change adds a file to "databases/". Its name contains the cluster, and a
// cluster writes and removes only its own files, so no cluster can hide or drop the databases of another. Backups and
// a history archive may share the directory; each sees only its own files.
//
// Threads: one at a time, except cancel(); calls block. Errors: those of the Storage; Errc::Corrupt;
// Errc::Unsupported for a file of a later release.
#pragma once

#include <compare>
#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "archive/config.h"
#include "archive/storage.h"

namespace rq::archive {

inline constexpr std::int64_t kLatest = std::numeric_limits<std::int64_t>::max();  // as a time in milliseconds

inline constexpr std::string_view kCatalogPrefix = "catalog.";  // no database has a dot in its name

struct ListedDatabase {
  std::string name;
  std::uint64_t id = 0;
  std::int64_t created_ms = 0;
  bool restored = false;  // it began with data from an archive
  bool foreign_keys = false;
  std::uint64_t max_bytes = 0;
  std::uint32_t replicas = 0;
  std::set<std::string> nodes;  // if it is pinned to them
  std::string source;           // if `restored`: catalog::Entry::restore_from; empty in the files of Release 3
  bool operator==(const ListedDatabase&) const = default;
};

struct CatalogFile {
  bool first = false;       // no earlier file of this cluster was known
  std::string backup_name;  // of -auto-backup: the configured file name
  std::vector<ListedDatabase> databases;
  bool operator==(const CatalogFile&) const = default;
};
std::string encode(const CatalogFile& file);
Result<CatalogFile> decode_catalog_file(std::string_view json, const std::string& name);

// The order is that of the cluster's log, so a deposed leader that writes late does not supersede a newer file.
struct CatalogName {
  std::uint64_t cluster = 0;
  std::uint64_t recoveries = 0;  // of `main`; a recovery can lower the version
  std::uint64_t version = 0;
  std::int64_t time_ms = 0;  // when the leader saw the change

  [[nodiscard]] std::string text(std::string_view prefix = kCatalogPrefix) const;
  static std::optional<CatalogName> parse(std::string_view text, std::string_view prefix = kCatalogPrefix);
  auto operator<=>(const CatalogName&) const = default;
};

class CatalogFiles {
 public:
  virtual ~CatalogFiles() = default;
  virtual Result<std::vector<CatalogName>> list() = 0;  // of all clusters, in order
  // The names of the databases that have a directory here, whichever cluster they belong to. Sorted.
  virtual Result<std::vector<std::string>> directories() = 0;
  virtual Result<CatalogFile> read(const CatalogName& name) = 0;
  virtual Result<> write(const CatalogName& name, const CatalogFile& file) = 0;
  virtual Result<> remove(const CatalogName& name) = 0;
  virtual void cancel() = 0;
};
// They send no request before the first call.
std::unique_ptr<CatalogFiles> open_catalog_files(const Target& backups, Use use);
std::unique_ptr<CatalogFiles> open_catalog_files(const HistoryConfig& history);

// For the restore of a cluster that has no catalog file. Empty if no databases can be seen.
std::string unlisted_databases_warning(CatalogFiles& files);

// The time for the name of a file: `seen_ms`, but later than that of the previous file. It is odd for backups and even
// for history, so that their names never collide.
std::int64_t catalog_time(std::int64_t seen_ms, std::int64_t previous_ms, bool of_backups);

std::vector<CatalogName> of_cluster(std::vector<CatalogName> names, std::uint64_t cluster);

// The databases that existed at a time, by name. `names`: those of one cluster, in order.
// Errc::NotFound: retention has removed the file for that time.
Result<std::vector<ListedDatabase>> databases_at(CatalogFiles& files, std::span<const CatalogName> names,
                                                 std::int64_t time_ms);

// How many of one cluster's files, oldest first, retention removes: those that were superseded before the given time
// and are not among the newest hundred.
std::size_t expired_catalogs(std::span<const CatalogName> names, std::int64_t superseded_before_ms);

}  // namespace rq::archive
