// The cases that model_test.cc does not generate, and the text of conflicts and refusals.
#include "undo/test_database.h"
#include "undo/workspace.h"

namespace rq::undo {
namespace {

constexpr const char* kShop =
    "CREATE TABLE orders(id INTEGER PRIMARY KEY, code TEXT COLLATE NOCASE UNIQUE ON CONFLICT REPLACE, v);"
    "CREATE TABLE items(id INTEGER PRIMARY KEY, o TEXT REFERENCES orders ON DELETE CASCADE);"
    "INSERT INTO orders VALUES(1, 'a', 5), (2, 'b', 5), (3, 'c', 5); INSERT INTO items VALUES(1, 1), (2, 2), (3, 3);";

std::string obstacles(const Result<Report>& report) {
  if (!report) return report.error().text();
  return list_of(report->conflicts, "; ",
                 [](const Conflict& one) { return one.table + " " + one.row + " " + one.reason; });
}

void expect_undone(const std::string& setup, const std::string& write, const std::string& later = {},
                   const std::string& query = "SELECT 1") {
  SCOPED_TRACE(write);
  TestDatabase db(setup), expected(setup + ";" + later);
  ASSERT_EQ(db.write(write), "");
  db.must(later);
  ASSERT_EQ(obstacles(db.undo()), "");
  ASSERT_EQ(db.run(db.script), "");
  const auto rowids = later.empty() ? TestDatabase::Rowids::Compared : TestDatabase::Rowids::Ignored;
  EXPECT_EQ(db.dump(rowids), expected.dump(rowids));
  EXPECT_EQ(db.rows(query), expected.rows(query));
}

// Neither a script from before the later write nor a new one may change anything.
void expect_prevented(const std::string& write, const std::string& later, const std::string& reason,
                      const char* setup = kShop) {
  SCOPED_TRACE(write + "; " + later);
  TestDatabase db(setup);
  ASSERT_EQ(db.write(write), "");
  ASSERT_EQ(obstacles(db.undo()), "");
  db.must(later);
  const std::string present = db.dump();
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "nothing was undone: ", db.run(db.script));
  EXPECT_EQ(db.dump(), present);
  EXPECT_PRED_FORMAT2(testing::IsSubstring, reason, obstacles(db.undo()));
  EXPECT_EQ(db.script, "");
}

TEST(Undo, ShowsExamplesOfEachKindOfChange) {
  TestDatabase db(kShop);
  ASSERT_EQ(db.write("INSERT INTO orders VALUES(4, 'd', NULL); UPDATE orders SET v = 0 WHERE id < 3;"
                     "DELETE FROM orders WHERE id = 3"),
            "");
  const Result<Report> report = db.undo();
  ASSERT_TRUE(report);
  const auto orders = std::ranges::find(report->tables, "orders", &TableSummary::name);
  ASSERT_NE(orders, report->tables.end());
  const auto text = [](const ChangedRow& one) { return one.change + " " + one.row + " " + one.values; };
  EXPECT_EQ(list_of(orders->examples, "; ", text),
            "deleted id=3 code: 'c', v: 5; updated id=1 v: 5 -> 0; updated id=2 v: 5 -> 0; "
            "inserted id=4 code: 'd', v: NULL");
}

TEST(Undo, ReportsRowsThatDifferOnlyInCaseTypeOrSign) {
  for (const char* const change : {"code = 'AX'", "v = 0", "v = -0.0", "v = '0.0'"})
    expect_prevented("UPDATE orders SET v = 0.0, code = code || 'x'",
                     compose("UPDATE orders SET $1 WHERE id = 1", {change}), "orders id=1 has been changed");
}

TEST(Undo, ReportsLaterRowsThatAreInTheWay) {
  expect_prevented("DELETE FROM orders WHERE id = 3", "INSERT INTO orders(code) VALUES('z')", "orders id=3 a row with");
  expect_prevented("DELETE FROM orders WHERE id = 1", "INSERT INTO orders(code) VALUES('A')", "id=1 would now violate");
  expect_prevented("INSERT INTO orders(id) VALUES(4)", "INSERT INTO items VALUES(9, 4)", "a row of items now refers");
  expect_prevented("DELETE FROM items WHERE id = 1", "DELETE FROM orders WHERE id = 1", "items id=1 refers to a row");
  expect_prevented("INSERT INTO orders(id) VALUES(4)", "CREATE TABLE n(o REFERENCES orders); INSERT INTO n VALUES(4)",
                   "a row of n now refers");
  expect_prevented("INSERT INTO orders(id) VALUES(4)", "ALTER TABLE orders ADD c; UPDATE orders SET c = 1", "changed");
}

TEST(Undo, RefusesWhenLaterWritesDependOnTheSchema) {
  expect_prevented("DELETE FROM orders", "ALTER TABLE orders DROP v", "dropped, renamed or altered since");
  expect_prevented("DROP TABLE items", "CREATE TABLE items(x)", "created again since");
  expect_prevented("CREATE TABLE n(v)", "INSERT INTO n VALUES(1)", "has later rows");
  expect_prevented("CREATE TABLE n(v)", "CREATE INDEX i ON n(v)", "the later index i");
  expect_prevented("CREATE TABLE n(v)", "CREATE VIEW w AS SELECT * FROM n", "the later view w");
  expect_prevented("ALTER TABLE orders RENAME v TO w", "UPDATE orders SET code = 'z' WHERE id = 2",
                   "conflict in row (id=2)");
  expect_prevented("DROP TABLE n; CREATE TABLE n(k PRIMARY KEY)", "INSERT INTO n VALUES(1), (2)", "would now violate",
                   "CREATE TABLE n(k PRIMARY KEY, c NOT NULL UNIQUE)");
  expect_prevented("PRAGMA user_version=1", "PRAGMA user_version=2", "user_version has changed");
}

TEST(Undo, SkippingDoesNotAttachChildrenToAnotherParent) {
  TestDatabase db(kShop);
  db.write("DELETE FROM orders");
  db.must("INSERT INTO orders VALUES(1, 'other', 0), (2, 'b', 5)");
  ASSERT_TRUE(db.undo({.skip_conflicts = true}));
  db.must(db.script);
  EXPECT_EQ(db.rows("SELECT code FROM items JOIN orders ON orders.id = o ORDER BY 1"), (Strings{"'b", "'c"}));
}

TEST(Undo, SkippingDoesNotDuplicateARowWhoseKeyWasChanged) {
  TestDatabase db(kShop);
  db.write("UPDATE items SET id = id + 10");
  db.must("UPDATE items SET o = NULL WHERE id = 12");
  ASSERT_TRUE(db.undo({.skip_conflicts = true}));
  db.must(db.script);
  EXPECT_EQ(db.rows("SELECT id FROM items"), (Strings{"1", "3", "12"}));
}

TEST(Undo, SkipsEachKindOfConflictThatArisesAfterPlanning) {
  for (const auto& [write, later] : std::initializer_list<std::pair<std::string, std::string>>{
           {"UPDATE orders SET v = 0 WHERE id = 1", "UPDATE orders SET v = 1 WHERE id = 1"},
           {"DELETE FROM orders WHERE id = 1", "INSERT INTO orders(code) VALUES('A')"},
           {"DELETE FROM orders WHERE id = 1", "INSERT INTO items VALUES(1, 2)"},
           {"DELETE FROM items WHERE id = 1", "DELETE FROM orders WHERE id = 1"},
           {"INSERT INTO orders(id) VALUES(4); INSERT INTO items VALUES(4, 4)", "INSERT INTO items VALUES(9, 4)"}}) {
    TestDatabase db(kShop), expected(compose("$1$2;$3", {kShop, write, later}));
    db.write(write + "; UPDATE orders SET v = 9 WHERE id = 3");
    ASSERT_TRUE(db.undo({.skip_conflicts = true}));
    db.must(later);
    EXPECT_EQ(db.run(db.script), "");
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "already been applied", db.run(db.script));
    EXPECT_EQ(db.dump(), expected.dump()) << write << "; " << later;
  }
}

