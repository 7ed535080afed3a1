// The requests and responses of /access (docs/reference/http.md#access). Pure.
#pragma once

#include <string>
#include <string_view>

#include "access/replicator.h"

namespace rq::access {

struct HttpRequest {
  std::string_view method, path, body;
};
// Without its ID and token hash. Errc::BadRequest, also for an unknown or repeated key; Unsupported for another route.
Result<Change> read_change(const HttpRequest& request, WallTime now);

// `secret`: of the token that the change has created.
std::string outcome_json(const Change& change, const Replicator::Outcome& outcome, std::string_view secret);
// It contains no secrets or hashes.
std::string users_json(const auth::CredentialStore& file, const auth::ReplicatedUsers::Version& version,
                       const auth::TokenUses& uses, const Replicator::Versions& nodes, WallTime now);

}  // namespace rq::access
