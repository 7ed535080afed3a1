#include "replica/driver.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <utility>

#include "replica/group.h"
#include "replica/holds.h"
#include "replica/snapshot_data.h"
#include "replica/test_rig.h"

namespace rq::replica {
namespace {

using namespace test;

// ---- proposals

TEST_F(DriverTest, OneGroupIsFormedWhileTheOneBeforeIsSynced) {
  lead();
  propose("a");
  run();
  ASSERT_EQ(outputs.persisted.size(), 1u);
  propose("b");
  propose("c");
  run();
  EXPECT_EQ(outputs.persisted.size(), 1u);
  synced();
  driver.applied(Index{2});
  run(1ms);
  ASSERT_EQ(outputs.persisted.size(), 2u);
  const auto group = read_group(*outputs.persisted[1].entries.at(0).payload);
  ASSERT_TRUE(group);
  ASSERT_EQ(group->proposals.size(), 2u);
  EXPECT_EQ(group->proposals[0], "b");
  EXPECT_EQ(group->proposals[1], "c");
}

// Its clients are about to write again: one group for all is cheaper.
TEST_F(DriverTest, TheNextGroupWaitsForTheClientsOfTheLastButNotForLong) {
  lead();
  for (const char* const write : {"a", "b"}) propose(write);
  run();
  synced();
  propose("c");
  run();
  EXPECT_EQ(outputs.persisted.size(), 1u);
  const SteadyTime again = driver.next_deadline();
  EXPECT_GT(again, clock.now());
  EXPECT_LT(again, clock.now() + 1ms);
  driver.applied(Index{2});
  propose("d");
  run();
  EXPECT_EQ(outputs.persisted.size(), 1u);
  propose("e");
  run();
  ASSERT_EQ(outputs.persisted.size(), 2u);
  EXPECT_EQ(read_group(*outputs.persisted[1].entries.at(0).payload)->proposals.size(), 3u);
  EXPECT_EQ(driver.next_deadline(), clock.now() + timing.tick);
}

// A checkpoint can follow the response, before the entry counts as applied.
TEST_F(DriverTest, ALoneClientDoesNotWaitForItsOwnAcknowledgedWrite) {
  lead();
  propose("a");
  run();
  synced();
  driver.applied(Index{1}, Index{UINT64_MAX});
  propose("b");
  run();
  EXPECT_EQ(outputs.persisted.size(), 2u);
}

TEST_F(DriverTest, AProposalThatMustStandAloneGetsAnEntryOfItsOwn) {
  lead();
  propose("a");
  driver.propose({.bytes = "alone", .alone = true});
  propose("b");
  for (int entry = 1; entry <= 3; ++entry) {
    run();
    ASSERT_EQ(outputs.persisted.size(), static_cast<std::size_t>(entry));
    EXPECT_EQ(read_group(*outputs.persisted.back().entries.at(0).payload)->proposals.size(), 1u);
    synced();
    driver.applied(Index{UINT64_MAX});
    clock.advance(1ms);
  }
}

TEST_F(DriverTest, RefusesWhatItCannotTake) {
  start();
  EXPECT_EQ(propose("a")->told, Told{Errc::LeaderNotFound});
  become(raft::Role::Follower, 2, 2);
  EXPECT_EQ(propose("a")->told, Told{Errc::NotLeader});
  become(raft::Role::Leader, 1, 3);
  for (std::size_t i = 0; i < limits.queue_requests; ++i) EXPECT_EQ(propose("a")->told, Told{});
  EXPECT_EQ(propose("a")->told, Told{Errc::Busy});
  driver.disk_full(true);
  EXPECT_EQ(driver.queued_bytes(), 0u);
  EXPECT_EQ(propose("a")->told, Told{Errc::NoSpace});
  driver.disk_full(false);
  EXPECT_EQ(propose(std::string(1001, 'a'))->told, Told{Errc::TooLarge});
  EXPECT_EQ(propose("a")->told, Told{});
}

TEST_F(DriverTest, WhatFindsNoPlaceInTheLogInTimeExpires) {
  lead();
  const auto in_log = propose("a", clock.now());
  run();
  const auto waits = propose("b", clock.now());
  run(limits.enqueue_time + 1s);
  EXPECT_EQ(in_log->told, Told{});
  EXPECT_EQ(waits->told, Told{Errc::Timeout});
  EXPECT_EQ(driver.queued_bytes(), 1u);
}

// The disks of a majority are full: it answers, and writes nothing.
TEST_F(DriverTest, WhatNobodyWritesIsToldInTime) {
  lead();
  const auto fate = propose("a");
  run();
  run(29s);
  EXPECT_EQ(fate->told, Told{});
  run(2s);
  EXPECT_EQ(fate->told, Told{Errc::Timeout});
  commit(outputs.persisted[0].entries.at(0));  // it takes effect in the end
  ASSERT_EQ(outputs.applied.size(), 1u);
  EXPECT_EQ(outputs.applied[0].waiters, std::vector<std::shared_ptr<raft::Waiter>>{nullptr});
}

TEST_F(DriverTest, ACommittedGroupTakesItsWaitersAlong) {
  lead();
  const auto fate = propose("a");
  run();
  commit(outputs.persisted[0].entries.at(0));
  ASSERT_EQ(outputs.applied.size(), 1u);
  ASSERT_EQ(outputs.applied[0].waiters.size(), 1u);
  EXPECT_EQ(outputs.applied[0].waiters[0], fate);
  EXPECT_EQ(fate->told, Told{});
  EXPECT_EQ(driver.queued_bytes(), 0u);
}

TEST_F(DriverTest, AnEntryOfAnotherTermInAGroupsPlaceMeansItWasReplaced) {
  lead();
  const auto fate = propose("a");
  run();
  raft::Entry other = outputs.persisted[0].entries.at(0);
  other.term = Term{3};
  commit(other);
  EXPECT_TRUE(outputs.applied.at(0).waiters.empty());
  EXPECT_EQ(fate->told, Told{Errc::LeadershipLost});
}

TEST_F(DriverTest, ALeaderThatLosesTellsWhatIsKnownOfEach) {
  lead();
  const auto in_log = propose("a");
  run();
  const auto waits = propose("b");
  read();
  driver.change_membership({}, clock.now() + 1h, note_conf());
  become(raft::Role::Follower, 2, 3);
  EXPECT_EQ(in_log->told, Told{Errc::LeadershipLost});
  EXPECT_EQ(waits->told, Told{Errc::NotLeader});
  ASSERT_EQ(reads.size(), 1u);
  EXPECT_EQ(reads[0], Errc::NotLeader);
  ASSERT_EQ(confs.size(), 1u);
  EXPECT_EQ(driver.queued_bytes(), 0u);
}

TEST_F(DriverTest, AnEngineThatStoppedTakesNothingAnyMore) {
  lead();
  const auto fate = propose("a");
  run();
  engine->step_fails = true;
  driver.step({raft::Message{.from = RaftId{2}}});
  ASSERT_TRUE(driver.broken());
  EXPECT_EQ(fate->told, Told{Errc::Internal});
  EXPECT_EQ(propose("b")->told, Told{Errc::Internal});
}

TEST_F(DriverTest, ALogThatFailedFailsAllThatWaits) {
  lead();
  const auto fate = propose("a");
  driver.log_failed({Errc::Io, "gone"});
  EXPECT_EQ(fate->told, Told{Errc::Io});
  read();
  EXPECT_EQ(reads.at(0), Errc::Io);
}

// The others elect another leader; who asked us for a weak read would get old rows for ever.
TEST_F(DriverTest, ALeaderWhoseLogFailedLeadsNoMoreAndHearsOfTheNext) {
  lead();
  read();
  driver.change_membership({}, clock.now() + 1h, note_conf());
  ASSERT_TRUE(driver.leads());
  driver.log_failed({Errc::Io, "gone"});
  run();
  EXPECT_FALSE(driver.leads());
  EXPECT_EQ(outputs.role_told.role, raft::Role::Follower);
  EXPECT_EQ(outputs.role_told.leader, RaftId{});
  EXPECT_EQ(reads.at(0), Errc::Io);
  EXPECT_EQ(confs.size(), 1u);
  driver.step({raft::Message{.type = raft::MessageType::RequestVote, .from = RaftId{2}, .term = Term{3}}});
  EXPECT_EQ(driver.leader(), RaftId{});
  driver.step({raft::Message{.type = raft::MessageType::Heartbeat, .from = RaftId{3}, .term = Term{3}}});
  EXPECT_EQ(outputs.role_told.leader, RaftId{3});
  EXPECT_EQ(outputs.role_told.term, Term{3});
  EXPECT_EQ(driver.status().leader, RaftId{3});
}

// Who has most of the log can win at once, without waiting for a time-out.
TEST_F(DriverTest, ALeaderWhoseLogFailedCallsItsSuccessor) {
  lead();
  have_peers({{.id = RaftId{2}, .match = Index{4}, .recent_active = true},
              {.id = RaftId{3}, .match = Index{6}, .recent_active = true},
              {.id = RaftId{4}, .match = Index{9}, .learner = true, .recent_active = true}});
  outputs.sent.clear();
  driver.log_failed({Errc::Io, "gone"});
  run();
  run(1s);
  ASSERT_EQ(outputs.sent.size(), 1u);
  EXPECT_EQ(outputs.sent[0].type, raft::MessageType::TimeoutNow);
  EXPECT_EQ(outputs.sent[0].from, RaftId{1});
  EXPECT_EQ(outputs.sent[0].to, RaftId{3});
  EXPECT_EQ(outputs.sent[0].term, Term{2});
}

// It votes and logs, but what it would answer may not outlive a restart.
TEST_F(DriverTest, ALeaderWhoseMachineFailedHandsOverAndTakesNothing) {
  lead();
  have_peers({{.id = RaftId{3}, .match = Index{6}, .recent_active = true}});
  const auto in_log = propose("a");
  run();
  const auto waits = propose("b");
  driver.machine_failed({Errc::Io, "gone"});
  EXPECT_EQ(in_log->told, Told{Errc::Io});
  EXPECT_EQ(waits->told, Told{Errc::TransferInProgress});
  EXPECT_EQ(propose("c")->told, Told{Errc::TransferInProgress});
  run();
  EXPECT_EQ(engine->transfers, std::vector{RaftId{3}});
  EXPECT_FALSE(driver.broken());
}

TEST_F(DriverTest, ALoneLeaderWhoseDiskFailedGoesOnBeingRead) {
  record.base_conf = voters({RaftId{1}});
  lead();
  driver.machine_failed({Errc::Io, "gone"});
  EXPECT_EQ(propose("a")->told, Told{Errc::Io});  // there is nobody else to try
  driver.log_failed({Errc::Io, "gone"});
  run();
  EXPECT_TRUE(driver.leads());
  EXPECT_EQ(propose("a")->told, Told{Errc::Io});
}

// ---- durability

TEST_F(DriverTest, AnswersThatDependOnTheDiskWaitForIt) {
  start();
  raft::Ready writes{.must_sync = true};
  writes.messages.push_back({.type = raft::MessageType::Heartbeat, .to = RaftId{2}});
  writes.messages_after_persist.push_back(
      {.type = raft::MessageType::AppendResponse, .to = RaftId{2}, .index = Index{5}});
  writes.hard_state = raft::HardState{.term = Term{4}};
  engine->say(std::move(writes));
  raft::Ready behind;  // writes nothing, and yet must not overtake
  behind.messages_after_persist.push_back(
      {.type = raft::MessageType::AppendResponse, .to = RaftId{2}, .index = Index{6}});
  engine->say(std::move(behind));
  run();
  ASSERT_EQ(outputs.sent.size(), 1u);
  EXPECT_EQ(outputs.sent[0].type, raft::MessageType::Heartbeat);
  EXPECT_TRUE(engine->persisted_numbers.empty());
  synced();
  EXPECT_EQ(engine->persisted_numbers, std::vector<std::uint64_t>{2});
  ASSERT_EQ(outputs.sent.size(), 3u);
  EXPECT_EQ(outputs.sent[1].index, Index{5});
  EXPECT_EQ(outputs.sent[2].index, Index{6});
}

TEST_F(DriverTest, AMovedCommitAloneIsWrittenWithTheNextBatch) {
  start();
  engine->say({.hard_state = raft::HardState{.term = Term{1}, .commit = Index{9}}});
  run();
  EXPECT_TRUE(outputs.persisted.empty());
  engine->say({.must_sync = true});
  run();
  ASSERT_EQ(outputs.persisted.size(), 1u);
  ASSERT_TRUE(outputs.persisted[0].hard_state);
  EXPECT_EQ(outputs.persisted[0].hard_state->commit, Index{9});
}

TEST_F(DriverTest, WhatAnEngineBeforeTheBootstrapWroteIsNotTheNewOnes) {
  ASSERT_TRUE(driver.start({.self = RaftId{1}}));
  engine->now.term = Term{6};  // it voted for another founder
  engine->say({.hard_state = raft::HardState{.term = Term{6}, .vote = RaftId{2}}, .must_sync = true});
  run();
  ASSERT_TRUE(driver.bootstrap(record, record.base_conf));
  ASSERT_EQ(outputs.persisted_now.size(), 1u);
  EXPECT_EQ(outputs.persisted_now[0].hard_state, (raft::HardState{Term{6}, RaftId{1}, Index{1}}));
  synced();
  EXPECT_TRUE(engine->persisted_numbers.empty());
  EXPECT_FALSE(driver.bootstrap(record, record.base_conf));
}

TEST_F(DriverTest, AnInstalledSnapshotIsToldAtOnceWhileWritesAreOutstanding) {
  start();
  const SnapshotData data{
      .record = record,
      .source = RaftId{2},
      .machine = {.index = Index{50}, .term = Term{2}, .id = 4, .copied_from = {RaftId{3}, RaftId{9}}}};
  engine->say(
      {.snapshot = raft::SnapshotDescriptor{Index{50}, Term{2}, record.base_conf, encode(data)}, .must_sync = true});
  run();
  EXPECT_TRUE(outputs.restores.empty());  // the machine must not be ahead of the log
  ASSERT_TRUE(outputs.persisted.at(0).snapshot);
  synced();
  ASSERT_EQ(outputs.restores.size(), 1u);
  EXPECT_EQ(decode_snapshot_data(outputs.restores[0])->machine.copied_from, data.machine.copied_from);
  engine->say({.entries = {{raft::EntryType::Normal, Term{2}, Index{51}, std::make_shared<const std::string>()}},
               .must_sync = true});
  run();
  ASSERT_EQ(outputs.persisted.size(), 2u);  // under way, and it stays so
  driver.restored(Index{50});
  EXPECT_EQ(engine->installed, std::vector{Index{50}});
  driver.compacted(Index{51}, Term{2});  // not news: the log began there when the snapshot came
  EXPECT_FALSE(engine->first_kept);
  driver.compacted(Index{52}, Term{2});
  EXPECT_EQ(engine->first_kept, Index{52});
}

// ---- reads

TEST_F(DriverTest, ReadsShareARoundAndAnUnansweredOneIsIssuedAgain) {
  lead();
  read();
  read();
  run();
  ASSERT_EQ(engine->read_contexts.size(), 1u);
  read();  // too late for this round
  run();
  EXPECT_EQ(engine->read_contexts.size(), 1u);
  run(250ms);
  ASSERT_EQ(engine->read_contexts.size(), 2u);
  EXPECT_NE(engine->read_contexts[0], engine->read_contexts[1]);
  // Where a round takes longer than that, its answer is as good as it was: else no read would ever be served.
  engine->say({.reads = {{Index{8}, engine->read_contexts[0]}}});
  run();
  EXPECT_EQ(outputs.served, (std::vector<std::pair<Index, std::size_t>>{{Index{8}, 2}}));
  run();
  ASSERT_EQ(engine->read_contexts.size(), 3u);  // of the one that came too late
  engine->say({.reads = {{Index{8}, engine->read_contexts[1]}}});
  run();
  EXPECT_EQ(outputs.served.size(), 1u);  // begun before it was asked for
  engine->say({.reads = {{Index{9}, engine->read_contexts[2]}}});
  run();
  EXPECT_EQ(outputs.served.back(), (std::pair<Index, std::size_t>{Index{9}, 1}));
  EXPECT_EQ(reads, (std::vector<std::optional<Errc>>(3)));
}

TEST_F(DriverTest, ReadsThatTheEngineHoldsBackAreTriedAgainUntilTheirTimeIsOver) {
  lead();
  engine->reads_held = true;
  read();
  run();
  run(1s);
  EXPECT_TRUE(reads.empty());
  run(1s);
  EXPECT_EQ(reads.at(0), Errc::Timeout);
  for (std::size_t i = 0; i < limits.reads_waiting; ++i) read();
  EXPECT_EQ(reads.size(), 1u);
  read();
  EXPECT_EQ(reads.at(1), Errc::Busy);
}

// ---- membership and leadership

TEST_F(DriverTest, AMembershipIsDurableBeforeItIsActedOn) {
  lead();
  bool done = false;
  driver.join(member(4), clock.now() + 1h, [&](const Result<>& result) {
    EXPECT_TRUE(result);
    EXPECT_EQ(outputs.persisted_now.size(), 1u);
    done = true;
  });
  run();
  ASSERT_EQ(engine->conf_changes.size(), 1u);
  engine->conf_after = record.base_conf;
  engine->conf_after.learners = {RaftId{4}};
  commit(outputs.persisted.at(0).entries.at(0));
  EXPECT_TRUE(done);
  EXPECT_EQ(driver.conf(), engine->conf_after);
  EXPECT_EQ(driver.conf_index(), Index{2});
  ASSERT_NE(driver.record().members.find_node("n4"), nullptr);
  commit(outputs.persisted.at(0).entries.at(0));  // replayed: it is in the membership already
  EXPECT_EQ(outputs.persisted_now.size(), 1u);
}

TEST_F(DriverTest, TheSilenceOfARemovedNodeDoesNotCountAfterItRejoins) {
  lead();
  driver.step({raft::Message{.type = raft::MessageType::HeartbeatResponse, .from = RaftId{4}}});
  run(timing.tick);
  driver.join(member(4), clock.now() + 1h, note_conf());
  run();
  engine->conf_after = record.base_conf;
  engine->conf_after.learners = {RaftId{4}};
  commit(outputs.persisted.at(0).entries.at(0));
  EXPECT_EQ(driver.contacts().at(RaftId{4}), clock.now());
}

// The commit of a membership change waits for the wal thread, which could be the substitute.
TEST_F(DriverTest, NothingIsRoutineAroundAMembershipChangeOrATick) {
  start();
  EXPECT_FALSE(driver.is_routine(clock.now()));
  become(raft::Role::Follower, 2, 2);
  EXPECT_TRUE(driver.is_routine(clock.now()));
  EXPECT_FALSE(driver.is_routine(clock.now() + timing.tick));
  raft::Entry entry{.term = Term{2}, .index = Index{2}, .payload = std::make_shared<const std::string>()};
  raft::Message append{.type = raft::MessageType::Append, .term = Term{2}, .entries = {entry}};
  EXPECT_TRUE(driver.is_routine(append));
  append.entries[0].type = raft::EntryType::ConfChange;
  EXPECT_FALSE(driver.is_routine(append));
  engine->say({.entries = append.entries});
  run();
  EXPECT_FALSE(driver.is_routine(clock.now()));
  commit(entry);  // another leader's has replaced it
  EXPECT_TRUE(driver.is_routine(clock.now()));
}

TEST_F(DriverTest, ASecretIsProposedOnlyToTheMembershipThatConfirmedSupport) {
  lead();
  driver.set_secret({.peer_key = 8}, Index{0}, clock.now() + 1h, note_conf());
  driver.join(member(4), clock.now() + 1h, note_conf());
  driver.set_secret({.peer_key = 8}, driver.conf_index(), clock.now() + 1h, note_conf());
  ASSERT_EQ(confs.size(), 2u);
  EXPECT_EQ(confs[0], Errc::Busy);
  EXPECT_EQ(confs[1], Errc::Busy);
}

TEST_F(DriverTest, TheFirstSecretInTheLogCountsEvenFromBeforeARecovery) {
  lead();
  engine->conf_after = record.base_conf;
  for (const std::uint64_t index : {2u, 3u}) {
    const raft::ConfChange change{.steps = {{raft::ConfChangeType::AddVoter, RaftId{2}}},
                                  .context = secret_context(member(2), index == 2 ? 99 : 7, {.peer_key = index})};
    commit({.type = raft::EntryType::ConfChange,
            .term = Term{2},
            .index = Index{index},
            .payload = std::make_shared<const std::string>(raft::encode(change))});
    EXPECT_EQ(keys_of(driver.record()).peer_key, 2u);
  }
  EXPECT_EQ(decode_membership_record(outputs.persisted_now.back().membership->members), driver.record());
}

Attachment attachment(std::uint64_t version, const char* value) {
  return {version, std::make_shared<const std::string>(value)};
}

TEST_F(DriverTest, OfTwoAttachmentsWithOneVersionTheSecondFails) {
  lead();
  engine->conf_after = record.base_conf;
  driver.attach({attachment(2, "too new")}, clock.now() + 1h, note_conf());
  for (const char* const value : {"first", "second"})
    driver.attach({attachment(1, value)}, clock.now() + 1h, note_conf());
  driver.attach({}, clock.now() + 1h, note_conf());
  for (int i = 0; i < 3; ++i) run();
  for (std::size_t i = 0; i < 3; ++i) commit(raft::Entry(outputs.persisted.at(i).entries.at(0)));
  EXPECT_EQ(confs, (std::vector<std::optional<Errc>>{Errc::Busy, std::nullopt, Errc::Busy, std::nullopt}));
  EXPECT_EQ(driver.record().attachment, attachment(1, "first"));
  EXPECT_EQ(decode_membership_record(outputs.persisted_now.back().membership->members), driver.record());
}

TEST_F(DriverTest, TheCatalogAndTheUsersOfOneChangeApplyTogetherOrNotAtAll) {
  lead();
  engine->conf_after = record.base_conf;
  driver.attach({.access = attachment(7, "users")}, clock.now() + 1h, note_conf());
  driver.attach({attachment(1, "lost"), attachment(7, "lost")}, clock.now() + 1h, note_conf());
  driver.attach({attachment(1, "catalog"), attachment(8, "fewer grants")}, clock.now() + 1h, note_conf());
  for (int i = 0; i < 3; ++i) run();
  for (std::size_t i = 0; i < 3; ++i) commit(raft::Entry(outputs.persisted.at(i).entries.at(0)));
  EXPECT_EQ(confs, (std::vector<std::optional<Errc>>{std::nullopt, Errc::Busy, std::nullopt}));
  EXPECT_EQ(driver.record().attachment, attachment(1, "catalog"));
  EXPECT_EQ(driver.record().access, attachment(8, "fewer grants"));
  EXPECT_EQ(decode_membership_record(outputs.persisted_now.back().membership->members), driver.record());
}

class IdleDriverTest : public DriverTest {
 protected:
  IdleDriverTest() : DriverTest({.leader_lease = 24h, .idle_ticks = 4}) {}
  int runs_within(std::chrono::seconds time) {
    int runs = 0;
    for (const SteadyTime end = clock.now() + time; driver.next_deadline() <= end; ++runs)
      run(driver.next_deadline() - clock.now());
    return runs;
  }
};

TEST_F(IdleDriverTest, AFollowerWakesLessOftenAndKeepsItsElectionTimeout) {
  start();
  become(raft::Role::Follower, 2, 2);
  runs_within(2s);
  engine->ticks = 0;
  EXPECT_EQ(runs_within(2s), 10);
  EXPECT_EQ(engine->ticks, 40);
}

TEST_F(IdleDriverTest, ALeaderSendsOneHeartbeatPerRunUntilAWriteComes) {
  lead();
  runs_within(2s);
  engine->ticks = 0;
  EXPECT_EQ(runs_within(2s), 10);
  EXPECT_EQ(engine->ticks, 10 * timing.heartbeat_ticks);
  propose("a");
  run();
  EXPECT_LE(driver.next_deadline(), clock.now() + timing.tick);
}

TEST_F(DriverTest, AChangeThatAnotherTermReplacedIsToldSo) {
  lead();
  driver.join(member(4), clock.now() + 1h, note_conf());
  run();
  raft::Entry other = outputs.persisted.at(0).entries.at(0);
  other.term = Term{3};
  engine->conf_after = record.base_conf;
  commit(other);
  ASSERT_EQ(confs.size(), 1u);
  EXPECT_EQ(confs[0], Errc::LeadershipLost);
}

TEST_F(DriverTest, AChangeOfARecoveredClustersPastHasNoEffect) {
  lead();
  const raft::ConfChange past{.steps = {{raft::ConfChangeType::AddLearner, RaftId{4}}},
                              .context = conf_context(member(4), record.cluster_id + 1)};
  engine->conf_after = record.base_conf;
  commit({raft::EntryType::ConfChange, Term{2}, Index{2}, std::make_shared<const std::string>(raft::encode(past))});
  EXPECT_EQ(driver.record().members.find_node("n4"), nullptr);
  EXPECT_EQ(driver.conf_index(), Index{2});
}

TEST_F(DriverTest, ALearnerThatCaughtUpBecomesAVoter) {
  lead();
  run(kLeaseWait);
  engine->now.own_term_committed = true;
  engine->now.last_index = Index{200};
  have_peers({{.id = RaftId{3}, .match = Index{135}, .learner = true}});
  run(timing.tick);
  EXPECT_TRUE(engine->conf_changes.empty());
  engine->now.peers[0].match = Index{136};
  run(timing.tick);
  ASSERT_EQ(engine->conf_changes.size(), 1u);
  EXPECT_EQ(engine->conf_changes[0].steps.at(0).type, raft::ConfChangeType::AddVoter);
}

TEST_F(DriverTest, ATransferGoesToTheVoterThatIsFurthest) {
  lead();
  have_peers({{.id = RaftId{2}, .match = Index{7}, .recent_active = true},
              {.id = RaftId{3}, .match = Index{9}, .recent_active = false},
              {.id = RaftId{4}, .match = Index{9}, .learner = true, .recent_active = true}});
  driver.transfer(RaftId{}, clock.now() + 1h, note_conf());
  driver.transfer(RaftId{2}, clock.now() + 1h, note_conf());
  EXPECT_EQ(confs.at(0), Errc::TransferInProgress);
  run();
  EXPECT_EQ(engine->transfers, std::vector{RaftId{2}});
  EXPECT_EQ(propose("a")->told, Told{Errc::TransferInProgress});
  become(raft::Role::Follower, 0, 3);
  run();
  EXPECT_EQ(confs.size(), 1u) << "whoever is told of the end goes on to write: somebody has to lead";
  become(raft::Role::Follower, 2, 3);
  EXPECT_EQ(confs.at(1), std::nullopt);
}

TEST_F(DriverTest, ATransferWaitsForTheWritesInProgressButNotForever) {
  for (const bool applies : {true, false}) {
    applies ? lead() : void();
    engine->transfers.clear();
    propose("a");
    run();
    synced();
    driver.transfer(RaftId{3}, clock.now() + 2s, note_conf());
    run(1ms);
    EXPECT_TRUE(engine->transfers.empty());
    EXPECT_EQ(propose("b")->told, Told{Errc::TransferInProgress});
    if (applies) driver.applied(outputs.persisted.back().entries.back().index);
    have_peers({{.id = RaftId{3}, .match = Index{1}, .recent_active = true}});
    run(applies ? 1ms : 1s);
    EXPECT_EQ(engine->transfers, std::vector{RaftId{3}});
    run(2s);
  }
}

TEST_F(DriverTest, AProposalForAnotherTermIsRefused) {
  lead();
  const auto fate = std::make_shared<Fate>();
  driver.propose({.bytes = "a", .waiter = fate, .term = engine->term()});
  EXPECT_EQ(fate->told, Told{});
  driver.propose({.bytes = "a", .waiter = fate, .term = Term{engine->term().value + 1}});
  EXPECT_EQ(fate->told, Told{Errc::NotLeader});
}

TEST_F(DriverTest, ATransferThatTheEngineGaveUpIsTriedAgainUntilItsDeadline) {
  lead();
  driver.transfer(RaftId{3}, clock.now() + 1s, note_conf());
  run();
  engine->now.transferee = RaftId{};
  run(timing.tick);
  EXPECT_EQ(engine->transfers.size(), 2u);
  run(1s);
  EXPECT_EQ(confs.at(0), Errc::Timeout);
  EXPECT_EQ(propose("a")->told, Told{});
}

TEST_F(DriverTest, ALeaderDoesNotRemoveItselfButHandsOver) {
  lead();
  driver.remove("nobody", clock.now() + 1h, note_conf());
  EXPECT_EQ(confs.at(0), std::nullopt);
  have_peers({{.id = RaftId{2}, .match = Index{1}, .recent_active = true}});
  driver.remove("n1", clock.now() + 1h, note_conf());
  run();
  EXPECT_TRUE(engine->conf_changes.empty());
  EXPECT_EQ(engine->transfers, std::vector{RaftId{2}});
  become(raft::Role::Follower, 2, 3);
  run();
  EXPECT_EQ(confs.at(1), Errc::NotLeader);
}

TEST_F(DriverTest, VotersFollowADeadLeaderOneAfterTheOther) {
  start();
  become(raft::Role::Follower, 3, 2);
  driver.peer_dead(RaftId{2});  // not the leader
  EXPECT_EQ(engine->deaths, 0);
  driver.peer_dead(RaftId{3});
  EXPECT_EQ(engine->deaths, 1);
  EXPECT_EQ(driver.next_deadline(), clock.now());  // the lowest id of those left comes first
  run();
  EXPECT_EQ(engine->campaigns, 1);
}

TEST_F(DriverTest, ACandidateRetriesOnceWhenARivalSplitsTheVote) {
  start();
  become(raft::Role::Follower, 3, 2);
  become(raft::Role::Follower, 0, 2);
  EXPECT_EQ(campaigns_after({.type = raft::MessageType::RequestVote, .from = RaftId{2}, .term = Term{2}}), 0);
  become(raft::Role::Candidate, 0, 3);
  EXPECT_EQ(campaigns_after({.type = raft::MessageType::RequestVote, .from = RaftId{2}, .term = Term{2}}), 0);
  EXPECT_EQ(campaigns_after({.type = raft::MessageType::RequestVote, .from = RaftId{2}, .term = Term{3}}), 1);
}

TEST_F(DriverTest, APreCandidateRetriesWhenAVoterWithAShorterLogHasLostTheLeaderToo) {
  start();
  become(raft::Role::Follower, 3, 2);
  become(raft::Role::PreCandidate, 0, 2);
  engine->now.last_index = Index{9};
  EXPECT_EQ(campaigns_after({.type = raft::MessageType::RequestPreVote, .from = RaftId{2}, .index = Index{9}}), 0);
  EXPECT_EQ(campaigns_after({.type = raft::MessageType::RequestPreVote, .from = RaftId{2}, .index = Index{8}}), 1);
}

TEST_F(DriverTest, ARestartedVoterAsksForPreVotesUntilItKnowsALeader) {
  start();
  for (int tick = 0; tick < timing.heartbeat_ticks; ++tick) run(timing.tick);
  EXPECT_EQ(engine->campaigns, 0);
  run(timing.tick);
  run(timing.tick);
  EXPECT_EQ(engine->campaigns, 2);
  become(raft::Role::Follower, 2, 2);
  become(raft::Role::Follower, 0, 2);
  run(timing.tick);
  EXPECT_EQ(engine->campaigns, 2);
}

TEST_F(DriverTest, ItLetsAnElectionFinishAndTriesAgainAfterASplitVote) {
  start();
  become(raft::Role::Candidate, 0, 2);
  run(timing.tick);
  run(timing.tick);
  EXPECT_EQ(engine->campaigns, 0);
  run(timing.tick);
  EXPECT_EQ(engine->campaigns, 1);
}

TEST_F(DriverTest, ItDoesSoForOneElectionTimeoutAtMost) {
  start();
  for (int tick = 0; tick < 3 * timing.election_ticks; ++tick) run(timing.tick);
  EXPECT_EQ(engine->campaigns, timing.election_ticks - timing.heartbeat_ticks - 1);
}

TEST_F(DriverTest, AStalledOrFullLeaderHandsOver) {
  lead();
  have_peers({{.id = RaftId{2}, .match = Index{1}, .recent_active = true}});
  driver.apply_stalled(true);
  run(timing.tick);
  EXPECT_EQ(engine->transfers, std::vector{RaftId{2}});
}

// The engine begins to count anew once in an election timeout. Whoever asks in steps of the same length finds nobody
// each time.
TEST_F(DriverTest, WhoWasHeardIsASuccessorWhateverTheEngineCounts) {
  lead();
  have_peers({{.id = RaftId{2}, .match = Index{1}, .recent_active = true}});
  engine->now.peers[0].recent_active = false;
  driver.apply_stalled(true);
  run(timing.tick);
  EXPECT_EQ(engine->transfers, std::vector{RaftId{2}});
}

TEST_F(DriverTest, ALeaderWhoseDiskHangsHandsOver) {
  lead();
  have_peers({{.id = RaftId{2}, .match = Index{1}, .recent_active = true}});
  propose("a");
  run();
  ASSERT_FALSE(outputs.persisted.empty());
  const auto pass = [&](int tenths) {
    for (; tenths > 0; --tenths) {
      driver.step({raft::Message{.type = raft::MessageType::HeartbeatResponse, .from = RaftId{2}}});
      run(100ms);
    }
  };
  pass(25);
  EXPECT_TRUE(engine->transfers.empty());
  pass(10);
  EXPECT_EQ(engine->transfers, std::vector{RaftId{2}});
}

TEST_F(DriverTest, LeadershipDoesNotGoRoundAmongStalledMembers) {
  lead();
  have_peers({{.id = RaftId{2}, .match = Index{1}, .recent_active = true}});
  driver.apply_stalled(true);
  // It comes back at once, over and over.
  for (int ticks = 0; ticks < 600; ++ticks) {
    driver.step({{.type = raft::MessageType::HeartbeatResponse, .from = RaftId{2}}});
    run(timing.tick);
    if (!engine->now.transferee) continue;
    engine->now.transferee = {};
    become(raft::Role::Follower, 2, static_cast<std::uint64_t>(ticks) * 2 + 10);
    run();
    become(raft::Role::Leader, 1, static_cast<std::uint64_t>(ticks) * 2 + 11);
    run();
  }
  const auto seconds = std::chrono::duration<double>(600 * timing.tick).count();
  EXPECT_GE(engine->transfers.size(), 4u) << seconds;
  EXPECT_LE(engine->transfers.size(), 10u) << seconds;
  driver.apply_stalled(false);
  run(timing.tick);
  driver.apply_stalled(true);
  const std::size_t before = engine->transfers.size();
  run(timing.tick);
  EXPECT_EQ(engine->transfers.size(), before + 1);
}

TEST_F(DriverTest, WhatStillWaitsAtTheStopIsTold) {
  lead();
  const auto fate = propose("a");
  read();
  driver.transfer(RaftId{2}, clock.now() + 1h, note_conf());
  driver.change_membership({}, clock.now() + 1h, note_conf());
  driver.fail_all({Errc::NotOpen, {}});
  EXPECT_EQ(fate->told, Told{Errc::NotOpen});
  EXPECT_EQ(reads.at(0), Errc::NotOpen);
  EXPECT_EQ(confs, (std::vector<std::optional<Errc>>{Errc::NotOpen, Errc::NotOpen}));
}

class DriverLease : public ::testing::Test {
 protected:
  explicit DriverLease(std::vector<RaftId> ids = {RaftId{1}, RaftId{2}, RaftId{3}}) {
    DriverStart from{.self = RaftId{1}, .handed_over = Index{1}};
    for (const RaftId id : ids) from.record.members.put(member(id.value));
    from.log.membership.conf_state = voters(std::move(ids));
    from.log.snapshot = {Index{1}, Term{1}};
    EXPECT_TRUE(driver.start(std::move(from)));
  }
  void win() {
    engine->now.role = raft::Role::Leader;
    ++engine->now.term.value;
    engine->say({.role_changed = true});
    driver.run(clock.now());
  }
  void lose() {
    engine->now.role = raft::Role::Follower;
    engine->say({.role_changed = true});
    driver.run(clock.now());
  }

