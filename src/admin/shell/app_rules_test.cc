#include "shell/app_rules.h"

#include <gtest/gtest.h>

#include "shell/edition_rules.h"
#include "shell/session.h"

namespace rq::shell {
namespace {

using connect::Origin;

// The token's ID is that of the secret "abc", by the test vector of FIPS 180-2.
constexpr const char* kToken = R"({"id":"ba7816bf8f01","created":"t"})";

Json users_of(const std::string& users) { return Json::parse(R"({"users":[)" + users + "]}").value_or(Json()); }

AppState shop_with(std::set<std::string> tables, std::int64_t application_id = 0) {
  return {.database = Contents{std::move(tables), application_id}, .edition = 2};
}

std::string refusal_of(const AppState& state) {
  const Result<AppPlan> plan = plan_app("shop", state);
  return plan ? "" : plan.error().text();
}

TEST(AppRules, AcceptsOptionsInAnyOrderAndForm) {
  const auto given = parse_app_arguments(command_words("ADD --from='my shop.db' shop -for Django;"));
  ASSERT_TRUE(given);
  EXPECT_EQ(given->name, "shop");
  EXPECT_EQ(given->file, "my shop.db");
  EXPECT_EQ(given->stack, connect::Stack::Django);
  for (const char* const text :
       {"", "add", "drop shop", "add a b", "add Shop", "add main", "add v2", "add a --for", "add a --for cobol",
        "add a --from=", "add a --to b", "add a --encoding latin1", "add a --for go --for java"})
    EXPECT_FALSE(parse_app_arguments(command_words(text))) << text;
}

TEST(AppRules, ChangesTheEditionOnlyOfAnEmptyDatabaseThatNoUserNames) {
  AppState state{.database = Contents(), .access = users_of(R"({"name":"a","perms":["query@sh*","all@shop-2"]})")};
  EXPECT_TRUE(plan_app("shop", state)->sets_edition);
  state.access = users_of(R"({"name":"ana","perms":["read@shop:orders"]})");
  EXPECT_NE(refusal_of(state).find("has the user ana"), std::string::npos);
  state.database.reset();
  EXPECT_NE(refusal_of(state).find("permissions for a database shop: ana"), std::string::npos);
  EXPECT_NE(refusal_of({.database = Contents{.tables = {"t"}}}).find("has data"), std::string::npos);
}

TEST(AppRules, LoadsOnlyIntoAnEmptyDatabase) {
  const auto with_file = [](AppState state) {
    state.file = Contents{.tables = {"a", "b"}};
    return state;
  };
  EXPECT_TRUE(plan_app("shop", with_file(shop_with({})))->loads);
  EXPECT_FALSE(plan_app("shop", with_file(shop_with({"a", "b"})))->loads);
}

TEST(AppRules, OnlyEmptyDataOrAnImportWithTextTimesSuitsJavasOption) {
  EXPECT_EQ(plan_app("shop", {})->origin, Origin::Empty);
  EXPECT_EQ(plan_app("shop", shop_with({"t"}))->origin, Origin::Unknown);
  EXPECT_EQ(plan_app("shop", shop_with({"t"}, 0x5251506a))->origin, Origin::PostgreSql);
  EXPECT_EQ(plan_app("shop", shop_with({"t"}, 0x52515074))->origin, Origin::PostgreSqlForJava);
  EXPECT_EQ(plan_app("shop", {.file = Contents{{"t"}, -1}})->origin, Origin::SqliteFile);
}

TEST(AppRules, GrantsAgainOnlyForANewDatabaseAndASavedSecret) {
  const Json left = users_of(R"({"name":"shop","database":"shop","perms":[],"tokens":[)" + std::string(kToken) + "]}");
  EXPECT_TRUE(plan_app("shop", {.access = left, .secret = "abc"})->grants);
  for (const AppState& state :
       {AppState{.access = left, .secret = "revoked", .secret_file = "p/shop"},
        AppState{.database = Contents(), .edition = 2, .access = left, .secret = "abc", .secret_file = "p/shop"}})
    EXPECT_NE(refusal_of(state).find("execute@shop; for a new one, run .user drop shop and delete the file p/shop"),
              std::string::npos);
}

TEST(AppRules, NamesAllObstaclesAtOnce) {
  const std::string refusal = refusal_of(
      {.access = users_of(R"({"name":"a","perms":["all@shop"]},{"name":"b","perms":["query@shop"]})"),
       .secret = "abc",
       .secret_file = "p/shop"});
  EXPECT_NE(refusal.find("delete the file p/shop"), std::string::npos);
  EXPECT_NE(refusal.find("shop: a, b"), std::string::npos);
}

TEST(AppRules, NamesAnImportForAnotherStack) {
  const Contents data{{"t"}, 0x52515044};
  EXPECT_TRUE(origin_notes(Origin::PostgreSql, data, connect::Stack::Django).empty());
  EXPECT_NE(joined(origin_notes(Origin::PostgreSql, data, connect::Stack::Go)).find("with --for django"),
            std::string::npos);
  EXPECT_EQ(origin_notes(Origin::PostgreSql, {{"t"}, 0x52515064}, connect::Stack::Django).size(), 1U);
}

TEST(EditionRules, ListsTheMostDangerousFindingsFirstAndCountsTheRest) {
  const auto rows = Json::parse(R"([["reusable_ids","a","x"],["foreign_key","b","y"],["foreign_key","c","z"]])");
  const std::vector<std::string> paragraphs = edition_findings(*rows, 1);
  ASSERT_EQ(paragraphs.size(), 2U);
  EXPECT_TRUE(paragraphs[0].ends_with("\n  b: y\n  and 1 more; see PRAGMA edition_check"));
  EXPECT_TRUE(paragraphs[1].ends_with("\n  a"));
}

}  // namespace
}  // namespace rq::shell
