#include "discovery/dns.h"

#include <gtest/gtest.h>

#include "net/test_dns.h"

namespace rq::discovery {
namespace {

using namespace std::chrono_literals;
using Texts = std::vector<std::string>;

class Dns : public ::testing::Test {
 protected:
  net::Patience patience(std::chrono::nanoseconds time = 20s) { return {.deadline = clock.now() + time}; }
  Texts of(Names& names) {
    const Result<Texts> found = names.look_up(patience());
    return found ? *found : Texts{found.error().detail};
  }
  std::string status(const DnsNames& names) {
    JsonTree tree;
    names.status(tree);
    std::string out;
    tree.write(out);
    return out;
  }
  net::DnsServer dns;
  SystemClock clock;
};

TEST_F(Dns, FollowsTheAddressesOfAName) {
  DnsNames names({.name = "nodes.a.test", .port = 4002}, DnsNames::Records::Addresses, "", clock);
  EXPECT_EQ(status(names), R"({"mode":"dns","name":"nodes.a.test","port":4002})");
  EXPECT_EQ(of(names),
            Texts{"nodes.a.test: no such host (on Kubernetes its service needs publishNotReadyAddresses: true)"});
  dns.set("nodes.a.test", {.v4 = {"127.0.0.3", "127.0.0.2", "127.0.0.3"}});
  EXPECT_EQ(of(names), (Texts{"127.0.0.2:4002", "127.0.0.3:4002"}));
  dns.set("nodes.a.test", {.v4 = {"127.0.0.4"}});
  EXPECT_EQ(of(names), Texts{"127.0.0.4:4002"});
  const std::string shown = status(names);
  EXPECT_NE(shown.find(R"("last_addresses":["127.0.0.4:4002"],"last_contact":"2)"), std::string::npos) << shown;
  dns.set("nodes.a.test", {.silent = true});
  EXPECT_EQ(names.look_up(patience(100ms)).error(),
            (Error{Errc::Timeout, "nodes.a.test: the DNS servers did not respond"}));
  EXPECT_NE(status(names).find(R"("last_error":"nodes.a.test: the DNS servers did not respond")"), std::string::npos);
}

TEST_F(Dns, ReadsServicesAndTheirAddresses) {
  DnsNames names({.name = "a.test", .service = "db"}, DnsNames::Records::Services, "", clock);
  dns.set("_db._tcp.a.test", {.services = {{"n1", 4002}, {"n2", 5002}, {"gone", 1}}});
  dns.set("n1", {.v4 = {"127.0.0.3"}});
  dns.set("n2", {.v4 = {"127.0.0.2"}});
  EXPECT_EQ(of(names), (Texts{"127.0.0.2:5002", "127.0.0.3:4002"}));
  EXPECT_NE(status(names).find(R"("dns_name:":"_db._tcp.a.test")"), std::string::npos);
}

TEST_F(Dns, OneSilentTargetHoldsNobodyUp) {
  DnsNames names({.name = "a.test", .service = "db"}, DnsNames::Records::Services, "", clock);
  dns.set("_db._tcp.a.test", {.services = {{"silent", 4002}, {"n2", 5002}}});
  dns.set("silent", {.silent = true});
  dns.set("n2", {.v4 = {"127.0.0.2"}});
  const SteadyTime begun = clock.now();
  EXPECT_EQ(of(names), Texts{"127.0.0.2:5002"});
  EXPECT_LT(clock.now() - begun, 5s);  // the resolver alone would take 7 s
  dns.set("n2", {.silent = true});
  const Result<Texts> canceled = names.look_up({.deadline = begun + 60s, .canceled = [] { return true; }});
  ASSERT_FALSE(canceled);
  EXPECT_EQ(canceled.error().code, Errc::Canceled);
}

TEST_F(Dns, AListMayTakeItsPlace) {
  DnsNames names({}, DnsNames::Records::Addresses, "b:2,a:1,,b:2", clock);
  EXPECT_EQ(of(names), (Texts{"a:1", "b:2"}));
  EXPECT_TRUE(dns.asked().empty());
}

}  // namespace
}  // namespace rq::discovery
