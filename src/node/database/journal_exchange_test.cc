// Members with journals of their own, and a network between them that can fail.
#include "database/journal_exchange.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <map>
#include <thread>

#include "cluster/membership.h"
#include "cluster/test_peers.h"
#include "journal/test_rows.h"

namespace rq::database {
namespace {

using namespace std::chrono_literals;
using journal::Piece;
using journal::test::Scribe;

class AnswerTo final : public transport::Responder {
 public:
  explicit AnswerTo(std::function<void(Result<std::string>)> done) : done_(std::move(done)) {}
  void reply(Result<std::string> payload) override { done_(std::move(payload)); }
  std::string peer() const override { return "test"; }

 private:
  const std::function<void(Result<std::string>)> done_;
};

class Network final : public cluster::CallsOnly {
 public:
  void call(const std::string& addr, transport::CallType type, std::string payload, transport::Patience,
            std::function<void(Result<std::string>)> done) override {
    ++calls;
    if (before_call) before_call(addr);
    if (away.contains(addr)) return done(fail(Errc::Unreachable, "gone"));
    doors.at(addr)->receive(type, payload, std::make_shared<AnswerTo>(std::move(done)));
  }
  std::map<std::string, cluster::PeerDoor*> doors;
  std::set<std::string> away;
  std::function<void(const std::string& addr)> before_call;
  std::atomic<int> calls{0};
};

struct Node {
  Node(Network& network, std::uint64_t number, std::uint64_t of, const journal::FilesOptions& options, Index after)
      : scribe(options, after), membership(member(number), clock), door(membership, nullptr, metrics),
        exchange(membership, scribe.journal(), network, door, clock, [this] { return stopped_entries.load(); }) {
    replica::MembershipRecord record{.cluster_id = 7};
    for (std::uint64_t i = 1; i <= of; ++i) record.members.put(member(i));
    membership.set(record, {});
    network.doors[member(number).raft_addr] = &door;
    door.open();
  }
  static replica::Member member(std::uint64_t number) {
    const std::string id = "n" + std::to_string(number);
    return {.raft_id = RaftId{number}, .node_id = id, .raft_addr = id + ":1"};
  }

  std::atomic<std::uint16_t> stopped_entries{0};
  SystemClock clock;
  Metrics metrics;
  Scribe scribe;
  cluster::Membership membership;
  cluster::PeerDoor door;
  JournalExchange exchange;
};

class JournalExchangeTest : public ::testing::Test {
 protected:
  // The journals of the members begin behind these indexes.
  void start(std::initializer_list<std::uint64_t> after, journal::FilesOptions options = {.piece_weight = 2000}) {
    for (const std::uint64_t index : after)
      nodes.push_back(std::make_unique<Node>(network, nodes.size() + 1, after.size(), options, Index{index}));
  }
  void write(std::uint64_t index, std::size_t rows = 1, std::size_t bytes = 30) {
    for (const auto& node : nodes) {
      if (node->scribe.journal().held().newest >= Index{index}) continue;
      node->scribe.entry(Index{index}, [&] {
        for (std::size_t i = 0; i < rows; ++i) {
          const std::string text(bytes, static_cast<char>('a' + (index + i) % 26));
          node->scribe.insert("t", static_cast<std::int64_t>(i), {{"a", text}});
        }
      });
    }
  }
  static std::string text(const Piece& piece) {
    return std::to_string(piece.index.value) + "." + std::to_string(piece.number) + (piece.last ? "" : "+") + " " +
           std::to_string(piece.committed.time_since_epoch().count()) + " " + piece.reset +
           (piece.missing ? " missing" : "") + " rows=" + std::to_string(piece.rows.size()) + " " +
           std::to_string(std::hash<std::string>()(piece.bytes ? *piece.bytes : ""));
  }
  static std::vector<std::string> read(journal::Reader& reader, std::uint64_t upto) {
    std::vector<std::string> out;
    for (;;) {
      const auto piece = reader.next(20s);
      if (!piece) {
        out.push_back(piece.error().text());
        return out;
      }
      out.push_back(text(*piece));
      if (piece->last && piece->index.value >= upto) return out;
    }
  }
  std::vector<std::string> read(std::size_t node, std::uint64_t after, std::uint64_t upto) {
    return read(*nodes[node]->exchange.read(Index{after}), upto);
  }

