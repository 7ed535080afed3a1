// AdmissionQueue: keeps a large proposal out of the Raft log until the voters have reported their free space
// (docs/design/0024-full-disks.md). An entry that a quorum cannot store would block all later ones.
//
// Proposals leave in the order of their arrival, which the gate relies on, so small ones wait behind a large one. The
// large proposals that have arrived during one measurement share the next.
//
// Threads: any. No callback runs under its lock. Crash behavior: it stores nothing.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <utility>
#include <vector>

#include "replica/proposals.h"

namespace rq::store {

// The largest entry for a disk. It may use the reserve, but must then leave room for the next segment.
std::int64_t log_space(std::int64_t room, std::int64_t reserve);

void refuse_for_disk_space(raft::Waiter* waiter);  // it may be null

class AdmissionQueue {
 public:
  static constexpr std::int64_t kLargeBytes = 1 << 20;  // a smaller entry fits into any node's reserve
  static constexpr std::int64_t kUnlimited = INT64_MAX / 4;

  using Measured = std::function<void(std::int64_t bytes)>;
  // Reports how many more bytes the log can take, at most once. It need not look for more than `wanted`.
  using Measure = std::function<void(std::int64_t wanted, Measured done)>;
  struct Log {
    Measure measure;
    std::function<void(replica::Proposal&&)> propose;
    std::function<void(std::vector<replica::Proposal>&&)> propose_batch;
  };

  explicit AdmissionQueue(Log log) : log_(std::move(log)) {}

  // Proposes it, now or later, or fails its waiter with Errc::NoSpace.
  void add(replica::Proposal&& proposal);
  void add_batch(std::vector<replica::Proposal>&& proposals);  // they stay together unless one has to wait
  // From now on everything is proposed without a measurement, also what is waiting.
  void stop();

 private:
  enum class State : std::uint8_t { Idle, Measuring, Releasing };

  [[nodiscard]] bool would_delay(const replica::Proposal& proposal) const;
  void measured(std::int64_t space);
  void release(std::int64_t space);

  const Log log_;
  std::mutex mutex_;  // guards the next three; state_ may be read without it
  std::atomic<State> state_{State::Idle};
  bool stopped_ = false;
  std::vector<replica::Proposal> waiting_;
  std::vector<replica::Proposal> round_;  // of the thread that has entered Releasing
};

}  // namespace rq::store
