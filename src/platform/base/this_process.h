// What this process uses of the machine, and may use.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

namespace rq {

// The lowest memory limit of the control group and of those above it, in bytes; UINT64_MAX: none. `groups`: the text
// of /proc/self/cgroup; `mounted`: where control groups are found, of version 1 or 2. What can't be read counts as no
// limit.
std::uint64_t memory_quota(const std::string& groups, const std::string& mounted);

// The same for CPU time, in cores, rounded up; UINT_MAX: none.
unsigned cpu_quota(const std::string& groups, const std::string& mounted);
// The cores that this process can keep busy, by its affinity and cpu_quota(); at least 1. Determined once.
unsigned usable_cores();
std::chrono::microseconds cpu_time();  // user and system

struct ThreadCounts {
  unsigned net = 1;
  unsigned read = 4;  // of one database
};
// A thread can use some memory outside the budget, so a small memory limit allows few of them.
ThreadCounts thread_counts(unsigned cores, std::uint64_t memory_bytes);

struct Descriptors {
  std::uint64_t open = 0, limit = 0;
};
Descriptors descriptors();

struct MemoryLimit {
  std::uint64_t bytes = 0;
  std::string source;  // for the log
};
// The lowest of physical memory, memory_quota(), RLIMIT_DATA and RLIMIT_AS. The last two also count the untouched part
// of each stack, so the stacks of `threads` are subtracted from them.
MemoryLimit memory_limit(unsigned threads);

struct Memory {
  std::uint64_t address_space = 0;  // bytes, all three
  std::uint64_t resident = 0;
  std::uint64_t own = 0;  // of what is resident: without the program and mapped files
};
Memory memory_in_use();  // all 0: can't be read

}  // namespace rq
