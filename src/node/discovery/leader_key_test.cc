// The requests that Consul and etcd get, and what is made of their answers (of their documentation, and as etcd 3.4
// gives them).
#include "discovery/leader_key.h"

#include <gtest/gtest.h>

#include <fstream>

#include "base/go_text.h"
#include "discovery/consul_key.h"
#include "discovery/etcd_key.h"
#include "web/test_server.h"

namespace rq::discovery {
namespace {

using namespace std::chrono_literals;

const LeaderNote kNote{"n1", "http://h:4001", "h:4002", 0xab};
const std::string kNoteText = R"({"id":"n1","api_addr":"http://h:4001","addr":"h:4002","cluster":"00000000000000ab"})";

net::Patience patience(std::chrono::nanoseconds time = 20s) {
  return {.deadline = std::chrono::steady_clock::now() + time};
}
std::string base64(std::string_view text) {
  std::string out;
  append_base64(out, text);
  return out;
}

TEST(LeaderNote, IsWhatRqliteReadsAndWrites) {
  EXPECT_EQ(encode(kNote), kNoteText);
  EXPECT_EQ(*decode_note(kNoteText), kNote);
  EXPECT_EQ(encode({.node_id = "a\"b", .raft_addr = "h:1"}), R"({"id":"a\"b","addr":"h:1"})");
  EXPECT_EQ(decode_note(R"({"addr":"h:1","more":[1]})")->cluster_id, 0u);
  for (const char* text : {"", "x", "[]", "{}", R"({"addr":"h"})", R"({"addr":"h:1","id":"a\nb"})",
                           R"({"addr":"h:1","cluster":"x"})", R"({"addr":"h:1","cluster":"10000000000000000"})"})
    EXPECT_FALSE(decode_note(text)) << text;
}

TEST(LeaderNote, CommandsCanBeCopied) {
  EXPECT_EQ(shell_word("rqlite/leader"), "rqlite/leader");
  EXPECT_EQ(shell_word("a b"), "'a b'");
  EXPECT_EQ(shell_word("it's; rm"), "'it'\\''s; rm'");
  EXPECT_EQ(shell_word(""), "''");
}

// Gives its answers one after the other, and keeps what was asked.
class Store {
 public:
  using Answers = std::vector<std::pair<std::string, std::string>>;  // status, body
  explicit Store(Answers answers) : answers_(std::move(answers)) {}
  std::string asked(std::size_t which) {
    const std::lock_guard lock(mutex_);
    return which < asked_.size() ? asked_[which] : "";
  }
  web::Endpoint endpoint() const { return server_.endpoint(); }

 private:
  void talk(web::Peer& peer) {
    while (true) {
      const std::string request = peer.request();
      if (request.empty()) return;
      const std::lock_guard lock(mutex_);
      asked_.push_back(request);
      if (asked_.size() > answers_.size()) return;
      const auto& [status, body] = answers_[asked_.size() - 1];
      if (status.empty()) return;  // the answer is lost
      peer.send("HTTP/1.1 " + status + "\r\nContent-Length: " + std::to_string(body.size()) + "\r\n\r\n" + body);
    }
  }

  std::mutex mutex_;  // guards asked_
  std::vector<std::string> asked_;
  const Answers answers_;
  web::TestServer server_{[this](web::Peer& peer) { talk(peer); }};
};

bool has(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

TEST(ConsulKey, ReadsCreatesReplaces) {
  Store consul({{"404 Not Found", ""},
                {"200 OK", "true"},
                {"200 OK", "false\n"},
                {"200 OK", R"([{"LockIndex":0,"Key":"rqlite/leader","Flags":0,"Value":")" + base64(kNoteText) +
                               R"(","CreateIndex":7,"ModifyIndex":12}])"},
                {"200 OK", "true"},
                {"403 Forbidden", "Permission denied:\r\nno"},
                {"200 OK", R"([{"Key":"rqlite/leader","Value":null,"ModifyIndex":12}])"}});
  auto key = *consul_key({.server = consul.endpoint()}, "rqlite");
  EXPECT_EQ(key->name(), "rqlite/leader");
  EXPECT_EQ(key->removal_command(), "consul kv delete rqlite/leader");
  EXPECT_FALSE(key->read(patience())->has_value());
  EXPECT_TRUE(has(consul.asked(0), "GET /v1/kv/rqlite/leader?consistent HTTP/1.1\r\n")) << consul.asked(0);
  EXPECT_EQ(*key->create(kNote, patience()), true);
  EXPECT_TRUE(has(consul.asked(1), "PUT /v1/kv/rqlite/leader?cas=0 HTTP/1.1\r\n")) << consul.asked(1);
  EXPECT_TRUE(consul.asked(1).ends_with("\r\n\r\n" + kNoteText));
  EXPECT_EQ(*key->create(kNote, patience()), false);
  const auto found = key->read(patience());
  ASSERT_TRUE(found && *found);
  EXPECT_EQ((*found)->note, kNote);
  EXPECT_EQ(*key->replace(kNote, (*found)->version, patience()), true);
  EXPECT_TRUE(has(consul.asked(4), "?cas=12 ")) << consul.asked(4);
  EXPECT_EQ(key->create(kNote, patience()).error(),
            (Error{Errc::Unauthorized,
                   consul.endpoint().name() + " responded with 403 Forbidden: Permission denied:  no"}));
  EXPECT_EQ(key->read(patience()).error().code, Errc::Corrupt);
}

