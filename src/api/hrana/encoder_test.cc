// Results in the form of libSQL clients (command::kHrana).
#include "hrana/encoder.h"

#include <gtest/gtest.h>

#include "command/render.h"
#include "executor/test_rig.h"
#include "hrana/results.h"

namespace rq::hrana {
namespace {

namespace test = executor::test;

class HranaResults : public ::testing::Test, public test::Rig {
 protected:
  void SetUp() override {
    options().encoders = choose_encoder;
    open();
    run(test::execute({"CREATE TABLE t(a INTEGER PRIMARY KEY, b VARCHAR UNIQUE)",
                       "CREATE TABLE w(k PRIMARY KEY) WITHOUT ROWID", "CREATE VIRTUAL TABLE f USING fts5(x)"}));
  }
  std::string ask(const std::string& sql, bool describe = false) {
    pb::Request request = test::mixed({sql});
    request.set_render(command::kHrana);
    request.mutable_statements(0)->set_describe(describe);
    return run(request);
  }
  command::Outcome in_session(const std::vector<std::string>& statements, bool transaction = false) {
    pb::Request request = test::mixed(statements, {.transaction = transaction, .render = command::kHrana});
    request.mutable_session()->mutable_counters()->set_last_insert_rowid(41);
    return apply({request})[0];
  }
  std::string error_of(const std::string& sql) {
    const command::Outcome outcome = in_session({sql});
    const auto& error = outcome.statements.at(0).error;
    return error ? error_json(*error) : "no error";
  }
};

std::string counts(int affected, const std::string& rowid) {
  return R"(,"affected_row_count":)" + std::to_string(affected) + R"(,"last_insert_rowid":)" + rowid +
         R"(,"replication_index":null})";
}
std::string changed(int affected, const std::string& rowid) {
  return R"({"cols":[],"rows":[])" + counts(affected, rowid);
}

TEST_F(HranaResults, CountsAreThoseOfTheStatementAndNoEarlierOne) {
  EXPECT_EQ(ask("INSERT INTO t VALUES(5,'x'),(7,'y')"), changed(2, "\"7\""));
  EXPECT_EQ(ask("CREATE TABLE u(a)"), changed(0, "null"));
  EXPECT_EQ(ask("UPDATE t SET b=a"), changed(2, "null"));
  EXPECT_EQ(ask("WITH n(i) AS (SELECT 9) INSERT INTO t SELECT i, i FROM n"), changed(1, "\"9\""));
  EXPECT_EQ(ask("DELETE FROM t WHERE a=9"), changed(1, "null"));
  EXPECT_EQ(ask("INSERT INTO w VALUES(1)"), changed(1, "null"));
  EXPECT_EQ(ask("INSERT INTO f(rowid, x) VALUES(3,'x')"), changed(1, "\"3\""));
  EXPECT_EQ(
      ask("INSERT INTO t VALUES(8,'z') RETURNING a"),
      R"({"cols":[{"name":"a","decltype":"INTEGER"}],"rows":[[{"type":"integer","value":"8"}]])" + counts(1, "\"8\""));
  EXPECT_EQ(ask("SELECT b FROM t WHERE 0"),
            R"({"cols":[{"name":"b","decltype":"VARCHAR"}],"rows":[])" + counts(0, "null"));
}

TEST_F(HranaResults, EachValueHasItsType) {
  const std::string all = ask("SELECT 9223372036854775807, 2.0, 'a\"b', x'00ff', NULL, 9e999, x''");
  EXPECT_NE(all.find(R"("rows":[[{"type":"integer","value":"9223372036854775807"},{"type":"float","value":2.0},)"
                     R"({"type":"text","value":"a\"b"},{"type":"blob","base64":"AP8"},{"type":"null"},)"
                     R"({"type":"float","value":1e999},{"type":"blob","base64":""}]])"),
            std::string::npos)
      << all;
}

