// BlockCache: keeps small blocks that were freed, to hand them out again without calling malloc.
//
// A request consists of thousands of small objects that are freed together, and glibc's own cache keeps only seven of a
// size. All blocks come from malloc and may be given to any cache or to free(), so the process still has a single heap
// to measure and trim.
//
// Threads: one. It has no destructor, so that a thread_local one needs no guard: call close() instead.
#pragma once

#include <array>
#include <cstddef>
#include <cstdlib>

namespace rq {

class BlockCache {
 public:
  static constexpr std::size_t kBlockBytesMax = 264;

  // Until then it keeps nothing.
  void open(std::size_t bytes_max) { room_ = bytes_max; }
  // Frees what it keeps, and keeps nothing afterwards.
  void close() {
    for (Block*& list : lists_)
      while (Block* const block = list) {
        list = block->next;
        std::free(block);
      }
    room_ = 0;
  }

  // Null if malloc fails.
  void* allocate(std::size_t bytes) {
    if (bytes > kBlockBytesMax) return std::malloc(bytes);
    const std::size_t size_class = class_of(bytes);
    Block* const block = lists_[size_class];
    if (block == nullptr) return std::malloc(bytes_of(size_class));
    lists_[size_class] = block->next;
    room_ += bytes_of(size_class);
    return block;
  }

  // `bytes`: as passed to allocate(). False: the block was not kept, and the caller must free() it.
  bool keep(void* memory, std::size_t bytes) {
    if (bytes > kBlockBytesMax) return false;
    const std::size_t size_class = class_of(bytes);
    if (room_ < bytes_of(size_class)) return false;
    room_ -= bytes_of(size_class);
    auto* const block = static_cast<Block*>(memory);
    block->next = lists_[size_class];
    lists_[size_class] = block;
    return true;
  }

  // The largest size for which a block of so many usable bytes may be kept; too large a one if there is none.
  static constexpr std::size_t size_of_usable(std::size_t usable) {
    return usable < bytes_of(1) ? kBlockBytesMax + 1 : bytes_of((usable - 8) / 16);
  }

 private:
  struct Block {
    Block* next;
  };
  // The sizes that glibc's chunks have anyway: 24, 40, 56 ...
  static constexpr std::size_t class_of(std::size_t bytes) { return bytes <= 24 ? 1 : (bytes + 7) / 16; }
  static constexpr std::size_t bytes_of(std::size_t size_class) { return size_class * 16 + 8; }

  std::array<Block*, kBlockBytesMax / 16 + 1> lists_{};
  std::size_t room_ = 0;
};

}  // namespace rq
