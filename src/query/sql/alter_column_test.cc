#include "sql/alter_column.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <random>
#include <string>
#include <vector>

#include "sql/parser.h"
#include "sql/test_connection.h"

// NOLINTBEGIN(performance-inefficient-string-concatenation): SQL reads best in one expression
namespace rq::sql {
namespace {

constexpr const char* kSchema = "SELECT sql FROM sqlite_schema WHERE name = 't'";

// The schema after the statement, or its error.
std::string altered(const std::string& setup, const std::string& alter, const std::string& show = kSchema) {
  const test::Database db;
  EXPECT_EQ(db.rows(setup), "");
  const std::string before = db.rows(kSchema) + db.rows("SELECT * FROM t");
  std::string error = db.rows("ALTER TABLE t ALTER COLUMN " + alter);
  EXPECT_EQ(db.rows("PRAGMA integrity_check"), "'ok'");
  EXPECT_FALSE(db->in_transaction());
  if (error.empty()) return db.rows(show);
  EXPECT_EQ(db.rows(kSchema) + db.rows("SELECT * FROM t"), before);
  return error;
}

TEST(AlterColumn, TakesWhatDrizzleKitEmits) {
  const test::Database db;
  EXPECT_EQ(
      db.rows("CREATE TABLE `p`(`id` integer PRIMARY KEY); CREATE TABLE `t` (\n\t`id` integer PRIMARY KEY "
              "AUTOINCREMENT NOT NULL,\n\t`a b` text DEFAULT 'x,y)',\n\t`p` integer,\n\t"
              "CONSTRAINT \"c\" CHECK(\"t\".\"p\" > 0)\n); INSERT INTO t DEFAULT VALUES;"
              "ALTER TABLE `t` ALTER COLUMN \"a b\" TO \"a b\" text(10) NOT NULL DEFAULT (unixepoch());--> break\n"
              "ALTER TABLE `t` ALTER COLUMN \"p\" TO \"p\" integer REFERENCES p(id) ON DELETE cascade;" +
              std::string(kSchema)),
      "'CREATE TABLE `t` (\n\t`id` integer PRIMARY KEY AUTOINCREMENT NOT NULL,\n\t\"a b\" text(10) NOT NULL DEFAULT "
      "(unixepoch()),\n\t\"p\" integer REFERENCES p(id) ON DELETE cascade,\n\tCONSTRAINT \"c\" CHECK(\"t\".\"p\" > "
      "0)\n)'");
  EXPECT_EQ(db.rows("PRAGMA foreign_keys=ON; INSERT INTO t(p) VALUES(1)"), "error: FOREIGN KEY constraint failed");
  EXPECT_EQ(db.rows("SELECT changes(), total_changes(), last_insert_rowid()"), "0,1,1");
}

TEST(AlterColumn, Spellings) {
  const std::string table = "CREATE TABLE t(/* a, */ [a\"] DECIMAL(10, 2) -- b, (\n, b)";
  const std::string expected = "'CREATE TABLE t(/* a, */ \"a\"\"\" NUMERIC -- b, (\n, b)'";
  EXPECT_EQ(altered(table, "`A\"` to \"a\"\"\" NUMERIC -- comment"), expected);
  EXPECT_EQ(altered(table, "b TO b; ;; alter table MAIN.'T' alter [a\"] TO \"a\"\"\" NUMERIC /* open"), expected);
  EXPECT_EQ(altered("CREATE TABLE t(a)", "a SET NOT NULL"), "'CREATE TABLE t(a NOT NULL)'");
  EXPECT_EQ(syntax_error("ALTER TABLE t ALTER COLUMN a TO a int; SELECT 1"), std::nullopt);
}

TEST(AlterColumn, RefusesWhatIsNotOneColumnDefinition) {
  const std::string table = "CREATE TABLE t(a, \"unique\", b DEFAULT '); CREATE TABLE x(y); --', [c])";
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"a TO", "near \"TO\": syntax error"},
      {"a TO a int, z int", "near \"TO\": syntax error"},
      {"a TO a int) WITHOUT ROWID", "near \"TO\": syntax error"},
      {"z TO z int", "no such column: z"},
      {"a TO z int", "ALTER COLUMN cannot also rename column \"a\""},
      {"a TO a int NOT", "near \",\": syntax error"},
      {"a TO a DEFAULT '", "the column definition is incomplete"},
      {"a TO a [x", "the column definition is incomplete"},
      {"\"unique\" TO unique(a)", "syntax error"},
      {"a TO a DEFAULT (b)", "default value of column [a] is not constant"},
      {"a TO a CHECK (a > ?)", "parameters prohibited in CHECK constraints"},
      {"a TO a CHECK (f(a))", "no such function: f"},
      {"a TO a CHECK (sqlite_log(11, a))", "not authorized to use function: sqlite_log"},
      {"a TO a COLLATE x", "no such collation sequence: x"},
  };
  for (const auto& [alter, error] : cases) EXPECT_PRED_FORMAT2(testing::IsSubstring, error, altered(table, alter));
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "view", altered("CREATE VIEW t AS SELECT 1 AS a", "a TO a int"));
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "virtual table", altered("CREATE VIRTUAL TABLE t USING fts4(a)", "a TO a"));
  EXPECT_EQ(test::Database().rows("ALTER TABLE t ALTER COLUMN a TO a"), "error: no such table: t");
}

