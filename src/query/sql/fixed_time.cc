#include "sql/fixed_time.h"

#include "base/assert.h"
#include "sql/vfs_copy.h"

namespace rq::sql {
namespace {

thread_local FixedTime* fixed_here = nullptr;

}  // namespace

FixedTime::FixedTime(std::int64_t unix_ms) : unix_ms_(unix_ms) {
  RQ_ASSERT(fixed_here == nullptr);
  fixed_here = this;
}

FixedTime::~FixedTime() { fixed_here = nullptr; }

const char* FixedTime::vfs_name() {
  static sqlite3_vfs* const base = sqlite3_vfs_find(nullptr);
  static sqlite3_vfs vfs = copy_of(*base);
  static const int registered = [] {
    vfs.zName = "rq-reader";
    vfs.xCurrentTimeInt64 = [](sqlite3_vfs*, sqlite3_int64* julian_ms) {
      if (fixed_here == nullptr) return base->xCurrentTimeInt64(base, julian_ms);
      fixed_here->used_ = true;
      *julian_ms = kJulianEpochMs + fixed_here->unix_ms_;
      return SQLITE_OK;
    };
    return sqlite3_vfs_register(&vfs, 0);
  }();
  RQ_ASSERT(registered == SQLITE_OK);
  return vfs.zName;
}

}  // namespace rq::sql
