#include "auth/revocation.h"

#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "auth/sessions.h"

namespace rq::auth {
namespace {

class Access {
 public:
  Access(Authority& authority, std::string username, std::string password, std::function<bool(const Caller&)> permitted)
      : authority_(authority), username_(std::move(username)), password_(std::move(password)),
        is_session_(is_session(password_)), permitted_(std::move(permitted)) {}

  bool revoked() {
    const std::lock_guard lock(mutex_);
    if (revoked_) return true;
    const Caller anybody = authority_.anybody();
    // A password's permissions change only with the file. A session also ends by logout and by expiry.
    if (!is_session_ && checked_ && checked_->knows_the_same_users(anybody)) return false;
    checked_ = authority_.identify(username_, password_).value_or(anybody);
    revoked_ = !permitted_(*checked_);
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
  auto access = std::make_shared<Access>(authority, std::move(username), std::move(password), std::move(permitted));
  return [access = std::move(access)] { return access->revoked(); };
}

}  // namespace rq::auth
