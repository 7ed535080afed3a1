#include "journal/file_reader.h"

#include <algorithm>
#include <cstring>

#include "journal/files.h"

namespace rq::journal {
namespace {

constexpr std::uint64_t kBufferBytes = 64u << 10;

}  // namespace

void FileReader::cancel() {
  const std::lock_guard lock(files_.mutex_);
  canceled_ = true;
  files_.changed_.notify_all();
}

// The file that holds the record behind position_, from its beginning: the pieces before it are passed over.
Result<> FileReader::find_place() {
  if (!files_.on_) return fail(Errc::NotFound, "change capture is not enabled");
  if (position_ < files_.after_locked()) {
    return fail(Errc::NotFound, "changes up to index " + std::to_string(files_.after_locked().value) +
                                    " are not in this node's change log");
  }
  const auto behind = std::upper_bound(files_.segments_.begin(), files_.segments_.end(), position_,
                                       [](Index index, const auto& segment) { return index < segment->after; });
  segment_ = behind == files_.segments_.begin() ? *behind : *(behind - 1);
  generation_ = files_.generation_;
  at_ = kSegmentHeaderBytes;
  chain_ = segment_->chain;
  buffer_.clear();
  return {};
}

// Up to where the file can be read, once there is something behind at_.
Result<std::uint64_t> FileReader::wait(std::chrono::milliseconds patience) {
  const SteadyTime deadline = std::chrono::steady_clock::now() + patience;
  std::unique_lock lock(files_.mutex_);
  for (;;) {
    if (canceled_ || files_.closed_) return fail(Errc::Canceled);
    if (!segment_ || generation_ != files_.generation_) RQ_CHECK(find_place());
    if (at_ < segment_->visible) return segment_->visible;
    if (segment_->sealed) {
      const auto next = std::upper_bound(files_.segments_.begin(), files_.segments_.end(), segment_->after,
                                         [](Index index, const auto& segment) { return index < segment->after; });
      if (next == files_.segments_.end() || (*next)->previous != segment_->after) {
        segment_.reset();  // what followed went while this one was read
        continue;
      }
      segment_ = *next;
      at_ = kSegmentHeaderBytes;
      chain_ = segment_->chain;
      buffer_.clear();
      continue;
    }
    ++files_.waiting_;
    const auto woken = patience.count() <= 0 ? std::cv_status::timeout : files_.changed_.wait_until(lock, deadline);
    --files_.waiting_;
    if (woken == std::cv_status::timeout && at_ >= segment_->visible && !segment_->sealed &&
        generation_ == files_.generation_ && !canceled_ && !files_.closed_)
      return fail(Errc::DeadlineExceeded);
  }
}

Result<std::string_view> FileReader::read(std::uint64_t size, std::uint64_t end) {
  if (at_ < buffer_at_ || at_ + size > buffer_at_ + buffer_.size()) {
    if (at_ + size > end) return fail(Errc::Corrupt, segment_->path + " is corrupt");
    RQ_TRY(buffer_, segment_->file->read_at(at_, std::min(std::max(size, kBufferBytes), end - at_)));
    buffer_at_ = at_;
    if (buffer_.size() < size) return fail(Errc::Corrupt, segment_->path + " is truncated");
  }
  return std::string_view(buffer_).substr(at_ - buffer_at_, size);
}

// None: it was read before.
Result<std::optional<Piece>> FileReader::read_piece(std::uint64_t end) {
  RQ_TRY(std::string_view bytes, read(kPieceHeaderBytes, end));
  const PieceHeader header = decode_piece_header(bytes);
  RQ_TRY(bytes, read(kPieceHeaderBytes + std::uint64_t{header.bytes}, end));
  const std::string_view payload = bytes.substr(kPieceHeaderBytes);
  if (!is_whole(bytes.substr(0, kPieceHeaderBytes), payload, chain_))
    return fail(Errc::Corrupt, segment_->path + " is corrupt at byte " + std::to_string(at_));
  const bool known = header.index <= position_ || header.number < number_;
  if ((header.flags & flag::kNotKept) != 0 && !known)
    return fail(Errc::NotFound,
                "the changes of index " + std::to_string(header.index.value) + " were too large for the change log");
  std::optional<Piece> piece;
  if (!known) {
    piece.emplace();
    piece->index = header.index;
    piece->number = header.number;
    piece->last = (header.flags & flag::kLast) != 0;
    piece->committed = WallTime(std::chrono::milliseconds(header.wall_ms));
    piece->schema_changed = (header.flags & flag::kSchemaChanged) != 0;
    if ((header.flags & flag::kReset) != 0) {
      piece->reset = payload;
    } else if ((header.flags & flag::kDelivered) == 0) {
      piece->bytes = std::make_unique<const std::string>(payload);
      RQ_CHECK(read_rows(*piece->bytes, *piece));
    }
    number_ = piece->last ? 0 : header.number + 1;
    if (piece->last) position_ = header.index;
  }
  at_ += kPieceHeaderBytes + header.bytes;
  chain_ = header.checksum;
  return piece;
}

Result<Piece> FileReader::next(std::chrono::milliseconds patience) {
  for (;;) {
    RQ_TRY(const std::uint64_t end, wait(patience));
    RQ_TRY(std::optional<Piece> piece, read_piece(end));
    if (piece) return std::move(*piece);
  }
}

}  // namespace rq::journal
