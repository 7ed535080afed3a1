// Which clusters come of which files, without processes: tests/cluster/recovery_test.py has those.
#include "store/recover.h"

#include <gtest/gtest.h>

#include "support/memory_disk.h"
#include "wal/log.h"

namespace rq::store {
namespace {

const std::vector<Peer> kPeers = {{"a", "h:1"}, {"b", "h:2"}, {"c", "h:3"}};

class RecoverTest : public ::testing::Test {
 protected:
  // As a stopped node: what its log says of the cluster.
  LogPosition position(const std::string& node) { return look_at_log(disk_, "/" + node).value_or(LogPosition()); }
  void recover(const std::string& node, const std::string& text = peers_text(kPeers)) {
    ASSERT_TRUE(disk_.make_dirs("/" + node + "/raft"));
    ASSERT_TRUE(io::write_file_atomically(disk_, peers_path("/" + node), text));
    NodeFile file{.cluster_id = 0, .raft_id = RaftId{1}, .node_id = node};
    const Result<bool> done = recover_membership(disk_, "/" + node, file);
    ASSERT_TRUE(done) << done.error().text();
    EXPECT_TRUE(*done);
    EXPECT_EQ(file.cluster_id, position(node).record.cluster_id);
  }
  // With the file in place: whether it was applied.
  bool start(const std::string& node) {
    EXPECT_TRUE(disk_.make_dirs("/" + node + "/raft"));
    EXPECT_TRUE(io::write_file_atomically(disk_, peers_path("/" + node), peers_text(kPeers)));
    NodeFile file = read_node_file(disk_, "/" + node)->value_or(NodeFile{.raft_id = RaftId{1}, .node_id = node});
    const Result<bool> applied = recover_at_start(disk_, "/" + node, file);
    EXPECT_TRUE(applied);
    return applied.value_or(false);
  }
  bool pending(const std::string& node) { return disk_.exists(peers_path("/" + node)).value_or(false); }
  // An entry of its cluster is on its disk; whether it is committed it hasn't heard.
  void go_on(const std::string& node, const std::optional<raft::ConfChange>& change = std::nullopt) {
    auto opened = wal::Log::open(disk_, "/" + node + "/raft", {});
    ASSERT_TRUE(opened);
    const Term term = opened->recovered.hard_state.term.next();
    const Index next{std::max(opened->recovered.last.value, opened->recovered.snapshot.index.value) + 1};
    const raft::Entry entry{.type = change ? raft::EntryType::ConfChange : raft::EntryType::Normal,
                            .term = term,
                            .index = next,
                            .payload = std::make_shared<const std::string>(change ? raft::encode(*change) : "")};
    ASSERT_TRUE(opened->log->append(
        {.entries = {&entry, 1},
         .hard_state = raft::HardState{.term = term, .vote = {}, .commit = opened->recovered.hard_state.commit}}));
    ASSERT_TRUE(opened->log->sync());
  }
  std::uint32_t number(const std::string& node) { return recovery_number(kPeers, position(node).record); }
  test::MemoryDisk disk_;
};

TEST_F(RecoverTest, ReadersOfOneFileAgree) {
  recover("a");
  recover("b");
  EXPECT_EQ(position("a").record.cluster_id, position("b").record.cluster_id);
  recover("a");  // once more, and nothing happened in between
  EXPECT_EQ(number("a"), 1u);
  EXPECT_EQ(position("a").record.cluster_id, position("b").record.cluster_id);
}

TEST_F(RecoverTest, KeepsAnAttachmentThatWasCommittedButNotApplied) {
  recover("a");
  const replica::Attachment catalog{1, std::make_shared<const std::string>("catalog")};
  go_on("a", raft::ConfChange{.context = replica::attachment_context({.raft_id = RaftId{1}}, 1, {catalog})});
  {
    const LogPosition before = position("a");
    auto opened = wal::Log::open(disk_, "/a/raft", {});
    ASSERT_TRUE(
        opened->log->append({.hard_state = raft::HardState{.term = before.term, .vote = {}, .commit = before.last}}));
    ASSERT_TRUE(opened->log->sync());
  }
  for (int recoveries = 0; recoveries < 2; ++recoveries) {
    recover("a");
    EXPECT_EQ(position("a").record.attachment, catalog);
  }
}

TEST_F(RecoverTest, AUseThatWentOnCountsThoughItsCommitWasNotHeardOf) {
  recover("a");
  go_on("a");
  recover("a");
  EXPECT_EQ(number("a"), 2u);
  EXPECT_EQ(recovery_number({{"a", "h:1"}}, position("a").record), 0u);  // that is another file
}

TEST_F(RecoverTest, WhoKnowsLessTakesTheNumberOver) {
  recover("a");
  go_on("a");
  recover("a");
  recover("c");
  const auto last = last_recovery(disk_, "/c");
  ASSERT_TRUE(last);
  ASSERT_TRUE(*last);
  EXPECT_EQ((*last)->number, 1u);
  EXPECT_GT((*last)->term, position("c").last_term);
  ASSERT_TRUE(settle_at(disk_, "/c", (*last)->peers, number("a")));
  NodeFile file{.cluster_id = 0, .raft_id = RaftId{1}, .node_id = "c"};
  ASSERT_TRUE(recover_membership(disk_, "/c", file).value_or(false));
  EXPECT_EQ(number("c"), 2u);
  EXPECT_EQ(position("a").record.cluster_id, position("c").record.cluster_id);
}

// A node of the old cluster may have been through elections that the others never heard of.
TEST_F(RecoverTest, NoTailOfBeforeOutranksWhatIsWrittenBehind) {
  recover("a");
  recover("b");
  for (int i = 0; i < 50; ++i) go_on("b");
  const Term tail = position("b").last_term;
  recover("a", peers_text({{"a", "h:1"}}));
  go_on("a");
  EXPECT_GT(position("a").last_term, tail);
}

TEST_F(RecoverTest, AnEmptyDirectoryLeavesTheFilePendingAndEntersWithoutALog) {
  EXPECT_FALSE(start("a"));
  EXPECT_TRUE(pending("a"));
  ASSERT_TRUE(enter_recovery(disk_, "/a", kPeers, 1, "a"));
  EXPECT_FALSE(start("a"));  // the same file again
  EXPECT_FALSE(pending("a"));
  EXPECT_TRUE(position("a").empty);
  recover("b");
  const auto state = recovery_state(disk_, "/a");
  ASSERT_TRUE(state && *state && (*state)->applied);
  EXPECT_EQ((*state)->record.cluster_id, position("b").record.cluster_id);
}

TEST_F(RecoverTest, TheSameFileAtASecondStartChangesNothing) {
  recover("a");
  const Term term = position("a").term;
  EXPECT_FALSE(start("a"));
  EXPECT_FALSE(pending("a"));
  EXPECT_EQ(position("a").term, term);
  go_on("a");
  EXPECT_FALSE(start("a"));
  EXPECT_TRUE(pending("a"));
  EXPECT_EQ(number("a"), 1u);
}

TEST_F(RecoverTest, TheVotersOfBeforeAreRememberedUntilTheClusterHasRun) {
  recover("a");
  go_on("a");
  recover("a", peers_text({{"a", "h:1"}, {"[::1]:2", "[::1]:2"}}));
  recover("a", peers_text({{"a", "h:1"}}));
  const auto state = recovery_state(disk_, "/a");
  ASSERT_TRUE(state && *state);
  EXPECT_EQ((*state)->voters, (std::vector<std::string>{"a", "b", "c"}));
  go_on("a");
  const auto later = recovery_state(disk_, "/a");
  ASSERT_TRUE(later);
  EXPECT_FALSE(*later);
}

TEST_F(RecoverTest, TheVotersAreUncertainOnlyWhileAnEntryWouldChangeThem) {
  for (const auto type : {raft::ConfChangeType::AddVoter, raft::ConfChangeType::Remove}) {
    const std::string node = type == raft::ConfChangeType::AddVoter ? "a" : "b";
    recover(node);
    go_on(node, raft::ConfChange{.steps = {{type, position(node).conf.voters.front()}}});
    recover(node);
    EXPECT_EQ(last_recovery(disk_, "/" + node).value()->voters.size(), node == "a" ? 3u : 0u);
  }
}

}  // namespace
}  // namespace rq::store
