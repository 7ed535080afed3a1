#include "auth/permissions.h"

#include <gtest/gtest.h>

#include "auth/credentials.h"

namespace rq::auth {
namespace {

TEST(Permissions, OneWithoutADatabaseMeansMain) {
  for (const char* name : {"query", "execute", "status", "backup", "load", "snapshot", "leader-ops", "ui"}) {
    EXPECT_TRUE(grants({name}, name, "main")) << name;
    EXPECT_FALSE(grants({name}, name, "shop")) << name;
  }
  EXPECT_TRUE(grants({"all"}, "query", "shop"));
  EXPECT_TRUE(grants({"ready"}, "ready", "shop"));
}

TEST(Permissions, ANameMatchesWholeAndAPatternByItsBeginning) {
  const Permissions held = {"query@shop", "execute@tenant-*"};
  EXPECT_TRUE(grants(held, "query", "shop"));
  EXPECT_TRUE(grants(held, "execute", "tenant-1"));
  for (const char* other : {"main", "sho", "shops", "tenant-1"}) EXPECT_FALSE(grants(held, "query", other)) << other;
  for (const char* other : {"main", "shop", "tenant"}) EXPECT_FALSE(grants(held, "execute", other)) << other;
}

TEST(Permissions, NoneOfADatabaseReachesTheCluster) {
  for (const char* name : {"databases", "remove", "join", "join-read-only"})
    EXPECT_FALSE(grants({"all@*"}, name, "main")) << name;
  EXPECT_FALSE(grants({"join@main"}, "join", "main"));
  EXPECT_TRUE(grants({"all@shop"}, "load", "shop"));
  EXPECT_EQ(permissions_in({"query", "execute@shop", "status@other"}, "shop"), Permissions{"execute"});
}

TEST(Permissions, MistakesAreNamed) {
  for (const char* good : {"query", "query@*", "all@a-*", "databases@shop"}) EXPECT_EQ(permission_problem(good), "");
  for (const char* bad : {"qeury@shop", "query@", "query@Shop", "query@a*b", "query@a@b", "join@shop", "@shop"})
    EXPECT_NE(permission_problem(bad), "") << bad;
}

std::string shop_user(const std::string& rest) { return R"({"username":"u","password":"p",)" + rest + "}"; }

// Each of these would otherwise send the user's requests to `main`, on this release or on an older one.
TEST(DefaultDatabase, AnEntryInDoubtAdmitsNobody) {
  for (const char* rest : {R"("database":"shop","perms":["query@shop","execute"])", R"("database":"Shop")",
                           R"("database":["shop"])", R"("database":"a","database":"b")"}) {
    const Result<CredentialStore> users = CredentialStore::parse("[" + shop_user(rest) + "]");
    ASSERT_TRUE(users) << rest;
    EXPECT_EQ(users->find("u"), nullptr) << rest;
    EXPECT_FALSE(users->warnings().empty());
  }
}

TEST(DefaultDatabase, IsRefusedIfEverybodyMayUseMain) {
  const std::string user = shop_user(R"("database":"shop","perms":["all@shop"])");
  EXPECT_FALSE(CredentialStore::parse("[" + user + R"(,{"username":"*","perms":["execute"]}])"));
  const Result<CredentialStore> users = CredentialStore::parse("[" + user +
                                                               R"(,{"username":"*","perms":["status","query@main"]}])");
  ASSERT_TRUE(users);
  EXPECT_TRUE(users->has_default_databases());
  EXPECT_EQ(users->find("u")->database, "shop");
}

}  // namespace
}  // namespace rq::auth
