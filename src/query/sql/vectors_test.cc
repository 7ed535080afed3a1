#include "sql/vectors.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "sql/table_use.h"
#include "sql/test_connection.h"
#include "sql/vector_index.h"

// NOLINTBEGIN(performance-inefficient-string-concatenation): SQL reads best in one expression
namespace rq::sql {
namespace {

using Cases = std::vector<std::pair<std::string, std::string>>;

// As the Python package libsql 0.1.11 returns them on x86-64.
TEST(Vectors, FunctionsHaveTheResultsAndErrorsOfLibsql) {
  const Cases cases = {
      {"vector32('[1, 2.5,-3e-2]')", "X'0000803F000020408FC2F5BC'"},
      {"vector(' [ ] ')", "X''"},
      {"vector32(x'0000803f01')", "X'0000803F'"},
      {"vector32('[+1,.5,1.,1e999,1e-999,0.1]')", "X'0000803F0000003F0000803F0000807F00000000CDCCCC3D'"},
      {"vector_extract(vector32('[1,2.5,0.1,1234567,1e-7,1e999]'))", "'[1,2.5,0.1,1.23457e+06,1e-07,Inf]'"},
      {"vector_distance_cos('[1,2,3]','[3,2,1]')", "0.2857142984867096"},
      {"vector_distance_cos('[0.1,0.7,-0.3,0.9,0.11]',vector('[0.5,-0.25,0.33,0.8,1e-3]'))", "0.59476637840271"},
      {"vector_distance_l2('[0.1,0.7,-0.3,0.9,0.11]','[0.5,-0.25,0.33,0.8,1e-3]')", "1.2170788049697876"},
      {"vector_distance_cos('[1,2]','[1,2]')", "0.0"},
      {"vector_distance_cos('[0,0]','[1,2]')", "NULL"},
      {"vector_distance_l2('[]','[]')", "0.0"},
      {"vector(NULL)", "error: vector: unexpected value type: got NULL, expected TEXT or BLOB"},
      {"vector(1)", "error: vector: unexpected value type: got INTEGER, expected TEXT or BLOB"},
      {"vector('1')", "error: vector: must start with '['"},
      {"vector('[1')", "error: vector: must end with ']'"},
      {"vector('[1,]')", "error: vector: invalid float at position 1: ''"},
      {"vector('[1,nan]')", "error: vector: invalid float at position 1: 'nan'"},
      {"vector('[1]x')", "error: vector: non-space symbols after closing ']' are forbidden"},
      {"vector(x'0000')", "error: vector: unexpected data part size: type=1, dims=0, 2 != 0"},
      {"vector(x'000000')", "error: vector: unexpected binary type: 0"},
      {"vector(zeroblob(262148))", "error: vector: max size exceeded: 65537 > 65536"},
      {"vector_distance_cos('[1]','[1,2]')", "error: vector_distance: vectors must have the same length: 1 != 2"},
      {"libsql_vector_idx('x')", "'x'"},
  };
  const test::Database db;
  for (const auto& [expression, value] : cases) {
    const bool real = value.find_first_not_of("0123456789.e-") == std::string::npos;
    EXPECT_EQ(db.rows("SELECT " + expression), real ? db.rows("SELECT " + value) : value) << expression;
  }
}

TEST(Vectors, WhatLibsqlReadsDifferentlyIsRefused) {
  const test::Database db;
  EXPECT_EQ(db.rows("SELECT vector('[1 2]')"), "error: vector: invalid float at position 0: '1 2'");  // there: [12]
  EXPECT_EQ(db.rows("SELECT vector(x'000000000000f03f02')"),
            "error: vector: only float32 vectors are supported, not type 2");
  EXPECT_EQ(db.rows("SELECT vector('[' || replace(hex(zeroblob(65536)), '00', '0,') || '0]')"),
            "error: vector: max size exceeded 65536");
}

// SQLite's JSON parser is the judge where it accepts the text.
TEST(Vectors, RandomTextsAreReadLikeJsonArrays) {
  const std::vector<std::string> pieces = {"[", "]", ",", ",", ",", "1", "25", "0", "-", "+", ".", "e", " ", "\n", "x"};
  std::mt19937 random(1);
  const test::Database db;
  int compared = 0;
  for (int round = 0; round < 5000; ++round) {
    std::string text = "[";
    for (auto i = random() % 7; i > 0; --i) text += pieces[random() % pieces.size()];
    text += "]";
    const Result<std::string> vector = parse_vector(text);
    const std::string json = "'" + text + "'";
    if (db.rows("SELECT json_valid(" + json + ") AND NOT EXISTS (SELECT 1 FROM json_each(" + json +
                ") WHERE type = 'array')") != "1")
      continue;
    ASSERT_TRUE(vector) << text;
    ASSERT_EQ(db.rows("SELECT vector_distance_l2(" + json + ", json_group_array(value)) IS TRUE FROM json_each(" +
                      json + ")"),
              "0")
        << text;
    ++compared;
  }
  EXPECT_GT(compared, 500);
}

constexpr const char* kPoints =
    "CREATE TABLE t(name, v F32_BLOB(2)); CREATE INDEX i ON t(libsql_vector_idx(v));"
    "INSERT INTO t VALUES('zero', vector('[0,0]')), ('far', vector('[10,0]')), ('none', NULL), ('up', '[0,1]'),"
    " ('near', vector('[1,0]')), ('back', vector('[-1,0.5]'));";

TEST(VectorIndex, FindsTheNearestRowsAndOrdersTiesByKey) {
  const test::Database db;
  ASSERT_EQ(db.rows(kPoints), "");
  EXPECT_EQ(db.rows("SELECT name FROM t JOIN vector_top_k('i', '[1,0]', 3) ON t.rowid = id"), "'far'\n'near'\n'up'");
  EXPECT_EQ(db.rows("SELECT group_concat(id) FROM vector_top_k('main.I', vector('[1,0]'), 99.0)"), "'2,5,4,6,1'");
  EXPECT_EQ(db.rows("SELECT * FROM vector_top_k('i', '[1,0]', 0)"), "");
  EXPECT_EQ(db.rows("SELECT k.id FROM t, vector_top_k('i', t.v, 1) k WHERE name IN ('up', 'near')"), "4\n2");
  EXPECT_EQ(
      db.rows(
          "CREATE INDEX j ON t(libsql_vector_idx(\"v\", 'metric=l2', 'max_neighbors=9')) WHERE name <> 'zero' -- x\n;"
          "ALTER TABLE t RENAME v TO w; ALTER TABLE t RENAME TO u; VACUUM;"
          "SELECT group_concat(id) FROM vector_top_k('j', '[1,0]', 9)"),
      "'5,4,6,2'");
  EXPECT_EQ(db.rows("DELETE FROM u WHERE rowid IN (SELECT id FROM vector_top_k('j', '[1,0]', 2)); UPDATE u SET w = "
                    "'[1,1]' WHERE w IS NULL;"
                    "SELECT id FROM vector_top_k('j', '[1,0]', 1); PRAGMA integrity_check"),
            "3\n'ok'");
}

TEST(VectorIndex, ReturnsTheRowidOrElseThePrimaryKey) {
  const test::Database db;
  EXPECT_EQ(
      db.rows("CREATE TABLE t(k TEXT PRIMARY KEY, v FLOAT32 ( 1 )) WITHOUT ROWID; CREATE TABLE u(rowid, v F32_BLOB(1));"
              "CREATE INDEX i ON t(libsql_vector_idx(v)); CREATE INDEX j ON u(libsql_vector_idx(v));"
              "INSERT INTO t VALUES('a', '[1]'); INSERT INTO u VALUES(7, '[1]');"
              "SELECT * FROM vector_top_k('i', '[1]', 1) a, vector_top_k('j', '[1]', 1) b"),
      "'a',1");
}

TEST(VectorIndex, Errors) {
  const std::string index = "CREATE INDEX j ON t(libsql_vector_idx", search = "SELECT * FROM vector_top_k";
  const Cases cases = {
      {"INSERT INTO t VALUES(1, '[1,2]'), (2, vector('[1,2,3]'))",
       "vector index(insert): dimensions are different: 3 != 2"},
      {"UPDATE t SET v = 1", "vector: unexpected value type: got INTEGER"},
      {"DROP INDEX i; UPDATE t SET v = '[1]'; " + index + "(v))", "dimensions are different: 1 != 2"},
      {index + "(name))", "vector index: unexpected vector column type"},
      {index + "(v), name)", "must contain exactly one column"},
      {"CREATE INDEX j ON t(name, libsql_vector_idx(v))", "must contain exactly one column"},
      {"CREATE UNIQUE INDEX j ON t(libsql_vector_idx(v))", "cannot be UNIQUE"},
      {index + "(v || ''))", "first argument must be a column token"},
      {index + "(v) COLLATE NOCASE)", "collation in expression is forbidden"},
      {index + "(v, 1))", "all arguments after first must be strings"},
      {index + "(v, 'metric=dot'))", "invalid vector index parameter 'metric=dot'"},
      {index + "(x))", "no such column: x"},
      {"CREATE TABLE u(a, b, v F32_BLOB(1), PRIMARY KEY(a, b)) WITHOUT ROWID; CREATE INDEX j ON "
       "u(libsql_vector_idx(v))",
       "unsupported for tables without ROWID and composite primary key"},
      {search + "('i', '[1]', 1)", "vector index(search): dimensions are different: 1 != 2"},
      {search + "('i', '[1,2]')", "got 2 parameters, expected 3"},
      {search + "('i', '[1,2]', -1)", "(k) must be a non-negative integer"},
      {search + "('i', '[1,2]', 1.5)", "(k) must be a non-negative integer"},
      {search + "(1, '[1,2]', 1)", "first parameter (index) must be a string"},
      {"CREATE INDEX j ON t(v); " + search + "('j', '[1,2]', 1)", "index not found: j"},
  };
  for (const auto& [sql, error] : cases) {
    const test::Database db;
    EXPECT_PRED_FORMAT2(testing::IsSubstring, error, db.rows(kPoints + sql));
    EXPECT_EQ(db.rows("SELECT count(*) FROM t; PRAGMA integrity_check"), "6\n'ok'");
  }
}

TEST(VectorIndex, IsStoredWithItsDimensionsAndDumpedWithout) {
  const test::Database db;
  const std::string typed = "CREATE INDEX j ON t(libsql_vector_idx(v, 'metric=l2')) WHERE name";
  const std::string stored = "CREATE INDEX j ON t(libsql_vector_idx(v, 'metric=l2', 'dimensions=2')) WHERE name";
  ASSERT_EQ(db.rows(kPoints), "");
  for (const std::string& sql : {typed, stored}) {
    EXPECT_EQ(db.rows(sql + "; SELECT sql = \"" + stored + "\" FROM sqlite_schema WHERE name = 'j'; DROP INDEX j"),
              "1");
    EXPECT_EQ(portable_index_sql(sql), typed);
  }
}

TEST(VectorIndex, RandomStatementsLeaveAWorkingIndexOrNone) {
  const std::vector<std::string> pieces = {
      ",", ", ", "(", ")", "'metric=l2'", "'dimensions=3'", "'dimensions=0'", "'", "v", "--", "\n", " DESC", ";"};
  std::mt19937 random(1);
  const test::Database db;
  ASSERT_EQ(db.rows(kPoints + std::string("DROP INDEX i")), "");
  for (int round = 0; round < 3000; ++round) {
    std::string sql = "CREATE INDEX j ON t(libsql_vector_idx(v";
    for (auto i = random() % 5; i > 0; --i) sql += pieces[random() % pieces.size()];
    db.rows(sql += "))");
    (void)portable_index_sql(sql);
    if (db.rows("SELECT 1 FROM sqlite_schema WHERE name = 'j'").empty()) continue;
    ASSERT_PRED_FORMAT2(testing::IsSubstring, "1 != 2", db.rows("UPDATE t SET v = '[1]'")) << sql;
    ASSERT_EQ(db.rows("SELECT count(*) FROM vector_top_k('j', '[1,0]', 9); DROP INDEX j"), "5") << sql;
  }
}

TEST(VectorIndex, ASearchCountsAsAUseOfTheTable) {
  const test::Database db;
  ASSERT_EQ(db.rows(kPoints +
                    std::string("CREATE TABLE hits(n); CREATE VIEW w AS SELECT * FROM vector_top_k('i', '[1,0]', 1)")),
            "");
  TableUses uses(*db);
  for (const char* from : {"vector_top_k('i', '[1,0]', 1)", "w"}) {
    const TableUse use = uses.of(std::string("INSERT INTO hits SELECT count(*) FROM ") + from);
    EXPECT_EQ(use.used, TableSet::all()) << from;
    EXPECT_EQ(use.written, TableSet{"hits"}) << from;
  }
}

}  // namespace
}  // namespace rq::sql
// NOLINTEND(performance-inefficient-string-concatenation)
