// A copy of a registered VFS, as the start of one that replaces some of its methods. Threads: any.
#pragma once

#include <sqlite3.h>

namespace rq::sql {

inline constexpr sqlite3_int64 kJulianEpochMs = 210866760000000;  // 1970-01-01, as xCurrentTimeInt64 counts

// The struct contains the link of SQLite's list of VFSes, which changes whenever a database opens or closes.
inline sqlite3_vfs copy_of(const sqlite3_vfs& registered) {
  sqlite3_mutex* const list = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_MAIN);
  sqlite3_mutex_enter(list);
  sqlite3_vfs copy = registered;
  sqlite3_mutex_leave(list);
  copy.pNext = nullptr;
  return copy;
}

}  // namespace rq::sql
