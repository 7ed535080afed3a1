#include "upgrade/copy.h"

#include <gtest/gtest.h>

#include "import/placement.h"
#include "store/node_file.h"
#include "support/memory_disk.h"

namespace rq::upgrade {
namespace {

using test::MemoryDisk;
using test::SeededRng;

const Claim kClaim{.cluster_id = 77,
                   .at = {Term{5}, Index{1200}},
                   .members = {{.raft_id = RaftId{1}, .node_id = "n1", .raft_addr = "h1:4002"},
                               {.raft_id = RaftId{2}, .node_id = "n2", .raft_addr = "h2:4002"},
                               {.raft_id = RaftId{3}, .node_id = "n3", .raft_addr = "h3:4002", .read_replica = true}},
                   .named = true,
                   .database_bytes = 8,
                   .ledger_bytes = 6};
const Position kOwn{Term{5}, Index{1100}};

Result<> stage(MemoryDisk& disk) {
  RQ_CHECK(import::discard_staging(disk, "/data"));
  RQ_CHECK(disk.make_dirs("/data/import.staging"));
  RQ_CHECK(io::write_file_atomically(disk, "/data/import.staging/db.sqlite", "database"));
  return io::write_file_atomically(disk, "/data/import.staging/db.ledger", "ledger");
}

Result<> keep(MemoryDisk& disk) {
  RQ_CHECK(stage(disk));
  return keep_copy(disk, "/data", {.claim = kClaim, .copied_at = kOwn}, "n2");
}

// None, or all of it.
::testing::AssertionResult whole_or_none(MemoryDisk& disk) {
  const auto copy = read_copy(disk, "/data");
  if (!copy) return ::testing::AssertionFailure() << copy.error().text();
  if (!*copy) return ::testing::AssertionSuccess();
  if ((*copy)->claim != kClaim || (*copy)->copied_at != kOwn) return ::testing::AssertionFailure() << "another claim";
  const auto node = store::read_node_file(disk, "/data/import.copy");
  if (!node || !*node || **node != store::NodeFile{77, RaftId{2}, "n2", {}})
    return ::testing::AssertionFailure() << "no node file, or another";
  if (disk.contents("/data/import.copy/db.sqlite") != "database" ||
      !disk.exists("/data/import.copy/raft").value_or(false))
    return ::testing::AssertionFailure() << "half a copy";
  return ::testing::AssertionSuccess();
}

TEST(UpgradeCopy, IsWholeOrNoneWheneverTheProcessOrThePowerDies) {
  SeededRng rng(1);
  for (const bool discard : {false, true}) {
    bool survived = false;
    for (std::uint64_t n = 1; !survived; ++n) {
      ASSERT_LT(n, 500u);
      for (const int loss : {-1, 0, 1, 2}) {
        SCOPED_TRACE((discard ? "discarding, call " : "keeping, call ") + std::to_string(n) + ", loss " +
                     std::to_string(loss));
        MemoryDisk disk;
        ASSERT_TRUE(disk.make_dirs("/data"));
        if (discard) {
          ASSERT_TRUE(keep(disk));
        }
        disk.fail_call(n, Errc::Io, true);
        survived = (discard ? import::discard_copy(disk, "/data") : keep(disk)).has_value();
        if (loss >= 0) disk.lose_power(rng, static_cast<MemoryDisk::Loss>(loss));
        disk.heal();
        EXPECT_TRUE(whole_or_none(disk));
        if (survived) {
          EXPECT_EQ(read_copy(disk, "/data")->has_value(), !discard);
        }
        EXPECT_TRUE(import::discard_copy(disk, "/data"));
        EXPECT_TRUE(import::discard_staging(disk, "/data"));
        EXPECT_FALSE(disk.exists("/data/import.copy").value_or(true));
      }
    }
  }
}

TEST(UpgradeCopy, ThatIsDamagedIsNotTakenForNone) {
  MemoryDisk disk;
  ASSERT_TRUE(disk.make_dirs("/data"));
  ASSERT_TRUE(keep(disk));
  std::string claim = disk.contents("/data/import.copy/claim");
  claim[claim.size() / 2] ^= 1;
  disk.overwrite("/data/import.copy/claim", claim);
  const auto copy = read_copy(disk, "/data");
  ASSERT_FALSE(copy);
  EXPECT_EQ(copy.error().code, Errc::Corrupt);
}

TEST(UpgradeCopy, TakesThePlaceOfTheOldFiles) {
  MemoryDisk disk;
  ASSERT_TRUE(disk.make_dirs("/data"));
  disk.overwrite("/data/raft.db", "old");
  ASSERT_TRUE(keep(disk));
  ASSERT_TRUE(import::mark_copy_ready(disk, "/data"));
  ASSERT_TRUE(import::finish_placement(disk, "/data"));
  EXPECT_EQ(disk.contents("/data/pre-import/raft.db"), "old");
  EXPECT_EQ(disk.contents("/data/db.sqlite"), "database");
  EXPECT_EQ(disk.list("/data").value(),
            (std::vector<std::string>{"db.ledger", "db.sqlite", "node.json", "pre-import", "raft"}));
}

TEST(UpgradeCopy, AnEntryKnowsTheOtherMembers) {
  MemoryDisk disk;
  ASSERT_TRUE(disk.make_dirs("/data"));
  disk.overwrite("/data/raft.db", "old");
  ASSERT_TRUE(make_entry(disk, "/data", 77, kClaim.members, "n1"));
  ASSERT_TRUE(import::finish_placement(disk, "/data"));
  const auto node = store::read_node_file(disk, "/data");
  ASSERT_TRUE(node && *node);
  EXPECT_EQ(**node, (store::NodeFile{77, RaftId{1}, "n1", {{RaftId{2}, "h2:4002"}, {RaftId{3}, "h3:4002"}}}));
  EXPECT_FALSE(disk.exists("/data/raft.db").value_or(true));
}

}  // namespace
}  // namespace rq::upgrade
