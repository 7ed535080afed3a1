// Two clusters back up to one name in one store, with the real Uploader and Downloader. Any call to the store may
// fail, time out after taking effect, or be the last before a crash, and the other cluster may run between any two
// calls, except between a write and its Storage::Check. The store is a bucket in memory, or a directory on a disk that
// fills up and loses power. Clusters restart, change leaders and clocks, and are lost and replaced.
//
// Invariants:
//   1. After every step, every cluster that ever had a good backup in the store has one that is at least as new.
//   2. When a node reports success, the store holds its data and settings, and a restore returns them.
//   3. A restore returns a state that was saved, or fails. It starts empty only if the store has no backup.
//   4. When the faults end, backups resume and retention applies.
//
// RQ_MODEL_SEEDS=N runs more seeds, RQ_MODEL_SEED=N one seed with a trace.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <iostream>

#include "archive/checksum.h"
#include "archive/downloader.h"
#include "archive/stamps.h"
#include "archive/test_places.h"
#include "archive/uploader.h"
#include "base/assert.h"
#include "base/log.h"
#include "io/posix_disk.h"
#include "support/memory_disk.h"

namespace rq::archive::testing {
namespace {

using namespace std::chrono_literals;
using rq::test::MemoryDisk;
using rq::test::SeededRng;

constexpr const char* kName = "db";
constexpr std::size_t kPageBytes = 512, kVersionAt = 60, kClusterAt = 68;  // user_version, application_id
constexpr std::uint64_t kUnlabelled = 0;                                   // the cluster of rqlite's own files
constexpr int kSteps = 60;

struct Version {
  std::uint64_t cluster = 0, number = 0;
  bool operator==(const Version&) const = default;
};

// A valid SQLite file of one page, without tables.
std::string image_of(const Version& version) {
  std::string image(kPageBytes, '\0');
  image.replace(0, 24, "SQLite format 3\0\2\0\2\2\0\x40\x20\x20", 24);
  image[31] = image[59] = 1;  // the page count; UTF-8
  image[47] = 4;              // the schema format
  image[100] = 13;            // a table leaf
  image[105] = 2;             // whose content begins at its end
  image[kClusterAt] = static_cast<char>(version.cluster);
  image[kVersionAt] = static_cast<char>(version.number);
  return image;
}

std::optional<Version> version_of(const std::string& image) {
  if (image.size() != kPageBytes) return std::nullopt;
  const Version version{static_cast<unsigned char>(image[kClusterAt]), static_cast<unsigned char>(image[kVersionAt])};
  return image == image_of(version) ? std::optional(version) : std::nullopt;
}

class ModelDatabase final : public Database {
 public:
  explicit ModelDatabase(std::uint64_t cluster) : version_{cluster, 1} {}
  bool leads() const override { return true; }
  // Clusters with equal histories have equal chains.
  State state() const override { return {version_.number, version_.number + 1, version_.cluster, settings_}; }
  Result<std::unique_ptr<backup::Source>> open(bool) override {
    return std::unique_ptr<backup::Source>(std::make_unique<TextSource>(image_of(version_)));
  }
  void write() { ++version_.number; }
  void change_settings() { settings_ = settings_.empty() ? "foreign_keys=1" : ""; }
  const Version& version() const { return version_; }
  const std::string& settings() const { return settings_; }

