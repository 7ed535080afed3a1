// Retention: removes the timestamped backups that `keep` no longer covers, as plan_retention() in rules.h decides.
//
// One thread at a time; blocks on the place. Any error of the place ends the run before the next removal. Files are
// removed oldest first, so a crash leaves only more files than necessary.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "archive/config.h"
#include "archive/storage.h"
#include "archive/rules.h"
#include "base/clock.h"
#include "base/result.h"

namespace rq::archive {

class Retention {
 public:
  // `config` and `place` outlive this object.
  Retention(const BackupConfig& config, Storage& place) : config_(config), place_(place) {}
  // After `uploaded` was stored successfully.
  Result<> run(const DatabaseState& state, const std::string& uploaded, WallTime now);

 private:
  Result<std::vector<StoredFile>> labelled_files();
  Result<bool> is_intact(const std::string& name);

  const BackupConfig& config_;
  Storage& place_;
  std::map<std::string, StoredFile> known_;  // an object store needs one request per file for its labels
  std::set<std::string> damaged_;
};

}  // namespace rq::archive
