// Files of other programs: what SQLite remarks of them, and what is damage.
#include "sql/soundness.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <fstream>

namespace rq::sql {
namespace {

int compare(void*, int, const void*, int, const void*) { return 0; }
void answer(sqlite3_context* context, int, sqlite3_value**) { sqlite3_result_int(context, 1); }

class SoundnessTest : public ::testing::Test {
 protected:
  void SetUp() override {
    std::string pattern = (std::filesystem::temp_directory_path() / "rq-sound-XXXXXX").string();
    dir_ = mkdtemp(pattern.data());
  }
  void TearDown() override { std::filesystem::remove_all(dir_); }
  std::string path() const { return dir_ + "/db"; }
  // By a program with a collation, a function and a module's table of its own.
  void make(const std::string& sql) {
    std::filesystem::remove(path());
    sqlite3* db = nullptr;
    ASSERT_EQ(sqlite3_open(path().c_str(), &db), SQLITE_OK);
    sqlite3_create_collation(db, "LOCALIZED", SQLITE_UTF8, nullptr, compare);
    sqlite3_create_function(db, "theirs", -1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, nullptr, answer, nullptr, nullptr);
    EXPECT_EQ(sqlite3_exec(db, sql.c_str(), nullptr, nullptr, nullptr), SQLITE_OK) << sqlite3_errmsg(db);
    sqlite3_close(db);
  }
  Soundness look() {
    const auto connection = Connection::open(Purpose::Image, {.path = path()});
    if (!connection) return {.damage = connection.error().text(), .remark = {}};
    const Result<Soundness> seen = check_soundness(**connection, {});
    return seen ? *seen : Soundness{.damage = "failed: " + seen.error().text(), .remark = {}};
  }
  std::string dir_;
};

TEST_F(SoundnessTest, WhatOnlyTheirProgramHasIsNoDamage) {
  const std::vector<std::string> kinds = {
      "CREATE TABLE t(a TEXT COLLATE LOCALIZED UNIQUE, b);CREATE INDEX i ON t(b COLLATE LOCALIZED);INSERT INTO t "
      "VALUES('x','y')",
      "CREATE TABLE t(a, b NOT NULL AS (theirs(a)), c AS (theirs(a,1)) STORED);CREATE INDEX i ON t(theirs(a));CREATE "
      "INDEX p ON t(a) WHERE theirs(a);INSERT INTO t VALUES('x')",
      "CREATE TABLE t(a CHECK(theirs(a)));INSERT INTO t VALUES('x');CREATE VIEW v AS SELECT theirs(a) FROM t;CREATE "
      "TRIGGER r AFTER INSERT ON t BEGIN SELECT theirs(1); END",
      "CREATE TABLE t(a);PRAGMA writable_schema=ON;INSERT INTO sqlite_schema VALUES('table','v','v',0,'CREATE VIRTUAL "
      "TABLE v USING vec0(embedding float[4])')",
      "CREATE TABLE t(a);PRAGMA writable_schema=ON;INSERT INTO sqlite_schema VALUES('table','v','v',0,'CREATE VIRTUAL "
      "TABLE v USING fts5(a, tokenize=theirs)')"};
  for (const std::string& sql : kinds) {
    make(sql);
    EXPECT_EQ(look().damage, "") << sql;
  }
}

TEST_F(SoundnessTest, RowsThatBreakAConstraintAreARemark) {
  make(
      "CREATE TABLE c(a CHECK(a>0), b INT);PRAGMA ignore_check_constraints=ON;INSERT INTO c VALUES(-1,NULL);PRAGMA "
      "writable_schema=ON;"
      "UPDATE sqlite_schema SET sql='CREATE TABLE c(a CHECK(a>0), b INT NOT NULL)' WHERE name='c'");
  EXPECT_EQ(look().damage, "");
  EXPECT_EQ(look().remark, "NULL value in c.b");
  make("CREATE VIRTUAL TABLE f USING fts5(a);INSERT INTO f VALUES('one two');DELETE FROM f_content");
  EXPECT_EQ(look().damage, "");
  EXPECT_NE(look().remark, "");
}

TEST_F(SoundnessTest, DamageIsDamage) {
  const std::string fill =
      "CREATE TABLE t(a COLLATE LOCALIZED, b);CREATE INDEX i ON t(a);"
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<2000) INSERT INTO t SELECT i, i FROM n;";
  make(fill);
  const auto pages = std::filesystem::file_size(path()) / 4096;
  for (std::uintmax_t page = 0; page < pages; ++page) {
    make(fill);
    std::fstream(path(), std::ios::in | std::ios::out | std::ios::binary)
            .seekp(static_cast<std::streamoff>(page * 4096 + (page == 0 ? 100 : 0)))
        << std::string(3000, 'x');
    EXPECT_NE(look().damage, "") << page;
  }
  // One bit of one record: its header says that it is longer than the record.
  make("CREATE TABLE t(v);INSERT INTO t VALUES('hello')");
  std::ifstream file(path(), std::ios::binary);
  const std::string bytes{std::istreambuf_iterator<char>(file), {}};
  const std::size_t record = bytes.find("\x02\x17hello");
  ASSERT_NE(record, std::string::npos);
  std::fstream(path(), std::ios::in | std::ios::out | std::ios::binary).seekp(static_cast<std::streamoff>(record))
      << '\x82';
  EXPECT_EQ(look().damage, "database disk image is malformed");
  make(fill + "PRAGMA writable_schema=ON;UPDATE sqlite_schema SET sql='CREATE TABLE t(' WHERE name='t'");
  EXPECT_NE(look().damage.find("malformed database schema"), std::string::npos) << look().damage;
}

}  // namespace
}  // namespace rq::sql
