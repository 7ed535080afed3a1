#include "cluster/founding_file.h"

#include <gtest/gtest.h>

#include "support/memory_disk.h"

namespace rq::cluster {
namespace {

const Founding kFounding{
    .cluster_id = 0xfedcba9876543210,
    .founder = RaftId{2},
    .members = {{RaftId{2}, "n\"1\"", "h1:4002"}, {RaftId{0xffffffffffffffff}, "n2", "[::1]:4002"}}};

class FoundingFileTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(disk_.make_dirs("/data")); }
  std::optional<Errc> error_of(const std::string& text) {
    EXPECT_TRUE(io::write_file_atomically(disk_, "/data/founding.json", text));
    const auto read = read_founding(disk_, "/data");
    return read ? std::nullopt : std::optional(read.error().code);
  }
  test::MemoryDisk disk_;
};

TEST_F(FoundingFileTest, IsReadAsItWasWritten) {
  EXPECT_EQ(read_founding(disk_, "/data").value(), std::nullopt);
  ASSERT_TRUE(write_founding(disk_, "/data", kFounding));
  EXPECT_EQ(read_founding(disk_, "/data").value(), kFounding);
}

TEST_F(FoundingFileTest, APromiseAndItsEndSurviveALossOfPower) {
  test::SeededRng rng(1);
  ASSERT_TRUE(write_founding(disk_, "/data", kFounding));
  disk_.lose_power(rng, test::MemoryDisk::Loss::All);
  EXPECT_EQ(read_founding(disk_, "/data").value(), kFounding);
  ASSERT_TRUE(remove_founding(disk_, "/data"));
  disk_.lose_power(rng, test::MemoryDisk::Loss::All);
  EXPECT_EQ(read_founding(disk_, "/data").value(), std::nullopt);
  EXPECT_TRUE(remove_founding(disk_, "/data"));  // none is there
}

TEST_F(FoundingFileTest, ADamagedOneOrOneOfANewerVersionIsRefused) {
  const std::string member = R"({"raft_id":"2","node_id":"n1","raft_addr":"h1:4002"})";
  const std::string head = R"({"format":1,"cluster_id":"5","founder":"2","members":[)";
  EXPECT_EQ(error_of(head + member + "]}"), std::nullopt);
  EXPECT_EQ(error_of(""), Errc::Corrupt);
  EXPECT_EQ(error_of(head + member), Errc::Corrupt);
  EXPECT_EQ(error_of("{}"), Errc::Corrupt);
  EXPECT_EQ(error_of(R"({"format":2})"), Errc::Unsupported);
  EXPECT_EQ(error_of(head + "]}"), Errc::Corrupt);
  EXPECT_EQ(error_of(head + "7]}"), Errc::Corrupt);
  EXPECT_EQ(error_of(head + member + R"(,{"raft_id":"3","node_id":"n2"}]})"), Errc::Corrupt);
  EXPECT_EQ(error_of(R"({"format":1,"cluster_id":"5","founder":"3","members":[)" + member + "]}"), Errc::Corrupt);
  EXPECT_EQ(error_of(R"({"format":1,"cluster_id":"x","founder":"2","members":[)" + member + "]}"), Errc::Corrupt);
}

}  // namespace
}  // namespace rq::cluster
