// FairShares: divides a limited resource among users, without taking away what a user already holds.
//
// Anybody may take a unit while the total is below the limit, so one user can have all of them. Beyond the limit, a
// user may take a unit while it holds less than an equal share, or none. The total returns to the limit as the others
// finish, and never exceeds kOverdraft times the limit. A strict limit is never exceeded, so it has no shares.
// A plain value: its owner locks.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "base/assert.h"

namespace rq::sql {

class FairShares {
 public:
  static constexpr unsigned kOverdraft = 3;
  explicit FairShares(std::size_t limit, bool is_strict = false) : limit_(limit), is_strict_(is_strict) {}

  [[nodiscard]] bool admits(const std::string& user) const {
    if (total_ < limit_) return true;
    if (is_strict_ || total_ / kOverdraft >= limit_) return false;
    const auto held = held_.find(user);
    return held == held_.end() || held->second < limit_ / held_.size();
  }
  void add(const std::string& user) {
    ++held_[user];
    ++total_;
  }
  void remove(const std::string& user) {
    const auto held = held_.find(user);
    RQ_ASSERT(held != held_.end());
    if (--held->second == 0) held_.erase(held);
    --total_;
  }
  [[nodiscard]] std::size_t total() const { return total_; }
  [[nodiscard]] bool has_others(const std::string& user) const { return held_.size() > held_.count(user); }

 private:
  const std::size_t limit_;
  const bool is_strict_;
  std::size_t total_ = 0;
  std::map<std::string, std::size_t> held_;  // never 0
};

}  // namespace rq::sql
