// A new row must never get the values of a deleted row whose key it has.
#include "undo/test_database.h"

namespace rq::undo {
namespace {

constexpr const char* kWrongUpdate = "UPDATE t SET v = 'new'";
constexpr const char* kWrongDrop = "ALTER TABLE t DROP v";
constexpr const char* kReuse = "DELETE FROM t WHERE k = 3; INSERT INTO t(name) VALUES('Di')";

std::string people(std::string_view shape = "(k INTEGER PRIMARY KEY, $1)") {
  return "CREATE TABLE t" + compose(shape, {"name, v DEFAULT 'new', logins DEFAULT 0"}) +
         "; INSERT INTO t(k, name, v) VALUES(1, 'Ada', 'a'), (2, 'Bo', 'b'), (3, 'Cy', 'c');";
}

std::string values_in(TestDatabase& db) {
  return db.rows("SELECT group_concat(name || '=' || v, ' ' ORDER BY name) FROM t").at(0).substr(1);
}

// Applies the rest.
std::size_t skipped_conflicts(TestDatabase& db) {
  const Result<Report> report = db.undo({.skip_conflicts = true});
  EXPECT_TRUE(report) << report.error().text();
  db.must(db.script);
  return report.value_or(Report()).conflicts.size();
}

TEST(UndoReplacement, TheTraceFindsANewRowUnderAnyKindOfKey) {
  for (const char* const shape : {"(k INTEGER PRIMARY KEY, $1)", "($1, k TEXT PRIMARY KEY)", "(k REAL PRIMARY KEY, $1)",
                                  "(j DEFAULT x'01', g AS (1), $1, k, PRIMARY KEY(k, j)) WITHOUT ROWID"}) {
    for (const char* const later :
         {"DELETE FROM t WHERE k = 2; INSERT INTO T(k, name) VALUES(2, 'Di')",
          "REPLACE INTO t(k, name) VALUES(2, 'Di')",
          "INSERT INTO t(k, name) VALUES(9, 'Di'); UPDATE OR REPLACE t SET k = 2 WHERE k = 9"}) {
      for (const char* const write : {kWrongUpdate, kWrongDrop}) {
        SCOPED_TRACE(compose("$1; $2; $3", {shape, write, later}));
        TestDatabase db((write == kWrongDrop ? "PRAGMA encoding='UTF-16le';" : "") + people(shape));
        db.write(write);
        db.must(compose("$1; UPDATE t SET logins = 1, k = k", {later}));
        EXPECT_EQ(skipped_conflicts(db), 1U);
        EXPECT_EQ(values_in(db), "Ada=a Cy=c Di=new");
      }
    }
  }
}

TEST(UndoReplacement, TheScriptFindsAKeyThatSQLiteHasAssignedAgainSincePlanning) {
  for (const char* const write : {kWrongUpdate, kWrongDrop}) {
    for (const bool skip : {false, true}) {
      TestDatabase db(people());
      db.write(write);
      ASSERT_TRUE(db.undo({.skip_conflicts = skip}));
      db.must(kReuse);
      const std::string error = db.run(db.script);
      if (!skip || write == kWrongDrop) {
        EXPECT_PRED_FORMAT2(testing::IsSubstring, "nothing was undone: t (k=3): may have been replaced", error);
        EXPECT_EQ(skipped_conflicts(db), 1U);
      }
      EXPECT_EQ(values_in(db), "Ada=a Bo=b Di=new");
    }
  }
}

TEST(UndoReplacement, TheUsualUpdatesOfTheLastRowAreNoConflict) {
  for (const auto& [shape, earlier] : {std::pair("(k INTEGER PRIMARY KEY AUTOINCREMENT, $1)", ""),
                                       {"(k INTEGER PRIMARY KEY, $1)", "UPDATE t SET logins = 1 WHERE k = 1"}}) {
    TestDatabase db(people(shape));
    db.write(kWrongUpdate);
    db.must(earlier);
    ASSERT_TRUE(db.undo());
    db.must("UPDATE t SET logins = 2;" + db.script);
    EXPECT_EQ(values_in(db), "Ada=a Bo=b Cy=c");
  }
}

TEST(UndoReplacement, WithoutACompleteTraceEachChangedRowIsAConflict) {
  TestDatabase db(people());
  db.write(kWrongUpdate);
  db.must("UPDATE t SET logins = 1 WHERE k = 1");
  db.trace.note_gap();
  EXPECT_EQ(skipped_conflicts(db), 1U);
  EXPECT_EQ(values_in(db), "Ada=new Bo=b Cy=c");
}

TEST(UndoReplacement, AnotherUndoReplacesNoRowByRestoringAColumn) {
  TestDatabase db(people("(k INTEGER PRIMARY KEY, $1, w)")),
      other(people("(k INTEGER PRIMARY KEY, $1, w)") + kWrongDrop);
  other.write("ALTER TABLE t DROP w");
  ASSERT_TRUE(other.undo());
  db.write(kWrongDrop);
  db.must("ALTER TABLE t DROP w;" + other.script + "UPDATE t SET logins = 1;" + kReuse);
  EXPECT_EQ(skipped_conflicts(db), 1U);
  EXPECT_EQ(values_in(db), "Ada=a Bo=b Di=new");
}

TEST(UndoReplacement, AnotherUndoCanReuseAKey) {
  TestDatabase db(people()), other(people() + kWrongUpdate + ";" + kReuse);
  other.write("DELETE FROM t WHERE k = 3");
  ASSERT_TRUE(other.undo());
  db.write(kWrongUpdate);
  db.must("DELETE FROM t WHERE k = 3;" + other.script);
  EXPECT_EQ(skipped_conflicts(db), 1U);
  EXPECT_EQ(values_in(db), "Ada=a Bo=b Di=new");
}

TEST(UndoReplacement, ALaterValueStaysWithARowWhoseKeyTheMistakeHasChanged) {
  const std::string copy =
      "CREATE TABLE s(k INTEGER PRIMARY KEY, name, v DEFAULT 'new', logins DEFAULT 0);"
      "INSERT INTO s SELECT k % 3 + 1, name, v, 0 FROM t;";
  const std::string swap = "ALTER TABLE t RENAME TO o; ALTER TABLE s RENAME TO t; ALTER TABLE o RENAME TO s;";
  for (const std::string& write : Strings{"UPDATE t SET k = -k; UPDATE t SET k = -k % 3 + 1",
                                          "DELETE FROM t; INSERT INTO t SELECT * FROM s", swap}) {
    for (const bool is_range : {false, true}) {
      TestDatabase db(compose("$1$2$3$3", {people(), copy, swap}));
      EXPECT_TRUE(is_range ? db.write_in_range(write).has_value() : db.write(write).empty());
      db.must("UPDATE t SET logins = 9 WHERE name = 'Ada'");
      EXPECT_EQ(skipped_conflicts(db), 3U) << write;
      EXPECT_EQ(db.rows("SELECT name, logins FROM t ORDER BY 1"), (Strings{"'Ada,9", "'Bo,0", "'Cy,0"})) << write;
    }
  }
}

TEST(UndoReplacement, AReplacementIsReversedAsADeletionAndAnInsertion) {
  const std::string setup = people("(k TEXT PRIMARY KEY COLLATE RTRIM, $1) WITHOUT ROWID");
  for (const char* const key : {"3", "'3 '"}) {
    const std::string replace = compose("REPLACE INTO t(k, name) VALUES($1, 'Di')", {key});
    TestDatabase db(setup), undone(setup + replace);
    db.write(replace);
    ASSERT_TRUE(db.undo());
    EXPECT_EQ(undone.write(db.script), "");
    for (TestDatabase* const one : {&db, &undone}) {
      one->must("UPDATE t SET logins = 9");
      EXPECT_EQ(skipped_conflicts(*one), 1U) << key;
    }
  }
}

TEST(UndoReplacement, AReuseBetweenTheRunsOfARangeMakesTheScriptCheckEachRow) {
  TestDatabase db(people());
  ASSERT_TRUE(db.write_in_range("UPDATE t SET v = 'new' WHERE k = 1"));
  db.must(kReuse);
  ASSERT_TRUE(db.write_in_range("UPDATE t SET v = 'new' WHERE k = 2"));
  ASSERT_TRUE(db.undo({.skip_conflicts = true}));
  db.must("REPLACE INTO t(k, name) VALUES(1, 'Ed');" + db.script);
  EXPECT_EQ(values_in(db), "Bo=b Di=new Ed=new");
}

TEST(UndoReplacement, AfterAReuseTheUsualUpdatesAreStillNoConflict) {
  for (const char* const write : {kWrongUpdate, kWrongDrop}) {
    TestDatabase db(people());
    db.write(write);
    db.must(compose("$1; UPDATE t SET logins = 1 WHERE k = 1", {kReuse}));
    ASSERT_TRUE(db.undo({.skip_conflicts = true}));
    db.must("UPDATE t SET logins = 2;" + db.script);
    EXPECT_EQ(values_in(db), "Ada=a Bo=b Di=new");
  }
}

TEST(UndoReplacement, UpdatedColumnsAreComparedIfTheOthersMayNotShowAReuse) {
  for (const char* const reuse : {"3, 'Di', 'new', 0, 30", "0, 'Di', 'new', 0, 99"}) {  // the same seat; a supplied key
    TestDatabase db(people("(k INTEGER PRIMARY KEY, $1, seat)") +
                    "INSERT INTO t(k) VALUES(0); UPDATE t SET seat = 10 * k");
    db.write("UPDATE t SET v = 'new' WHERE k IN (1, 2)");
    db.must(compose("UPDATE t SET name = 'Al' WHERE k = 1; REPLACE INTO t VALUES($1)", {reuse}));
    ASSERT_TRUE(db.undo({.skip_conflicts = true}));
    db.must("REPLACE INTO t VALUES(2, 'Ed', 'new', 0, 20);" + db.script);
    EXPECT_EQ(db.rows("SELECT v FROM t WHERE k IN (1, 2)"), (Strings{"'a", "'new"})) << reuse;
  }
}

TEST(UndoReplacement, TheSummaryNamesTheColumnsThatTheScriptDoesNotCompare) {
  for (const char* const earlier : {"", kReuse}) {
    TestDatabase db(people());
    db.write(kWrongUpdate);
    db.must(compose("$1; UPDATE t SET logins = 1 WHERE k = 1", {earlier}));
    const Strings notes = db.undo({.skip_conflicts = true}).value().notes;
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "differs only in column logins,", notes.empty() ? "" : notes.front());
  }
}

TEST(UndoReplacement, AUniqueColumnIdentifiesRowsAlthoughOneWasRenamed) {
  TestDatabase db(people() + "CREATE UNIQUE INDEX i ON t(name)");
  db.write(kWrongDrop);
  db.must(compose("$1; UPDATE t SET name = 'Al', logins = 1 WHERE k = 1", {kReuse}));
  ASSERT_TRUE(db.undo({.skip_conflicts = true}));
  db.must("UPDATE t SET logins = 2;" + db.script);
  EXPECT_EQ(values_in(db), "Al=a Bo=b Di=new");
}

constexpr const char* kCards =
    "CREATE TABLE card(no PRIMARY KEY, owner REFERENCES t); INSERT INTO card SELECT v, k FROM t";
constexpr const char* kOwners = "SELECT group_concat(name || '=' || no, ' ' ORDER BY no) FROM card JOIN t ON k = owner";

TEST(UndoReplacement, ANewParentDoesNotGetTheChildrenOfTheOldOne) {
  for (const char* const write : {"DELETE FROM card", "UPDATE card SET owner = NULL", "DROP TABLE card"}) {
    for (const auto& [earlier, later] : {std::pair(kReuse, ""), {"", kReuse}}) {
      TestDatabase db(people() + kCards);
      db.write(write);
      db.must(compose("$1; ALTER TABLE t ADD w; UPDATE t SET logins = 1", {earlier}));
      ASSERT_TRUE(db.undo({.skip_conflicts = true}));
      db.must(compose("$1; UPDATE t SET logins = 2; $2", {later, db.script}));
      EXPECT_EQ(db.rows(kOwners), Strings{"'Ada=a Bo=b"}) << write << later;
    }
  }
}

// The file sees the same state after this update as after kReuse.
constexpr const char* kRenameNewest = "UPDATE t SET name = 'Di', v = 'new' WHERE k = 3;";

TEST(UndoReplacement, EachRefusalAfterAnUpdateOfTheNewestParentNamesTheFlagThatAvoidsIt) {
  for (const char* const write : {"DELETE FROM card", "DELETE FROM card WHERE owner = 3",
                                  "UPDATE card SET owner = NULL", "DROP TABLE card", "ALTER TABLE card DROP owner"}) {
    for (const Options& options : {Options{}, Options{.skip_conflicts = true}, Options{.trust_keys = true}}) {
      TestDatabase db(people() + kCards);
      db.write(write);
      ASSERT_TRUE(db.undo(options));
      const std::string error = db.run(kRenameNewest + db.script);
      EXPECT_EQ((error + db.printed).find("-trust-keys") == std::string::npos, options.trust_keys) << write << error;
      EXPECT_EQ(db.rows(kOwners) == Strings{"'Ada=a Bo=b Di=c"}, options.trust_keys) << write;
    }
  }
}

TEST(UndoReplacement, AConflictInAnAlteredTableNamesTheFlag) {
  TestDatabase db(people() + kCards);
  db.write("ALTER TABLE card RENAME owner TO holder");
  db.must("PRAGMA foreign_keys=OFF;" + std::string(kReuse));
  const Result<Report> report = db.undo();
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "-trust-keys", report ? "" : report.error().text());
}

