#include "store/scrubber.h"

#include <atomic>

#include "base/contain.h"
#include "base/log.h"
#include "executor/image_digest.h"

namespace rq::store {
namespace {
constexpr std::size_t kPieceBytes = 1u << 20;
std::atomic<int> scrubs_running{0};  // in this process
}  // namespace

void Scrubber::start() {
  const std::lock_guard lock(mutex_);
  started_ = true;
}

void Scrubber::stop() {
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;
  }
  changed_.notify_all();
  worker_.stop();
}

void Scrubber::begin(Index index) {
  {
    const std::lock_guard lock(mutex_);
    if (busy_ || stop_ || !started_) return;
  }
  Result<raft::MachineSnapshot> held = machine_.snapshot();
  if (!held) log::warn("scrub", "cannot pin the database for a consistency check: " + held.error().text());
  const std::lock_guard lock(mutex_);
  if (!held) {
    state_ = {.index = index, .error = held.error().text(), .begun = clock_.wall()};
    return;
  }
  state_ = {.index = index, .total = held->bytes, .begun = clock_.wall()};
  busy_ = worker_.post([this, snapshot = *held] { run(snapshot); });
  if (!busy_) machine_.release(held->id);
}

void Scrubber::forget() {
  const std::lock_guard lock(mutex_);
  state_ = {.begun = state_.begun};
}

Scrubber::State Scrubber::newest() const {
  const std::lock_guard lock(mutex_);
  State state = state_;
  // The leader takes a hash to mean that begin() works again, which it does only after the snapshot is released.
  if (busy_) state.value = state.exact = 0;
  return state;
}

bool Scrubber::busy() const {
  const std::lock_guard lock(mutex_);
  return busy_;
}

bool Scrubber::pause_until(SteadyTime time) {
  std::unique_lock lock(mutex_);
  while (!stop_ && clock_.now() < time) changed_.wait_for(lock, time - clock_.now());
  return !stop_;
}

void Scrubber::run(const raft::MachineSnapshot& snapshot) {
  ++scrubs_running;
  (void)contained("scrub", [&] { scrub(snapshot); });
  --scrubs_running;
  machine_.release(snapshot.id);
  const std::lock_guard lock(mutex_);
  busy_ = false;
}

void Scrubber::scrub(const raft::MachineSnapshot& snapshot) {
  executor::ImageDigest digest(machine_, snapshot);
  SteadyTime due = clock_.now();
  for (;;) {
    const std::uint64_t before = digest.done();
    const Result<bool> done = digest.step(kPieceBytes);
    const double seconds = static_cast<double>(digest.done() - before) / static_cast<double>(bytes_per_second_);
    due += std::chrono::nanoseconds(static_cast<std::int64_t>(seconds * scrubs_running * 1e9));
    {
      const std::lock_guard lock(mutex_);
      if (state_.index != snapshot.index) return;  // forgotten
      state_.done = digest.done();
      if (!done) state_.error = done.error().text();
      if (done && *done) state_.value = digest.value(), state_.exact = digest.exact_value();
    }
    if (!done)
      return log::warn("scrub", "the consistency check did not complete, index=" +
                                    std::to_string(snapshot.index.value) + ": " + done.error().text());
    if (*done) return;
    if (!pause_until(due)) return;
  }
}

}  // namespace rq::store
