// What a read connection answers, and what it refuses (docs/reference/http.md#results).
#include "sql/reader.h"

#include <gtest/gtest.h>
#include <sqlite3.h>
#include <unistd.h>

#include <fstream>

#include "command/render.h"

namespace rq::sql {
namespace {

class StillClock final : public Clock {
 public:
  SteadyTime now() const override {
    return SteadyTime(std::chrono::hours(1)) + std::chrono::nanoseconds(step_ * ++reads_);
  }
  WallTime wall() const override { return WallTime(std::chrono::hours(24 * 365 * 50)); }
  void step(std::int64_t nanoseconds) { step_ = nanoseconds; }

 private:
  std::int64_t step_ = 0;
  mutable std::int64_t reads_ = 0;
};

class ReaderTest : public ::testing::Test {
 protected:
  void SetUp() override {
    path = ::testing::TempDir() + "reader-" + std::to_string(::getpid()) + ".sqlite";
    remove();
    settings.set({.pragmas = "PRAGMA foreign_keys=1"});
    ASSERT_EQ(sqlite3_open(path.c_str(), &writer), SQLITE_OK);
    write(
        "PRAGMA journal_mode=WAL; CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT, weight REAL, data BLOB, flag "
        "BOOLEAN, born DATE, any);"
        "INSERT INTO t VALUES(1, 'ann', 1.5, x'0102ff', 1, '2020-01-02', 'x'), (2, NULL, -0.25, NULL, 0, NULL, 7);"
        "CREATE TABLE other(id INTEGER, label TEXT); INSERT INTO other VALUES(1, 'one')");
    reopen();
  }
  void TearDown() override {
    reader.reset();
    sqlite3_close(writer);
    remove();
  }
  void remove() {
    for (const char* suffix : {"", "-wal", "-shm"}) ::unlink((path + suffix).c_str());
  }
  void reopen() {
    reader.reset();
    auto opened = Reader::open(
        {.path = path, .vfs = {}, .clock = &clock, .settings = &settings, .on_damage = [this] { ++damages; }});
    ASSERT_TRUE(opened) << opened.error().text();
    reader = *std::move(opened);
  }
  void write(const std::string& sql) {
    char* why = nullptr;
    EXPECT_EQ(sqlite3_exec(writer, sql.c_str(), nullptr, nullptr, &why), SQLITE_OK) << (why ? why : "");
    sqlite3_free(why);
  }

  static pb::Request request(const std::vector<std::string>& statements, std::uint32_t render = 0) {
    pb::Request out;
    out.set_kind(pb::Request::QUERY);
    out.set_render(render);
    for (const std::string& sql : statements) out.add_statements()->set_sql(sql);
    return out;
  }
  std::string ask(const pb::Request& what, const Reader::RunOptions& options = {}) {
    outcome = {};
    ran = reader->run(what, outcome, options);
    return outcome.error.empty() ? outcome.results : "!" + outcome.error;
  }
  std::string ask(const std::string& sql, std::uint32_t render = 0) { return ask(request({sql}, render)); }
  bool refuses(const std::string& sql) { return ask(sql).find("\"error\"") != std::string::npos; }

