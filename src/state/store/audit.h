// Logs who changes the schema. The statements can contain data, so only `rqlited history log` shows them.
//
// Threads: any.
#pragma once

#include <cstdint>

#include "base/json_writer.h"
#include "base/log.h"
#include "command/command.pb.h"
#include "sql/statement_facts.h"

namespace rq::store {

// `facts`: sql::examine() of the write, which is about to be proposed.
inline void audit(const pb::Request& request, std::uint32_t facts) {
  if ((facts & sql::kSchema) == 0 || !request.has_author()) return;
  log::info("audit", "requested a schema change, user=" + json_string(request.author().user()) +
                         " token=" + request.author().token_id());
}

}  // namespace rq::store
