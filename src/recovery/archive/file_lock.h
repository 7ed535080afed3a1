// Advisory locks on files, for processes that share a backup directory. The kernel releases them when a process dies.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/result.h"

namespace rq::archive {

// The lock is held, and its file exists, until the last copy is destroyed.
using FileLock = std::shared_ptr<void>;

// Creates the file if it is missing (mode 0600) and locks it without waiting. The release removes the file unless it
// was renamed. On a file system without locks every attempt succeeds. Errors: Errc::Busy (it is locked), Io.
Result<FileLock> try_lock_file(const std::string& path);

using TryLock = std::function<Result<FileLock>(const std::string& path)>;

}  // namespace rq::archive
