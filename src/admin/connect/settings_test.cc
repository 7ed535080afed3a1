// tests/frameworks/printed_settings_test.py runs the texts. These tests cover the choices and the quoting.
#include "connect/settings.h"

#include <gtest/gtest.h>

#include <string>

namespace rq::connect {
namespace {

Application shop(Origin origin, int edition = 2) {
  return {.hosts = {"db1:4001", "db2:4001"},
          .uses_tls = true,
          .ca_path = "ca.pem",
          .database = "shop",
          .user = "shop",
          .secret = "s3",
          .edition = edition,
          .origin = origin};
}

// The names of the stacks whose text has one of the two spellings of the option.
std::string stacks_with(const Application& application, const std::string& name, const std::string& value) {
  const std::string in_url = "&" + name + "=" + value;
  const std::string in_python = '"' + name + "\": \"" + value;
  std::string names;
  for (const std::string_view stack : kStackNames) {
    const std::string text = settings_text(*parse_stack(stack), application);
    if (text.find(in_url) != std::string::npos || text.find(in_python) != std::string::npos)
      names.append(names.empty() ? "" : " ").append(stack);
  }
  return names;
}

void expect_part(Stack stack, const Application& application, const std::string& part) {
  const std::string text = settings_text(stack, application);
  EXPECT_NE(text.find(part), std::string::npos) << part << " is not in\n" << text;
}

TEST(PrintedSettings, AcceptsUsualNamesAndListsTheStacksOtherwise) {
  EXPECT_EQ(*parse_stack("Django"), Stack::Django);
  EXPECT_EQ(*parse_stack("spring-boot"), Stack::Spring);
  EXPECT_EQ(*parse_stack("Node.js"), Stack::TypeScript);
  EXPECT_EQ(*parse_stack("JDBC"), Stack::Java);
  EXPECT_FALSE(parse_stack(""));
  EXPECT_NE(parse_stack("rails").error().text().find("django, sqlalchemy, python"), std::string::npos);
}

TEST(PrintedSettings, TheModeDependsOnTheEditionAndRowLocks) {
  const std::string all_but_libsql = "django sqlalchemy python prisma gorm go spring java";
  EXPECT_EQ(stacks_with(shop(Origin::Empty), "transaction_mode", ""), "python go java");
  EXPECT_EQ(stacks_with(shop(Origin::Empty), "transaction_mode", "immediate"), "python go java");
  Application one_writer = shop(Origin::Unknown);
  one_writer.has_row_locks = false;
  EXPECT_EQ(stacks_with(one_writer, "transaction_mode", "immediate"), all_but_libsql);
  EXPECT_EQ(stacks_with(shop(Origin::Unknown, 1), "transaction_mode", "read_committed"), all_but_libsql);
  EXPECT_EQ(stacks_with(shop(Origin::Unknown, 1), "edition", ""), "");
}

TEST(PrintedSettings, JavaGetsItsEncodingOnlyForDataThatHasIt) {
  const auto stacks = [](Origin origin) { return stacks_with(shop(origin), "compatibility", "postgresql"); };
  EXPECT_EQ(stacks(Origin::Empty), "spring java");
  EXPECT_EQ(stacks(Origin::SqliteFile), "");
  EXPECT_EQ(stacks(Origin::PostgreSql), "django sqlalchemy");
  EXPECT_EQ(stacks(Origin::PostgreSqlForJava), "django sqlalchemy spring java");
  EXPECT_EQ(stacks(Origin::Unknown), "");
  expect_part(Stack::Spring, shop(Origin::Unknown), "\n# " + std::string(kJavaWarning) + "\nspring.datasource.url=");
  expect_part(Stack::Java, shop(Origin::Unknown), " // " + std::string(kJavaWarning) + "\n        pool.setJdbcUrl(");
}

TEST(PrintedSettings, ValuesStayText) {
  Application application = shop(Origin::Empty);
  application.user = "<URL>";
  application.ca_path = "a \"b\"\\${c}+\n.pem";
  expect_part(Stack::Django, application, R"(\"b\"\\${c}+\n.pem", "edition": 2})");
  expect_part(Stack::Spring, application,
              "=jdbc:rqlites://%3CURL%3E:s3@db1,db2/shop?ca=a%20%22b%22%5C%24%7Bc%7D%2B%0A.pem&edition=2&");
}

TEST(PrintedSettings, DrizzleKitGetsNoListWithPorts) {
  Application application = shop(Origin::Empty);
  expect_part(Stack::Drizzle, application, "dbCredentials: { url: \"rqlites://shop:s3@db1,db2/shop?");
  application.hosts = {"[::1]:4001", "db2:14001"};
  expect_part(Stack::Drizzle, application, "createClient({ url: \"rqlites://shop:s3@[::1],db2:14001/shop?");
  expect_part(Stack::Drizzle, application, "dbCredentials: { url: \"rqlites://shop:s3@[::1]/shop?");
}

TEST(PrintedSettings, OmitsWhatTheClusterLacks) {
  Application application{.hosts = {"localhost:4001"}, .ca_path = "ca.pem", .database = "main"};
  expect_part(Stack::TypeScript, application, "\"rqlite://localhost/main?edition=2\"");
  expect_part(Stack::SqlAlchemy, application, "\"sqlite+rqlitepp:///main?host=localhost&edition=2\"");
  application.user = "app";
  expect_part(Stack::Go, application, "rqlite://app:SECRET@localhost/");
  expect_part(Stack::Go, application, "\n// Replace SECRET");
}

}  // namespace
}  // namespace rq::connect
