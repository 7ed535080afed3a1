// Sessions by cookie: who is let in, and what a page has to add before it may change something.
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <future>

#include "auth/sessions.h"
#include "http/api.h"
#include "http/session_cookie.h"
#include "http/test_backend.h"

namespace rq::http {
namespace {

class SessionTest : public ::testing::Test {
 protected:
  SessionTest() {
    const std::string path = std::filesystem::temp_directory_path() / ("rq-session-" + std::to_string(::getpid()));
    std::ofstream(path) << R"([{"username":"ann","password":"a","perms":["all"]},{"username":"*","perms":["ui"]}])";
    authority_ = *auth::Authority::open(path);
    std::filesystem::remove(path);
    auth::Sessions::of(*authority_).allow(clock_, [] { return std::uint64_t{7}; });
    api_.emplace(ApiOptions{.authority = authority_.get()}, backend_, clock_, metrics_);
    const auto done = [this](Call& call) { api_->respond(*call.exchange, 200, kText, "done"); };
    api_->add({"/change", Match::Exact, {"GET", "POST"}, {"execute"}, done});
    std::promise<std::string> token;
    auth::Sessions::of(*authority_).open("ann", {}, std::chrono::seconds(60), [&](Result<std::string> made) {
      token.set_value(*std::move(made));
    });
    cookie_ = {.username = "ann", .token = token.get_future().get(), .path = "/", .secret = "0123"};
  }
  // The header `Cookie` that a browser makes of it.
  static std::string sent(const SessionCookie& cookie) {
    const std::string line = *set_session(cookie, std::chrono::seconds(60), false);
    const std::size_t begin = line.find(": ") + 2;
    return "theme=dark; " + line.substr(begin, line.find(';') - begin) + "; a=b";
  }
  int ask(const std::string& method, const std::function<void(Request&)>& add) {
    const auto exchange = std::make_shared<FakeExchange>(method, "/change");
    exchange->request.cookies = sent(cookie_);
    add(exchange->request);
    api_->handle(exchange);
    headers_ = exchange->answer.headers;
    return exchange->answer.status;
  }