TEST(Undo, TheScriptLacksTheValuesThatTheWriteDidNotChange) {
  for (const char* const write : {"UPDATE t SET v = 0", "UPDATE t SET u = -u", "ALTER TABLE t DROP v"}) {
    TestDatabase db("CREATE TABLE t(k PRIMARY KEY, u UNIQUE, v, body); INSERT INTO t VALUES(1, 1, 1, 'long text')");
    db.write(write);
    ASSERT_TRUE(db.undo().value_or(Report()).has_script);
    EXPECT_PRED_FORMAT2(testing::IsNotSubstring, "long text", db.script);
  }
}

TEST(Undo, RowsGetTheDefaultOfAColumnThatTheyNeverHad) {
  for (const auto& [column, value] : {std::pair("DEFAULT (upper('x'))", "'X"),
                                      {"DEFAULT word", "'word"},
                                      {"DEFAULT (1 + 1)", "2"},
                                      {"TEXT NOT NULL", "'"}}) {
    const std::string wide = compose("CREATE TABLE t(k PRIMARY KEY, c $1); INSERT INTO t VALUES(1, 'a')", {column});
    TestDatabase dropped(wide), added("CREATE TABLE t(k PRIMARY KEY); INSERT INTO t VALUES(1), (2)");
    dropped.write("ALTER TABLE t DROP c");
    dropped.must("INSERT INTO t VALUES(2)");
    added.write("DELETE FROM t WHERE k = 2");
    added.must("DROP TABLE t;" + wide);
    for (TestDatabase* const db : {&dropped, &added}) {
      const bool lacks_value = db == &added && wide.find("DEFAULT") == std::string::npos;
      EXPECT_EQ(obstacles(db->undo()).empty(), !lacks_value) << column;
      db->must(db->script);
      EXPECT_EQ(db->rows("SELECT c FROM t ORDER BY k"), lacks_value ? Strings{"'a"} : (Strings{"'a", value}));
    }
  }
}

