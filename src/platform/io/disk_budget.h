// DiskBudget: how the databases of a node share the free space of its disk (docs/design/0024-full-disks.md).
//
// It holds a reserve in a file, so that other programs cannot take it, even while the node is stopped. Only writes that
// do not make a database larger may use it, and its last MiB is only for opening databases and for mapped pages. If the
// file cannot be allocated, the reserve is only subtracted.
//
// Threads: any; calls can wait for the file system, except last(). Crash behavior: the reserve stays.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "base/clock.h"
#include "io/reserve_file.h"

namespace rq::io {

class DiskBudget {
 public:
  static constexpr std::int64_t kMargin = 2 << 20;  // never planned for: log segments, the ledger, small files

  struct State {
    std::int64_t capacity = 0, free = 0;  // both 0: unknown
    std::int64_t reserve = 0;
    std::int64_t room = INT64_MAX / 4;  // for databases to grow; negative while the reserve is in use
    bool copies_on_write = false;
    [[nodiscard]] bool is_short() const { return room < reserve; }
  };

  // Frees so many bytes to open existing data, if necessary with all of the reserve. What is left of them is taken back
  // when the last loan ends. The process must hold the lock of the directory.
  class Loan {
   public:
    explicit Loan(DiskBudget& budget, std::int64_t bytes = kMargin / 2);
    ~Loan();
    Loan(const Loan&) = delete;
    Loan& operator=(const Loan&) = delete;

   private:
    DiskBudget& budget_;
  };

  DiskBudget(std::string dir, const Clock& clock) : dir_(std::move(dir)), clock_(clock) {}

  State maintain();  // measures, and takes the reserve if there is space for it; call it regularly
  State measure();
  [[nodiscard]] State last() const;
  void claim(std::int64_t bytes);      // gives up as much of the reserve as it takes for so many bytes to be free
  void take_back(std::int64_t bytes);  // the caller has just freed them: refills the reserve before others take them
  // After a failure for lack of space, whatever the file system reports as free. False: the reserve cannot help.
  bool release_for_file(int fd, std::int64_t bytes);
  bool release_for_mapping(std::int64_t bytes);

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
  bool release(std::int64_t bytes, std::int64_t kept_min);
  void refill(std::int64_t bytes);

  const std::string dir_;
  const Clock& clock_;
  std::mutex file_mutex_;  // guards the four below, and is held during system calls
  ReserveFile file_{dir_};
  int loans_ = 0;
  std::int64_t lent_ = 0;
  SteadyTime refill_at_;
  mutable std::mutex mutex_;  // guards the two below
  State last_;
  std::map<const void*, std::uint64_t> logs_;
};

// `available`: free, or taken by logs. `databases`: on this node, with `main`.
std::uint64_t log_share(std::uint64_t available, std::size_t databases, const DiskBudget::Log& log);

}  // namespace rq::io