  const Timing timing;
  ManualClock clock;
  CountingRng rng;
  Remembered outputs;
  ScriptedEngine* engine = nullptr;
  Driver driver{[this] {
                  auto made = std::make_unique<ScriptedEngine>();
                  engine = made.get();
                  return std::unique_ptr<raft::RaftEngine>(std::move(made));
                },
                RaftId{1},
                timing,
                Limits{},
                clock,
                rng,
                outputs};
};

TEST_F(DriverLease, ALeaderWithoutContactToAMajorityStepsDown) {
  win();
  clock.advance(timing.leader_lease);
  driver.step({raft::Message{.from = RaftId{2}}});  // heard at the time of the last run
  driver.run(clock.now() - 1ms);
  EXPECT_EQ(engine->deaths, 0);
  driver.step({raft::Message{.from = RaftId{2}}});
  driver.run(clock.now());
  EXPECT_EQ(engine->deaths, 0);
  clock.advance(timing.leader_lease);
  driver.run(clock.now());
  EXPECT_EQ(engine->deaths, 1);
}

// The lease begins with the term, also when the vote that decides comes together with a tick.
TEST_F(DriverLease, ANewLeaderHasAWholeLeaseBeforeIt) {
  for (int i = 0; i < 2; ++i) {
    clock.advance(10s);  // a tick is due
    win();
    EXPECT_EQ(engine->deaths, 0);
    clock.advance(timing.leader_lease - 1ms);
    driver.run(clock.now());
    EXPECT_EQ(engine->deaths, 0);
    lose();
  }
}

// A slow disk holds the raft thread up while a membership becomes durable; the answers lie there already.
TEST_F(DriverLease, AMembershipOnASlowDiskDeposesNobody) {
  win();
  engine->conf_after = voters({RaftId{1}, RaftId{2}, RaftId{3}});
  const auto hear = [&] { driver.step({raft::Message{.from = RaftId{2}}, raft::Message{.from = RaftId{3}}}); };
  hear();
  outputs.on_persist_now = [&] { clock.advance(timing.leader_lease + 100ms); };
  engine->say({.committed = {{raft::EntryType::ConfChange, Term{1}, Index{2},
                              std::make_shared<const std::string>(raft::encode({}))}}});
  driver.run(clock.now());
  hear();
  driver.run(clock.now());
  EXPECT_EQ(engine->deaths, 0);
  for (int i = 0; i < 3; ++i) {
    clock.advance(timing.leader_lease / 2);
    driver.run(clock.now());
  }
  EXPECT_GT(engine->deaths, 0);  // but silence is silence
}

class DriverRemovals : public DriverLease {
 protected:
  DriverRemovals() : DriverLease({RaftId{1}, RaftId{2}, RaftId{3}, RaftId{4}}) {}
};

TEST_F(DriverRemovals, WhoHasAFullDiskIsNoPartOfAMajority) {
  win();
  engine->now.commit = Index{100};
  engine->now.peers = {{.id = RaftId{2}, .match = Index{100}},
                       {.id = RaftId{3}, .match = Index{50}},
                       {.id = RaftId{4}, .match = Index{50}}};
  const auto type = raft::MessageType::HeartbeatResponse;
  for (int i = 0; i < 10; ++i) {
    clock.advance(timing.leader_lease / 2);
    driver.run(clock.now());
    for (const std::uint64_t id : {2u, 3u, 4u}) driver.step({raft::Message{.type = type, .from = RaftId{id}}});
  }
  std::optional<Errc> told;
  driver.remove("n2", clock.now() + 10s, [&](const Result<>& result) { told = result ? Errc{} : result.error().code; });
  EXPECT_EQ(told, Errc::BadRequest);
}

// Each of them alone would leave one: together with the silent fourth they don't.
TEST_F(DriverRemovals, ThoseAskedForAtOnceLeaveAMajorityToo) {
  win();
  for (int i = 0; i < 10; ++i) {  // 4 is silent
    clock.advance(timing.leader_lease / 2);
    driver.run(clock.now());
    driver.step({raft::Message{.from = RaftId{2}}, raft::Message{.from = RaftId{3}}});
  }
  std::vector<std::optional<Errc>> told;
  const auto note = [&](const Result<>& result) {
    told.push_back(result ? std::nullopt : std::optional(result.error().code));
  };
  const SteadyTime later = clock.now() + 10s;
  driver.remove("n2", later, note);
  driver.remove("n3", later, note);
  driver.join({.raft_id = RaftId{9}, .node_id = "n3", .raft_addr = "h9:4002"}, later, note);  // removes it as well
  driver.run(clock.now());
  ASSERT_EQ(engine->conf_changes.size(), 1u);
  engine->conf_pending = true;
  engine->conf_after = voters({RaftId{1}, RaftId{3}, RaftId{4}});
  engine->say({.committed = {{raft::EntryType::ConfChange, Term{1}, Index{1}.next(),
                              std::make_shared<const std::string>(raft::encode(engine->conf_changes[0]))}}});
  driver.run(clock.now());
  engine->conf_pending = false;
  driver.run(clock.now());
  EXPECT_EQ(engine->conf_changes.size(), 1u);
  EXPECT_EQ(std::ranges::count(told, std::optional(Errc::BadRequest)), 2);
  driver.join({.raft_id = RaftId{9}, .node_id = "n3", .raft_addr = "h9:4002"}, later, note);
  EXPECT_EQ(std::ranges::count(told, std::optional(Errc::BadRequest)), 3);
  driver.remove("n4", later, note);  // the silent one may always go
  driver.run(clock.now());
  EXPECT_EQ(engine->conf_changes.size(), 2u);
}

}  // namespace
}  // namespace rq::replica
