// WorkloadFiles: the stored activity record of one database, in one file for each hour (docs/formats/activity.md).
//
// Nothing here fails. What cannot be written waits in memory, and a corrupt file counts as empty; read() reports both.
// Threads: one at a time. Crash behavior: files are replaced but never synced, so a power failure can lose an hour.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "activity/console.pb.h"
#include "io/disk.h"

namespace rq::activity {

class WorkloadFiles {
 public:
  static constexpr std::int64_t kHours = 168;
  static constexpr std::uint64_t kTotalBytes = 16U << 20;  // of the earlier hours
  static constexpr std::uint64_t kHourBytes = 4U << 20;    // before compression
  static constexpr std::uint64_t kFreeBytes = 128U << 20;  // the last space of a disk is for the data
  static constexpr std::size_t kUnsavedMax = 120;

  WorkloadFiles(io::Disk& disk, const std::string& data_dir)
      : disk_(disk), data_dir_(data_dir), dir_(data_dir + "/activity") {}

  void add(const pb::Workload& workload);                            // to that of the same node and minute
  void read(const pb::Period& period, pb::LookResponse& out) const;  // sets `recorded` and `record_warning`

  void mark_alive(std::int64_t now_ms);  // the last time at which the node is known to have run
  [[nodiscard]] std::optional<std::int64_t> last_mark() const;
  void add_downtime(const std::string& node, std::int64_t alive_ms, std::int64_t now_ms);  // as an outage

 private:
  using Hours = std::deque<std::int64_t>;
  [[nodiscard]] std::string path_of(std::int64_t hour) const { return dir_ + "/" + std::to_string(hour); }
  [[nodiscard]] Result<Hours> hours() const;  // the newest first
  [[nodiscard]] Result<pb::WorkloadHour> load(std::int64_t hour) const;
  Result<> save(const pb::Workload& workload);
  Result<> replace(std::int64_t hour, const std::string& plain);
  void prune(std::int64_t current_hour);

  io::Disk& disk_;  // outlives this
  const std::string data_dir_, dir_;
  std::deque<pb::Workload> unsaved_;
};

}  // namespace rq::activity
