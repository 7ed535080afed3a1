// The server on a real socket: order of pipelined answers, refusals, and clients that are slow on purpose.
#include "http/server.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <mutex>
#include <new>
#include <thread>
#include <tuple>
#include <vector>

#include "base/contain.h"
#include "base/mailbox.h"
#include "http/test_client.h"
#include "tls/test_certificates.h"

namespace rq::http {
namespace {

// Pieces made here; what is left of them when nobody wants more is told by `given_up`.
class Pieces final : public ByteSource {
 public:
  Pieces(int count, std::size_t bytes, bool fails, std::atomic<bool>& given_up)
      : left_(count), bytes_(bytes), fails_(fails), given_up_(given_up) {}
  ~Pieces() override { given_up_ = left_ > 0; }
  void next(std::function<void(Result<Piece>)> done) override {
    if (--left_ < 0) return done(fail(Errc::Io, "broken"));
    ++pulled;
    done(Piece{std::string(bytes_, static_cast<char>('a' + left_ % 26)), left_ == 0 && !fails_});
  }
  static inline std::atomic<int> pulled{0};

 private:
  int left_;
  const std::size_t bytes_;
  const bool fails_;
  std::atomic<bool>& given_up_;
};

// Answers with what came and in how many bytes at most at once. Holds each piece until next() when `held`.
class Collector final : public BodySink {
 public:
  Collector(std::shared_ptr<Exchange> exchange, std::atomic<int>& pieces, std::atomic<bool>& dropped, bool refuses)
      : exchange_(std::move(exchange)), pieces_(pieces), dropped_(dropped), refuses_(refuses) {}
  ~Collector() override { dropped_ = !ended_; }
  void write(std::string&& piece, std::function<void()> taken) override {
    ++pieces_;
    bytes_ += piece.size();
    if (refuses_) exchange_->respond({.status = 503, .body = "no more"});
    taken();
  }
  void end() override {
    ended_ = true;
    exchange_->respond({.status = 200, .body = "took " + std::to_string(bytes_)});
  }