TEST(UndoReplacement, AReferenceThatTheWriteHasKeptNeedsNoCheckOfItsParent) {
  for (const char* const key : {"PRIMARY KEY", ""}) {
    for (const char* const write : {"UPDATE card SET x = 1", "ALTER TABLE card ADD y", "ALTER TABLE card DROP x",
                                    "REPLACE INTO card(rowid, no, owner, x) SELECT rowid, no, owner, 1 FROM card"}) {
      const std::string setup = people() + compose("CREATE TABLE card(no $1, owner REFERENCES t, x);", {key}) +
                                "INSERT INTO card SELECT v, k, 0 FROM t;";
      TestDatabase db(setup), without_write(setup + kRenameNewest);
      db.write(write);
      ASSERT_TRUE(db.undo());
      EXPECT_EQ(db.run(kRenameNewest + db.script), "") << key << write;
      EXPECT_EQ(db.dump(), without_write.dump()) << key << write;
    }
  }
}

TEST(UndoReplacement, FindsANewParentForADroppedColumnAndUnderAUniqueValue) {
  TestDatabase dropped(people() + kCards);
  dropped.write("ALTER TABLE card DROP owner");
  dropped.must(kReuse);
  EXPECT_EQ(skipped_conflicts(dropped), 1U);
  EXPECT_EQ(dropped.rows(kOwners), Strings{"'Ada=a Bo=b"});

  TestDatabase db(people("(k INTEGER PRIMARY KEY, $1, UNIQUE(name))") +
                  "CREATE TABLE card(owner REFERENCES t(name)); INSERT INTO card VALUES('Ada'), ('Cy')");
  db.write("DELETE FROM card");
  db.must("UPDATE OR REPLACE t SET name = 'Cy' WHERE k = 2");
  EXPECT_EQ(skipped_conflicts(db), 1U);
  EXPECT_EQ(db.rows("SELECT owner FROM card"), Strings{"'Ada"});
}

