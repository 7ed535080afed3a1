// The server's limits on WebSockets. tests/cluster/web_socket_test.py covers the protocol.
#include "http/web_socket.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <new>
#include <thread>

#include "http/server.h"
#include "http/test_client.h"

namespace rq::http {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view kHandshake =
    "GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
constexpr std::string_view kPing("\x89\0", 2), kPong("\x8a\x80\0\0\0\0", 6);

// A text frame with a mask of zeros. `size`: what its header announces, if not the truth.
std::string frame(std::string_view text, std::size_t size = 0) {
  size = std::max(size, text.size());
  std::string out = {'\x81', static_cast<char>(size < 126 ? 0x80 | size : 0xff)};
  for (int shift = 56; size >= 126 && shift >= 0; shift -= 8) out += static_cast<char>(size >> shift);
  return out.append(4, '\0').append(text);
}

// Echoes. "login" authenticates, "flood" sends more than any buffer holds, "pause" stops the reading,
// "lose" sends a message whose end cannot be read.
class Echo final : public WebSocketHandler {
 public:
  Echo(std::shared_ptr<WebSocket> socket, std::atomic<int>& closings)
      : socket_(std::move(socket)), closings_(closings) {}
  void receive(std::string&& message, MemoryBudget::Reservation /*memory*/) override {
    if (message == "lose") return send_what_is_lost();
    if (message == "throw") throw std::bad_alloc();
    authenticated_ = authenticated_ || message == "login";
    paused_ = message == "pause";
    socket_->send(message == "flood" ? std::string(std::size_t{32} << 20, 'x') : "<" + message + ">");
  }
  bool wants_message() const override { return !paused_; }
  bool authenticated() const override { return authenticated_; }
  bool busy() const override { return false; }
  void drained() override {}
  void tick() override {}
  void closed() override { ++closings_; }

 private:
  void send_what_is_lost() {
    Rope message(std::string(Rope::kPieceBytes, 'x'));
    message.add_lost(1, {Errc::Io, "disk failure"});
    socket_->send(std::move(message));
    socket_->send("later");
  }

  const std::shared_ptr<WebSocket> socket_;
  std::atomic<int>& closings_;
  bool authenticated_ = false, paused_ = false;
};

class WebSocketServer : public ::testing::Test, public Service {
 protected:
  void start(const Limits& limits) {
    for (port_ = 15200; port_ < 15300 && !server_; ++port_)
      if (auto server = Server::listen("127.0.0.1:" + std::to_string(port_), 1, limits)) server_ = *std::move(server);
    ASSERT_TRUE(server_);
    --port_;
    server_->start(*this);
  }
  void TearDown() override { server_.reset(); }
  void handle(std::shared_ptr<Exchange> exchange) override {
    if (!exchange->request.websocket) return exchange->respond({.body = "plain"});
    const auto open = [this](auto socket) { return std::make_shared<Echo>(std::move(socket), closings_); };
    exchange->respond({.upgrade = std::make_shared<Upgrade>(Upgrade{.subprotocol = {}, .open = open})});
  }

  static bool gets(Client& client, std::string_view text) {
    return client.read_until(text).find(text) != std::string::npos;
  }
  static void dial(Client& client, const std::string& first = "login") {
    client.send(std::string(kHandshake) + frame(first));
    EXPECT_TRUE(gets(client, "<" + first + ">"));
  }
  static bool becomes(const std::function<bool()>& condition) {
    const auto deadline = std::chrono::steady_clock::now() + 10s;
    while (!condition() && std::chrono::steady_clock::now() < deadline) std::this_thread::sleep_for(1ms);
    return condition();
  }
  bool closings_reach(int count) {
    return becomes([&] { return closings_ >= count; }) && closings_ == count;
  }

