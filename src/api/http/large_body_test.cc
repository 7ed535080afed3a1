#include "http/large_body.h"

#include <gtest/gtest.h>

#include <optional>
#include <thread>

#include "base/spill.h"
#include "http/body_parser.h"
#include "http/test_client.h"

namespace rq::http {
namespace {

constexpr std::size_t kMiB = std::size_t{1} << 20;

std::string pattern(std::size_t size) {
  std::string text;
  for (std::size_t i = 0; text.size() < size; ++i) text += "x" + std::to_string(i);
  text.resize(size);
  return text;
}

std::string head(std::size_t length, const std::string& more = "") {
  return "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: " + std::to_string(length) + "\r\n" + more + "\r\n";
}

std::string post(std::size_t size) { return head(size) + pattern(size); }

std::string post_in_chunks(std::size_t size) {
  constexpr std::size_t kChunk = 0x4000;
  const std::string body = pattern(size);
  std::string out = "POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n";
  for (std::size_t at = 0; at < size; at += kChunk) out += "4000\r\n" + body.substr(at, kChunk) + "\r\n";
  return out + "0\r\n\r\n";
}

// A server with a limit of 42 MiB: 1.5 MiB for buffers, and 18 MiB for one request.
class LargeBodies : public ::testing::Test, public Service {
 protected:
  void start(Limits limits = {}) {
    configure_spills({.directory = ::testing::TempDir(), .reserve_bytes = 0});
    limits.budget = &budget_;
    for (port_ = 15100; !server_ && port_ < 15200;)
      if (auto server = Server::listen("127.0.0.1:" + std::to_string(++port_), 2, limits)) server_ = *std::move(server);
    ASSERT_TRUE(server_);
    server_->start(*this);
  }
  void TearDown() override {
    if (server_) server_->stop();
    configure_spills({});
    taken_.release();
    buffers_.release();
    EXPECT_EQ(budget_.stats().work + budget_.stats().buffers + budget_.stats().waiting, 0U);
    EXPECT_EQ(spill_usage().files, 0U);
  }
  void handle(std::shared_ptr<Exchange> exchange) override {
    const std::string& body = exchange->request.body;
    ++handled_;
    const std::size_t work = exchange->memory.use() == MemoryBudget::Use::Work ? exchange->memory.bytes() : 0;
    EXPECT_EQ(work, body.size() > kUnreservedBytes ? request_cost(body.size()) : 0);
    exchange->respond({.body = body == pattern(body.size()) ? "intact " + std::to_string(body.size()) + "." : "bad."});
  }
  void expect_served(Client& client, std::size_t size) {
    const std::string got = client.read_until(std::to_string(size) + ".");
    EXPECT_TRUE(got.ends_with("intact " + std::to_string(size) + ".")) << got;
  }
  void await_waiters(std::size_t count) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(20);
    while (budget_.stats().waiting != count && std::chrono::steady_clock::now() < deadline) std::this_thread::yield();
    ASSERT_EQ(budget_.stats().waiting, count);
  }
  void occupy() { ASSERT_TRUE(taken_.try_resize(budget_.largest())); }

