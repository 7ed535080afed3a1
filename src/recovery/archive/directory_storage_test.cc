// What a Storage in a directory does beyond the contract in storage_contract_test.cc.
#include "archive/directory_storage.h"

#include <gmock/gmock.h>

#include <cerrno>
#include <thread>

#include "archive/test_storage_helpers.h"

namespace rq::archive::testing {
namespace {

namespace fs = std::filesystem;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

class DirectoryStorageTest : public ::testing::Test {
 protected:
  std::unique_ptr<Storage> open(LinkCall link = ::link) const {
    return open_directory_storage(std::make_shared<Volume>(root_), Use::Write, std::move(link)).value();
  }

  const ScratchDirectory scratch_;
  const std::string root_ = scratch_ / "new/root";
};

TEST_F(DirectoryStorageTest, FilesArePrivateAndLeaveNothingBehind) {
  const auto storage = open();
  ChunkedSource source("b");
  ASSERT_TRUE(storage->create("t/log/0/a", "a"));
  ASSERT_TRUE(storage->upload("t/base/b", 1, source));
  EXPECT_EQ(error_code(storage->create("t/log/0/a", "x")), Errc::AlreadyExists);
  for (const char* name : {"/t/log/0/a", "/t/base/b"})
    EXPECT_EQ(fs::status(root_ + name).permissions(), fs::perms::owner_read | fs::perms::owner_write);
  EXPECT_TRUE(fs::is_empty(root_ + "/.tmp"));

  ASSERT_TRUE(storage->remove("t/log/0/a"));
  EXPECT_FALSE(fs::exists(root_ + "/t/log"));
  fs::remove(root_ + "/.tmp");
  ASSERT_TRUE(storage->remove("t/base/b"));
  EXPECT_TRUE(fs::is_empty(root_));
  EXPECT_TRUE(storage->create("t/log/0/a", "a"));
}

TEST_F(DirectoryStorageTest, AMissingRootIsNeitherEmptyNorCreatedAgain) {
  EXPECT_THAT(error_text(open_directory_storage(std::make_shared<Volume>(root_), Use::Read)),
              HasSubstr(root_ + " does not exist"));
  const auto storage = open();
  fs::remove_all(root_);
  ChunkedSource source("b");
  EXPECT_EQ(error_code(storage->create("d/a", "a")), Errc::Io);
  EXPECT_EQ(error_code(storage->upload("d/a", 1, source)), Errc::Io);
  EXPECT_EQ(error_code(storage->list("d")), Errc::Io);
  EXPECT_EQ(error_code(storage->find("d/a")), Errc::Io);
  EXPECT_EQ(error_code(read_all(*storage, "d/a")), Errc::Io);
  EXPECT_EQ(error_code(storage->remove("d/a")), Errc::Io);
  EXPECT_FALSE(fs::exists(root_));

  scratch_.write("new/root", "a file");
  for (const Use use : {Use::Read, Use::Write})
    EXPECT_THAT(error_text(open_directory_storage(std::make_shared<Volume>(root_), use)), HasSubstr("Not a directory"));
}

TEST_F(DirectoryStorageTest, RemovesOnlyAbandonedTemporaryFiles) {
  const auto storage = open();
  for (const auto& [name, minutes] : {std::pair("old", 61), std::pair("live", 59)}) {
    scratch_.write(std::string("new/root/.tmp/") + name, "x");
    fs::last_write_time(root_ + "/.tmp/" + name, fs::file_time_type::clock::now() - std::chrono::minutes(minutes));
  }
  ASSERT_TRUE(storage->create("d/a", "a"));
  EXPECT_FALSE(fs::exists(root_ + "/.tmp/old"));
  EXPECT_TRUE(fs::exists(root_ + "/.tmp/live"));
  scratch_.write("new/root/d/.nfs0001", "removed while it was open");
  EXPECT_THAT(listed_names(*storage, "d"), ElementsAre("d/a"));
}

TEST_F(DirectoryStorageTest, ReportsAFileSystemWithoutHardLinks) {
  const auto storage = open([](const char*, const char*) {
    errno = EPERM;
    return -1;
  });
  EXPECT_EQ(error_code(storage->create("d/a", "a")), Errc::Unsupported);
  EXPECT_TRUE(fs::is_empty(root_ + "/.tmp"));
}

TEST_F(DirectoryStorageTest, RecognizesItsOwnLinkAfterARepeatedNfsRequest) {
  const auto storage = open([](const char* from, const char* to) { return ::link(from, to) | ::link(from, to); });
  EXPECT_TRUE(storage->create("d/a", "a"));
  EXPECT_EQ(error_code(storage->create("d/a", "a")), Errc::AlreadyExists);
}

TEST_F(DirectoryStorageTest, CreatesADirectoryAgainThatAnotherProcessRemoves) {
  const auto other = open();
  int removals = 3;
  const auto storage = open([&](const char* from, const char* to) {
    if (removals-- > 0) {
      EXPECT_TRUE(other->remove("t/log/0/old"));
    }
    return ::link(from, to);
  });
  EXPECT_TRUE(storage->create("t/log/0/a", "a"));
  EXPECT_EQ(read_all(*other, "t/log/0/a"), "a");
}

TEST_F(DirectoryStorageTest, WritersSurviveEachOthersRemovals) {
  const auto work = [this](const std::string& name) {
    const auto storage = open();
    for (int round = 0; round < 50; ++round) {
      ASSERT_EQ(error_text(storage->create(name, name)), "no error");
      ASSERT_EQ(read_all(*storage, name), name);
      ASSERT_EQ(error_text(storage->remove(name)), "no error");
    }
  };
  const std::jthread other(work, "t/log/0/a");
  work("t/log/0/b");
}

TEST_F(DirectoryStorageTest, RefusesNamesOutsideTheArchive) {
  const auto storage = open();
  for (const char* name : {"", "/a", "a/", "a//b", "../a", "a/../../b", ".tmp/a"}) {
    EXPECT_EQ(error_code(storage->create(name, "a")), Errc::BadRequest) << name;
    EXPECT_EQ(error_code(storage->remove(name)), Errc::BadRequest) << name;
    EXPECT_EQ(error_code(storage->list(name)), Errc::BadRequest) << name;
    EXPECT_EQ(error_code(storage->find(name)), Errc::BadRequest) << name;
  }
}

}  // namespace
}  // namespace rq::archive::testing