TEST(AlterColumn, RefusesWhatCannotBeDoneInPlace) {
  struct Case {
    std::string table, definition, why;
  };
  const std::string key = "PRIMARY KEY constraint cannot be altered", rows = "existing rows violate it (";
  const std::vector<Case> cases = {
      {"(a INTEGER PRIMARY KEY)", "a INTEGER", key},
      {"(a INTEGER PRIMARY KEY)", "a TEXT PRIMARY KEY", key},
      {"(a INT PRIMARY KEY)", "a INTEGER PRIMARY KEY", key},
      {"(a INT, PRIMARY KEY(a))", "a INTEGER", key},
      {"(a INTEGER PRIMARY KEY)", "a INTEGER PRIMARY KEY AUTOINCREMENT", key},
      {"(a TEXT PRIMARY KEY)", "a TEXT PRIMARY KEY DESC", key},
      {"(a)", "a UNIQUE", "UNIQUE constraint cannot be altered"},
      {"(a UNIQUE)", "a", "UNIQUE constraint cannot be altered"},
      {"(a, UNIQUE(a), UNIQUE(a COLLATE NOCASE))", "a COLLATE NOCASE", "UNIQUE constraint cannot be altered"},
      {"(a, b)", "a AS (b)", "GENERATED constraint cannot be altered"},
      {"(a AS (b) STORED, b)", "a AS (b)", "GENERATED constraint cannot be altered"},
      {"(a CHAR(1) AS (b) STORED, b)", "a CHAR(1) AS (b + 1) STORED", "GENERATED constraint cannot be altered"},
      {"(a AS (b), b)", "a TEXT AS (b)", "of a generated column cannot"},
      {"(a, b AS (\"A\" = 'x') STORED)", "a COLLATE NOCASE", "a column that a generated column uses"},
      {"(a PRIMARY KEY) WITHOUT ROWID", "a TEXT PRIMARY KEY", "primary key of a WITHOUT ROWID table"},
      {"(a F32_BLOB(2)); CREATE INDEX i ON t(libsql_vector_idx(a))", "a F32_BLOB(3)", "vector index i needs"},
      {"(a); INSERT INTO t VALUES(NULL)", "a NOT NULL DEFAULT 1", rows + "NULL value in t.a)"},
      {"(a); INSERT INTO t VALUES(1)", "a CHECK (a > 1)", rows + "CHECK constraint failed in t)"},
      {"(a ANY) STRICT; INSERT INTO t VALUES(1)", "a BLOB", rows + "non-BLOB value in t.a)"},
      {"(a TEXT); INSERT INTO t VALUES('7'), ('007')", "a INT", "would change the value '007'"},
      {"(a INT); INSERT INTO t VALUES(9007199254740993)", "a REAL", "would change the value 9007199254740993"},
      {"(a REAL); INSERT INTO t VALUES(1e999)", "a TEXT", "would change the value 9.0e+999"},
      {"(a UNIQUE); INSERT INTO t VALUES('a'), ('A')", "a UNIQUE COLLATE NOCASE", "UNIQUE constraint failed: t.a"},
      {"(a UNIQUE); INSERT INTO t VALUES('1'), (1)", "a INT UNIQUE ON CONFLICT REPLACE", "UNIQUE constraint failed"},
  };
  for (const Case& one : cases)
    EXPECT_PRED_FORMAT2(testing::IsSubstring, one.why, altered("CREATE TABLE t" + one.table, "a TO " + one.definition));
  EXPECT_EQ(altered("CREATE TABLE t(a)", "a TO a PRIMARY KEY"), "error: error in adding a PRIMARY KEY to t: " + key);
}