  MemoryBudget budget_{42 * kMiB};
  MemoryBudget::Reservation taken_{budget_, MemoryBudget::Use::Work}, buffers_{budget_, MemoryBudget::Use::Buffer};
  std::atomic<int> handled_ = 0;
  std::unique_ptr<Server> server_;
  int port_ = 0;
};

TEST_F(LargeBodies, WaitInMemoryOrOnDiskWhileSmallOnesAreServed) {
  start();
  occupy();
  std::vector<std::unique_ptr<Client>> clients;
  for (int i = 0; i < 6; ++i)
    clients.emplace_back(std::make_unique<Client>(port_))->send(i % 2 == 0 ? post_in_chunks(kMiB) : post(kMiB));
  await_waiters(6);
  EXPECT_GT(spill_usage().files, 0U);
  Client small(port_);
  for (const std::size_t size : {std::size_t{10}, kUnreservedBytes, kUnreservedBytes + 1}) {
    small.send(post(size));
    expect_served(small, size);
  }
  EXPECT_EQ(handled_, 3);
  taken_.release();
  for (const auto& client : clients) expect_served(*client, kMiB);
  EXPECT_LE(budget_.stats().peak, budget_.stats().capacity);
}

TEST_F(LargeBodies, ClientsThatStallDelayNobody) {
  start();
  std::vector<std::unique_ptr<Client>> stalled;
  for (std::size_t i = 0; i < 8; ++i) {
    Client& client = *stalled.emplace_back(std::make_unique<Client>(port_));
    client.send(head(kMiB, "Expect: 100-continue\r\n"));
    EXPECT_TRUE(client.read_until("\r\n\r\n").starts_with("HTTP/1.1 100"));
    client.send(pattern(i * kMiB / 8));
  }
  Client client(port_);
  client.send(post(kMiB));
  expect_served(client, kMiB);
  stalled[4]->send(pattern(kMiB).substr(kMiB / 2));
  expect_served(*stalled[4], kMiB);
  EXPECT_EQ(budget_.stats().waits, 0U);
}

TEST_F(LargeBodies, Get503AfterTheDeadlineAndMayBeRetried) {
  start({.memory_wait = std::chrono::milliseconds(1)});
  occupy();
  Client client(port_);
  client.send(post(kMiB));
  const std::string got = client.read_until("retry later");
  EXPECT_TRUE(got.starts_with("HTTP/1.1 503")) << got;
  EXPECT_NE(got.find("Retry-After: 1\r\n"), std::string::npos);
  EXPECT_EQ(handled_, 0);
  taken_.release();
  client.send(post(kMiB));
  expect_served(client, kMiB);
}

TEST_F(LargeBodies, Get503WhenTheServerStops) {
  start();
  occupy();
  Client client(port_);
  client.send(post(kMiB));
  await_waiters(1);
  server_->stop();
  EXPECT_TRUE(client.read_until("retry later").starts_with("HTTP/1.1 503"));
  EXPECT_EQ(handled_, 0);
}

TEST_F(LargeBodies, Get503WithNeitherBuffersNorDisk) {
  start();
  configure_spills({.directory = "/nonexistent"});
  buffers_.force_resize(16 * kMiB);
  Client client(port_);
  client.send(post(kMiB));
  EXPECT_NE(client.read_until("retry later").find("cannot store the request body"), std::string::npos);
  client.send(post(10));
  expect_served(client, 10);
}

TEST_F(LargeBodies, ThatCanNeverFitGet413) {
  start();
  std::string parameters = "[[\"SELECT 1\"";
  while (parameters.size() < kMiB / 4) parameters += ",1";
  for (const std::string& request : {head(4 * kMiB, "Expect: 100-continue\r\n"), post(4 * kMiB),
                                     post_in_chunks(4 * kMiB), head(parameters.size()) + parameters}) {
    Client client(port_);
    client.send(request);
    const std::string got = client.read_until("more memory");
    EXPECT_TRUE(got.starts_with("HTTP/1.1 413") && got.ends_with("more memory")) << got;
  }
  Client client(port_);
  client.send(head(kWriteBytesMax + 1));
  EXPECT_TRUE(client.read_until("smaller requests").ends_with(write_too_large().text()));
  EXPECT_EQ(handled_, 0);
}

TEST_F(LargeBodies, InChunksAreBoundByTheBodyLimit) {
  start({.body_bytes = kMiB / 2});
  Client client(port_);
  client.send(post_in_chunks(kMiB));
  EXPECT_TRUE(client.read_until("<never>").ends_with("413 Request Entity Too Large<closed>"));
}

TEST_F(LargeBodies, ALargeHeadNeedsMemoryToo) {
  start();
  occupy();
  std::vector<MemoryBudget::Reservation> small;
  while (small.emplace_back(budget_, MemoryBudget::Use::Work).try_resize(kUnreservedBytes)) {
  }
  Client client(port_);
  client.send("GET /" + pattern(2 * kUnreservedBytes));
  EXPECT_NE(client.read_until("requests").find("Retry-After"), std::string::npos);
}

TEST(ItemCounter, CountsStatementsAndParametersHoweverTheBodyIsCut) {
  const std::pair<std::string_view, std::size_t> cases[] = {
      {R"( ["a,b", "c\",[d\\", "e"])", 2},
      {R"([["a", 1, [1,2,3,4], null, {"x": [5,6], "y": 2}], ["b", 3]])", 7},
      {R"({"requests":[{"stmt":{"args":[{"type":"null"},{"type":"null"},{"type":"null"}]}}]})", 2},
      {"INSERT INTO t VALUES (1,2),([a],3)", 0}};
  for (const auto& [body, commas] : cases) {
    for (std::size_t cut = 0; cut <= body.size(); ++cut) {
      ItemCounter counter;
      counter.add(body.substr(0, cut));
      counter.add(body.substr(cut));
      EXPECT_EQ(counter.items(), commas) << body << " cut at " << cut;
    }
  }
}

}  // namespace
}  // namespace rq::http
