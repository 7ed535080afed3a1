// The bodies of the activity routes, made of the responses of all members (docs/reference/http.md#activity). Pure.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "activity/members.h"

namespace rq::activity {

std::string activity_json(const std::vector<Answer>& answers);                   // GET /activity
std::string top_json(const std::vector<Answer>& answers, std::size_t rows_max);  // GET /activity/top
std::string console_json(const std::vector<Answer>& answers);                    // GET /console/api/statements
std::string slow_log_json(const std::vector<Answer>& answers);                   // POST /activity/slow-log
// GET /activity/slow. The indexes name tables and columns that the statements need not mention.
std::string slow_json(const std::vector<Answer>& answers, const pb::Period& period, bool may_read_schema);

// As GET /activity shows it. The ID that a member of an earlier release reports is extended by the time of its start.
std::string id_of(const pb::LookResponse& said, const pb::Running& running);

}  // namespace rq::activity
