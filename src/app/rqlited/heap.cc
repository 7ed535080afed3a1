#include "app/rqlited/heap.h"

#include <malloc.h>

#include <algorithm>
#include <cstdlib>
#include <string>
#include <thread>
#include <utility>

#include "base/log.h"
#include "base/memory_budget.h"
#include "base/this_process.h"

namespace rq::app {
namespace {

constexpr auto kEvery = std::chrono::seconds(2);
constexpr std::size_t kWorthIt = 16u << 20;

constexpr std::size_t kMappedFromMin = 2u << 20, kMappedFromMax = 32u << 20;  // above a group entry; glibc's maximum
constexpr unsigned kFixedThreads = 20;  // about, in addition to the read and net threads

constexpr std::size_t kSmallBlock = 64, kTrimmingBlock = 128u << 10;  // free() trims only after a block of 64 KiB

void* in_second_arena = nullptr;  // a small block; realloc() works in the arena of its argument

int mapped_from() { return static_cast<int>(std::max(kMappedFromMin, process_budget().scaled(kMappedFromMax, 256))); }

// malloc_trim() leaves the free space at the end of every arena but the first. Only free() returns that, beyond
// M_TRIM_THRESHOLD. A threshold that is always low would make requests of 12 MB a third slower.
void trim_second_arena() {
  ::mallopt(M_TRIM_THRESHOLD, 0);
  for (const std::size_t size : {kTrimmingBlock, kSmallBlock})
    if (void* const block = std::realloc(in_second_arena, size)) in_second_arena = block;
  ::mallopt(M_TRIM_THRESHOLD, 2 * mapped_from());
}

std::string mebibytes(std::uint64_t bytes) { return std::to_string(bytes >> 20) + " MiB"; }

std::size_t resident_idle() {
  const struct mallinfo2 heap = ::mallinfo2();
  const std::size_t own = memory_in_use().own;
  return own - std::min(own, heap.uordblks + heap.hblkhd);
}

}  // namespace

void use_two_arenas() {
  ::mallopt(M_ARENA_MAX, 2);
  std::thread([] { in_second_arena = std::malloc(kSmallBlock); }).join();
}

void set_memory_limit(std::uint64_t configured) {
  const ThreadCounts threads = thread_counts(usable_cores(), UINT64_MAX);
  const MemoryLimit system = memory_limit(kFixedThreads + threads.read + threads.net);
  const MemoryLimit limit = configured == 0 ? system : MemoryLimit{configured, "-memory-limit"};
  MemoryBudget& budget = process_budget();
  budget.set_limit(limit.bytes);
  // By default glibc learns to keep freed blocks of up to 32 MiB, which the budget takes for available.
  ::mallopt(M_MMAP_THRESHOLD, mapped_from());
  ::mallopt(M_TRIM_THRESHOLD, 2 * mapped_from());
  log::info("rqlited", "memory limit is " + mebibytes(limit.bytes) + " (" + limit.source + "), one request may use " +
                           mebibytes(budget.largest()));
  if (limit.bytes > system.bytes)
    log::warn("rqlited", "-memory-limit exceeds the " + mebibytes(system.bytes) + " that the system allows (" +
                             system.source + "); large requests can make this node run out of memory");
}

void Heap::look(SteadyTime now) {
  // Near the limit it cannot wait: blocks that are mapped, or in the other arena, come on top of the free ones.
  const bool is_urgent = memory_in_use().own > process_budget().scaled(SIZE_MAX, 4);
  if (now < next_ && !is_urgent) return;
  next_ = now + kEvery;
  const std::size_t idle = resident_idle();
  idle_least_ = std::min(idle_least_, idle);
  // Under a load that needs it again and again it is free for moments only.
  const std::size_t for_long = std::min(idle, std::exchange(idle_before_, idle));
  if ((is_urgent ? idle : for_long) < idle_least_ + kWorthIt) return;
  trim_second_arena();
  ::malloc_trim(0);
  idle_least_ = idle_before_ = resident_idle();
}

}  // namespace rq::app
