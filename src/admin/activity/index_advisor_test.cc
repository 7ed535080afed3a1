#include "activity/index_advisor.h"

#include <gtest/gtest.h>

#include "sql/test_connection.h"

namespace rq::activity {
namespace {

// The judge is SQLite's count of the rows that a statement scans when it runs on real data.
struct IndexAdvisorTest : ::testing::Test {
  void SetUp() override {
    run("PRAGMA foreign_keys=ON;"
        "CREATE TABLE users(id INTEGER PRIMARY KEY, email, city, age, joined);"
        "CREATE TABLE orders(id INTEGER PRIMARY KEY, user_id INT REFERENCES users ON DELETE CASCADE, total);"
        "CREATE TABLE lines(order_id INT REFERENCES orders, item);"
        "CREATE TABLE stock(item, amount);"
        "CREATE VIRTUAL TABLE notes USING fts5(body);"
        "CREATE VIEW adults AS SELECT * FROM users WHERE id > 0 OR age IS NULL;"
        "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 500) "
        "INSERT INTO users SELECT i, 'u' || i, i, i, i FROM n;"
        "INSERT INTO orders SELECT id, id, id FROM users;"
        "INSERT INTO lines SELECT id, id FROM users WHERE id > 9;"
        "INSERT INTO stock SELECT id, id FROM users;"
        "CREATE TRIGGER sold AFTER INSERT ON lines BEGIN UPDATE stock SET amount = 0 WHERE item = new.item; END");
  }
  void run(const std::string& script) const { ASSERT_EQ(db.rows(script), ""); }
  [[nodiscard]] Result<std::vector<std::string>> advice(const std::string& sql) const {
    return advise_indexes(*schema_script(*db), sql, {clock, deadline, true});
  }
  [[nodiscard]] int scanned(const std::string& sql) const {
    run("SAVEPOINT trial");
    sql::Statement statement = *db->prepare(sql, sql::Connection::Reuse::Fresh);
    int code = SQLITE_ROW;
    while (code == SQLITE_ROW) code = statement.step();
    EXPECT_EQ(code, SQLITE_DONE) << sql;
    const int rows = sqlite3_stmt_status(statement.handle(), SQLITE_STMTSTATUS_FULLSCAN_STEP, 0) +
                     sqlite3_stmt_status(statement.handle(), SQLITE_STMTSTATUS_AUTOINDEX, 0);
    run("ROLLBACK TO trial; RELEASE trial");
    return rows;
  }
  // Returns what follows ON in each advised statement.
  [[nodiscard]] std::string cure(const std::string& sql) const {
    EXPECT_GT(scanned(sql), 400) << sql;
    std::string out;
    run("BEGIN");
    for (const std::string& index : advice(sql).value_or(std::vector<std::string>())) {
      run(index);
      out += index.substr(index.find(" ON ") + 4);
    }
    EXPECT_LT(scanned(sql), 10) << sql;
    run("ROLLBACK");
    std::erase(out, '"');
    return out;
  }
  sql::test::Database db;
  SystemClock clock;
  SteadyTime deadline = SteadyTime::max();
};

TEST_F(IndexAdvisorTest, EndsTheScansOfQueries) {
  EXPECT_EQ(cure("SELECT * FROM users WHERE email = ? ORDER BY id LIMIT 1"), "users (email);");
  EXPECT_EQ(cure("SELECT * FROM adults a WHERE a.email = 'u7' AND city REGEXP '7'"), "users (email);");
  EXPECT_EQ(cure("SELECT * FROM users WHERE age > 3 AND city = 4 AND email = 'u4'"), "users (email, city, age);");
  EXPECT_EQ(cure("SELECT * FROM users WHERE city = 4 ORDER BY joined DESC"), "users (city, joined);");
  EXPECT_EQ(cure("SELECT * FROM users ORDER BY joined DESC LIMIT 5"), "users (joined);");
  EXPECT_EQ(cure("SELECT * FROM users WHERE email = 'U7' COLLATE NOCASE"), "users (email COLLATE NOCASE);");
  EXPECT_EQ(cure("SELECT * FROM users WHERE email = 'u7' AND city NOT LIKE '%x'"), "users (email);");
  EXPECT_EQ(cure("SELECT * FROM users WHERE city = 1 OR age = 2"), "users (age);users (city);");
  EXPECT_EQ(cure("SELECT * FROM users u JOIN orders o ON o.user_id = u.id WHERE u.email = 'u7'"),
            "orders (user_id);users (email);");
}

TEST_F(IndexAdvisorTest, EndsTheScansOfCascadesAndTriggers) {
  EXPECT_EQ(cure("DELETE FROM users WHERE id = 3"), "lines (order_id);orders (user_id);");
  EXPECT_EQ(cure("INSERT INTO lines VALUES(1, 1)"), "stock (item);");
}

TEST_F(IndexAdvisorTest, QuotesNamesAndAvoidsThoseInUse) {
  run(R"(CREATE TABLE "a ""b"" ?"("select") ; INSERT INTO "a ""b"" ?" SELECT id FROM users;)"
      "CREATE INDEX users_email_idx ON stock(amount)");
  EXPECT_EQ(cure(R"(SELECT * FROM "a ""b"" ?" WHERE "select" = 1)"), "a b ? (select);");
  EXPECT_EQ(cure("SELECT * FROM users WHERE email = 'u1'"), "users (email);");
}

TEST_F(IndexAdvisorTest, AdvisesNothingThatWouldNotHelp) {
  for (const char* sql : {"SELECT email FROM users", "SELECT * FROM users ORDER BY age", "SELECT count(*) FROM users",
                          "SELECT id FROM users WHERE email LIKE '%7'", "SELECT id FROM users WHERE lower(email) = 'a'",
                          "SELECT * FROM users WHERE id = 1 AND city = 1", "SELECT * FROM notes WHERE body = 'a'"})
    EXPECT_EQ(advice(sql).value(), std::vector<std::string>()) << sql;
}

// SQLite compares an untyped column with an integer key as a number, which its index cannot serve.
TEST_F(IndexAdvisorTest, AdvisesNoIndexOfTheWrongAffinity) {
  run("CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p REFERENCES p)");
  EXPECT_TRUE(advice("DELETE FROM p WHERE id = 1")->empty());
}

TEST_F(IndexAdvisorTest, PlansWithTheStatisticsOfTheDatabase) {
  run("UPDATE users SET city = 1; CREATE INDEX by_city ON users(city)");
  const std::string sql = "SELECT * FROM users WHERE city IN (1, 2, 3) AND age = 7";
  EXPECT_TRUE(advice(sql)->empty());
  run("ANALYZE");
  EXPECT_TRUE(cure(sql).starts_with("users (age"));
}

TEST_F(IndexAdvisorTest, FailsWhenItCannotJudge) {
  EXPECT_EQ(advice("SELECT unknown(age) FROM users").error().code, Errc::Sql);
  deadline = SteadyTime::min();
  EXPECT_EQ(advice("SELECT * FROM users WHERE age = 1").error().code, Errc::Timeout);
}

}  // namespace
}  // namespace rq::activity