 private:
  Version version_;
  std::string settings_;
};

struct Cluster {
  ModelDatabase database{kUnlabelled};
  ManualClock clock;
  std::chrono::seconds skew{0};
  std::unique_ptr<Metrics> metrics;
  std::unique_ptr<Uploader> uploader;  // null: the process is not running
  bool crashed = false, running = false;
};

struct GoodFile {
  std::string name, settings;
  Version version;
};

class Model {
 public:
  Model(std::uint64_t seed, std::string staging, bool trace) : rng_(seed), staging_(std::move(staging)), trace_(trace) {
    in_directory_ = one_in(2);
    refuses_copies_ = one_in(6);
    config_ = {.target = {.type = "s3", .options = {}, .name = kName}, .interval = 10s, .compress = one_in(4)};
    config_.timestamp = one_in(2);
    if (config_.timestamp && one_in(2))
      config_.keep.files = 1 + rng_.below(3);
    else if (config_.timestamp)
      config_.keep.age = 25s;
    note(std::string(in_directory_ ? "directory" : "bucket") + (config_.timestamp ? " with timestamps" : ""));
    observer_ = open_store(Use::Read);
    for (std::uint64_t number = 1, count = rng_.below(3); number <= count; ++number) {
      const std::string name = config_.timestamp ? stamped(kName, now_ - 1h + number * 1s) : kName;
      RQ_ASSERT(put_text(*open_store(Use::Write), name, image_of({kUnlabelled, number}), {{kLabelId, "7"}}));
      newest_[kUnlabelled] = number;
    }
    for (Cluster& cluster : clusters_) replace(cluster);
  }

  // The first violation of an invariant, or nothing.
  std::string run() {
    for (int i = 0; i < kSteps && violation_.empty(); ++i) {
      step(clusters_.at(one_in(3) ? 1 : 0));
      check_nothing_is_lost();
    }
    faults_ = false;
    for (Cluster& cluster : clusters_) check_backups_resume(cluster);
    return violation_;
  }

 private:
  bool one_in(std::uint64_t count) { return rng_.below(count) == 0; }
  void note(const std::string& text) const {
    if (trace_) std::cerr << "-- " << text << '\n';
  }
  void require(bool condition, const std::string& what) {
    if (condition || !violation_.empty()) return;
    violation_ = what;
    note("VIOLATION: " + what);
  }

  std::unique_ptr<Storage> open_store(Use use) {
    if (!in_directory_) return std::make_unique<MemoryPlace>(bucket_);
    return open_directory(disk_, clock_, "/backups", use, {.try_lock = locks_}).value_or(nullptr);
  }

  void step(Cluster& cluster) {
    const std::uint64_t choice = rng_.below(20);
    if (choice < 11) {
      if (choice < 7) cluster.database.write();
      now_ += one_in(3) ? 0s : 11s;
      return back_up_with_disk_faults(cluster);
    }
    if (choice < 12) return cluster.database.change_settings();
    if (choice < 14) return cluster.uploader.reset();
    if (choice < 15) {
      cluster.skew = std::chrono::seconds(rng_.below(120)) - 60s;  // of the next leader
      return cluster.uploader.reset();
    }
    if (choice < 17) return replace(cluster);
    if (choice < 18) return damage_a_lost_cluster();
    check_restore_is_honest();
  }

  // All its disks are lost, and a new cluster starts with the same flags.
  void replace(Cluster& cluster) {
    if (cluster.database.version().cluster != kUnlabelled) lost_.push_back(cluster.database.version().cluster);
    cluster.uploader.reset();
    cluster.database = ModelDatabase(++last_cluster_);
    note("new cluster " + std::to_string(last_cluster_));
  }

  // Truncates its newest file, if it has an older one.
  void damage_a_lost_cluster() {
    if (lost_.empty() || !config_.timestamp) return;
    const std::uint64_t cluster = lost_.back();
    lost_.pop_back();
    std::vector<GoodFile> files = good_files();
    std::erase_if(files, [cluster](const GoodFile& file) { return file.version.cluster != cluster; });
    if (files.size() < 2) return;
    const std::string name = files.back().name;
    note("damage " + name);
    // Labels that are pending after a crash are identified by the content. This write settles them.
    RQ_ASSERT(put_text(*open_store(Use::Write), "unrelated", "x"));
    if (in_directory_)
      disk_.overwrite("/backups/" + name, disk_.contents("/backups/" + name).substr(0, 40));
    else
      bucket_.at(name).content.resize(40);
    newest_[cluster] = files[files.size() - 2].version.number;
  }