TEST(UndoReplacement, FindsANewParentAfterARenameAndInASkippedTable) {
  for (const auto& [rename, name] : {std::pair("TO s", "s"), {"k TO j", "t"}, {"name TO n", "t"}}) {
    const std::string later = compose(
        "ALTER TABLE t RENAME $1; DELETE FROM $2 WHERE v = 'c'; INSERT INTO $2 VALUES(3, 'Di', 'c', 0)",
        {rename, name});
    TestDatabase db(people() + kCards);
    db.write("DELETE FROM card");
    db.must(later);
    EXPECT_EQ(skipped_conflicts(db), 1U) << later;
  }
  TestDatabase db(people() + kCards);
  db.write(compose("DELETE FROM card; $1", {kReuse}));
  EXPECT_EQ(db.undo({.skip_tables = {"t"}}).value().conflicts.size(), 1U);
}

TEST(UndoReplacement, AParentKeepsItsChildrenAfterARebuildOrIfItsUniqueValuesRemain) {
  const std::string unique = people("(k INTEGER PRIMARY KEY, $1, UNIQUE(name))");
  for (const auto& [setup, later] :
       {std::pair(unique + "CREATE UNIQUE INDEX i ON t(lower(name));", ""),
        {unique, "DELETE FROM t WHERE k = 3; INSERT INTO t VALUES(3, 'Cy', 'c', 1)"},
        {people(),
         "CREATE TABLE s(k INTEGER PRIMARY KEY, name, v, logins); INSERT INTO s SELECT k, name, v, 1 FROM t;"
         "DROP TABLE t; ALTER TABLE s RENAME TO t"}}) {
    TestDatabase db(setup + kCards);
    db.write("DELETE FROM card");
    db.must(later);
    ASSERT_TRUE(db.undo());
    EXPECT_EQ(db.run("UPDATE t SET logins = 2 WHERE k = 3;" + db.script), "");
    EXPECT_EQ(db.rows(kOwners), Strings{"'Ada=a Bo=b Cy=c"}) << later;
  }
}

