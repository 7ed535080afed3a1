// Single situations that the model test does not generate: restricted keys, stores that misbehave, real file locks.
#include <gtest/gtest.h>

#include <filesystem>

#include "archive/directory_index.h"
#include "archive/downloader.h"
#include "archive/test_places.h"
#include "archive/uploader.h"
#include "io/posix_disk.h"
#include "support/memory_disk.h"

namespace rq::archive::testing {
namespace {

using namespace std::chrono_literals;

class TextDatabase final : public Database {
 public:
  bool leads() const override { return true; }
  State state() const override { return {index_, index_, 1}; }
  Result<std::unique_ptr<backup::Source>> open(bool) override {
    if (unstable_) return std::unique_ptr<backup::Source>(std::make_unique<Unstable>());
    return std::unique_ptr<backup::Source>(std::make_unique<TextSource>("state " + std::to_string(index_)));
  }
  void go_to(std::uint64_t index) { index_ = index; }
  void read_differently_each_time() { unstable_ = true; }

 private:
  class Unstable final : public backup::Source {
   public:
    Result<Piece> next() override { return Piece{std::to_string(++reads_), true}; }
    Result<> rewind() override { return {}; }
    void cancel() override {}

   private:
    int reads_ = 0;
  };
  std::uint64_t index_ = 5;
  bool unstable_ = false;
};

// One process that backs up to a bucket.
struct Node {
  explicit Node(bool timestamp) {
    const BackupConfig config{.target = {.type = "s3", .options = {}, .name = "db"},
                              .interval = 1s,
                              .compress = false,
                              .timestamp = timestamp};
    const auto decide = [this](Call call, bool) { return fault(call); };
    uploader = std::make_unique<Uploader>(
        config, std::make_unique<FaultyPlace>(std::make_unique<MemoryPlace>(bucket), decide), clock, metrics);
  }
  // The error of one attempt, an hour later.
  std::string look() {
    clock.set(clock.wall() + 1h);
    uploader->look(database);
    return uploader->status().error;
  }

  Bucket bucket;
  ManualClock clock;
  Metrics metrics;
  TextDatabase database;
  std::function<Fault(Call)> fault = [](Call) { return Fault(); };
  std::unique_ptr<Uploader> uploader;
};

Fault only_writes(Call call) { return call == Call::Put || call == Call::Chunk ? Fault() : Fault{Errc::Unauthorized}; }

TEST(StoreFaults, AKeyThatMayOnlyWriteMakesTimestampedBackups) {
  Node node(true);
  node.fault = only_writes;
  EXPECT_EQ(node.look(), "");
  EXPECT_EQ(node.look(), "");
  EXPECT_EQ(node.bucket.size(), 1u);
  node.database.go_to(6);
  EXPECT_EQ(node.look(), "");
  EXPECT_EQ(node.bucket.at("20260301030000_db").content, "state 6");
}

TEST(StoreFaults, AKeyThatMayOnlyWriteReplacesNothing) {
  Node node(false);
  node.fault = only_writes;
  node.bucket["db"].content = "precious";
  for (int i = 0; i < 2; ++i) EXPECT_NE(node.look().find("saved as s3:///20260301010000_db"), std::string::npos);
  EXPECT_EQ(node.bucket.size(), 2u);
  EXPECT_EQ(node.bucket.at("db").content, "precious");
  EXPECT_EQ(node.bucket.at("20260301010000_db").content, "state 5");
  EXPECT_FALSE(node.uploader->status().last_success);
}

TEST(StoreFaults, ABackupThatDisappearsIsUploadedAgain) {
  Node node(false);
  EXPECT_EQ(node.look(), "");
  node.bucket.clear();
  EXPECT_EQ(node.look(), "");
  node.bucket.at("db").content.resize(2);
  EXPECT_EQ(node.look(), "");
  EXPECT_EQ(node.bucket.at("db").content, "state 5");
}

TEST(StoreFaults, AnUploadThatIsAcceptedAndNotStoredIsAnError) {
  Node node(false);
  node.fault = [&node](Call) { return node.bucket.clear(), Fault(); };
  EXPECT_TRUE(node.look().starts_with("the storage service accepted s3:///db but does not return it"));
  EXPECT_FALSE(node.uploader->status().last_success);
  node.fault = [](Call) { return Fault(); };
  EXPECT_EQ(node.look(), "");
  EXPECT_EQ(node.bucket.at("db").content, "state 5");
}

TEST(StoreFaults, AnIncompleteCopyDoesNotAllowTheReplacement) {
  Node node(false);
  node.bucket["db"].content = "precious";
  bool damaged = false;
  node.fault = [&](Call) {
    if (node.bucket.size() == 2 && !std::exchange(damaged, true)) node.bucket.begin()->second.content.clear();
    return Fault();
  };
  EXPECT_NE(node.look(), "");
  EXPECT_EQ(node.bucket.at("db").content, "precious");
}

TEST(StoreFaults, RetriesCopyAnUnlabelledFileOnce) {
  Node node(false);
  node.bucket["db"].content = "precious";
  node.fault = [](Call call) { return call == Call::Put ? Fault{Errc::Io} : Fault(); };
  for (int i = 0; i < 3; ++i) EXPECT_EQ(node.look(), "injected fault");
  EXPECT_EQ(node.bucket.size(), 2u);
}

TEST(StoreFaults, AStaleCopyOfTheClusterKeepsTheLaterBackup) {
  Node node(false), stale(false);
  node.database.go_to(9);
  EXPECT_EQ(node.look(), "");
  stale.bucket = node.bucket;
  EXPECT_EQ(stale.look(), "");
  EXPECT_EQ(stale.bucket.at("20260301010000_db").content, "state 9");
}

TEST(StoreFaults, AnImageThatChangesWhileItIsReadIsNotStored) {
  Node node(false);
  node.database.read_differently_each_time();
  EXPECT_TRUE(node.look().starts_with("two reads of the database returned different bytes"));
  EXPECT_TRUE(node.bucket.empty());
}

class RealDirectory : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_NE(::mkdtemp(dir_.data()), nullptr); }
  void TearDown() override { std::filesystem::remove_all(dir_); }
  const std::string& dir() const { return dir_; }
  io::Disk& disk() { return disk_; }
  std::unique_ptr<Storage> place(Use use = Use::Write) { return open_directory(disk_, clock_, dir_, use).value(); }

