// Taking a snapshot of one executor and installing it in another, also while the disk fails.
#include <gtest/gtest.h>

#include <set>

#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using test::execute;

class Snapshots : public ::testing::Test, public test::Rig {
 protected:
  void SetUp() override { open(); }
};

// Copies a snapshot's image to a file on `disk`, and returns its path.
std::string take_image(Executor& from, const raft::MachineSnapshot& snapshot, rq::test::MemoryDisk& disk,
                       std::size_t piece = 64u << 10) {
  (void)disk.make_dirs("/data/staging");
  const std::string path = "/data/staging/image";
  const auto file = *disk.open(path, io::OpenMode::CreateOrOpen);
  EXPECT_TRUE(file->truncate(0));
  for (std::uint64_t at = 0; at < snapshot.bytes;) {
    const auto bytes = from.read_image(snapshot.id, at, piece);
    if (!bytes) {
      ADD_FAILURE() << bytes.error().text();
      return path;
    }
    EXPECT_TRUE(file->write_at(at, *bytes));
    at += bytes->size();
  }
  EXPECT_TRUE(file->sync());
  EXPECT_TRUE(disk.sync_dir("/data/staging"));
  EXPECT_TRUE(disk.sync_dir("/data"));
  return path;
}

TEST_F(Snapshots, SnapshotShowsItsStateWhileWritesAndCheckpointsGoOn) {
  run(execute({"CREATE TABLE t(v)", "INSERT INTO t VALUES(1),(2)"}));
  run(execute({"INSERT INTO t VALUES(zeroblob(100000))", "INSERT INTO t VALUES(3)"}));
  const auto snapshot = executor().snapshot();
  ASSERT_TRUE(snapshot) << snapshot.error().text();
  const std::string before = rows("SELECT sum(length(v)), count(*), (SELECT last_insert_rowid()) FROM t");
  run(execute({"DELETE FROM t", "CREATE TABLE other(x)"}));
  ASSERT_TRUE(executor().checkpoint());
  Rig fresh;
  fresh.open();
  const std::string image = take_image(executor(), *snapshot, fresh.disk());
  executor().release(snapshot->id);
  EXPECT_EQ(executor().read_image(snapshot->id, 0, 4096).error().code, Errc::NotFound);
  const auto restored = fresh.executor().restore(*snapshot, image);
  ASSERT_TRUE(restored) << restored.error().text();
  EXPECT_EQ(fresh.executor().applied_index(), snapshot->index);
  EXPECT_EQ(fresh.rows("SELECT sum(length(v)), count(*), (SELECT last_insert_rowid()) FROM t"), before);
  fresh.reopen();
  EXPECT_EQ(fresh.executor().applied_index(), snapshot->index);
  EXPECT_EQ(fresh.rows("SELECT sum(length(v)), count(*), (SELECT last_insert_rowid()) FROM t"), before);
}

// A receiver that resumes a transfer must never get a part of another image, even after the sender has restarted.
TEST_F(Snapshots, NoTwoImagesHaveOneIdAlsoAcrossStarts) {
  std::set<std::uint64_t> ids;
  for (int start = 0; start < 3; ++start) {
    for (int i = 0; i < 3; ++i) {
      const auto snapshot = executor().snapshot();
      ASSERT_TRUE(snapshot);
      EXPECT_NE(snapshot->id, 0u);
      EXPECT_TRUE(ids.insert(snapshot->id).second);
      if (i == 0) executor().release(snapshot->id);
    }
    const std::uint64_t old = *ids.begin();
    reopen();
    EXPECT_EQ(executor().read_image(old, 0, 4096).error().code, Errc::NotFound);
  }
}