TEST(AlterColumn, RowsOlderThanTheColumnKeepTheirValueAndNoTriggerFires) {
  const std::string setup =
      "CREATE TABLE t(id); INSERT INTO t VALUES(1); ALTER TABLE t ADD a DEFAULT 5; ALTER TABLE t ADD b;"
      "CREATE TRIGGER r BEFORE UPDATE ON t BEGIN SELECT RAISE(IGNORE); END";
  const std::string show = "INSERT INTO t(id) VALUES(2); UPDATE t SET id = 0; SELECT * FROM t";
  EXPECT_EQ(altered(setup, "a TO a DEFAULT 6", show), "1,5,NULL\n2,6,NULL");
  EXPECT_EQ(altered(setup, "b TO b DEFAULT 'x'", show), "1,5,NULL\n2,5,'x'");
}

TEST(AlterColumn, ValuesGetTheNewTypeAndIndexesFindThem) {
  const std::string show = "SELECT a FROM t INDEXED BY i WHERE a IN (1, 'X') ORDER BY rowid";
  const auto table = [](const std::string& type) {
    return "CREATE TABLE t(a " + type + "); CREATE INDEX i ON t(a); INSERT INTO t VALUES('1'), ('x'), ('Y'), (2.5)";
  };
  EXPECT_EQ(altered(table("TEXT"), "a TO a INTEGER", show), "1");
  EXPECT_EQ(altered(table("INTEGER"), "a TO a TEXT COLLATE NOCASE", show), "'1'\n'x'");
  EXPECT_EQ(altered(table("REAL"), "a TO a", show), "1.0");
}

// Whether the statement takes at least one step for each row.
bool scans_rows(const std::string& table, const std::string& alter) {
  const test::Database db;
  EXPECT_EQ(
      db.rows("CREATE TABLE t" + table +
              "; WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20000) INSERT INTO t SELECT i FROM n"),
      "");
  db->arm({.max_steps = 20000});
  const std::string error = db.rows("ALTER TABLE t " + alter);
  EXPECT_EQ(error.empty(), db->stopped() == Stop::None) << error;
  return !error.empty();
}

TEST(AlterColumn, ScansRowsOnlyIfTheDefinitionCouldRejectOne) {
  const std::string table = "(a varchar(9) DEFAULT 'x' NOT NULL CHECK(a NOT IN ('', ')')))";
  EXPECT_FALSE(scans_rows(table, "ALTER a TO a varchar(20) CHECK (a NOT IN ('', ')')) NOT NULL DEFAULT 'x'"));
  EXPECT_FALSE(scans_rows(table, "ALTER a TO a text DEFAULT 'x'"));
  EXPECT_FALSE(scans_rows(table, "ADD COLUMN b bool NOT NULL DEFAULT 0"));
  EXPECT_FALSE(scans_rows("(a int)", "ALTER a TO a bigint"));
  EXPECT_TRUE(scans_rows("(a int)", "ALTER a TO a bigint NOT NULL"));
  EXPECT_TRUE(scans_rows("(a int CHECK(a > -1))", "ALTER a TO a int CHECK(a > 0)"));
  EXPECT_TRUE(scans_rows("(a int CHECK(a > 0))", "ALTER a TO a int CHECK(a > 0)CHECK(a < 1e9)"));
  EXPECT_TRUE(scans_rows("(a text CHECK(a <> 'x'))", "ALTER a TO a text COLLATE NOCASE CHECK(a <> 'x')"));
  EXPECT_TRUE(scans_rows("(a int) STRICT", "ALTER a TO a integer"));
}

