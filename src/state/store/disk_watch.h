// What a node finds out about a disk that failed (docs/design/0012-failed-disk.md): DiskWatch, when it is to begin
// anew; lost_part(), whether a read error has passed.
//
// After a failed sync nothing goes on in this process: the next start trusts what is proven and writes the rest again.
// It is worth a try as soon as the disk takes 64 KiB. Pauses grow, and disks that fail again and again don't make the
// node begin all the time. Threads: one for each object. All of it waits for the disk.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <string>

#include "base/backoff.h"
#include "base/clock.h"
#include "io/disk.h"
#include "io/disk_budget.h"

namespace rq::store {

// Writes, syncs and removes 64 KiB in `dir`, which is made if it isn't there.
Result<> try_disk(io::Disk& disk, const std::string& dir);

// Whether `apply_error`, which has stopped apply, means that the disk of `dir` has failed. A full disk has not, and
// neither has one that passes try_disk(): the error may concern one file, or the disk of the temporary files.
bool is_disk_failure(io::Disk& disk, const std::string& dir, const Error& apply_error);

// Reads the database's files in the data directory `dir` to their end. What the disk doesn't give back while it takes
// writes is lost: the value says where. nullopt: all of it came, or the disk is away as a whole, or `go_on` said no.
std::optional<std::string> lost_part(io::Disk& disk, const std::string& dir, const std::function<bool()>& go_on);

class DiskWatch {
 public:
  static constexpr auto kPauseFirst = std::chrono::milliseconds(250);
  static constexpr auto kPauseMax = std::chrono::seconds(1);

  // `dir`: where it tries to write. Before `earliest` it doesn't. `budget`, if any, lends the space for a try.
  DiskWatch(io::Disk& disk, const Clock& clock, std::string dir, SteadyTime earliest, io::DiskBudget* budget = nullptr)
      : disk_(disk), clock_(clock), dir_(std::move(dir)), earliest_(earliest), budget_(budget) {}

  // To be called again and again while the disk counts as failed. True: it takes writes again.
  bool works_again();

 private:
  io::Disk& disk_;
  const Clock& clock_;
  const std::string dir_;
  const SteadyTime earliest_;
  io::DiskBudget* const budget_;
  std::optional<SteadyTime> next_;  // none: the failure is new
  Backoff pauses_{kPauseFirst, kPauseMax};
  std::string said_;  // why the disk was refused last
};

}  // namespace rq::store