TEST(Undo, ARangeRestoresWhatOtherWritesStoredWithinIt) {
  TestDatabase db(kShop);
  ASSERT_TRUE(db.write_in_range("UPDATE orders SET v = 0 WHERE id = 1"));
  db.must("UPDATE orders SET v = 6 WHERE id < 3");
  ASSERT_TRUE(db.write_in_range("UPDATE orders SET v = 0 WHERE id > 1"));
  EXPECT_EQ(obstacles(db.undo({.skip_conflicts = true})), "orders id=1 has been changed or deleted since");
  db.must(db.script);
  EXPECT_EQ(db.rows("SELECT v FROM orders ORDER BY id"), (Strings{"6", "6", "5"}));
}

TEST(Undo, ARangeIncludesChangesThatTheTraceCannotLocate) {
  for (const char* const shape : {"(k INTEGER PRIMARY KEY, v)", "(k TEXT PRIMARY KEY, v) WITHOUT ROWID",
                                  "(k PRIMARY KEY, v, rowid, oid, _rowid_)"}) {
    for (const char* const write : {"UPDATE t SET v = 0", "DELETE FROM t", "DROP TABLE t; CREATE TABLE t$1"}) {
      TestDatabase db(compose("CREATE TABLE t$1; INSERT INTO t(k, v) VALUES(7, 1), (8, 2)", {shape}));
      const std::string earlier = db.dump();
      ASSERT_TRUE(db.write_in_range(compose(write, {shape})));
      ASSERT_EQ(obstacles(db.undo()), "");
      db.must(db.script);
      EXPECT_EQ(db.dump(), earlier) << shape << write;
    }
  }
}

TEST(Undo, ComparesTheRowsOfTwoStates) {
  TestDatabase db(kShop);
  db.write("UPDATE orders SET v = 5; VACUUM");
  EXPECT_TRUE(check_same_rows(db.with_states({})));
  db.write("UPDATE orders SET v = 5.0 WHERE id = 2");
  EXPECT_FALSE(check_same_rows(db.with_states({})));
}

TEST(Undo, RefusesARangeThatCannotBeSeparatedFromOtherWrites) {
  for (const Strings& writes :
       std::vector<Strings>{{"UPDATE orders SET v = 0", "UPDATE orders SET v = 6", "between them"},
                            {"DELETE FROM items", "INSERT INTO items VALUES(1, 2)", "between them"},
                            {"INSERT INTO items VALUES(9, 1)", "DELETE FROM items", "between them"},
                            {"DROP TABLE IF EXISTS n", "CREATE TABLE n(v)", "split the range"}}) {
    TestDatabase db(kShop);
    ASSERT_TRUE(db.write_in_range(writes[0]));
    db.must(writes[1]);
    const Result<> again = db.write_in_range(writes[0]);
    EXPECT_PRED_FORMAT2(testing::IsSubstring, writes[2], again ? "" : again.error().text());
  }
}

TEST(Undo, RowsWithoutAKeyAreRestoredOnlyOnce) {
  TestDatabase db("CREATE TABLE t(v); INSERT INTO t VALUES(1), (1), (1)");
  db.write("DELETE FROM t WHERE rowid > 1");
  db.must("INSERT INTO t VALUES(2)");
  EXPECT_EQ(db.undo().value_or(Report()).notes.size(), 1U);
  db.must(db.script);
  EXPECT_NE(db.run(db.script), "");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "an identical row", obstacles(db.undo()));
  EXPECT_EQ(db.rows("SELECT v FROM t"), (Strings{"1", "2", "1", "1"}));
}

