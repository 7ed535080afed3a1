// The Storage of backups in a directory, which several processes may share. Names have no "/". Metadata is kept in
// METADATA.json: that of the newest file at the top, as rqlite writes it (id, timestamp, name), and that of all files
// under `files`. Calls block for as long as the file system does.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "archive/file_lock.h"
#include "archive/storage.h"
#include "archive/volume.h"
#include "io/disk.h"

namespace rq::archive {

// The files of prober.h are no backups: they have no labels, and leave METADATA.json and its lock alone.
inline constexpr std::string_view kBackupProbePrefix = ".probe-";

struct DirectoryOptions {
  TryLock try_lock = try_lock_file;
  // Checked before every call; may be null. To a reader, a missing directory below its root has no files. Any other
  // missing directory is an error.
  std::shared_ptr<Volume> volume = nullptr;
  std::function<void()> on_progress = [] {};  // called between the steps of a long call
};

// Use::Write creates `dir`, and checks that it is writable.
Result<std::unique_ptr<Storage>> open_directory(io::Disk& disk, const Clock& clock, const std::string& dir, Use use,
                                                DirectoryOptions options = {});

}  // namespace rq::archive
