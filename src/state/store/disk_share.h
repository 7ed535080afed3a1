// DiskShare: one database's view of the node's io::DiskBudget, with what it knows of the other voters' disks.
//
// Threads: any.
#pragma once

#include <atomic>
#include <cstdint>

#include "executor/space.h"
#include "io/disk_budget.h"

namespace rq::store {

class DiskShare final : public executor::Space {
 public:
  explicit DiskShare(io::DiskBudget& budget) : budget_(budget) {}
  ~DiskShare() override { budget_.forget_log(this); }
  DiskShare(const DiskShare&) = delete;
  DiskShare& operator=(const DiskShare&) = delete;

  executor::Room room() override {
    constexpr std::int64_t kPlenty = std::int64_t{4} << 30;  // more than a disk takes between two calls of maintain()
    const io::DiskBudget::State last = budget_.last();
    return room_in(last.room > kPlenty ? last : budget_.measure());
  }
  [[nodiscard]] executor::Room last_room() const { return room_in(budget_.last()); }  // never waits
  void claim(std::int64_t bytes) override { budget_.claim(bytes); }
  void freed(std::int64_t bytes) override { budget_.take_back(bytes); }

  // A quorum's room minus this node's. All members store the same writes, so this changes more slowly than either.
  void set_quorum_advantage(std::int64_t bytes) { advantage_ = bytes; }
  [[nodiscard]] io::DiskBudget& budget() const { return budget_; }

 private:
  [[nodiscard]] executor::Room room_in(const io::DiskBudget::State& state) const {
    return {.here = state.room,
            .quorum = state.room + advantage_,
            .reserve = state.reserve,
            .copies_on_write = state.copies_on_write};
  }

  io::DiskBudget& budget_;
  std::atomic<std::int64_t> advantage_{0};
};

}  // namespace rq::store
