#include "replica/in_flight.h"

#include <gtest/gtest.h>

#include "replica/test_rig.h"

namespace rq::replica::test {
namespace {

using raft::MessageType;

raft::Message append_to(std::uint64_t follower, std::uint64_t index, std::size_t bytes) {
  raft::Message append{.type = MessageType::Append, .to = RaftId{follower}, .index = Index{index - 1}};
  append.entries.push_back({.index = Index{index}, .payload = std::make_shared<const std::string>(bytes, 'x')});
  return append;
}

raft::Message acknowledgment(std::uint64_t follower, std::uint64_t index) {
  return {.type = MessageType::AppendResponse, .from = RaftId{follower}, .index = Index{index}};
}

raft::Message as_sent(InFlight& in_flight, const raft::Message& message) {
  std::vector<raft::Message> messages{message};
  in_flight.send(messages, {});
  return messages.at(0);
}

TEST(InFlight, AFollowerIsCongestedUntilItAcknowledgesTheBytes) {
  InFlight in_flight;
  const auto congested = [&](std::uint64_t follower) {
    return as_sent(in_flight, {.type = MessageType::Heartbeat, .to = RaftId{follower}}).congested;
  };
  EXPECT_FALSE(as_sent(in_flight, append_to(2, 5, InFlight::kBulkBytes / 2)).congested);
  EXPECT_TRUE(as_sent(in_flight, append_to(2, 6, InFlight::kBulkBytes / 2)).congested);
  EXPECT_FALSE(congested(3));
  in_flight.responded(acknowledgment(2, 4), {});
  EXPECT_TRUE(congested(2));
  in_flight.responded(acknowledgment(2, 5), {});
  EXPECT_FALSE(congested(2));
}

TEST(InFlight, LargeEntriesAreRepeatedOnlyAfterALateResponse) {
  InFlight in_flight;
  const raft::Message large = append_to(2, 5, InFlight::kBulkBytes);
  EXPECT_EQ(as_sent(in_flight, large).entries.size(), 1U);
  in_flight.responded(acknowledgment(2, 4), SteadyTime(80ms));
  EXPECT_EQ(as_sent(in_flight, large).entries.size(), 0U);
  in_flight.responded(acknowledgment(2, 4), SteadyTime(1s));
  EXPECT_EQ(as_sent(in_flight, large).entries.size(), 1U);
}

TEST_F(DriverTest, OfTwoCurrentVotersTheCloserOneSucceedsTheLeader) {
  lead();
  engine->say({.messages = {append_to(2, 2, 1), append_to(3, 2, 1)}});
  run();
  driver.step({acknowledgment(3, 2)});
  run(80ms);
  driver.step({acknowledgment(2, 2)});
  have_peers({{.id = RaftId{2}, .match = Index{2}}, {.id = RaftId{3}, .match = Index{2}}});
  driver.transfer({}, clock.now() + 1s, note_conf());
  run();
  EXPECT_EQ(engine->transfers, std::vector{RaftId{3}});
}

}  // namespace
}  // namespace rq::replica::test
