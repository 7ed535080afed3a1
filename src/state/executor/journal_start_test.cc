// What a start makes of the journal: the states that it allows, and files that are damaged. No node stays down for its
// journal, nor does it lose anything else by it.
#include <gtest/gtest.h>

#include <map>

#include "base/crc32c.h"
#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using test::execute;

const std::string kFile = "/data/journal/00000000000000000001";

test::Entry mark(Index index, std::uint32_t capture) {
  pb::Proposal proposal;
  proposal.mutable_journal()->set_capture(capture);
  test::Entry entry = test::entry_of(index, {});
  entry.proposals.push_back(proposal.SerializeAsString());
  return entry;
}

// Captured from the beginning. The log is cut behind the last entry, which wrote no page.
class JournalStart : public ::testing::Test, public test::Rig {
 protected:
  void SetUp() override {
    options().capture = true;
    open();
    apply({execute({"CREATE TABLE t(a)"})});
    for (int i = 0; i < 3; ++i) apply({execute({"INSERT INTO t VALUES(1)"})});
    ASSERT_TRUE(executor().make_durable());
    apply({execute({"UPDATE t SET a=a"})});
    apply({execute({"UPDATE t SET a=a WHERE a=2"})});
    ASSERT_TRUE(executor().make_durable());
    ASSERT_EQ(executor().durable_index(), Index{7});
    close();
    whole_ = disk().contents(kFile);
  }
  // Whether it still has all changes. Else it begins anew, with the next one.
  bool kept(const std::string& bytes) {
    disk().overwrite(kFile, bytes);
    const auto opened = try_open();
    EXPECT_TRUE(opened) << opened.error().text();
    if (!opened) return false;
    EXPECT_EQ(executor().applied_index(), Index{7});
    const Index after = executor().journal().held().after;
    EXPECT_TRUE(after == Index{} || after == Index{7}) << after.value;
    apply({execute({"INSERT INTO t VALUES(2)"})});
    EXPECT_EQ(rows("SELECT count(*) FROM t"), "4\n");
    const auto piece = executor().journal().read(Index{7})->next({});
    EXPECT_TRUE(piece && piece->index == Index{8} && piece->rows.size() == 1);
    close();
    return after == Index{};
  }
  void put_back(const std::map<std::string, std::string>& files) {
    const auto names = disk().list("/data/journal");
    for (const std::string& name : *names) ASSERT_TRUE(disk().remove("/data/journal/" + name));
    for (const auto& [path, bytes] : files) disk().overwrite(path, bytes);
  }
  std::map<std::string, std::string> all_files() {
    std::map<std::string, std::string> files;
    const auto names = disk().list("/data");
    for (const std::string& name : *names)
      if (name.starts_with("db.")) files["/data/" + name] = disk().contents("/data/" + name);
    return files;
  }

  std::string whole_;
};

TEST_F(JournalStart, GoesOnWithoutAJournalThatIsCutOrDamagedAnywhere) {
  const auto files = all_files();
  EXPECT_TRUE(kept(whole_));
  for (std::size_t at = 0; at < whole_.size(); ++at) {
    SCOPED_TRACE("at byte " + std::to_string(at));
    put_back(files);
    EXPECT_FALSE(kept(whole_.substr(0, at)));
    put_back(files);
    std::string damaged = whole_;
    damaged[at] = static_cast<char>(damaged[at] ^ 0x10);
    EXPECT_FALSE(kept(damaged));
    if (HasFailure()) return;
  }
}

TEST_F(JournalStart, GoesOnWithoutAJournalOfALaterVersion) {
  std::string later = whole_;
  later[4] = 2;
  const std::uint32_t checksum = crc32c(std::string_view(later).substr(4, 60));
  later.replace(0, 4, reinterpret_cast<const char*>(&checksum), 4);
  EXPECT_FALSE(kept(later));
}

// Between two epochs of SQLite's WAL: the ledger has lines of states of both journals.
TEST_F(JournalStart, KeepsAJournalThatWasBegunBehindAnother) {
  open();
  ASSERT_TRUE(apply_entry(mark(Index{8}, 1), false));
  apply({execute({"INSERT INTO t VALUES(2)"})});
  ASSERT_TRUE(apply_entry(mark(Index{10}, 2), false));
  apply({execute({"INSERT INTO t VALUES(3)"})});
  for (int start = 0; start < 2; ++start) {
    reopen();
    EXPECT_EQ(executor().applied_index(), Index{11});
    EXPECT_EQ(executor().journal().held().after, Index{10});
    EXPECT_TRUE(executor().journal().read(Index{10})->next({}));
  }
}

// The state before may come back, and needs them.
TEST_F(JournalStart, KeepsTheFilesUntilTheSwitchIsDurable) {
  open();
  disk().fail_syncs(Errc::Io);
  ASSERT_TRUE(apply_entry(mark(Index{8}, 1), false));
  EXPECT_FALSE(executor().journal().held().on);
  close();
  disk().heal();
  rq::test::SeededRng rng(1);
  disk().lose_power(rng, rq::test::MemoryDisk::Loss::All);
  open();
  EXPECT_EQ(executor().applied_index(), Index{7});
  EXPECT_TRUE(executor().journal().held().on);
  EXPECT_EQ(executor().journal().held().after, Index{});
}

TEST_F(JournalStart, AFailedSyncStopsTheExecutorEvenIfTheEntryWritesNoPage) {
  open();
  const test::Entry entry = test::entry_of(next(), {execute({"UPDATE t SET a=a"})});
  disk().leave_free(0);  // after a failed append, the retry must truncate and sync the change log
  ASSERT_FALSE(apply_entry(entry));
  ASSERT_FALSE(executor().stopped());
  disk().set_capacity(UINT64_MAX);
  disk().fail_syncs(Errc::Io);
  EXPECT_FALSE(apply_entry(entry));
  EXPECT_TRUE(executor().stopped());
}

// SQLite goes on with the schema's version of what was rolled back.
TEST(CaptureAgain, ARepeatedEntryLeavesTheRecordOfAFirstTry) {
  test::Rig rig;
  rig.options().capture = true;
  rig.open();
  rig.apply({execute({"CREATE TABLE t(a)"})});
  const test::Entry entry = test::entry_of(Index{3}, {execute({"CREATE TABLE u(a)"})});
  rig.disk().leave_free(0);
  ASSERT_FALSE(rig.apply_entry(entry));
  rig.disk().set_capacity(UINT64_MAX);
  ASSERT_TRUE(rig.apply_entry(entry));
  rig.apply({execute({"INSERT INTO u VALUES(1)"})});
  rig.apply({execute({"BEGIN", "CREATE TABLE v(a)", "ROLLBACK", "SELECT 1"})});
  rig.apply({execute({"VACUUM"})});
  rig.apply({execute({"INSERT INTO u VALUES(2)"})});
  const auto reader = rig.executor().journal().read(Index{1});
  for (const bool changed : {true, true, false, false, false, false}) {
    const auto piece = reader->next({});
    ASSERT_TRUE(piece);
    EXPECT_EQ(piece->schema_changed, changed) << piece->index.value;
  }
}

}  // namespace
}  // namespace rq::executor