 private:
  const std::shared_ptr<Exchange> exchange_;
  std::atomic<int>& pieces_;
  std::atomic<bool>& dropped_;
  const bool refuses_;
  std::size_t bytes_ = 0;
  bool ended_ = false;
};

class Forgetful final : public BodySink {
 public:
  void write(std::string&&, std::function<void()>) override {}
  void end() override {}
};

class Silent final : public ByteSource {
 public:
  void next(std::function<void(Result<Piece>)>) override {}
};

// Answers with the path; "/later" is held until release(). Bodies of "/sink" and "/sink-refuses" go to a Collector;
// "/refused" is answered before its body; "/stream" and "/broken" are answered in pieces. What a library can do to us:
// "/throws",
// "/lost" (the work ends without an answer), "/sink-lost" (and nobody takes the body), "/stream-lost".
class Echo final : public Service {
 public:
  std::shared_ptr<BodySink> open(const std::shared_ptr<Exchange>& exchange) override {
    const std::string& target = exchange->request.target;
    if (target == "/refused") exchange->respond({.status = 401, .body = "refused"});
    if (target == "/arrived") exchange->respond({.body = exchange->body_has_arrived ? "whole." : "part."});
    if (target == "/sink-lost") return std::make_shared<Forgetful>();
    if (!target.starts_with("/sink")) return nullptr;
    return std::make_shared<Collector>(exchange, pieces, sink_dropped, target == "/sink-refuses");
  }
  std::atomic<int> pieces{0};
  std::atomic<bool> sink_dropped{false}, given_up{false};
  void handle(std::shared_ptr<Exchange> exchange) override {
    if (exchange->request.target == "/throws") throw std::bad_alloc();
    if (exchange->request.target == "/lost") return;
    if (exchange->request.target == "/stream-lost")
      return exchange->respond({.status = 200, .body = "first", .more = std::make_shared<Silent>()});
    if (exchange->request.target.starts_with("/sized/"))  // 25 bytes, whatever it announces
      return exchange->respond({.body = "first",
                                .more = std::make_shared<Pieces>(2, 10, false, given_up),
                                .total_bytes = std::stoull(exchange->request.target.substr(7))});
    if (exchange->request.target == "/leave") {
      Response head{.status = 200};
      head.rest = [this](std::unique_ptr<Outlet> outlet) {
        const std::lock_guard lock(mutex_);
        left_ = std::move(outlet);
      };
      return exchange->respond(std::move(head));
    }
    if (exchange->request.target == "/later") {
      const std::lock_guard lock(mutex_);
      held_.push_back(std::move(exchange));
      return;
    }
    if (exchange->request.target == "/stream" || exchange->request.target == "/broken") {
      const bool fails = exchange->request.target == "/broken";
      return exchange->respond({.status = 200,
                                .body = "first",
                                .more = std::make_shared<Pieces>(fails ? 2 : 200, 100'000, fails, given_up)});
    }
    std::string body = exchange->request.method + exchange->request.target + exchange->request.body;
    exchange->respond({.status = 200, .body = std::move(body)});
  }
  bool release() {
    std::vector<std::shared_ptr<Exchange>> held;
    {
      const std::lock_guard lock(mutex_);
      held.swap(held_);
    }
    for (auto& exchange : held) exchange->respond({.status = 200, .body = "late" + std::string(late_bytes, '.')});
    return !held.empty();
  }
  void forget() {
    const std::lock_guard lock(mutex_);
    held_.clear();
  }
  std::size_t held() {
    const std::lock_guard lock(mutex_);
    return held_.size();
  }
  std::size_t late_bytes = 0;
  std::unique_ptr<Outlet> who_left() {
    for (;; ::usleep(100)) {
      const std::lock_guard lock(mutex_);
      if (left_) return std::move(left_);
    }
  }

 private:
  std::mutex mutex_;  // guards both below
  std::unique_ptr<Outlet> left_;
  std::vector<std::shared_ptr<Exchange>> held_;
};

// Gives each request to an Echo that can end.
class Binder final : public Service {
 public:
  struct Ending final : Service {
    void handle(std::shared_ptr<Exchange> exchange) override { echo.handle(std::move(exchange)); }
    bool closed() const override { return stopped; }
    Echo echo;
    std::atomic<bool> stopped{false};
  };
  void handle(std::shared_ptr<Exchange> exchange) override {
    const std::shared_ptr<Service> service = ending.lock();
    if (!service) return exchange->respond({.status = 404, .body = "ended"});
    exchange->bind(service);
    service->handle(std::move(exchange));
  }
  std::weak_ptr<Ending> ending;
};

class HttpServer : public ::testing::Test {
 protected:
  void start(const Limits& limits, const std::shared_ptr<tls::Config>& config = nullptr, Service* service = nullptr) {
    for (port_ = 15100; port_ < 15200; ++port_) {
      auto server = Server::listen("127.0.0.1:" + std::to_string(port_), 2, limits, config);
      if (!server) continue;
      server_ = *std::move(server);
      server_->start(service != nullptr ? *service : echo_);
      return;
    }
    FAIL() << "no free port";
  }
  void TearDown() override {
    if (server_) server_->stop();
    echo_.forget();  // an exchange must not outlive its server
  }
  Echo echo_;
  Binder::Ending ending_;  // outlives its references, as a database does
  Binder binder_;
  std::unique_ptr<Server> server_;
  int port_ = 0;
};

TEST_F(HttpServer, HoldsABoundServiceWhileAResponseUsesItAndEndsThatOnceItIsClosed) {
  std::shared_ptr<Binder::Ending> ending(&ending_, [](auto*) {});
  binder_.ending = ending;
  start({}, nullptr, &binder_);
  Client idle(port_), streaming(port_);
  idle.send("GET /a HTTP/1.1\r\nHost: h\r\n\r\n");
  ASSERT_TRUE(idle.read_until("GET/a").ends_with("GET/a"));
  streaming.send("GET /stream HTTP/1.1\r\nHost: h\r\n\r\n");
  streaming.read_until("first");
  ending.reset();
  ASSERT_FALSE(binder_.ending.expired());
  ending_.stopped = true;
  for (int i = 0; i < 10'000 && !binder_.ending.expired(); ++i) ::usleep(1000);
  EXPECT_TRUE(binder_.ending.expired());
  EXPECT_TRUE(streaming.read_until("0\r\n\r\n").ends_with("<reset>"));
  idle.send("GET /b HTTP/1.1\r\nHost: h\r\n\r\n");
  EXPECT_TRUE(idle.read_until("ended").ends_with("ended"));
}

TEST_F(HttpServer, AnswersPipelinedRequestsInTheirOrder) {
  start({});
  Client client(port_);
  client.send(
      "GET /later HTTP/1.1\r\nHost: x\r\n\r\nGET /b HTTP/1.1\r\nHost: x\r\n\r\nPOST /c HTTP/1.1\r\nHost: "
      "x\r\nContent-Length: 3\r\n\r\nxyz");
  while (!echo_.release()) ::usleep(100);
  const std::string got = client.read_until("POST/cxyz");
  EXPECT_LT(got.find("late"), got.find("GET/b"));
  EXPECT_LT(got.find("GET/b"), got.find("POST/cxyz"));
}

// What follows a request that may write begins when that is answered, and so does whatever writes.
TEST_F(HttpServer, OnlyReadsOfAConnectionRunSideBySide) {
  start({});
  Client client(port_);
  client.send(
      "GET /later HTTP/1.1\r\nHost: x\r\n\r\nGET /later HTTP/1.1\r\nHost: x\r\n\r\n"
      "POST /later HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\nGET /later HTTP/1.1\r\nHost: x\r\n\r\n"
      "GET /last HTTP/1.1\r\nHost: x\r\n\r\n");
  client.finish();  // half closed: all are answered all the same
  for (const std::size_t together : {2u, 1u, 1u}) {
    while (echo_.held() < together) ::usleep(100);
    ::usleep(20'000);
    EXPECT_EQ(echo_.held(), together);
    EXPECT_TRUE(echo_.release());
  }
  EXPECT_NE(client.read_until("<never>").find("GET/last<closed>"), std::string::npos);
}

TEST_F(HttpServer, ManyRequestsThatWaitForTheirTurnTakeNoStack) {
  start({});
  Client client(port_);
  std::string many = "POST /later HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n";
  for (int i = 0; i < 12'000; ++i) many += "A / HTTP/1.1\r\nHost:\r\n\r\n";
  std::thread sender([&] { client.send(many + "GET /last HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"); });
  while (!echo_.release()) ::usleep(100);
  EXPECT_NE(client.read_until("<never>").find("GET/last<closed>"), std::string::npos);
  sender.join();
}

TEST_F(HttpServer, AHalfClosedConnectionWithHalfARequestEnds) {
  start({});
  Client client(port_);
  client.send(
      "POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\nPOST /b HTTP/1.1\r\nHost: x\r\nContent-Length: "
      "5\r\n\r\nab");
  client.finish();
  const std::string got = client.read_until("<never>");
  EXPECT_NE(got.find("POST/a"), std::string::npos);
  EXPECT_TRUE(got.ends_with("<closed>")) << got;
  Client other(port_);  // the second goes to a sink, piece by piece
  other.send(
      "POST /later HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\nPOST /sink HTTP/1.1\r\nHost: x\r\nContent-Length: "
      "1000\r\n\r\nab");
  other.finish();
  while (!echo_.release()) ::usleep(100);
  const std::string late = other.read_until("<never>");
  EXPECT_NE(late.find("late"), std::string::npos);
  EXPECT_TRUE(late.ends_with("<closed>")) << late;
}

TEST_F(HttpServer, AnswersTheLastRequestOfAConnectionFromAnotherThread) {
  start({});
  Client client(port_);
  client.send("GET /later HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
  while (!echo_.release()) ::usleep(100);
  const std::string got = client.read_until("<never>");
  EXPECT_TRUE(got.starts_with("HTTP/1.1 200 OK")) << got;
  EXPECT_TRUE(got.ends_with("late<closed>")) << got;
}

TEST_F(HttpServer, TakesARequestByteByByteAndChunks) {
  start({});
  Client client(port_);
  for (const char c :
       std::string("POST /x HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n"))
    client.send({&c, 1});
  EXPECT_NE(client.read_until("POST/xabc").find("200 OK"), std::string::npos);
}

TEST_F(HttpServer, TellsWhetherABodyHasArrivedWithItsHead) {
  start({});
  Client client(port_);
  const std::string head = "POST /arrived HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n";
  client.send(head + "ab");
  EXPECT_TRUE(client.read_until("whole.").ends_with("whole."));
  client.send(head + "a");
  EXPECT_TRUE(client.read_until("part.").ends_with("part."));
}

TEST_F(HttpServer, RefusesWhatIsNotHttp) {
  start({});
  const std::pair<const char*, const char*> cases[] = {
      {"GET / HTTP/1.1\r\n\r\n", "400 Bad Request: missing required Host header"},
      {"garbage\r\n\r\n", "HTTP/1.1 400 Bad Request"},
      {"GET /a b HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 400 Bad Request"},
      {"GET / HTTP/3.0\r\nHost: x\r\n\r\n", "HTTP/1.1 505"},
      {"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: z\r\n\r\n", "HTTP/1.1 400 Bad Request"},
  };
  for (const auto& [sent, wanted] : cases) {
    Client client(port_);
    client.send(sent);
    const std::string got = client.read_until("<never>");
    EXPECT_NE(got.find(wanted), std::string::npos) << sent << " -> " << got;
    EXPECT_TRUE(got.ends_with("<closed>"));
  }
}

TEST_F(HttpServer, CutsOffHalfHeadersAndStalledBodies) {
  start({.header_time = std::chrono::seconds(1), .body_stall = std::chrono::seconds(1)});
  Client header(port_), body(port_), fine(port_);
  header.send("GET / HTTP/1.1\r\nHo");
  body.send("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nabc");
  EXPECT_EQ(header.read_until("<never>"), "<closed>");
  EXPECT_EQ(body.read_until("<never>"), "<closed>");
  fine.send("GET /ok HTTP/1.1\r\nHost: x\r\n\r\n");
  EXPECT_NE(fine.read_until("GET/ok").find("200"), std::string::npos);
}

TEST_F(HttpServer, BoundsHeadersBodiesAndConnections) {
  start({.header_bytes = 1000, .body_bytes = 100, .connections = 2});
  {
    Client client(port_);
    client.send("GET / HTTP/1.1\r\nHost: x\r\nX: " + std::string(5000, 'x'));
    EXPECT_NE(client.read_until("<never>").find("431"), std::string::npos);
  }
  {
    Client client(port_);
    client.send("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 101\r\n\r\n");
    EXPECT_NE(client.read_until("<never>").find("413"), std::string::npos);
  }
}

// Beast's own fields throw at such a value: that ended the process.
TEST_F(HttpServer, AFieldThatIsTooLongIsRefusedAndNothingElse) {
  start({});
  Client other(port_);
  other.send("GET /later HTTP/1.1\r\nHost: x\r\n\r\n");
  const std::string chunked = "POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n", longest(65'533, 'x');
  const std::pair<std::string, std::string> cases[] = {
      {"GET /a HTTP/1.1\r\nHost: x\r\nCookie: " + longest + "\r\n\r\n", "GET/a"},
      {"GET /a HTTP/1.1\r\nHost: x\r\nCookie: " + longest + "x\r\n\r\n", "HTTP/1.1 431 "},
      {"GET /a HTTP/1.1\r\nHost: x\r\n" + longest + "x: a\r\n\r\n", "HTTP/1.1 431 "},
      {chunked + "0\r\nX: " + longest + "\r\n\r\n", "POST/a"},
      {chunked + "1\r\nb\r\n0\r\nX: " + longest + "x\r\n\r\n", "HTTP/1.1 431 "},
  };
  for (const auto& [sent, wanted] : cases) {
    Client client(port_);
    client.send(sent);
    EXPECT_NE(client.read_until(wanted).find(wanted), std::string::npos) << sent.substr(0, 80);
    if (wanted.ends_with(' ')) {
      EXPECT_TRUE(client.read_until("<never>").ends_with("<closed>"));
    }
  }
  while (!echo_.release()) ::usleep(100);
  EXPECT_NE(other.read_until("late").find("200 OK"), std::string::npos);
}

// All that isn't the body has one limit, however it is spread, and whether it is complete or not.
TEST_F(HttpServer, BoundsWhatComesBesideTheBody) {
  start({.header_bytes = 4000});
  const std::string line = "X: " + std::string(100, 'x') + "\r\n", chunk = "1;" + std::string(100, 'x') + "\r\nb\r\n";
  const std::string head = "POST /a HTTP/1.1\r\nHost: x\r\n", chunked = head + "Transfer-Encoding: chunked\r\n\r\n";
  const std::string to_sink = "POST /sink HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n";
  const std::tuple<std::string, std::string, int> cases[] = {
      {head, line, 100},  // each line in a packet of its own
      {chunked, chunk, 100},
      {to_sink, chunk, 100},
      {chunked + "0\r\n", line, 100},
      {chunked + "1;", std::string(100, 'x'), 100},  // no end of the line
      {chunked + "0\r\nX: ", std::string(100, 'x'), 100},
  };
  for (const auto& [begin, part, times] : cases) {
    Client client(port_);
    client.send(begin);
    for (int i = 0; i < times && !client.has_answer(); ++i) client.send(part);
    EXPECT_TRUE(client.read_until("<never>").starts_with("HTTP/1.1 431 ")) << begin << part;
  }
  Client within(port_);
  std::string few = chunked;
  for (int i = 0; i < 20; ++i) few += chunk;
  within.send(few + "0\r\n" + line + "\r\n");
  EXPECT_NE(within.read_until("POST/a" + std::string(20, 'b')).find("200 OK"), std::string::npos);
}

// Beast asserts that it never sees the last chunk again with less than five bytes.
TEST_F(HttpServer, AnEmptyBodyInChunksMayComeInPieces) {
  start({});
  for (std::size_t cut = 1; cut < 5; ++cut) {
    Client client(port_);
    const std::string last = "0\r\n\r\n";
    client.send("POST /a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n" + last.substr(0, cut));
    for (const char c : last.substr(cut)) {
      EXPECT_FALSE(client.has_answer());
      client.send({&c, 1});
    }
    EXPECT_NE(client.read_until("POST/a").find("200 OK"), std::string::npos);
  }
}

TEST_F(HttpServer, ABodyThatCannotBeReadIsRefusedAtOnce) {
  start({});
  for (const char* path : {"/a", "/sink"}) {
    Client client(port_);
    client.send(std::string("POST ") + path +
                " HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nb\r\nz\r\n");
    const std::string got = client.read_until("<never>");
    EXPECT_TRUE(got.starts_with("HTTP/1.1 400 ")) << path << got;
    EXPECT_TRUE(got.ends_with("<closed>")) << path << got;
  }
}

TEST_F(HttpServer, SaysGoOnToWhoAsksInHttp11) {
  start({});
  for (const char* text : {"100-continue", "100-Continue", "100-CONTINUE"}) {
    Client client(port_);
    client.send("POST /a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nExpect: " + std::string(text) + "\r\n\r\n");
    EXPECT_EQ(client.read_until("\r\n\r\n"), "HTTP/1.1 100 Continue\r\n\r\n");
    client.send("b");
    EXPECT_NE(client.read_until("POST/ab").find("200 OK"), std::string::npos);
  }
  Client old(port_);
  old.send("POST /a HTTP/1.0\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n");
  ::usleep(20'000);  // an answer before the body would be out by now
  old.send("b");
  EXPECT_TRUE(old.read_until("POST/ab").starts_with("HTTP/1.1 200 OK"));
}

TEST_F(HttpServer, AnExceptionEndsTheConnectionThatItCameFrom) {
  start({});
  const std::int64_t before = exceptions_noted();
  Client neighbours[] = {Client(port_), Client(port_)};  // one on each thread
  for (Client& client : neighbours) client.send("GET /later HTTP/1.1\r\nHost: x\r\n\r\n");
  while (echo_.held() < 2) ::usleep(100);
  for (int i = 1; i <= 4; ++i) {
    Client client(port_);
    client.send("GET /throws HTTP/1.1\r\nHost: x\r\n\r\n");
    const std::string got = client.read_until("<never>");
    EXPECT_TRUE(got == "<reset>" || got == "<closed>") << got;
    EXPECT_EQ(exceptions_noted(), before + i);
  }
  echo_.release();
  for (Client& client : neighbours) EXPECT_NE(client.read_until("late").find("200 OK"), std::string::npos);
}

TEST_F(HttpServer, WorkThatEndsWithoutAnAnswerIsAnError) {
  start({});
  Client lost(port_), sink(port_), stream(port_);
  lost.send("GET /lost HTTP/1.1\r\nHost: x\r\n\r\nGET /next HTTP/1.1\r\nHost: x\r\n\r\n");
  sink.send("POST /sink-lost HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nabc");
  stream.send("GET /stream-lost HTTP/1.1\r\nHost: x\r\n\r\n");
  const std::string got = lost.read_until("GET/next");
  EXPECT_TRUE(got.starts_with("HTTP/1.1 500 ")) << got;
  EXPECT_NE(got.find("GET/next"), std::string::npos) << got;
  EXPECT_TRUE(sink.read_until("<never>").starts_with("HTTP/1.1 500 "));
  EXPECT_TRUE(stream.read_until("<never>").ends_with("<reset>"));  // no client takes a part for the whole
}

// A reader that sleeps is woken though the thread that posted does nothing more, and though it posts on and on.
TEST_F(HttpServer, WhoIsWokenOnceARoundIsWoken) {
  start({});
  Mailbox<int> mailbox;
  std::atomic<int> read{0};
  std::thread reader([&] {
    for (std::vector<int> got; mailbox.take(got);) read += static_cast<int>(got.size());
  });
  for (int i = 1; i <= 200; ++i) {
    server_->on_net_thread(0, [&mailbox] { mailbox.post_soon(1); });
    while (read < i) ::usleep(10);
  }
  std::atomic<bool> seen{false};
  server_->on_net_thread(0, [&] {
    for (; read == 200; mailbox.post_soon(1)) ::usleep(100);
    seen = true;
  });
  while (!seen) ::usleep(100);
  mailbox.close();
  reader.join();
  server_->stop();  // its threads may still be waking somebody at the mailbox
}

TEST_F(HttpServer, LetsACrowdInAtOnce) {
  start({});
  std::vector<std::unique_ptr<Client>> crowd;
  for (int i = 0; i < 400; ++i) crowd.push_back(std::make_unique<Client>(port_));
  for (auto& client : crowd) client->send("GET /in HTTP/1.1\r\nHost: x\r\n\r\n");
  for (auto& client : crowd) EXPECT_NE(client->read_until("GET/in").find("200 OK"), std::string::npos);
}

TEST_F(HttpServer, WritesAnswersWholeThoughTheyComeWhileOneIsBeingWritten) {
  echo_.late_bytes = 4 << 20;
  start({});
  Client client(port_);
  client.send("GET /later HTTP/1.1\r\nHost: x\r\n\r\n");
  while (!echo_.release()) ::usleep(100);
  client.read_until("late");  // the rest of it is stuck: nobody reads
  for (int i = 0; i < 2; ++i) {
    client.send("GET /later HTTP/1.1\r\nHost: x\r\n\r\n");
    while (!echo_.release()) ::usleep(100);
  }
  client.send("GET /end HTTP/1.1\r\nHost: x\r\n\r\n");
  const std::string got = client.read_until("GET/end");
  EXPECT_GT(got.size(), 2 * echo_.late_bytes);
  EXPECT_TRUE(got.ends_with("GET/end")) << got.size();
}

TEST_F(HttpServer, StreamsAnswersAndAsksOnlyForWhatTheClientTakes) {
  start({});
  Client client(port_);
  Pieces::pulled = 0;
  client.send("GET /stream HTTP/1.1\r\nHost: x\r\n\r\nGET /b HTTP/1.1\r\nHost: x\r\n\r\n");
  std::string got = client.read_until("first");
  ::usleep(50'000);
  EXPECT_LT(Pieces::pulled, 150);  // 20 MB in all; sockets hold some
  got += client.read_until("GET/b");
  EXPECT_NE(got.find("Transfer-Encoding: chunked\r\n"), std::string::npos);
  EXPECT_EQ(got.find("Content-Length"), got.rfind("Content-Length"));  // of /b alone
  EXPECT_NE(got.find("\r\n\r\n5\r\nfirst\r\n186a0\r\n"), std::string::npos);
  EXPECT_NE(got.find("a\r\n0\r\n\r\nHTTP/1.1 200"), std::string::npos);
  EXPECT_GT(got.size(), 200u * 100'000);
  EXPECT_FALSE(echo_.given_up);
}

TEST_F(HttpServer, CutsOffAnAnswerWhoseSourceFails) {
  start({});
  for (const std::string version : {"1.1", "1.0"}) {
    Client client(port_);
    client.send("GET /broken HTTP/" + version + "\r\nHost: x\r\n\r\n");
    std::string got = client.read_until("<reset>");
    EXPECT_TRUE(got.ends_with("<reset>")) << got.size();
    EXPECT_EQ(got.find("0\r\n\r\n"), std::string::npos);
  }
}

TEST_F(HttpServer, AStreamOverHttp10HasItsContentLengthOrIsReset) {
  start({});
  for (const std::string size : {"25", "15", "24", "26"}) {
    Client client(port_);
    client.send("GET /sized/" + size + " HTTP/1.0\r\n\r\n");
    const std::string got = client.read_until("<reset>");
    EXPECT_NE(got.find("Content-Length: " + size + "\r\n"), std::string::npos) << got;
    EXPECT_TRUE(got.ends_with(size == "25" ? "firstbbbbbbbbbbaaaaaaaaaa<closed>" : "<reset>")) << got;
  }
}

TEST_F(HttpServer, GivesTheSourceUpWhenTheClientGoes) {
  start({});
  {
    Client client(port_);
    client.send("GET /stream HTTP/1.1\r\nHost: x\r\n\r\n");
    client.read_until("first");
  }
  while (!echo_.given_up) ::usleep(100);
}

// Sends all of it, however slowly the client reads.
void send_all(Outlet& outlet, std::string_view bytes) {
  while (!bytes.empty() || outlet.unsent() > 0) {
    const Result<std::size_t> taken = outlet.write(bytes);
    ASSERT_TRUE(taken);
    bytes.remove_prefix(*taken);
    pollfd wait{outlet.socket(), POLLOUT, 0};
    ::poll(&wait, 1, 10'000);
  }
}

TEST_F(HttpServer, SomebodyElseGoesOnWithAnAnswer) {
  start({});
  Client client(port_);
  client.send("GET /a HTTP/1.1\r\nHost: x\r\n\r\nGET /leave HTTP/1.1\r\nHost: x\r\n\r\n");
  std::unique_ptr<Outlet> outlet = echo_.who_left();
  EXPECT_TRUE(outlet->chunked());
  const std::string got = client.read_until("chunked\r\n\r\n");
  EXPECT_LT(got.find("GET/a"), got.find("chunked"));
  while (server_->connections() > 0) ::usleep(100);
  server_->stop();  // it doesn't touch what has left
  const std::string large(1u << 20, 'x');
  std::thread sender([&] { send_all(*outlet, "100000\r\n" + large + "\r\n0\r\n\r\n"); });
  EXPECT_EQ(client.read_until("0\r\n\r\n"), "100000\r\n" + large + "\r\n0\r\n\r\n");
  sender.join();
  client.send("more");
  EXPECT_TRUE(outlet->drain());
  outlet->finish();
  EXPECT_EQ(client.read_until("<never>"), "<closed>");

  start({});
  Client old(port_);
  old.send("GET /leave HTTP/1.0\r\n\r\n");
  outlet = echo_.who_left();
  EXPECT_FALSE(outlet->chunked());
  EXPECT_EQ(old.read_until("\r\n\r\n").find("chunked"), std::string::npos);
  outlet.reset();  // in the midst of the answer
  EXPECT_EQ(old.read_until("<never>"), "<reset>");

  Client head(port_);
  head.send("HEAD /leave HTTP/1.1\r\nHost: x\r\n\r\nGET /b HTTP/1.1\r\nHost: x\r\n\r\n");
  EXPECT_NE(head.read_until("GET/b").find("chunked"), std::string::npos);
}

TEST_F(HttpServer, HandsBodiesToTheSinkPieceByPiece) {
  start({.body_bytes = 1000});  // is not for sinks
  Client client(port_);
  client.send("POST /sink HTTP/1.1\r\nHost: x\r\nContent-Length: 2000000\r\n\r\n" + std::string(2'000'000, 'x') +
              "GET /b HTTP/1.1\r\nHost: x\r\n\r\n");
  EXPECT_NE(client.read_until("GET/b").find("took 2000000"), std::string::npos);
  EXPECT_GT(echo_.pieces, 3);
  client.send("POST /sink HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n");
  EXPECT_NE(client.read_until("took 3").find("200 OK"), std::string::npos);
  client.send("POST /sink HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n");
  client.read_until("took 0");
  client.send("POST /sink HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n");
  client.read_until("HTTP/1.1 100 Continue\r\n\r\n");
  client.send("ab");
  client.read_until("took 2");
}

TEST_F(HttpServer, ThrowsTheRestOfARefusedBodyAwayUpToALimit) {
  start({.body_bytes = 100'000});
  Client client(port_);
  for (const char* path : {"/refused", "/sink-refuses"}) {
    client.send(std::string("POST ") + path + " HTTP/1.1\r\nHost: x\r\nContent-Length: 90000\r\n\r\n" +
                std::string(90'000, 'x'));
    client.read_until(path[1] == 'r' ? "refused" : "no more");
  }
  while (!echo_.sink_dropped) ::usleep(100);
  client.send("GET /b HTTP/1.1\r\nHost: x\r\n\r\n");
  client.read_until("GET/b");
  Client patient(port_);  // sends nothing before it is asked to: the connection ends
  patient.send("POST /refused HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 50\r\n\r\n");
  EXPECT_NE(patient.read_until("<closed>").find("401 Unauthorized"), std::string::npos);
  Client endless(port_);
  endless.send("POST /refused HTTP/1.1\r\nHost: x\r\nContent-Length: 900000\r\n\r\n" + std::string(200'000, 'x'));
  EXPECT_NE(endless.read_until("<never>").find("refused"), std::string::npos);
}

TEST_F(HttpServer, DropsTheSinkOfAClientThatGoesOrStalls) {
  start({.body_stall = std::chrono::seconds(1)});
  {
    Client client(port_);
    client.send("POST /sink HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nabc");
    while (echo_.pieces == 0) ::usleep(100);
  }
  while (!echo_.sink_dropped) ::usleep(100);
  echo_.sink_dropped = false;
  Client client(port_);
  client.send("POST /sink HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nabc");
  EXPECT_EQ(client.read_until("<never>"), "<closed>");
  while (!echo_.sink_dropped) ::usleep(100);
}

TEST_F(HttpServer, StopsThoughARequestIsHalfSent) {
  start({.drain = std::chrono::milliseconds(200)});
  Client half(port_);
  half.send("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nabc");
  Client held(port_);
  held.send("GET /later HTTP/1.1\r\nHost: x\r\n\r\n");
  server_->stop();
  const std::string end = half.read_until("<never>");
  EXPECT_TRUE(end == "<closed>" || end == "<reset>") << end;
}

TEST_F(HttpServer, BoundsWhatIsComingInOnAllConnections) {
  start({.collected_bytes = 300'000});
  const std::string head = "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n";
  Client a(port_), b(port_), small(port_);
  a.send(head + std::string(250'000, 'a'));
  b.send(head + std::string(250'000, 'b'));
  // One of the two is too much, which one is open.
  small.send("POST /small HTTP/1.1\r\nHost: x\r\nContent-Length: 60000\r\n\r\n" + std::string(60'000, 's'));
  EXPECT_NE(small.read_until("sss").find("200"), std::string::npos);
  Client::wait_for_any(a, b);  // else both may end before the server has read what is too much
  a.finish(), b.finish();
  const std::string ends = a.read_until("<never>") + b.read_until("<never>");
  EXPECT_NE(ends.find("503 Service Unavailable"), std::string::npos) << ends;
  Client after(port_);  // their bytes are free again
  after.send("POST /after HTTP/1.1\r\nHost: x\r\nContent-Length: 200000\r\n\r\n" + std::string(200'000, 'c'));
  EXPECT_NE(after.read_until("ccc").find("200"), std::string::npos);
}

TEST_F(HttpServer, ALongIdleConnectionMakesRoomForANewOne) {
  start({.connections = 4});
  std::vector<std::unique_ptr<Client>> idle;
  for (int i = 0; i < 4; ++i) {
    idle.push_back(std::make_unique<Client>(port_));
    idle.back()->send("GET /a HTTP/1.1\r\nHost: x\r\n\r\n");
    EXPECT_NE(idle.back()->read_until("GET/a").find("200"), std::string::npos);
  }
  Client fresh(port_);
  fresh.send("GET /b HTTP/1.1\r\nHost: x\r\n\r\n");
  EXPECT_NE(fresh.read_until("GET/b").find("200"), std::string::npos);
  EXPECT_EQ(idle[0]->read_until("<never>"), "<closed>");
}

// HTTPS.
class HttpsServer : public HttpServer {
 protected:
  void SetUp() override { certificates_.issue("server"); }
  std::shared_ptr<tls::Config> config() {
    return *tls::Config::server({.cert_file = certificates_.path("server.pem"),
                                 .key_file = certificates_.path("server.key"),
                                 .protocol = "http/1.1"});
  }
  // Speaks TLS over a Client.
  class Secure {
   public:
    Secure(const std::string& ca, int port)
        : plain_(port), session_((*tls::Config::client({.ca_file = ca}))->session("localhost")) {
      session_->begin();
      while (!session_->established() && pump()) {
      }
    }
    bool established() const { return session_->established(); }
    void send(std::string_view text) {
      EXPECT_TRUE(session_->send(text));
      plain_.send(std::exchange(session_->out(), {}));
    }
    std::string read_until(std::string_view wanted) {
      for (std::size_t at = 0; got_.find(wanted, at) == std::string::npos;
           at = got_.size() - std::min(got_.size(), wanted.size()))
        if (!pump()) break;
      return got_;
    }
    const std::string& end() const { return session_->error(); }

   private:
    bool pump() {
      if (!session_->out().empty()) plain_.send(std::exchange(session_->out(), {}));
      const std::string bytes = plain_.read_some();
      return !bytes.empty() && session_->receive(bytes, got_);
    }
    Client plain_;
    std::unique_ptr<tls::Session> session_;
    std::string got_;
  };
  std::string ca() const { return certificates_.path("ca.pem"); }
  tls::TestCertificates certificates_;
};

TEST_F(HttpsServer, AnswersPipelinedRequestsInTheirOrder) {
  start({}, config());
  Secure client(ca(), port_);
  client.send(
      "GET /later HTTP/1.1\r\nHost: x\r\n\r\nGET /b HTTP/1.1\r\nHost: x\r\n\r\nPOST /c HTTP/1.1\r\nHost: "
      "x\r\nContent-Length: 3\r\n\r\nxyz");
  while (!echo_.release()) ::usleep(100);
  const std::string got = client.read_until("POST/cxyz");
  EXPECT_LT(got.find("late"), got.find("GET/b"));
  EXPECT_LT(got.find("GET/b"), got.find("POST/cxyz"));
}

TEST_F(HttpsServer, CarriesLargeBodiesBothWays) {
  start({}, config());
  Secure client(ca(), port_);
  const std::string body(8'000'000, 'b');
  client.send("POST /big HTTP/1.1\r\nHost: x\r\nContent-Length: 8000003\r\n\r\n" + body + "end");
  const std::string got = client.read_until("bend");
  EXPECT_GT(got.size(), body.size());
  client.send("GET /next HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
  EXPECT_NE(client.read_until("<never>").find("GET/next"), std::string::npos);
  EXPECT_EQ(client.end(), "EOF");  // an orderly end
}

TEST_F(HttpsServer, SomebodyElseGoesOnWithAnAnswer) {
  start({}, config());
  Secure client(ca(), port_);
  client.send("GET /leave HTTP/1.1\r\nHost: x\r\n\r\n");
  const std::unique_ptr<Outlet> outlet = echo_.who_left();
  const std::string large = std::string(3'000'000, 'x') + "end";
  std::thread sender([&] {
    send_all(*outlet, large);
    outlet->finish();
  });
  EXPECT_TRUE(client.read_until("<never>").ends_with("\r\n\r\n" + large));
  EXPECT_EQ(client.end(), "EOF");
  sender.join();
}

TEST_F(HttpsServer, TellsPlainClientsSo) {
  start({}, config());
  Client client(port_);
  client.send("GET / HTTP/1.1\r\nHost: x\r\n\r\n");
  EXPECT_EQ(client.read_until("<never>"),
            "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n<closed>");
  Client noise(port_);
  noise.send("\x01\x02\x03\x04\x05\x06");
  EXPECT_TRUE(noise.read_until("<never>").ends_with("<closed>"));
}

TEST_F(HttpsServer, CutsOffHandshakesThatTakeTooLong) {
  start({.handshake_time = std::chrono::seconds(1)}, config());
  Client silent(port_), half(port_);
  half.send("\x16\x03\x01\x02");
  EXPECT_EQ(silent.read_until("<never>"), "<closed>");
  EXPECT_EQ(half.read_until("<never>"), "<closed>");
}

TEST_F(HttpsServer, SilentHandshakesMakeRoom) {
  start({.handshakes = 4}, config());
  std::vector<std::unique_ptr<Client>> silent;
  for (int i = 0; i < 30; ++i) silent.push_back(std::make_unique<Client>(port_));
  Secure client(ca(), port_);
  client.send("GET /in HTTP/1.1\r\nHost: x\r\n\r\n");
  EXPECT_NE(client.read_until("GET/in").find("200"), std::string::npos);
  EXPECT_EQ(silent[0]->read_until("<never>"), "<closed>");
}

}  // namespace
}  // namespace rq::http
