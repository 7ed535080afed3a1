#include "sql/without_values.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <random>
#include <utility>
#include <vector>

#include "sql/test_connection.h"

namespace rq::sql {
namespace {

TEST(WithoutValues, HidesEveryLiteral) {
  const std::pair<const char*, const char*> cases[] = {
      {"SELECT 'it''s', 12, 1.5e-3, .5, 0xAF, x'00ff', \"name\" FROM t1", "SELECT ?, ?, ?, ?, ?, ?, ? FROM t1"},
      {"select a.b2 from [my 1 table] where `c 3`=?1 and d=:d5 and e=@e and f=$f",
       "select a.b2 from [my 1 table] where `c 3`=?1 and d=:d5 and e=@e and f=$f"},
      {"SELECT 1 -- password 'x'\n+2 /* 5 */ ;", "SELECT ? +? ;"},
      {"  INSERT\tINTO t\n VALUES(-1,'a','b')  ", "INSERT INTO t VALUES(-?,?,?)"},
      {"SELECT 'unterminated", "SELECT ?"},
      {"SELECT X'", "SELECT ?"},
      {"SELECT \xc3\xbc"
       "1",
       "SELECT \xc3\xbc"
       "1"},
      {"SELECT datetime('now','localtime') FROM [a\nb]", "SELECT datetime(?,?) FROM [a b]"},
      {"", ""},
  };
  for (const auto& [sql, masked] : cases) EXPECT_EQ(without_values(sql, 1000), masked);
  EXPECT_EQ(without_values(std::string(5000, 'a'), 1000).size(), 1003u);
}

TEST(WithoutValues, CutsWhereTheLimitIs) {
  EXPECT_EQ(without_values("SELECT a", 8), "SELECT a");
  EXPECT_EQ(without_values("SELECT a ; ", 8), "SELECT a...");
  EXPECT_EQ(without_values("SELECT a   ", 8), "SELECT a");
  EXPECT_EQ(without_values("SELECT a /* b */  -- c", 8), "SELECT a");
  EXPECT_EQ(without_values("SELECT 'a long one'", 7), "SELECT ...");
}

TEST(WithoutValues, KeepsQuotedNamesWhereNoValueCanStand) {
  const std::pair<const char*, const char*> cases[] = {
      {R"(SELECT "t"."a", "b" AS "c" FROM "t" JOIN "u")", R"(SELECT "t"."a", ? AS "c" FROM "t" JOIN "u")"},
      {R"(INSERT INTO "t"("a","b") VALUES("x","y"))", R"(INSERT INTO "t"("a","b") VALUES(?,?))"},
      {R"(INSERT INTO t("x","y"))", "INSERT INTO t(?,?)"},
      {R"(INSERT INTO VALUES("x") SELECT)", "INSERT INTO VALUES(?) SELECT"},
      {R"(CREATE TABLE IF NOT EXISTS "t"("a" DEFAULT "x", "b"))",
       R"(CREATE TABLE IF NOT EXISTS "t"("a" DEFAULT ?, "b"))"},
      {R"(SELECT 1 IS DISTINCT FROM "x")", "SELECT ? IS DISTINCT FROM ?"},
      {"SELECT ARRAY['x'], [\"y\"], `z", "SELECT ARRAY?, ?, ?"},
  };
  for (const auto& [sql, masked] : cases) EXPECT_EQ(without_values(sql, 1000), masked);
}

// `%` stands for a value, `<name>` for a quoted name.
const std::vector<std::string> kQueries = {
    "SELECT <id>, <total> FROM <orders> WHERE <note> = % AND <total> IN ( % , % ) ORDER BY <id> LIMIT 5",
    "SELECT <o> . <id> , count ( * ) AS <n> FROM <orders> AS <o> GROUP BY <note> HAVING <n> > % ORDER BY <n>",
    "SELECT <Total> FROM <orders> JOIN <order \"\"items\"\"> USING ( <id> ) WHERE <back`tick> IS NOT DISTINCT FROM %",
    "INSERT INTO <orders> ( <id> , <note> ) VALUES ( % , % ) , ( % , % ) RETURNING <id> , %",
    "INSERT INTO <orders> VALUES ( % , % , % ) ON CONFLICT ( <id> ) DO UPDATE SET <note> = % , <total> = <total> + %",
    "UPDATE <orders> SET <note> = % , <total> = coalesce ( <total> , % ) WHERE <id> BETWEEN % AND %",
    "DELETE FROM <orders> WHERE <note> LIKE % OR CASE <total> WHEN % THEN % ELSE % END",
    "WITH <c> ( <x> ) AS ( SELECT % ) SELECT <x> , % FROM <c> UNION SELECT <id> , % FROM <recent>",
    "SELECT sum ( <total> ) FILTER ( WHERE <note> != % ) OVER ( PARTITION BY <note> ) FROM <orders>",
    // SQLite does not resolve these values.
    "WITH <unused> AS ( SELECT % ) SELECT <id> FROM <orders> WHERE 0 AND % OR % IN ( )",
    "SELECT <id> FROM <orders> WHERE EXISTS ( SELECT 1 ORDER BY % ) WINDOW w AS ( ORDER BY % )",
};
const std::vector<std::string> kOthers = {
    "CREATE TABLE <t> ( <a> DEFAULT % , <b> CHECK ( b != % ) , <c> AS ( % ) )",
    "ALTER TABLE <orders> ADD COLUMN <d> DEFAULT %",
    "CREATE INDEX <i> ON <orders> ( % ) WHERE note = %",
    "CREATE VIEW <v> AS SELECT % FROM <orders>",
    "CREATE TRIGGER <g> AFTER INSERT ON orders BEGIN SELECT RAISE ( ABORT , % ) ; UPDATE <orders> SET <note> = % ; END",
    "CREATE VIRTUAL TABLE <f> USING fts5 ( a , password AS % , % . x )",
    "PRAGMA key = %",
    "PRAGMA rekey ( % )",
    "ATTACH % AS % KEY %",
    "EXPLAIN VACUUM INTO %",
    "SELECT % FROM <missing> WHERE a = %",
    "SELEKT % , %",
};

class QuotedNames : public ::testing::Test {
 protected:
  // One table has a column that is called like the secret, and a view has a string in double quotes.
  void SetUp() override {
    ASSERT_EQ(db_.rows(R"(CREATE TABLE orders(id PRIMARY KEY, total, note); CREATE TABLE vault(secret);
                          CREATE TABLE "order ""items"""(id, "back`tick");
                          CREATE VIEW recent AS SELECT id FROM orders WHERE note = "new")"),
              "");
  }
  std::string shown(std::string_view sql, SteadyTime deadline = SteadyTime::max()) {
    return without_values(sql, 10'000, *db_, clock_, deadline);
  }
  template <class Value>
  static std::string filled(std::string_view pattern, const Value& value) {
    std::string out;
    for (std::size_t i = 0; i < pattern.size(); ++i) {
      const bool quote = pattern[i] == '<' || (pattern[i] == '>' && pattern[i - 1] != ' ');
      out += pattern[i] == '%' ? std::string(value()) : std::string(1, quote ? '"' : pattern[i]);
    }
    return out;
  }
  static bool leaks(const std::string& text) {
    return text.find("secret") != text.npos || text.find("77") != text.npos;
  }

  const SystemClock clock_;
  const test::Database db_;
};

// RQ_ROUNDS makes the search longer.
TEST_F(QuotedNames, EveryNameIsShownAndNoPlantedValue) {
  const std::vector<std::string> values = {"\"secret\"",
                                           "\"secret\"",
                                           "\"a \"\"secret\"\". (\"",
                                           "\"it's; a `secret`\"",
                                           "\"secret\n--\"",
                                           "'secret'",
                                           "'\"secret''.'",
                                           "/* \"secret\". */ 77",
                                           "77.5e+77",
                                           "x'7777'",
                                           "\"" + std::string(5000, '7') + "\""};
  const char* const rounds = std::getenv("RQ_ROUNDS");
  for (int seed = 0; seed < (rounds == nullptr ? 2000 : std::atoi(rounds)); ++seed) {
    std::mt19937 random(static_cast<unsigned>(seed));
    const auto pick = [&](const std::vector<std::string>& list) { return list[random() % list.size()]; };
    std::string pattern = pick(random() % 3 == 0 ? kOthers : kQueries);
    if (random() % 4 == 0) pattern += " ; " + pick(kQueries);
    const std::string sql = filled(pattern, [&] { return pick(values); });
    const Shape shape = shape_of(sql, 10'000);
    const std::string expected = filled(pattern, [] { return "?"; });
    const auto without_numbers = [](const std::string& text) { return shape_of(text, 10'000).text; };
    ASSERT_EQ(without_numbers(shown(sql)), without_numbers(expected)) << "seed " << seed << ": " << sql;
    ASSERT_EQ(shape.undecided ? shown(shape.text) : shape.text, shown(sql)) << "seed " << seed;
    const std::string cut = sql.substr(0, random() % sql.size());
    for (const std::string& text : {shown(sql), shown(sql, {}), without_values(sql, random() % 200), shown(cut)})
      ASSERT_FALSE(leaks(text)) << "seed " << seed << ": " << text;
  }
}

// The token takes the place of each other one in turn, or is put before it. SQLite's bytecode says what it is then.
TEST_F(QuotedNames, WhatSqliteLoadsAsAStringIsHiddenWhereverItStands) {
  int strings = 0;
  for (const std::string& pattern : kQueries) {
    const std::string sql = filled(pattern, [] { return "1"; }) + " ";
    for (std::size_t at = sql.find(' '); at + 1 < sql.size(); at = sql.find(' ', at + 1)) {
      for (const std::size_t rest : {at, sql.find(' ', at + 1)}) {
        const std::string changed = sql.substr(0, at) + " \"secret\"" + sql.substr(rest);
        const std::string program = db_.rows("EXPLAIN " + changed);
        const std::size_t found = program.find("'secret'");
        if (program.starts_with("error") || found == program.npos) continue;
        ++strings;
        EXPECT_FALSE(leaks(shown(changed))) << changed;
      }
    }
  }
  EXPECT_GT(strings, 40);
}

TEST_F(QuotedNames, AStatementThatIsCostlyToCompileIsNotJudged) {
  std::string sql = "WITH c0(x) AS (SELECT total FROM orders)";
  for (int i = 1; i <= 16; ++i)
    sql += ", c" + std::to_string(i) + "(x) AS (SELECT x + x FROM c" + std::to_string(i - 1) + ")";
  EXPECT_TRUE(shown(sql + R"( SELECT "x" FROM c2)").ends_with(R"(SELECT "x" FROM c2)"));
  EXPECT_TRUE(shown(sql + R"( SELECT "x" FROM c16)").ends_with("SELECT ? FROM c16"));
  EXPECT_EQ(db_.rows(sql + R"( SELECT "x" FROM c16)"), "");
}

TEST_F(QuotedNames, AnyBytesGiveOneLineWithinTheLimit) {
  const std::string bytes = std::string("\"\"\"'`[]();.,x1e-/*\n \xc3\xbc?$") + '\0';
  std::mt19937 random(1);
  for (int round = 0; round < 20'000; ++round) {
    std::string sql = round % 2 == 0 ? "SELECT " : "";
    for (auto length = random() % 24; length > 0; --length) sql += bytes[random() % bytes.size()];
    const std::string text = without_values(sql, 12, *db_, clock_, SteadyTime::max());
    ASSERT_LE(text.size(), 15u) << sql;
    ASSERT_EQ(text.find('\n'), text.npos) << sql;
  }
}

}  // namespace
}  // namespace rq::sql
