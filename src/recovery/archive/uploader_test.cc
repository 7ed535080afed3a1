// When backups are made and which stay, in a directory and with a clock of the test's own.
#include "archive/uploader.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "archive/directory.h"
#include "archive/stamps.h"
#include "archive/test_places.h"
#include "base/go_text.h"
#include "io/posix_disk.h"

namespace rq::archive {
namespace {

using namespace std::chrono_literals;

struct TestClock final : Clock {
  SteadyTime now() const override { return steady; }
  WallTime wall() const override { return on_read(), time; }
  std::function<void()> on_read = [] {};
  SteadyTime steady{};
  WallTime time = std::chrono::sys_days(std::chrono::year(2026) / 2 / 28) + 23h + 59min + 59s;
};

struct TestDatabase final : Database {
  bool leads() const override { return leader; }
  State state() const override { return {index, chain, cluster}; }
  Result<std::unique_ptr<backup::Source>> open(bool) override {
    if (!failure.empty()) return fail(Errc::Io, failure);
    return std::unique_ptr<backup::Source>(std::make_unique<TextSource>("state " + std::to_string(chain)));
  }
  bool leader = true;
  std::uint64_t index = 5, chain = 7, cluster = 1;
  std::string failure;
};

class UploaderTest : public ::testing::Test {
 protected:
  void SetUp() override {
    char pattern[] = "/tmp/rq-uploader-XXXXXX";
    dir_ = ::mkdtemp(pattern);
    config_ = {.target = {.type = "file", .options = {{"dir", dir_}}, .name = "db"}, .interval = 1s, .compress = false};
    begin();
  }
  void TearDown() override { std::filesystem::remove_all(dir_); }
  void begin() {  // a process
    metrics_ = std::make_unique<Metrics>();
    uploader_.emplace(config_, *open_directory(disk_, clock_, config_.target.options.at("dir"), Use::Write), clock_,
                      *metrics_);
  }
  std::string content(const std::string& name) {
    return io::read_file(disk_, dir_ + "/" + name, 1000).value_or("none");
  }
  std::int64_t count(const char* name) { return metrics_->counter("uploader", name).value(); }
  std::vector<std::string> files() {
    std::vector<std::string> names = *disk_.list(dir_);
    std::erase(names, "METADATA.json");
    return names;
  }

