// What statements may name, and how long they may take to compile: the same on all nodes.
#include <gtest/gtest.h>

#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using test::execute;
using test::mixed;

class CompileTest : public ::testing::Test, protected test::Rig {
 protected:
  void SetUp() override { open(); }
  std::string value(const std::string& expression) {
    const std::string answer = run(mixed({"SELECT quote(" + expression + ") AS v"}));
    const std::size_t at = answer.find("[[\"");
    return at == std::string::npos ? answer : answer.substr(at + 3, answer.find("\"]]") - at - 3);
  }
};

// The C libraries of two machines differ in the last digits of some of these.
TEST_F(CompileTest, MathematicalFunctionsAreEqualToTheLastBit) {
  const std::pair<const char*, const char*> cases[] = {
      {"acos(0.4946)", "1.0534217907200167"},   {"acosh(2.8188)", "1.6963963991666335"},
      {"asin(0.6395)", "0.6938477178252715"},   {"asinh(2.5852)", "1.678417040489903"},
      {"atan(3.9625)", "1.3235921480544728"},   {"atanh(0.0390)", "0.03901979106446745"},
      {"cos(12.9517)", "0.926674678612044"},    {"cosh(0.5144)", "1.135246911218884"},
      {"exp(18.2165)", "81531499.46144322"},    {"ln(11.0718)", "2.40440133512835"},
      {"log10(1.3235)", "0.12172394563736699"}, {"log2(11.7887)", "3.5593327286452396"},
      {"sin(12.7589)", "0.1913421555998794"},   {"sinh(9.4492)", "6349.001359115599"},
      {"tan(18.4064)", "-0.474641658773831"},   {"tanh(0.6715)", "0.585965714908436"},
      {"pow(5.31,9.64)", "9770373.88383459"},   {"atan2(2.44,0.55)", "1.349091830834512"},
  };
  for (const auto& [expression, wanted] : cases) {
    EXPECT_EQ(run(mixed({std::string("SELECT ") + expression + " AS v"})),
              R"({"columns":["v"],"types":["real"],"values":[[)" + std::string(wanted) + "]]}")
        << expression;
  }
  run(execute({"CREATE VIRTUAL TABLE f USING fts5(x)", "INSERT INTO f VALUES('a b'),('a'),('b c d'),('c'),('d e')"}));
  EXPECT_EQ(rows("SELECT printf('%!.17g',bm25(f)) FROM f('a') ORDER BY rank"),
            "-0.41124384475926024\n-0.32184300894202972\n");
}

TEST_F(CompileTest, MathematicalFunctionsTakeWhatSqlitesTake) {
  const std::pair<const char*, const char*> cases[] = {
      {"ceil(3)", "3"},
      {"floor(9223372036854775807)", "9223372036854775807"},
      {"trunc(-1.5)", "-1.0"},
      {"ceiling('2.5')", "3.0"},
      {"ceil(-0.5)+0.0", "0.0"},
      {"sqrt(-1)", "NULL"},
      {"sqrt(NULL)", "NULL"},
      {"sqrt('x')", "NULL"},
      {"sqrt('4')", "2.0"},
      {"ln(0)", "NULL"},
      {"log(100)", "2.0"},
      {"log(2,8)", "3.0"},
      {"log2(8)", "3.0"},
      {"log10(-1)", "NULL"},
      {"mod(7,0)", "NULL"},
      {"mod(-7.5,2)", "-1.5"},
      {"pow(0,0)", "1.0"},
      {"power(2,-1)", "0.5"},
      {"exp(1000)", "9.0e+999"},
      {"acos(2)", "NULL"},
      {"pi()", "3.1415926535897931"},
      {"degrees(pi())", "180.0"},
      {"typeof(ceil(2.0))", "'real'"},
      {"sqrt(x'41')", "NULL"},
  };
  for (const auto& [expression, wanted] : cases) EXPECT_EQ(value(expression), wanted) << expression;
  EXPECT_EQ(run(mixed({"SELECT sqrt(1,2)"})), "{\"error\":\"wrong number of arguments to function sqrt()\"}");
}

