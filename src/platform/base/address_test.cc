#include "base/address.h"

#include <gtest/gtest.h>

namespace rq {
namespace {

std::string taken(std::string_view text, std::optional<std::uint16_t> default_port = {}) {
  const Result<Address> address = parse_address(text, default_port);
  return address ? address->host + " " + std::to_string(address->port) : address.error().detail;
}

TEST(Address, HasAHostAndAPort) {
  EXPECT_EQ(taken("db1.example.org:4001"), "db1.example.org 4001");
  EXPECT_EQ(taken("10.0.0.1:4001"), "10.0.0.1 4001");
  EXPECT_EQ(taken("[::1]:4001"), "::1 4001");
  EXPECT_EQ(taken("[fe80::1%eth0]:0"), "fe80::1%eth0 0");
  EXPECT_EQ(taken(":65535"), " 65535");
}

TEST(Address, MayLackAPortWhereThereIsADefault) {
  for (const char* text : {"db1", "10.0.0.1", "[::1]", ""}) {
    EXPECT_EQ(taken(text), "missing port in address") << text;
    EXPECT_TRUE(taken(text, 80).ends_with(" 80")) << text;
  }
  EXPECT_EQ(taken("[::1]", 80), "::1 80");
  EXPECT_EQ(taken("db1:81", 80), "db1 81");
}

TEST(Address, SaysWhatIsWrong) {
  for (const char* text : {"db1:", "db1:x", "db1:65536", "db1:-1", "db1:+1", "db1:0x10", "db1: 1", "db1:4001/status",
                           "http://db1", "[::1]:4001:4002"})
    EXPECT_EQ(taken(text, 80), "invalid port in address") << text;
  for (const char* text : {"db1/status", "me@db1:4001", "a b:1", "a\r\nb:1", "http://db1:4001"})
    EXPECT_EQ(taken(text, 80), "invalid host in address") << text;
  EXPECT_EQ(taken("[::1"), "missing ']' in address");
  for (const char* text : {"[::1]x:1", "a]:1", "a:[1]", "[[::1]]:1"})
    EXPECT_EQ(taken(text), "misplaced brackets in address") << text;
}

TEST(Address, TellsWhenBracketsWereForgotten) {
  EXPECT_EQ(taken("::1:4001"), "::1 4001");
  EXPECT_TRUE(split_address("::1:4001")->ambiguous);
  for (const char* text : {"[::1]:4001", "db1:4001", "db1"}) EXPECT_FALSE(split_address(text)->ambiguous) << text;
}

TEST(Address, BecomesTheTextThatItCameOf) {
  for (const char* text : {"db1:4001", "10.0.0.1:1", "[::1]:4001", ":4001"})
    EXPECT_EQ(to_string(*parse_address(text)), text);
  EXPECT_EQ(http_url(true, "[::1]:4001"), "https://[::1]:4001");
  EXPECT_EQ(http_url(false, "db1:4001"), "http://db1:4001");
}

}  // namespace
}  // namespace rq
