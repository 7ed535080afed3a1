// What callers of io::Disk rely on, asked of each of its implementations. What is left after a loss of power can be
// asked of MemoryDisk alone.
#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <memory>

#include "io/disk.h"
#include "io/posix_disk.h"
#include "support/memory_disk.h"

namespace rq::io {
namespace {

struct RealDisk {
  RealDisk() {
    std::string pattern = (std::filesystem::temp_directory_path() / "rq-disk-XXXXXX").string();
    dir = mkdtemp(pattern.data());
  }
  ~RealDisk() { std::filesystem::remove_all(dir); }
  PosixDisk disk;
  std::string dir;
};
struct FakeDisk {
  FakeDisk() { EXPECT_TRUE(disk.make_dirs(dir)); }
  test::MemoryDisk disk;
  std::string dir = "/data";
};

template <class Made>
class DiskContract : public ::testing::Test {
 protected:
  std::string path(const std::string& name) const { return made.dir + "/" + name; }
  std::unique_ptr<File> open(const std::string& name, OpenMode mode = OpenMode::CreateOrOpen) {
    auto file = disk.open(path(name), mode);
    EXPECT_TRUE(file) << file.error().text();
    return file ? *std::move(file) : nullptr;
  }
  void put(const std::string& name, std::string_view bytes) { ASSERT_TRUE(open(name)->write_at(0, bytes)); }
  std::string content(const std::string& name) { return *open(name, OpenMode::ReadOnly)->read_at(0, 1000); }

