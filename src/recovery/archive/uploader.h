// Uploader: brings the database to a place (place.h) at each interval, if this node leads and the database has changed
// since the cluster's last backup there, whichever node made it. The decisions are in rules.h.
//
// Whether it has changed says its state (Database::State): a chain that every write goes into and nothing else, equal
// on all members. It lies with the file in the place, and so does the time: neither a restart nor another leader
// uploads the same again, or anything too early.
//
// What another cluster made is not replaced: it may be all that is left of a cluster whose nodes began anew, empty.
// It is copied to a timestamped name first. If it cannot be read or copied, the new backup gets such a name instead.
//
// On a storage that the target's guard refuses, backups are still made, because a copy there is better than none. They
// are reported as failures.
//
// One loop with a low priority, `uploader`: it reads the database twice, first for its checksum, which
// must be known before the file is begun. Memory: O(1). A file that a failure or a stop left incomplete is not there.
// Failures are told in the log and in status(); they are tried again after a minute, then less and less often up to the
// interval. start() and stop() once; stop() ends what runs within a second. Other functions: any thread.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "archive/config.h"
#include "archive/storage.h"
#include "archive/retention.h"
#include "archive/rules.h"
#include "backup/source.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/loop.h"
#include "base/metrics.h"
#include "base/result.h"

namespace rq::archive {

// What is to be backed up.
class Database {
 public:
  virtual ~Database() = default;
  using State = DatabaseState;
  virtual bool leads() const = 0;  // also: open, and sound
  virtual State state() const = 0;
  // An image that can be read twice, of the present state or a later one. Reading fails if it is corrupt.
  virtual Result<std::unique_ptr<backup::Source>> open(bool vacuum) = 0;
};

class Uploader {
 public:
  Uploader(BackupConfig config, std::unique_ptr<Storage> place, Clock& clock, Metrics& metrics);
  ~Uploader() { stop(); }
  void start(Database& database);  // which outlives stop()
  void stop();

  struct Status {
    std::optional<WallTime> last_upload;  // by this process
    std::chrono::nanoseconds last_duration{0};
    std::uint64_t last_index = 0, last_bytes = 0;
    std::string last_name;
    // When the place was last known to hold the present state of the database.
    std::optional<WallTime> last_success;
    std::string error;  // of the newest try; empty: it went well
    struct Progress {
      std::uint64_t bytes = 0, of = 0;  // of the image; `of` 0: its checksum is computed
    };
    std::optional<Progress> under_way;
  };
  Status status() const;
  const BackupConfig& config() const { return config_; }

  // What is due now, as the loop does it. The value: how long until the next time.
  std::chrono::nanoseconds look(Database& database);

 private:
  static constexpr std::chrono::nanoseconds kSoon = std::chrono::minutes(1);
  class Reading;
  struct Survey {
    std::optional<StoredFile> newest;  // under the configured name, or with `timestamp` the newest of any cluster
    std::optional<StoredFile> own;     // this cluster's newest
  };
  struct Saved {
    StoredFile file;                                                           // as the place returned it
    Metadata labels;                                                       // as they were sent; a store may drop them
    enum class Seen : unsigned char { Yes, No, Denied } seen = Seen::Yes;  // when it was read back
  };
  Result<std::chrono::nanoseconds> back_up(Database& database, const Database::State& state);
  Result<bool> is_still_stored(const Saved& saved);
  Result<Survey> survey(const Database::State& state);
  void note_conflict(Database& database, const Survey& found);
  Result<> replace(Database& database, const Database::State& state, const Survey& found);
  Result<> keep_copy(const StoredFile& file, WallTime now);
  Result<> divert(Database& database, const Database::State& state, const Error& obstacle);
  Result<> add_stamped(Database& database, const Database::State& state, const std::optional<StoredFile>& newest);
  Result<> check_unchanged(const std::string& name, const std::optional<StoredFile>& expected);
  Result<> upload(Database& database, const Database::State& state, const std::string& name, WallTime now,
                  const Storage::Check& before_commit);
  Result<Saved> confirm(const StoredFile& sent);
  Result<> confirm_storage() const;
  void succeeded(WallTime time);
  void record_success(WallTime time);  // with mutex_ held
  std::chrono::nanoseconds failed(const std::string& why, const std::string& log_line);

  const BackupConfig config_;
  const std::unique_ptr<Storage> place_;
  Clock& clock_;
  struct Counters {
    Counter &ok, &failed, &skipped, &skipped_id, &sum_failed, &total_bytes, &last_bytes, &last_success;
    Counter &checks, &provides, &provides_failed;  // images asked for
  };
  const Counters counters_;
  std::atomic<std::uint64_t> passed_{0}, all_{0};  // bytes of the image under way
  Backoff retry_{kSoon, config_.interval};
  Retention retention_;
  std::optional<Saved> saved_;     // this cluster's newest backup; nullopt: the place must be asked
  std::optional<Saved> diverted_;  // the last one that could not get the configured name
  std::string conflict_with_;      // the last cluster that note_conflict() has recorded
  struct Copy {
    StoredFile original;
    WallTime stamp;
  };
  std::optional<Copy> copy_;  // the last one of keep_copy(), so that a retry does not make another

  mutable std::mutex mutex_;  // guards all below
  Status status_;
  backup::Source* reading_ = nullptr;
  bool stopping_ = false;
  Database* database_ = nullptr;  // set before the loop runs
  Loop loop_{{"uploader", low_priority_threads()}, [this] { return look(*database_); }};
};

}  // namespace rq::archive
