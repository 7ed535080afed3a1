// A backup::Source of bytes that are in memory.
#pragma once

#include <string>
#include <utility>

#include "backup/source.h"

namespace rq::archive {

class TextSource final : public backup::Source {
 public:
  explicit TextSource(std::string text) : text_(std::move(text)) {}
  Result<Piece> next() override { return Piece{text_, true}; }
  Result<> rewind() override { return {}; }
  void cancel() override {}

 private:
  const std::string text_;
};

}  // namespace rq::archive
