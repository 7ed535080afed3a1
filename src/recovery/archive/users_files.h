// The archived users of a cluster (docs/formats/history.md#users). Each version is a file in "databases/", named like
// those of the catalog. Backups and a history archive may share the directory; each sees only its own files.
//
// Threads: one at a time, except cancel(); calls block. Errors: those of the Storage; Errc::Corrupt;
// Errc::Unsupported for a file of a later release.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "archive/catalog_files.h"

namespace rq::archive {

struct UsersFile {
  CatalogName name;
  std::string access;       // opaque here
  std::string backup_name;  // of -auto-backup: the configured file name
};

class UsersFiles {
 public:
  // They send no request before the first call.
  UsersFiles(const Target& backups, Use use);
  explicit UsersFiles(const HistoryConfig& history);

  Result<std::vector<CatalogName>> list();  // of all clusters, in order
  Result<UsersFile> read(const CatalogName& name);
  // Adds the file, unless its cluster has an intact one of that version, or a later one. Then removes those that
  // expired_catalogs() selects for `keep`, except the first, which shows what the cluster was restored from.
  Result<> save(UsersFile file, std::optional<std::chrono::nanoseconds> keep);
  void cancel() { storage_->cancel(); }

 private:
  [[nodiscard]] std::string path_of(const CatalogName& name) const;
  Result<bool> supersedes(const CatalogName& stored, const CatalogName& name);

  std::unique_ptr<Storage> storage_;
  std::string directory_;  // empty, or with a final "/"
  bool of_backups_;
};

}  // namespace rq::archive
