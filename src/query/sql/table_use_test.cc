#include "sql/table_use.h"

#include <gtest/gtest.h>

#include <map>

namespace rq::sql {
namespace {

class TableUseTest : public ::testing::Test {
 protected:
  void SetUp() override {
    auto opened = Connection::open(Purpose::Scratch, {.foreign_keys = true});
    ASSERT_TRUE(opened) << opened.error().text();
    connection_ = *std::move(opened);
    uses_ = std::make_unique<TableUses>(*connection_);
    run(R"(CREATE TABLE a(id INTEGER PRIMARY KEY AUTOINCREMENT, v);
           CREATE TABLE B(id INTEGER PRIMARY KEY, v UNIQUE);
           CREATE TABLE log(what);
           CREATE TABLE parent(id INTEGER PRIMARY KEY, v);
           CREATE TABLE child(id INTEGER PRIMARY KEY, p REFERENCES parent ON DELETE CASCADE ON UPDATE SET NULL);
           CREATE TABLE grandchild(c REFERENCES child ON DELETE CASCADE);
           CREATE TABLE strict_child(p REFERENCES parent ON DELETE RESTRICT);
           CREATE TABLE with_trigger(v);
           CREATE TRIGGER tr AFTER INSERT ON with_trigger BEGIN
             INSERT INTO log SELECT v FROM a; DELETE FROM parent WHERE id=new.v; END;
           CREATE VIEW seen AS SELECT a.v FROM a JOIN b USING(id);
           CREATE VIEW changeable AS SELECT v FROM b;
           CREATE TRIGGER instead INSTEAD OF INSERT ON changeable BEGIN UPDATE a SET v=new.v; END;
           CREATE VIRTUAL TABLE own USING fts5(title, content);
           CREATE VIRTUAL TABLE outside USING fts5(v, content = 'a', content_rowid=id);
           CREATE VIRTUAL TABLE bare USING fts5(v, content='');
           CREATE VIRTUAL TABLE over_view USING fts5(v, content='seen');
           CREATE VIRTUAL TABLE words USING fts5vocab(own, row);
           CREATE VIRTUAL TABLE boxes USING rtree(id, x0, x1))");
  }
  void run(const char* sql) {
    const Result<> done = connection_->run(sql);
    ASSERT_TRUE(done) << done.error().text();
  }
  void expect(const char* sql, const TableSet& used, const TableSet& written) {
    SCOPED_TRACE(sql);
    const TableUse use = uses_->of(sql);
    EXPECT_EQ(use.used, used) << names(use.used);
    EXPECT_EQ(use.written, written) << names(use.written);
  }
  // The written tables, and after a bar the others that it uses.
  std::string scope_of(const char* sql) {
    pb::Request request;
    request.add_statements()->set_sql(sql);
    const TableLocks locks = uses_->of(request).locks();
    TableSet only_used;
    for (const std::string& name : locks.used.names())
      if (!locks.written.meets({name})) only_used.add(name);
    return locks.used.is_all() ? "all" : names(locks.written) + "| " + names(only_used);
  }
  static std::string names(const TableSet& set) {
    std::string out = set.is_all() ? "all" : "";
    for (const std::string& name : set.names()) out += name + " ";
    return out;
  }