TEST(ConsulKey, NothingBreaksOutOfTheRequest) {
  const std::string path = ::testing::TempDir() + "rq-discovery-token";
  std::ofstream(path) << "first\r\n";
  Store consul({{"404 Not Found", ""}, {"404 Not Found", ""}});
  auto key = *consul_key({.server = consul.endpoint(),
                          .user = "u:p",
                          .token_file = path,
                          .datacenter = "d&c",
                          .space = "n s",
                          .partition = "p#"},
                         "a b?c=d&e/../\r\nX: y");
  ASSERT_TRUE(key->read(patience()));
  EXPECT_TRUE(
      consul.asked(0).starts_with("GET /v1/kv/a%20b%3Fc%3Dd%26e/../%0D%0AX%3A%20y/leader?consistent&dc=d%26c&"
                                  "ns=n%20s&partition=p%23 HTTP/1.1\r\n"))
      << consul.asked(0);
  EXPECT_TRUE(has(consul.asked(0), "X-Consul-Token: first\r\n")) << consul.asked(0);
  EXPECT_TRUE(has(consul.asked(0), "Authorization: Basic dTpw\r\n")) << consul.asked(0);
  std::ofstream(path) << "second\r\nX-Other: 1";  // renewed, and not by a friend
  EXPECT_EQ(key->read(patience()).error().code, Errc::BadRequest);
  std::ofstream(path) << "third";
  ASSERT_TRUE(key->read(patience()));
  EXPECT_TRUE(has(consul.asked(1), "X-Consul-Token: third\r\n")) << consul.asked(1);
  std::remove(path.c_str());
  EXPECT_EQ(key->read(patience()).error().detail, "token_file " + path + " can't be read");
  EXPECT_FALSE(consul_key({}, "/rqlite"));
}

const std::string kHeader = R"("header":{"cluster_id":"14","member_id":"11","revision":"2","raft_term":"2"})";

TEST(EtcdKey, ReadsCreatesReplaces) {
  Store etcd(
      {{"200 OK", "{" + kHeader + "}"},
       {"200 OK", "{" + kHeader + R"(,"succeeded":true,"responses":[{"response_put":{}}]})"},
       {"200 OK", "{" + kHeader + "}"},
       {"200 OK", "{" + kHeader + R"(,"kvs":[{"key":"L3I=","create_revision":"2","mod_revision":"9","version":)" +
                      R"("1","value":")" + base64(kNoteText) + R"("}],"count":"1"})"},
       {"200 OK", "{" + kHeader + R"(,"succeeded":true})"},
       {"404 Not Found", "404 page not found"}});
  auto key = *etcd_key({.servers = {etcd.endpoint()}}, "r\"q");
  EXPECT_EQ(key->name(), "/r\"q/leader");
  EXPECT_EQ(key->removal_command(), "etcdctl del '/r\"q/leader'");
  const std::string name = R"("key":")" + base64("/r\"q/leader") + "\"", value = R"("value":")" + base64(kNoteText);
  EXPECT_FALSE(key->read(patience())->has_value());
  EXPECT_TRUE(etcd.asked(0).starts_with("POST /v3/kv/range HTTP/1.1\r\n"));
  EXPECT_TRUE(etcd.asked(0).ends_with("\r\n\r\n{" + name + "}")) << etcd.asked(0);
  EXPECT_EQ(key->create(kNote, patience()), true);
  EXPECT_TRUE(etcd.asked(1).starts_with("POST /v3/kv/txn HTTP/1.1\r\n"));
  EXPECT_TRUE(
      has(etcd.asked(1), R"({"compare":[{"result":"EQUAL",)" + name + R"(,"target":"VERSION","version":"0"}])"));
  EXPECT_TRUE(has(etcd.asked(1), R"("success":[{"request_put":{)" + name + "," + value)) << etcd.asked(1);
  EXPECT_EQ(*key->create(kNote, patience()), false);
  const auto found = key->read(patience());
  ASSERT_TRUE(found && *found);
  EXPECT_EQ((*found)->note, kNote);
  EXPECT_EQ(*key->replace(kNote, (*found)->version, patience()), true);
  EXPECT_TRUE(has(etcd.asked(4), R"("target":"MOD","mod_revision":"9"})")) << etcd.asked(4);
  const std::string neither = key->read(patience(2s)).error().detail;
  EXPECT_TRUE(has(neither, "over gRPC, because") && has(neither, "404")) << neither;
}

