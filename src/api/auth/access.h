// Access: the users that a cluster keeps, and their tokens (docs/formats/access.md). Plain values and pure functions.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "auth/permissions.h"
#include "base/clock.h"
#include "base/result.h"

namespace rq::auth {

struct Token {
  std::string hash;  // token_hash() of its secret
  std::int64_t created_ms = 0;
  std::int64_t expires_ms = 0;  // 0: never

  [[nodiscard]] std::string id() const { return hash.substr(0, 12); }
  [[nodiscard]] bool expired(std::int64_t now_ms) const { return expires_ms != 0 && now_ms >= expires_ms; }
  bool operator==(const Token&) const = default;
};

// Replaces the user of the same name in a node's file.
struct Account {
  Permissions permissions;
  std::string database;  // as User::database
  std::vector<Token> tokens;
  bool file_passwords = false;     // the passwords that the file has for this name are valid too
  std::int64_t time_limit_ms = 0;  // of its queries; 0: none
  bool operator==(const Account&) const = default;
};

struct Access {
  std::int64_t changed_ms = 0;
  std::map<std::string, Account, std::less<>> accounts;
  std::set<std::string, std::less<>> dropped;  // no file can admit these names
  std::vector<std::uint64_t> recent_changes;   // their IDs, oldest first, so that a retry is recognized
  bool operator==(const Access&) const = default;
};

using TokenUses = std::map<std::string, std::int64_t>;  // by token ID: when it was last accepted, in Unix milliseconds

std::string encode(const Access& access);
// Errc::Corrupt; Errc::Unsupported for the format of a later release.
Result<Access> decode_access(std::string_view json);

// A secret is rqt_VERSION_RANDOM. No version of the users before VERSION has the token.
std::string new_token_secret(std::uint64_t version, Rng& rng);
std::uint64_t version_of_token(std::string_view secret);  // 0: it does not have that form
std::string token_hash(std::string_view secret);          // SHA-256, in hexadecimal

}  // namespace rq::auth