TEST(Undo, FailsInAnotherDatabaseAndInAnOpenTransaction) {
  TestDatabase db(kShop), other(std::string(kShop) + "DELETE FROM items; UPDATE orders SET v = 6");
  db.write("DELETE FROM items");
  ASSERT_TRUE(db.undo());
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "another database", other.run(db.script));
  EXPECT_NE(db.run("BEGIN;" + db.script), "");
  for (TestDatabase* const one : {&db, &other}) EXPECT_EQ(one->rows("SELECT * FROM items"), Strings());
}

// Replaces each change in turn with an error, which either ends the transaction or does not, as for a full disk.
TEST(Undo, IsAtomicWhicheverStatementFails) {
  TestDatabase db(std::string(kShop) +
                  "CREATE TABLE s(k INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO s VALUES(1);"
                  "CREATE VIRTUAL TABLE f USING fts5(code, content=orders); INSERT INTO f(f) VALUES('rebuild');"
                  "CREATE VIRTUAL TABLE words USING fts5vocab(f, instance)");
  const std::string earlier = db.dump();
  const std::string write =
      "UPDATE orders SET code = code || 'x'; INSERT INTO f(f) VALUES('rebuild'); DROP TABLE items;"
      "CREATE TABLE n(v); INSERT INTO s VALUES(2); PRAGMA user_version=1";
  db.write(write);
  ASSERT_TRUE(db.undo());
  const std::string damaged = db.dump(), script = db.script, marker = "SAVEPOINT rq_undo;\n";
  for (const char* const action : {"ABORT", "ROLLBACK"}) {
    for (std::size_t at = script.find(marker); at != script.rfind(marker); at = script.find(marker, at + 1)) {
      const std::size_t begin = at + marker.size(), size = script.find('\n', begin) - begin;
      db.run(std::string(script).replace(begin, size,
                                         compose("INSERT OR $1 INTO temp.rq_undo_checks VALUES(1);", {action})));
      db.must("DROP TABLE IF EXISTS temp.rq_undo_sequence; DROP TABLE IF EXISTS temp.rq_undo_checks");
      if (db.dump() == earlier) db.must(write);  // the statement had nothing to do
      ASSERT_EQ(db.dump(), damaged) << action << " in " << script.substr(begin, size);
    }
  }
}

TEST(Undo, IsAtomicWhicheverStatementFailsToMergeOrSkip) {
  const std::string later =
      "UPDATE orders SET v = 1 WHERE id = 1; UPDATE orders SET code = 'z' WHERE id = 2;"
      "INSERT INTO n(k, v) VALUES(3, 3); DELETE FROM n WHERE k = 1; UPDATE n SET v = 9";
  const std::string setup = std::string(kShop) +
                            "INSERT INTO orders(v) VALUES(5), (5);"  // most rows stay, so no key seems to be reused
                            "CREATE TABLE n(k PRIMARY KEY, c, v); INSERT INTO n VALUES(1, 1, 1), (2, 2, 2);";
  const std::string write = "UPDATE orders SET v = 0; DELETE FROM items; ALTER TABLE n DROP c;";
  TestDatabase db(setup), expected(setup + "DELETE FROM items WHERE id = 1;" + later);
  db.write(write);
  ASSERT_TRUE(db.undo({.skip_conflicts = true}));
  const std::string script = db.script, marker = "SAVEPOINT rq_undo;\n";
  for (std::size_t at = script.find(marker); at != std::string::npos; at = script.find(marker, at + 1)) {
    TestDatabase copy(compose("$1$2$3", {setup, write, later}));
    const std::string damaged = copy.dump();
    copy.run(std::string(script).insert(at + marker.size(), "not SQL "));
    EXPECT_TRUE(copy.dump() == damaged || copy.dump() == expected.dump()) << script.substr(at, 200);
  }
  db.must(later + ";" + script);
  EXPECT_EQ(db.dump(), expected.dump());
}

TEST(Undo, ReversesAnExchangeOfUniqueValues) {
  for (const char* const index : {"(v)", "(v + 1)", "(g)"})
    expect_undone(
        compose("CREATE TABLE t(v, g AS (-v)); CREATE UNIQUE INDEX i ON t$1; INSERT INTO t VALUES(1), (2)", {index}),
        "UPDATE t SET v = -v; UPDATE t SET v = 3 + v");
}

