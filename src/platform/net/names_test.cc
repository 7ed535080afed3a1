// With a DNS server of the test's own on loopback, which answers late, in part, differently later, or never.
#include "net/names.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <set>
#include <thread>

#include "net/test_dns.h"

namespace rq::net {
namespace {

using namespace std::chrono_literals;
using Texts = std::vector<std::string>;

SteadyTime now() { return std::chrono::steady_clock::now(); }
Patience patience(std::chrono::milliseconds time = 20s) { return {.deadline = now() + time}; }

class Names : public ::testing::Test {
 protected:
  void SetUp() override {
    ::setenv("LOCALDOMAIN", "one.test two.test", 1);
    ::setenv("RES_OPTIONS", "ndots:2", 1);
  }
  void TearDown() override {
    ::unsetenv("LOCALDOMAIN");
    ::unsetenv("RES_OPTIONS");
  }
  Texts of(const std::string& host) {
    const Result<Texts> found = addresses_of(host, patience());
    return found ? *found : Texts{found.error().detail};
  }
  DnsServer dns;
};

TEST_F(Names, AddressesAndLocalhostNeedNoServer) {
  EXPECT_EQ(of("10.1.2.3"), Texts{"10.1.2.3"});
  EXPECT_EQ(of("fd00::1"), Texts{"fd00::1"});
  EXPECT_EQ(of("127.1"), Texts{"127.0.0.1"});
  for (const char* name : {"localhost", "LocalHost", "", "db.localhost"})
    for (const std::string& address : of(name))
      EXPECT_TRUE(address == "127.0.0.1" || address == "::1") << name << " " << address;
  EXPECT_TRUE(dns.asked().empty());
}

TEST_F(Names, AsksForBothKindsAndAnewEachTime) {
  dns.set("node.a.test", {.v4 = {"127.0.0.7"}, .v6 = {"::1"}});
  const Texts both = of("node.a.test");
  EXPECT_EQ((std::set<std::string>(both.begin(), both.end())).count("127.0.0.7"), 1u);
  dns.set("node.a.test", {.v4 = {"127.0.0.8", "127.0.0.9"}});
  EXPECT_EQ(of("Node.A.test"), (Texts{"127.0.0.8", "127.0.0.9"}));
  dns.set("only6.a.test", {.v6 = {"::1"}});
  EXPECT_EQ(of("only6.a.test"), Texts{"::1"});
}

TEST_F(Names, GoesThroughTheSearchDomains) {
  dns.set("pod.two.test", {.v4 = {"127.0.0.2"}});
  dns.set("pod.nodes.one.test", {.v4 = {"127.0.0.3"}});
  dns.set("pod", {.v4 = {"127.0.0.4"}});
  EXPECT_EQ(of("pod"), Texts{"127.0.0.2"});
  EXPECT_EQ(of("pod.nodes"), Texts{"127.0.0.3"});
  EXPECT_EQ(of("pod."), Texts{"127.0.0.4"});
  EXPECT_EQ(of("nobody.a.test"), Texts{"no such host"});
}

TEST_F(Names, TakesWhatALateOrHalfSilentServerSays) {
  // two questions: the second answer comes after the first repetition
  dns.set("late.a.test", {.v4 = {"127.0.0.2"}, .late = 600ms});
  EXPECT_EQ(of("late.a.test"), Texts{"127.0.0.2"});
  dns.set("half.a.test", {.v4 = {"127.0.0.3"}, .silent_v6 = true});
  const SteadyTime begun = now();
  EXPECT_EQ(of("half.a.test"), Texts{"127.0.0.3"});
  EXPECT_LT(now() - begun, 3s);  // repetitions would take 7 s
}

TEST_F(Names, EndsWhenTheTimeIsOverOrNobodyWaitsAnyMore) {
  dns.set("silent.a.test", {.silent = true});
  const Result<Texts> late = addresses_of("silent.a.test", patience(200ms));
  ASSERT_FALSE(late);
  EXPECT_EQ(late.error(), (Error{Errc::Timeout, "the DNS servers did not respond"}));
  std::atomic<bool> canceled{false};
  std::thread canceling([&] {
    while (!dns.asked().contains("never.a.test")) std::this_thread::sleep_for(1ms);
    canceled = true;
  });
  dns.set("never.a.test", {.silent = true});
  const SteadyTime begun = now();
  const Result<Texts> given_up = addresses_of("never.a.test",
                                              {.deadline = begun + 60s, .canceled = [&] { return canceled.load(); }});
  canceling.join();
  ASSERT_FALSE(given_up);
  EXPECT_EQ(given_up.error().code, Errc::Canceled);
  EXPECT_LT(now() - begun, 5s);
}

TEST_F(Names, ReadsServices) {
  dns.set("_db._tcp.one.test", {.services = {{"n1", 4002}, {"n2", 65000}}});
  const Result<std::vector<Service>> found = services_of("_db._tcp", patience());
  ASSERT_TRUE(found) << found.error().detail;
  ASSERT_EQ(found->size(), 2u);
  EXPECT_EQ(found->front().host, "n1");
  EXPECT_EQ(found->front().port, 4002);
  EXPECT_EQ(found->back().port, 65000);
  dns.set("silent.a.test", {.silent = true});
  dns.set("empty.a.test", {});
  EXPECT_EQ(services_of("empty.a.test", patience()).error(), (Error{Errc::NotFound, "no such host"}));
  EXPECT_EQ(services_of("nobody.a.test", patience()).error(), (Error{Errc::NotFound, "no such host"}));
  EXPECT_EQ(services_of("silent.a.test", patience(100ms)).error(),
            (Error{Errc::Timeout, "the DNS servers did not respond"}));
}

TEST_F(Names, SaysWhenTheListOfServersIsWrong) {
  const std::string good = std::getenv("RQLITE_DNS_SERVERS");
  ::setenv("RQLITE_DNS_SERVERS", "not an address", 1);
  EXPECT_EQ(of("a.b.test"), Texts{"RQLITE_DNS_SERVERS must be a comma-separated list of IP addresses: not an address"});
  ::setenv("RQLITE_DNS_SERVERS", good.c_str(), 1);
}

// A port on loopback; `full`: one that lets nobody in any more, and so is silent.
class Listener {
 public:
  Listener(const char* address, std::uint16_t port, bool full = false)
      : fd_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_port = htons(port);
    ::inet_pton(AF_INET, address, &at.sin_addr);
    socklen_t size = sizeof at;
    EXPECT_EQ(::bind(fd_, reinterpret_cast<sockaddr*>(&at), size), 0);
    ::listen(fd_, full ? 0 : 8);
    ::getsockname(fd_, reinterpret_cast<sockaddr*>(&at), &size);
    port_ = ntohs(at.sin_port);
    for (int i = 0; full && i < 4; ++i) {
      waiting_.push_back(::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
      (void)::connect(waiting_.back(), reinterpret_cast<sockaddr*>(&at), size);
    }
  }
  ~Listener() {
    for (const int fd : waiting_) ::close(fd);
    ::close(fd_);
  }
  std::uint16_t port() const { return port_; }