TEST(EtcdKey, RenewsItsToken) {
  Store etcd({{"200 OK", R"({"token":"one"})"},
              {"200 OK", "{}"},
              {"401 Unauthorized", R"({"error":"e","message":"etcdserver: invalid auth token","code":16})"},
              {"200 OK", R"({"token":"two"})"},
              {"200 OK", "{}"},
              {"400 Bad Request", R"({"message":"etcdserver: revision of auth store is old"})"},
              {"400 Bad Request", R"({"message":"etcdserver: authentication failed, invalid user ID or password"})"}});
  auto key = *etcd_key({.servers = {etcd.endpoint()}, .username = "u", .password = "p\""}, "r");
  ASSERT_TRUE(key->read(patience()));
  EXPECT_TRUE(etcd.asked(0).starts_with("POST /v3/auth/authenticate HTTP/1.1\r\n"));
  EXPECT_TRUE(etcd.asked(0).ends_with(R"({"name":"u","password":"p\""})")) << etcd.asked(0);
  EXPECT_TRUE(has(etcd.asked(1), "Authorization: one\r\n")) << etcd.asked(1);
  ASSERT_TRUE(key->read(patience()));
  EXPECT_FALSE(has(etcd.asked(3), "Authorization"));
  EXPECT_TRUE(has(etcd.asked(4), "Authorization: two\r\n")) << etcd.asked(4);
  EXPECT_TRUE(has(key->read(patience()).error().detail, "authentication failed"));
}

TEST(EtcdKey, AUserIsNoFaultWhereNobodyAsksForOne) {
  Store etcd(
      {{"400 Bad Request", R"({"message":"etcdserver: authentication is not enabled","code":9})"}, {"200 OK", "{}"}});
  auto key = *etcd_key({.servers = {etcd.endpoint()}, .username = "u"}, "r");
  EXPECT_TRUE(key->read(patience()));
}

TEST(EtcdKey, TriesOneServerAfterTheOther) {
  Store lossy(Store::Answers(9)), good({{"200 OK", "{}"}, {"200 OK", R"({"succeeded":true})"}});
  Store second(Store::Answers{{"200 OK", "{}"}});
  const web::Endpoint nobody{false, {"127.0.0.1", 1}};
  auto key = *etcd_key({.servers = {nobody, lossy.endpoint(), good.endpoint()}}, "r");
  EXPECT_TRUE(key->read(patience()));
  EXPECT_TRUE(has(good.asked(0), "/v3/kv/range"));
  EXPECT_TRUE(*key->create(kNote, patience()));  // stays with who answered

  // A write whose answer is lost may have been done: another server would say that the key is somebody else's.
  key = *etcd_key({.servers = {nobody, lossy.endpoint(), second.endpoint()}}, "r");
  EXPECT_FALSE(key->create(kNote, patience()));
  EXPECT_EQ(second.asked(0), "");
  EXPECT_TRUE(key->read(patience()));
}

TEST(EtcdKey, EndsWhenNobodyWaitsAnyMore) {
  web::TestServer silent([](web::Peer& peer) { peer.wait_until_gone(); });
  auto key = *etcd_key({.servers = {silent.endpoint(), silent.endpoint()}}, "r");
  EXPECT_EQ(
      key->read({.deadline = std::chrono::steady_clock::now() + 60s, .canceled = [] { return true; }}).error().code,
      Errc::Canceled);
  EXPECT_EQ(key->read(patience(100ms)).error().code, Errc::Timeout);
}

TEST(StoreCertificates, AreToldWhenTheyCannotBeRead) {
  const web::Endpoint secure{true, {"127.0.0.1", 1}};
  const auto problem = [&](TlsConfig tls) {
    const auto key = etcd_key({.servers = {secure}, .tls = std::move(tls)}, "r");
    return key ? "" : key.error().detail;
  };
  EXPECT_EQ(problem({}), "");
  EXPECT_TRUE(has(problem({.ca_file = "/nowhere/ca.pem"}), "/nowhere/ca.pem"));
  EXPECT_TRUE(has(problem({.ca_pem = "rubbish"}), "ca_pem")) << problem({.ca_pem = "rubbish"});
  EXPECT_TRUE(has(problem({.ca_path = "/nowhere"}), "open /nowhere: "));
  EXPECT_TRUE(has(problem({.cert_file = "x"}), "tls_config needs both"));
  EXPECT_TRUE(etcd_key({.servers = {{}}, .tls = {.ca_file = "/nowhere"}}, "r"));  // nobody speaks TLS
}

}  // namespace
}  // namespace rq::discovery
