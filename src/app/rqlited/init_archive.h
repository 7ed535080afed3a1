// Turns the file of `rqlited init -history`, or the location of `-backup`, into files that work on any machine:
// variables get their values from this process, and keys are copied or generated. Reads files; no network.
#pragma once

#include <cstdint>
#include <string>

#include "archive/config.h"
#include "setup/operations.h"

namespace rq::app {

struct PackedArchive {
  setup::Archive archive;
  archive::HistoryConfig config;  // as a node reads it
  std::string summary;            // of -backup: the location, the credentials and the key
  std::string steps;              // what the machines need besides these files
};
enum class ClusterAge : std::uint8_t { New, Existing };
// A new cluster's directory gets "shared": true unless the file has that key, and an existing one keeps it.
// Errc::BadRequest also if it would discard a key that the directory has.
Result<PackedArchive> pack_archive(const std::string& path, const setup::ClusterDirectory& directory, ClusterAge age);

struct BackupRequest {
  std::string location;
  std::string key_file;  // empty: the directory's key, or a new one if it has none
  bool is_new_archive = false;
};
// An archive that the nodes already have keeps its keys and other settings. Another location is Errc::BadRequest unless
// `is_new_archive` is set; the former configuration is then put into the directory, so that its data stays readable.
Result<PackedArchive> pack_backup(const BackupRequest& request, setup::ClusterDirectory& directory,
                                  const setup::Nodes& nodes);

}  // namespace rq::app
