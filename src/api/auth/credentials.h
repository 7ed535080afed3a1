// CredentialStore: the users of a credentials file (docs/reference/files.md#users). Immutable after parsing;
// thread-safe.
//
// The file is a JSON array of {"username","password","perms"}, read as Go's decoder reads it (keys in any case, the
// last of equal ones counts). Unlike in rqlite v10 an absent key is never inherited from the entry before.
// "password_hash" (bcrypt or yescrypt, as crypt(3) writes it) takes the place of "password" when passwords are
// compared; "password" in addition to it is only what -join-as sends. "secondary_password" and
// "secondary_password_hash" give the user a second valid password in the same way, for the time of a rotation. They
// are separate keys because earlier releases ignore unknown keys, but refuse a file with an array in "password".
//
// A mistake in an entry can only take access away. An entry whose name or password is in doubt is skipped with a
// warning. The rest of the file still applies, so that one bad entry neither stops a node nor delays a revocation.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "auth/access.h"
#include "auth/permissions.h"
#include "base/database_name.h"
#include "base/result.h"

namespace rq::auth {

struct Password {
  std::string text;
  std::string hash;  // if not empty, it is compared instead of `text`
  bool empty() const { return text.empty() && hash.empty(); }
  bool matches(const std::string& given) const;  // slow if there is a hash
  bool operator==(const Password&) const = default;
};

struct User {
  std::string name;
  std::vector<Password> passwords;  // the primary one, then the secondary one if there is one; none: only tokens
  Permissions permissions;
  std::string database;  // where its requests go that name none; empty: `main`
  std::vector<Token> tokens;
  bool replicated = false;  // the cluster has an Account of this name
  std::int64_t time_limit_ms = 0;  // as in Account
  bool may(std::string_view permission, std::string_view in = kMainDatabase) const {
    return grants(permissions, permission, in);
  }
};

class CredentialStore {
 public:
  // `file`: UTF-8 or UTF-16. Errors: Errc::BadRequest with the text of Go's decoder, then line and column.
  static Result<CredentialStore> parse(std::string_view file);
  // These users, overridden by those of the cluster. Tokens that have expired by `now_ms` are left out.
  CredentialStore with(const Access& access, std::int64_t now_ms) const;

  const User* find(std::string_view name) const;       // null: no such user
  const User* everybody() const { return find("*"); }  // whose permissions need no credentials
  const std::map<std::string, User, std::less<>>& users() const { return users_; }
  bool has_default_databases() const { return has_default_databases_; }  // User::database
  // Probable mistakes, each as "line 3: ...". They contain no passwords.
  const std::vector<std::string>& warnings() const { return warnings_; }

 private:
  bool has_default_databases_ = false;
  std::vector<std::string> warnings_;
  std::map<std::string, User, std::less<>> users_;
};

// The time tells nothing of where they differ.
bool equal_in_constant_time(std::string_view given, std::string_view wanted);
// Slow on purpose: tens of milliseconds and more.
bool matches_hash(const std::string& password, const std::string& hash);

}  // namespace rq::auth
