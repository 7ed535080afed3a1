// A SQLite file of the user, and the -wal or -journal file beside it. Used by one thread.
#pragma once

#include <memory>
#include <string>

#include "base/result.h"
#include "shell/files.h"

namespace rq::shell {

struct DatabaseFile {
  std::unique_ptr<FileSource> copy;  // to upload instead; null: the file is complete by itself
  std::string note;                  // for the user; may be empty
};

// The database as SQLite would see it. The user's files are only read, and not locked, so a program may have them open.
// Errors: Errc::Busy (it keeps changing), Canceled, Corrupt, NoSpace, Io.
Result<DatabaseFile> with_journals(const std::string& path);
// A compressed file is loaded as it is. Names a journal that may belong to it; empty: there is none.
std::string ignored_journal_note(const std::string& path);
// After a backup has replaced the file. SQLite would apply the journals of its predecessor to it. Errors: Errc::Io.
Result<> remove_journals(const std::string& path);

}  // namespace rq::shell
