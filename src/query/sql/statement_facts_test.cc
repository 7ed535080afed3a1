#include "sql/statement_facts.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace rq::sql {
namespace {

std::vector<std::string> texts(std::string_view sql) {
  std::vector<std::string> out;
  StatementScanner scanner(sql);
  for (StatementFacts facts; scanner.next(facts);) out.emplace_back(facts.text);
  return out;
}

TEST(StatementFacts, SplitsAsSqliteDoes) {
  EXPECT_EQ(texts("SELECT 1; SELECT ';' -- ;\n; SELECT [;]").size(), 3u);
  EXPECT_EQ(texts("CREATE TRIGGER t AFTER INSERT ON x BEGIN SELECT 1; SELECT 2; END; SELECT 3").size(), 2u);
  EXPECT_EQ(texts("/* only */ -- comments").size(), 1u);
  EXPECT_EQ(texts("SELECT $a('); SELECT @b::c(;), :d; --'").size(), 2u);  // all that is one parameter
}

TEST(StatementFacts, KnowsWhenATextIsOver) {
  for (const char* over : {"", " ;; ", "; -- SELECT 1\n", "/* SELECT 1 */;", "-- x"})
    EXPECT_TRUE(is_over(over)) << over;
  for (const char* more : {"; SELECT 1", "/**/x"}) EXPECT_FALSE(is_over(more)) << more;
}

TEST(StatementFacts, SeesThroughCommentsAndLaterStatements) {
  EXPECT_EQ(examine("/* x */ BEGIN") & kTransactionControl, kTransactionControl);
  EXPECT_EQ(examine("SELECT 1; VACUUM") & kVacuum, kVacuum);
  EXPECT_EQ(examine("EXPLAIN COMMIT") & kTransactionControl, 0u);
  EXPECT_EQ(examine("INSERT INTO t VALUES('BEGIN')"), 0u);
  EXPECT_EQ(examine("\xef\xbb\xbf"
                    "BEGIN") &
                kTransactionControl,
            kTransactionControl);
  EXPECT_EQ(examine(" \vBEGIN") & kTransactionControl, kTransactionControl);
}

TEST(StatementFacts, CountsQueriesOfAWithClause) {
  const auto with = [](int count) {
    std::string sql = "WITH a AS NOT MATERIALIZED (SELECT 1)";
    for (int i = 1; i < count; ++i) sql += ", c" + std::to_string(i) + "(x) as (SELECT 1 AS b)";
    return sql + " SELECT 1";
  };
  EXPECT_EQ(examine(with(5000)) & kTooManyQueries, 0u);
  EXPECT_EQ(examine("SELECT 1; " + with(5001)) & kTooManyQueries, kTooManyQueries);
  EXPECT_EQ(examine(with(3000) + ";" + with(3000)) & kTooManyQueries, 0u);
}

TEST(StatementFacts, KnowsFunctionsThatDifferBetweenLibraries) {
  for (const char* sql : {"CREATE INDEX i ON t(ln(x))", "CREATE TABLE t(a, b AS (\"POW\" (a,2)))",
                          "CREATE INDEX i ON t(a) WHERE exp(a)>1"})
    EXPECT_TRUE(calls_mathematics(sql)) << sql;
  for (const char* sql : {"CREATE TABLE log(a)", "CREATE INDEX i ON t(log)", "CREATE INDEX i ON t(sqrt(a), 'ln(x)')"})
    EXPECT_FALSE(calls_mathematics(sql)) << sql;
}

TEST(StatementFacts, KnowsWhatEndsATransaction) {
  for (const char* sql : {"COMMIT", "x; INSERT INTO t VALUES(1); END", "rollback transaction",
                          "RELEASE savepoint \"A\"", "/**/ROLLBACK;"})
    EXPECT_TRUE(ends_transaction(sql, "a")) << sql;
  for (const char* sql : {"", "ROLLBACK TO a", "ROLLBACK TRANSACTION TO SAVEPOINT a", "RELEASE b", "EXPLAIN COMMIT",
                          "INSERT INTO t VALUES('COMMIT')", "CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END"})
    EXPECT_FALSE(ends_transaction(sql, "a")) << sql;
  EXPECT_FALSE(ends_transaction("RELEASE a", ""));
}

TEST(StatementFacts, GuardsPragmasByMeaning) {
  for (const char* sql :
       {"PRAGMA journal_mode=off", "-- c\npragma main.synchronous = 1", "SELECT 1; PRAGMA query_only(1)",
        "PRAGMA main.wal_autocheckpoint=5", "PRAGMA wal_checkpoint", "PRAGMA \"journal_mode\" = wal"})
    EXPECT_NE(examine(sql) & kPragmaDisallowed, 0u) << sql;
  for (const char* sql : {"PRAGMA journal_mode", "PRAGMA synchronous", "SELECT 'PRAGMA journal_mode=off'",
                          "EXPLAIN PRAGMA journal_mode=off"})
    EXPECT_EQ(examine(sql) & kPragmaDisallowed, 0u) << sql;
  // What only tunes a connection is taken; of a script also what would be refused alone.
  for (const char* sql : {"PRAGMA busy_timeout=10000", "PRAGMA main.cache_size(-2000)"})
    EXPECT_EQ(examine(sql), kPragmaRead) << sql;
  EXPECT_EQ(examine("PRAGMA synchronous = OFF;\nPRAGMA journal_mode = MEMORY;\nCREATE TABLE t(a)"),
            kPragmaRead | kSchema | kMany);
  EXPECT_EQ(examine("PRAGMA journal_mode=WAL;", true), kPragmaRead);
  EXPECT_NE(examine("PRAGMA journal_mode=WAL; PRAGMA wal_checkpoint", true) & kPragmaDisallowed, 0u);
  EXPECT_EQ(examine("PRAGMA foreign_keys=ON"), kPragmaSetting);
  EXPECT_EQ(examine("EXPLAIN PRAGMA foreign_keys=ON"), kExplain | kPragmaSetting);
  EXPECT_EQ(examine("PRAGMA user_version=3"), kPragmaData);
  EXPECT_EQ(examine("PRAGMA table_info(t)"), kPragmaRead);
}

TEST(StatementFacts, HowATransactionBegins) {
  EXPECT_EQ(begin_of("BEGIN"), Begin::Deferred);
  EXPECT_EQ(begin_of(" begin /* now */ Immediate transaction;"), Begin::Immediate);
  EXPECT_EQ(begin_of("BEGIN EXCLUSIVE TRANSACTION x"), Begin::Exclusive);
  EXPECT_EQ(begin_of("BEGIN TRANSACTION READONLY"), Begin::ReadOnly);
  EXPECT_EQ(begin_of("BEGIN READONLY"), Begin::ReadOnly);
  EXPECT_EQ(begin_of("BEGIN TRANSACTION readonly_not"), Begin::Deferred);
  for (const char* sql : {"BEGIN NOW", "COMMIT", "", "BEGIN IMMEDIATE DEFERRED"})
    EXPECT_EQ(begin_of(sql), std::nullopt);
}

TEST(StatementFacts, BeginConcurrentBecomesWhatSqliteUnderstands) {
  for (const char* sql :
       {"begin Concurrent", "BEGIN CONCURRENT TRANSACTION t;", "BEGIN DEFERRED TRANSACTION concurrent"})
    EXPECT_EQ(begin_of(sql), Begin::Concurrent) << sql;
  EXPECT_EQ(begin_of("BEGIN IMMEDIATE TRANSACTION concurrent"), Begin::Immediate);
  EXPECT_EQ(begin_of("BEGIN TRANSACTION \"concurrent\""), Begin::Deferred);
  EXPECT_EQ(begin_of("BEGIN CONCURENT"), std::nullopt);
  const std::string rest = "; SELECT '; BEGIN CONCURRENT'; END; BEGIN TRANSACTION concurrent; BEGIN CONCURRENT x";
  std::string script = "BEGIN /* concurrent */ concurrent; BEGIN read COMMITTED" + rest;
  erase_transaction_modes(script);
  EXPECT_EQ(script, "BEGIN /* concurrent */           ; BEGIN               " + rest);
}

TEST(StatementFacts, PragmaConcurrentCountsOnlyAtTheStartOfAText) {
  for (const char* sql : {"PRAGMA concurrent", " /* a */ pragma main.CONCURRENT = 1; SELECT 1"})
    EXPECT_TRUE(leading_concurrent_pragma(sql)) << sql;
  for (const char* sql : {"", "PRAGMA concurrently", "EXPLAIN PRAGMA concurrent", "SELECT 1; PRAGMA concurrent"})
    EXPECT_FALSE(leading_concurrent_pragma(sql)) << sql;
}

TEST(StatementFacts, VariablesHaveThePlacesThatSqliteGivesThem) {
  const auto names = [](std::string_view sql) {
    std::string out;
    for (const std::string& name : variables_of(sql)) out += name + ",";
    return out;
  };
  EXPECT_EQ(names("SELECT ?, :a, '?', \"?\", @b, :a, $c::d(e), ? -- ?"), "?,:a,@b,$c::d(e),?,");
  EXPECT_EQ(names("SELECT ?3, ?, ?1"), "?1,,?3,?,");
  EXPECT_EQ(names("SELECT ?0, ?99999, ?99999999999999999999999"), "");
  EXPECT_EQ(names("SELECT a->'$.b', x'3f', [?]"), "");
}

}  // namespace
}  // namespace rq::sql
