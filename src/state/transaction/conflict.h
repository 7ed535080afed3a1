// The errors of a transaction that cannot be committed as its client saw it. Pure.
#pragma once

#include <chrono>
#include <string_view>

#include "base/error.h"

namespace rq::transaction {

// All have the code Errc::TransactionConflict and advise a retry that cannot conflict.
Error conflict_at(std::string_view sql);  // the response of this statement would be different now
Error schema_conflict();
Error validation_timeout(std::chrono::nanoseconds limit);

// It shows no values, because the other statement may be another user's.
inline constexpr std::size_t kDeadlockSqlBytes = 4096;  // it needs no more of a statement
Error deadlock(std::string_view sql, std::string_view other_sql);
Error leader_changed();

// Of table locks. These also have the code Errc::TransactionConflict.
Error changed_after_giving_way();
Error table_timeout(std::chrono::nanoseconds limit);
Error displaced(std::size_t writes_max);

}  // namespace rq::transaction
