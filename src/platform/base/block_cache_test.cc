#include "base/block_cache.h"

#include <gtest/gtest.h>
#include <malloc.h>

#include <algorithm>
#include <cstring>
#include <random>
#include <string>
#include <vector>

namespace rq {
namespace {

TEST(BlockCache, KeepsNoMoreThanItsLimitAndNothingWhenClosed) {
  BlockCache cache;
  void* const first = cache.allocate(40);
  void* const second = cache.allocate(40);
  EXPECT_FALSE(cache.keep(first, 40));
  cache.open(79);
  EXPECT_TRUE(cache.keep(first, 40));
  EXPECT_FALSE(cache.keep(second, 40));
  EXPECT_EQ(cache.allocate(25), first);
  EXPECT_TRUE(cache.keep(second, 40));
  cache.close();
  EXPECT_FALSE(cache.keep(first, 25));
  std::free(first);
}

TEST(BlockCache, BlocksAreLargeEnoughAndNeverShared) {
  struct Used {
    char* memory;
    std::string contents;
  };
  std::minstd_rand random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the run must be repeatable
  BlockCache cache;
  cache.open(4096);
  std::vector<Used> used;
  for (int step = 0; step < 50'000 || !used.empty(); ++step) {
    if (step < 50'000 && (used.empty() || random() % 2 == 0)) {
      const std::string contents(random() % (BlockCache::kBlockBytesMax + 40), static_cast<char>(step));
      auto* const memory = static_cast<char*>(cache.allocate(contents.size()));
      ASSERT_GE(::malloc_usable_size(memory), contents.size());
      std::ranges::copy(contents, memory);
      used.push_back({memory, contents});
      continue;
    }
    std::swap(used[random() % used.size()], used.back());
    const auto [memory, contents] = used.back();
    used.pop_back();
    ASSERT_EQ(std::string(memory, contents.size()), contents);
    const bool sized = random() % 2 == 0;
    if (!cache.keep(memory, sized ? contents.size() : BlockCache::size_of_usable(::malloc_usable_size(memory))))
      std::free(memory);
  }
  cache.close();
}

}  // namespace
}  // namespace rq
