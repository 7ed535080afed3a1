// SHA-256 of an image: what `sha256sum` says of the unpacked file.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "backup/source.h"
#include "base/result.h"
#include "text/unpack.h"

namespace rq::archive {

class Sha256 {
 public:
  Sha256();
  ~Sha256();
  Sha256(const Sha256&) = delete;
  void add(std::string_view bytes);
  std::string value();  // 64 lowercase digits; ends it

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

std::string sha256_of(std::string_view bytes);

struct Checksum {
  std::uint64_t bytes = 0;
  std::string sha256;
};
// Reads `source` to its end, and rewinds it.
Result<Checksum> checksum(backup::Source& source);

// The checksum of a stored file, which may be compressed.
class UnpackedSum {
 public:
  void add(std::string_view stored);
  std::optional<Checksum> end();                         // nullopt: its gzip format is damaged
  const std::string& header() const { return header_; }  // the first 100 bytes, unpacked

 private:
  text::Sink sink();
  text::Unpacker unpacker_;
  Sha256 sum_;
  std::string header_;
  std::uint64_t bytes_ = 0;
  bool damaged_ = false;
};

}  // namespace rq::archive
