#include "auth/revocation.h"

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "auth/sessions.h"

namespace rq::auth {
namespace {

// A query that is in progress has already opened its tables.
bool reads_less(const Caller& now, const Caller& before) {
  if (now.may("query") || !now.may(kRead)) return false;
  const std::vector<std::string> kept = now.tables();
  return before.may("query") || std::ranges::any_of(before.tables(), [&kept](const std::string& table) {
           return std::ranges::find(kept, table) == kept.end();
         });
}

class Admission {
 public:
  Admission(Authority& authority, std::string username, std::string password,
            std::function<bool(const Caller&)> permitted)
      : authority_(authority), username_(std::move(username)), password_(std::move(password)),
        is_session_(is_session(password_)), permitted_(std::move(permitted)) {}

  bool revoked() {
    const std::lock_guard lock(mutex_);
    revoked_ = revoked_ || authority_.replicated().freshness() == Freshness::Refused;
    if (revoked_) return true;
    const Caller anybody = authority_.anybody();
    // A password's permissions change only with the users. A session also ends by logout and by expiry.
    if (!is_session_ && checked_ && checked_->knows_the_same_users(anybody)) return false;
    const Caller now = authority_.identify(username_, password_).value_or(anybody);
    revoked_ = !permitted_(now) || (checked_ && reads_less(now, *checked_));
    checked_ = now;
    return revoked_;
  }

 private:
  Authority& authority_;
  const std::string username_, password_;
  const bool is_session_;
  const std::function<bool(const Caller&)> permitted_;
  std::mutex mutex_;  // guards the members below
  std::optional<Caller> checked_;
  bool revoked_ = false;
};

}  // namespace

RevocationCheck revocation_check(Authority& authority, std::string username, std::string password,
                                 std::function<bool(const Caller&)> permitted) {
  auto access = std::make_shared<Admission>(authority, std::move(username), std::move(password), std::move(permitted));
  return [access = std::move(access)] { return access->revoked(); };
}

}  // namespace rq::auth
