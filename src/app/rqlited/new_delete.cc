// The server's operator new and delete: malloc and free, with a cache of small blocks for each thread
// (base/block_cache.h). The standard library's array and nothrow forms call these. Sanitizer and fuzzing builds
// keep their own.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define RQ_SANITIZED
#elif defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#define RQ_SANITIZED
#endif
#endif

#ifndef RQ_SANITIZED

#include <malloc.h>

#include <cstdlib>
#include <new>

#include "base/block_cache.h"

namespace {

constexpr std::size_t kCachedBytesPerThread = 1U << 20;

constinit thread_local rq::BlockCache block_cache;
constinit thread_local bool block_cache_opened = false;

struct BlockCacheLifetime {
  BlockCacheLifetime() { block_cache.open(kCachedBytesPerThread); }
  ~BlockCacheLifetime() { block_cache.close(); }
  BlockCacheLifetime(const BlockCacheLifetime&) = delete;
  BlockCacheLifetime& operator=(const BlockCacheLifetime&) = delete;
};

[[gnu::noinline]] void free_uncached(void* memory) {
  std::free(memory);
  if (block_cache_opened) return;
  block_cache_opened = true;
  static thread_local const BlockCacheLifetime kLifetime;
}

}  // namespace

void* operator new(std::size_t bytes) {
  void* const memory = block_cache.allocate(bytes);
  if (memory == nullptr) throw std::bad_alloc();
  return memory;
}

void operator delete(void* memory, std::size_t bytes) noexcept {
  if (memory != nullptr && !block_cache.keep(memory, bytes)) free_uncached(memory);
}

void operator delete(void* memory) noexcept {
  operator delete(memory, rq::BlockCache::size_of_usable(::malloc_usable_size(memory)));
}

#endif
