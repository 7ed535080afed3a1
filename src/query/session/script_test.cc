// The classification of statements, judged by SQLite and by the executor's table of PRAGMAs.
#include "session/script.h"

#include <gtest/gtest.h>
#include <sqlite3.h>

#include <array>
#include <memory>
#include <random>
#include <string>

#include "executor/settings.h"
#include "session/state.h"

namespace rq::session {
namespace {

using Database = std::unique_ptr<sqlite3, decltype(&sqlite3_close)>;

Database open_database() {
  sqlite3* db = nullptr;
  EXPECT_EQ(sqlite3_open(":memory:", &db), SQLITE_OK);
  EXPECT_EQ(sqlite3_exec(db, "CREATE TABLE t(a)", nullptr, nullptr, nullptr), SQLITE_OK);
  return {db, sqlite3_close};
}

bool succeeds(const Database& db, const std::string& sql) {
  return sqlite3_exec(db.get(), sql.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK;
}

bool compiles(const Database& db, const std::string& sql) {
  sqlite3_stmt* statement = nullptr;
  const int code = sqlite3_prepare_v2(db.get(), sql.c_str(), -1, &statement, nullptr);
  sqlite3_finalize(statement);
  return code == SQLITE_OK;
}

template <std::size_t N>
std::string pick(std::mt19937& random, const std::array<const char*, N>& words) {
  return words.at(random() % N);
}

Kind kind_of(const std::string& sql) { return split(sql).front().kind; }

TEST(Script, IsSplitWhereSqliteSplitsIt) {
  const std::string script = "; SELECT ';' -- ;\n; CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END;; END /* */";
  const std::vector<Statement> statements = split(script);
  ASSERT_EQ(statements.size(), 3U);
  EXPECT_EQ(statements[0].facts.text, "SELECT ';' -- ;\n");
  EXPECT_EQ(statements[1].kind, Kind::Write);
  EXPECT_EQ(statements[2].kind, Kind::Commit);
  EXPECT_TRUE(split(" -- nothing").empty());
}

TEST(Script, InsertsAreMergedInsideATransactionOnly) {
  Nesting nesting;
  std::vector<std::string_view> texts;
  for (const Statement& statement : split_merging_inserts(
           "INSERT 1; INSERT 2; BEGIN; INSERT 3; INSERT 4; INSERT 5 returning a; INSERT 6; END; INSERT 7", nesting))
    texts.push_back(statement.facts.text);
  EXPECT_EQ(texts, (std::vector<std::string_view>{"INSERT 1", "INSERT 2", "BEGIN", "INSERT 3; INSERT 4",
                                                  "INSERT 5 returning a", "INSERT 6", "END", "INSERT 7"}));
}

TEST(Script, QueriesAreThoseThatSqliteCallsReadOnly) {
  const Database db = open_database();
  for (const std::string with : {"", "WITH c AS (SELECT 1) ", "with recursive c(x) as not materialized (select (1)) ",
                                 "WITH \"delete\"(a) AS (SELECT ')'), replace AS (SELECT 2) "}) {
    for (const char* body : {"SELECT replace('a','b','c')", "VALUES(1)", "INSERT INTO t SELECT 1", "UPDATE t SET a=(1)",
                             "DELETE FROM t RETURNING a", "REPLACE INTO t VALUES(1)"}) {
      const std::string sql = with + body;
      sqlite3_stmt* statement = nullptr;
      ASSERT_EQ(sqlite3_prepare_v2(db.get(), sql.c_str(), -1, &statement, nullptr), SQLITE_OK) << sql;
      EXPECT_EQ(kind_of(sql), sqlite3_stmt_readonly(statement) != 0 ? Kind::Read : Kind::Write) << sql;
      sqlite3_finalize(statement);
    }
  }
}

TEST(Script, SettingsAreThoseOfTheExecutor) {
  const Database db = open_database();
  sqlite3_stmt* list = nullptr;
  ASSERT_EQ(sqlite3_prepare_v2(db.get(), "PRAGMA pragma_list", -1, &list, nullptr), SQLITE_OK);
  int settings = 0;
  while (sqlite3_step(list) == SQLITE_ROW) {
    const std::string name = reinterpret_cast<const char*>(sqlite3_column_text(list, 0));
    const executor::Writing writing = executor::pragma_rule(name).writing;
    const bool setting = writing == executor::Writing::Setting || writing == executor::Writing::Request ||
                         name == "query_only";
    EXPECT_EQ(kind_of("PRAGMA " + name + "=1") == Kind::Setting, setting) << name;
    settings += setting ? 1 : 0;
  }
  sqlite3_finalize(list);
  EXPECT_GT(settings, 10);
}

// A setting is accepted without asking SQLite, and then precedes every later statement.
TEST(Script, ASettingWithASyntaxErrorIsNotKept) {
  std::mt19937 random(1);
  const Database db = open_database();
  const std::array words = {"", "=", "=", "(", ")", " ON", " 1", "-", "+", " 'x'", " 'y", " 1x", " 1.5", " 0x1"};
  int kept = 0;
  for (int round = 0; round < 20000; ++round) {
    std::string sql = "PRAGMA " + pick(random, std::array{"", "main.", "nosuch."}) + "foreign_keys";
    for (int i = 0; i < 3; ++i) sql += pick(random, words);
    const Statement statement = split(sql).front();
    ASSERT_NE(statement.kind, Kind::Write) << sql;
    if (statement.kind != Kind::Setting) continue;
    State state;
    state.set(statement);
    ASSERT_TRUE(compiles(db, sql)) << sql;
    ASSERT_TRUE(compiles(db, state.settings.front().sql)) << sql;
    ++kept;
  }
  EXPECT_GT(kept, 100);
}

TEST(Nesting, FollowsSqlite) {
  std::mt19937 random(1);
  const std::array verbs = {"BEGIN", "COMMIT", "end", "ROLLBACK", "SAVEPOINT", "savepoint", "RELEASE", "ROLLBACK TO"};
  const std::array middles = {"", "", "", " TRANSACTION", " SAVEPOINT", " TRANSACTION x TO", " IMMEDIATE"};
  const std::array names = {"", "", " a", " A", " \"a\"", " b", " [a\"b]", " \"a\"\"b\"", " ''", " a b"};
  const Database db = open_database();
  Nesting nesting;
  int released = 0;
  for (int round = 0; round < 50000; ++round) {
    const std::string sql = pick(random, verbs) + pick(random, middles) + pick(random, names);
    const Statement statement = split(sql).front();
    const std::string last = sql.substr(sql.rfind(' ') + 1);
    if (compiles(db, sql) || sqlite3_keyword_check(last.data(), static_cast<int>(last.size())) == 0) {
      ASSERT_EQ(statement.kind != Kind::Write, compiles(db, sql)) << sql;  // reserved words pass for names
    }
    if (!succeeds(db, sql)) continue;
    released += statement.kind == Kind::Release && nesting.commits(statement) ? 1 : 0;
    nesting.apply(statement);
    ASSERT_EQ(nesting.open(), sqlite3_get_autocommit(db.get()) == 0) << round << ": " << sql;
  }
  EXPECT_GT(released, 50);
}

TEST(Token, CarriesTheStateAndIsRefusedWhenDamaged) {
  State state{.counters = {.last_insert_rowid = -5, .changes = 1, .total_changes = 9}, .ticket = "abc"};
  const std::string script = "PRAGMA Foreign_Keys(on); PRAGMA query_only=yes; SAVEPOINT 'a b'";
  for (const Statement& statement : split(script)) {
    if (statement.kind == Kind::Setting) state.set(statement);
    state.nesting.apply(statement);
  }
  const std::string token = token_of(state);
  const State read = state_of(token).value_or(State());
  EXPECT_EQ(token_of(read), token);
  EXPECT_TRUE(read.query_only);
  EXPECT_EQ(read.nesting.savepoints(), std::vector<std::string>{"a b"});
  ASSERT_EQ(read.settings.size(), 1U);
  EXPECT_EQ(read.settings.front().sql, "PRAGMA foreign_keys=on");
  for (std::size_t size = 0; size < token.size(); ++size) EXPECT_FALSE(state_of(token.substr(0, size))) << size;
  EXPECT_TRUE(state_of(token_of({})));
}

}  // namespace
}  // namespace rq::session
