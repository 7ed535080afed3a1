// What the tests of several kinds of Storage share.
#pragma once

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "archive/storage.h"

namespace rq::archive::testing {

class ScratchDirectory {
 public:
  ScratchDirectory() : path_(::testing::TempDir() + "storage-XXXXXX") { EXPECT_NE(::mkdtemp(path_.data()), nullptr); }
  ScratchDirectory(const ScratchDirectory&) = delete;
  ScratchDirectory& operator=(const ScratchDirectory&) = delete;
  ~ScratchDirectory() { std::filesystem::remove_all(path_); }

  std::string operator/(const std::string& name) const { return path_ + "/" + name; }
  void write(const std::string& name, const std::string& bytes) const {
    std::ofstream(*this / name, std::ios::binary) << bytes;
  }
  std::string read(const std::string& name) const {
    std::ifstream file(*this / name, std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
  }

 private:
  std::string path_;
};

// Returns an empty chunk first, which a Source may do, and `failure` in place of the last one.
class ChunkedSource final : public backup::Source {
 public:
  explicit ChunkedSource(std::string bytes, std::size_t chunk_bytes = 50'000, std::optional<Error> failure = {})
      : bytes_(std::move(bytes)), chunk_bytes_(chunk_bytes), failure_(std::move(failure)) {}

  Result<Piece> next() override {
    if (!std::exchange(started_, true)) return Piece();
    Piece piece{.bytes = bytes_.substr(offset_, chunk_bytes_)};
    offset_ += piece.bytes.size();
    piece.last = offset_ == bytes_.size();
    if (piece.last && failure_) return fail(*failure_);
    return piece;
  }
  void cancel() override {}

 private:
  const std::string bytes_;
  const std::size_t chunk_bytes_;
  const std::optional<Error> failure_;
  std::size_t offset_ = 0;
  bool started_ = false;
};

inline std::string seeded_bytes(std::size_t size) {
  std::mt19937 random(static_cast<unsigned>(size));
  std::string bytes(size, '\0');
  for (char& byte : bytes) byte = static_cast<char>(random());
  return bytes;
}

inline Result<std::string> read_all(Storage& storage, const std::string& name) {
  std::string bytes;
  RQ_CHECK(storage.read(name, [&bytes](std::string_view chunk) {
    bytes += chunk;
    return Result<>();
  }));
  return bytes;
}

inline std::vector<std::string> listed_names(Storage& storage, const std::string& directory) {
  const std::vector<StoredFile> files = storage.list(directory).value();
  std::vector<std::string> names;
  names.reserve(files.size());
  for (const StoredFile& file : files) names.push_back(file.name);
  return names;
}

template <class T>
std::optional<Errc> error_code(const Result<T>& result) {
  return result ? std::nullopt : std::optional(result.error().code);
}

template <class T>
std::string error_text(const Result<T>& result) {
  return result ? "no error" : result.error().text();
}

}  // namespace rq::archive::testing
