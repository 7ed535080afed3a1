// Downloader: brings a backup from its place into a directory of this machine, unpacked, and checks it as a whole
// before anybody uses it: its checksum if the place knows one (uploader.h), and the database itself
// (backup/image_check.h).
//
// run() blocks until the file is there, complete and synced, or the error is known; `timeout` bounds the download, not
// the check. It tells in the log how far it is. cancel() from any thread ends it within a second. Nothing is left
// behind by an error. Errors: those of Storage and of backup::Upload; Errc::Corrupt: not what was saved.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>

#include "archive/config.h"
#include "archive/storage.h"
#include "backup/upload.h"
#include "base/clock.h"
#include "base/metrics.h"
#include "base/result.h"
#include "io/disk.h"

namespace rq::archive {

struct Download {
  backup::Received image;
  std::string settings;  // its label kLabelSettings
  StoredFile file = {};
};

class Downloader {
 public:
  Downloader(const RestoreConfig& config, Storage& place, io::Disk& disk, Clock& clock, Metrics& metrics)
      : config_(config), place_(place), disk_(disk), clock_(clock), metrics_(metrics) {}
  // The image becomes the file `name` in `dir`, which exists. nullopt only with `continue_if_missing`: the place was
  // read and has no backup under the configured name, with or without a timestamp.
  Result<std::optional<Download>> run(const std::string& dir, const std::string& name);

 private:
  class Progress;
  Result<std::optional<Download>> choose_and_fetch(const std::string& dir, const std::string& name);
  Result<std::optional<std::string>> latest_file();
  Result<std::optional<Download>> missing(const std::string& why);
  std::string alternative_to(const std::string& damaged);
  Result<Download> fetch(const std::string& file, const std::string& dir, const std::string& name);
  std::chrono::nanoseconds time_left() const;

  const RestoreConfig& config_;
  Storage& place_;
  io::Disk& disk_;
  Clock& clock_;
  Metrics& metrics_;
  SteadyTime begun_;         // these three of the current run()
  bool found_ = false;       // the place has opened the file
  std::uint64_t bytes_ = 0;  // downloaded
};

}  // namespace rq::archive