TEST(UndoReplacement, AnIndexThatANewParentCanMatchByChanceDoesNotIdentifyIt) {
  for (const char* const index : {"tenant, k", "tenant, mail", "mail", "tenant, k, mail"}) {
    const char* const reuse = "DELETE FROM t WHERE k = 3; INSERT INTO t(name, tenant) VALUES('Di', 3)";
    for (const auto& [earlier, later] : {std::pair(reuse, ""), {"", reuse}}) {
      TestDatabase db(compose("$1; UPDATE t SET tenant = k, mail = nullif(v, 'c'); CREATE UNIQUE INDEX i ON t($2); $3",
                              {people("(k INTEGER PRIMARY KEY, $1, tenant, mail)"), index, kCards}));
      db.write("DELETE FROM card");
      db.must(earlier);
      ASSERT_TRUE(db.undo({.skip_conflicts = true}));
      db.must(compose("$1; $2", {later, db.script}));
      EXPECT_EQ(db.rows(kOwners), Strings{"'Ada=a Bo=b"}) << index << later;
    }
  }
}

TEST(UndoReplacement, TheOnlyColumnThatTellsParentsApartIsComparedUnlessItChangesInMostRows) {
  const char* const update_all = "UPDATE t SET name = name || 1";
  for (const Strings& one : {Strings{"UPDATE t SET name = 'Al' WHERE k = 1", kReuse, "'Al=a Bo=b"},
                             Strings{update_all, update_all, "'Ada11=a Bo11=b Cy11=c"}}) {
    TestDatabase db(people() + kCards + ";" + kWrongUpdate);
    db.write("DELETE FROM card");
    db.must(one[0]);
    ASSERT_TRUE(db.undo({.skip_conflicts = true}));
    db.must(one[1] + ";" + db.script);
    EXPECT_EQ(db.rows(kOwners), Strings{one[2]});
  }
}