  Made made;
  Disk& disk = made.disk;
};
using Disks = ::testing::Types<RealDisk, FakeDisk>;
TYPED_TEST_SUITE(DiskContract, Disks);

template <class T>
Errc code_of(const Result<T>& result) {
  return result ? Errc{} : result.error().code;
}

TYPED_TEST(DiskContract, OpensAsTheModeSays) {
  EXPECT_EQ(code_of(this->disk.open(this->path("a"), OpenMode::ReadOnly)), Errc::NotFound);
  EXPECT_EQ(code_of(this->disk.open(this->path("a"), OpenMode::ReadWrite)), Errc::NotFound);
  this->put("a", "one");
  EXPECT_EQ(this->content("a"), "one");  // CreateOrOpen keeps what is there
  EXPECT_EQ(*this->open("a")->size(), 3u);
  EXPECT_EQ(code_of(this->disk.open(this->path("a"), OpenMode::CreateNew)), Errc::AlreadyExists);
}

TYPED_TEST(DiskContract, ReadsFewerBytesAtTheEndOnly) {
  this->put("a", "0123456789");
  const auto file = this->open("a");
  EXPECT_EQ(*file->read_at(2, 3), "234");
  EXPECT_EQ(*file->read_at(8, 5), "89");
  EXPECT_EQ(*file->read_at(20, 5), "");
  std::string piece(4, '.');
  EXPECT_EQ(*file->read_into(7, piece), 3u);
  EXPECT_EQ(piece, "789.");
}

TYPED_TEST(DiskContract, WritesWhereItIsTold) {
  const auto file = this->open("a");
  ASSERT_TRUE(file->write_at(3, "d"));
  EXPECT_EQ(*file->read_at(0, 9), std::string("\0\0\0d", 4));
  const std::string_view pieces[] = {"ab", "", "c"};
  ASSERT_TRUE(file->write_pieces_at(0, pieces));
  EXPECT_EQ(*file->read_at(0, 9), "abcd");
  ASSERT_TRUE(file->truncate(2));
  ASSERT_TRUE(file->extend_with_zeros(4));
  ASSERT_TRUE(file->extend_with_zeros(1));  // never shortens
  EXPECT_EQ(*file->read_at(0, 9), std::string("ab\0\0", 4));
  EXPECT_TRUE(file->sync());
}

TYPED_TEST(DiskContract, WritesAsManyPiecesAsThereAre) {
  const std::vector<std::string_view> pieces(200, "xy");
  const auto file = this->open("a");
  ASSERT_TRUE(file->write_pieces_at(1, pieces));
  EXPECT_EQ(*file->size(), 401u);
}

TYPED_TEST(DiskContract, AFileLivesOnWithoutItsName) {
  this->put("a", "old");
  this->put("b", "new");
  const auto file = this->open("a");
  ASSERT_TRUE(this->disk.rename(this->path("b"), this->path("a")));
  EXPECT_EQ(this->content("a"), "new");
  EXPECT_EQ(*file->read_at(0, 9), "old");
  ASSERT_TRUE(this->disk.remove(this->path("a")));
  EXPECT_EQ(*file->read_at(0, 9), "old");
  EXPECT_EQ(code_of(this->disk.remove(this->path("a"))), Errc::NotFound);
  EXPECT_EQ(code_of(this->disk.rename(this->path("a"), this->path("b"))), Errc::NotFound);
}

TYPED_TEST(DiskContract, ALinkIsASecondName) {
  this->put("a", "one");
  ASSERT_TRUE(this->disk.link(this->path("a"), this->path("b")));
  ASSERT_TRUE(this->open("a")->write_at(0, "two"));
  ASSERT_TRUE(this->disk.remove(this->path("a")));
  EXPECT_EQ(this->content("b"), "two");
}

TYPED_TEST(DiskContract, FoldersAreMadeListedAndRemoved) {
  ASSERT_TRUE(this->disk.make_dirs(this->path("x/y")));
  ASSERT_TRUE(this->disk.make_dirs(this->path("x/y")));
  for (const char* name : {"x/y/c", "x/b", "x/a"}) this->put(name, "");
  EXPECT_EQ(*this->disk.list(this->path("x")), (std::vector<std::string>{"a", "b", "y"}));
  EXPECT_TRUE(*this->disk.exists(this->path("x/a")));
  EXPECT_FALSE(*this->disk.exists(this->path("x/c")));
  EXPECT_FALSE(this->disk.remove_dir(this->path("x")));  // not empty
  EXPECT_TRUE(this->disk.sync_dir(this->path("x")));
  EXPECT_GT(*this->disk.free_bytes(this->path("x")), 0u);
}

TYPED_TEST(DiskContract, AFileIsReplacedAsAWhole) {
  for (const char* bytes : {"first", "2nd"}) {
    ASSERT_TRUE(write_file_atomically(this->disk, this->path("a"), bytes));
    EXPECT_EQ(*read_file(this->disk, this->path("a"), 100), bytes);
  }
  EXPECT_EQ(*this->disk.list(this->made.dir), std::vector<std::string>{"a"});  // nothing temporary is left
}

TEST(MemoryDiskContract, OnlyWhatWasSyncedOutlivesThePower) {
  FakeDisk made;
  test::SeededRng rng(1);
  const auto file = made.disk.open("/data/a", OpenMode::CreateNew);
  ASSERT_TRUE((*file)->write_at(0, "one"));
  ASSERT_TRUE((*file)->sync());
  ASSERT_TRUE(made.disk.sync_dir("/data"));
  ASSERT_TRUE(made.disk.sync_dir("/"));
  ASSERT_TRUE((*file)->write_at(0, "two"));
  ASSERT_TRUE(write_file_atomically(made.disk, "/data/b", "whole"));
  ASSERT_TRUE(made.disk.rename("/data/b", "/data/c"));
  made.disk.lose_power(rng, test::MemoryDisk::Loss::All);
  EXPECT_EQ(*read_file(made.disk, "/data/a", 100), "one");
  EXPECT_EQ(*read_file(made.disk, "/data/b", 100), "whole");
  EXPECT_FALSE(*made.disk.exists("/data/c"));
  EXPECT_FALSE((*file)->write_at(0, "three"));  // it was open when the power went
}

}  // namespace
}  // namespace rq::io