  void back_up_with_disk_faults(Cluster& cluster) {
    const bool disk_fails = in_directory_ && one_in(3);
    const bool is_crash = disk_fails && one_in(2);
    if (disk_fails) disk_.fail_call(1 + rng_.below(24), one_in(2) ? Errc::NoSpace : Errc::Io, is_crash);
    back_up(cluster);
    disk_.heal();
    if (is_crash) cluster.uploader.reset();
    if (in_directory_ && one_in(3)) {
      note("power loss");
      disk_.lose_power(rng_, one_in(2) ? MemoryDisk::Loss::All : MemoryDisk::Loss::Sectors);
    }
  }

  Fault decide(Cluster& cluster, Call call, bool checking) {
    if (cluster.crashed) return {Errc::Canceled};
    if (call == Call::Copy && refuses_copies_) return {Errc::Io};
    if (!faults_) return {};
    Cluster& other = clusters_.at(&cluster == clusters_.data() ? 1 : 0);
    if (!checking && !other.running && one_in(12)) {
      interleaved_ = true;
      other.database.write();
      back_up(other);
    }
    if (!one_in(10)) return {};
    cluster.crashed = one_in(3);
    const bool takes_effect = one_in(2);
    note("call " + std::to_string(static_cast<int>(call)) + (takes_effect ? " times out" : " fails") +
         (cluster.crashed ? ", crash" : ""));
    return {takes_effect ? Errc::Timeout : Errc::Io, takes_effect};
  }

  bool start(Cluster& cluster) {
    std::unique_ptr<Storage> store = open_store(Use::Write);
    if (!store) return false;
    const auto decision = [this, &cluster](Call call, bool checking) { return decide(cluster, call, checking); };
    cluster.metrics = std::make_unique<Metrics>();
    cluster.uploader = std::make_unique<Uploader>(config_, std::make_unique<FaultyPlace>(std::move(store), decision),
                                                  cluster.clock, *cluster.metrics);
    return true;
  }

  void back_up(Cluster& cluster) {
    if (!cluster.uploader && !start(cluster)) return;
    const Version version = cluster.database.version();
    note("cluster " + std::to_string(version.cluster) + " looks, at version " + std::to_string(version.number));
    now_ += 3ms;
    cluster.clock.set(now_ + cluster.skew);
    const bool nested = clusters_[0].running || clusters_[1].running;
    if (!nested) interleaved_ = false;
    cluster.running = true;
    cluster.uploader->look(cluster.database);
    cluster.running = false;
    const Uploader::Status status = cluster.uploader->status();
    if (status.error.empty() && status.last_success == cluster.clock.wall()) {
      require(is_stored(cluster.database), "success was reported, but the store lacks that state");
      if (status.last_upload == cluster.clock.wall() && !interleaved_) check_restore_returns(cluster.database);
    }
    if (std::exchange(cluster.crashed, false)) cluster.uploader.reset();
    // Only what was reported is certainly durable.
    if (status.last_upload == cluster.clock.wall()) newest_[version.cluster] = version.number;
    check_nothing_is_lost();
  }

  // Those that a restore accepts, sorted by name. Independent of the Downloader.
  std::vector<GoodFile> good_files() {
    std::vector<GoodFile> files;
    for (const StoredFile& file : observer_->list_prefix("", {}).value_or(std::vector<StoredFile>())) {
      if (!file.name.ends_with(kName) || file.name.starts_with('.')) continue;
      Object object = read_object(*observer_, file.name).value_or(Object());
      std::string image;
      text::Unpacker unpacker;
      const text::Sink sink = [&image](std::string_view bytes) { return image += bytes, Result<>(); };
      if (!unpacker.add(object.content, sink) || !unpacker.end(sink)) continue;
      Sha256 sum;
      sum.add(image);
      if (object.labels.contains(kLabelSha256) && object.labels[kLabelSha256] != sum.value()) continue;
      if (const auto version = version_of(image)) files.push_back({file.name, object.labels[kLabelSettings], *version});
    }
    return files;
  }

  bool is_stored(const ModelDatabase& database) {
    return std::ranges::any_of(good_files(), [&database](const GoodFile& file) {
      return file.version == database.version() && file.settings == database.settings();
    });
  }

