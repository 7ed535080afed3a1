// What the journal records when rows change without SQLite's preupdate hook reporting them.
#include <gtest/gtest.h>

#include <array>

#include "executor/settings.h"
#include "executor/test_rig.h"

namespace rq::executor {
namespace {

using test::execute;

// What extensions do from inside a statement: write_blob(table) overwrites the first byte of `a` in row 1, and
// run(sql).
void write_blob(sqlite3_context* context, int /*count*/, sqlite3_value** values) {
  sqlite3_blob* blob = nullptr;
  const auto* table = reinterpret_cast<const char*>(sqlite3_value_text(values[0]));
  int code = sqlite3_blob_open(sqlite3_context_db_handle(context), "main", table, "a", 1, 1, &blob);
  for (int i = 0; i < 2 && code == SQLITE_OK; ++i) code = sqlite3_blob_write(blob, "x", 1, 0);
  sqlite3_blob_close(blob);
  if (code != SQLITE_OK) sqlite3_result_error_code(context, code);
}
void run(sqlite3_context* context, int /*count*/, sqlite3_value** values) {
  const auto* text = reinterpret_cast<const char*>(sqlite3_value_text(values[0]));
  sqlite3_result_int(context, sqlite3_exec(sqlite3_context_db_handle(context), text, nullptr, nullptr, nullptr));
}
int add_functions(sqlite3* db, char** /*error*/, const sqlite3_api_routines* /*api*/) {
  sqlite3_create_function(db, "run", 1, SQLITE_UTF8, nullptr, run, nullptr, nullptr);
  return sqlite3_create_function(db, "write_blob", 1, SQLITE_UTF8, nullptr, write_blob, nullptr, nullptr);
}

// The record of one request on a database where `t` has a row and `empty` has none. Pieces are separated by "| ".
std::string record_of(const pb::Request& request, std::uint32_t rules = kNewestApplyRules) {
  constexpr std::array kOps = {"", "insert ", "update ", "delete "};
  constexpr std::array kCauses = {"", "dropped ", "renamed ", "altered ", "blob ", "uncaptured "};
  test::Rig rig;
  rig.options().capture = true;
  rig.options().apply_rules = rules;
  sqlite3_auto_extension(reinterpret_cast<void (*)()>(add_functions));
  rig.open();
  sqlite3_cancel_auto_extension(reinterpret_cast<void (*)()>(add_functions));
  rig.apply({execute({"CREATE TABLE t(a, b)", "INSERT INTO t VALUES(x'00', 2)", "CREATE TABLE empty(a)",
                      "CREATE VIRTUAL TABLE f USING fts5(a)", "INSERT INTO f VALUES('word')"})});
  const auto reader = rig.executor().journal().read(rig.executor().applied_index());
  rig.apply({request});
  std::string out;
  for (auto piece = reader->next({}); piece; piece = reader->next({})) {
    for (const journal::Row& row : piece->rows)
      out.append(kOps.at(static_cast<std::size_t>(row.op))).append(piece->tables[row.table].name) += ' ';
    for (const journal::Invalidation& table : piece->invalidated)
      out.append(kCauses.at(static_cast<std::size_t>(table.cause))).append(table.table) += ' ';
    if (!piece->reset.empty()) out += "reset ";
    if (!piece->last) out += "| ";
  }
  return out;
}
std::string record_of(const std::string& sql, std::uint32_t rules = kNewestApplyRules) {
  return record_of(execute({sql}), rules);
}

TEST(CaptureDdl, InvalidatesATableWhoseRowsChange) {
  EXPECT_EQ(record_of("DROP TABLE T"), "dropped t ");
  EXPECT_EQ(record_of("DROP TABLE t; CREATE TABLE t(a, b)"), "dropped t ");
  EXPECT_EQ(record_of("ALTER TABLE t RENAME TO u"), "renamed t renamed u ");
  for (const std::string change : {"ADD c DEFAULT 42", "ADD c NOT NULL DEFAULT ''", "DROP b", "RENAME b TO c"})
    EXPECT_EQ(record_of("ALTER TABLE t " + change), "altered t ") << change;
}

TEST(CaptureDdl, LeavesOtherTablesAlone) {
  for (const char* sql :
       {"ALTER TABLE t ADD c", "ALTER TABLE t ADD c DEFAULT NULL", "ALTER TABLE t ADD c AS (b + 1)",
        "CREATE INDEX i ON t(a)", "DROP TABLE empty", "ALTER TABLE empty ADD c DEFAULT 1",
        "ALTER TABLE empty RENAME TO other", "DROP TABLE IF EXISTS missing", "EXPLAIN DROP TABLE t",
        "ALTER TABLE t RENAME TO empty", "CREATE VIEW IF NOT EXISTS t AS SELECT 1", "BEGIN; DROP TABLE t; ROLLBACK",
        "SAVEPOINT s; ALTER TABLE t DROP b; ROLLBACK TO s; RELEASE s"})
    EXPECT_EQ(record_of(sql), "") << sql;
  EXPECT_EQ(record_of(execute({"DROP TABLE t", "SELECT missing"}, {.transaction = true})), "");
}

TEST(CaptureDdl, AlterColumnInvalidatesATableOnlyIfValuesAreConverted) {
  const std::string alter = "ALTER TABLE t ALTER COLUMN b TO b ";
  EXPECT_EQ(record_of(alter + "TEXT"), "altered t ");
  EXPECT_EQ(record_of(alter + "INT NOT NULL DEFAULT 1"), "");
  EXPECT_EQ(record_of(alter + "TEXT CHECK (b = 3)"), "");
  EXPECT_EQ(record_of("BEGIN; " + alter + "TEXT; ROLLBACK"), "");
  EXPECT_EQ(record_of(alter + "DEFAULT 1; DELETE FROM t"), "delete t ");
}

TEST(CaptureDdl, PutsInvalidationsAfterAllRows) {
  EXPECT_EQ(record_of("UPDATE t SET b = 3; DROP TABLE t; INSERT INTO empty VALUES(1)"),
            "update t insert empty | dropped t ");
}

TEST(CaptureDdl, OmitsShadowTables) {
  EXPECT_EQ(record_of("INSERT INTO f VALUES('more'); DELETE FROM f WHERE rowid = 1"), "");
  EXPECT_EQ(record_of("INSERT INTO f VALUES('more'); DROP TABLE f"), "");
  EXPECT_EQ(record_of("CREATE VIRTUAL TABLE r USING rtree(id, x, y); INSERT INTO r VALUES(1, 2, 3)"), "uncaptured r ");
  EXPECT_EQ(record_of("INSERT INTO f VALUES('more'); ALTER TABLE f RENAME TO g"), "uncaptured g ");
  EXPECT_EQ(record_of("CREATE VIEW v AS SELECT 1"), "uncaptured v ");
}

TEST(CaptureDdl, AccountsForWhatExtensionsDo) {
  EXPECT_EQ(record_of("INSERT INTO empty VALUES(write_blob('t'))"), "insert empty | blob t ");
  EXPECT_EQ(record_of("BEGIN; INSERT INTO empty VALUES(write_blob('t')); ROLLBACK"), "");
  EXPECT_EQ(record_of("SELECT run('ALTER TABLE t ADD c DEFAULT 1')"), "altered t ");
}

TEST(CaptureDdl, ResetsAfterADumpThatEditsTheSchema) {
  pb::Request load = execute(
      {"INSERT INTO empty VALUES(1); PRAGMA writable_schema=ON;"
       "UPDATE sqlite_schema SET sql = 'CREATE TABLE t(b, a)' WHERE name = 't'"});
  load.set_load(true);
  EXPECT_EQ(record_of(load), "reset ");
}

// Members of 74f27e6 write these records, and all members must have the same.
TEST(CaptureDdl, KeepsTheRecordsOfEarlierRules) {
  EXPECT_EQ(record_of("UPDATE t SET b = 3; DROP TABLE t", 4), "update t ");
  EXPECT_EQ(record_of("INSERT INTO empty VALUES(write_blob('t'))", 4), "delete t delete t insert empty ");
  EXPECT_TRUE(record_of("INSERT INTO f VALUES('more')", 4).starts_with("insert f_content "));
}

TEST(CaptureDdl, RemembersThatAnEntryIsSplit) {
  for (const std::uint32_t rules : {4U, 5U}) {
    test::Rig rig;
    rig.options().capture = true;
    rig.options().apply_rules = rules;
    rig.open();
    rig.apply({execute({"CREATE TABLE t(a)"})});
    pb::Proposal proposal;
    proposal.mutable_journal()->set_delivered(2);
    proposal.mutable_journal()->set_split(true);
    test::Entry entry = test::entry_of(rig.next(), {});
    entry.proposals.push_back(proposal.SerializeAsString());
    ASSERT_TRUE(rig.apply_entry(entry, false));
    rig.apply({execute({"INSERT INTO t VALUES(1)"})});
    rig.reopen();
    EXPECT_EQ(rig.executor().journal().held().split, rules == 5);

    // A member that receives a snapshot has it in the header of its first file.
    const auto snapshot = *rig.executor().snapshot();
    const std::string image = *rig.executor().read_image(snapshot.id, 0, 1U << 20);
    rig.executor().release(snapshot.id);
    ASSERT_TRUE(rig.disk().make_dirs("/data/staging"));
    ASSERT_TRUE(io::write_file_atomically(rig.disk(), "/data/staging/image", image));
    ASSERT_TRUE(rig.executor().restore(snapshot, "/data/staging/image"));
    rig.reopen();
    EXPECT_EQ(rig.executor().journal().held().delivered, Index{2});
    EXPECT_EQ(rig.executor().journal().held().split, rules == 5);
  }
}

TEST(CaptureOfTemporaryObjects, HasOnlyWhatTheyDoToPermanentTables) {
  const std::string expected = record_of(execute({"INSERT INTO empty VALUES(3)"}));
  EXPECT_EQ(record_of(execute({"CREATE TABLE temp.t AS SELECT 1 AS a", "CREATE VIEW temp.v AS SELECT 1",
                               "ALTER TABLE t RENAME TO s", "ALTER TABLE s ADD b DEFAULT 1",
                               "CREATE TEMP TRIGGER g AFTER INSERT ON s BEGIN INSERT INTO empty VALUES(new.a); END",
                               "CREATE UNIQUE INDEX i ON s(a)", "INSERT INTO s(a) VALUES(2), (1)",
                               "INSERT INTO s(a) VALUES(3)", "DROP VIEW v", "DROP TABLE s"})),
            expected);
}

}  // namespace
}  // namespace rq::executor
