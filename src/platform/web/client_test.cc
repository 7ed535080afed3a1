// Against real sockets: servers that are slow, silent, cut their answers, say too much, or have the wrong certificate.
#include "web/client.h"

#include <atomic>
#include <future>

#include "tls/test_certificates.h"
#include "web/test_server.h"

namespace rq::web {
namespace {

using namespace std::chrono_literals;

constexpr const char* kHello = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello";

Limits within(std::chrono::nanoseconds time) { return {.whole = time}; }
const Limits kPatient = within(20s);

std::function<void(Peer&)> always(const std::string& answer) {
  return [answer](Peer& peer) {
    while (!peer.request().empty()) peer.send(answer);
  };
}

// One answer, and the connection is closed.
std::function<void(Peer&)> once(const std::string& answer) {
  return [answer](Peer& peer) {
    (void)peer.request();
    peer.send(answer);
  };
}

void silent(Peer& peer) { peer.wait_until_gone(); }

std::string text_of(const Result<Response>& response) {
  return response ? response->status_text() + " " + response->body : response.error().detail;
}

std::string repeated(std::string_view text, std::size_t times) {
  std::string out;
  while (times-- > 0) out += text;
  return out;
}

TEST(WebClient, GivesAllHeadersInTheirOrder) {
  TestServer server(
      always("HTTP/1.1 404 Not here\r\nX-Consul-Index: 7\r\nVia: a\r\nVia: b\r\nContent-Length: 2\r\n\r\nno"));
  Client client({});
  const Result<Response> response = client.exchange(server.endpoint(), {}, kPatient);
  ASSERT_TRUE(response) << response.error().detail;
  EXPECT_EQ(text_of(response), "404 Not here no");
  EXPECT_EQ(response->header("x-consul-index"), "7");
  EXPECT_EQ(response->header("Via"), "a");
  EXPECT_EQ(response->header("Location"), "");
  EXPECT_EQ(response->headers, (Headers{{"X-Consul-Index", "7"}, {"Via", "a"}, {"Via", "b"}, {"Content-Length", "2"}}));
}

TEST(WebClient, SendsWhatItIsGiven) {
  std::string seen;
  TestServer server([&](Peer& peer) {
    seen = peer.request();
    peer.send(kHello);
    peer.wait_until_gone();
  });
  {
    Client client({.authorization = basic_authorization("me:secret")});
    const Request request{
        .method = "PUT", .target = "/v1?x", .headers = {{"user-agent", "test"}, {"X-A", "b"}}, .body = "body"};
    EXPECT_EQ(text_of(client.exchange(server.endpoint(), request, kPatient)), "200 OK hello");
  }
  EXPECT_EQ(seen, "PUT /v1?x HTTP/1.1\r\nHost: " + server.endpoint().name() +
                      "\r\nAuthorization: Basic bWU6c2VjcmV0\r\nuser-agent: test\r\nX-A: b\r\nContent-Length: 4\r\n\r\n"
                      "body");
}

TEST(WebClient, RefusesTextsThatWouldAddAHeader) {
  TestServer server(always(kHello));
  Client client({});
  for (const Request& request :
       {Request{.method = "GET / HTTP/1.1\r\nX: y"}, Request{.target = "/a\r\nX: y"}, Request{.target = "/a b"},
        Request{.headers = {{"A", "b\r\nX: y"}}}, Request{.headers = {{"A", "b\nX: y"}}},
        Request{.headers = {{"A: b\r\nX", "y"}}}, Request{.headers = {{"A", std::string(1, '\0')}}}}) {
    const Result<Response> response = client.exchange(server.endpoint(), request, kPatient);
    ASSERT_FALSE(response);
    EXPECT_EQ(response.error().code, Errc::BadRequest);
  }
  Client other({.authorization = "Bearer x\r\nX: y"});
  EXPECT_FALSE(other.exchange(server.endpoint(), {}, kPatient));
  EXPECT_EQ(server.connections(), 0);
}

TEST(WebClient, KeepsAConnectionAsLongAsItLives) {
  TestServer server([answers = 0](Peer& peer) mutable {
    while (!peer.request().empty()) {
      peer.send(kHello);
      if (++answers == 3) return;
    }
  });
  Client client({});
  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(text_of(client.exchange(server.endpoint(), {}, kPatient)), "200 OK hello");
    EXPECT_EQ(server.connections(), i < 3 ? 1 : 2);
    std::this_thread::sleep_for(20ms);  // for the close to arrive
  }
}

TEST(WebClient, KeepsNoConnectionThatTheServerWantsToClose) {
  TestServer server(always("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"));
  Client client({});
  for (int i = 1; i < 4; ++i) {
    EXPECT_TRUE(client.exchange(server.endpoint(), {}, kPatient));
    EXPECT_EQ(server.connections(), i);
  }
}

TEST(WebClient, GivesABodyInPieces) {
  const std::string megabyte(1 << 20, 'x');
  TestServer server([&](Peer& peer) {
    for (std::string request; !(request = peer.request()).empty();) {
      if (request.starts_with("GET /chunks")) {
        peer.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n");
        for (int i = 0; i < 8; ++i) peer.send("100000\r\n" + megabyte + "\r\n");
        peer.send("0\r\nTrailer: x\r\n\r\n");
      } else {
        peer.send((request.starts_with("GET /whole") ? "HTTP/1.1 200 OK" : "HTTP/1.1 500 No") +
                  std::string("\r\nContent-Length: 1048576\r\n\r\n") + megabyte);
      }
    }
  });
  Client client({});
  std::size_t size = 0, largest = 0;
  std::uint64_t said = 0;
  const BodySink count = [&](std::string_view piece, std::uint64_t total) -> Result<> {
    size += piece.size();
    largest = std::max(largest, piece.size());
    said = total;
    return {};
  };
  ASSERT_TRUE(client.exchange(server.endpoint(), {.target = "/chunks"}, kPatient, count));
  EXPECT_EQ(size, 8u << 20);
  EXPECT_LE(largest, 128u << 10);
  EXPECT_EQ(said, 0u);
  ASSERT_TRUE(client.exchange(server.endpoint(), {.target = "/whole"}, kPatient, count));
  EXPECT_EQ(size, 9u << 20);
  EXPECT_EQ(said, 1u << 20);
  // What isn't the thing that was asked for stays out of the sink.
  const Result<Response> refused = client.exchange(server.endpoint(), {.target = "/no"}, kPatient, count);
  ASSERT_TRUE(refused);
  EXPECT_EQ(refused->body.size(), 1u << 20);
  EXPECT_EQ(size, 9u << 20);
  EXPECT_EQ(server.connections(), 1);

  const BodySink full = [](std::string_view, std::uint64_t) -> Result<> { return fail(Errc::NoSpace, "disk full"); };
  const Result<Response> ended = client.exchange(server.endpoint(), {.target = "/chunks"}, kPatient, full);
  ASSERT_FALSE(ended);
  EXPECT_EQ(ended.error(), (Error{Errc::NoSpace, "disk full"}));
}

class Letters final : public BodySource {
 public:
  explicit Letters(std::uint64_t size) : size_(size) {}
  std::uint64_t size() const override { return size_; }
  Result<> rewind() override { return at_ = 0, Result<>(); }
  Result<std::size_t> read(char* into, std::size_t size) override {
    for (std::size_t i = 0; i < size; ++i) into[i] = static_cast<char>('a' + at_++ % 26);
    return size;
  }

