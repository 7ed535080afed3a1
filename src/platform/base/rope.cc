// Invariants
//   1. No part is empty, and Part::end is the sum of the sizes up to and including that part.
//   2. The bytes that a part refers to never change: spill files only grow, also when a rope is truncated.
#include "base/rope.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/assert.h"
#include "base/byte_source.h"
#include "base/memory_budget.h"
#include "base/spill.h"

namespace rq {

// Bytes in memory, a spill file, or the reason why there are no bytes.
struct Rope::Block {
  std::string bytes;
  MemoryBudget::Reservation reserved;
  std::shared_ptr<SpillFile> file;
  std::optional<Error> lost;

  bool in_memory() const { return !file && !lost; }
};

namespace {

constexpr std::size_t kSharedMin = 16U << 10;        // append() copies smaller ranges of memory
constexpr std::size_t kSmallPieceBytes = 32U << 10;  // of a source, when memory is short

class RopeSource final : public ByteSource, public std::enable_shared_from_this<RopeSource> {
 public:
  RopeSource(Rope rope, Rope::Filter filter) : rope_(std::move(rope)), filter_(std::move(filter)) {
    // Its reader has one piece on its way and one waiting.
    if (reserved_.try_resize(2 * std::min(Rope::kPieceBytes, rope_.size()))) piece_bytes_ = Rope::kPieceBytes;
  }

  void next(std::function<void(Result<Piece>)> done) override {
    post_spill_io([self = shared_from_this(), done = std::move(done)] { done(self->read()); });
  }

 private:
  Result<Piece> read() {
    const std::size_t size = std::min(piece_bytes_, rope_.size() - position_);
    RQ_TRY(std::string bytes, rope_.read(position_, size));
    position_ += size;
    Piece piece{.last = position_ == rope_.size()};
    if (filter_)
      filter_(bytes, piece.bytes);
    else
      piece.bytes = std::move(bytes);
    return piece;
  }

