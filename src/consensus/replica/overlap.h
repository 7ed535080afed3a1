// Overlap: how many confirmations of reads may be in progress at a time. A plain value.
//
// Between close nodes it is one, because larger batches save more time than a read loses by waiting for the previous
// round. Between distant nodes that wait would double its latency.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>

namespace rq::replica {

class Overlap {
 public:
  void round_took(std::chrono::nanoseconds time) { slow_ = time < kSlow ? 0 : std::min(slow_ + 1, kSlowInARow); }
  [[nodiscard]] std::size_t rounds_max() const { return slow_ == kSlowInARow ? kRoundsMax : 1; }

 private:
  static constexpr std::chrono::milliseconds kSlow{1};
  static constexpr int kSlowInARow = 8;  // a busy CPU delays some rounds, and distance delays all
  static constexpr std::size_t kRoundsMax = 32;

  int slow_ = 0;
};

}  // namespace rq::replica
