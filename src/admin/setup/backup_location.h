// The LOCATION of `rqlited init -backup`, as the keys of an archive's file (docs/operate/point-in-time-recovery.md).
// Pure. Errors: Errc::BadRequest with the remedy. They do not quote the location, which may contain a secret.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq::setup {

using StorageKeys = std::map<std::string, std::string>;  // those of "sub"

struct BackupLocation {
  std::string type;  // "s3", "gcs", "azure" or "file"
  StorageKeys sub;
};

Result<BackupLocation> parse_backup_location(std::string_view text);

// Adds the settings and credentials that the location lacks: from the store's standard variables, or else from the
// `stored` keys of the same archive. Returns a line that names their source, which is empty for a directory.
Result<std::string> complete_location(BackupLocation& location, const std::function<const char*(const char*)>& variable,
                                      const StorageKeys& stored);

// Whether the sandbox of packaging/rqlited.service hides this absolute path, or replaces it with a temporary one.
bool is_hidden_from_service(const std::string& directory);

}  // namespace rq::setup
