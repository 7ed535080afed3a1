// The files that hold a part of a database's state while it is open, or after its program has crashed
// (https://sqlite.org/tempfiles.html).
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"

namespace rq::sql {

// Each follows the name of the database file.
inline constexpr std::string_view kWalSuffix = "-wal";
inline constexpr std::string_view kRollbackSuffix = "-journal";
inline constexpr std::string_view kSharedMemorySuffix = "-shm";

// Makes a private copy of a database complete by itself: rolls a hot journal back, or checkpoints the WAL. Removes
// both, and the -shm file. Errors: Errc::Corrupt, NoSpace, Io.
Result<> absorb_journals(const std::string& path);

}  // namespace rq::sql