 private:
  const int fd_;
  std::uint16_t port_ = 0;
  std::vector<int> waiting_;
};

std::string peer_of(const Connected& connected) {
  sockaddr_in peer{};
  socklen_t size = sizeof peer;
  if (connected.socket < 0 || ::getpeername(connected.socket, reinterpret_cast<sockaddr*>(&peer), &size) != 0)
    return connected.text;
  ::close(connected.socket);
  char text[INET_ADDRSTRLEN];
  return ::inet_ntop(AF_INET, &peer.sin_addr, text, sizeof text);
}

TEST_F(Names, TriesAddressesInTurn) {
  const Listener open("127.0.0.4", 0);
  const Listener silent("127.0.0.3", open.port(), true);
  dns.set("node.a.test", {.v4 = {"127.0.0.2", "127.0.0.3", "127.0.0.4"}});  // refuses, is silent, answers
  EXPECT_EQ(peer_of(connect_to("node.a.test", open.port(), patience())), "127.0.0.4");
  const Connected refused = connect_to("127.0.0.2", open.port(), patience());
  EXPECT_EQ(refused.error, ECONNREFUSED);
  EXPECT_EQ(refused.text, "connection refused");
  const Connected late = connect_to("127.0.0.3", open.port(), patience(100ms));
  EXPECT_EQ(late.error, 0);
  EXPECT_EQ(late.text, "i/o timeout");
  EXPECT_EQ(connect_to("nobody.a.test", open.port(), patience()).text, "no such host");
}

}  // namespace
}  // namespace rq::net
