// Takes the files of SQLite extensions out of what -extensions-path names: a folder (its files, not those of folders
// within), a zip archive, a tar archive packed with gzip, or one file. What it is is told by the content, not the name.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"

namespace rq::extensions {

// Called with the name of a file, without any folder; then with its bytes, in pieces.
class FileSink {
 public:
  virtual ~FileSink() = default;
  virtual Result<> begin(std::string_view name) = 0;
  virtual Result<> add(std::string_view bytes) = 0;
};

// Of all files together.
inline constexpr std::size_t kFilesMax = 1000;
inline constexpr std::uint64_t kBytesMax = 1u << 30;

// Errc::BadRequest: a damaged archive, or one with folders; NotFound, Io; and the errors of `out`.
Result<> unpack(const std::string& path, FileSink& out);

}  // namespace rq::extensions
