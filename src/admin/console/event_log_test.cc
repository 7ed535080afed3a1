#include "console/event_log.h"

#include <gtest/gtest.h>

#include "base/log_watch.h"

namespace rq::console {
namespace {

using log::Level;

std::string told(Level at, std::string_view component, std::string_view text, log::Event kind = log::Event::None) {
  const std::optional<Event> event = event_of("n1", at, kind, component, text);
  return event ? event->kind + ": " + event->text : "";
}

TEST(EventLog, KnowsWhatALineOfTheLogMeans) {
  EXPECT_EQ(told(Level::Info, "store", "any text", log::Event::BecameLeader), "leader: n1 became the leader");
  EXPECT_EQ(told(Level::Info, "store", "this node (ID=n1, addr=h:1) is now Leader"), "");  // the text decides nothing
  EXPECT_EQ(told(Level::Warn, "raft", "any text", log::Event::ElectionStarted), "election: n1 started an election");
  EXPECT_EQ(told(Level::Error, "upgrade", "no baseline", log::Event::Upgrade), "upgrade: n1: no baseline");
  EXPECT_EQ(told(Level::Error, "store", "disk full"), "error: n1: store: disk full");
  EXPECT_EQ(told(Level::Warn, "slow", "request was slow"), "");
  EXPECT_EQ(told(Level::Info, "rqlited", "launch command: x"), "");
}

TEST(EventLog, KeepsTheNewestAndRepeatsNothing) {
  const SystemClock clock;
  int added = 0;
  EventLog events("n1", clock, [&added] { ++added; });
  for (std::size_t i = 0; i < EventLog::kEvents + 5; ++i) {
    events.add("error", std::to_string(i));
    events.add("error", std::to_string(i));
  }
  EXPECT_EQ(added, static_cast<int>(EventLog::kEvents) + 5);
  EXPECT_EQ(events.newest(), EventLog::kEvents + 5);
  EXPECT_EQ(events.after(0).size(), EventLog::kEvents);
  EXPECT_EQ(events.after(0).front().text, "5");
  ASSERT_EQ(events.after(EventLog::kEvents + 4).size(), 1u);
  EXPECT_TRUE(events.after(UINT64_MAX).empty());
}

TEST(EventLog, HearsLinesThatTheLogLeavesOut) {
  const SystemClock clock;
  EventLog events("n1", clock, [] {});
  log::watch([&events](Level at, log::Event event, std::string_view component, std::string_view text) {
    events.read(at, event, component, text);
  });
  log::set_level(Level::Off);
  log::info(log::Event::BecameLeader, "store", "this node (ID=n1, addr=h:1) is now Leader");
  log::set_level(Level::Info);
  log::watch(nullptr);
  log::error("store", "nobody reads this");
  ASSERT_EQ(events.after(0).size(), 1u);
  EXPECT_EQ(events.after(0)[0].kind, "leader");
}

}  // namespace
}  // namespace rq::console
