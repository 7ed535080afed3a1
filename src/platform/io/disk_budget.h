// DiskBudget: how the databases of a node share the free space of its disk (docs/design/0024-full-disks.md).
//
// It holds a reserve in a file without a name, so that other programs cannot take it. Only writes that do not make a
// database larger may use it. On a file system that cannot allocate such a file, the reserve is only subtracted.
//
// Threads: any; calls can wait for the file system, except last(). Crash behavior: the system frees the reserve.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "base/clock.h"

namespace rq::io {

class DiskBudget {
 public:
  static constexpr std::int64_t kMargin = 2 << 20;  // never planned for: log segments, the ledger, small files

  struct State {
    std::int64_t capacity = 0, free = 0;  // both 0: unknown
    std::int64_t reserve = 0;
    std::int64_t room = INT64_MAX / 4;  // for databases to grow; negative while the reserve is in use
    [[nodiscard]] bool is_short() const { return room < reserve; }
  };

  DiskBudget(std::string dir, const Clock& clock) : dir_(std::move(dir)), clock_(clock) {}
  ~DiskBudget();
  DiskBudget(const DiskBudget&) = delete;
  DiskBudget& operator=(const DiskBudget&) = delete;

  State maintain();  // measures, and takes the reserve if there is space for it; call it regularly
  State measure();
  [[nodiscard]] State last() const;
  void claim(std::int64_t bytes);      // gives up as much of the reserve as it takes for so many bytes to be free
  void take_back(std::int64_t bytes);  // the caller has just freed them: refills the reserve before others take them

  // The Raft logs. `owner` identifies a database.
  struct Log {
    std::uint64_t bytes = 0;
    bool is_main = false;
    std::uint64_t quota = 0;  // of its database; 0: none
  };
  std::uint64_t log_limit(const void* owner, const Log& log);  // also notes its size
  void forget_log(const void* owner);
  [[nodiscard]] std::uint64_t log_bytes() const;  // of all

 private:
  State measure_locked();
  bool hold(std::int64_t bytes);

  const std::string dir_;
  const Clock& clock_;
  std::mutex file_mutex_;  // guards the three below, and is held during system calls
  int file_ = -1;
  std::int64_t held_ = 0;
  SteadyTime refill_at_;
  mutable std::mutex mutex_;  // guards the two below
  State last_;
  std::map<const void*, std::uint64_t> logs_;
};

// `available`: free, or taken by logs. `databases`: on this node, with `main`.
std::uint64_t log_share(std::uint64_t available, std::size_t databases, const DiskBudget::Log& log);

}  // namespace rq::io