  Network network;
  std::vector<std::unique_ptr<Node>> nodes;
};

TEST_F(JournalExchangeTest, AddsWhatAnotherMemberHas) {
  start({1, 40, 20});
  for (std::uint64_t i = 2; i < 60; ++i) write(i, i % 7 == 0 ? 100 : i % 3);
  const std::vector<std::string> whole = read(*nodes[0]->scribe.journal().read(Index{}), 59);
  ASSERT_GT(whole.size(), 70u);  // records in pieces are among them
  EXPECT_EQ(read(1, 0, 59), whole);
  EXPECT_EQ(read(2, 0, 59), whole);
  network.calls = 0;
  EXPECT_EQ(read(0, 0, 59), whole);
  EXPECT_EQ(network.calls, 0);
}

TEST_F(JournalExchangeTest, BringsPiecesOfManyMegabytes) {
  start({1, 5});
  write(2, 3, 5u << 20);
  write(3);
  write(4, 1, 1u << 20);
  for (std::uint64_t i = 5; i < 8; ++i) write(i);
  EXPECT_EQ(read(1, 0, 7), read(*nodes[0]->scribe.journal().read(Index{}), 7));
}

TEST_F(JournalExchangeTest, GoesOnWithAnyOtherMember) {
  start({1, 50, 1});
  for (std::uint64_t i = 2; i < 60; ++i) write(i, 2, i == 30 ? 3u << 20 : 70'000);
  int calls = 0;
  network.before_call = [&](const std::string& addr) {  // whoever was asked last is gone with the next question
    if (++calls % 2 == 0) network.away = {addr};
  };
  EXPECT_EQ(read(1, 0, 59), read(*nodes[0]->scribe.journal().read(Index{}), 59));
  EXPECT_GT(calls, 10);
}

TEST_F(JournalExchangeTest, SaysWhatNobodyHasAndGoesOnWhereTheFirstDoes) {
  start({40, 50, 30});
  for (std::uint64_t i = 31; i < 60; ++i) write(i);
  for (std::size_t node = 0; node < 3; ++node) {
    const std::vector<std::string> seen = read(node, 7, 59);
    ASSERT_EQ(seen.size(), 30u);
    EXPECT_TRUE(seen[0].starts_with("30.0 0 changes up to here are not held any more missing rows=0 ")) << seen[0];
    EXPECT_TRUE(seen[1].starts_with("31.0 ")) << seen[1];
  }
}

TEST_F(JournalExchangeTest, TakesNothingFromAMemberThatMissedAStoppedWrite) {
  start({20, 1});
  for (std::uint64_t i = 2; i < 30; ++i) write(i);
  nodes[0]->stopped_entries = 1;
  const auto reader = nodes[0]->exchange.read(Index{});
  const Result<Piece> early = reader->next(100ms);
  ASSERT_FALSE(early);
  EXPECT_EQ(early.error().code, Errc::DeadlineExceeded);
  nodes[1]->stopped_entries = 1;
  EXPECT_EQ(read(*reader, 29), read(*nodes[1]->scribe.journal().read(Index{}), 29));
}

TEST_F(JournalExchangeTest, WaitsForAMemberThatIsAway) {
  start({20, 1});
  for (std::uint64_t i = 2; i < 30; ++i) write(i);
  network.away = {"n2:1"};
  network.before_call = [&](const std::string&) {
    if (network.calls == 3) network.away.clear();
  };
  EXPECT_EQ(read(0, 0, 29), read(*nodes[1]->scribe.journal().read(Index{}), 29));
}

TEST_F(JournalExchangeTest, DoesNotWaitLongerThanAsked) {
  start({20, 1});
  for (std::uint64_t i = 2; i < 30; ++i) write(i);
  network.away = {"n2:1"};
  const auto reader = nodes[0]->exchange.read(Index{});
  EXPECT_EQ(reader->next(0ms).error().code, Errc::DeadlineExceeded);
  network.away.clear();
  Result<Piece> piece = reader->next(0ms);
  const SteadyTime end = SystemClock().now() + 20s;
  while (!piece && SystemClock().now() < end) piece = reader->next(0ms);
  ASSERT_TRUE(piece);
  EXPECT_EQ(piece->index, Index{2});
}

// Since a recovery indexes may mean other entries.
TEST_F(JournalExchangeTest, ForgetsWhatWasDeliveredInAnotherHistory) {
  start({1});
  nodes[0]->scribe.entry(Index{30}, [&] { nodes[0]->scribe.files().note_delivered({Index{25}, 0}); });
  EXPECT_EQ(nodes[0]->exchange.held().delivered, Index{25});
  replica::MembershipRecord record{.cluster_id = 8, .recoveries = 1};
  record.members.put(Node::member(1));
  nodes[0]->membership.set(record, {});
  const std::uint32_t history = nodes[0]->membership.history();
  EXPECT_NE(history, 0u);
  EXPECT_EQ(nodes[0]->exchange.held().delivered, Index{});
  nodes[0]->scribe.entry(Index{31}, [&] { nodes[0]->scribe.files().note_delivered({Index{26}, history}); });
  EXPECT_EQ(nodes[0]->exchange.held().delivered, Index{26});
}

TEST_F(JournalExchangeTest, WaitsWhileNothingIsCapturedAndEndsWhenCanceled) {
  start({20, 1});
  ASSERT_TRUE(nodes[0]->scribe.files().end());
  const auto reader = nodes[0]->exchange.read(Index{25});
  EXPECT_EQ(reader->next(1ms).error().code, Errc::DeadlineExceeded);
  auto waits = std::async(std::launch::async, [&] { return reader->next(60s).error().code; });
  reader->cancel();
  EXPECT_EQ(waits.get(), Errc::Canceled);
  EXPECT_EQ(reader->next(60s).error().code, Errc::Canceled);
}

}  // namespace
}  // namespace rq::database