  std::atomic<int> closings_{0};
  MemoryBudget budget_{std::size_t{16} << 20};
  std::unique_ptr<Server> server_;
  int port_ = 0;
};

TEST_F(WebSocketServer, SendsEarlierResponsesBeforeTheHandshakeAndRefusesHttp10) {
  start({});
  Client client(port_), old(port_);
  client.send("GET / HTTP/1.1\r\nHost: x\r\n\r\n" + std::string(kHandshake) + frame("hi"));
  const std::string got = client.read_until("<hi>");
  EXPECT_NE(got.find("plainHTTP/1.1 101"), std::string::npos) << got;
  EXPECT_NE(got.find("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="), std::string::npos) << got;  // RFC 6455 section 1.3
  old.send(std::string(kHandshake).replace(kHandshake.find("1.1"), 3, "1.0"));
  EXPECT_TRUE(gets(old, "requires HTTP/1.1"));
}

TEST_F(WebSocketServer, DisconnectsClientsThatStallButNotThoseThatAnswerPings) {
  start({.header_time = 1s, .body_stall = 1s, .idle_time = 2s, .write_stall = 1s, .ping_time = 0s});
  Client alive(port_), paused(port_), silent(port_), anonymous(port_), partial(port_), deaf(port_);
  for (Client* client : {&alive, &paused, &silent, &partial, &deaf}) dial(*client);
  dial(anonymous, "hi");
  paused.send(frame("pause"));
  partial.send(frame("half", 8));
  deaf.send(frame("flood"));
  for (int pings = 0; pings < 20 && (pings < 6 || closings_ < 4); ++pings) {
    ASSERT_TRUE(gets(alive, kPing));
    alive.send(kPong);
  }
  EXPECT_EQ(closings_, 4);
  EXPECT_TRUE(gets(anonymous, "did not authenticate"));
  alive.send(frame("still here"));
  EXPECT_TRUE(gets(alive, "<still here>"));
  paused.finish();
  EXPECT_TRUE(closings_reach(5));
}

TEST_F(WebSocketServer, LargeMessagesShareTheLimitOfLargeRequests) {
  start({.collected_bytes = 200'000});
  for (const std::size_t size : {250'000U, 300'000U, 250'000U}) {  // 64 KiB of each are free
    Client client(port_);
    dial(client);
    client.send(frame(std::string(size, 'x')));
    EXPECT_TRUE(gets(client, size > 265'536 ? "too many large requests" : "x>"));
    client.finish();
    EXPECT_TRUE(closings_reach(1));
    while (server_->connections() > 0) std::this_thread::sleep_for(1ms);
    closings_ = 0;
  }
}

TEST_F(WebSocketServer, ALargeMessageWaitsForMemory) {
  Limits limits;
  limits.budget = &budget_;
  start(limits);
  MemoryBudget::Reservation others(budget_, MemoryBudget::Use::Work);
  ASSERT_TRUE(others.try_resize(budget_.largest()));
  Client large(port_), small(port_), oversized(port_);
  for (Client* client : {&large, &small, &oversized}) dial(*client);
  large.send(frame(std::string(700'000, 'z') + "y") + frame("next"));
  ASSERT_TRUE(becomes([this] { return budget_.stats().waiting == 1; }));
  small.send(frame("small"));
  EXPECT_TRUE(gets(small, "<small>"));
  oversized.send(frame(std::string(budget_.largest() / 4, 'x')));
  EXPECT_TRUE(gets(oversized, "\x03\xf1request is too large for the memory"));  // close code 1009
  others.release();
  const std::string got = large.read_until("<next>");
  EXPECT_EQ(std::ranges::count(got, 'z'), 700'000);
  EXPECT_LT(got.find("zy>"), got.find("<next>"));
  EXPECT_EQ(budget_.stats().work, 0U);
}

TEST_F(WebSocketServer, ALargeMessageThatGetsNoMemoryClosesItsSocket) {
  Limits limits;
  limits.budget = &budget_;
  limits.memory_wait = 0ms;
  start(limits);
  MemoryBudget::Reservation others(budget_, MemoryBudget::Use::Work);
  ASSERT_TRUE(others.try_resize(budget_.largest()));
  Client client(port_);
  dial(client);
  client.send(frame(std::string(700'000, 'x')));
  ASSERT_TRUE(becomes([this] {
    budget_.expire(std::chrono::steady_clock::now());
    return closings_ == 1;
  }));
  EXPECT_TRUE(gets(client, "\x03\xf5not enough memory"));  // close code 1013
}

TEST_F(WebSocketServer, AMessageThatCannotBeReadToItsEndIsNeverFinished) {
  start({});
  Client client(port_);
  dial(client);
  client.send(frame("lose"));
  const std::string got = client.read_until("disk failure");
  ASSERT_GT(got.size(), Rope::kPieceBytes + 12);
  EXPECT_EQ(got[0], '\x01');  // a text frame without FIN, whose header has 10 bytes
  const std::string rest = got.substr(10 + Rope::kPieceBytes);
  EXPECT_EQ(rest[0], '\x88');  // a close frame
  EXPECT_EQ(rest.substr(2),
            "\x03\xf3"
            "a response was cut off: disk failure");  // code 1011
}

TEST_F(WebSocketServer, OnlyAnUnauthenticatedSocketIsClosedToMakeRoom) {
  start({.connections = 2});
  Client known(port_), anonymous(port_);
  dial(known);
  dial(anonymous, "hi");
  Client third(port_);
  EXPECT_TRUE(gets(anonymous, "<closed>"));
  known.send(frame("still here"));
  EXPECT_TRUE(gets(known, "<still here>"));
}

TEST_F(WebSocketServer, AnExceptionEndsOnlyItsConnection) {
  start({});
  Client unlucky(port_), other(port_);
  dial(unlucky);
  dial(other);
  unlucky.send(frame("throw"));
  EXPECT_TRUE(closings_reach(1));
  other.send(frame("still here"));
  EXPECT_TRUE(gets(other, "<still here>"));
}

}  // namespace
}  // namespace rq::http
