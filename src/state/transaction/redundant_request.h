// Requests that look like schema changes, but have no effect, as applications send them at each start. They need not
// wait for transactions with row locks (trial_write.h).
//
// Threads: the view's. Crash behavior: it stores nothing.
#pragma once

#include <optional>

#include "base/result.h"
#include "command/command.pb.h"
#include "executor/private_view.h"

namespace rq::transaction {

// Whether it has only CREATE ... IF NOT EXISTS, DROP ... IF EXISTS, PRAGMA row_locks=ON and transaction control. Pure.
bool may_be_redundant(const pb::Request& request);

// Whether each of those statements does nothing, or fails, with the schema and the settings of this view.
// nullopt: it has other statements.
Result<std::optional<bool>> is_redundant(const pb::Request& request, executor::PrivateView& view);

}  // namespace rq::transaction