  std::string path;
  sqlite3* writer = nullptr;
  StillClock clock;
  SharedSettings settings;
  std::unique_ptr<Reader> reader;
  command::Outcome outcome;
  Reader::Ran ran = Reader::Ran::Done;
  int damages = 0;
};

TEST_F(ReaderTest, ShowsValuesByTheTypesOfTheirColumns) {
  EXPECT_EQ(
      ask("SELECT id, name, weight, data, flag, born FROM t ORDER BY id"),
      R"({"columns":["id","name","weight","data","flag","born"],"types":["integer","text","real","blob","boolean",)"
      R"("date"],)"
      R"("values":[[1,"ann",1.5,"AQL/",true,"2020-01-02T00:00:00Z"],[2,null,-0.25,null,false,null]]})");
  EXPECT_EQ(ask("SELECT data FROM t", command::kBlobArray),
            R"({"columns":["data"],"types":["blob"],"values":[[[1,2,255]],[null]]})");
  EXPECT_EQ(ask("SELECT any, 1.5 AS f, x'41' AS b, NULL AS n FROM t WHERE id = 2"),
            R"({"columns":["any","f","b","n"],"types":["integer","real","text",""],"values":[[7,1.5,"A",null]]})");
  EXPECT_EQ(ask("SELECT * FROM other WHERE 0"), R"({"columns":["id","label"],"types":["integer","text"]})");
}

TEST_F(ReaderTest, ShowsExactValuesWhateverIsDeclared) {
  EXPECT_EQ(ask("SELECT flag, born, data FROM t WHERE id = 1", command::kExact),
            R"({"columns":["flag","born","data"],"types":["boolean","date","blob"],)"
            R"("values":[[1,"2020-01-02",{"blob":"AQL/"}]]})");
  EXPECT_EQ(
      ask("SELECT 9223372036854775807 AS i, 1.0 AS one, 1e300 AS much, 9e999 AS inf, -9e999 AS below, x'00ff' AS b",
          command::kExact),
      R"({"columns":["i","one","much","inf","below","b"],)"
      R"("types":["integer","real","real","real","real","blob"],)"
      R"("values":[[9223372036854775807,1.0,1e+300,1e999,-1e999,{"blob":"AP8="}]]})");
}

TEST_F(ReaderTest, StopsBehindTheRowsThatAreWanted) {
  pb::Request two = request({"SELECT id FROM t ORDER BY id", "SELECT label FROM other"});
  two.set_render(command::render_max_rows(1));
  const std::string other = R"({"columns":["label"],"types":["text"],"values":[["one"]]})";
  EXPECT_EQ(ask(two), R"({"columns":["id"],"types":["integer"],"values":[[1]],"more":true},)" + other);
  two.set_render(command::render_max_rows(2));
  EXPECT_EQ(ask(two), R"({"columns":["id"],"types":["integer"],"values":[[1],[2]]},)" + other);
  // an endless statement ends, too
  pb::Request endless = request({"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n"});
  endless.set_render(command::render_max_rows(2));
  EXPECT_EQ(ask(endless), R"({"columns":["i"],"types":["integer"],"values":[[1],[2]],"more":true})");
}

TEST_F(ReaderTest, ShowsRowsAsObjectsAndColumnsWithTheirTables) {
  EXPECT_EQ(ask("SELECT id, name FROM t ORDER BY id", command::kAssociative),
            R"({"types":{"id":"integer","name":"text"},"rows":[{"id":1,"name":"ann"},{"id":2,"name":null}]})");
  EXPECT_EQ(ask("SELECT t.id, other.id FROM t JOIN other USING(id)", command::kQualifyColumns),
            R"({"columns":["t.id","other.id"],"types":["integer","integer"],"values":[[1,1]]})");
  clock.step(500'000);
  EXPECT_NE(ask("SELECT 1", command::kTimings).find(",\"time\":0.0005"), std::string::npos) << outcome.results;
}

TEST_F(ReaderTest, RunsOnlyTheLastOfSeveralAndNothingOfNothing) {
  EXPECT_EQ(ask("SELECT 1; SELECT 2 AS two"), R"({"columns":["two"],"types":["integer"],"values":[[2]]})");
  EXPECT_EQ(ask(request({" ; -- nothing", "SELECT 3 AS three"})),
            R"({},{"columns":["three"],"types":["integer"],"values":[[3]]})");
}

TEST_F(ReaderTest, ShowsTheRowsOfABlock) {
  const std::string two = R"({"columns":["two"],"types":["integer"],"values":[[2]]})";
  for (const char* sql : {"BEGIN; SELECT 2 AS two; COMMIT", "BEGIN; SELECT 1; SELECT 2 AS two; ROLLBACK;",
                          "SAVEPOINT a; SELECT 2 AS two; RELEASE a"})
    EXPECT_EQ(ask(sql), two) << sql;
  EXPECT_EQ(ask(request({"BEGIN", "SELECT 2 AS two", "COMMIT"})), "{}," + two + ",{}");
  EXPECT_EQ(ask("BEGIN; COMMIT"), "{}");
  EXPECT_NE(ask("SELECT 2; COMMIT").find("no transaction is active"), std::string::npos);
}

TEST_F(ReaderTest, CountersAreThoseOfTheRequest) {
  const std::string ask_for = "SELECT last_insert_rowid() AS l, changes() AS c, total_changes() AS t";
  EXPECT_EQ(ask(request({ask_for}), {.counters = {7, 2, 30}}),
            R"({"columns":["l","c","t"],"types":["integer","integer","integer"],"values":[[7,2,30]]})");
  EXPECT_EQ(ask(ask_for), R"({"columns":["l","c","t"],"types":["integer","integer","integer"],"values":[[0,0,0]]})");
}

TEST_F(ReaderTest, RemembersThousandsOfTextsWithinTheMemoryOfAll) {
  const auto memory = std::make_shared<StatementMemory>(2u << 20);
  const auto open = [&] { return *Reader::open({.path = path, .clock = &clock, .statement_memory = memory}); };
  const auto fill = [&](Reader& one) {
    for (int i = 0; i < 1000; ++i) {
      command::Outcome answer;
      one.run(request({"SELECT name FROM t WHERE id = " + std::to_string(i)}), answer, {});
    }
  };
  const auto first = open();
  fill(*first);
  const std::size_t alone = memory->bytes;
  EXPECT_GT(alone, StatementMemory::kShareBytes * 3 / 2);  // more than the share that each has in any case
  std::vector<std::unique_ptr<Reader>> more;
  for (int i = 0; i < 2; ++i) fill(*more.emplace_back(open()));
  EXPECT_LE(memory->bytes, (2u << 20) + 2 * StatementMemory::kShareBytes);
  more.clear();
  EXPECT_EQ(memory->bytes, alone);
}

TEST_F(ReaderTest, RefusesWhatWritesOrReachesBeyondTheRequest) {
  const std::string refused = "attempt to change database via query operation";
  for (const char* sql :
       {"INSERT INTO other VALUES(2, 'two')", "DELETE FROM t", "CREATE TABLE x(a)", "CREATE TEMP TABLE x(a)",
        "CREATE TEMP VIEW x AS SELECT 1", "CREATE TEMP TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END", "VACUUM"})
    EXPECT_NE(ask(sql).find(refused), std::string::npos) << sql << ": " << outcome.results;
  for (const char* sql : {"ATTACH ':memory:' AS x", "SELECT load_extension('x')", "SELECT FTS3_tokenizer('simple')",
                          "SELECT * FROM sqlite_dbpage", "PRAGMA wal_checkpoint", "PRAGMA query_only=0",
                          "PRAGMA temp_store_directory='/'", "PRAGMA writable_schema=1", "nonsense"})
    EXPECT_TRUE(refuses(sql)) << sql << ": " << outcome.results;
  EXPECT_EQ(outcome.failed, 1u);
  EXPECT_EQ(ask("SELECT count(*) AS n FROM other"), R"({"columns":["n"],"types":["integer"],"values":[[1]]})");
}

TEST_F(ReaderTest, NothingOutlivesARequest) {
  EXPECT_EQ(ask("PRAGMA foreign_keys"), R"({"columns":["foreign_keys"],"types":["integer"],"values":[[1]]})");
  EXPECT_EQ(ask(request({"PRAGMA foreign_keys=0", "PRAGMA foreign_keys"})),
            R"({},{"columns":["foreign_keys"],"types":["integer"],"values":[[0]]})");
  EXPECT_EQ(ask("PRAGMA foreign_keys"), R"({"columns":["foreign_keys"],"types":["integer"],"values":[[1]]})");
  const std::string like = ask("SELECT 'a' LIKE 'A' AS n");
  EXPECT_TRUE(refuses("PRAGMA case_sensitive_like=1 x"));  // it acts before the error is seen
  EXPECT_EQ(ask("SELECT 'a' LIKE 'A' AS n"), like);
  EXPECT_EQ(ask("BEGIN"), "{}");
  EXPECT_FALSE(reader->connection().in_transaction());
}

TEST_F(ReaderTest, TakesWhatTunesAConnectionAndChangesNothing) {
  sqlite3* const connection = reader->connection().handle();
  EXPECT_EQ(ask(request({"PRAGMA busy_timeout=10000", "PRAGMA cache_size=1000000", "PRAGMA journal_mode=DELETE",
                         "PRAGMA temp_store=MEMORY; SELECT 1 AS n"})),
            R"({"columns":["timeout"],"types":["integer"],"values":[[10000]]},{},)"
            R"({"columns":["journal_mode"],"types":["text"],"values":[["wal"]]},)"
            R"({"columns":["n"],"types":["integer"],"values":[[1]]})");
  EXPECT_EQ(ask("PRAGMA cache_size"), R"({"columns":["cache_size"],"types":["integer"],"values":[[-512]]})");
  EXPECT_EQ(ask("EXPLAIN PRAGMA busy_timeout=1").find("[[1]]"), std::string::npos);
  EXPECT_EQ(reader->connection().handle(), connection);  // it needed no new one
}

TEST_F(ReaderTest, FollowsTheSettingsOfTheCluster) {
  const auto state = [&] { return ask(request({"PRAGMA foreign_keys", "SELECT 'a' LIKE 'A' AS n"})); };
  const std::string first = state();
  EXPECT_NE(first.find("[[1]]"), std::string::npos);
  settings.set({.pragmas = "PRAGMA recursive_triggers=1;", .case_sensitive_like = true});
  EXPECT_EQ(state(), R"({"columns":["foreign_keys"],"types":["integer"],"values":[[0]]},)"
                     R"({"columns":["n"],"types":["integer"],"values":[[0]]})");
  EXPECT_EQ(ask("PRAGMA recursive_triggers"),
            R"({"columns":["recursive_triggers"],"types":["integer"],"values":[[1]]})");
  ASSERT_TRUE(reader->begin_snapshot());  // a state that is held keeps its settings
  settings.set({.pragmas = "PRAGMA foreign_keys=1"});
  EXPECT_NE(ask(request({"PRAGMA foreign_keys"}), {.keep_transaction = true}).find("[[0]]"), std::string::npos);
  reader->end_snapshot();
  EXPECT_EQ(state(), first);
}

TEST_F(ReaderTest, ATransactionSeesOneState) {
  pb::Request two = request({"SELECT count(*) AS n FROM other", "SELECT count(*) AS n FROM other"});
  two.set_transaction(true);
  EXPECT_EQ(
      ask(two),
      R"({"columns":["n"],"types":["integer"],"values":[[1]]},{"columns":["n"],"types":["integer"],"values":[[1]]})");
  ASSERT_TRUE(reader->begin_snapshot());
  write("INSERT INTO other VALUES(2, 'two')");
  EXPECT_EQ(ask(request({"SELECT count(*) AS n FROM other"}), {.keep_transaction = true}),
            R"({"columns":["n"],"types":["integer"],"values":[[1]]})");
  reader->end_snapshot();
  EXPECT_EQ(ask("SELECT count(*) AS n FROM other"), R"({"columns":["n"],"types":["integer"],"values":[[2]]})");
}

constexpr const char* kLong =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000000) SELECT count(*) FROM n";

TEST_F(ReaderTest, StopsInTime) {
  clock.step(1'000'000);  // each look at the clock is a millisecond later
  pb::Request slow = request({kLong, "SELECT 1"});
  slow.set_db_timeout_ns(50'000'000);
  EXPECT_EQ(ask(slow), R"({"error":"query timeout"},{"error":"query timeout"})");
  EXPECT_EQ(outcome.failed, 2u);
  slow.set_db_timeout_ns(10);
  EXPECT_EQ(ask(slow)[0], '!');
}

TEST_F(ReaderTest, GivesALongStatementUpAndRemembersIt) {
  const pb::Request slow = request({kLong});
  EXPECT_FALSE(reader->known_long(slow));
  EXPECT_EQ(ask(slow, {.max_steps = 20'000}), "");
  EXPECT_EQ(ran, Reader::Ran::Exceeded);
  EXPECT_TRUE(reader->known_long(slow));
  EXPECT_FALSE(reader->known_long(request({"SELECT 1"})));
  EXPECT_TRUE(reader->known_long(request({"SELECT 1", "SELECT '" + std::string(100'000, 'x') + "'"})));
}

TEST_F(ReaderTest, AShortRunGivesUpOnALargeResult) {
  const pb::Request large = request({"SELECT 1", "SELECT hex(zeroblob(600000))"});
  EXPECT_EQ(reader->run(large, outcome, {.max_steps = 1000}), Reader::Ran::Exceeded);
  EXPECT_EQ(outcome.results, "");
  EXPECT_GT(ask(large).size(), 1'200'000u);
}

TEST_F(ReaderTest, LongTextsInADateColumnAreDatesOrStrings) {
  write("UPDATE t SET born = iif(id = 1, '2020-01-02 03:04:05.', 'x') || hex(zeroblob(50))");
  const std::string expected = "[[\"2020-01-02T03:04:05Z\"],[\"x" + std::string(100, '0') + "\"]]";
  EXPECT_NE(ask(request({"SELECT born FROM t"})).find(expected), std::string::npos);
}

TEST_F(ReaderTest, EndsWhenItIsCanceled) {
  struct Always final : Cancellation {
    bool canceled() const override { return true; }
  } always;
  EXPECT_NE(ask(request({kLong}), {.cancellation = &always}).find("\"error\""), std::string::npos);
}

TEST_F(ReaderTest, KnowsWhatMayRunOnAReadConnection) {
  const auto access = [&](const std::vector<std::string>& statements) { return reader->classify(request(statements)); };
  EXPECT_EQ(access({"SELECT 1", "EXPLAIN DELETE FROM t", " -- nothing", "PRAGMA table_info(t)"}), Access::Reads);
  for (const char* sql : {"INSERT INTO other VALUES(3, 'x')", "SELECT 1; DELETE FROM t", "BEGIN", "SAVEPOINT a",
                          "PRAGMA foreign_keys=1", "nonsense", "SELECT * FROM missing"})
    EXPECT_EQ(access({"SELECT 1", sql}), Access::Writes) << sql;
}

TEST_F(ReaderTest, ASchemaChangeIsAWriteEvenIfThereIsNothingToDo) {
  const char* const create = "CREATE TRIGGER IF NOT EXISTS g AFTER INSERT ON t BEGIN SELECT 1; END";
  write(create);
  ask("SELECT * FROM t");
  for (const char* sql : {create, "DROP TRIGGER IF EXISTS missing", "SELECT 1; REINDEX other"})
    EXPECT_EQ(reader->classify(request({sql})), Access::Writes) << sql;
}

TEST_F(ReaderTest, APlanIsOfTheSchemaAsItIs) {
  const char* const explain = "EXPLAIN QUERY PLAN SELECT * FROM other WHERE label = 'x'";
  EXPECT_EQ(ask(explain).find("by_label"), std::string::npos);
  write("CREATE INDEX by_label ON other(label)");
  EXPECT_NE(ask(explain).find("by_label"), std::string::npos);
  write("DROP INDEX by_label");
  ask("SELECT * FROM other");
  EXPECT_EQ(ask(explain).find("by_label"), std::string::npos);
}

TEST_F(ReaderTest, AWriteIsRefusedWhateverSchemaTheReaderSawLast) {
  for (const char* sql : {"ALTER TABLE t RENAME TO x", "CREATE TABLE x(a)", "CREATE TABLE IF NOT EXISTS x(a)"}) {
    write("CREATE TABLE x(a)");
    ask("SELECT * FROM x");
    write("DROP TABLE x");
    EXPECT_EQ(ask(sql), R"({"error":"attempt to change database via query operation"})") << sql;
  }
}

TEST_F(ReaderTest, ARequestOfASessionIsDescribedAndStopsAtItsFirstError) {
  pb::Request what = request({";", "SELECT 1", "VACUUM", "SELECT 2"});
  what.mutable_session();
  command::Outcome described;
  reader->run(what, described, {});
  ASSERT_EQ(described.statements.size(), 3u);
  const command::Span second = described.statements[1].encoded;
  EXPECT_EQ(described.results.substr(second.begin, second.size), ask("SELECT 1"));
  EXPECT_EQ(described.statements[2].error.value().code, SQLITE_READONLY);
}

TEST_F(ReaderTest, BindsParametersAndSaysWhichIsMissing) {
  pb::Request what = request({"SELECT name FROM t WHERE id = ?"});
  what.mutable_statements(0)->add_parameters()->mutable_value()->set_integer(1);
  EXPECT_EQ(ask(what), R"({"columns":["name"],"types":["text"],"values":[["ann"]]})");
  EXPECT_NE(ask("SELECT name FROM t WHERE id = ?").find("\"error\""), std::string::npos);
}

TEST_F(ReaderTest, TellsOfADamagedFile) {
  write("PRAGMA wal_checkpoint(TRUNCATE)");
  reader.reset();
  sqlite3_close(writer);
  {
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(4096);  // the root of t
    file << std::string(4096, '\xff');
  }
  ASSERT_EQ(sqlite3_open(path.c_str(), &writer), SQLITE_OK);
  reopen();
  EXPECT_NE(ask("SELECT * FROM t").find("malformed"), std::string::npos) << outcome.results;
  EXPECT_EQ(damages, 1);
}

// A connection that has done nothing since the tables were made.
TEST_F(ReaderTest, PragmasTellOfTheSchemaAsItIs) {
  const char* const questions[] = {"PRAGMA table_info(child)",
                                   "PRAGMA table_list(child)",
                                   "PRAGMA index_list(child)",
                                   "PRAGMA index_info(place)",
                                   "PRAGMA index_xinfo(place)",
                                   "PRAGMA foreign_key_list(child)",
                                   "PRAGMA main.foreign_key_list(child)",
                                   "PRAGMA foreign_key_check",
                                   "PRAGMA foreign_key_check(child)",
                                   "SELECT * FROM pragma_foreign_key_list('child')"};
  for (const char* const question : questions) {
    write("DROP TABLE IF EXISTS child");
    EXPECT_EQ(ask("SELECT count(*) FROM t WHERE 0").find("error"), std::string::npos);
    write(
        "CREATE TABLE child(id INTEGER PRIMARY KEY, t INTEGER REFERENCES t); CREATE INDEX place ON child(t);"
        "INSERT INTO child VALUES(1, 404)");
    EXPECT_NE(ask(question).find("values"), std::string::npos) << question << ": " << outcome.results;
  }
}

// Nothing runs that would tell SQLite that the schema is another one.
TEST_F(ReaderTest, ADescriptionIsOfTheSchemaAsItIs) {
  pb::Request what = request({"SELECT * FROM other"});
  ask(what);
  what.mutable_statements(0)->set_describe(true);
  EXPECT_EQ(ask(what), R"({"columns":["id","label"],"types":["integer","text"]})");
  write("DROP TABLE other; CREATE TABLE other(a REAL)");
  EXPECT_EQ(ask(what), R"({"columns":["a"],"types":["real"]})");
}

}  // namespace
}  // namespace rq::sql