  void check_nothing_is_lost() {
    std::map<std::uint64_t, std::uint64_t> stored;
    for (const GoodFile& file : good_files())
      stored[file.version.cluster] = std::max(stored[file.version.cluster], file.version.number);
    for (const auto& [cluster, number] : newest_)
      require(stored[cluster] >= number, "the last good backup of cluster " + std::to_string(cluster) + " was lost");
  }

  struct Restored {
    std::optional<Version> version;
    std::string settings;
  };
  Result<std::optional<Restored>> restore(Storage& place, bool latest) {
    const RestoreConfig config{.target = config_.target, .continue_if_missing = true, .latest = latest};
    Metrics metrics;
    RQ_TRY(const auto download, Downloader(config, place, local_, clock_, metrics).run(staging_, "image"));
    if (!download) return std::optional<Restored>();
    RQ_TRY(const std::string image, io::read_file(local_, staging_ + "/image", kPageBytes));
    return std::optional(Restored{version_of(image), download->settings});
  }

  void check_restore_returns(const ModelDatabase& database) {
    const std::optional<Restored> restored = restore(*observer_, config_.timestamp).value_or(std::nullopt);
    require(restored && restored->version == database.version() && restored->settings == database.settings(),
            "a restore after a successful upload does not return that state");
  }

  void check_restore_is_honest() {
    FaultyPlace place(open_store(Use::Read), [this](Call, bool) {
      return one_in(3) ? Fault{Errc::Io, one_in(2)} : Fault{};
    });
    const Result<std::optional<Restored>> restored = restore(place, one_in(2));
    if (!restored) return;
    if (const std::optional<Restored>& found = *restored)
      require(found->version.has_value(), "a restore returned a state that was never saved");
    else
      require(good_files().empty(), "a restore started empty although there is a backup");
  }

  void check_backups_resume(Cluster& cluster) {
    cluster.database.write();
    now_ += 200s;
    back_up(cluster);
    require(is_stored(cluster.database), "backups do not resume after the faults have ended");
    if (config_.keep.all()) return;
    const auto own = std::ranges::count(good_files(), cluster.database.version().cluster,
                                        [](const GoodFile& file) { return file.version.cluster; });
    require(static_cast<std::size_t>(own) <= config_.keep.files.value_or(1), "retention keeps too many files");
  }

  SeededRng rng_;
  const std::string staging_;
  const bool trace_;
  bool in_directory_ = false, refuses_copies_ = false, faults_ = true, interleaved_ = false;
  BackupConfig config_;
  ManualClock clock_;
  WallTime now_ = clock_.wall();
  Bucket bucket_;
  MemoryDisk disk_;
  TryLock locks_ = memory_locks();
  io::PosixDisk local_;
  std::unique_ptr<Storage> observer_;
  std::array<Cluster, 2> clusters_;
  std::uint64_t last_cluster_ = kUnlabelled;
  std::vector<std::uint64_t> lost_{kUnlabelled};
  std::map<std::uint64_t, std::uint64_t> newest_;  // cluster -> the version that the store must have at least
  std::string violation_;
};

std::uint64_t number_from(const char* variable, std::uint64_t standard) {
  const char* const text = std::getenv(variable);
  return text == nullptr ? standard : std::strtoull(text, nullptr, 10);
}

TEST(BackupModel, NoClusterLosesItsLastGoodBackup) {
  // Restores sync their files, which is slow on a real disk.
  std::string staging = std::string(std::filesystem::exists("/dev/shm") ? "/dev/shm" : "/tmp") + "/rq-model-XXXXXX";
  ASSERT_NE(::mkdtemp(staging.data()), nullptr);
  const std::uint64_t only = number_from("RQ_MODEL_SEED", 0);
  const std::uint64_t last = only != 0 ? only : number_from("RQ_MODEL_SEEDS", 300);
  const log::Level level = log::level();
  if (only == 0) log::set_level(log::Level::Off);
  for (std::uint64_t seed = std::max<std::uint64_t>(only, 1); seed <= last; ++seed)
    EXPECT_EQ(Model(seed, staging, only != 0).run(), "") << "RQ_MODEL_SEED=" << seed;
  log::set_level(level);
  std::filesystem::remove_all(staging);
}

}  // namespace
}  // namespace rq::archive::testing
