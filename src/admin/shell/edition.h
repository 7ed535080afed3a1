// The requests that .edition and .app share. Used by one thread.
//
// `path` is "d/NAME/", or empty for the user's default database. Errors: those of Client::send; Errc::Busy if another
// attempt can succeed, as after a failover; Errc::Unreachable for 401; Errc::BadRequest or Errc::Sql for a refusal.
#pragma once

#include <string>

#include "base/result.h"
#include "shell/client.h"
#include "shell/json.h"

namespace rq::shell {

// The body of a response that reports success, also for each of its statements.
Result<Json> successful_body(const Result<web::Response>& response);

// The rows of a linearizable query, as an array of arrays.
Result<Json> query_rows(Client& client, const std::string& path, const std::string& sql);
Result<int> read_pragma(Client& client, const std::string& path, const std::string& name);  // 0 if it has no row

// Fails unless the cluster of that database can change editions. A user who may not ask passes.
Result<> require_editions(Client& client, const std::string& path);
// Succeeds only if the server confirms the edition. It is safe to repeat.
Result<> set_edition(Client& client, const std::string& path, int edition);

}  // namespace rq::shell
