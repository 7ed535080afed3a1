// A Reader of the journal's files: journal.h.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "journal/journal.h"
#include "journal/segment.h"

namespace rq::journal {

class Files;

class FileReader final : public Reader {
 public:
  FileReader(Files& files, Index after) : files_(files), position_(after) {}
  Result<Piece> next(std::chrono::milliseconds patience) override;
  void cancel() override;

 private:
  Result<std::uint64_t> wait(std::chrono::milliseconds patience);
  Result<> find_place();
  Result<std::string_view> read(std::uint64_t size, std::uint64_t end);
  Result<std::optional<Piece>> read_piece(std::uint64_t end);

  Files& files_;
  Index position_;            // the newest record that was read as a whole
  std::uint32_t number_ = 0;  // of the next piece, of the record behind it
  std::shared_ptr<Segment> segment_;
  std::uint64_t generation_ = 0;
  std::uint64_t at_ = 0;
  std::uint32_t chain_ = 0;
  std::string buffer_;  // of the file, from buffer_at_ on
  std::uint64_t buffer_at_ = 0;
  bool canceled_ = false;  // guarded by the mutex of files_
};

}  // namespace rq::journal
