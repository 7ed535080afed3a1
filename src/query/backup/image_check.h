// Whether a file is a whole, sound SQLite database: before it takes the place of one.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "sql/connection.h"

namespace rq::backup {

inline constexpr std::string_view kImageMagic = "SQLite format 3";  // a NUL byte follows
inline constexpr std::size_t kImageHeaderBytes = 100;
inline constexpr std::string_view kCopyWhole =
    ". To copy a database that is in use, run: sqlite3 FILE \".backup COPY\"";

// How many bytes of a file belong to the database, by its first 100. Behind them there may be more: programs let a file
// grow in chunks (SQLITE_FCNTL_CHUNK_SIZE), and SQLite doesn't look there. UINT64_MAX: the header doesn't say, all do.
std::uint64_t image_bytes(std::string_view header);
// The first 100 bytes against the size of the file. Errc::Corrupt, detail "invalid SQLite data: ...".
Result<> check_image_header(std::string_view header, std::uint64_t file_bytes);

struct ImageContent {
  std::string remark;       // something that is no damage, but worth a line in the log; empty: nothing
  bool no_objects = false;  // its schema is empty
};
// Reads the whole file, in DELETE mode, as long as `cancellation` lets it (sql/soundness.h). Errc::Corrupt as above,
// Canceled, Io.
Result<ImageContent> check_image_pages(const std::string& path, const Clock* clock,
                                       const sql::Cancellation& cancellation);

}  // namespace rq::backup
