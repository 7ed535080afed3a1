#include "sql/parser.h"

#include <gtest/gtest.h>
#include <sqlite3.h>

namespace rq::sql {
namespace {

TEST(Parser, KnowsSyntaxErrorsFromNamesThatAreMissing) {
  EXPECT_EQ(syntax_error("SELECT a FROM missing; INSERT INTO missing VALUES(1)"), std::nullopt);
  EXPECT_EQ(syntax_error(""), std::nullopt);
  EXPECT_EQ(syntax_error("SELECT 1; SELEC 2"), "near \"SELEC\": syntax error");
  EXPECT_EQ(syntax_error("SELECT (1"), "incomplete input");
  EXPECT_EQ(syntax_error("SELECT 'open"), "unrecognized token: \"'open\"");
}

TEST(Parser, WantsMoreOfWhatIsNotWhole) {
  for (const char* text : {"SELECT", "SELECT *", "CREATE TABLE t(", "PRAGMA user_version; SELECT (1"})
    EXPECT_TRUE(wants_more(text)) << text;
  for (const char* text : {"", "SELECT 1", "SELECT a FROM missing", "SELEC 1", "PRAGMA user_version"})
    EXPECT_FALSE(wants_more(text)) << text;
}

TEST(Parser, RunsNoPragma) {
  EXPECT_EQ(syntax_error("PRAGMA temp_store_directory='/'"), std::nullopt);
  EXPECT_FALSE(wants_more("PRAGMA temp_store_directory='/'"));
  EXPECT_EQ(sqlite3_temp_directory, nullptr);
}

}  // namespace
}  // namespace rq::sql
