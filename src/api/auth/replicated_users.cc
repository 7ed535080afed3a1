#include "auth/replicated_users.h"

#include "base/log.h"

namespace rq::auth {

void ReplicatedUsers::follow(std::uint64_t number, std::string_view encoded) {
  std::unique_lock lock(mutex_);
  if (number > version_.number && number >= unreadable_) {
    if (Result<Access> access = decode_access(encoded)) {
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

bool ReplicatedUsers::may_lack(std::string_view password) const {
  return freshness() != Freshness::Current && version_of_token(password) > current().number;
}

}  // namespace rq::auth