TEST_F(HranaResults, ErrorsHaveCodes) {
  const auto error = [](const std::string& message, const std::string& code, const std::string& extended) {
    return R"({"error":{"message":")" + message + R"(","code":")" + code +
           (extended.empty() ? "\"}}" : R"(","extended_code":")" + extended + "\"}}");
  };
  run(test::execute({"INSERT INTO t VALUES(1,'x')"}));
  EXPECT_EQ(ask("INSERT INTO t VALUES(2,'x')"),
            error("UNIQUE constraint failed: t.b", "SQLITE_CONSTRAINT", "SQLITE_CONSTRAINT_UNIQUE"));
  EXPECT_EQ(ask("INSERT INTO t VALUES(1,'y')"),
            error("UNIQUE constraint failed: t.a", "SQLITE_CONSTRAINT", "SQLITE_CONSTRAINT_PRIMARYKEY"));
  EXPECT_EQ(ask("SELECT * FROM nowhere"), error("no such table: nowhere", "SQL_INPUT_ERROR", "SQLITE_ERROR"));
  EXPECT_EQ(ask("INSERT INTO"), error("incomplete input", "SQL_PARSE_ERROR", "SQLITE_ERROR"));
}

TEST_F(HranaResults, ADescribedStatementDoesNothing) {
  EXPECT_EQ(ask("INSERT INTO t VALUES(:a, ?) RETURNING b AS c", true),
            R"({"params":[{"name":":a"},{"name":null}],"cols":[{"name":"c","decltype":"VARCHAR"}],)"
            R"("is_explain":false,"is_readonly":false})");
  EXPECT_EQ(ask("EXPLAIN SELECT 1", true).substr(0, 20), R"({"params":[],"cols":)");
  EXPECT_EQ(rows("SELECT count(*) FROM t"), "0\n");
  EXPECT_NE(ask("SELECT missing", true).find("no such column: missing"), std::string::npos);
}

TEST_F(HranaResults, ErrorsAreWordedAsLibsqlWordsThem) {
  in_session({"INSERT INTO t VALUES(1,'x')"});
  EXPECT_EQ(error_of("INSERT INTO t VALUES(2,'x')"),
            R"({"message":"SQLite error: UNIQUE constraint failed: t.b","code":"SQLITE_CONSTRAINT",)"
            R"("extended_code":"SQLITE_CONSTRAINT_UNIQUE"})");
  EXPECT_EQ(error_of("SELECT * FROM u"),
            R"({"message":"SQLite error: no such table: u","code":"SQL_INPUT_ERROR","extended_code":"SQLITE_ERROR"})");
  EXPECT_EQ(error_of("SELECT c FROM t"),
            R"x({"message":"SQL input error: no such column: c (at offset 7)","code":"SQL_INPUT_ERROR",)x"
            R"("extended_code":"SQLITE_ERROR"})");
  EXPECT_EQ(error_of("SELECT"), R"({"message":"SQL string could not be parsed: incomplete input",)"
                                R"("code":"SQL_PARSE_ERROR","extended_code":"SQLITE_ERROR"})");
  EXPECT_EQ(error_of("SELECT ?"),
            R"({"message":"Arguments do not match SQL parameters: not enough args to execute query: want 1 got 0",)"
            R"("code":"ARGS_INVALID"})");
}

TEST_F(HranaResults, AResultCanBeWrittenWithoutRowsOrAsCursorLines) {
  const command::Outcome outcome = in_session({"DELETE FROM t", "INSERT INTO t VALUES(1,2),(3,4) RETURNING a", "x"});
  ASSERT_EQ(outcome.statements.size(), 3u);
  const std::string columns = R"([{"name":"a","decltype":"INTEGER"}])";
  const Rope results(outcome.results);
  const auto without_rows = [&](std::size_t i) {
    Rope out;
    append_result(out, results, outcome.statements[i], WantRows::No);
    return std::move(out).to_string();
  };
  EXPECT_EQ(without_rows(0), changed(0, "null"));
  EXPECT_EQ(without_rows(1), "{\"cols\":" + columns + ",\"rows\":[]" + counts(2, "\"3\""));
  Rope entries;
  for (std::size_t i = 0; i < 3; ++i) append_cursor_step(entries, results, outcome.statements[i], {.step = i});
  const std::string lines = rows_to_lines(std::move(entries).to_string());
  EXPECT_EQ(lines, R"({"type":"step_begin","step":0,"cols":[]}
{"type":"step_end","affected_row_count":0,"last_insert_rowid":null}
{"type":"step_begin","step":1,"cols":)" +
                       columns +
                       R"(}
{"type":"row","row":[{"type":"integer","value":"1"}]}
{"type":"row","row":[{"type":"integer","value":"3"}]}
{"type":"step_end","affected_row_count":2,"last_insert_rowid":"3"}
{"type":"step_error","step":2,"error":)" +
                       error_of("x") + "}\n");
}

