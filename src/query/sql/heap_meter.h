// HeapMeter: while one exists, what SQLite allocates on its thread counts against the memory budget.
//
// An allocation that the budget refuses fails, so the statement ends with SQLITE_NOMEM. The first few MiB do not
// compete with large requests, unless too many statements run at once. Use a meter only around statements whose failure
// concerns one client: reads and private views. The writer must use the second constructor only, because its results
// must not depend on the node's memory. Code that classifies a write must have no meter.
//
// Threads: created and destroyed on the same thread. A meter within another one has no effect.
#pragma once

#include <google/protobuf/message_lite.h>

#include <cstddef>
#include <optional>
#include <string>

#include "base/memory_budget.h"

namespace rq::sql {

class HeapMeter {
 public:
  // Routes SQLite's allocations through the meters. Call it once, before any other use of SQLite.
  static void install();

  // `request` must outlive the meter. Its request_cost() already covers SQLite's copies of it, so those are free too.
  explicit HeapMeter(const google::protobuf::MessageLite& request, MemoryBudget& budget = process_budget());
  class Arbiter {
   public:
    // Called inside the allocator, so it must not use SQLite. May block. False: the allocation fails.
    virtual bool may_exceed_memory() = 0;

   protected:
    ~Arbiter() = default;
  };
  // Asks `arbiter` about each allocation that takes the total of all writers above budget.largest().
  explicit HeapMeter(Arbiter& arbiter, MemoryBudget& budget = process_budget());
  ~HeapMeter();
  HeapMeter(const HeapMeter&) = delete;
  HeapMeter& operator=(const HeapMeter&) = delete;

  // The message for SQLITE_NOMEM: why the meter of this thread last refused an allocation. Empty if it has not.
  static std::string refusal();

 private:
  friend struct MeteredHeap;
  bool add(std::size_t bytes);
  void remove(std::size_t bytes);

  std::size_t to_reserve(std::size_t used);

  const google::protobuf::MessageLite* const request_ = nullptr;  // either this or the arbiter
  Arbiter* const arbiter_ = nullptr;
  std::optional<std::size_t> prepaid_;  // computed when it is first needed
  MemoryBudget& budget_;
  MemoryBudget::Reservation reservation_;
  MemoryBudget::Reservation allowance_{budget_, MemoryBudget::Use::Allowance};
  bool asked_for_allowance_ = false;
  std::size_t used_ = 0;     // allocated minus freed, but not below 0
  std::size_t refused_ = 0;  // the size that the reservation could not grow to
};

}  // namespace rq::sql
