// What a change does to the users that a cluster keeps (docs/operate/users.md). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "access/access.pb.h"
#include "auth/access.h"
#include "auth/credentials.h"

namespace rq::access {

using pb::access::Change;

inline constexpr std::size_t kBytesMax = std::size_t{1} << 20U;  // encoded; each change replicates the whole value
inline constexpr std::size_t kTokensMax = 32;                    // of one user
inline constexpr std::string_view kFileToken = "file:";  // with a user's name, the ID of its passwords in the file

struct Leader {
  const auth::CredentialStore& file;
  std::string join_as;
  std::int64_t now_ms = 0;
};

// Errc::BadRequest: the change is invalid. NotFound: no such user, token or permission. AlreadyExists: it conflicts
// with the state, because it would lock the administrators or the nodes out, or exceed a limit.
Result<auth::Access> apply(auth::Access access, const Change& change, const Leader& leader);
inline bool creates_token(const Change& change) {
  return change.kind() == Change::CREATE_TOKEN || change.kind() == Change::ADD_USER;
}
bool has_applied(const auth::Access& access, const Change& change);

// For a database that is dropped, so that another of that name inherits nothing. A user who may create it again keeps
// its grants. Returns whether anything has changed.
bool remove_grants(auth::Access& access, std::string_view database);

std::string describe(const Change& change);  // for the log

}  // namespace rq::access