  const Rope rope_;
  const Rope::Filter filter_;
  MemoryBudget::Reservation reserved_{process_budget(), MemoryBudget::Use::Buffer};
  std::size_t piece_bytes_ = kSmallPieceBytes;
  std::size_t position_ = 0;
};

}  // namespace

Rope::Rope(std::string bytes) : tail_(std::move(bytes)) {
  if (tail_.size() > kPieceBytes) seal_tail();
}

// Calls visit(block, offset, size) for what the parts have of the range.
template <class Visit>
void Rope::for_each_part(std::size_t begin, std::size_t size, Visit visit) const {
  RQ_ASSERT(begin <= this->size());
  RQ_ASSERT(size <= this->size() - begin);
  const std::size_t end = begin + size;
  for (auto part = std::ranges::upper_bound(parts_, begin, {}, &Part::end); part != parts_.end() && begin < end;
       ++part) {
    const std::size_t count = std::min(end, part->end) - begin;
    visit(part->block, part->offset + part->size - (part->end - begin), count);
    begin += count;
  }
}

std::string_view Rope::tail_within(std::size_t begin, std::size_t size) const {
  const std::size_t start = std::max(begin, parts_size());
  if (begin + size <= start) return {};
  return std::string_view(tail_).substr(start - parts_size(), begin + size - start);
}

std::size_t Rope::memory_bytes() const {
  std::size_t bytes = tail_.size();
  for (const Part& part : parts_) bytes += part.block->in_memory() ? part.size : 0;
  return bytes;
}

Result<> Rope::intact() const {
  for (const Part& part : parts_)
    if (const std::optional<Error>& lost = part.block->lost) return fail(*lost);
  return {};
}

void Rope::push(std::shared_ptr<const Block> block, std::size_t offset, std::size_t size) {
  if (size == 0) return;
  if (parts_.empty() || parts_.back().block != block || parts_.back().offset + parts_.back().size != offset)
    parts_.push_back({std::move(block), offset, 0, parts_size()});
  parts_.back().size += size;
  parts_.back().end += size;
}

// Moves the tail into a block of memory. `required`: even if the budget has no room for it.
bool Rope::seal_tail(bool required) {
  const std::size_t size = tail_.size();
  if (size == 0) return true;
  MemoryBudget::Reservation reserved(process_budget(), MemoryBudget::Use::Buffer);
  if (required)
    reserved.force_resize(size);
  else if (!reserved.try_resize(size))
    return false;
  if (tail_.capacity() > size + size / 4) tail_.shrink_to_fit();
  push(std::make_shared<const Block>(Block{std::exchange(tail_, {}), std::move(reserved)}), 0, size);
  return true;
}

void Rope::append(const Rope& other, std::size_t begin, std::size_t size) {
  RQ_ASSERT(&other != this);
  other.for_each_part(begin, size, [&](const std::shared_ptr<const Block>& block, std::size_t at, std::size_t count) {
    if (block->in_memory() && count < kSharedMin) return append(std::string_view(block->bytes).substr(at, count));
    seal_tail();
    push(block, at, count);
  });
  append(other.tail_within(begin, size));
}

void Rope::truncate(std::size_t size) {
  RQ_ASSERT(size <= this->size());
  if (size >= parts_size()) return tail_.resize(size - parts_size());
  tail_.clear();
  while (!parts_.empty() && parts_.back().end - parts_.back().size >= size) parts_.pop_back();
  if (!parts_.empty()) parts_.back().size -= std::exchange(parts_.back().end, size) - size;
  file_.reset();  // frees the file, unless a part still needs it
}

void Rope::add_lost(std::size_t size, const Error& why) {
  seal_tail();
  if (!parts_.empty() && parts_.back().block->lost)
    push(parts_.back().block, parts_.back().offset + parts_.back().size, size);
  else
    push(std::make_shared<const Block>(Block{.lost = why}), 0, size);
}

Result<> Rope::store(std::string_view bytes) {
  if (!parts_.empty()) {
    if (const std::optional<Error> lost = parts_.back().block->lost) {
      add_lost(bytes.size(), *lost);
      return fail(*lost);
    }
  }
  tail_ += bytes;
  return tail_.size() < spill_options().chunk_bytes ? Result<>() : store_tail();
}

Result<> Rope::store_tail() {
  const SpillOptions& options = spill_options();
  const bool head = parts_size() < options.head_bytes;
  if ((head || size() <= options.memory_bytes) && seal_tail(head)) return {};
  Result<> spilled = spill_tail();
  if (spilled || seal_tail(false)) return {};
  add_lost(std::exchange(tail_, {}).size(), spilled.error());
  return spilled;
}

Result<> Rope::spill_tail() {
  if (!file_) {
    RQ_TRY(std::shared_ptr<SpillFile> file, SpillFile::create());
    file_ = std::make_shared<const Block>(Block{.file = std::move(file)});
  }
  RQ_TRY(const std::uint64_t offset, file_->file->append(tail_));
  push(file_, offset, tail_.size());
  tail_.clear();
  return {};
}

Result<> Rope::store(const Rope& other) {
  RQ_ASSERT(&other != this);
  for (const Part& part : other.parts_) {
    const std::size_t begin = part.end - part.size;
    if (part.block->lost || (part.block->file && part.size >= spill_options().memory_bytes)) {
      append(other, begin, part.size);
      continue;
    }
    for (std::size_t at = begin; at < part.end; at += kPieceBytes) {
      const std::size_t count = std::min(kPieceBytes, part.end - at);
      if (const Result<std::string> bytes = other.read(at, count))
        (void)store(*bytes);  // intact() reports it
      else
        add_lost(count, bytes.error());
    }
  }
  (void)store(other.tail_);
  return intact();
}

Result<std::string> Rope::read(std::size_t begin, std::size_t size) const {
  std::string out;
  out.reserve(size);
  Result<> done;
  for_each_part(begin, size, [&](const std::shared_ptr<const Block>& block, std::size_t at, std::size_t count) {
    if (!done) return;
    if (const std::optional<Error>& lost = block->lost) {
      done = fail(*lost);
    } else if (block->file) {
      out.resize(out.size() + count);
      done = block->file->read(at, std::span(out).last(count));
    } else {
      out.append(block->bytes, at, count);
    }
  });
  RQ_CHECK(done);
  out += tail_within(begin, size);
  return out;
}

std::string Rope::to_string() && {
  if (parts_.empty()) return std::move(tail_);
  RQ_ASSERT(in_memory());
  return *read(0, size());
}

std::shared_ptr<ByteSource> Rope::source(Filter filter) const {
  Rope copy = *this;
  copy.seal_tail();  // so that the budget knows of it while a slow client reads
  return std::make_shared<RopeSource>(std::move(copy), std::move(filter));
}

}  // namespace rq
