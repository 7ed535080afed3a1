// Rope: a byte string that may be larger than memory. It consists of shared, immutable parts, each in memory or in a
// spill file (base/spill.h), followed by a plain string. A small rope is only that string.
//
// append() never does I/O, and shares large parts instead of copying them. store() also decides where the bytes go: the
// first SpillOptions::memory_bytes stay in memory if the memory budget allows it, and the rest spills. Without disk
// space the bytes stay in memory as long as the budget allows it. After that they are lost: the rope keeps its size,
// and reading them fails.
//
// Threads: a Rope is a value; copies and slices may be used on different threads. Functions marked "blocks" may wait
// for the disk: a net thread hands them to post_spill_io().
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace rq {

class ByteSource;

class Rope {
 public:
  Rope() = default;
  explicit Rope(std::string bytes);

  std::size_t size() const { return parts_size() + tail_.size(); }
  bool empty() const { return parts_.empty() && tail_.empty(); }
  std::size_t memory_bytes() const;
  bool in_memory() const { return memory_bytes() == size(); }
  // Whether it is in memory, and small enough to be copied on a net thread.
  bool is_small() const { return size() <= kPieceBytes && in_memory(); }
  // Fails with the reason if bytes were lost.
  Result<> intact() const;

  void append(std::string_view bytes) { tail_ += bytes; }
  void append(const Rope& other) { append(other, 0, other.size()); }
  void append(const Rope& other, std::size_t begin, std::size_t size);
  void truncate(std::size_t size);

  // Blocks. Errc::NoSpace, Errc::Io: the end of the rope is lost, and so is all that is stored until it is truncated.
  Result<> store(std::string_view bytes);
  // Blocks. Copies all but large ranges of spill files, so that many results need little memory and few files.
  Result<> store(const Rope& other);
  // Adds bytes that are only counted.
  void add_lost(std::size_t size, const Error& why);

  // Blocks, unless the bytes are in memory. Errc::NoSpace, Errc::Io.
  Result<std::string> read(std::size_t begin, std::size_t size) const;
  // Requires in_memory(). Moves the string of a small rope.
  std::string to_string() &&;

  // Rewrites a stream chunk by chunk, appending to `out`. It may keep state.
  using Filter = std::function<void(std::string_view in, std::string& out)>;
  // The bytes in chunks of up to kPieceBytes, which are read, filtered and delivered on the spill threads.
  std::shared_ptr<ByteSource> source(Filter filter = nullptr) const;
  static constexpr std::size_t kPieceBytes = 256U << 10;

 private:
  struct Block;
  struct Part {
    std::shared_ptr<const Block> block;
    std::size_t offset = 0, size = 0;  // in the block
    std::size_t end = 0;               // in the rope
  };

  std::size_t parts_size() const { return parts_.empty() ? 0 : parts_.back().end; }
  template <class Visit>
  void for_each_part(std::size_t begin, std::size_t size, Visit visit) const;
  std::string_view tail_within(std::size_t begin, std::size_t size) const;
  void push(std::shared_ptr<const Block> block, std::size_t offset, std::size_t size);
  bool seal_tail(bool required = true);
  Result<> store_tail();
  Result<> spill_tail();

  std::vector<Part> parts_;
  std::string tail_;
  std::shared_ptr<const Block> file_;  // where store() spills to; null until then
};

}  // namespace rq
