// Two transports on loopback: messages in order, calls, refusals, the death of a peer.
// g++ 12 sees an uninitialised std::string in the expected of a call's answer where there is none.
#ifndef __clang__
#pragma GCC diagnostic ignored "-Wmaybe-uninitialized"
#endif
#include "transport/transport.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <future>
#include <mutex>
#include <thread>

#include "tls/test_certificates.h"
#include "transport/codec.h"

namespace rq::transport {
namespace {

using std::chrono::seconds;

raft::Message heartbeat(std::uint64_t from, std::uint64_t to, std::uint64_t term, std::uint64_t index = 0,
                        std::size_t context = 0) {
  raft::Message message;
  message.type = raft::MessageType::Heartbeat;
  message.from = RaftId{from};
  message.to = RaftId{to};
  message.term = Term{term};
  message.index = Index{index};
  message.context.assign(context, 'c');
  return message;
}

// What one side saw; waits for conditions, never for time.
struct Side {
  std::mutex mutex;
  std::condition_variable changed;
  std::vector<raft::Message> messages;
  int dead = 0;
  std::vector<std::shared_ptr<Responder>> unanswered;  // calls of "never"
  std::unique_ptr<Transport> transport;
  std::string addr;

  bool wait(auto condition, seconds limit = seconds(10)) {
    std::unique_lock lock(mutex);
    return changed.wait_for(lock, limit, condition);
  }
  void start(std::uint64_t self, Metrics& metrics, int port, Options options = {}) {
    addr = "127.0.0.1:" + std::to_string(port);
    options.bind_addr = addr;
    options.raft_queue_bytes_max = 16u << 20;
    if (options.advertised_addr.empty()) options.advertised_addr = addr;
    options.self = RaftId{self};
    auto made = Transport::listen(options, metrics);
    ASSERT_TRUE(made) << made.error().text();
    serve(*std::move(made));
  }
  void start_beside(Side& main, std::uint64_t database, std::uint64_t self, Metrics& metrics) {
    addr = main.addr;
    serve(Transport::for_database(*main.transport, database, RaftId{self}, metrics));
  }
  void serve(std::unique_ptr<Transport> made) {
    transport = std::move(made);
    transport->start({.on_messages =
                          [this](std::vector<raft::Message>&& got) {
                            const std::lock_guard lock(mutex);
                            std::ranges::move(got, std::back_inserter(messages));
                            changed.notify_all();
                          },
                      .on_peer_dead =
                          [this](RaftId) {
                            const std::lock_guard lock(mutex);
                            ++dead;
                            changed.notify_all();
                          },
                      .on_unreachable = [](RaftId) {},
                      .on_call =
                          [this](CallType, std::string payload, std::shared_ptr<Responder> responder) {
                            if (payload != "never") return responder->reply("echo " + payload);
                            const std::lock_guard lock(mutex);
                            unanswered.push_back(std::move(responder));
                            changed.notify_all();
                          }});
  }
};

// Raft messages are best effort, and what is sent before the sender's own connection is there is lost: sends until one
// has come.
bool reaches(Side& from, Side& to, const raft::Message& message) {
  for (int i = 0; i < 1000; ++i) {
    from.transport->send({message});
    std::unique_lock lock(to.mutex);
    const auto came = [&] {
      return std::ranges::any_of(to.messages, [&](const raft::Message& m) { return m.term == message.term; });
    };
    if (to.changed.wait_for(lock, std::chrono::milliseconds(10), came)) return true;
  }
  return false;
}

// A connection that speaks no protocol of ours.
class Stranger {
 public:
  explicit Stranger(int port) : fd_(::socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in addr{};
    addr.sin_family = AF_INET;
    addr.sin_port = htons(static_cast<std::uint16_t>(port));
    addr.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(::connect(fd_, reinterpret_cast<sockaddr*>(&addr), sizeof addr), 0);
  }
  ~Stranger() { ::close(fd_); }
  void send(const std::string& bytes) { (void)::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL); }
  bool was_cut_off() {
    for (char buffer[4096];;) {
      pollfd poller{fd_, POLLIN, 0};
      if (::poll(&poller, 1, 10'000) <= 0) return false;
      if (::recv(fd_, buffer, sizeof buffer, 0) <= 0) return true;
    }
  }

 private:
  const int fd_;
};

// Passes connections on to another port; cut() ends them on the side of who dialled alone: the other side hears nothing
// of it.
class Relay {
 public:
  Relay(int port, int to) : to_(to), listener_(::socket(AF_INET, SOCK_STREAM, 0)) {
    const int on = 1;
    ::setsockopt(listener_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    const sockaddr_in addr = loopback(port);
    EXPECT_EQ(::bind(listener_, reinterpret_cast<const sockaddr*>(&addr), sizeof addr), 0);
    EXPECT_EQ(::listen(listener_, 8), 0);
    thread_ = std::thread([this] { run(); });
  }
  ~Relay() {
    stopping_ = true;
    thread_.join();
    for (const auto& [dialled, passed] : pairs_) {
      if (dialled >= 0) ::close(dialled);
      ::close(passed);
    }
    ::close(listener_);
  }
  void cut() { cut_ = true; }

 private:
  static sockaddr_in loopback(int port) {
    sockaddr_in addr{};
    addr.sin_family = AF_INET;
    addr.sin_port = htons(static_cast<std::uint16_t>(port));
    addr.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    return addr;
  }
  static void pass(int from, int to) {
    char buffer[65536];
    const ssize_t got = ::recv(from, buffer, sizeof buffer, MSG_DONTWAIT);
    if (got > 0) (void)::send(to, buffer, static_cast<std::size_t>(got), MSG_NOSIGNAL);
  }
  void run() {
    while (!stopping_) {
      if (cut_.exchange(false))
        for (auto& [dialled, passed] : pairs_)
          if (dialled >= 0) ::close(std::exchange(dialled, -1));
      std::vector<pollfd> polled{{listener_, POLLIN, 0}};
      for (const auto& [dialled, passed] : pairs_)
        if (dialled >= 0) polled.insert(polled.end(), {{dialled, POLLIN, 0}, {passed, POLLIN, 0}});
      ::poll(polled.data(), polled.size(), 10);
      for (const auto& [dialled, passed] : pairs_)
        if (dialled >= 0) pass(dialled, passed), pass(passed, dialled);
      if ((polled[0].revents & POLLIN) == 0) continue;
      const int dialled = ::accept(listener_, nullptr, nullptr);
      const int passed = ::socket(AF_INET, SOCK_STREAM, 0);
      const sockaddr_in addr = loopback(to_);
      if (::connect(passed, reinterpret_cast<const sockaddr*>(&addr), sizeof addr) == 0)
        pairs_.emplace_back(dialled, passed);
      else
        ::close(dialled), ::close(passed);
    }
  }

  const int to_;
  const int listener_;
  std::vector<std::pair<int, int>> pairs_;
  std::atomic<bool> stopping_ = false, cut_ = false;
  std::thread thread_;
};

// Without and with TLS: the same must hold.
class TransportTest : public ::testing::TestWithParam<bool> {
 protected:
  Options options(const std::string& certificate = "node") {
    if (!GetParam()) return {};
    const std::string cert = certificates.path(certificate + ".pem"), key = certificates.path(certificate + ".key"),
                      ca = certificates.path("ca.pem");
    return {
        .tls_server = *tls::Config::server({.cert_file = cert, .key_file = key, .ca_file = ca, .verify_client = true}),
        .tls_client = *tls::Config::client({.cert_file = cert, .key_file = key, .ca_file = ca})};
  }
  void SetUp() override {
    certificates.issue("node");
    a.start(1, metrics, 15301, options());
    b.start(2, metrics, 15302, options());
    a.transport->set_cluster_id(9);
    b.transport->set_cluster_id(9);
    a.transport->set_peers({{RaftId{2}, b.addr}});
    b.transport->set_peers({{RaftId{1}, a.addr}});
  }
  void TearDown() override {
    a.transport->stop();
    b.transport->stop();
  }
  // From a to b; b's own connection to a may still be on its way.
  void connect() { ASSERT_TRUE(reaches(a, b, heartbeat(1, 2, 1))); }
  Result<std::string> call(const std::string& addr, const std::string& payload,
                           std::chrono::milliseconds patience = seconds(10)) {
    return call(a, addr, payload, patience);
  }
  static Result<std::string> call(Side& from, const std::string& addr, const std::string& payload,
                                  std::chrono::milliseconds patience = seconds(10),
                                  std::function<bool()> canceled = nullptr) {
    std::mutex mutex;
    std::condition_variable done;
    std::optional<Result<std::string>> answer;
    from.transport->call(addr, CallType::Join, payload,
                         {.deadline = std::chrono::steady_clock::now() + patience, .canceled = std::move(canceled)},
                         [&](Result<std::string> result) {
                           const std::lock_guard lock(mutex);
                           answer = std::move(result);
                           done.notify_all();
                         });
    std::unique_lock lock(mutex);
    done.wait(lock, [&] { return answer.has_value(); });
    return *std::move(answer);
  }
  tls::TestCertificates certificates;
  Metrics metrics;
  Side a, b;
};

INSTANTIATE_TEST_SUITE_P(, TransportTest, ::testing::Bool(),
                         [](const auto& given) { return given.param ? "Tls" : "Plain"; });

TEST_P(TransportTest, KeepsTheOrderOfMessages) {
  connect();
  for (std::uint64_t i = 1; i <= 2000; ++i) {
    raft::Message message = heartbeat(1, 2, 2, i, i % 700);
    message.type = raft::MessageType::Append;  // a copy of a heartbeat may overtake it
    a.transport->send({message});
  }
  ASSERT_TRUE(b.wait([&] { return !b.messages.empty() && b.messages.back().index.value == 2000; }));
  std::uint64_t next = 1;
  for (const raft::Message& message : b.messages)
    if (message.term == Term{2}) {
      EXPECT_EQ(message.index.value, next++);
    }
}

TEST_P(TransportTest, DatabasesShareThePortAndNothingElse) {
  Side a7, b7, a8;
  a7.start_beside(a, 7, 1, metrics);
  b7.start_beside(b, 7, 2, metrics);
  a8.start_beside(a, 8, 1, metrics);
  for (Side* side : {&a7, &b7, &a8}) side->transport->set_cluster_id(9);
  a7.transport->set_peers({{RaftId{2}, b.addr}});
  ASSERT_TRUE(reaches(a7, b7, heartbeat(1, 2, 5)));
  EXPECT_EQ(call(a7, b.addr, "x"), "echo x");
  EXPECT_EQ(call(a8, b.addr, "x").error().code, Errc::NotReady);
  b7.transport.reset();
  EXPECT_EQ(call(a7, b.addr, "x").error().code, Errc::NotReady);
  a7.transport->stop();
  EXPECT_EQ(call(a7, b.addr, "x").error().code, Errc::Closed);
  connect();
  EXPECT_TRUE(b.wait([&] { return std::ranges::count(b.messages, Term{5}, &raft::Message::term) == 0; }));
}

TEST_P(TransportTest, ReadRoundsShareTheConnectionOfMainAndBelongToTheirDatabase) {
  const auto round = [&](Side& from, const std::string& payload) {
    const auto response = std::make_shared<std::promise<Result<std::string>>>();
    from.transport->call(b.addr, CallType::ReadRound, payload, std::chrono::steady_clock::now() + seconds(60),
                         [response](Result<std::string> result) { response->set_value(std::move(result)); });
    return response->get_future();
  };
  Side a7, b7, a8;
  a7.start_beside(a, 7, 1, metrics);
  b7.start_beside(b, 7, 2, metrics);
  a8.start_beside(a, 8, 1, metrics);
  EXPECT_EQ(round(a7, "x").get(), "echo x");
  EXPECT_EQ(round(a8, "x").get().error().code, Errc::NotReady);
  EXPECT_TRUE(a7.transport->pool_stats().empty());
  auto of_main = round(a, "never"), canceled = round(a7, "never");
  ASSERT_TRUE(b.wait([&] { return b.unanswered.size() == 1; }) && b7.wait([&] { return b7.unanswered.size() == 1; }));
  a7.transport->cancel_calls(b.addr, Transport::When::Now);
  EXPECT_EQ(canceled.get().error().code, Errc::Canceled);
  auto closed = round(a7, "never");
  a7.transport.reset();
  ASSERT_EQ(closed.wait_for(seconds(0)), std::future_status::ready);
  EXPECT_EQ(closed.get().error().code, Errc::Closed);
  b.unanswered.front()->reply("late");
  EXPECT_EQ(of_main.get(), "late");
}

TEST_P(TransportTest, AMemberThatLacksThePeerKeyUsesTheOneItWasShown) {
  connect();
  ASSERT_TRUE(reaches(b, a, heartbeat(2, 1, 1)));
  const std::int64_t connections = metrics.counter("mux", "num_connections_handled").value();
  a.transport->set_peer_key(77);
  EXPECT_TRUE(reaches(b, a, heartbeat(2, 1, 2)));
  b.transport->set_peer_key(77);
  EXPECT_TRUE(reaches(a, b, heartbeat(1, 2, 3)));
  EXPECT_EQ(metrics.counter("mux", "num_connections_handled").value(), connections);
}

// As a node does between binding its port and opening its store.
TEST_P(TransportTest, ANodeThatConnectedBeforeThePeerKeyWasSetIsNotHeardOrShownTheKey) {
  Side early;
  early.start(3, metrics, 15303, options());
  early.transport->set_cluster_id(9);
  early.transport->set_peers({{RaftId{1}, a.addr}});
  ASSERT_TRUE(reaches(early, a, heartbeat(3, 1, 1)));
  a.transport->set_peer_key(77);
  ASSERT_TRUE(reaches(a, early, heartbeat(1, 3, 2)));
  for (std::uint64_t term = 4; term < 10; ++term) {
    early.transport->send({heartbeat(3, 1, 3)});
    ASSERT_TRUE(reaches(b, a, heartbeat(2, 1, term)));
  }
  early.transport->stop();
  const std::lock_guard lock(a.mutex);
  EXPECT_EQ(std::ranges::count(a.messages, Term{3}, &raft::Message::term), 0);
}

TEST_P(TransportTest, CarriesLargeMessages) {
  connect();
  raft::Message large = heartbeat(1, 2, 3, 4);
  large.type = raft::MessageType::Append;
  large.entries.push_back(
      {.term = Term{3}, .index = Index{5}, .payload = std::make_shared<const std::string>(50'000'000, 'L')});
  a.transport->send({large});
  // TLS is slow under the sanitizers.
  ASSERT_TRUE(b.wait([&] { return !b.messages.empty() && b.messages.back().term == Term{3}; }, seconds(60)));
  EXPECT_EQ(b.messages.back().entries[0].payload->size(), 50'000'000u);
}

TEST_P(TransportTest, KeepsTheOrderOfLargeEntriesAndSmallMessages) {
  connect();
  std::vector<raft::Message> sent;
  for (std::uint64_t i = 1; i <= 12; ++i) {
    raft::Message& message = sent.emplace_back(heartbeat(1, 2, 2, i, i));
    message.type = raft::MessageType::Append;  // a copy of a heartbeat may overtake them
    if (i % 3 == 0) continue;
    for (const std::size_t size : {std::size_t{0}, kFramePayloadMax + i * 100'000, std::size_t{5}}) {
      std::string payload(size, '\0');
      for (std::size_t at = 0; at < size; ++at) payload[at] = static_cast<char>(at % 251 + i);
      message.entries.push_back({.term = Term{2},
                                 .index = Index{i + 1 + message.entries.size()},
                                 .payload = std::make_shared<const std::string>(std::move(payload))});
    }
  }
  a.transport->send(std::vector(sent));
  ASSERT_TRUE(b.wait([&] { return !b.messages.empty() && b.messages.back().index.value == sent.size(); }, seconds(60)));
  std::erase_if(b.messages, [](const raft::Message& message) { return message.term != Term{2}; });
  ASSERT_EQ(b.messages.size(), sent.size());
  for (std::size_t i = 0; i < sent.size(); ++i) EXPECT_TRUE(encode(b.messages[i]) == encode(sent[i])) << i;
}

TEST_P(TransportTest, RefusesLargeCallsThatTheBudgetHasNoRoomFor) {
  MemoryBudget budget(112U << 20);
  Options small = options();
  small.budget = &budget;
  Side c;
  c.start(3, metrics, 15309, small);
  const std::string large(3U << 20, 'x');
  EXPECT_TRUE(call(a, c.addr, large).value() == "echo " + large);
  EXPECT_GE(budget.stats().peak, request_cost(large.size()));
  EXPECT_EQ(call(a, c.addr, std::string(16U << 20, 'x')).error().code, Errc::TooLarge);
  MemoryBudget::Reservation others(budget, MemoryBudget::Use::Work);
  ASSERT_TRUE(others.try_resize(budget.largest() * 3 / 4 - request_cost(large.size() / 2)));
  EXPECT_EQ(call(a, c.addr, large).error().code, Errc::Busy);
  EXPECT_EQ(call(a, c.addr, "x").value(), "echo x");
  EXPECT_EQ(budget.stats().work, others.bytes());
  c.transport->stop();
}

TEST_P(TransportTest, AnswersCalls) {
  EXPECT_EQ(*call(b.addr, "hello"), "echo hello");
  EXPECT_EQ(call(b.addr, std::string(3'000'000, 'x'))->size(), 3'000'005u);
}

TEST_P(TransportTest, TellsARefusedDialFromALostAnswer) {
  const auto refused = call("127.0.0.1:1", "x");
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error(), (Error{Errc::Unreachable, "dial tcp 127.0.0.1:1: connect: connection refused",
                                    WriteEffect::None, Cause::ConnectionRefused}));
  const auto late = call(b.addr, "never", std::chrono::milliseconds(50));
  ASSERT_FALSE(late);
  EXPECT_EQ(late.error().code, Errc::Timeout);
}

TEST_P(TransportTest, AConnectionThatNeverGotAResponseIsNotCountedAsStale) {
  const Relay relay(15304, 15303);  // accepts and closes, like a process that is exiting
  for (int i = 0; i < 3; ++i) EXPECT_FALSE(call("127.0.0.1:15304", "x"));
  EXPECT_EQ(metrics.counter("cluster", "num_client_force_new_conn").value(), 0);
}

TEST_P(TransportTest, WhoAnswersLearnsThatNobodyWaits) {
  const auto canceled = [&](std::size_t which) {
    const std::lock_guard lock(b.mutex);
    return b.unanswered.size() > which && b.unanswered[which]->canceled();
  };
  const auto hears = [&](std::size_t which) {
    for (int i = 0; i < 1000 && !canceled(which); ++i) std::this_thread::sleep_for(std::chrono::milliseconds(10));
    return canceled(which);
  };
  std::atomic<bool> left = false;
  std::thread client([&] {
    EXPECT_EQ(*call(a, b.addr, "never", seconds(100), [&] { return left.load(); }), "written") << "it may be a write";
  });
  ASSERT_TRUE(b.wait([&] { return b.unanswered.size() == 1; }));
  EXPECT_EQ(call(b.addr, "never", std::chrono::milliseconds(250)).error().code, Errc::Timeout);
  EXPECT_TRUE(hears(1)) << "its time is over";
  EXPECT_FALSE(canceled(0)) << "another one on the same connection";
  left = true;
  EXPECT_TRUE(hears(0)) << "the client has left";
  b.unanswered[0]->reply("written");
  client.join();

  std::thread stopped([&] { (void)call(a, b.addr, "never"); });
  ASSERT_TRUE(b.wait([&] { return b.unanswered.size() == 3; }));
  a.transport->stop();
  stopped.join();
  EXPECT_TRUE(hears(2)) << "the node that asked is gone";
}

// A member that starts again is heard of before it has opened its store: it answers when it knows its cluster, and
// isn't refused before.
TEST_P(TransportTest, DialsNobodyBeforeItKnowsItsCluster) {
  Metrics started, member;
  Side c, d;
  c.start(3, started, 15304, options());
  d.start(4, member, 15305, options());
  d.transport->set_cluster_id(9);
  d.transport->set_peers({{RaftId{3}, c.addr}});
  ASSERT_TRUE(reaches(d, c, heartbeat(4, 3, 1)));
  c.transport->set_cluster_id(9);
  ASSERT_TRUE(reaches(c, d, heartbeat(3, 4, 2)));
  EXPECT_EQ(member.counter("mux", "num_connections_handled").value(), 1);
  c.transport->stop();
  d.transport->stop();
}

TEST_P(TransportTest, NoticesTheDeathOfAPeerAtOnce) {
  connect();
  b.transport->send({heartbeat(2, 1, 1)});
  b.transport->stop();
  b.transport.reset();
  b.start(99, metrics, 15303, options());  // for TearDown
  EXPECT_TRUE(a.wait([&] { return a.dead == 1; }));
}

// Its table is old: the entry with the new address comes from the peer itself, and needs an answer to come.
// A connection may end for one side only (an outage, a firewall that forgets). The peer's own, on which nothing comes,
// says nothing about ours.
TEST_P(TransportTest, DialsAgainWhateverThePeersConnectionSeemsToBe) {
  Side c;
  Options through = options();
  through.advertised_addr = "127.0.0.1:15304";
  c.start(3, metrics, 15303, through);
  Relay relay(15304, 15303);
  c.transport->set_cluster_id(9);
  c.transport->set_peers({{RaftId{1}, a.addr}});
  a.transport->set_peers({{RaftId{3}, "127.0.0.1:15304"}});
  const auto comes_through = [&](std::uint64_t term) {
    for (int i = 0; i < 500; ++i) {
      a.transport->send({heartbeat(1, 3, term)});
      c.transport->send({heartbeat(3, 1, term)});
      std::scoped_lock lock(a.mutex, c.mutex);
      const auto has = [term](const Side& side) {
        return std::ranges::any_of(side.messages, [term](const auto& m) { return m.term == Term{term}; });
      };
      if (has(a) && has(c)) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return false;
  };
  EXPECT_TRUE(comes_through(1));
  // one that ends at once is dialled again later in any case
  std::this_thread::sleep_for(std::chrono::milliseconds(600));
  relay.cut();
  std::this_thread::sleep_for(std::chrono::milliseconds(50));  // what was sent before the cut doesn't count
  EXPECT_TRUE(comes_through(2));
  c.transport->stop();
}

// Two processes with one raft id: a data directory was copied.
TEST_P(TransportTest, HearsOneProcessAMember) {
  ASSERT_TRUE(reaches(b, a, heartbeat(2, 1, 1)));
  EXPECT_EQ(a.transport->heard_at(RaftId{2}), b.addr);
  Side copy;
  copy.start(2, metrics, 15305, options());
  copy.transport->set_cluster_id(9);
  copy.transport->set_peers({{RaftId{1}, a.addr}});
  for (int i = 0; i < 100; ++i) {  // refused each time that it dials
    copy.transport->send({heartbeat(2, 1, 2)});
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
  b.transport->send({heartbeat(2, 1, 3)});  // on the connection that it has
  ASSERT_TRUE(a.wait([&] { return a.messages.back().term == Term{3}; }));
  EXPECT_FALSE(std::ranges::any_of(a.messages, [](const auto& m) { return m.term == Term{2}; }));
  EXPECT_EQ(a.transport->heard_at(RaftId{2}), b.addr);
  b.transport->stop();  // then it is the member, which has moved
  for (int i = 0; i < 1000 && a.transport->heard_at(RaftId{2}) != copy.addr; ++i)
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  EXPECT_EQ(a.transport->heard_at(RaftId{2}), copy.addr);
  copy.transport->stop();
}

TEST_P(TransportTest, AnswersAPeerThatMoved) {
  b.transport->set_peers({{RaftId{1}, "127.0.0.1:1"}});
  // Its hello may have come before: it says it once more.
  a.transport->set_peers({{RaftId{2}, "127.0.0.1:1"}});
  a.transport->set_peers({{RaftId{2}, b.addr}});
  connect();
  ASSERT_TRUE(reaches(b, a, heartbeat(2, 1, 5)));
  // The same table again doesn't lead back; another does.
  b.transport->set_peers({{RaftId{1}, "127.0.0.1:1"}});
  b.transport->send({heartbeat(2, 1, 6)});
  EXPECT_TRUE(a.wait([&] { return a.messages.back().term == Term{6}; }));
}

// A member that is fed from the log's first entry on knows the founders only; the leader may have come later than they.
TEST_P(TransportTest, AnswersWhoeverOfItsClusterIsNotYetInItsTable) {
  Side c;
  c.start(3, metrics, 15304, options());
  c.transport->set_cluster_id(9);
  a.transport->set_peers({{RaftId{2}, b.addr}, {RaftId{3}, c.addr}});
  ASSERT_TRUE(reaches(a, c, heartbeat(1, 3, 1)));
  c.transport->set_peers({{RaftId{7}, "127.0.0.1:1"}});  // the snapshot's table
  EXPECT_TRUE(reaches(c, a, heartbeat(3, 1, 2))) << "who said hello before the table came";
  b.transport->set_peers({{RaftId{3}, c.addr}});
  ASSERT_TRUE(reaches(b, c, heartbeat(2, 3, 3)));
  EXPECT_TRUE(reaches(c, b, heartbeat(3, 2, 4))) << "who leads by now and says hello after it";
  // Who was in the table and is not any more was removed: it is heard, and not answered.
  c.transport->set_peers({{RaftId{1}, a.addr}});
  c.transport->set_peers({{RaftId{7}, "127.0.0.1:1"}});
  a.transport->set_peers({});
  a.transport->set_peers({{RaftId{3}, c.addr}});
  raft::Message vote = heartbeat(1, 3, 5);
  vote.type = raft::MessageType::RequestPreVote;
  ASSERT_TRUE(reaches(a, c, vote));
  for (int i = 0; i < 20; ++i) c.transport->send({heartbeat(3, 1, 6)});
  EXPECT_EQ(*call(c, a.addr, "still there"), "echo still there");
  {
    const std::lock_guard lock(a.mutex);
    for (const raft::Message& message : a.messages) EXPECT_NE(message.term, Term{6});
  }
  // Unless it leads: then it was let in again.
  ASSERT_TRUE(reaches(a, c, heartbeat(1, 3, 7)));
  EXPECT_TRUE(reaches(c, a, heartbeat(3, 1, 8)));
  c.transport->stop();
}

TEST_P(TransportTest, AForeignClusterIsNotHeard) {
  Side c;
  c.start(3, metrics, 15304, options());
  c.transport->set_cluster_id(10);
  c.transport->set_peers({{RaftId{2}, b.addr}});
  connect();
  for (int i = 0; i < 20; ++i) c.transport->send({heartbeat(3, 2, 77)});
  EXPECT_EQ(*call(b.addr, "still there"), "echo still there");
  {
    const std::lock_guard lock(b.mutex);
    for (const raft::Message& message : b.messages) EXPECT_NE(message.term, Term{77});
  }
  c.transport->stop();
}

TEST_P(TransportTest, SilentStrangersDoNotKeepAMemberOut) {
  Side c;
  Options few = options();
  few.greetings_max = 4;
  c.start(4, metrics, 15305, few);
  std::vector<std::unique_ptr<Stranger>> strangers;
  for (int i = 0; i < 40; ++i) strangers.push_back(std::make_unique<Stranger>(15305));
  EXPECT_EQ(*call(c.addr, "me"), "echo me");
  EXPECT_TRUE(strangers.front()->was_cut_off());
  c.transport->stop();
}

TEST_P(TransportTest, WhoSaysNothingInTimeIsCutOff) {
  Side c;
  Options hasty = options();
  hasty.greeting_time = std::chrono::milliseconds(200);
  c.start(8, metrics, 15309, hasty);
  EXPECT_TRUE(Stranger(15309).was_cut_off());
  c.transport->stop();
}

TEST_P(TransportTest, NoiseHurtsNobodyElse) {
  for (int i = 0; i < 20; ++i) {
    Stranger stranger(15302);
    stranger.send(std::string(5000, static_cast<char>(i * 13)));
    EXPECT_TRUE(stranger.was_cut_off());
  }
  EXPECT_EQ(*call(b.addr, "still there"), "echo still there");
}

class TransportTls : public TransportTest {};
INSTANTIATE_TEST_SUITE_P(, TransportTls, ::testing::Values(true), [](const auto&) { return "Tls"; });

TEST_P(TransportTls, SaysWhyTheOtherSideIsNotTrusted) {
  Side c;
  certificates.issue("elsewhere", {.names = "DNS:elsewhere"});
  c.start(5, metrics, 15306, options("elsewhere"));
  EXPECT_EQ(call(c.addr, "x").error(),
            without_effect(Errc::Unreachable, "tls: failed to verify certificate: x509: cannot validate certificate "
                                              "for 127.0.0.1 because it doesn't contain any IP SANs"));
  c.transport->stop();
}

TEST_P(TransportTls, ARefusedCertificateIsARefusedDial) {
  Side c;
  Options bare = options();
  bare.tls_client = *tls::Config::client({.ca_file = certificates.path("ca.pem")});
  c.start(6, metrics, 15307, bare);
  EXPECT_EQ(call(a, b.addr, "x").value(), "echo x");
  EXPECT_EQ(call(c, b.addr, "x").error(), without_effect(Errc::Unreachable, "remote error: tls: certificate required"));
  c.transport->stop();
}

TEST_P(TransportTls, PlainAndTlsDoNotMeet) {
  Side c;
  c.start(7, metrics, 15308, Options{});
  EXPECT_EQ(call(c, b.addr, "x").error().code, Errc::Closed);
  EXPECT_EQ(call(a, c.addr, "x").error().code, Errc::Unreachable);
  c.transport->stop();
}

}  // namespace
}  // namespace rq::transport
