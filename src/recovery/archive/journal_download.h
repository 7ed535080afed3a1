// For a database file that somebody has copied into the storage together with its -wal or -journal file.
// Threads: as Storage.
#pragma once

#include <string>
#include <vector>

#include "archive/storage.h"
#include "base/result.h"
#include "io/disk.h"

namespace rq::archive {

// The suffixes of the journals that the file has, unless they are empty. Errors: those of Storage.
Result<std::vector<std::string>> journals_beside(Storage& place, const std::string& file, Storage::Timeout timeout);

struct JournalDownload {
  std::string file;
  std::vector<std::string> suffixes;
  std::string scratch;       // the path of a temporary file. What a crash leaves there is replaced
  Storage::Timeout timeout;  // of each file
};
// Gives `sink` the database as SQLite would see it. Errors: those of Storage, sql::absorb_journals() and `sink`.
Result<> download_with_journals(Storage& place, io::Disk& disk, const JournalDownload& wanted,
                                const Storage::Sink& sink);

}  // namespace rq::archive
