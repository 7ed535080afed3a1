// What the journal says is enough to keep a copy of all tables: a copy that knows nothing else is compared with the
// database after each entry.
#include <gtest/gtest.h>

#include "base/digest.h"
#include "executor/test_rig.h"
#include "executor/test_tables.h"
#include "executor/test_workload.h"

namespace rq::executor {
namespace {

using test::execute;
using test::Tables;

// Who keeps a copy of the tables, with nothing but the journal. At a change of the schema it reads tables anew that
// came or went, and those whose columns are others.
class Copy {
 public:
  explicit Copy(test::Rig& rig) : rig_(rig), reader_(rig.executor().journal().read(rig.executor().applied_index())) {
    tables_ = now();
  }
  void compare_after(const std::string& what) {
    bool schema = false;
    while (auto piece = reader_->next(std::chrono::milliseconds(0))) {
      EXPECT_EQ(piece->reset, "");
      pieces_ += 1;
      schema = schema || piece->schema_changed;
      ASSERT_EQ(test::replay(*piece, tables_, anew), "") << what;
    }
    const Tables database = now();
    if (schema) {
      for (auto table = tables_.begin(); table != tables_.end();)
        table = database.contains(table->first) ? std::next(table) : tables_.erase(table);
      for (const auto& [name, rows] : database)
        if (anew(name)) tables_[name] = rows;
    }
    for (const auto& [name, rows] : database) ASSERT_EQ(tables_[name], rows) << name << " after " << what;
    ASSERT_EQ(rig_.executor().journal().held().newest, rig_.executor().applied_index());
  }
  int pieces() const { return pieces_; }

 private:
  static bool anew(const std::string& name) { return name.starts_with("x") || name.starts_with("altered"); }
  Tables now() {
    sqlite3* db = rig_.reader();
    Tables tables = test::read_tables(db);
    sqlite3_close(db);
    return tables;
  }

  test::Rig& rig_;
  std::unique_ptr<journal::Reader> reader_;
  Tables tables_;
  int pieces_ = 0;
};

const std::vector<std::string> kMore = {
    "CREATE TABLE g(id INTEGER PRIMARY KEY, a, v AS (a||'!') VIRTUAL, s AS (a*2) STORED, r REAL, n NUMERIC)",
    "CREATE TABLE w(a, b INT, c REAL, v AS (b+1), PRIMARY KEY(c, a)) WITHOUT ROWID",
    "CREATE TABLE auto(id INTEGER PRIMARY KEY AUTOINCREMENT, a UNIQUE)",
    "CREATE TABLE plain(a, b)",
    "CREATE VIRTUAL TABLE words USING fts5(text)",
    "CREATE VIRTUAL TABLE old_words USING fts4(text)",
    "CREATE VIRTUAL TABLE boxes USING rtree(id, x0, x1)",
    "CREATE TABLE altered(a)",
};

class MoreWork {
 public:
  explicit MoreWork(std::uint64_t seed) : workload_(seed) {}
  pb::Request request() {
    if (below(3) != 0) return workload_.request();
    std::vector<std::string> statements;
    for (std::uint64_t i = 0; i < 1 + below(5); ++i) statements.push_back(statement());
    return execute(statements, {below(4) == 0});
  }

 private:
  std::uint64_t below(std::uint64_t bound) { return workload_.below(bound); }
  std::string statement() {
    const std::string n = std::to_string(below(9));
    const std::string m = std::to_string(below(9));
    switch (below(30)) {
      case 0:
        return "INSERT INTO g(a,r,n) VALUES(" + n + "," + m + ",'" + n + ".0')";
      case 1:
        return "INSERT OR REPLACE INTO g(id,a,r,n) VALUES(" + n + ",x'00ff" + m + "0'," + m + ".5,1e999)";
      case 2:
        return "UPDATE g SET r=" + n + ", id=id+20 WHERE id=" + m;
      case 3:
        return "UPDATE g SET a=zeroblob(" + n + "00), r=-1e999 WHERE id>" + m;
      case 4:
        return "INSERT INTO w VALUES('" + n + "'," + m + "," + n + ") ON CONFLICT DO UPDATE SET b=b+1";
      case 5:
        return "UPDATE w SET c=c+" + n + " WHERE b<" + m;
      case 6:
        return "DELETE FROM w WHERE b=" + n;
      case 7:
        return "REPLACE INTO auto(a) VALUES(" + n + "),(" + m + ")";
      case 8:
        return "INSERT INTO plain SELECT a,id FROM g";
      case 9:
        return "INSERT INTO plain SELECT * FROM plain LIMIT 5";
      case 10:
        return "DELETE FROM plain WHERE rowid%3=" + n;
      case 11:
        return "DELETE FROM " + std::string(below(2) ? "plain" : "g");
      case 12:
        return "INSERT INTO words VALUES('some " + n + " words " + m + "')";
      case 13:
        return "INSERT INTO words(rowid,text) VALUES(" + n + ",'a'),(" + m + ",'b'),(" + n + ",'c')";
      case 14:
        return "DELETE FROM words WHERE rowid=" + n;
      case 15:
        return "INSERT INTO old_words VALUES('old " + n + "')";
      case 16:
        return "INSERT INTO boxes VALUES(" + n + "," + m + "," + m + "+1)";
      case 17:
        return "UPDATE boxes SET x1=x1+1 WHERE id<" + n;
      case 18:
        return "ALTER TABLE altered ADD COLUMN c" + std::to_string(below(1000)) + " DEFAULT 'd" + n + "'";
      case 19:
        return "INSERT INTO altered(a) VALUES(" + n + ")";
      case 20:
        return "UPDATE altered SET a=a+1";
      case 21:
        return "CREATE TABLE x" + n + " AS SELECT a, id FROM g";
      case 22:
        return "UPDATE plain SET a=a";
      case 23:
        return "INSERT OR FAIL INTO auto(a) VALUES(" + n + "),(" + m + "),(" + n + ")";
      case 24:
        return "INSERT INTO words VALUES('x'),(abs(-9223372036854775808))";
      case 25:
        return "INSERT INTO plain VALUES(" + n + ",'\xc3\xa4'),(1,2); SAVEPOINT a; DELETE FROM plain WHERE a=" + m +
               "; ROLLBACK TO a; RELEASE a";
      case 26:
        return "ANALYZE";
      case 27:
        return "PRAGMA recursive_triggers=" + std::to_string(below(2));
      default:
        return workload_.statement();
    }
  }

