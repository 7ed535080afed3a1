// tests/cluster/dialect_functions_test.py compares the results with PostgreSQL's. These are the limits and the errors.
#include <gtest/gtest.h>

#include <string>

#include "sql/test_connection.h"

namespace rq::sql {
namespace {

TEST(DialectFunctions, NullGivesNull) {
  EXPECT_EQ(test::Database().rows("SELECT unicode_lower(NULL), unixepoch_us(NULL), datetime_us(NULL)"),
            "NULL,NULL,NULL");
}

TEST(DialectFunctions, CaseKeepsBytesThatAreNotUtf8) {
  EXPECT_EQ(test::Database().rows("SELECT hex(unicode_lower(CAST(x'41C34100C384FFC181EDA080E2' AS TEXT)))"),
            "'61C36100C3A4FFC181EDA080E2'");
}

TEST(DialectFunctions, WhatIsNoTimeIsAnError) {
  const test::Database db;
  for (const std::string text : {"", "now", "17", "10:20", "2023-02-29", "2024-13-01", "2024-05-01 24:00",
                                 "2024-05-01 10:20:30 CET", "2024-05-01 10:20:30."})
    EXPECT_TRUE(db.rows("SELECT unixepoch_us('" + text + "')").starts_with("error: unixepoch_us() needs")) << text;
  for (const std::string number :
       {"1.5", "'1'", "unixepoch_us('0001-01-01') - 1", "253402300800000000", "9223372036854775807"})
    EXPECT_TRUE(db.rows("SELECT datetime_us(" + number + ")").starts_with("error: datetime_us() needs")) << number;
}

TEST(DialectFunctions, AnErrorIsRaisedOnlyWhereItIsEvaluated) {
  const test::Database db;
  const std::string query = "SELECT CASE WHEN column1 THEN 7 ELSE raise_error('zero') END FROM (VALUES (1), ";
  EXPECT_EQ(db.rows(query + "(2))"), "7\n7");
  EXPECT_EQ(db.rows(query + "(0))"), "error: raised: zero");
  EXPECT_EQ(db.rows("SELECT raise_error(printf('%.999c', 'a') || '\u00e4')"),
            "error: raised: " + std::string(999, 'a'));
}

}  // namespace
}  // namespace rq::sql
