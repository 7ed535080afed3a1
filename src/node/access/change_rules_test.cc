#include "access/change_rules.h"

#include <gtest/gtest.h>

#include <random>

#include "access/expiry_rules.h"
#include "access/http_forms.h"

namespace rq::access {
namespace {

class ChangeRules : public ::testing::Test {
 protected:
  // The error's code, or nothing.
  std::optional<Errc> send(std::string_view method, const std::string& path, std::string_view body = {}) {
    Result<Change> change = read_change({method, "/access/" + path, body}, WallTime());
    if (!change) return change.error().code;
    change->set_id(++changes_);
    change->set_token_hash(auth::token_hash(std::to_string(changes_)));
    Result<auth::Access> next = apply(access_, *change, {file_, "nodes", 1});
    if (!next) return next.error().code;
    EXPECT_EQ(auth::decode_access(encode(*next)), *next);
    access_ = *std::move(next);
    return std::nullopt;
  }
  [[nodiscard]] auth::CredentialStore users() const { return file_.with(access_, 1); }

  const auth::CredentialStore file_ = *auth::CredentialStore::parse(R"([
      {"username":"admin","password":"a","perms":["all"]},
      {"username":"app","password":"b","perms":["query"]},
      {"username":"nodes","password":"c","perms":["join"]}])");
  auth::Access access_;
  std::uint64_t changes_ = 0;
};

TEST_F(ChangeRules, APasswordOfTheFileLastsUntilItIsRevoked) {
  EXPECT_FALSE(send("POST", "users/app/tokens"));
  EXPECT_EQ(users().find("app")->passwords.size(), 1U);
  EXPECT_FALSE(send("DELETE", "tokens/file:app"));
  EXPECT_TRUE(users().find("app")->passwords.empty());
  EXPECT_TRUE(users().find("app")->may("query"));
}

TEST_F(ChangeRules, AUserIsAddedWithItsTokenAndTimeLimitInOneChange) {
  EXPECT_FALSE(send("POST", "users/ana", R"({"perms":["query"],"time_limit":"2s"})"));
  for (const char* const path : {"users/ana", "users/app", "users/nodes"})
    EXPECT_EQ(send("POST", path, R"({"perms":["all"]})"), Errc::AlreadyExists) << path;
  for (const std::string limit : {R"("-1s")", R"("30")", "30", R"("")", "true"})
    EXPECT_EQ(send("PATCH", "users/ana", R"({"time_limit":)" + limit + "}"), Errc::BadRequest) << limit;
  EXPECT_FALSE(send("PUT", "users/ana", R"({"perms":[]})") || send("PATCH", "users/ana", R"({"grant":["ui"]})"));
  EXPECT_EQ(users().find("ana")->tokens.size(), 1U);
  EXPECT_EQ(users().find("ana")->time_limit_ms, 2000);
}

TEST(ExpiringTokens, AreThoseThatAClientMayStillNeed) {
  constexpr std::int64_t kDay = 86'400'000;
  struct Case {
    int expires, now, used;  // days since its creation
    bool replaced, due;
  };
  for (const Case& one : {Case{90, 68, 68, false, false},
                          {90, 69, 0, false, true},
                          {3, 1, 1, false, false},
                          {3, 2, 1, false, true},
                          {90, 80, 68, true, false},
                          {90, 80, 70, true, true},
                          {90, 96, 89, false, true},
                          {90, 97, 89, false, false},
                          {90, 90, 5, false, false},
                          {0, 1, 1, false, false}}) {
    auth::Access access;
    access.accounts["a"].tokens = {{.hash = "old", .expires_ms = one.expires * kDay}};
    if (one.replaced) access.accounts["a"].tokens.push_back({.hash = "new"});
    EXPECT_EQ(expiring_tokens(access, {{"old", one.used * kDay}}, one.now * kDay).size(), one.due ? 1U : 0U) << one.now;
  }
}

TEST_F(ChangeRules, ANewUserInheritsNoSecretFromADroppedOne) {
  EXPECT_FALSE(send("POST", "users/app/tokens"));
  EXPECT_FALSE(send("DELETE", "users/app"));
  EXPECT_EQ(users().find("app"), nullptr);
  EXPECT_EQ(send("POST", "users/app/tokens"), Errc::NotFound);
  EXPECT_FALSE(send("PUT", "users/app", R"({"perms":["query"]})"));
  EXPECT_TRUE(users().find("app")->passwords.empty() && users().find("app")->tokens.empty());
}

TEST_F(ChangeRules, NeitherTheAdministratorsNorTheNodesCanBeLockedOut) {
  EXPECT_FALSE(send("PUT", "users/second", R"({"perms":["all"]})"));
  EXPECT_FALSE(send("POST", "users/second/tokens", R"({"expires":"1d"})"));
  for (const char* const path : {"users/admin", "tokens/file:admin", "users/nodes", "tokens/file:nodes", "users/*"})
    EXPECT_EQ(send("DELETE", path), Errc::AlreadyExists) << path;
  EXPECT_EQ(send("PATCH", "users/admin", R"({"revoke":["all"]})"), Errc::AlreadyExists);
  EXPECT_EQ(send("PUT", "users/admin", R"({"perms":["all@*"]})"), Errc::AlreadyExists);
  EXPECT_FALSE(send("POST", "users/second/tokens"));
  EXPECT_FALSE(send("DELETE", "users/admin"));
}

TEST_F(ChangeRules, AmbiguousInputIsRefused) {
  for (const char* const body :
       {"", "[]", R"({"perm":["query"]})", R"({"perms":"query"})", R"({"perms":["qeury"]})", R"({"perms":["read"]})",
        R"({"perms":["read@shop"]})", R"({"perms":["read@shop:a,b"]})", R"({"perms":["query@shop:orders"]})",
        R"({"perms":[],"perms":["all"]})", R"({"perms":[],"password":"x"})",
        R"({"perms":["query"],"database":"shop"})"})
    EXPECT_EQ(send("PUT", "users/new", body), Errc::BadRequest) << body;
  for (const char* const path : {"users/a:b", "users/a b", "users/\xff", "users/a/b"})
    EXPECT_EQ(send("PUT", path, R"({"perms":[]})"), Errc::BadRequest) << path;
  for (const char* const body : {R"({"expires":90})", R"({"expires":"90"})", R"({"expires":"0s"})"})
    EXPECT_EQ(send("POST", "users/app/tokens", body), Errc::BadRequest) << body;
  EXPECT_EQ(send("PATCH", "users/app", R"({"revoke":["query@main"]})"), Errc::NotFound);
  EXPECT_EQ(access_, auth::Access());
}

TEST_F(ChangeRules, ADropRemovesGrantsUnlessTheUserMayCreateTheDatabase) {
  EXPECT_FALSE(send("PUT", "users/a", R"({"perms":["query@shop","read@shop:t","query@shop2","query@sh*"]})"));
  EXPECT_FALSE(send("PUT", "users/tests", R"({"perms":["databases@shop","all@shop"]})"));
  EXPECT_TRUE(remove_grants(access_, "shop"));
  EXPECT_EQ(users().find("a")->permissions, (auth::Permissions{"query@shop2", "query@sh*"}));
  EXPECT_EQ(users().find("tests")->permissions.size(), 2U);
}

TEST_F(ChangeRules, AccessCanBeTakenAwayAtTheLimits) {
  for (std::size_t i = 0; i < kTokensMax; ++i) EXPECT_FALSE(send("POST", "users/admin/tokens"));
  EXPECT_EQ(send("POST", "users/admin/tokens"), Errc::AlreadyExists);
  access_.dropped.insert(std::string(kBytesMax, 'x'));
  EXPECT_EQ(send("PUT", "users/new", R"({"perms":[]})"), Errc::AlreadyExists);
  EXPECT_FALSE(send("POST", "users/app/tokens"));
  access_.dropped.insert(std::string(kBytesMax, 'y'));
  EXPECT_EQ(send("POST", "users/app/tokens"), Errc::AlreadyExists);
  EXPECT_FALSE(send("DELETE", "tokens/file:app"));
}

TEST_F(ChangeRules, MutatedBodiesAreRefusedOrSurviveTheirEncoding) {
  std::mt19937 random(1);
  int accepted = 0;
  for (int round = 0; round < 3000; ++round) {
    std::string body = R"({"perms":["query@shop","read@shop:\u00e9 t"],"database":"shop"})";
    body[random() % body.size()] = static_cast<char>(random());
    accepted += send("PUT", "users/new", body) ? 0 : 1;
  }
  EXPECT_GT(accepted, 0);
}

TEST(ReplicatedUsers, AVersionThatCannotBeReadAdmitsNobody) {
  for (const char* const encoded : {R"({"format":2})", R"({"format":1,"changed_ms":1,"users":[]})", ""}) {
    auth::ReplicatedUsers users([] {});
    users.follow(2, encoded);
    users.follow(1, encode(auth::Access()));
    EXPECT_EQ(users.freshness(), auth::Freshness::Refused);
    users.follow(3, encode(auth::Access()));
    EXPECT_EQ(users.freshness(), auth::Freshness::Current);
  }
}

}  // namespace
}  // namespace rq::access
