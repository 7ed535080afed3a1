// OnceIndex: where to look for a key: the first half of its hash -> numbers, several of which may be equal. Slots lie
// side by side, at most three quarters of them taken: a map of nodes costs a keyed write more than all else about its
// key. The hashes are SHA-256's, so their lowest bits will do. Pure.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

namespace rq::executor {

class OnceIndex {
 public:
  void add(std::uint64_t hash, std::uint64_t number) {
    if (4 * (size_ + 1) > 3 * slots_.size()) grow();
    put({hash, number + 1});
    ++size_;
  }
  // Calls `found` with each number of the hash until one is what it looks for; false: none was.
  template <class Found>
  bool find(std::uint64_t hash, const Found& found) const {
    if (size_ == 0) return false;
    for (std::uint64_t at = place(hash); slots_[at].number != 0; at = place(at + 1))
      if (slots_[at].hash == hash && found(slots_[at].number - 1)) return true;
    return false;
  }
  // Says that find() will be asked for it soon: many at a time wait for the memory together.
  void expect(std::uint64_t hash) const {
    if (size_ != 0) __builtin_prefetch(&slots_[place(hash)]);
  }
  // One such pair, if there is any.
  void remove(std::uint64_t hash, std::uint64_t number) {
    if (size_ == 0) return;
    std::uint64_t at = place(hash);
    while (slots_[at].number != 0 && (slots_[at].hash != hash || slots_[at].number != number + 1)) at = place(at + 1);
    if (slots_[at].number == 0) return;
    // Whatever stands behind it and could stand here moves up: a search ends at the first free slot.
    for (std::uint64_t next = place(at + 1); slots_[next].number != 0; next = place(next + 1)) {
      if (place(next - slots_[next].hash) < place(next - at)) continue;
      slots_[at] = slots_[next];
      at = next;
    }
    slots_[at] = {};
    --size_;
  }
  void clear() {
    if (size_ > 0) slots_.assign(slots_.size() > kKept ? 0 : slots_.size(), {});
    size_ = 0;
  }
  std::size_t size() const { return size_; }

 private:
  struct Slot {
    std::uint64_t hash = 0, number = 0;  // 0: free, else one more
  };
  static constexpr std::size_t kKept = 4096;

  std::uint64_t place(std::uint64_t hash) const { return hash & (slots_.size() - 1); }
  void put(const Slot& slot) {
    std::uint64_t at = place(slot.hash);
    while (slots_[at].number != 0) at = place(at + 1);
    slots_[at] = slot;
  }
  void grow() {
    const std::vector<Slot> before = std::exchange(slots_, std::vector<Slot>(slots_.empty() ? 64 : 2 * slots_.size()));
    for (const Slot& slot : before)
      if (slot.number != 0) put(slot);
  }

  std::vector<Slot> slots_;  // as many as a power of two says
  std::size_t size_ = 0;
};

}  // namespace rq::executor