TEST(UndoReplacement, ACompositeReferenceIsCheckedLikeASimpleOne) {
  for (const auto& [name, owners] : {std::pair("Di", "'Ada=a Bo=b"), {"Cy", "'Ada=a Bo=b Cy=c"}}) {
    const std::string reuse = compose("DELETE FROM t WHERE k = 3; INSERT INTO t(name) VALUES('$1');", {name});
    for (const bool is_later : {false, true}) {
      TestDatabase db(people("(k INTEGER PRIMARY KEY, $1, org DEFAULT 7, UNIQUE(org, k), UNIQUE(org, name))") +
                      "CREATE TABLE card(no PRIMARY KEY, org, owner, FOREIGN KEY(org, owner) REFERENCES t(org, k));"
                      "INSERT INTO card SELECT v, org, k FROM t");
      db.write("DELETE FROM card");
      db.must(is_later ? "" : reuse);
      ASSERT_TRUE(db.undo({.skip_conflicts = true}));
      db.must((is_later ? reuse : "") + db.script);
      EXPECT_EQ(db.rows(kOwners), Strings{owners}) << is_later;
    }
  }
}

// Without the mistake, the children would have stayed with the key too.
TEST(UndoReplacement, AParentThatReplaceHasOverwrittenKeepsItsChildren) {
  for (const char* const shape :
       {"(k INTEGER PRIMARY KEY, $1)", "(k PRIMARY KEY, $1)", "(k PRIMARY KEY, $1) WITHOUT ROWID"}) {
    for (const auto& [later, conflicts] :
         {std::pair("REPLACE INTO t SELECT k, name, v, 1 FROM t", 0U),
          {"DELETE FROM t WHERE k = 3; REPLACE INTO t(k, name) VALUES(3, 'Di'), (3, 'Ed')", 1U},
          {"UPDATE OR REPLACE t SET k = 3 WHERE k = 4", 1U},
          {"CREATE UNIQUE INDEX i ON t(name); REPLACE INTO t(k, name) VALUES(9, 'Cy'), (3, 'Di')", 1U},
          {"CREATE TRIGGER r AFTER INSERT ON t WHEN new.k = 9 BEGIN DELETE FROM t WHERE k = 3;"
           "INSERT INTO t(k, name) VALUES(3, 'Di'); END; INSERT INTO t(k) VALUES(9)",
           1U}}) {
      TestDatabase db(people(shape) + kCards + "; INSERT INTO t(k) VALUES(4)");
      db.write("DELETE FROM card");
      db.must(later);
      EXPECT_EQ(skipped_conflicts(db), conflicts) << shape << later;
    }
  }
}

