#include "replica/pace.h"

#include <algorithm>

namespace rq::replica {
namespace {

constexpr std::chrono::microseconds kHeldMax{2000};
constexpr std::chrono::microseconds kReturn{300};  // from an answer until the same client's next write
constexpr std::size_t kWorth = 4;                  // a quarter as many as are here are worth waiting for
constexpr std::size_t kEnough = 256;               // more make a write hardly cheaper

}  // namespace

void Pace::arrived() {
  if (returning_ > 0) --returning_;
}

void Pace::formed(Index group, std::size_t writes) {
  under_way_.push_back({group, writes});
  unanswered_ += writes;
  held_since_.reset();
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
  if (now - answered_ >= kReturn) returning_ = 0;
  const bool worth_it = waiting < kEnough && (unanswered_ + returning_) * kWorth > waiting;
  if (worth_it && !held_since_) held_since_ = now;
  if (worth_it && now - *held_since_ < kHeldMax) return std::min(*held_since_ + kHeldMax, now + kReturn);
  held_since_.reset();
  return std::nullopt;
}

}  // namespace rq::replica
