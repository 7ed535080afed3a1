#include "auth/replicated_users.h"

#include <algorithm>

#include "base/log.h"

namespace rq::auth {

void ReplicatedUsers::follow(std::uint64_t number, std::string_view encoded) {
  std::unique_lock lock(mutex_);
  if (number > version_.number && number >= unreadable_) {
    if (Result<Access> access = decode_access(encoded)) {
      TokenUses kept;
      for (const auto& [name, account] : access->accounts)
        for (const Token& token : account.tokens) kept[token.id()] = uses_[token.id()];
      uses_ = std::move(kept);
      version_ = {number, std::make_shared<const Access>(*std::move(access))};
      unreadable_ = 0;
    } else if (unreadable_.exchange(number) != number) {
      log::error("auth", "refusing all requests: " + access.error().text());
    }
  }
  lock.unlock();
  changed_();  // also for a known version, which another thread may not have reported yet
}

ReplicatedUsers::Version ReplicatedUsers::current() const {
  const std::lock_guard lock(mutex_);
  return version_;
}

void ReplicatedUsers::note_use(const std::string& token_id, std::int64_t unix_ms) {
  const std::lock_guard lock(mutex_);
  if (const auto known = uses_.find(token_id); known != uses_.end()) known->second = std::max(known->second, unix_ms);
}

TokenUses ReplicatedUsers::uses() const {
  const std::lock_guard lock(mutex_);
  TokenUses known;
  for (const auto& use : uses_)
    if (use.second != 0) known.insert(known.end(), use);
  return known;
}

bool ReplicatedUsers::may_lack(std::string_view password) const {
  return freshness() != Freshness::Current && version_of_token(password) > current().number;
}

}  // namespace rq::auth
