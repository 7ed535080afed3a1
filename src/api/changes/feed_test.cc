// The feed on a journal in memory; listeners are the other ends of socket pairs.
#include "changes/feed.h"

#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "journal/test_rows.h"

namespace rq::changes {
namespace {

using journal::test::Scribe;
using std::chrono::milliseconds;

constexpr milliseconds kLong{20'000};

class FeedTest : public ::testing::Test {
 protected:
  // What a client reads; its body as it came, without chunks.
  class Client {
   public:
    Client(Feed& feed, Listener listener, std::function<bool()> revoked = nullptr) {
      int ends[2];
      EXPECT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
      socket_ = ends[0];
      feed.add(std::make_unique<http::Outlet>(ends[1], nullptr, false, std::move(revoked)), std::move(listener),
               feed.take_seat());
    }
    ~Client() { ::close(socket_); }
    // Reads on until that is there, and gives all up to its end.
    std::string until(std::string_view text) {
      const SteadyTime deadline = std::chrono::steady_clock::now() + kLong;
      while (std::chrono::steady_clock::now() < deadline) {
        if (const std::size_t at = got_.find(text); at != got_.npos) {
          const std::string out = got_.substr(0, at + text.size());
          got_.erase(0, at + text.size());
          return out;
        }
        if (ended_) break;
        take(milliseconds(100));
      }
      return "not there: " + std::string(text) + " in " + got_;
    }
    bool ends() {
      const SteadyTime deadline = std::chrono::steady_clock::now() + kLong;
      while (!ended_ && std::chrono::steady_clock::now() < deadline) take(milliseconds(100));
      return ended_;
    }
    const std::string& rest() const { return got_; }

   private:
    void take(milliseconds patience) {
      pollfd wait{.fd = socket_, .events = POLLIN, .revents = 0};
      ::poll(&wait, 1, static_cast<int>(patience.count()));
      char bytes[65536];
      const ssize_t size = ::read(socket_, bytes, sizeof bytes);
      if (size > 0) got_.append(bytes, static_cast<std::size_t>(size));
      if (size == 0 || (size < 0 && errno != EAGAIN)) ended_ = true;
    }
    int socket_ = -1;
    std::string got_;
    bool ended_ = false;
  };

  void insert(std::uint64_t index, std::string_view table = "t", std::string_view text = "x") {
    scribe_.entry(Index{index}, [&] { scribe_.insert(table, static_cast<std::int64_t>(index), {{"v", text}}); });
  }
  static Listener lines(std::uint64_t after, std::vector<std::string> tables = {}) {
    return {.wish = {.lines = true, .tables = std::move(tables)}, .after = Index{after}};
  }
  static std::string line(std::uint64_t index, const std::string& table = "t") {
    const std::string id = std::to_string(index);
    return R"({"id":")" + id + R"(","index":)" + id + R"(,"seq":0,"commit_timestamp":1700000000000,"events":[)" +
           R"({"op":"INSERT","table":")" + table + R"(","new_row_id":)" + id + R"(,"after":{"v":"x"}}]})" + "\n";
  }
  static std::string hello(std::uint64_t index) {
    const std::string id = std::to_string(index);
    return R"({"id":")" + id + R"(","index":)" + id + R"(,"events":[]})" + "\n";
  }

  SystemClock clock_;
  Scribe scribe_;
};

TEST_F(FeedTest, TellsWhatIsBehindAnIndexAndWhatComes) {
  Feed feed(scribe_.journal(), clock_, {});
  for (std::uint64_t i = 2; i <= 5; ++i) insert(i);
  Client all(feed, lines(0)), some(feed, lines(4)), none(feed, lines(5));
  EXPECT_EQ(all.until(line(5)), hello(0) + line(2) + line(3) + line(4) + line(5));
  EXPECT_EQ(some.until(line(5)), hello(4) + line(5));
  insert(6);
  EXPECT_EQ(all.until(line(6)), line(6));
  EXPECT_EQ(some.until(line(6)), line(6));
  EXPECT_EQ(none.until(line(6)), hello(5) + line(6));
}

TEST_F(FeedTest, SpeaksServerSentEvents) {
  Feed feed(scribe_.journal(), clock_, {.history = 1, .heartbeat = milliseconds(50)});
  Client client(feed, {.wish = {}, .after = Index{1}});
  EXPECT_EQ(client.until("\n\n"), "retry: 1000\nid: 1-1\n\n");
  EXPECT_EQ(client.until("\n\n"), "id: 1-1\n\n");  // the connection lives
  insert(2);
  EXPECT_NE(client.until("\n\ni").find("id: 2-1\ndata: {\"index\":2,\"seq\":0,\"commit_timestamp\":1700000000000,"
                                       "\"events\":[{\"op\":\"INSERT\",\"table\":\"t\",\"new_row_id\":2,"
                                       "\"after\":{\"v\":\"x\"}}]}\n\n"),
            std::string::npos);
}

TEST_F(FeedTest, LeavesOutOtherTables) {
  Feed feed(scribe_.journal(), clock_, {.heartbeat = milliseconds(50)});
  Client client(feed, lines(1, {"a", "b"}));
  insert(2, "t");
  insert(3, "B");
  insert(4, "t");
  EXPECT_EQ(client.until(line(3, "B")).find("\"t\""), std::string::npos);
  client.until(hello(4));  // who listens to a quiet table has a place that stays new
}

// Those who come back at any place get each index once, whoever else listens.
TEST_F(FeedTest, EachIndexOnceWhereverOneBegins) {
  Feed feed(scribe_.journal(), clock_, {.pace = milliseconds(1), .batch_bytes = 600});
  constexpr std::uint64_t kLast = 400;
  std::vector<std::unique_ptr<Client>> clients;
  std::vector<std::uint64_t> after;
  for (std::uint64_t i = 2; i <= kLast; ++i) {
    insert(i);
    if (i % 8 != 0) continue;
    after.push_back(i * 7919 % (i + 20));  // also ahead of what is there
    clients.push_back(std::make_unique<Client>(feed, lines(after.back())));
  }
  for (std::size_t i = 0; i < clients.size(); ++i) {
    std::string expected = hello(after[i]);
    for (std::uint64_t index = std::max<std::uint64_t>(after[i] + 1, 2); index <= kLast; ++index)
      expected += line(index);
    if (after[i] >= kLast) continue;
    EXPECT_EQ(clients[i]->until(line(kLast)), expected) << after[i];
  }
}

TEST_F(FeedTest, SlowOnesReadOnAndThoseWhoTakeNothingAreCutOff) {
  Feed feed(scribe_.journal(), clock_, {.stall = milliseconds(1500), .batch_bytes = 4096, .kept_bytes = 4096});
  Client slow(feed, lines(1)), dead(feed, lines(1));
  const std::string text(100'000, 'x');
  for (std::uint64_t i = 2; i <= 60; ++i) insert(i, "t", text);
  for (std::uint64_t i = 2; i <= 60; ++i) {
    const std::string got = slow.until("\"index\":" + std::to_string(i) + ",\"seq\"");
    ASSERT_EQ(got.find("not there"), std::string::npos) << i;
  }
  const SteadyTime deadline = std::chrono::steady_clock::now() + kLong;
  while (feed.facts().cut_off == 0 && std::chrono::steady_clock::now() < deadline)
    std::this_thread::sleep_for(milliseconds(5));
  EXPECT_EQ(feed.facts().cut_off, 1u);
  insert(61);
  slow.until(line(61));
}

TEST_F(FeedTest, WhatSlowOnesHoldIsBounded) {
  Feed feed(scribe_.journal(), clock_, {.batch_bytes = 4096, .kept_bytes = 4096, .own_bytes = 1'500'000});
  std::vector<std::unique_ptr<Client>> dead;
  for (std::uint64_t i = 2; i <= 5; ++i) {
    insert(i, "t", std::string(1'000'000, 'x'));
    dead.push_back(std::make_unique<Client>(feed, lines(i - 1)));
    dead.back()->until(hello(i - 1));
  }
  const SteadyTime deadline = std::chrono::steady_clock::now() + kLong;
  while (feed.facts().listeners > 2 && std::chrono::steady_clock::now() < deadline)
    std::this_thread::sleep_for(milliseconds(5));
  EXPECT_EQ(feed.facts().listeners, 2u);
}

TEST_F(FeedTest, TellsWhereSomethingIsMissing) {
  Scribe later({}, Index{10});
  Feed feed(later.journal(), clock_, {});
  later.entry(Index{11});
  Client client(feed, lines(3));
  const std::string got = client.until("\"events\":[]}\n" + std::string());
  EXPECT_EQ(got, hello(3));
  EXPECT_NE(client.until("\n").find(R"({"id":"11","index":11,"seq":0,"reset":"changes up to index 10 are not in)"),
            std::string::npos);
  later.entry(Index{12}, [&] { later.insert("t", 12, {{"v", "x"}}); });
  EXPECT_EQ(client.until("\n"), line(12));
}

class RetractingFeedTest : public FeedTest {
 protected:
  static constexpr std::string_view kStamp = "-281479271677952";  // one stopped entry

  void apply(std::uint64_t index, std::uint16_t stopped_entries) {
    insert(index);
    log_.applied(Index{index}, stopped_entries, Index{index + 2});
  }
  static Listener resumed(std::uint64_t after, journal::Stamp stamp = journal::Stamp::None) {
    Listener listener = lines(after);
    listener.stamp = stamp;
    return listener;
  }
  static std::string id(std::uint64_t index) { return R"({"id":")" + std::to_string(index) + std::string(kStamp); }

  journal::RetractionLog log_{scribe_.disk(), "/data", Index{1}, 0};
  Feed feed_{scribe_.journal(), clock_, {.retractions = [this] { return log_.current(); }}};
};

TEST_F(RetractingFeedTest, AResynchronizationResetsLiveListenersOnce) {
  apply(2, 0);
  Client client(feed_, lines(1));
  EXPECT_EQ(client.until(line(2)), hello(1) + line(2));
  log_.replaced(Index{2}, 0, Index{2}, true);
  EXPECT_NE(client.until("\n").find(R"("index":2,"seq":0,"reset":"earlier events may be wrong)"), std::string::npos);
  apply(3, 0);
  EXPECT_NE(client.until("\n").find(R"("new_row_id":3)"), std::string::npos);
}

// The listener has seen the stopped entry 3 on another node, and arrives before this node has applied it.
TEST_F(RetractingFeedTest, AnIdIsCheckedWhenTheNodeReachesIt) {
  apply(2, 0);
  Client wrong(feed_, resumed(3)), earlier(feed_, resumed(2));
  EXPECT_EQ(wrong.until("\n"), hello(3));
  EXPECT_EQ(earlier.until("\n"), hello(2));
  apply(3, 1);
  EXPECT_TRUE(earlier.until("\n").starts_with(id(3) + R"(","index":3,"seq":0,"commit)"));
  Client right(feed_, resumed(3, log_.current().stamp(Index{3})));
  right.until("\n");
  apply(4, 1);
  EXPECT_TRUE(wrong.until("\n").starts_with(id(4) + R"(","index":4,"seq":0,"reset":"earlier events may include)"));
  for (Client* client : {&earlier, &right})
    EXPECT_TRUE(client->until("\n").starts_with(id(4) + R"(","index":4,"seq":0,"commit)"));
}

TEST_F(FeedTest, EndsOrderly) {
  std::atomic<bool> changed = false;
  Feed feed(scribe_.journal(), clock_, {.listeners_max = 2});
  Client first(feed, lines(1), [&] { return changed.load(); }), second(feed, lines(1));
  first.until(hello(1));
  second.until(hello(1));
  EXPECT_EQ(feed.take_seat(), nullptr);
  changed = true;
  EXPECT_TRUE(first.ends());
  const SteadyTime deadline = std::chrono::steady_clock::now() + kLong;
  while (feed.facts().listeners == 2 && std::chrono::steady_clock::now() < deadline)
    std::this_thread::sleep_for(milliseconds(5));
  EXPECT_NE(feed.take_seat(), nullptr);
  insert(2);
  second.until(line(2));
  feed.stop();
  EXPECT_TRUE(second.ends());
  EXPECT_EQ(second.rest(), "");
}

}  // namespace
}  // namespace rq::changes
