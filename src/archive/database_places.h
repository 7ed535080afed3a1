// Where each database is archived. Those besides `main` are in "databases/NAME/" beside the files of `main`.
//
// The objects returned here open their store at the first call, so that a follower, which makes none, has no thread,
// descriptor or client for them. Until that succeeds, each call tries again and returns the error.
// Threads and errors: those of Place and Storage.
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

// The place of database_target(). With Use::Read, a subdirectory that does not exist has no files.
std::unique_ptr<Place> open_database_place(const Target& main, std::string_view database, io::Disk& disk,
                                           const Clock& clock, Use use);

// The place of `main`, for writing. It creates a directory that is missing when it is opened.
std::unique_ptr<Place> open_main_place(const Target& main, io::Disk& disk, const Clock& clock);
// Opens it now, to find out whether that works.
Result<> try_main_place(const Target& main, io::Disk& disk, const Clock& clock);

// The history archive of `database`, or of `main` if that is empty. Only Use::Write creates its root directory.
std::unique_ptr<Storage> open_database_storage(const HistoryConfig& main, std::string_view database,
                                               Use use = Use::Read);

}  // namespace rq::archive