// Each disk call of the installation fails in turn, once or until the repair. No entry is applied twice or skipped.
TEST_F(Snapshots, AnExchangeThatFailsHalfWayIsFinishedOrUndone) {
  Rig leader;
  leader.open();
  std::vector<test::Entry> log;
  for (int i = 0; i < 6; ++i) {
    log.push_back(
        test::entry_of(leader.next(), {execute({i == 0 ? "CREATE TABLE t(v INTEGER PRIMARY KEY)"
                                                       : "INSERT INTO t VALUES(" + std::to_string(i) + ")"})}));
    ASSERT_TRUE(leader.apply_entry(log.back()));
  }
  const auto snapshot = leader.executor().snapshot();
  ASSERT_TRUE(snapshot);
  log.push_back(test::entry_of(leader.next(), {execute({"INSERT INTO t VALUES(6)"})}));
  int finished = 0, undone = 0, late = 0;
  for (const bool until_mended : {false, true}) {
    bool failing = true;
    for (unsigned call = 1; failing; ++call) {
      ASSERT_LT(call, 500u);
      Rig member;
      member.open();
      for (int i = 0; i < 2; ++i) ASSERT_TRUE(member.apply_entry(log[static_cast<std::size_t>(i)]));
      const std::string image = take_image(leader.executor(), *snapshot, member.disk());
      member.disk().fail_call(call, Errc::Io, until_mended);
      const auto restored = member.executor().restore(*snapshot, image);
      failing = member.disk().failed();
      member.disk().heal();
      if (restored) {
        EXPECT_EQ(member.executor().applied_index(), snapshot->index) << call;
        ++finished;
      } else if (member.executor().applied_index() == Index{3}) {
        ++undone;
      }
      // The caller goes on behind what it takes for applied.
      const std::size_t from = restored ? log.size() - 1 : 2;
      for (std::size_t i = from; i < log.size(); ++i) {
        const Index before = member.executor().applied_index();
        ASSERT_TRUE(member.apply_entry(log[i], false)) << call;
        late += !restored && i == from && member.executor().applied_index() > log[i].index && before < log[i].index;
      }
      EXPECT_EQ(member.executor().applied_index(), log.back().index) << call;
      EXPECT_EQ(member.rows("SELECT group_concat(v) FROM (SELECT v FROM t ORDER BY v)"), "1,2,3,4,5,6\n") << call;
    }
  }
  EXPECT_GT(finished, 2);
  EXPECT_GT(undone, 2);
  EXPECT_GT(late, 2);
}

// The old database is opened again after the failure, and recovery no longer finds its last entry.
TEST_F(Snapshots, AFailedExchangeDoesNotContinueFromAnEarlierState) {
  Rig leader;
  leader.open();
  std::vector<test::Entry> log;
  for (const char* sql : {"CREATE TABLE t(v)", "INSERT INTO t VALUES(1)", "INSERT INTO t VALUES(2)"}) {
    log.push_back(test::entry_of(leader.next(), {execute({sql})}));
    ASSERT_TRUE(leader.apply_entry(log.back()));
  }
  const auto snapshot = leader.executor().snapshot();
  ASSERT_TRUE(snapshot);
  for (const bool gets_snapshot : {false, true}) {
    Rig member;
    member.open();
    const std::string image = take_image(leader.executor(), *snapshot, member.disk());
    ASSERT_TRUE(member.apply_entry(log[0]) && member.executor().checkpoint() && member.apply_entry(log[1]));
    member.disk().fail_write_back();
    member.disk().drop_lost_pages_at(1);
    ASSERT_FALSE(member.executor().restore(*snapshot, "/data/missing"));
    for (int attempt = 0; attempt < 5; ++attempt)  // each file reports its error once
      ASSERT_FALSE(member.apply_entry(log[2], false)) << member.rows("SELECT v FROM t");
    EXPECT_TRUE(member.executor().stopped());
    EXPECT_EQ(member.executor().applied_index(), log[1].index);
    if (gets_snapshot) {
      ASSERT_TRUE(member.executor().restore(*snapshot, image));
    } else {
      member.reopen();
      ASSERT_EQ(member.next(), log[1].index);
      ASSERT_TRUE(member.apply_entry(log[1]) && member.apply_entry(log[2]));
    }
    EXPECT_FALSE(member.executor().stopped());
    EXPECT_EQ(member.rows("SELECT v FROM t"), "1\n2\n");
  }
}

}  // namespace
}  // namespace rq::executor