TEST(AlterColumn, IsUndoneWithItsTransaction) {
  const test::Database db;
  EXPECT_EQ(db.rows("CREATE TABLE t(a DEFAULT 1); BEGIN; SAVEPOINT s; ALTER TABLE t ALTER a TO a DEFAULT 2;"
                    "INSERT INTO t DEFAULT VALUES RETURNING a; ROLLBACK TO s; INSERT INTO t DEFAULT VALUES RETURNING a;"
                    "ALTER TABLE t ALTER a TO a TEXT DEFAULT 3; SELECT a FROM t; ROLLBACK;"
                    "INSERT INTO t DEFAULT VALUES RETURNING a"),
            "2\n1\n'1'\n1");
}

TEST(AlterColumn, AnInterruptionAtAnyPointChangesNothing) {
  const test::Database db;
  db.rows(
      "CREATE TABLE t(a TEXT); CREATE INDEX i ON t(a);"
      "WITH n(i) AS (VALUES(1) UNION SELECT i + 1 FROM n WHERE i < 200) INSERT INTO t SELECT i FROM n");
  for (int i = 0; i < 80; ++i) db.rows("CREATE TABLE reloaded" + std::to_string(i) + "(a)");
  const std::string state = std::string(kSchema) + "; SELECT typeof(max(a)) FROM t; PRAGMA integrity_check(t)";
  std::uint64_t steps = 0;
  for (;; steps += kBudgetGrain) {
    db->arm({.max_steps = steps});
    const std::string error = db.rows("ALTER TABLE t ALTER COLUMN a TO a INT NOT NULL");
    db->disarm();
    ASSERT_FALSE(db->in_transaction());
    if (error.empty()) break;
    ASSERT_EQ(error, "error: interrupted");
    ASSERT_EQ(db.rows(state), "'CREATE TABLE t(a TEXT)'\n'text'\n'ok'") << steps;
  }
  EXPECT_GT(steps, 10U * kBudgetGrain);
  EXPECT_EQ(db.rows(state), "'CREATE TABLE t(a INT NOT NULL)'\n'integer'\n'ok'");
}

// --- random tables

int rounds(int standard) {
  const char* asked = std::getenv("RQ_ROUNDS");
  return asked == nullptr ? standard : std::stoi(asked);
}

class Dice {
 public:
  explicit Dice(int seed) : random_(static_cast<unsigned>(seed)) {}
  std::size_t below(std::size_t limit) { return random_() % limit; }
  std::string pick(const std::vector<std::string>& choices) { return choices[below(choices.size())]; }
  std::string sometimes(const std::vector<std::string>& choices) { return below(4) == 0 ? pick(choices) : ""; }
  std::string value() {
    return pick({"NULL",  "1",     "2",   "-3",  "1.0",  "2.5", "0.1", "1e18",  "1e300", "'1'",
                 "'2.5'", "'4.0'", "'a'", "'A'", "'b '", "'b'", "''",  "x'31'", "'05'",  "9007199254740993",
                 "'-3'"});
  }
  std::string definition() {
    std::string out = "a " + pick({"", "INT", "INTEGER", "TEXT", "REAL", "BLOB", "ANY", "NUMERIC(3, 1)", "VARCHAR(9)"});
    out += sometimes({" COLLATE NOCASE", " COLLATE RTRIM"});
    out += sometimes({" NOT NULL", " NOT NULL ON CONFLICT REPLACE", " CHECK (a <> 2)", " REFERENCES t(b)"});
    return out + (below(2) == 0 ? " DEFAULT " + value() : "");
  }

 private:
  std::mt19937 random_;
};