TEST(Undo, HandlesUnusualTables) {
  expect_undone("CREATE TABLE t(v INT); INSERT INTO t VALUES(-9223372036854775808)", "UPDATE t SET v = v * 1.0");
  std::string wide = "a, b";
  for (int i = 0; i < 1200; ++i) wide += ", c" + std::to_string(i);
  for (const std::string& shape :
       Strings{"(a COLLATE NOCASE, b, PRIMARY KEY(a COLLATE BINARY)) WITHOUT ROWID", "(a PRIMARY KEY, b)",
               "(a ANY, b ANY) STRICT", "(a, b, rowid, \"x\"\"\n$1\", f, t, u, copies, was, id)", "(" + wide + ")"}) {
    const std::string setup = "CREATE TABLE u" + shape +
                              "; INSERT OR IGNORE INTO u(a, b) VALUES('a', '1'), ('A', 2), (NULL, 3), (NULL, 3)";
    expect_undone(setup, "UPDATE u SET a = 'B' WHERE b = 2; DELETE FROM u WHERE b = 3", "INSERT INTO u(a) VALUES('b')");
    expect_undone(setup, "DROP TABLE u");
  }
  expect_undone("CREATE TABLE t(v); CREATE INDEX i ON t(v) -- why\n; CREATE VIEW w AS SELECT 1 -- why\n",
                "DROP TABLE t; DROP VIEW w");
  expect_undone(
      "PRAGMA encoding='UTF-16le'; CREATE TABLE t(v); INSERT INTO t VALUES(char(233)), (char(97, 0, 98)), (x'01')",
      "DELETE FROM t", "", "SELECT hex(v) FROM t");
  expect_undone("CREATE TABLE t(k INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO t VALUES(9); DELETE FROM t",
                "DROP TABLE t", "VACUUM");
  expect_undone(std::string(kShop) + "PRAGMA foreign_keys=OFF; INSERT INTO items VALUES(8, 8), (9, 9)",
                "DELETE FROM items WHERE id = 9; INSERT INTO orders(id) VALUES(8)");
}

TEST(Undo, HandlesVirtualTables) {
  for (const char* const module : {"rtree(id, a, b, +c)", "fts3(id, a, b)", "fts4(id, a, languageid=b)"}) {
    const std::string setup = compose("CREATE VIRTUAL TABLE t USING $1; INSERT INTO t(id, a, b) VALUES(1, 0.1, 2)",
                                      {module});
    for (const char* const write : {"DROP TABLE t", "UPDATE t SET b = 3"})
      expect_undone(setup, write, "", "SELECT b FROM t");
  }
  expect_undone("CREATE VIRTUAL TABLE t USING fts5(a); INSERT INTO t(t, rank) VALUES('rank', 'bm25(2)')",
                "DROP TABLE t", "", "SELECT * FROM t_config");
}

TEST(Undo, UpdatesFullTextIndexesThatWereCreatedLater) {
  for (const char* const module :
       {"fts4(code, content=orders)", "fts5(code, content=w, content_rowid=id)", "fts5(code, c=w, content_r=id)"})
    expect_undone(std::string(kShop) + "CREATE VIEW w AS SELECT * FROM orders",
                  "UPDATE orders SET code = 'z' WHERE id = 2",
                  compose("CREATE VIRTUAL TABLE f USING $1; INSERT INTO f(f) VALUES('rebuild')", {module}),
                  "SELECT 'b', rowid FROM f WHERE f MATCH 'b' UNION SELECT 'z', rowid FROM f WHERE f MATCH 'z'");
}

TEST(Undo, RefusesAnIndexThatItCannotReconstructUnlessItIsSkipped) {
  for (const char* const content : {"''", "orders"}) {
    TestDatabase db(compose("$1 CREATE VIRTUAL TABLE f USING fts5(code, content=$2)", {kShop, content}));
    db.write("DELETE FROM orders WHERE id = 1; INSERT INTO f(rowid, code) VALUES(7, 'x')");
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "cannot be reversed exactly", obstacles(db.undo()));
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "no such table", obstacles(db.undo({.skip_tables = {"g"}})));
    ASSERT_EQ(obstacles(db.undo({.skip_tables = {"F"}})), "");
    db.must(db.script);
    EXPECT_EQ(db.rows("SELECT count(*) FROM items"), Strings{"3"});
  }
}

}  // namespace
}  // namespace rq::undo
