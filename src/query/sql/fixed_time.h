// FixedTime: while it exists, 'now' is the given time for the read connections on this thread.
//
// Threads: it is created and destroyed on one thread, which has at most one.
#pragma once

#include <cstdint>

namespace rq::sql {

class FixedTime {
 public:
  explicit FixedTime(std::int64_t unix_ms);
  ~FixedTime();
  FixedTime(const FixedTime&) = delete;
  FixedTime& operator=(const FixedTime&) = delete;

  [[nodiscard]] bool was_used() const { return used_; }

  // Of the VFS that those connections must use. In all else it is SQLite's default.
  static const char* vfs_name();

 private:
  const std::int64_t unix_ms_;
  bool used_ = false;
};

}  // namespace rq::sql