TEST_F(CompileTest, MathematicalFunctionsFitIndexesAndGeneratedColumns) {
  run(execute({"CREATE TABLE m(x, root AS (sqrt(x)) STORED, CHECK(exp(x)<1e300))",
               "CREATE INDEX mi ON m(ln(x)) WHERE floor(x)>0", "INSERT INTO m(x) VALUES(4),(9),(0.5)"}));
  EXPECT_EQ(rows("SELECT x,root FROM m WHERE ln(x)=ln(9) AND floor(x)>0"), "9,3.0\n");
  EXPECT_EQ(rows("PRAGMA integrity_check"), "ok\n");
  EXPECT_EQ(run(execute({"DELETE FROM m WHERE x=9"})), R"({"last_insert_id":3,"rows_affected":1})");
}

TEST_F(CompileTest, EntriesOfTheFirstRulesKnowNone) {
  close();
  Rig old;
  old.options().apply_rules = 1;
  old.open();
  EXPECT_EQ(
      old.run(execute({"CREATE TABLE m(x)", "INSERT INTO m VALUES(sqrt(4))", "CREATE INDEX mi ON m(ln(x))",
                       "INSERT INTO m SELECT 1 ORDER BY pi()"})),
      R"({},{"error":"no such function: sqrt"},{"error":"no such function: ln"},{"error":"no such function: pi"})");
  open();  // the thread's next entry goes by its own rules
  EXPECT_EQ(value("sqrt(4)"), "2.0");
}

// A node that has just started finds out the columns of views while it compiles the statement; others did so before.
TEST_F(CompileTest, TheLimitIsTheSameOnColdAndWarmNodes) {
  run(execute(
      {"CREATE TABLE t(a INTEGER PRIMARY KEY)", "INSERT INTO t VALUES(1)", "CREATE VIEW v0 AS SELECT * FROM t"}));
  for (int i = 1; i < 20; ++i) {
    const std::string before = "v" + std::to_string(i - 1);
    run(execute(
        {"CREATE VIEW v" + std::to_string(i) + " AS SELECT * FROM " + before + " UNION ALL SELECT * FROM " + before}));
  }
  // Between half of the limit and the limit: with the columns it would be beyond.
  int refused = 1;
  while (run(mixed({"SELECT count(*) AS n FROM v" + std::to_string(refused)})).find("error") == std::string::npos)
    ++refused;
  const std::string most = "SELECT count(*) AS n FROM v" + std::to_string(refused - 1);
  const std::string warm = run(mixed({most}));
  EXPECT_NE(warm.find("\"values\""), std::string::npos) << warm;
  reopen();
  EXPECT_EQ(run(mixed({most})), warm);
  reopen();
  EXPECT_NE(run(mixed({"SELECT count(*) AS n FROM v" + std::to_string(refused)})).find("too complex"),
            std::string::npos);
}

std::string joined(int count, const std::string& between, const auto& part) {
  std::string out;
  for (int i = 0; i < count; ++i) out += (i == 0 ? "" : between) + part(std::to_string(i));
  return out;
}
// A tree of brackets, so that no limit on the depth of expressions is met.
std::string tree(int from, int to, const std::string& op, const auto& part) {
  if (to - from == 1) return part(std::to_string(from));
  const int middle = (from + to) / 2;
  return "(" + tree(from, middle, op, part) + op + tree(middle, to, op, part) + ")";
}

