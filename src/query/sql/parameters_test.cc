#include "sql/parameters.h"

#include <gtest/gtest.h>

#include <limits>
#include <random>
#include <string>
#include <vector>

#include "base/clock.h"

namespace rq::sql {
namespace {

pb::Parameter text(std::string_view value, std::string_view name = {}) {
  pb::Parameter parameter;
  parameter.set_name(std::string(name));
  parameter.mutable_value()->set_text(std::string(value));
  return parameter;
}

pb::Parameter integer_of(std::int64_t value, std::string_view name = {}) {
  pb::Parameter parameter = text("", name);
  parameter.mutable_value()->set_integer(value);
  return parameter;
}

class Binding : public testing::Test {
 protected:
  Binding() : connection_(*Connection::open(Purpose::Scratch, {.clock = &clock_})) {}

  // The rows of every statement of `sql`, their columns joined by '|', or the error that ended them.
  std::string bound(std::string_view sql, const std::vector<pb::Parameter>& given, Missing missing = Missing::Error) {
    const Parameters list(given.begin(), given.end());
    ParameterFeed feed(list, missing);
    if (const Result<> names = feed.check_names(); !names) return names.error().detail;
    std::string out;
    for (std::string_view rest = sql; !rest.empty();) {
      Result<Statement> statement = connection_->prepare(rest);
      if (!statement) return statement.error().detail;
      rest = statement->tail();
      if (statement->empty()) continue;
      if (const Result<> done = feed.bind(*statement); !done) return out + done.error().detail;
      EXPECT_EQ(statement->step(), SQLITE_ROW);
      for (int i = 0; i < sqlite3_column_count(statement->handle()); ++i) {
        const auto* value = sqlite3_column_text(statement->handle(), i);
        out += value == nullptr ? "NULL" : reinterpret_cast<const char*>(value);
        out += '|';
      }
    }
    return out;
  }

  SystemClock clock_;
  std::unique_ptr<Connection> connection_;
};

TEST_F(Binding, FollowsPlacesAndNames) {
  const std::vector<pb::Parameter> ab = {text("a"), text("b")};
  const std::vector<pb::Parameter> named = {text("a", "n"), text("b", "r")};
  EXPECT_EQ(bound("SELECT ?, ?", ab), "a|b|");
  EXPECT_EQ(bound("SELECT ?2, ?1", ab), "b|a|");
  EXPECT_EQ(bound("SELECT ?1, ?1", ab), "a|a|");
  EXPECT_EQ(bound("SELECT :n, :r", ab), "a|b|");
  EXPECT_EQ(bound("SELECT ?", ab), "a|");
  EXPECT_EQ(bound("SELECT :n, @r, $n", {text("a", "n"), text("b", "r"), text("c")}), "a|b|a|");
  EXPECT_EQ(bound("SELECT :N, :n", {text("upper", "N"), text("lower", "n")}), "upper|lower|");
  EXPECT_EQ(bound("SELECT ?, ?", named), "NULL|NULL|");
  EXPECT_EQ(bound("SELECT :n, ?", {text("a", "n"), text("x")}), "a|x|");
  EXPECT_EQ(bound("SELECT :b, :a", {text("5"), text("6", "a")}), "5|6|");
}

// The order of an object's keys is the client's, and it may give more of them than the statement uses.
TEST_F(Binding, FindsNamedValuesBehindOthers) {
  EXPECT_EQ(bound("SELECT :n, :r", {text("z", "z"), text("a", "n"), text("b", "r")}), "a|b|");
  EXPECT_EQ(bound("SELECT :b", {text("1", "a"), text("2", "b")}), "2|");
  EXPECT_EQ(bound("SELECT :a", {text("1", "a"), text("2", "a")}), "2|");
}

TEST_F(Binding, TellsThousandsOfNamesApart) {
  constexpr int kNames = 30'000;
  std::vector<pb::Parameter> list;
  std::string sql = "SELECT :n7 FROM (SELECT 1) WHERE 1 NOT IN (";
  for (int i = 0; i < kNames; ++i) {
    const std::string name = "n" + std::to_string(i);
    list.push_back(text("v" + std::to_string(i), name));
    sql += ":" + name + ",";
  }
  EXPECT_EQ(bound(sql + "'')", list), "v7|");
  // Found again, each under the number that it had first.
  EXPECT_EQ(bound(sql + "'') AND :n0 = 'v0' AND :n29999 = 'v29999' AND :n12345 = 'v12345'", list), "v7|");
}

TEST_F(Binding, SharesTheListAmongTheStatementsOfAString) {
  EXPECT_EQ(bound("SELECT ?; SELECT ?, ?", {text("a"), text("b"), text("c")}), "a|b|c|");
  EXPECT_EQ(bound("SELECT ?; SELECT ?", {text("a")}), "a|not enough args to execute query: want 1 got 1");
  EXPECT_EQ(bound("SELECT :x; SELECT :x, :y", {text("a", "x"), text("b", "y"), text("c", "z")}), "a|a|b|");
}

TEST_F(Binding, CountsWhatIsMissing) {
  EXPECT_EQ(bound("SELECT ?, ?", {text("a")}), "not enough args to execute query: want 2 got 1");
  EXPECT_EQ(bound("SELECT ?3", {text("a", "n")}), "not enough args to execute query: want 3 got 1");
  EXPECT_EQ(bound("SELECT ?", {}), "not enough args to execute query: want 1 got 0");
  EXPECT_EQ(bound("SELECT ?, :a", {}, Missing::Null), "NULL|NULL|");
  EXPECT_EQ(bound("SELECT ?, ?", {text("a")}, Missing::Null), "not enough args to execute query: want 2 got 1");
}

TEST_F(Binding, RefusesNamesThatDontBeginWithALetter) {
  EXPECT_EQ(bound("SELECT :n", {text("a", ":n")}), "name \":n\" does not begin with a letter");
  EXPECT_EQ(bound("SELECT :_n", {text("a", "_n")}), "name \"_n\" does not begin with a letter");
  EXPECT_EQ(bound("SELECT ?1", {text("a", "1")}), "name \"1\" does not begin with a letter");
  EXPECT_EQ(bound("SELECT 1", {text("a", "\"\n\x01")}), R"(name "\"\n\x01" does not begin with a letter)");
  EXPECT_EQ(bound("SELECT :größe", {text("a", "größe")}), "a|");
  EXPECT_EQ(bound("SELECT :ö", {text("a", "ö")}), "a|");
}

TEST_F(Binding, KeepsTypes) {
  pb::Parameter integer, real, blob, empty_blob, null;
  integer.mutable_value()->set_integer(std::numeric_limits<std::int64_t>::min());
  real.mutable_value()->set_real(1);
  blob.mutable_value()->set_blob(std::string("\0\xff", 2));
  empty_blob.mutable_value()->set_blob("");
  const std::string sql =
      "SELECT typeof(?1), ?1, typeof(?2), hex(?3), typeof(?4), typeof(?5), typeof(?6), length(?7), hex(?7)";
  EXPECT_EQ(bound(sql, {integer, real, blob, empty_blob, null, text(""), text(std::string_view("a\0b", 3))}),
            "integer|-9223372036854775808|real|00FF|blob|null|text|1|610062|");
}

// The values are bound without copy: a statement on its way back to the cache must not keep them.
TEST_F(Binding, IsForgottenWhenTheStatementGoesBack) {
  EXPECT_EQ(bound("SELECT ?", {text("a")}), "a|");
  EXPECT_EQ(bound("SELECT ?", {}, Missing::Null), "NULL|");
  EXPECT_EQ(bound("SELECT ?", {integer_of(7)}), "7|");
  EXPECT_EQ(bound("SELECT ?", {}, Missing::Null), "NULL|");
  EXPECT_EQ(bound("SELECT :a, :b", {integer_of(1, "a"), integer_of(2, "b")}), "1|2|");
  EXPECT_EQ(bound("SELECT :a, :b", {integer_of(3, "b"), integer_of(4, "c")}), "NULL|3|");
}

class Plans : public Binding {
 protected:
  void SetUp() override {
    for (const char* sql : {"CREATE TABLE t(id INTEGER PRIMARY KEY, a, b, c TEXT)",
                            "CREATE INDEX partial ON t(c) WHERE a = 2 AND b = 3",
                            "CREATE INDEX by_c ON t(c COLLATE NOCASE)",
                            "WITH r(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM r LIMIT 200) "
                            "INSERT INTO t SELECT i, i % 5, i / 5 % 5, char(97 + i % 7) || i FROM r"})
      ASSERT_TRUE(connection_->run(sql));
  }

