// Rows that break a foreign key: they may have come while the setting was off, and stay when it is switched on.
#pragma once

#include "base/clock.h"
#include "sql/read_pool.h"

namespace rq::store {

// Names them in the log, the first ones of each table. Takes a read connection for some seconds; the caller doesn't
// wait.
void log_broken_keys(sql::ReadPool& pool, Clock& clock);

}  // namespace rq::store
