#include "replica/pace.h"

#include <algorithm>
#include <utility>

namespace rq::replica {
namespace {

constexpr std::chrono::microseconds kHeldMax{2000};
constexpr std::chrono::microseconds kReturn{300};  // from an answer until the same client's next write
constexpr std::size_t kWorth = 4;                  // a quarter as many as are here are worth waiting for
constexpr std::size_t kEnough = 256;               // more make a write hardly cheaper

constexpr std::chrono::seconds kPeriod{30};
constexpr int kNormalSpread = 2;  // a commit may take so many times as long as the shortest without any overload
constexpr int kWaitPerDelay = 4;
constexpr std::chrono::milliseconds kExtraWaitMax{20};

}  // namespace

void Pace::arrived() {
  if (returning_ > 0) --returning_;
}

void Pace::formed(Index group, std::size_t writes) {
  under_way_.push_back({group, writes});
  unanswered_ += writes;
  held_since_.reset();
}

void Pace::committed(std::chrono::nanoseconds took, SteadyTime now) {
  if (now - period_begun_ >= kPeriod) {
    shortest_before_ = std::exchange(shortest_, took);
    period_begun_ = now;
  }
  shortest_ = std::min(shortest_, took);
  recent_.at(commits_++ % recent_.size()) = took;
}

std::chrono::nanoseconds Pace::extra_wait() const {
  auto sorted = recent_;
  std::ranges::sort(sorted);
  const std::chrono::nanoseconds median = sorted[sorted.size() / 2];
  const std::chrono::nanoseconds delay = median - kNormalSpread * std::min(shortest_, shortest_before_);
  return std::clamp<std::chrono::nanoseconds>(kWaitPerDelay * delay, {}, kExtraWaitMax);
}

void Pace::applied(Index index, SteadyTime now) {
  for (; !under_way_.empty() && under_way_.front().index <= index; under_way_.pop_front()) {
    unanswered_ -= under_way_.front().writes;
    returning_ += under_way_.front().writes;
    answered_ = now;
  }
}

void Pace::forget() { *this = {}; }

std::optional<SteadyTime> Pace::hold_back(std::size_t waiting, SteadyTime now) {
  const std::chrono::nanoseconds extra = extra_wait();
  const std::chrono::nanoseconds return_time = kReturn + extra, held_max = kHeldMax + extra;
  if (now - answered_ >= return_time) returning_ = 0;
  const bool worth_it = waiting < kEnough && (unanswered_ + returning_) * kWorth > waiting;
  if (worth_it && !held_since_) held_since_ = now;
  if (worth_it && now - *held_since_ < held_max) return std::min(*held_since_ + held_max, now + return_time);
  held_since_.reset();
  return std::nullopt;
}

}  // namespace rq::replica