TEST(UndoReplacement, InARangeEachChildNeedsTheParentOfItsRun) {
  TestDatabase db(people() + kCards);
  ASSERT_TRUE(db.write_in_range("DELETE FROM card"));
  db.must(compose("$1; INSERT INTO card VALUES('d', 3)", {kReuse}));
  ASSERT_TRUE(db.write_in_range("DELETE FROM card"));
  db.must("UPDATE t SET logins = 1");
  EXPECT_EQ(skipped_conflicts(db), 1U);
  EXPECT_EQ(db.rows(kOwners), Strings{"'Ada=a Bo=b Di=d"});
}

TEST(UndoReplacement, TheSummarySaysThatChildrenStayWithTheKeyOfAReplacedParent) {
  TestDatabase db(people() + kCards);
  db.write("REPLACE INTO t(k, name) VALUES(3, 'Di')");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "later rows of card", db.undo().value().notes.at(0));
}

TEST(UndoReplacement, ComparesMoreColumnsThanOneQueryCanAggregate) {
  std::string columns;
  for (int i = 0; i < 1200; ++i) columns += ", c" + std::to_string(i) + " TEXT";
  TestDatabase db(people("(k INTEGER PRIMARY KEY, $1" + columns + ")"));
  db.write(kWrongUpdate);
  EXPECT_EQ(skipped_conflicts(db), 0U);
  EXPECT_EQ(values_in(db), "Ada=a Bo=b Cy=c");
}

TEST(UndoReplacement, InARangeOnlyAKeyThatIsReusedAfterItsRunIsAConflict) {
  TestDatabase db(people());
  ASSERT_TRUE(db.write_in_range("UPDATE t SET v = 'new' WHERE k = 3"));
  db.must(compose("$1; INSERT INTO t(name, v) VALUES('E', 'e')", {kReuse}));
  ASSERT_TRUE(db.write_in_range(kWrongUpdate));
  db.must("UPDATE t SET name = 'Ed' WHERE k = 4");
  EXPECT_EQ(skipped_conflicts(db), 1U);
  EXPECT_EQ(values_in(db), "Ada=a Bo=b Di=new Ed=e");
}

TEST(UndoReplacement, ARangeDoesNotMergeTwoRowsWithOneKey) {
  for (const char* const second : {"UPDATE t SET logins = 5", "DELETE FROM t WHERE k = 3"}) {
    TestDatabase db(people());
    ASSERT_TRUE(db.write_in_range(kWrongUpdate));
    db.must(kReuse);
    const Result<> added = db.write_in_range(second);
    EXPECT_PRED_FORMAT2(testing::IsSubstring, "between them", added ? "" : added.error().text());
  }
}