// The judges are integrity_check and SQLite's own procedure: a new table, filled from a copy of the old rows.
TEST(AlterColumn, RandomChangesEqualARebuildOrChangeNothing) {
  int accepted = 0;
  const int count = rounds(600);
  for (int seed = 0; seed < count; ++seed) {
    Dice dice(seed);
    const test::Database db;
    std::string log;
    const auto run = [&](const std::string& sql) { return log += sql + ";\n", db.rows(sql); };
    const auto insert = [&](const std::string& columns, bool with_a) {
      for (std::size_t i = dice.below(4); i > 0; --i)
        run("INSERT INTO t(" + columns + ") VALUES(" + std::to_string(dice.below(50)) +
            (with_a ? "," + dice.value() : "") + ")");
    };
    const std::string options = dice.sometimes({" STRICT", " WITHOUT ROWID"});
    const std::string key = dice.sometimes({" UNIQUE"});
    if (key.empty() && dice.below(2) == 0) {
      run("CREATE TABLE t(id INTEGER PRIMARY KEY, b INT DEFAULT 7)" + options);
      insert("id", false);
      run("ALTER TABLE t ADD " + dice.definition());
    } else {
      run("CREATE TABLE t(id INTEGER PRIMARY KEY, b INT DEFAULT 7, " + dice.definition() + key + ")" + options);
    }
    if (db.rows("SELECT a FROM t").starts_with("error")) continue;
    run("ALTER TABLE t ADD c TEXT" + dice.sometimes({" AS (a || b)", " AS (b + 1)", " DEFAULT 'c'"}));
    insert("id, a", true);
    run("CREATE " + dice.sometimes({"UNIQUE"}) + " INDEX i ON t" +
        dice.pick({"(a)", "(b, a DESC)", "(a || '')", "(b) WHERE a > '1'", "(c)"}));
    if (db.rows("PRAGMA integrity_check") != "'ok'") continue;  // ADD COLUMN does not check everything
    for (int change = 0; change < 3; ++change) {
      const std::string before = db.rows(kSchema) + db.rows("SELECT * FROM t ORDER BY id");
      run("DROP TABLE IF EXISTS copy; CREATE TABLE copy(id, b, a, c); INSERT INTO copy SELECT * FROM t");
      const std::string definition = dice.definition();
      const std::string error = run("ALTER TABLE t ALTER COLUMN a TO " + definition + key);
      ASSERT_EQ(db.rows("PRAGMA integrity_check"), "'ok'") << log;
      if (!error.empty()) {
        ASSERT_EQ(db.rows(kSchema) + db.rows("SELECT * FROM t ORDER BY id"), before) << log;
        continue;
      }
      ++accepted;
      ASSERT_EQ(run("DROP TABLE IF EXISTS rebuilt; CREATE TABLE rebuilt(id INTEGER PRIMARY KEY, b INT, " + definition +
                    key + ", c TEXT)" + options + "; INSERT INTO rebuilt SELECT * FROM copy"),
                "")
          << log;
      ASSERT_EQ(db.rows("SELECT * FROM t ORDER BY id"), db.rows("SELECT * FROM rebuilt ORDER BY id")) << log;
      // No information is lost.
      ASSERT_EQ(db.rows("SELECT t.a, copy.a FROM t JOIN copy USING (id) WHERE +t.a IS NOT +copy.a AND CAST(t.a AS "
                        "NUMERIC) <> CAST(copy.a AS NUMERIC)"),
                "")
          << log;
    }
  }
  EXPECT_GT(accepted, count);
}

TEST(AlterColumn, RandomTokensNeverLeaveAnUnreadableSchema) {
  for (int seed = 0; seed < rounds(1500); ++seed) {
    Dice dice(seed);
    const test::Database db;
    db.rows("CREATE TABLE t(x, a, [b] DEFAULT ')', \"c\" /* */ UNIQUE -- ,\n); INSERT INTO t VALUES(1, 2, 3, 4)");
    std::string sql = "ALTER TABLE t ALTER COLUMN a TO a ";
    for (std::size_t i = dice.below(6); i > 0; --i) {
      sql += dice.pick({"'",
                        "\"",
                        "[",
                        "]",
                        "`",
                        "(",
                        ")",
                        ",",
                        ";",
                        "--",
                        "/*",
                        "*/",
                        "\n",
                        " ",
                        "x",
                        "$a(",
                        "?",
                        "1",
                        "INT ",
                        "DEFAULT ",
                        "CHECK ",
                        "AS ",
                        "UNIQUE ",
                        "CONSTRAINT ",
                        "PRIMARY KEY ",
                        std::string(1, '\0'),
                        "\xff"});
    }
    db.rows(sql);
    ASSERT_EQ(db.rows("PRAGMA writable_schema=RESET; PRAGMA integrity_check; SELECT x, a, b, c FROM t;"
                      "SELECT count(*) FROM pragma_table_xinfo('t')"),
              "'ok'\n1,2,3,4\n4")
        << sql;
  }
}

}  // namespace
}  // namespace rq::sql
// NOLINTEND(performance-inefficient-string-concatenation)
