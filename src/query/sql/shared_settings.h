// The settings of the cluster, for connections that only read: what a PRAGMA tells and does is the same on all of them.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>
#include <utility>

namespace rq::sql {

struct ConnectionSettings {
  std::string pragmas;               // to be run on a new connection
  bool case_sensitive_like = false;  // not among them: the PRAGMA would make LIKE unfit for indexes
  bool foreign_keys = false;         // is among them, and shown by /status
  bool recursive_triggers = false;   // is among them
  std::int64_t max_page_count = 0xfffffffe;
  std::uint64_t quota = 0;       // in bytes; 0: none
  std::uint32_t extensions = 0;  // the ID of the set that connections load (sql/extensions.h)
  bool row_locks = false;
  std::uint32_t edition = 1;
};

inline constexpr const char* kRowLocksPragma = "row_locks";
inline std::string row_locks_query(bool on) { return on ? "SELECT 1 AS row_locks" : "SELECT 0 AS row_locks"; }

// The lower of `max_page_count` and the pages that fit into `quota` (0: none). At least 1.
inline std::int64_t page_limit(std::int64_t max_page_count, std::uint64_t quota, std::int64_t page_bytes) {
  if (quota == 0 || page_bytes <= 0) return max_page_count;
  return std::clamp<std::int64_t>(static_cast<std::int64_t>(quota) / page_bytes, 1, max_page_count);
}

// Any thread.
class SharedSettings {
 public:
  void set(ConnectionSettings settings) {
    const std::lock_guard lock(mutex_);
    settings_ = std::move(settings);
    version_.fetch_add(1, std::memory_order_release);
  }
  std::uint64_t version() const { return version_.load(std::memory_order_acquire); }
  std::pair<std::uint64_t, ConnectionSettings> get() const {
    const std::lock_guard lock(mutex_);
    return {version(), settings_};
  }

 private:
  mutable std::mutex mutex_;  // guards settings_
  ConnectionSettings settings_;
  std::atomic<std::uint64_t> version_{0};
};

}  // namespace rq::sql
