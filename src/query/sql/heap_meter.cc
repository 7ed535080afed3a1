#include "sql/heap_meter.h"

#include <sqlite3.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace rq::sql {
namespace {

constexpr std::size_t kFreeBytes = std::size_t{512} << 10;     // up to here a meter takes no lock
constexpr std::size_t kAllowanceBytes = std::size_t{4} << 20;  // a page cache that fills up, and a small sort
constexpr std::size_t kStepBytes = std::size_t{1} << 20;
constexpr std::size_t kPrepaidCopies =
    3;  // of the 5 in request_cost(); a statement that is not in the log needs no entry

thread_local HeapMeter* current = nullptr;
sqlite3_mem_methods plain;  // SQLite's own allocator

}  // namespace

// SQLite passes only sizes that xRoundup returned, and no null pointers.
struct MeteredHeap {
  static void* allocate(int size) {
    HeapMeter* const meter = current;
    if (meter == nullptr) return plain.xMalloc(size);
    if (!meter->add(static_cast<std::size_t>(size))) return nullptr;
    void* const block = plain.xMalloc(size);
    if (block == nullptr) meter->remove(static_cast<std::size_t>(size));
    return block;
  }

  static void free(void* block) {
    HeapMeter* const meter = current;
    const int size = meter == nullptr ? 0 : plain.xSize(block);
    plain.xFree(block);
    if (meter != nullptr) meter->remove(static_cast<std::size_t>(size));
  }

  // The C library moves large blocks without copying them, so only the difference counts.
  static void* reallocate(void* block, int size) {
    HeapMeter* const meter = current;
    if (meter == nullptr) return plain.xRealloc(block, size);
    const int before = plain.xSize(block);
    const auto more = static_cast<std::size_t>(std::max(size - before, 0));
    if (!meter->add(more)) return nullptr;
    void* const moved = plain.xRealloc(block, size);
    meter->remove(moved == nullptr ? more : static_cast<std::size_t>(std::max(before - size, 0)));
    return moved;
  }
};

void HeapMeter::install() {
  RQ_ASSERT(sqlite3_config(SQLITE_CONFIG_GETMALLOC, &plain) == SQLITE_OK);
  sqlite3_mem_methods metered = plain;
  metered.xMalloc = MeteredHeap::allocate;
  metered.xFree = MeteredHeap::free;
  metered.xRealloc = MeteredHeap::reallocate;
  RQ_ASSERT(sqlite3_config(SQLITE_CONFIG_MALLOC, &metered) == SQLITE_OK);
}

HeapMeter::HeapMeter(const google::protobuf::MessageLite& request, MemoryBudget& budget)
    : request_(&request), budget_(budget), reservation_(budget, MemoryBudget::Use::Work) {
  if (current == nullptr) current = this;
}

HeapMeter::HeapMeter(Arbiter& arbiter, MemoryBudget& budget)
    : arbiter_(&arbiter), budget_(budget), reservation_(budget, MemoryBudget::Use::Writer) {
  if (current == nullptr) current = this;
}

HeapMeter::~HeapMeter() {
  if (current != this) return;
  current = nullptr;
  if (refused_ != 0) (void)budget_.refuse(refused_);
}

std::size_t HeapMeter::to_reserve(std::size_t used) {
  if (used <= kFreeBytes) return 0;
  // A small write is not stopped for the sake of a large one in another database.
  if (arbiter_ != nullptr) return used <= kAllowanceBytes ? 0 : used / kStepBytes * kStepBytes;
  if (!std::exchange(asked_for_allowance_, true)) (void)allowance_.try_resize(kAllowanceBytes);
  const std::size_t free = std::max(kFreeBytes, allowance_.bytes());
  if (used <= free) return 0;
  if (!prepaid_) prepaid_ = kPrepaidCopies * request_->ByteSizeLong();
  const std::size_t charged = used - std::min(used, free + *prepaid_);
  return (charged + kStepBytes - 1) / kStepBytes * kStepBytes;
}

bool HeapMeter::add(std::size_t bytes) {
  const std::size_t needed = to_reserve(used_ + bytes);
  if (needed > reservation_.bytes() && !reservation_.try_resize(needed)) {
    if (arbiter_ == nullptr) refused_ = needed;
    if (arbiter_ == nullptr || !arbiter_->may_exceed_memory()) return false;
    reservation_.force_resize(needed);
  }
  used_ += bytes;
  return true;
}

// Keeps one step, so that a statement that allocates and frees at a boundary does not take the lock each time.
void HeapMeter::remove(std::size_t bytes) {
  used_ -= std::min(used_, bytes);
  const std::size_t kept = to_reserve(used_) + kStepBytes;
  if (reservation_.bytes() > kept) (void)reservation_.try_resize(kept);
}

std::string HeapMeter::refusal() {
  if (current == nullptr || current->refused_ == 0) return {};
  const std::size_t largest = current->budget_.largest();
  if (current->refused_ <= largest)
    return "out of memory: other large requests are using the memory that this statement needs; retry later";
  return "out of memory: the statement needs more than the " + std::to_string(largest >> 20) +
         " MiB that one request may use on this node; make it process less data, or give the node more memory";
}

}  // namespace rq::sql
