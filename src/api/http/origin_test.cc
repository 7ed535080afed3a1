#include "http/origin.h"

#include <gtest/gtest.h>

namespace rq::http {
namespace {

struct Case {
  const char *origin, *host;
  bool own;
};

void check(const OwnOrigins& origins, std::initializer_list<Case> cases) {
  for (const Case& one : cases)
    EXPECT_EQ(origins.contain(one.origin, one.host), one.own) << one.origin << " at " << one.host;
}

TEST(OwnOrigins, AreTheAddressThatThePageCameFrom) {
  check(OwnOrigins({}, false, {"localhost:4001"}),
        {
            {"http://127.0.0.1:4001", "127.0.0.1:4001", true},
            {"http://localhost:4001", "LocalHost:4001", true},
            {"HTTP://Server1:4001", "server1:4001", true},
            {"http://[::1]:4001", "[::1]:4001", true},
            {"http://[0:0:0:0:0:0:0:1]:4001", "[::1]:4001", true},
            {"http://10.0.0.5", "10.0.0.5", true},  // port 80 is not written
            {"http://10.0.0.5", "10.0.0.5:80", true},
            {"http://localhost:4001", "127.0.0.1:4001", true},  // an address of the node, whatever `Host` says
            {"http://elsewhere.example", "127.0.0.1:4001", false},
            {"http://127.0.0.1:8080", "127.0.0.1:4001", false},  // another server of the same machine
            {"http://127.0.0.1", "127.0.0.1:4001", false},
            {"https://127.0.0.1:4001", "127.0.0.1:4001", false},
            {"http://127.0.0.1:4001.elsewhere.example", "127.0.0.1:4001", false},
            {"http://127.0.0.1:4001@elsewhere.example", "127.0.0.1:4001", false},
            {"null", "127.0.0.1:4001", false},
            {"null", "null", false},
            {"", "", false},
            {"file://", "127.0.0.1:4001", false},
            {"http://", "", false},
            {"http://[::1", "[::1", false},
            {"http://[::1]x:1", "[::1]x:1", false},
            {"http://a:99999", "a:99999", false},
            {"chrome-extension://abc", "abc", false},
        });
}

// Its owner can let a name lead here while a page of his is open: origin and `Host` agree then.
TEST(OwnOrigins, AreNotNamesThatAnybodyCanOwn) {
  check(OwnOrigins({}, false, {"0.0.0.0:4001", "db.corp.example:4001"}),
        {
            {"http://elsewhere.example:4001", "elsewhere.example:4001", false},
            {"http://db.corp.example:4001", "db.corp.example:4001", true},
            {"http://db.corp.example:14001", "db.corp.example:14001", true},  // a port that is mapped to ours
            {"http://db.corp.example:14001", "127.0.0.1:4001", false},
            {"http://db.corp.example.:4001", "db.corp.example.:4001", true},
            {"http://node.localhost:4001", "node.localhost:4001", true},
        });
}

TEST(OwnOrigins, WithTlsAreHttps) {
  check(OwnOrigins({}, true, {"db.corp.example:443"}), {
                                                           {"https://db.corp.example", "db.corp.example", true},
                                                           {"https://127.0.0.1:4001", "127.0.0.1:4001", true},
                                                           {"https://10.0.0.5", "10.0.0.5", true},
                                                           {"http://10.0.0.5", "10.0.0.5", false},
                                                           {"http://db.corp.example", "db.corp.example", false},
                                                       });
}

TEST(OwnOrigins, IncludeAProxyWhoseNameCannotBeRebound) {
  const OwnOrigins origins({}, false, {"10.0.0.1:4001"});
  for (const char* origin : {"https://db.corp.example", "http://localhost:8080", "http://127.0.0.1:8080"}) {
    EXPECT_TRUE(origins.contain(origin, "10.0.0.1:4001", "same-origin")) << origin;
    for (const char* fetch_site : {"", "same-site", "cross-site", "none"})
      EXPECT_FALSE(origins.contain(origin, "10.0.0.1:4001", fetch_site)) << origin << " " << fetch_site;
  }
  EXPECT_FALSE(origins.contain("http://db.corp.example", "db.corp.example", "same-origin"));
  EXPECT_FALSE(origins.contain("https://db.corp.example", "db.corp.example", ""));  // a form that posts to plain HTTP
  EXPECT_FALSE(origins.contain("null", "db.corp.example", "same-origin"));
}

TEST(OwnOrigins, SameOriginFollowsTheBrowserOrElseTheHost) {
  const OwnOrigins origins({}, false, {});
  EXPECT_TRUE(origins.is_same_origin("https://db.example", "10.0.0.1:4001", "same-origin"));
  EXPECT_TRUE(origins.is_same_origin("http://db.example", "db.example:80", ""));
  EXPECT_FALSE(origins.is_same_origin("http://db.example", "db.example", "same-site"));
  EXPECT_FALSE(origins.is_same_origin("http://db.example:8080", "db.example", ""));
  EXPECT_FALSE(origins.is_same_origin("http://app.example", "db.example", ""));
  EXPECT_FALSE(origins.is_same_origin("null", "", ""));
}

TEST(OwnOrigins, IncludeTheOneThatIsAllowed) {
  check(OwnOrigins("https://App.example", false, {}), {
                                                          {"https://app.example", "127.0.0.1:4001", true},
                                                          {"https://app.example:443", "127.0.0.1:4001", true},
                                                          {"http://app.example", "127.0.0.1:4001", false},
                                                          {"https://app.example.org", "127.0.0.1:4001", false},
                                                          {"null", "127.0.0.1:4001", false},
                                                      });
  check(OwnOrigins("https://app.example/", false, {}), {{"https://app.example", "x:1", true}});
  check(OwnOrigins("chrome-extension://abc", false, {}), {{"chrome-extension://abc", "x:1", true}});
  check(OwnOrigins("null", false, {}), {{"null", "x:1", true}, {"http://y", "x:1", false}});
  check(OwnOrigins("*", false, {}), {{"null", "x:1", true}, {"https://elsewhere.example", "x:1", true}});
}

}  // namespace
}  // namespace rq::http
