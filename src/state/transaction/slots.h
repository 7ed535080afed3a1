// Slots: the -tx-max-open places for transactions, each of which may keep a snapshot. Waiters get them in order,
// within the fair share of their user.
//
// Threads: any. Callbacks run outside of the lock, on the thread that frees a slot, and must not block.
#pragma once

#include <algorithm>
#include <cstddef>
#include <deque>
#include <functional>
#include <mutex>
#include <string>
#include <unordered_map>
#include <utility>

#include "sql/fair_shares.h"

namespace rq::transaction {

class Slots {
 public:
  using Owner = const void*;
  explicit Slots(std::size_t count, bool is_strict = false) : shares_(count, is_strict) {}

  // True also if the owner has one. Otherwise `wake`, unless it is null, is called once: when the owner has got one, or
  // has released its place in the queue.
  bool take(Owner owner, const std::string& user, std::function<void()> wake = nullptr) {
    const std::lock_guard lock(mutex_);
    if (shares_.admits(user)) assign(owner, user);
    if (owners_.contains(owner)) return true;
    if (wake) waiting_.push_back({owner, user, std::move(wake)});
    return false;
  }

  void release(Owner owner) {
    std::unique_lock lock(mutex_);
    const auto freed = owners_.extract(owner);
    if (freed) shares_.remove(freed.mapped());
    const auto woken = std::ranges::find_if(
        waiting_, [&](const Waiter& one) { return freed ? shares_.admits(one.user) : one.owner == owner; });
    if (woken == waiting_.end()) return;
    if (freed) assign(woken->owner, woken->user);
    const std::function<void()> wake = std::move(woken->wake);
    waiting_.erase(woken);
    lock.unlock();
    wake();
  }

  // The transactions that have a slot or wait for one.
  std::size_t demand() {
    const std::lock_guard lock(mutex_);
    return owners_.size() + waiting_.size();
  }

 private:
  struct Waiter {
    Owner owner;
    std::string user;
    std::function<void()> wake;
  };
  void assign(Owner owner, const std::string& user) {
    if (owners_.try_emplace(owner, user).second) shares_.add(user);
  }

  std::mutex mutex_;  // guards the rest
  sql::FairShares shares_;
  std::unordered_map<Owner, std::string> owners_;  // with their users
  std::deque<Waiter> waiting_;                     // empty while a slot is free
};

}  // namespace rq::transaction