  std::unique_ptr<Connection> connection_;
  std::unique_ptr<TableUses> uses_;
};

TEST_F(TableUseTest, AScriptHasTheScopeOfWhatItDefinesAndWrites) {
  run("CREATE INDEX [on] ON log(what); CREATE TEMP TRIGGER g AFTER DELETE ON strict_child BEGIN DELETE FROM log; END");
  for (const auto& [sql, scope] : std::map<const char*, const char*>{
           {"CREATE UNIQUE INDEX IF NOT EXISTS main.i ON \"B\"(v)", "b | "},
           {"CREATE TABLE n(a, log REFERENCES 'Parent'(id)) STRICT", "n | parent "},
           {"ALTER TABLE a RENAME TO c; ALTER TABLE b RENAME v TO w", "a b c | "},
           {"DROP INDEX IF EXISTS \"ON\"; DROP TRIGGER main.tr; DROP VIEW seen", "log seen with_trigger | "},
           {"CREATE TRIGGER t AFTER INSERT ON b BEGIN SELECT 1; DELETE FROM log; END", "b | "},
           {"CREATE TRIGGER t AFTER INSERT ON b BEGIN SELECT 1; DELETE FROM log; END; REPLACE INTO b DEFAULT VALUES",
            "b log | "},
           {"CREATE TABLE n(v); INSERT INTO n SELECT v FROM a; PRAGMA user_version = 2; ANALYZE", "n | "},
           {"ALTER TABLE child RENAME TO n; UPDATE OR FAIL n SET id = 1", "child grandchild n | parent "},
           {"INSERT INTO with_trigger VALUES(typo)", "child grandchild log parent with_trigger | strict_child "},
           {"PRAGMA foreign_keys = OFF; DROP TABLE outside", "a outside | "},
           {"PRAGMA foreign_key_check", "| "},
           {"INSERT INTO log SELECT term FROM words, b", "log | b words "},
           {"PRAGMA foreign_keys = OFF", "all"},
           {"CREATE TABLE n(v); VACUUM", "all"},
           {"CREATE TABLE n(v); DELETE FROM sqlite_sequence", "n sqlite_sequence | "},
           {"CREATE TABLE n(v); UPDATE sqlite_master SET sql = ''", "all"},
           {"INSERT INTO outside VALUES(1); SELECT typo", "a outside | "},
           {"DELETE FROM strict_child; SELECT typo", "log strict_child | parent "},
           {"CREATE VIRTUAL TABLE n USING rtree(id, x, y)", "all"}})
    EXPECT_EQ(scope_of(sql), scope) << sql;
}

TEST_F(TableUseTest, ATableCountsIfOnlyAJoinUsesItsColumns) {
  expect("INSERT INTO log SELECT a.v FROM a JOIN b USING(v)", {"a", "b", "log"}, {"log"});
  expect("SELECT 1 FROM (SELECT 1 title) NATURAL JOIN own", {"own"}, {});
  run("CREATE TRIGGER joins AFTER DELETE ON log BEGIN SELECT a.v FROM a JOIN b USING(v); END");
  expect("DELETE FROM log", {"a", "b", "log"}, {"log"});
}

TEST_F(TableUseTest, WhatItRemembersFollowsTheForeignKeySetting) {
  run("PRAGMA foreign_keys=OFF");
  EXPECT_FALSE(uses_->of("DELETE FROM parent").written.meets({"grandchild"}));
  run("PRAGMA foreign_keys=ON");
  EXPECT_TRUE(uses_->of("DELETE FROM parent").written.meets({"grandchild"}));
}

TEST_F(TableUseTest, NoticesAnInsertThatMayReturnANewKey) {
  for (const char* sql :
       {"INSERT INTO a(v) VALUES(1) RETURNING v", "SELECT 1; REPLACE INTO b SELECT * FROM a RETURNING *"})
    EXPECT_TRUE(uses_->of(sql).returns_new_key) << sql;
  for (const char* sql : {"INSERT INTO a(v) VALUES(1)", "INSERT INTO log VALUES(1) RETURNING *",
                          "UPDATE a SET id = id + 1 RETURNING id", "EXPLAIN INSERT INTO a(v) VALUES(1)"})
    EXPECT_FALSE(uses_->of(sql).returns_new_key) << sql;
}

TEST_F(TableUseTest, NamesWhatIsReadAndWhatIsChanged) {
  expect("SELECT v FROM b", {"b"}, {});
  expect("SELECT count(*) FROM B, main.A", {"a", "b"}, {});
  expect("INSERT INTO a(v) SELECT v FROM b WHERE id=?", {"a", "b"}, {"a"});
  expect("UPDATE b SET v=1 RETURNING id; DELETE FROM log", {"b", "log"}, {"b", "log"});
  expect("INSERT INTO b VALUES(1, 2) ON CONFLICT DO UPDATE SET v=3", {"b"}, {"b"});
  expect("WITH x AS (SELECT 1) SELECT count(*) FROM x, json_each('[1]')", {}, {});
  expect("SELECT 1; BEGIN; -- nothing", {}, {});
  expect("EXPLAIN QUERY PLAN SELECT * FROM b", {"b"}, {});
}

TEST_F(TableUseTest, FollowsViewsTriggersAndForeignKeys) {
  EXPECT_TRUE(uses_->of("SELECT * FROM seen").used.contains({"a", "b"}));
  EXPECT_TRUE(uses_->of("SELECT count(*) FROM seen").used.contains({"a", "b"}));
  EXPECT_TRUE(uses_->of("INSERT INTO changeable VALUES(1)").written.contains({"a"}));
  const TableUse trigger = uses_->of("INSERT INTO with_trigger VALUES(1)");
  EXPECT_TRUE(trigger.written.contains({"with_trigger", "log", "parent", "child", "grandchild"}));
  EXPECT_TRUE(trigger.used.contains({"a", "strict_child"}));
  EXPECT_FALSE(trigger.written.contains({"a"}));
  expect("INSERT INTO child VALUES(1, 2)", {"child", "parent"}, {"child"});
  EXPECT_TRUE(uses_->of("UPDATE parent SET id=3").written.contains({"child"}));
  EXPECT_TRUE(uses_->of("REPLACE INTO parent VALUES(1, 2)").written.contains({"child", "grandchild"}));
}

TEST_F(TableUseTest, WhatReachesBeyondRowsUsesAllTables) {
  for (const char* sql :
       {"CREATE TABLE n(x)", "DROP TABLE b", "ALTER TABLE b ADD z", "CREATE INDEX i ON b(v)", "REINDEX", "ANALYZE",
        "VACUUM", "PRAGMA user_version=3", "PRAGMA foreign_keys=0", "INSERT INTO b VALUES(1, 1); CREATE TABLE n(x)",
        "UPDATE sqlite_sequence SET seq=1", "SELECT * FROM nowhere", "not SQL", "ATTACH 'x' AS y"}) {
    EXPECT_EQ(uses_->of(sql), TableUse::everything()) << sql;
  }
  expect("SELECT seq FROM sqlite_sequence", TableSet::all(), {});
  expect("INSERT INTO log SELECT seq FROM sqlite_sequence", TableSet::all(), {"log"});
  expect("PRAGMA foreign_key_check", TableSet::all(), {});
  expect("PRAGMA table_info(b)", {"sqlite_schema"}, {});
  expect("SELECT name FROM sqlite_master", {"sqlite_schema"}, {});
  EXPECT_EQ(connection_->number("PRAGMA foreign_keys").value_or(-1), 1) << "a PRAGMA took effect by being asked about";
}

TEST_F(TableUseTest, VirtualTablesThatLookAtOthersUseThem) {
  expect("SELECT * FROM own('x')", {"own"}, {});
  EXPECT_TRUE(uses_->of("INSERT INTO own VALUES(1, 2)").written.contains({"own"}));
  EXPECT_FALSE(uses_->of("INSERT INTO own VALUES(1, 2)").used.is_all());
  EXPECT_TRUE(uses_->of("SELECT * FROM outside('x')").used.contains({"outside", "a"}));
  EXPECT_FALSE(uses_->of("SELECT * FROM outside('x')").used.is_all());
  EXPECT_FALSE(uses_->of("SELECT * FROM bare('x')").used.is_all());
  EXPECT_FALSE(uses_->of("SELECT * FROM boxes").used.is_all());
  for (const char* sql : {"SELECT * FROM over_view('x')", "SELECT * FROM words", "SELECT * FROM dbstat"})
    EXPECT_TRUE(uses_->of(sql).used.is_all()) << sql;
  EXPECT_TRUE(uses_->of("SELECT * FROM own_data").used.contains({"own", "own_data"}));
}

TEST_F(TableUseTest, ForgetsWhenTheSchemaChanges) {
  expect("INSERT INTO log VALUES(1)", {"log"}, {"log"});
  run("CREATE TRIGGER later AFTER INSERT ON log BEGIN DELETE FROM b; END");
  expect("INSERT INTO log VALUES(1)", {"b", "log"}, {"b", "log"});
}

// No list of cases is complete: here SQLite itself says which b-trees a statement opens, in its subprograms, too.
TEST_F(TableUseTest, KnowsEveryTableThatTheCompiledStatementOpens) {
  std::map<std::int64_t, std::string> roots;
  {
    auto schema = *connection_->prepare("SELECT rootpage, tbl_name FROM sqlite_schema WHERE rootpage > 0");
    while (schema.step() == SQLITE_ROW)
      roots[sqlite3_column_int64(schema.handle(), 0)] = reinterpret_cast<const char*>(
          sqlite3_column_text(schema.handle(), 1));
  }
  int opened = 0;
  for (const std::string sql :
       {"DELETE FROM parent",
        "DELETE FROM parent WHERE id=1",
        "UPDATE parent SET id=2 WHERE v=1",
        "REPLACE INTO parent VALUES(1, 1)",
        "REPLACE INTO b VALUES(1, 1)",
        "INSERT INTO child VALUES(1, 1)",
        "UPDATE child SET p=3",
        "DELETE FROM child",
        "INSERT INTO grandchild VALUES(1)",
        "INSERT INTO strict_child VALUES(1)",
        "INSERT INTO with_trigger VALUES(1)",
        "INSERT INTO changeable VALUES(1)",
        "SELECT count(*) FROM seen",
        "SELECT max(v) FROM b",
        "INSERT INTO a(v) VALUES(1)",
        "DELETE FROM a",
        "INSERT INTO b VALUES(1, 1) ON CONFLICT(v) DO UPDATE SET v=(SELECT count(*) FROM log)",
        "SELECT EXISTS(SELECT 1 FROM log) OR 1 IN (SELECT v FROM a)",
        "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n+1 FROM r, log) SELECT count(*) FROM r",
        "UPDATE b SET v=a.v FROM a WHERE a.id=b.id RETURNING (SELECT count(*) FROM log)"}) {
    const TableUse use = uses_->of(sql);
    const std::string explain = "EXPLAIN " + sql;
    auto program = connection_->prepare(explain, Connection::Reuse::Fresh);
    ASSERT_TRUE(program) << sql << ": " << program.error().text();
    while (program->step() == SQLITE_ROW) {
      const std::string code = reinterpret_cast<const char*>(sqlite3_column_text(program->handle(), 1));
      const bool clears = code == "Clear", writes = clears || code == "OpenWrite";
      if (!writes && code != "OpenRead" && code != "ReopenIdx") continue;
      const auto root = roots.find(sqlite3_column_int64(program->handle(), clears ? 2 : 3));
      if (root == roots.end() || root->second == "sqlite_sequence") continue;
      ++opened;
      const TableSet& known = writes ? use.written : use.used;
      EXPECT_TRUE(known.contains({root->second})) << sql << ": " << code << " " << root->second;
    }
  }
  EXPECT_GT(opened, 40);
}

}  // namespace
}  // namespace rq::sql
