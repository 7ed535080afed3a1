// The report names exactly the rows whose wrong value a later write has stored again.
#include "undo/test_database.h"

namespace rq::undo {
namespace {

constexpr const char* kPayAll = "UPDATE t SET status = 'paid'";

std::string orders(std::string_view shape = "(k INTEGER PRIMARY KEY, $1)") {
  return "CREATE TABLE t" + compose(shape, {"Status, note DEFAULT ''"}) +
         "; INSERT INTO t(k, status) VALUES(1, 'open'), (2, 'open'), (3, 'open'), (4, 'paid');";
}

// The number in the key of each row.
std::string named_rows(TestDatabase& db) {
  const Result<Report> report = db.undo({.skip_conflicts = true});
  if (!report) return report.error().text();
  return list_of(report->warnings, " ",
                 [](const Conflict& one) { return one.row.substr(one.row.find_first_of("0123456789"), 1); });
}

TEST(UndoRepeatedValues, AnUpdateCountsOnlyIfItAssignsARestoredColumn) {
  for (const char* const shape : {"(k INTEGER PRIMARY KEY, $1)", "(g AS (k + 1), $1, k TEXT PRIMARY KEY)", "(k, $1)",
                                  "($1, j DEFAULT 'x', k REAL, PRIMARY KEY(k, j)) WITHOUT ROWID"}) {
    for (const auto& [later, named] :
         {std::pair("", ""),
          {"UPDATE t SET status = 'paid' WHERE k IN (2, 4)", "2"},
          {"UPDATE t SET note = note", ""},
          {"UPDATE t SET note = 'seen'", ""},
          {"UPDATE t SET (note, STATUS) = ('', 'paid') WHERE k < 3", "1 2"},
          {"UPDATE t SET status = 'void' WHERE k > 1; UPDATE t SET status = 'paid' WHERE k = 3", "3"},
          {"UPDATE t SET status = s FROM (SELECT 'paid' AS s) WHERE k = 1", "1"},
          {"CREATE TABLE p(o); CREATE TRIGGER r AFTER INSERT ON p BEGIN UPDATE t SET note = note;"
           "UPDATE t SET status = 'paid' WHERE k = +new.o; END; INSERT INTO p VALUES(3)",
           "3"}}) {
      for (const char* const encoding : {"", "PRAGMA encoding='UTF-16le';"}) {
        TestDatabase db(encoding + orders(shape));
        db.write(kPayAll);
        db.must(later);
        EXPECT_EQ(named_rows(db), named) << shape << later;
      }
    }
  }
}

TEST(UndoRepeatedValues, AnUpsertAndAnIdenticalNewRowCount) {
  for (const auto& [later, named] :
       {std::pair("INSERT INTO t(k) VALUES(2) ON CONFLICT DO UPDATE SET status = 'paid'", "2"),
        {"INSERT INTO t(k) VALUES(2) ON CONFLICT DO UPDATE SET note = 'seen'", ""},
        {"REPLACE INTO t(k, status) VALUES(2, 'paid')", "2"},
        {"DELETE FROM t WHERE k = 2; INSERT INTO t(k, status) VALUES(2, 'paid'), (5, 'paid')", "2"}}) {
    TestDatabase db(orders());
    db.write(kPayAll);
    db.must(later);
    EXPECT_EQ(named_rows(db), named) << later;
    db.must(db.script);
    EXPECT_EQ(db.rows("SELECT status FROM t WHERE k = 2"), Strings{"'open"});
  }
}

TEST(UndoRepeatedValues, EachRowHasItsOwnRestoredColumns) {
  TestDatabase db(orders());
  db.write("UPDATE t SET status = 'paid' WHERE k = 1; UPDATE t SET note = 'x' WHERE k = 2; INSERT INTO t(k) VALUES(5)");
  db.must("UPDATE t SET note = note");
  EXPECT_EQ(named_rows(db), "2 5");
}

TEST(UndoRepeatedValues, AVirtualTableIsComparedByRows) {
  for (const char* const module : {"fts5(a, b)", "fts4(a, b)", "rtree(id, a, b)"}) {
    TestDatabase db(compose("CREATE VIRTUAL TABLE t USING $1; INSERT INTO t(a, b) VALUES(0, 1), (0, 2)", {module}));
    db.write("UPDATE t SET b = 9");
    db.must("UPDATE t SET b = 9 WHERE rowid = 2");
    EXPECT_EQ(named_rows(db), "2") << module;
  }
}

TEST(UndoRepeatedValues, InARangeOnlyAWriteAfterTheRunOfTheRowCounts) {
  TestDatabase db(orders());
  ASSERT_TRUE(db.write_in_range("UPDATE t SET status = 'paid' WHERE k = 1"));
  db.must("UPDATE t SET status = status");
  ASSERT_TRUE(db.write_in_range(kPayAll));
  db.must("UPDATE t SET status = 'paid' WHERE k = 3");
  EXPECT_EQ(named_rows(db), "1 3");
}

TEST(UndoRepeatedValues, ARowChangeCountsByTheStatementOfItsClient) {
  for (const auto& [original, named] :
       {std::pair("UPDATE t SET note = ?,\"status\"=? WHERE k = 2", "2"),
        {"WITH c AS (SELECT 1) UPDATE t SET (note, [Status]) = (SELECT 1, 2)", "2"},
        {"INSERT INTO t(k) VALUES(2) ON CONFLICT(k) DO UPDATE SET note = 1 ON CONFLICT DO UPDATE SET status = 2", "2"},
        {"UPDATE t SET note = iif(1, status = 1, 'set status = 1') FROM a, b WHERE status = 1 RETURNING k, status",
         ""}}) {
    TestDatabase db(orders());
    db.write(kPayAll);
    db.repeat_row_change("UPDATE t SET status = 'paid' WHERE k = 2", original);
    db.repeat_row_change("UPDATE t SET status = 'paid' WHERE k = 4", kPayAll);
    EXPECT_EQ(named_rows(db), named) << original;
  }
}

TEST(UndoRepeatedValues, AGapInTheReplayIsReportedEvenIfKeysAreTrusted) {
  TestDatabase db(orders());
  db.write(kPayAll);
  db.trace.note_gap();
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "same values again", db.undo({.trust_keys = true}).value().notes.at(0));
}

}  // namespace
}  // namespace rq::undo
