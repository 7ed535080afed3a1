// Authority: says who a caller is and what it may do, by a credentials file and the users that the cluster keeps
// (replicated_users.h). The file is loaded again when it changes (within a second) or when reload() is called.
//
// identify() answers at once where passwords are compared as they are, or where a hash was checked before with the same
// password (a keyed digest is remembered, until the hash leaves the file). A hash that has to be computed takes long:
// that is done on the thread `auth`, one at a time, equal questions once. Wrong passwords are remembered too, up to a
// bound. Threads: all functions from any. `done` is called once: at once, or on the thread `auth`; never with a lock
// held. stop() answers what waits with Errc::Busy, and may be called twice.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "auth/credentials.h"
#include "auth/replicated_users.h"
#include "base/result.h"

namespace rq::auth {

// What one caller may do. Remains as it is when the file is loaded again.
class Caller {
 public:
  Caller(std::shared_ptr<const CredentialStore> store, const User* user, const Token* token = nullptr)
      : store_(std::move(store)), user_(user), token_(token) {}
  std::string_view name() const { return user_ == nullptr ? std::string_view() : user_->name; }  // empty: anonymous
  std::string token_id() const { return token_ == nullptr ? std::string() : token_->id(); }      // empty: a password
  // In the database of the authority, as granted_tables(). They limit a caller who lacks `query`.
  std::vector<std::string> tables() const;
  // In the database of the authority that identified the caller.
  bool may(std::string_view permission) const { return may(permission, database_); }
  bool may(std::string_view permission, std::string_view database) const {
    const User* everybody = store_->everybody();
    return (everybody != nullptr && everybody->may(permission, database)) ||
           (user_ != nullptr && user_->may(permission, database));
  }
  // With `status` that names no database, a caller may know the names, sizes and counters of all of them.
  bool sees_cluster() const {
    const auto sees = [](const User* user) {
      return user != nullptr && (user->permissions.contains("status") || user->permissions.contains("all"));
    };
    return sees(store_->everybody()) || sees(user_);
  }
  Caller in(std::string database) && {
    database_ = std::move(database);
    return std::move(*this);
  }
  const CredentialStore& users() const { return *store_; }
  // Whether both are of the same state of the file.
  bool knows_the_same_users(const Caller& other) const { return store_ == other.store_; }

 private:
  std::shared_ptr<const CredentialStore> store_;
  const User* user_;  // null: nobody that the file knows
  const Token* token_;
  std::string database_{kMainDatabase};
};

class Authority {
 public:
  // Errors: Errc::Io, BadRequest with a text for the operator.
  static Result<std::unique_ptr<Authority>> open(const std::string& path);
  virtual ~Authority() = default;

  // Somebody without credentials.
  virtual Caller anybody() const = 0;
  // nullopt: it takes the other function. Empty username: no credentials.
  virtual std::optional<Caller> identify(std::string_view username, std::string_view password) = 0;
  // Errc::Busy: too many are waiting, or ReplicatedUsers::may_lack().
  virtual void identify(const std::string& username, const std::string& password,
                        std::function<void(Result<Caller>)> done) = 0;
  // What -join-as sends: the primary password. Empty when the user is unknown or has only a hash of it.
  virtual std::string password_of(std::string_view username) const = 0;

  virtual ReplicatedUsers& replicated() = 0;
  virtual std::shared_ptr<const CredentialStore> file() const = 0;  // without the cluster's users
  // False: since the process started, every caller with kRead has also had `query`.
  virtual bool has_had_table_grants() const = 0;

  // Loads the file now. False: it is wrong (logged), what was loaded before stays.
  virtual bool reload() = 0;
  // Loads it if it was changed since it was looked at last; the thread `auth` does so every second.
  virtual void reload_if_changed() = 0;
  virtual void stop() = 0;
};

}  // namespace rq::auth