TEST_F(CompileTest, StatementsThatWouldCompileForMinutesAreRefused) {
  run(execute({"CREATE TABLE t(a INTEGER PRIMARY KEY, b, c)", "INSERT INTO t VALUES(1,2,3)",
               "CREATE VIEW v0 AS SELECT * FROM t"}));
  for (int i = 1; i < 40; ++i) {
    const std::string before = "v" + std::to_string(i - 1);
    run(execute(
        {"CREATE VIEW v" + std::to_string(i) + " AS SELECT * FROM " + before + " UNION ALL SELECT * FROM " + before}));
  }
  const auto query = [](const std::string& i) { return "c" + i + " AS (SELECT " + i + ")"; };
  const std::string complex = R"({"error":"statement too complex: it would take too long to compile"})";
  EXPECT_EQ(run(execute({"WITH " + joined(50'000, ",", query) + " INSERT INTO t SELECT 2,3,4"})),
            R"({"error":"too many common table expressions: max 5000"})");
  EXPECT_EQ(run(execute({"INSERT INTO t SELECT a+5,b,c FROM v39"})), complex);
  EXPECT_EQ(run(mixed({"SELECT * FROM t,t u WHERE " +
                       tree(0, 20'000, " AND ", [](const std::string& i) { return "t.a=u.b+" + i; })})),
            complex);
  EXPECT_EQ(run(mixed({"SELECT " +
                       tree(0, 5'000, "+", [](const std::string& i) { return "sum(a) OVER (ORDER BY b+" + i + ")"; }) +
                       " FROM t"})),
            complex);
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "1\n");
  // What programs write.
  EXPECT_EQ(run(execute({"WITH " + joined(1'000, ",", query) + " INSERT INTO t SELECT 2,3,4"})),
            R"({"last_insert_id":2,"rows_affected":1})");
  const auto looked_up = [](const std::string& i) {
    return "(3+" + i + ",(SELECT max(b) FROM t WHERE a=" + i + "),'x" + i + "')";
  };
  EXPECT_EQ(run(execute({"INSERT INTO t VALUES" + joined(3'000, ",", looked_up)})),
            R"({"last_insert_id":3002,"rows_affected":3000})");
  const auto either = [](const std::string& i) { return "(a=" + i + " AND c<>'" + i + "')"; };
  EXPECT_NE(run(mixed({"SELECT a FROM t WHERE " + tree(0, 5'000, " OR ", either)})).find("\"values\""),
            std::string::npos);
  const auto when = [](const std::string& i) { return "WHEN " + i + " THEN 'y" + i + "'"; };
  EXPECT_NE(run(mixed({"SELECT CASE a " + joined(20'000, " ", when) + " END AS y FROM t WHERE a=2999"})).find("y2999"),
            std::string::npos);
}

bool too_large(const std::string& response) { return response.find("too much memory to compile") != std::string::npos; }

// `pattern` nested in itself at its `@`.
std::string nested(int depth, const std::string& pattern, std::string inner) {
  for (int i = 0; i < depth; ++i) inner = std::string(pattern).replace(pattern.find('@'), 1, inner);
  return inner;
}

// Each query uses the one before it twice, so inlining them copies `first` 2^steps times.
std::string doubling(int steps, const std::string& first = "a", const std::string& hint = "") {
  const auto step = [&](const std::string& i) {
    return "c" + std::to_string(std::stoi(i) + 1) + "(a) AS " + hint + "(SELECT a+a FROM c" + i + ")";
  };
  return "WITH c0(a) AS (SELECT " + first + " FROM t)," + joined(steps, ",", step) + " SELECT a FROM c" +
         std::to_string(steps);
}

std::string literal(std::size_t bytes) { return "'" + std::string(bytes, 'x') + "'"; }

// A long literal makes each copy large, so that the limit is reached quickly.
TEST_F(CompileTest, WhateverDoublesAnExpressionIsRefused) {
  const std::string leaf = "a||" + literal(4000);
  const std::string aliases = nested(24, "(SELECT @ AS x FROM t WHERE x>0 ORDER BY x)", leaf);
  const auto generated = [](const std::string& i) {
    return "c" + std::to_string(std::stoi(i) + 1) + " AS (c" + i + "+c" + i + ")";
  };
  run(execute({"CREATE TABLE t(a)", "CREATE TABLE u(a)", "CREATE VIEW v AS " + doubling(24, leaf),
               "CREATE TRIGGER r AFTER INSERT ON u BEGIN SELECT * FROM v; END", "CREATE VIEW w AS SELECT " + aliases}));
  const std::string refused[] = {
      "INSERT INTO t " + doubling(24),
      "INSERT INTO t SELECT * FROM v",
      "INSERT INTO u VALUES(1)",
      "CREATE TABLE n AS SELECT * FROM " + nested(24, "(SELECT a+a AS a FROM @)", "(SELECT " + leaf + " AS a FROM t)"),
      "UPDATE t SET a=" + aliases,
      "UPDATE t SET a=" + nested(24, "(SELECT sum(a) OVER (PARTITION BY @) FROM t)", leaf),
      "DELETE FROM t WHERE " + nested(24, "(SELECT DISTINCT @ FROM t ORDER BY 1)", leaf),
      "CREATE TABLE g(a, c0 AS (" + leaf + ")," + joined(24, ",", generated) + ")",
      "ALTER TABLE t RENAME COLUMN a TO b",  // resolves the view `w` while it runs
  };
  for (const std::string& statement : refused) {
    const std::string response = run(execute({"INSERT INTO t VALUES(1)", statement, "INSERT INTO t VALUES(2)"}));
    EXPECT_TRUE(too_large(response)) << statement.substr(0, 60) << ": " << response.substr(0, 200);
  }
  EXPECT_EQ(rows("SELECT count(*) FROM t"), std::to_string(2 * std::size(refused)) + "\n");
  EXPECT_EQ(rows("SELECT group_concat(name) FROM sqlite_schema"), "t,u,v,r,w\n");
  // What the message recommends.
  EXPECT_EQ(value("(" + doubling(24, "a", "MATERIALIZED") + ")"), "16777216");
}

TEST_F(CompileTest, MemoryInProportionToTheTextIsAllowed) {
  run(execute({"CREATE TABLE t(a)", "INSERT INTO t VALUES(1)"}));
  EXPECT_EQ(value("(" + doubling(2, "length(" + literal(20'000'000) + ")") + ")"), "80000000");
}

TEST_F(CompileTest, EarlierRulesHaveNoMemoryLimit) {
  close();
  Rig old;
  old.options().apply_rules = 5;
  old.open();
  const pb::Request request = execute({"CREATE TABLE t(a)", "INSERT INTO t " + doubling(11, "a||" + literal(80'000))});
  EXPECT_EQ(old.run(request).find("error"), std::string::npos);
  open();
  EXPECT_TRUE(too_large(run(request)));
}

// A restarted node compiles more than the others: the schema, the columns of views, the actions of foreign keys, the
// statements of virtual tables. Finds the exact limit on a warm node, and expects the same of a cold one.
TEST_F(CompileTest, TheMemoryLimitIsTheSameOnColdAndWarmNodes) {
  run(execute({"PRAGMA foreign_keys=ON"}));
  run(execute({"CREATE TABLE t(a PRIMARY KEY)", "CREATE TABLE child(a REFERENCES t ON DELETE CASCADE)",
               "CREATE VIEW v AS SELECT * FROM t", "CREATE VIRTUAL TABLE f USING fts5(x)", "ANALYZE"}));
  const auto refused = [&](std::size_t bytes) {
    const std::string response = run(execute({"DELETE FROM t WHERE a IN (" + doubling(6, "a||" + literal(bytes)) +
                                              ") AND a IN (SELECT a FROM v, f('x'), json_each('[]'))"}));
    EXPECT_EQ(response.find("error") != std::string::npos, too_large(response)) << response;
    return too_large(response);
  };
  std::size_t fits = 1, too_long = 1u << 22;
  ASSERT_FALSE(refused(fits));
  ASSERT_TRUE(refused(too_long));
  while (too_long - fits > 1) {
    const std::size_t middle = (fits + too_long) / 2;
    (refused(middle) ? too_long : fits) = middle;
  }
  reopen();
  EXPECT_FALSE(refused(fits));
  reopen();
  EXPECT_TRUE(refused(too_long));
}

}  // namespace
}  // namespace rq::executor
