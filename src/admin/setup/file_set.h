// FileSet: files below one directory that are written together.
//
// All are first written and synced under temporary names, so a full disk changes nothing. Only a crash or an I/O error
// during the renames that follow can leave some files old and some new. One thread. Errors: Errc::Io.
#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "base/result.h"

namespace rq::setup {

class FileSet {
 public:
  enum class Access : std::uint8_t { Secret, Public };  // modes 0600 and 0644; new directories have 0700

  explicit FileSet(std::filesystem::path directory) : directory_(std::move(directory)) {}
  // It replaces a file of that name, which is relative to the directory.
  void put(const std::string& name, std::string content, Access access = Access::Secret);
  [[nodiscard]] const std::string* find(const std::string& name) const;  // what was put, or null
  void remove(const std::string& name);  // a file or a directory, after all others have been written
  Result<> commit() const;

 private:
  struct File {
    std::string content;
    Access access;
  };
  // Adds everything that it creates to `created`.
  Result<> write_temporary_files(std::vector<std::filesystem::path>& created) const;

  std::filesystem::path directory_;
  std::map<std::filesystem::path, File> files_;
  std::vector<std::filesystem::path> removed_;
};

}  // namespace rq::setup
