#include "connect/profile.h"

#include <gtest/gtest.h>

#include "web/url_text.h"

namespace rq::connect {
namespace {

TEST(Profile, ReadsTheUrlThatTheShellPrints) {
  const web::DriverUrl url{.tls = true,
                           .user = "ann+1@example.com",
                           .secret = "p@ss/w:r+d",
                           .hosts = {"[::1]:5", "db2:4001", "db3:6"},
                           .database = "shop",
                           .ca_file = "/a b/ca.pem"};
  const Profile expected{{"scheme", "https"},
                         {"host", "::1"},
                         {"port", "5"},
                         {"alternatives", "db2,db3:6"},
                         {"user", "ann+1@example.com:p@ss/w:r+d"},
                         {"database", "shop"},
                         {"ca-cert", "/a b/ca.pem"}};
  EXPECT_EQ(read_profile(url.text()).value(), expected);
}

TEST(Profile, SkipsTheOptionsOfDrivers) {
  Profile profile = read_profile("jdbc:rqlite://db1?edition=2&cert=c&monkey=x&key=k").value();
  std::erase_if(profile, [](const auto& setting) { return setting.second.empty(); });
  const Profile expected{
      {"scheme", "http"}, {"host", "db1"}, {"port", "4001"}, {"client-cert", "c"}, {"client-key", "k"}};
  EXPECT_EQ(profile, expected);
}

TEST(Profile, ReadsTheUrlOfSqlAlchemy) {
  EXPECT_EQ(read_profile("sqlite+rqlitepp://u:p@/shop?host=db1:5,db2&tls=on&ca=ca.pem").value(),
            read_profile("rqlites://u:p@db1:5,db2/shop?ca=ca.pem").value());
  EXPECT_EQ(read_profile("sqlite+rqlitepp://db1/shop?tls=off").value(), read_profile("rqlite://db1/shop").value());
}

TEST(Profile, RefusesAMalformedUrlWithoutQuotingIt) {
  for (const char* const url : {"rqlite://", "rqlite://u:hush@", "rqlite://u:hush/x@h/shop", "rqlite://u:hush?x@h",
                                "rqlite://u:12?hush@h", "rqlite://u:hush@h:x", "rqlite://u:hush@h/d/shop"}) {
    const Result<Profile> profile = read_profile(url);
    ASSERT_FALSE(profile) << url;
    EXPECT_EQ(profile.error().text().find("hush"), std::string::npos);
  }
}

}  // namespace
}  // namespace rq::connect
