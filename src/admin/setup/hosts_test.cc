#include "setup/hosts.h"

#include <gtest/gtest.h>

namespace rq::setup {
namespace {

TEST(Hosts, AcceptsNamesAndAddressesWithOrWithoutPorts) {
  const auto hosts = parse_hosts(" DB1.example.com., 10.0.0.2:5001 ,[2001:DB8:0::1],");
  ASSERT_TRUE(hosts) << hosts.error().text();
  ASSERT_EQ(hosts->size(), 3U);
  EXPECT_EQ(to_string(hosts->at(0).http), "db1.example.com:4001");
  EXPECT_EQ(to_string(hosts->at(1).raft), "10.0.0.2:5002");
  EXPECT_EQ(to_string(hosts->at(2).raft), "[2001:db8::1]:4002");
  EXPECT_EQ(to_string(listen_address(hosts->at(0).http)), "0.0.0.0:4001");
  EXPECT_EQ(to_string(listen_address({"127.0.0.2", 4001})), "127.0.0.2:4001");
}

TEST(Hosts, NamesTheCauseOfARefusal) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"", "empty"},
      {"db1,DB1.", "duplicate host: two nodes would use db1:4001"},
      {"db1,db1:4002", "would use db1:4002"},
      {"[::2],[0::2]", "duplicate"},
      {"db1 db2", "invalid host"},
      {"db1;db2", "neither"},
      {"root@db1", "invalid host"},
      {"10.0.0.256", "neither"},
      {"10.0.0", "neither"},
      {"-db1", "neither"},
      {"a..b", "neither"},
      {":4001", "neither"},
      {"db\"1", "neither"},
      {"https://db1", "not a URL"},
      {"2001:db8::1", "brackets"},
      {"db1:65535", "65534"},
      {"db1:http", "port"},
      {"0.0.0.0", "other machines"},
      {"db1,localhost", "loopback"},
  };
  for (const auto& [list, cause] : cases) {
    const auto hosts = parse_hosts(list);
    ASSERT_FALSE(hosts) << list;
    EXPECT_NE(hosts.error().text().find(cause), std::string::npos) << hosts.error().text();
  }
}

}  // namespace
}  // namespace rq::setup