  std::string dir_;
  io::PosixDisk disk_;
  TestClock clock_;
  BackupConfig config_;
  TestDatabase database_;
  std::unique_ptr<Metrics> metrics_;
  std::optional<Uploader> uploader_;
};

TEST_F(UploaderTest, UploadsEachStateOnce) {
  uploader_->look(database_);
  EXPECT_EQ(content("db"), "state 7");
  database_.index = 6;  // an entry that wrote nothing
  uploader_->look(database_);
  EXPECT_EQ(count("num_uploads_ok"), 1);
  EXPECT_EQ(count("num_uploads_skipped"), 1);
  database_.chain = 8;
  uploader_->look(database_);
  EXPECT_EQ(content("db"), "state 8");
  EXPECT_EQ(uploader_->status().last_index, 6u);
  begin();
  uploader_->look(database_);
  uploader_->look(database_);
  EXPECT_EQ(count("num_uploads_ok"), 0);
  EXPECT_EQ(count("num_uploads_skipped_id"), 1);
  EXPECT_EQ(count("num_uploads_skipped"), 1);
}

TEST_F(UploaderTest, AnotherProcessKeepsTheInterval) {
  config_.interval = 24h;
  begin();
  EXPECT_EQ(uploader_->look(database_), 24h);
  clock_.time += 10h;
  ++database_.chain;
  begin();
  EXPECT_EQ(uploader_->look(database_), 14h);
  EXPECT_EQ(uploader_->status().last_success, clock_.time - 10h);
  EXPECT_EQ(content("db"), "state 7");
  clock_.time += 14h;
  EXPECT_EQ(uploader_->look(database_), 24h);
  EXPECT_EQ(content("db"), "state 8");
}

TEST_F(UploaderTest, KeepsWhatAnotherClusterMade) {
  uploader_->look(database_);
  database_ = {};
  database_.cluster = 2;
  database_.chain = 1;  // nothing was written yet
  begin();
  uploader_->look(database_);
  EXPECT_EQ(files(), std::vector<std::string>{"db"});
  database_.chain = 8;
  uploader_->look(database_);
  EXPECT_EQ(content("db"), "state 8");
  EXPECT_EQ(content("20260228235959_db"), "state 7");
  config_.timestamp = true;
  config_.keep = {.files = 1};
  database_.cluster = 3;
  begin();
  for (int i = 0; i < 3; ++i) {
    clock_.time += 1h;
    ++database_.chain;
    uploader_->look(database_);
  }
  EXPECT_EQ(files(), (std::vector<std::string>{"20260228235959_db", "20260301025959_db", "db"}));
}

TEST_F(UploaderTest, AsksThePlaceAgainWhenAnotherHasLed) {
  uploader_->look(database_);
  database_.leader = false;
  uploader_->look(database_);
  database_.leader = true;
  ASSERT_TRUE(disk_.remove(dir_ + "/db"));
  uploader_->look(database_);
  EXPECT_EQ(content("db"), "state 7");
  EXPECT_EQ(count("num_uploads_ok"), 2);
}

// Each reading of the clock stands for a moment at which another thread requests the status.
TEST_F(UploaderTest, ACountedUploadIsNeverShownWithAnEarlierError) {
  database_.failure = "the disk is gone";
  uploader_->look(database_);
  database_.failure.clear();
  clock_.on_read = [this] { EXPECT_EQ(count("num_uploads_ok") == 1, uploader_->status().error.empty()); };
  uploader_->look(database_);
  EXPECT_EQ(count("num_uploads_ok"), 1);
}

TEST_F(UploaderTest, TellsOfAFailureUntilItIsOver) {
  database_.failure = "the disk is gone";
  uploader_->look(database_);
  EXPECT_EQ(uploader_->status().error, "the disk is gone");
  config_.interval = 5min;
  begin();
  for (const auto pause : {1min, 2min, 4min, 5min, 5min}) EXPECT_EQ(uploader_->look(database_), pause);
  EXPECT_FALSE(uploader_->status().last_success);
  EXPECT_EQ(count("num_uploads_fail"), 5);
  database_.failure.clear();
  uploader_->look(database_);
  EXPECT_EQ(uploader_->status().error, "");
  EXPECT_EQ(uploader_->status().last_success, clock_.time);
  EXPECT_EQ(count("last_success_time"), 1772323199);
}

TEST_F(UploaderTest, KeepsAsManyAsItIsTold) {
  config_.timestamp = true;
  config_.keep = {.files = 2};
  ASSERT_TRUE(io::write_file_atomically(disk_, dir_ + "/20200101000000_other", "x"));
  begin();
  for (int i = 0; i < 3; ++i) {
    ++database_.chain;
    uploader_->look(database_);
    clock_.time += 1h;
  }
  EXPECT_EQ(files(), (std::vector<std::string>{"20200101000000_other", "20260301005959_db", "20260301015959_db"}));
  begin();
  uploader_->look(database_);
  EXPECT_EQ(count("num_uploads_skipped_id"), 1);
}

TEST(Stamps, TellWhatBelongsToAName) {
  const WallTime time = std::chrono::sys_days(std::chrono::year(2026) / 11 / 23) + 6h + 55min + 11s;
  EXPECT_EQ(stamped("a/b/db.gz", time), "a/b/20261123065511_db.gz");
  EXPECT_EQ(stamp_of("a/b/20261123065511_db.gz", "a/b/db.gz"), time);
  for (const char* other : {"a/b/db.gz", "a/20261123065511_db.gz", "a/b/20261123065511_da.gz",
                            "a/b/20261323065511_db.gz", "a/b/2026112306551x_db.gz", "a/b/20261123065511-db.gz"})
    EXPECT_FALSE(stamp_of(other, "a/b/db.gz")) << other;
}

TEST(Retention, OneWrongClockRemovesNothing) {
  const WallTime now = std::chrono::sys_days(std::chrono::year(2026) / 3 / 10);
  const auto removes = [&](std::chrono::hours age_by_labels, std::chrono::hours age_by_store) {
    const StoredFile newest{.name = stamped("d", now), .modified = now};
    const StoredFile older{.name = stamped("d", now - 1h),
                       .metadata = {{kLabelTime, std::to_string(unix_ms(now - age_by_labels))}},
                       .modified = now - age_by_store};
    const RetentionInput input{
        .name = "d", .files = {newest, older}, .uploaded = newest.name, .keep = {.age = 24h}, .now = now};
    return !plan_retention(input).remove.empty();
  };
  EXPECT_TRUE(removes(25h, 25h));
  EXPECT_FALSE(removes(25h, 1h));
  EXPECT_FALSE(removes(1h, 25h));
}

TEST(Retention, EveryClusterKeepsItsNewestWhateverItsAge) {
  const auto file = [](const std::string& day, std::uint64_t cluster) {
    StoredFile stored{.name = "2026" + day + "000000_d"};
    if (cluster != 0) stored.metadata[kLabelCluster] = hex_text(cluster);
    return stored;
  };
  RetentionInput input{
      .name = "d",
      .files = {file("0207", 1), file("0206", 2), file("0205", 1), file("0204", 2), file("0103", 0), file("0102", 0)},
      .state = {.cluster = 1},
      .now = std::chrono::sys_days(std::chrono::year(2026) / 3 / 10)};
  const auto gone = [&](const Keep& keep) {
    input.keep = keep;
    std::string days;
    for (const StoredFile& removed : plan_retention(input).remove) days += removed.name.substr(4, 4) + " ";
    return days;
  };
  EXPECT_EQ(gone({.age = 24h}), "0102 0204 0205 ");
  EXPECT_EQ(gone({.age = std::chrono::days(60)}), "0102 ");
  EXPECT_EQ(gone({.files = 1}), "0102 0205 ");
  EXPECT_EQ(gone({.files = 2}), "0102 ");
  EXPECT_EQ(gone({.files = 4}), "");
  EXPECT_EQ(gone({}), "");
  // A clock that was ahead keeps an older file. That is no reason to trust the newest.
  input.files.push_back(file("0101", 2));
  input.files.back().metadata[kLabelTime] = std::to_string(unix_ms(input.now));
  EXPECT_EQ(gone({.age = 24h}), "0102 0204 0205 ");
  EXPECT_TRUE(plan_retention(input).verify.contains(file("0206", 2).name));
  input.damaged = {file("0206", 2).name};
  EXPECT_EQ(gone({.age = 24h}), "0102 0205 ");
}

}  // namespace
}  // namespace rq::archive