TEST(UndoReplacement, FindsNewRowsThatResembleTheOldOnes) {
  const std::string plain = people();
  const std::string exchange =
      "CREATE TABLE s(k INTEGER PRIMARY KEY, name, v, logins); INSERT INTO s VALUES(1, 'X', 'new', 0);"
      "DROP TABLE t; ALTER TABLE s RENAME TO t";
  const std::string long_value = "hex(zeroblob(600))";
  for (const Strings& one : std::vector<Strings>{
           // setup, mistake, before planning, after planning, result
           {plain, kWrongUpdate, "UPDATE t SET name = 'Al' WHERE k = 1", kReuse, "Al=a Bo=b Di=new"},
           {plain, kWrongUpdate, "", "DELETE FROM t; INSERT INTO t(name) VALUES('X'), ('Y'), ('Cy')",
            "Cy=c X=new Y=new"},
           {plain, kWrongUpdate, kReuse, "REPLACE INTO t(k, name) VALUES(1, 'Ed')", "Bo=b Di=new Ed=new"},
           {plain, kWrongDrop, "REPLACE INTO t(k, name) VALUES(3, 'Cy')", "", "Ada=a Bo=b Cy=new"},
           {plain + "ALTER TABLE t RENAME TO o; ALTER TABLE o RENAME TO t", kWrongDrop,
            "REPLACE INTO t(k, name) VALUES(3, 'Cy'); ALTER TABLE t RENAME TO o; ALTER TABLE o RENAME TO t", "",
            "Ada=a Bo=b Cy=new"},
           {plain, kWrongUpdate, exchange, "", "X=new"},
           {compose("$1 UPDATE t SET logins = $2", {plain, long_value}), kWrongUpdate, "",
            "DELETE FROM t WHERE k = 3; INSERT INTO t(name, logins) VALUES('Cy', " + long_value + " || 1)",
            "Ada=a Bo=b Cy=new"},
           {plain, "UPDATE t SET v = 'new' WHERE k < 3", kReuse, "REPLACE INTO t(k, name) VALUES(2, 'Ed')",
            "Ada=a Di=new Ed=new"},
           {people("(k TEXT PRIMARY KEY COLLATE RTRIM, $1)"), kWrongUpdate,
            "REPLACE INTO t(k, name) VALUES('3 ', 'Di')", "", "Ada=a Bo=b Di=new"}}) {
    TestDatabase db(one[0]);
    db.write(one[1]);
    db.must(one[2]);
    ASSERT_TRUE(db.undo({.skip_conflicts = true}));
    db.must(one[3] + ";" + db.script);
    EXPECT_EQ(values_in(db), one[4]) << one[2] << one[3];
  }
}

TEST(UndoReplacement, FindsAnotherTableUnderTheSameName) {
  for (const char* const shape : {"(k INTEGER PRIMARY KEY, $1)", "(k PRIMARY KEY, $1) WITHOUT ROWID"}) {
    const std::string columns = compose(shape, {"name, v DEFAULT 'new', logins DEFAULT 0"});
    const std::string other = "CREATE TABLE s" + columns + "; INSERT INTO s(k, name) VALUES(1, 'X'), (2, 'Bo')";
    for (const char* const exchange :
         {"ALTER TABLE t RENAME TO o; ALTER TABLE s RENAME TO T; ALTER TABLE o RENAME TO s",
          "DROP TABLE t; CREATE TABLE o$1; INSERT INTO o SELECT * FROM s; ALTER TABLE o RENAME TO t",
          "DROP TABLE t; CREATE TABLE t$1; INSERT INTO t SELECT * FROM s"}) {
      SCOPED_TRACE(columns + exchange);
      TestDatabase db(people(shape) + other);
      db.write(kWrongUpdate);
      db.must(compose(exchange, {columns}));
      EXPECT_EQ(skipped_conflicts(db), 2U);
      EXPECT_EQ(values_in(db), "Bo=b X=new");
    }
  }
}

TEST(UndoReplacement, OtherSchemaChangesReplaceNoRow) {
  TestDatabase db(people() + "CREATE TABLE s(k PRIMARY KEY)");
  db.write(kWrongUpdate);
  db.must(
      "ALTER TABLE s RENAME TO o; CREATE TEMP TABLE x(k); ALTER TABLE x RENAME TO t; DROP TABLE temp.t;"
      "ALTER TABLE t ADD w; VACUUM; UPDATE t SET logins = 1");
  EXPECT_EQ(skipped_conflicts(db), 0U);
  EXPECT_EQ(values_in(db), "Ada=a Bo=b Cy=c");
}

TEST(UndoReplacement, TheOperatorCanDeclareThatKeysIdentifyRows) {
  TestDatabase db(people());
  db.write(kWrongDrop);
  db.must("REPLACE INTO t VALUES(1, 'Ada', 1)");
  ASSERT_TRUE(db.undo({.trust_keys = true}));
  db.must("UPDATE t SET name = upper(name);" + db.script);
  EXPECT_EQ(values_in(db), "ADA=a BO=b CY=c");
}

}  // namespace
}  // namespace rq::undo
