#include "replica/deferral.h"

#include <gtest/gtest.h>

#include <string>

namespace rq::replica {
namespace {

using namespace std::chrono_literals;
using raft::Message;
using raft::MessageType;

class DeferralTest : public ::testing::Test {
 protected:
  static Message commit(std::uint64_t to, std::uint64_t index) {
    return {.type = MessageType::Append, .to = RaftId{to}, .commit = Index{index}};
  }
  static Message write(std::uint64_t to, std::uint64_t committed) {
    Message message = commit(to, committed);
    message.entries.emplace_back();
    return message;
  }
  static Message read(std::uint64_t to) { return {.type = MessageType::Heartbeat, .to = RaftId{to}, .context = "1"}; }
  static std::string recipients(const std::vector<Message>& messages) {
    std::string ids;
    for (const Message& message : messages) ids += std::to_string(message.to.value);
    return ids;
  }
  std::string send(std::vector<Message> messages, std::size_t needed = 1) {
    deferral.filter(messages, needed, more_writes, now);
    return recipients(messages);
  }
  void become_busy() {
    for (int i = 0; i < 2; ++i) ASSERT_EQ(send({write(2, 0), write(3, 0), write(4, 0)}), "234");
  }
  // What is sent at the deadlines within that time.
  std::string wait(std::chrono::nanoseconds time) {
    const SteadyTime end = now + time;
    std::string ids;
    while (deferral.next_deadline() <= end) {
      now = deferral.next_deadline();
      ids += recipients(deferral.take_due(now));
    }
    now = end;
    return ids;
  }

  Deferral deferral;
  SteadyTime now{1h};
  bool more_writes = true;
};

TEST_F(DeferralTest, TheCommitOfTheLastWriteIsAnnouncedAtOnce) {
  become_busy();
  EXPECT_EQ(send({commit(2, 1)}), "");
  more_writes = false;
  EXPECT_EQ(send({commit(2, 2)}), "2");
  EXPECT_EQ(wait(30ms), "");
}

TEST_F(DeferralTest, TheCommitOfAnOccasionalWriteIsAnnouncedAtOnce) {
  for (std::uint64_t index = 1; index < 5; ++index) {
    EXPECT_EQ(send({write(2, index - 1)}), "2");
    EXPECT_EQ(send({commit(2, index)}), "2");
    EXPECT_EQ(wait(30ms), "");
  }
}

TEST_F(DeferralTest, TheCommitsOfOneSteadyWriterAreAnnouncedByItsNextWrites) {
  more_writes = false;
  std::string announced;
  for (std::uint64_t index = 1; index <= 100; ++index) {
    EXPECT_EQ(send({write(2, index - 1)}), "2");
    announced += send({commit(2, index)});
    announced += wait(1ms);
  }
  EXPECT_EQ(announced.size(), 16U);
  EXPECT_EQ(wait(10ms), "2");
  EXPECT_EQ(wait(100ms), "");
  EXPECT_EQ(send({write(2, 100)}), "2");
  EXPECT_EQ(send({commit(2, 101)}), "2");
}

TEST_F(DeferralTest, TheNextWriteAnnouncesTheCommitOrElseItIsSentLate) {
  become_busy();
  EXPECT_EQ(send({commit(2, 1), commit(3, 1)}), "");
  EXPECT_EQ(wait(1ms), "");
  EXPECT_EQ(send({write(2, 1), {.type = MessageType::Heartbeat, .to = RaftId{3}, .commit = Index{0}}}), "23");
  EXPECT_EQ(wait(9ms), "3");
  EXPECT_EQ(deferral.next_deadline(), SteadyTime::max());
}

TEST_F(DeferralTest, ReadsAskTheFastestQuorumAndTheOthersOnlyIfItIsLate) {
  become_busy();
  EXPECT_EQ(send({read(2), read(3), read(4)}, 2), "234");
  for (const std::uint64_t voter : {4U, 4U, 2U, 3U}) deferral.responded(RaftId{voter});
  EXPECT_EQ(send({read(2), read(3), read(4)}, 2), "24");
  for (const std::uint64_t voter : {2U, 4U}) deferral.responded(RaftId{voter});
  deferral.read_confirmed();
  EXPECT_EQ(wait(10ms), "");
  EXPECT_EQ(send({read(2), read(3), read(4)}, 2), "24");
  EXPECT_EQ(wait(10ms), "3");
}

TEST_F(DeferralTest, ConstantReadsDoNotStarveAFollowerOfHeartbeats) {
  SteadyTime heard = now;
  for (int round = 0; round < 500; ++round) {
    if (send({read(2), read(3)}) == "23") heard = now;
    ASSERT_LT(now - heard, 30ms);
    deferral.responded(RaftId{2});
    deferral.read_confirmed();
    ASSERT_EQ(wait(1ms), "");
  }
}

TEST_F(DeferralTest, AClientThatWaitsForAFollowerAfterEachWriteIsRarelyDelayed) {
  int delayed = 0;
  for (std::uint64_t index = 1; index <= 5000; ++index) {
    send({write(2, index - 1)});
    const bool deferred = send({commit(2, index)}).empty();
    delayed += deferred ? 1 : 0;
    ASSERT_EQ(wait(deferred ? 10ms : 1ms), deferred ? "2" : "");
  }
  EXPECT_GT(delayed, 0);
  EXPECT_LT(delayed, 15);
}

}  // namespace
}  // namespace rq::replica