 private:
  std::string dir_ = "/tmp/rq-directory-XXXXXX";
  io::PosixDisk disk_;
  ManualClock clock_;
};

TEST_F(RealDirectory, RemovesAbandonedFilesButNotThoseOfAnotherWriter) {
  ASSERT_TRUE(io::write_file_atomically(disk(), dir() + "/.upload-of-a-killed-process", "x"));
  FaultyPlace first(place(), [this](Call call, bool) {
    if (call == Call::Chunk) {
      EXPECT_TRUE(put_text(*place(), "b", "second", {{kLabelId, "2"}}));
    }
    return Fault();
  });
  ASSERT_TRUE(put_text(first, "a", "first", {{kLabelId, "1"}}));
  EXPECT_EQ(disk().list(dir()).value(), (std::vector<std::string>{"METADATA.json", "a", "b"}));
  EXPECT_EQ(first.head("a", {}).value().metadata.at(kLabelId), "1");
  EXPECT_EQ(first.head("b", {}).value().metadata.at(kLabelId), "2");
}

TEST_F(RealDirectory, CreateDoesNotReplaceAFile) {
  ASSERT_TRUE(place()->create("a", "first"));
  EXPECT_EQ(place()->create("a", "second").error().code, Errc::AlreadyExists);
  EXPECT_EQ(io::read_file(disk(), dir() + "/a", 100).value(), "first");
}

TEST_F(RealDirectory, ALockExcludesOthersUntilItIsReleased) {
  FileLock lock = try_lock_file(dir() + "/lock").value();
  EXPECT_EQ(try_lock_file(dir() + "/lock").error().code, Errc::Busy);
  lock.reset();
  EXPECT_TRUE(try_lock_file(dir() + "/lock"));
  EXPECT_TRUE(disk().list(dir()).value().empty());
}

TEST_F(RealDirectory, UnreadableLabelsAndAMissingDirectoryAreErrors) {
  ASSERT_TRUE(io::write_file_atomically(disk(), dir() + "/db", "x"));
  ASSERT_TRUE(disk().make_dirs(dir() + "/METADATA.json/entry"));
  EXPECT_EQ(place()->head("db", {}).error().code, Errc::Io);
  std::filesystem::remove_all(dir());
  EXPECT_EQ(place(Use::Read)->head("db", {}).error().code, Errc::Io);
  EXPECT_EQ(place(Use::Read)->list_prefix("", {}).error().code, Errc::Io);
}

// The first call that changes the disk in a copy is the link.
TEST(Directory, CopiesTheBytesWithoutHardLinks) {
  test::MemoryDisk disk;
  const ManualClock clock;
  const auto place = open_directory(disk, clock, "/backups", Use::Write, {.try_lock = memory_locks()}).value();
  ASSERT_TRUE(put_text(*place, "a", "content", {{kLabelId, "1"}}));
  disk.fail_call(1, Errc::Unsupported);
  ASSERT_TRUE(place->copy("a", "b", no_check));
  for (const char* name : {"a", "b"}) {
    EXPECT_EQ(read_object(*place, name).value().content, "content");
    EXPECT_EQ(read_object(*place, name).value().labels.at(kLabelId), "1");
  }
}

TEST(DirectoryIndex, ReadsWhatRqliteAndEarlierReleasesWrote) {
  EXPECT_EQ(parse_index(R"({"id":"7","timestamp":1,"name":"/mounted/elsewhere//db"})").files.at("db"),
            (Metadata{{kLabelId, "7"}}));
  const DirectoryIndex index = parse_index(
      R"({"id":"8","timestamp":1,"name":"/d/b","files":{"a":{"id":"7"},"b":{"id":"8"}}})");
  EXPECT_EQ(index.files.at("a").at(kLabelId), "7");
  EXPECT_EQ(index_text(index, "/d", 1),
            R"({"id":"8","timestamp":1,"name":"/d/b","files":{"a":{"id":"7"},"b":{"id":"8"}}})"
            "\n");
}

TEST(DirectoryIndex, SurvivesMutatedText) {
  const std::string valid = R"({"id":"8","name":"/d/b","files":{"a":{"id":"7"},"c":[1]},"pending":{"b":{"id":"9"}}})";
  test::SeededRng rng(1);
  for (int i = 0; i < 5000; ++i) {
    std::string text = valid;
    text.replace(rng.below(text.size()), rng.below(4), valid.substr(rng.below(valid.size()), rng.below(4)));
    const DirectoryIndex index = parse_index(text);
    EXPECT_EQ(parse_index(index_text(index, "/d", 1)).files, index.files) << text;
  }
}

}  // namespace
}  // namespace rq::archive::testing
