#include "web/url_text.h"

#include <gtest/gtest.h>

namespace rq::web {
namespace {

TEST(DriverUrl, OmitsOnlyTheDefaultPort) {
  const DriverUrl url{.user = "app", .secret = "s", .hosts = {"a:4001", "b:14001", "[::1]:4001"}, .ca_file = "unused"};
  EXPECT_EQ(url.text(), "rqlite://app:s@a,b:14001,[::1]/");
}

TEST(DriverUrl, EscapesWhatWouldEndAPart) {
  const DriverUrl url{
      .tls = true, .user = "a@b", .secret = "x:/+é", .hosts = {"a:1"}, .database = "shop", .ca_file = "/R&D 1/ca.pem"};
  EXPECT_EQ(url.text(), "rqlites://a%40b:x%3A%2F%2B%C3%A9@a:1/shop?ca=/R%26D%201/ca.pem");
}

}  // namespace
}  // namespace rq::web
