// The Storage of history in a directory that several processes or machines (NFS) may share. It takes no locks, and has
// neither metadata nor copy().
//
// A file is written and synced in the subdirectory ".tmp" and then gets its name by link(), which fails if the name
// exists. A crash leaves at most a temporary file, which a later writer removes once it has not changed for an hour.
// Subdirectories exist only while they contain files. Files have mode 0600.
//
// A root that is missing, or whose volume is no longer mounted, makes every call fail with Errc::Io: it is neither
// reported as empty nor created again. Calls ignore timeouts and block for as long as the file system does.
#pragma once

#include <unistd.h>

#include <functional>
#include <memory>
#include <string>

#include "archive/storage.h"
#include "archive/volume.h"

namespace rq::archive {

inline constexpr const char* kTemporaryDirectory = ".tmp";

using LinkCall = std::function<int(const char* from, const char* to)>;  // link(2); tests imitate other file systems

// Use::Write creates the root, and checks that it is writable. With Use::Read it must exist.
Result<std::unique_ptr<Storage>> open_directory_storage(std::shared_ptr<Volume> volume, Use use,
                                                        LinkCall link = ::link);

}  // namespace rq::archive
