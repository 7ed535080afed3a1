// Where the backups and the history of each database are, and how their Storage is composed. The databases besides
// `main` are in "databases/NAME/" beside the files of `main`. A directory is always opened with a check of its volume
// (volume.h) and a timeout for blocked system calls (watched_storage.h).
//
// A function that cannot fail returns a storage that is opened at its first call, so that a follower, which makes none,
// has no thread, descriptor or client for it. Until that succeeds, each call tries again and returns the error.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "archive/config.h"
#include "archive/storage.h"

namespace rq::archive {

inline constexpr std::string_view kDatabasesDirectory = "databases";

std::string file_name_of(const Target& target);  // without its directory
// The same file name in the directory of `database`, or in "databases/" itself if that is empty.
Target database_target(Target main, std::string_view database);

// The backups of `main`. Only Use::Write creates a missing directory. No request is sent to an object store.
Result<std::unique_ptr<Storage>> open_backups(const Target& main, Use use);
std::unique_ptr<Storage> open_main_backups(const Target& main, Use use = Use::Write);
// The files of database_target(). With Use::Read, a subdirectory that does not exist has none.
std::unique_ptr<Storage> open_database_backups(const Target& main, std::string_view database, Use use);

// The history archive of `config.database`. Reads the key file, if there is one, but sends no request.
// Errc::BadRequest: the configuration cannot work.
Result<std::unique_ptr<Storage>> open_storage(const HistoryConfig& config, Use use);
// The history archive of `database`, or of `main` if that is empty. Only Use::Write creates its root directory.
std::unique_ptr<Storage> open_database_storage(const HistoryConfig& main, std::string_view database,
                                               Use use = Use::Read);

}  // namespace rq::archive
