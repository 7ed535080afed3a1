// Routes that others add to the Api: which one a path belongs to, and what is checked before its handler.
#include <gtest/gtest.h>

#include <fstream>

#include "auth/authority.h"
#include "http/api.h"
#include "http/test_backend.h"

namespace rq::http {
namespace {

class RouteTest : public ::testing::Test {
 protected:
  Handler says(std::string text) {
    return [this, text = std::move(text)](Call& call) { api_.respond(*call.exchange, 200, kText, text); };
  }
  std::string ask(const std::string& method, const std::string& target, std::optional<std::string> origin = {}) {
    const auto exchange = std::make_shared<FakeExchange>(method, target);
    exchange->request.origin = std::move(origin);
    api_.handle(exchange);
    EXPECT_EQ(exchange->answers, 1) << target;
    return std::to_string(exchange->answer.status) + " " + exchange->answer.body;
  }
  std::uint64_t answered(std::string_view endpoint) const {
    for (const auto& stats : api_.stats())
      if (stats->endpoint == endpoint) return stats->seconds.snapshot().count;
    return 0;
  }

  FakeBackend backend_;
  SystemClock clock_;
  Metrics metrics_;
  Api api_{{}, backend_, clock_, metrics_};
};

TEST_F(RouteTest, APathBelongsToTheFirstRouteThatFits) {
  api_.add({"/hello", Match::Exact, {"GET"}, {}, says("exact")});
  api_.add({"/hello", Match::Prefix, {"GET"}, {}, says("prefix")});
  EXPECT_EQ(ask("GET", "/hello?pretty"), "200 exact");
  EXPECT_EQ(ask("GET", "/hello/you"), "200 prefix");
  EXPECT_EQ(ask("GET", "/helloX"), "200 prefix");
  EXPECT_EQ(ask("GET", "/hell"), "404 ");
}

TEST_F(RouteTest, OnlyItsMethodsReachTheHandler) {
  api_.add({"/some", Match::Exact, {"GET", "PUT"}, {}, says("some")});
  api_.add({"/any", Match::Exact, {}, {}, says("any")});
  EXPECT_EQ(ask("PUT", "/some"), "200 some");
  for (const char* method : {"POST", "GE", "GET PUT", "get"}) EXPECT_EQ(ask(method, "/some"), "405 ") << method;
  EXPECT_EQ(ask("PATCH", "/any"), "200 any");
  EXPECT_EQ(ask("OPTIONS", "/some"), "200 ");
}

TEST_F(RouteTest, PagesOfOtherSitesMayAskAndNotChange) {
  api_.add({"/change", Match::Exact, {"GET", "POST"}, {}, says("done")});
  api_.add({"/ask", Match::Exact, {"POST"}, {}, says("told"), {.only_asks = true}});
  EXPECT_EQ(ask("POST", "/change", "https://elsewhere.example").substr(0, 4), "403 ");
  EXPECT_EQ(ask("GET", "/change", "https://elsewhere.example"), "200 done");
  api_.add({"/look", Match::Exact, {}, {}, says("seen")});
  EXPECT_EQ(ask("POST", "/ask", "https://elsewhere.example"), "200 told");
  EXPECT_EQ(ask("POST", "/look", "https://elsewhere.example"), "200 seen");
}

TEST_F(RouteTest, PagesOfAnAllowedSiteMaySendOurHeaders) {
  const auto allowed = [this](const std::string& origin, const std::string& wanted) {
    Api api({.allow_origin = origin}, backend_, clock_, metrics_);
    const auto exchange = std::make_shared<FakeExchange>("OPTIONS", "/db/execute");
    exchange->request.mutable_rare().wanted_headers = wanted;
    api.handle(exchange);
    return exchange->answer.headers.find("Idempotency-Key") != std::string::npos;
  };
  EXPECT_TRUE(allowed("https://app.example", "content-type,idempotency-key"));
  EXPECT_TRUE(allowed("https://app.example", "X-Rqlite-Min-Index"));
  EXPECT_FALSE(allowed("https://app.example", "authorization"));
  EXPECT_FALSE(allowed("", "idempotency-key"));
}

// Clients that run in pages of any site, with a token and errors of their own.
TEST(TokenRoute, WhoeverHasATokenMaySendItFromAnyPage) {
  const std::string path = ::testing::TempDir() + "token-route.json";
  std::ofstream(path) << R"([{"username":"reader","password":"p?>","perms":["query"]},
                             {"username":"other","password":"p","perms":["status"]}])";
  const auto authority = auth::Authority::open(path);
  ASSERT_TRUE(authority) << authority.error().text();
  FakeBackend backend;
  SystemClock clock;
  Metrics metrics;
  for (const bool users : {true, false}) {
    Api api({.allow_origin = "https://app.example", .authority = users ? authority->get() : nullptr}, backend, clock,
            metrics);
    const auto refuse = [](Exchange& exchange, int status, std::string_view why) {
      exchange.respond({.status = status, .headers = {}, .body = "{" + std::string(why.substr(0, 12)) + "}"});
    };
    api.add({"/sql",
             Match::Exact,
             {"POST"},
             {"query", "execute"},
             [&api](Call& call) { api.respond(*call.exchange, 200, {}, call.credentials.username); },
             {.any = true,
              .refuse = refuse,
              .cross_origin = "Access-Control-Allow-Origin: *\r\n",
              .preflight = "A: b\r\n"}});
    const auto ask = [&api](const std::string& method, const std::string& authorization,
                            std::string* headers = nullptr) {
      const auto exchange = std::make_shared<FakeExchange>(method, "/sql");
      exchange->request.authorization = authorization;
      exchange->request.origin = "https://elsewhere.example";
      api.handle(exchange);
      if (headers != nullptr) *headers = exchange->answer.headers;
      return std::to_string(exchange->answer.status) + " " + exchange->answer.body;
    };
    const std::string foreign = "403 {cross-origin}", unknown = users ? "401 {unauthorized}" : foreign;
    EXPECT_EQ(ask("POST", "Bearer cmVhZGVyOnA_Pg"), users ? "200 reader" : foreign);
    EXPECT_EQ(ask("POST", "Basic cmVhZGVyOnA/Pg=="), foreign);  // a browser adds it by itself
    for (const char* token : {"Bearer b3RoZXI6cA==", "Bearer None", "Bearer", "Bearer cmVhZGVyOng", ""})
      EXPECT_EQ(ask("POST", token), unknown) << token;
    std::string headers;
    EXPECT_EQ(ask("OPTIONS", "", &headers), "200 ");
    EXPECT_NE(headers.find("Access-Control-Allow-Origin: *\r\n"), std::string::npos);
    EXPECT_NE(headers.find("A: b\r\n"), std::string::npos);
    EXPECT_EQ(headers.find("app.example"), std::string::npos);
  }
}

TEST_F(RouteTest, EachHasStatisticsOfItsOwn) {
  api_.add({"/mine", Match::Exact, {}, {}, says("x")});
  ask("GET", "/mine");
  ask("GET", "/mine");
  ask("GET", "/nobodys");
  EXPECT_EQ(answered("/mine"), 2u);
  EXPECT_EQ(answered("other"), 1u);
}

}  // namespace
}  // namespace rq::http