TEST_F(HranaResults, ASessionSeesTheRowsOfPragmas) {
  const auto value = [this](const std::string& sql) {
    const command::Outcome outcome = in_session({sql});
    const command::Span rows = outcome.statements.at(0).all_rows;
    return rows.size != 0 ? outcome.results.substr(rows.begin, rows.size) : outcome.results;
  };
  EXPECT_EQ(value("PRAGMA journal_mode"), R"([{"type":"text","value":"wal"}])");
  EXPECT_EQ(value("PRAGMA max_page_count=5000"), R"([{"type":"integer","value":"5000"}])");
  EXPECT_EQ(value("PRAGMA max_page_count"), R"([{"type":"integer","value":"4294967294"}])");  // it was the request's
  EXPECT_EQ(value("PRAGMA Secure_Delete=fast"), R"([{"type":"integer","value":"2"}])");
  EXPECT_EQ(value("PRAGMA recursive_triggers=1"), changed(0, "null"));
  EXPECT_EQ(ask("PRAGMA journal_mode"), changed(0, "null"));  // as released
}

TEST_F(HranaResults, AnErrorOfEncodingSaysThatTheStatementTookEffect) {
  pb::Request request = test::mixed(
      {"CREATE TABLE d(at DATE)", "INSERT INTO d VALUES(999999999999) RETURNING at", "SELECT missing"});
  request.mutable_session();
  const command::Outcome outcome = apply({request})[0];
  ASSERT_EQ(outcome.statements.size(), 3u);
  const command::StatementError none;
  EXPECT_TRUE(outcome.statements[1].error.value_or(none).took_effect) << outcome.results;
  EXPECT_FALSE(outcome.statements[2].error.value_or(none).took_effect);
  EXPECT_EQ(rows("SELECT count(*) FROM d"), "1\n");
}

TEST_F(HranaResults, VacuumIsDescribedAndKeepsTheCountersOfItsSession) {
  const command::Outcome done = in_session({"VACUUM"});
  EXPECT_EQ(done.statements.size(), 1u);
  EXPECT_EQ(done.counters, command::Counters{.last_insert_rowid = 41});
  EXPECT_NE(error_of("VACUUM INTO 'other'").find("SQLITE_AUTH"), std::string::npos);
  EXPECT_NE(error_of("VACUUM nowhere").find("SQL_INPUT_ERROR"), std::string::npos);
}

TEST_F(HranaResults, ALegacyReplyMayHoldInfinityOrBeUnreadable) {
  const std::string results = ask(R"(SELECT 9e999, -9e999, '"value":1e999')");
  const command::Outcome outcome = read_legacy_reply(command::render_body({.results = results}, 0));
  EXPECT_EQ(outcome.results, results);
  const command::Span rows = outcome.statements.at(0).all_rows;
  EXPECT_TRUE(results.substr(rows.begin, rows.size).starts_with(R"([{"type":"float","value":1e999},)"));
  EXPECT_TRUE(results.substr(rows.begin + rows.size).starts_with(R"(],"affected_row_count")"));
  EXPECT_EQ(read_legacy_reply(R"({"results":[],"error":"FOREIGN KEY constraint failed"})").error_code,
            SQLITE_CONSTRAINT_FOREIGNKEY);
  for (const char* const body : {"", "[]", R"({"results":[{"cols":[)", R"({"results":[{}]}x)"})
    EXPECT_EQ(read_legacy_reply(body).error, "the leader's response could not be read") << body;
}

}  // namespace
}  // namespace rq::hrana