  test::Workload workload_;
};

TEST(CaptureTest, RebuildsAllTablesAfterEachEntry) {
  int pieces = 0;
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    test::Rig rig;
    rig.options().capture = true;
    rig.options().foreign_keys = seed % 2 == 0;
    rig.open();
    rig.apply({execute(test::kSchema)});
    rig.apply({execute(kMore)});
    MoreWork work(seed);
    rq::test::SeededRng rng(seed);
    Copy copy(rig);
    for (int i = 0; i < 60; ++i) {
      std::vector<pb::Request> requests(1 + rng.below(4));
      for (pb::Request& request : requests) request = work.request();
      if (rng.below(20) == 0) requests = {execute({"VACUUM"})};
      const auto outcomes = rig.apply(requests);
      std::string what;
      for (std::size_t r = 0; r < requests.size(); ++r)
        what += requests[r].ShortDebugString() + " -> " + outcomes[r].results + outcomes[r].error + "\n";
      copy.compare_after(what);
      if (::testing::Test::HasFailure()) return;
    }
    pieces += copy.pieces();
  }
  EXPECT_GE(pieces, 30 * 60);
}

test::Entry mark(Index index, std::uint32_t capture, Index delivered = {}) {
  pb::Proposal proposal;
  proposal.mutable_journal()->set_capture(capture);
  proposal.mutable_journal()->set_delivered(delivered.value);
  test::Entry entry = test::entry_of(index, {});
  entry.proposals.push_back(proposal.SerializeAsString());
  return entry;
}
std::string next(journal::Reader& reader) {
  const auto piece = reader.next(std::chrono::milliseconds(0));
  if (!piece) return piece.error().text();
  return std::to_string(piece->index.value) + (piece->reset.empty() ? "" : " " + piece->reset) + " rows " +
         std::to_string(piece->rows.size()) + (piece->schema_changed ? " schema" : "");
}

TEST(CaptureTest, IsSwitchedByAnEntry) {
  test::Rig rig;
  rig.open();
  rig.apply({execute({"CREATE TABLE t(a)", "INSERT INTO t VALUES(1),(2)"})});
  EXPECT_FALSE(rig.executor().journal().held().on);
  EXPECT_EQ(next(*rig.executor().journal().read(Index{})), "change capture is not enabled");
  for (const bool again : {false, true}) {  // a second time: nothing changes
    ASSERT_TRUE(rig.apply_entry(mark(rig.next(), 2), false));
    EXPECT_EQ(rig.executor().journal().held().after, Index{3}) << again;
  }
  // Statements compiled before would delete all rows at once, without a word.
  rig.apply({execute({"DELETE FROM t", "CREATE TABLE u(b)"})});
  ASSERT_TRUE(rig.apply_entry(mark(rig.next(), 0, Index{5}), false));
  rig.reopen();
  rig.apply({execute({"INSERT INTO u VALUES(1)"})});
  EXPECT_EQ(rig.executor().journal().held().delivered, Index{5});
  const auto reader = rig.executor().journal().read(Index{4});
  for (const std::string expected : {"5 rows 2 schema", "6 rows 0", "7 rows 1"}) EXPECT_EQ(next(*reader), expected);
  ASSERT_TRUE(rig.apply_entry(mark(rig.next(), 1), false));
  EXPECT_EQ(next(*reader), "change capture is not enabled");
  EXPECT_TRUE(rig.disk().list("/data/journal")->empty());
  rig.apply({execute({"DELETE FROM u"})});
  rig.reopen();
  EXPECT_FALSE(rig.executor().journal().held().on);
}

TEST(CaptureTest, TakesTablesOfAllKinds) {
  test::Rig rig;
  rig.options().capture = true;
  rig.open();
  for (const char* sql : {"CREATE TABLE w(a PRIMARY KEY) WITHOUT ROWID", "CREATE TABLE s(a ANY) STRICT",
                          "CREATE TABLE ids(rowid, _rowid_, oid)", "CREATE VIRTUAL TABLE f USING fts5(a)",
                          "CREATE TABLE copy AS SELECT 1 AS rowid, 2 AS b"})
    EXPECT_EQ(rig.apply({execute({sql})})[0].results.find("error"), std::string::npos) << sql;
}

TEST(CaptureTest, KeepsALargeTransactionInPieces) {
  test::Rig rig;
  rig.options().capture = true;
  rig.open();
  rig.apply({execute({"CREATE TABLE t(id INTEGER PRIMARY KEY, name, more)"})});
  rig.apply({execute({"WITH n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n LIMIT 100000) "
                      "INSERT INTO t SELECT i, 'name '||i, zeroblob(40) FROM n",
                      "SAVEPOINT a", "UPDATE t SET more=1", "ROLLBACK TO a", "DELETE FROM t WHERE id>99998",
                      "RELEASE a"})});
  const auto reader = rig.executor().journal().read(Index{2});
  std::size_t rows = 0, pieces = 0, largest = 0;
  for (auto piece = reader->next({}); piece; piece = reader->next({})) {
    EXPECT_EQ(piece->number, pieces++);
    rows += piece->rows.size();
    largest = std::max(largest, piece->bytes->size());
  }
  EXPECT_EQ(rows, 100'002u);
  EXPECT_GT(pieces, 3u);
  EXPECT_LT(largest, 4u << 20);
}

TEST(CaptureTest, SaysWhenTheDatabaseWasReplaced) {
  test::Rig rig;
  rig.options().capture = true;
  rig.open();
  rig.apply({execute({"CREATE TABLE t(a)"})});
  rig.apply({execute({"INSERT INTO t VALUES(1)"})});
  const auto snapshot = *rig.executor().snapshot();
  const std::string image = *rig.executor().read_image(snapshot.id, 0, 1u << 20);
  rig.executor().release(snapshot.id);
  ASSERT_TRUE(rig.disk().make_dirs("/data/staging"));
  const std::string path = staged_load_path("/data", "load-1");
  ASSERT_TRUE(io::write_file_atomically(rig.disk(), path, image));
  Digest digest;
  digest.add(image);
  pb::Proposal load;
  load.mutable_load_image()->set_name("load-1");
  load.mutable_load_image()->set_size(image.size());
  load.mutable_load_image()->set_digest(digest.value());
  test::Entry entry = test::entry_of(Index{4}, {});
  entry.proposals.push_back(load.SerializeAsString());
  const auto reader = rig.executor().journal().read(Index{2});
  const auto loaded = rig.apply_entry(entry, false);
  ASSERT_TRUE(loaded) << loaded.error().text();
  rig.apply({execute({"INSERT INTO t VALUES(2)"})});
  for (const std::string expected : {"3 rows 1", "4 the database was replaced rows 0", "5 rows 1"})
    EXPECT_EQ(next(*reader), expected);
  // An image of another member: what led to it isn't here.
  ASSERT_TRUE(io::write_file_atomically(rig.disk(), path, image));
  ASSERT_TRUE(rig.apply_entry(mark(rig.next(), 0, Index{4}), false));
  const auto state = *rig.executor().snapshot();
  rig.executor().release(state.id);
  ASSERT_TRUE(rig.executor().restore(state, path));
  EXPECT_EQ(rig.executor().journal().held().after, Index{6});
  EXPECT_EQ(rig.executor().journal().held().delivered, Index{4});
  EXPECT_NE(next(*rig.executor().journal().read(Index{4})), "5 rows 1");
  rig.apply({execute({"INSERT INTO t VALUES(3)"})});
  EXPECT_EQ(next(*rig.executor().journal().read(Index{6})), "7 rows 1");
}

TEST(CaptureTest, ContinuesAfterASnapshotFailsToInstall) {
  const std::string path = "/data/image";
  bool has_failed = true;
  for (std::uint64_t call = 1; has_failed || call < 20; ++call) {
    SCOPED_TRACE(call);
    test::Rig rig;
    rig.options().capture = true;
    rig.open();
    rig.apply({execute({"CREATE TABLE t(a)"})});
    ASSERT_TRUE(rig.executor().make_durable());
    const auto snapshot = *rig.executor().snapshot();
    ASSERT_TRUE(io::write_file_atomically(rig.disk(), path, *rig.executor().read_image(snapshot.id, 0, 1U << 20)));
    rig.executor().release(snapshot.id);
    rig.disk().fail_call(call, Errc::NoSpace);
    has_failed = !rig.executor().restore(snapshot, path);
    rig.disk().heal();
    ASSERT_TRUE(has_failed || call > 1);
    rig.apply({execute({"INSERT INTO t VALUES(1)"})});
    EXPECT_EQ(next(*rig.executor().journal().read(Index{2})), "3 rows 1");
  }
}

}  // namespace
}  // namespace rq::executor
