#include "base/this_process.h"

#include <dirent.h>
#include <pthread.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <fstream>
#include <iterator>
#include <sstream>
#include <vector>

namespace rq {
namespace {

// Version 2 throttles a group above memory.high and kills it above memory.max; both files hold "max" for no limit.
// Version 1 reports in memory.stat the limit that results from all groups above, even those a container cannot see.
std::uint64_t memory_of_folder(const std::string& folder) {
  std::uint64_t least = UINT64_MAX, bytes = 0;
  for (const char* name : {"/memory.max", "/memory.high", "/memory.limit_in_bytes"})
    if (std::ifstream(folder + name) >> bytes) least = std::min(least, bytes);
  std::ifstream statistics(folder + "/memory.stat");
  for (std::string name; statistics >> name >> bytes;)
    if (name == "hierarchical_memory_limit") least = std::min(least, bytes);
  return least;
}

// Each group is bound by those above it, too. A container may see its own group as the top one, under another path.
std::vector<std::string> folders_of(const std::string& controller, const std::string& groups,
                                    const std::string& mounted) {
  std::vector<std::string> folders;
  std::istringstream lines(groups);
  for (std::string line; std::getline(lines, line);) {  // "4:cpu,cpuacct:/a/b", "0::/a/b"
    const std::size_t names = line.find(':') + 1;
    const std::size_t path = line.find(':', names);
    if (names == 0 || path == std::string::npos) continue;
    const std::string controllers = "," + line.substr(names, path - names) + ",";
    if (controllers != ",," && controllers.find("," + controller + ",") == std::string::npos) continue;
    const std::string top = mounted + (controllers == ",," ? "" : "/" + controller);
    std::string group = line.substr(path + 1);
    while (true) {
      folders.push_back(top + group);
      const std::size_t slash = group.find_last_of('/');
      if (slash == std::string::npos) break;
      group.resize(slash);
    }
  }
  return folders;
}

// Version 2 has "QUOTA PERIOD", or "max PERIOD" for no limit. Version 1 has two files, and -1 for no limit.
unsigned cores_of_folder(const std::string& folder) {
  std::int64_t quota = 0, period = 0;
  if (!(std::ifstream(folder + "/cpu.max") >> quota >> period)) {
    std::ifstream(folder + "/cpu.cfs_quota_us") >> quota;
    std::ifstream(folder + "/cpu.cfs_period_us") >> period;
  }
  if (quota <= 0 || period <= 0) return UINT_MAX;
  return static_cast<unsigned>(std::min<std::int64_t>((quota - 1) / period + 1, UINT_MAX));
}

std::string own_groups() {
  std::ifstream file("/proc/self/cgroup");
  return {std::istreambuf_iterator<char>(file), {}};
}

std::uint64_t stack_bytes() {  // of a new thread
  pthread_attr_t attributes;
  std::size_t bytes = 0;
  if (::pthread_getattr_default_np(&attributes) != 0) return 0;
  ::pthread_attr_getstacksize(&attributes, &bytes);
  ::pthread_attr_destroy(&attributes);
  return bytes;
}

}  // namespace

std::uint64_t memory_quota(const std::string& groups, const std::string& mounted) {
  std::uint64_t least = UINT64_MAX;
  for (const std::string& folder : folders_of("memory", groups, mounted))
    least = std::min(least, memory_of_folder(folder));
  return least;
}

unsigned cpu_quota(const std::string& groups, const std::string& mounted) {
  unsigned least = UINT_MAX;
  for (const std::string& folder : folders_of("cpu", groups, mounted)) least = std::min(least, cores_of_folder(folder));
  return least;
}

unsigned usable_cores() {
  static const unsigned kCores = [] {
    cpu_set_t allowed;
    const bool known = ::sched_getaffinity(0, sizeof allowed, &allowed) == 0;
    const auto cores = static_cast<unsigned>(known ? CPU_COUNT(&allowed) : ::get_nprocs());
    return std::max(1U, std::min(cores, cpu_quota(own_groups(), "/sys/fs/cgroup")));
  }();
  return kCores;
}

ThreadCounts thread_counts(unsigned cores, std::uint64_t memory_bytes) {
  constexpr std::uint64_t kPerNetThread = 128U << 20, kPerReadThread = 32U << 20;
  const auto within = [memory_bytes](unsigned wanted, std::uint64_t each, unsigned least) {
    return std::max(least, static_cast<unsigned>(std::min<std::uint64_t>(wanted, memory_bytes / each)));
  };
  return {.net = within(cores / 2, kPerNetThread, 1), .read = within(2 * cores, kPerReadThread, 4)};
}

std::chrono::microseconds cpu_time() {
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  return std::chrono::seconds(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
         std::chrono::microseconds(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
}

Descriptors descriptors() {
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  // Linux 6.2 and later have the count as the size of the directory.
  if (struct stat status{}; ::stat("/proc/self/fd", &status) == 0 && status.st_size > 0)
    return {static_cast<std::uint64_t>(status.st_size), limit.rlim_cur};
  DIR* const dir = ::opendir("/proc/self/fd");
  if (dir == nullptr) return {errno == EMFILE ? limit.rlim_cur : 0, limit.rlim_cur};
  std::uint64_t entries = 0;
  while (::readdir(dir) != nullptr) ++entries;
  ::closedir(dir);
  return {entries - std::min<std::uint64_t>(entries, 3), limit.rlim_cur};  // without ".", ".." and `dir`
}

MemoryLimit memory_limit(unsigned threads) {
  const auto page = static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
  MemoryLimit least{static_cast<std::uint64_t>(::sysconf(_SC_PHYS_PAGES)) * page, "physical memory"};
  if (const std::uint64_t quota = memory_quota(own_groups(), "/sys/fs/cgroup"); quota < least.bytes)
    least = {quota, "cgroup"};
  const auto lower_to = [&least](auto resource, std::uint64_t overhead, const char* source) {
    rlimit limit{};
    if (::getrlimit(resource, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return;
    const std::uint64_t usable = limit.rlim_cur - std::min<std::uint64_t>(overhead, limit.rlim_cur / 4 * 3);
    if (usable < least.bytes) least = {usable, source};
  };
  const std::uint64_t stacks = threads * stack_bytes();
  constexpr std::uint64_t kArenaBytes = 128u << 20;  // the address space that malloc maps for a second arena
  lower_to(RLIMIT_DATA, stacks, "RLIMIT_DATA minus thread stacks");
  lower_to(RLIMIT_AS, stacks + kArenaBytes + memory_in_use().address_space, "RLIMIT_AS minus thread stacks and code");
  return least;
}

Memory memory_in_use() {
  std::uint64_t all = 0, resident = 0, shared = 0;
  if (!(std::ifstream("/proc/self/statm") >> all >> resident >> shared)) return {};
  const auto page = static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
  return {all * page, resident * page, (resident - std::min(resident, shared)) * page};
}

}  // namespace rq