  FakeBackend backend_;
  SystemClock clock_;
  Metrics metrics_;
  std::unique_ptr<auth::Authority> authority_;
  std::optional<Api> api_;
  SessionCookie cookie_;
  std::string headers_;
};

TEST_F(SessionTest, TheCookieStandsForThePassword) {
  const auto nothing = [](Request&) {};
  EXPECT_EQ(ask("GET", nothing), 200);
  EXPECT_EQ(ask("GET", [](Request& request) { request.cookies.clear(); }), 401);
  EXPECT_EQ(ask("GET", [](Request& request) { request.authorization = "Basic YW5uOng="; }), 401);  // it counts first
  cookie_.token.back() = cookie_.token.back() == 'x' ? 'y' : 'x';
  EXPECT_EQ(ask("GET", nothing), 401);
}

TEST_F(SessionTest, WhoLogsOutEndsAllTokensOfTheSession) {
  auth::Sessions& sessions = auth::Sessions::of(*authority_);
  const auto open = [&](std::string_view before) {
    std::string out;
    sessions.open("ann", before, std::chrono::seconds(90), [&](Result<std::string> made) { out = *std::move(made); });
    return out;
  };
  const SessionCookie first = cookie_;
  const std::string renewed = open(first.token), other = open({});
  EXPECT_FALSE(sessions.end("bob", first.token, std::chrono::seconds(90)));
  EXPECT_TRUE(sessions.end("ann", renewed, std::chrono::seconds(90)));
  EXPECT_FALSE(sessions.end("ann", first.token, std::chrono::seconds(90)));
  for (const std::string& token : {first.token, renewed}) {
    cookie_.token = token;
    EXPECT_EQ(ask("GET", [](Request&) {}), 401);
  }
  cookie_.token = other;
  EXPECT_EQ(ask("GET", [](Request&) {}), 200);
  // Another node tells of one.
  EXPECT_TRUE(sessions.learn({{std::string(auth::id_of_session(other)), 99'999'999'999}}));
  EXPECT_FALSE(sessions.learn(sessions.ended()));
  EXPECT_EQ(ask("GET", [](Request&) {}), 401);
}

TEST_F(SessionTest, ToChangeSomethingTakesWhatOnlyOurPageKnows) {
  const std::string token = csrf_token(cookie_);
  EXPECT_EQ(ask("POST", [](Request&) {}), 403);
  EXPECT_EQ(ask("POST", [](Request& request) { request.csrf_token = "guess"; }), 403);
  EXPECT_EQ(ask("POST", [&](Request& request) { request.csrf_token = token; }), 200);
  EXPECT_EQ(ask("POST", [](Request& request) { request.cookies.clear(), request.authorization = "Basic YW5uOmE="; }),
            200);
}

TEST_F(SessionTest, PagesOfOtherSitesAreRefusedWhateverTheySend) {
  const auto from = [&](std::string_view origin, std::string_view fetch_site) {
    return ask("POST", [&](Request& request) {
      request.csrf_token = csrf_token(cookie_);
      if (!origin.empty()) request.origin = origin;
      request.fetch_site = fetch_site;
    });
  };
  EXPECT_EQ(from("https://elsewhere.example", ""), 403);
  EXPECT_EQ(from("https://elsewhere.example", "cross-site"), 403);
  EXPECT_EQ(from("", "cross-site"), 403);
  EXPECT_EQ(from("", "same-site"), 403);
  EXPECT_EQ(from("", "same-origin"), 200);
  EXPECT_EQ(from("https://db.example", "same-origin"), 200);  // our page, behind a proxy
  cookie_.token = "session.1.";
  EXPECT_NE(from("https://db.example", "same-origin"), 200);
}

TEST_F(SessionTest, OnlyBrowsersThatMayAskForAPasswordAreToldTo) {
  const auto challenged = [&] { return headers_.find("Www-Authenticate") != std::string::npos; };
  ask("GET", [](Request& request) { request.cookies.clear(); });
  EXPECT_TRUE(challenged());
  ask("GET", [](Request& request) { request.cookies.clear(), request.by_console = true; });
  EXPECT_FALSE(challenged());
}

TEST_F(SessionTest, DriversGetNoHeadersForBrowsers) {
  const auto has = [&](std::string_view name) { return headers_.find(name) != std::string::npos; };
  const auto as_driver = [&](const char* authorization) {
    return ask("GET", [&](Request& request) {
      request.cookies.clear();
      request.authorization = authorization;
      request.owns_connection = true;
    });
  };
  EXPECT_EQ(as_driver("Basic YW5uOmE="), 200);
  EXPECT_TRUE(has("X-Rqlite-Version"));
  EXPECT_FALSE(has("Access-Control"));
  EXPECT_FALSE(has("Www-Authenticate"));
  EXPECT_EQ(as_driver("Basic YW5uOmI="), 401);
  EXPECT_TRUE(has("Www-Authenticate"));
}

TEST_F(SessionTest, AReadOnlyConsoleChangesNothing) {
  api_->keep_console_read_only();
  const auto with_token = [&](Request& request) { request.csrf_token = csrf_token(cookie_); };
  EXPECT_EQ(ask("POST", with_token), 403);
  EXPECT_EQ(ask("GET", with_token), 200);
}

TEST(SessionCookie, ComesBackAsItWas) {
  const SessionCookie cookie{.username = "a;b, \xc3\xa9", .token = "session.9.x=", .path = "/db/one/", .secret = "ff"};
  const std::string line = *set_session(cookie, std::chrono::hours(1), true);
  EXPECT_TRUE(line.ends_with("; Path=/db/one/; Max-Age=3600; HttpOnly; SameSite=Strict; Secure\r\n")) << line;
  const std::size_t begin = line.find(": ") + 2;
  const auto back = session_of(line.substr(begin, line.find(';') - begin));
  ASSERT_TRUE(back);
  EXPECT_EQ(back->username, cookie.username);
  EXPECT_EQ(back->token, cookie.token);
  EXPECT_EQ(back->path, cookie.path);
  EXPECT_EQ(back->secret, cookie.secret);
}

TEST(SessionCookie, NothingSlipsIntoTheHeader) {
  for (const char* path : {"", "db", "/a b", "/a;Domain=x", "/a\r\nSet-Cookie: b", "/\xc3\xa9"})
    EXPECT_FALSE(
        set_session({.username = "a", .token = "t", .path = path, .secret = "s"}, std::chrono::hours(1), false))
        << path;
  for (const char* none : {"", "=", "rqlite_console", "rqlite_console=", "rqlite_console=YQ==",
                           "rqlite_console=.Lw==.s.t", "xrqlite_console=YQ==.Lw==.s.t"})
    EXPECT_FALSE(session_of(none)) << none;
}

}  // namespace
}  // namespace rq::http