  std::string ids(std::string_view sql, const std::vector<pb::Parameter>& given, Connection::Reuse reuse) {
    const Parameters list(given.begin(), given.end());
    ParameterFeed feed(list, Missing::Error);
    Statement statement = *connection_->prepare(sql, reuse);
    EXPECT_TRUE(feed.bind(statement));
    std::string out;
    while (statement.step() == SQLITE_ROW) out.append(statement.text(0)).append(",");
    recompiled_ += sqlite3_stmt_status(statement.handle(), SQLITE_STMTSTATUS_REPREPARE, 1);
    return out;
  }

  int recompiled_ = 0;
};

TEST_F(Plans, SurviveValuesThatTheyDoNotDependOn) {
  for (std::int64_t i = 0; i < 50; ++i)
    ids("SELECT id FROM t WHERE a = ? AND b = ? AND +c = ? AND id > 5 LIMIT ?",
        {integer_of(1), integer_of(3), text(std::to_string(i)), integer_of(20)}, Connection::Reuse::Cached);
  EXPECT_EQ(recompiled_, 1);
}

TEST_F(Plans, AreThoseOfAFreshStatement) {
  std::mt19937_64 rng(1);
  const auto value = [&rng](const pb::Parameter& last) {
    const std::uint64_t kind = rng() % 16;
    if (kind < 8) return last;
    if (kind == 8) return pb::Parameter();
    return kind == 9 ? text(std::string(1, static_cast<char>('a' + rng() % 7)) + "%")
                     : integer_of(static_cast<std::int64_t>(rng() % 5));
  };
  for (const char* sql : {"SELECT id FROM t WHERE a = ?1 AND b = ?2 AND id <> ?3 ORDER BY c",
                          "SELECT id FROM t WHERE a = ?1 AND b = ?2 ORDER BY c LIMIT ?3",
                          "SELECT id FROM t WHERE c LIKE ?1 OR (a = ?2 AND b = ?3)",
                          "SELECT id FROM t WHERE c LIKE ?1 AND a IS NOT ?2 AND b IS NOT ?3",
                          "SELECT x.id FROM t x JOIN t y ON x.a = y.b WHERE x.b = ?1 AND y.a = ?2 LIMIT ?3"}) {
    std::vector<pb::Parameter> given(3, integer_of(4));
    for (int i = 0; i < 1000; ++i) {
      for (pb::Parameter& parameter : given) parameter = value(parameter);
      ASSERT_EQ(ids(sql, given, Connection::Reuse::Cached), ids(sql, given, Connection::Reuse::Fresh)) << sql << i;
    }
  }
}

}  // namespace
}  // namespace rq::sql