 private:
  const std::uint64_t size_;
  std::uint64_t at_ = 0;
};

TEST(WebClient, SendsABodyInPiecesAndAgain) {
  std::string seen;
  TestServer server([&](Peer& peer) {
    while (!(seen = peer.request()).empty()) peer.send(kHello);
  });
  Client client({});
  Letters letters(5'000'000);
  for (int i = 0; i < 2; ++i) {
    ASSERT_EQ(text_of(client.exchange(server.endpoint(), {.method = "POST", .source = &letters}, kPatient)),
              "200 OK hello");
    EXPECT_EQ(letters.size(), 5'000'000u);
  }
  EXPECT_EQ(server.connections(), 1);
}

TEST(WebClient, HearsWhyABodyIsRefused) {
  TestServer server([](Peer& peer) {
    peer.send("HTTP/1.1 413 Too large\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
    std::this_thread::sleep_for(50ms);  // closes while the client still sends
  });
  Client client({});
  Letters letters(200'000'000);
  const Result<Response> response = client.exchange(server.endpoint(), {.method = "POST", .source = &letters},
                                                    kPatient);
  // A reset may overtake the answer.
  EXPECT_TRUE(text_of(response).starts_with("413") || text_of(response).ends_with("connection reset by peer"))
      << text_of(response);
}

TEST(WebClient, WaitsNoLongerThanItMay) {
  TestServer mute(silent);
  Client client({});
  const auto begun = std::chrono::steady_clock::now();
  const Result<Response> response = client.exchange(mute.endpoint(), {}, within(300ms));
  ASSERT_FALSE(response);
  EXPECT_EQ(response.error(), (Error{Errc::Timeout, mute.endpoint().name() + ": no response within 300ms"}));
  EXPECT_GE(std::chrono::steady_clock::now() - begun, 300ms);
  EXPECT_LT(std::chrono::steady_clock::now() - begun, 10s);
}

TEST(WebClient, WaitsAsLongAsBytesMove) {
  TestServer slow([](Peer& peer) {
    while (!peer.request().empty()) {
      peer.send("HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n");
      for (int i = 0; i < 12; ++i) {
        std::this_thread::sleep_for(100ms);
        peer.send("x");
      }
    }
  });
  Client client({});
  EXPECT_EQ(text_of(client.exchange(slow.endpoint(), {}, {.silence = 1s})), "200 OK xxxxxxxxxxxx");
  const Result<Response> cut = client.exchange(slow.endpoint(), {}, {.whole = 300ms, .silence = 20s});
  ASSERT_FALSE(cut);
  EXPECT_EQ(cut.error().code, Errc::Timeout);
}

TEST(WebClient, IsCanceledFromAnotherThread) {
  TestServer mute(silent), server(always(kHello));
  Client client({});
  auto answer = std::async(std::launch::async, [&] { return client.exchange(mute.endpoint(), {}, {}); });
  while (mute.connections() == 0) std::this_thread::sleep_for(1ms);
  std::this_thread::sleep_for(20ms);
  const auto begun = std::chrono::steady_clock::now();
  client.cancel();
  EXPECT_EQ(answer.get().error().code, Errc::Canceled);
  EXPECT_LT(std::chrono::steady_clock::now() - begun, 2s);

  // A loop that asks again and again ends, too.
  const Result<Response> later = client.exchange(server.endpoint(), {}, {});
  ASSERT_FALSE(later);
  EXPECT_EQ(later.error().code, Errc::Canceled);
  EXPECT_EQ(server.connections(), 0);
  client.resume();
  EXPECT_EQ(text_of(client.exchange(server.endpoint(), {}, kPatient)), "200 OK hello");
}

TEST(WebClient, AsksWhetherItIsCanceled) {
  TestServer mute(silent);
  std::atomic<bool> stopping{false};
  Client client({.canceled = [&] { return stopping.load(); }});
  auto answer = std::async(std::launch::async, [&] { return client.exchange(mute.endpoint(), {}, {}); });
  while (mute.connections() == 0) std::this_thread::sleep_for(1ms);
  stopping = true;
  EXPECT_EQ(answer.get().error().code, Errc::Canceled);
}

TEST(WebClient, TakesNoPartForTheWhole) {
  for (const char* cut : {"", "HTTP/1.1 200 OK\r\nConte", "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf",
                          "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n",
                          "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n0\r\n"}) {
    TestServer server(once(cut));
    Client client({});
    const Result<Response> response = client.exchange(server.endpoint(), {}, kPatient);
    ASSERT_FALSE(response) << cut;
    EXPECT_EQ(response.error(), (Error{Errc::Closed, server.endpoint().name() + ": the server closed the connection"}));
  }
  // Without a length the end of the connection is the body's.
  TestServer server(once("HTTP/1.0 200 OK\r\n\r\nall of it"));
  Client client({});
  EXPECT_EQ(text_of(client.exchange(server.endpoint(), {}, kPatient)), "200 OK all of it");
}

TEST(WebClient, BoundsWhatItIsTold) {
  TestServer server([](Peer& peer) {
    for (std::string request; !(request = peer.request()).empty();) {
      if (request.starts_with("GET /field "))
        peer.send("HTTP/1.1 200 OK\r\nX: " + repeated("x", 70'000) + "\r\nContent-Length: 0\r\n\r\n");
      else if (request.starts_with("GET /fields"))
        peer.send("HTTP/1.1 200 OK\r\n" + repeated("X: y\r\n", 15'000) + "Content-Length: 0\r\n\r\n");
      else if (request.starts_with("GET /chunk"))
        peer.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1;" + repeated("x", 200'000));
      else
        peer.send("HTTP/1.1 200 OK\r\nContent-Length: 100000\r\n\r\n" + repeated("x", 100'000));
    }
  });
  Client client({});
  for (const char* target : {"/field", "/fields", "/chunk"}) {
    const Result<Response> response = client.exchange(server.endpoint(), {.target = target}, kPatient);
    ASSERT_FALSE(response) << target;
    EXPECT_EQ(response.error().code, Errc::Closed);
    EXPECT_TRUE(response.error().detail.ends_with("the response headers are too large")) << text_of(response);
  }
  const Result<Response> large = client.exchange(server.endpoint(), {}, {.whole = 20s, .body_bytes = 99'999});
  ASSERT_FALSE(large);
  EXPECT_EQ(large.error(), (Error{Errc::TooLarge, "the response is larger than 99999 bytes"}));
  EXPECT_TRUE(client.exchange(server.endpoint(), {}, {.whole = 20s, .body_bytes = 100'000}));
}

TEST(WebClient, KnowsWhatIsNoHttp) {
  TestServer server(once("SSH-2.0-OpenSSH_9.2\r\n\r\n"));
  Client client({});
  const Result<Response> response = client.exchange(server.endpoint(), {}, kPatient);
  ASSERT_FALSE(response);
  EXPECT_NE(response.error().detail.find("the response is not valid HTTP"), std::string::npos)
      << response.error().detail;
}

TEST(WebClient, WaitsForNoBodyWhereThereIsNone) {
  TestServer server(always("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n"));
  Client client({});
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(text_of(client.exchange(server.endpoint(), {.method = "HEAD"}, kPatient)), "200 OK ");
    EXPECT_EQ(server.connections(), 1);
  }
  EXPECT_EQ(text_of(client.exchange(server.endpoint(), {.only_head = true}, kPatient)), "200 OK ");
  EXPECT_EQ(text_of(client.exchange(server.endpoint(), {.method = "HEAD"}, kPatient)), "200 OK ");
  EXPECT_EQ(server.connections(), 2);  // the body would have come on the other
}

TEST(WebClient, SaysThatNobodyIsThere) {
  std::optional<TestServer> server(std::in_place, silent);
  const Endpoint nobody = server->endpoint();
  server.reset();
  Client client({});
  const Result<Response> response = client.exchange(nobody, {}, kPatient);
  ASSERT_FALSE(response);
  EXPECT_EQ(response.error(), without_effect(Errc::Unreachable, nobody.name() + ": connection refused"));
}

class WebClientTls : public ::testing::Test {
 protected:
  WebClientTls() {
    ours.issue("server", {.names = "DNS:localhost"});
    ours.issue("named", {.common_name = "localhost", .names = ""});
    ours.issue("client", {.common_name = "client one", .names = ""});
  }
  std::shared_ptr<tls::Config> config(const std::string& name = "server", bool verify_client = false) const {
    return *tls::Config::server({.cert_file = ours.path(name + ".pem"),
                                 .key_file = ours.path(name + ".key"),
                                 .ca_file = ours.path("ca.pem"),
                                 .verify_client = verify_client});
  }
  tls::ClientOptions trusting() const { return {.ca_file = ours.path("ca.pem")}; }
  static std::string asked(const Endpoint& to, tls::ClientOptions options) {
    Client client({.tls = std::move(options)});
    const Result<Response> response = client.exchange(to, {}, kPatient);
    EXPECT_TRUE(response || response.error().code == Errc::Unreachable);
    return text_of(response);
  }

  tls::TestCertificates ours, foreign;
};

TEST_F(WebClientTls, TalksToWhomItTrusts) {
  TestServer server(always(kHello), config());
  EXPECT_EQ(asked(server.endpoint("localhost"), trusting()), "200 OK hello");
  const std::string untrusted = ": the server's certificate is not trusted: ";
  const std::string address = server.endpoint().name(), name = server.endpoint("localhost").name();
  EXPECT_EQ(asked(server.endpoint(), trusting()), address + untrusted + "IP address mismatch");
  tls::ClientOptions options = trusting();
  options.server_name = "elsewhere.example";
  EXPECT_EQ(asked(server.endpoint("localhost"), options), name + untrusted + "hostname mismatch");
  options = {.ca_file = foreign.path("ca.pem")};
  EXPECT_TRUE(asked(server.endpoint("localhost"), options).starts_with(name + untrusted));
  EXPECT_EQ(asked(server.endpoint(), {.verify_server = false}), "200 OK hello");
}

TEST_F(WebClientTls, TakesACommonNameOnlyWhenItIsToldTo) {
  TestServer server(always(kHello), config("named"));
  tls::ClientOptions options = trusting();
  EXPECT_NE(asked(server.endpoint("localhost"), options), "200 OK hello");
  options.take_common_name = true;
  EXPECT_EQ(asked(server.endpoint("localhost"), options), "200 OK hello");
}

TEST_F(WebClientTls, ShowsItsCertificate) {
  TestServer server(always(kHello), config("server", true));
  tls::ClientOptions options = trusting();
  options.cert_file = ours.path("client.pem");
  options.key_file = ours.path("client.key");
  EXPECT_EQ(asked(server.endpoint("localhost"), options), "200 OK hello");
  Client without({.tls = trusting()});
  EXPECT_FALSE(without.exchange(server.endpoint("localhost"), {}, kPatient));
}

TEST_F(WebClientTls, TakesNoCutBodyForTheWhole) {
  std::atomic<bool> says_goodbye = false;
  TestServer server(
      [&](Peer& peer) {
        (void)peer.request();
        peer.send("HTTP/1.1 200 OK\r\n\r\nuntil the end");
        if (says_goodbye) peer.finish();
      },
      config());
  Client client({.tls = trusting()});
  EXPECT_TRUE(text_of(client.exchange(server.endpoint("localhost"), {}, kPatient)).ends_with("closed the connection"));
  says_goodbye = true;
  EXPECT_EQ(text_of(client.exchange(server.endpoint("localhost"), {}, kPatient)), "200 OK until the end");
}

TEST_F(WebClientTls, SaysWhenTheServerSpeaksNoTls) {
  TestServer server([](Peer& peer) {
    peer.send("HTTP/1.0 400 Bad Request\r\n\r\n");
    peer.wait_until_gone();
  });
  Endpoint to = server.endpoint();
  to.tls = true;
  EXPECT_EQ(asked(to, trusting()), to.name() + ": TLS: the server does not use HTTPS on this port");
}

TEST_F(WebClientTls, GoesThroughAProxy) {
  std::string first;
  const auto inner = config();
  TestServer proxy([&](Peer& peer) {
    first = peer.request();
    if (first.starts_with("CONNECT")) {
      peer.send("HTTP/1.1 200 Connected\r\n\r\n");
      peer.secure(*inner);
      (void)peer.request();
    }
    peer.send(kHello);
    peer.wait_until_gone();
  });
  const std::string at = proxy.endpoint().name();
  const auto proxy_of = [&](const Endpoint&) { return "http://me:secret@" + at + "/"; };
  const std::string credentials = "Proxy-Authorization: Basic bWU6c2VjcmV0\r\n";
  for (const bool tls : {false, true}) {
    Client client({.tls = trusting(), .proxy_of = proxy_of});
    EXPECT_EQ(text_of(client.exchange({tls, {"localhost", 1}}, {.target = "/x"}, kPatient)), "200 OK hello");
    EXPECT_TRUE(first.starts_with(tls ? "CONNECT localhost:1 HTTP/1.1\r\n" : "GET http://localhost:1/x HTTP/1.1\r\n"));
    EXPECT_NE(first.find(credentials), std::string::npos) << first;
  }
}

TEST_F(WebClientTls, TellsOfWrongFilesWhenItIsAsked) {
  Client client({.tls = {.ca_file = ours.path("missing.pem")}});
  EXPECT_EQ(client.load_certificates().error().detail,
            "open " + ours.path("missing.pem") + ": no such file or directory");
}

}  // namespace
}  // namespace rq::web
