// Random groups of session requests, in both formats. Three judges: what Outcome::statements says must agree with a
// parse of the bytes and with plain SQLite, and a node that encodes nothing must end with the same data.
// RQ_SEEDS=N runs more seeds.
#include <gtest/gtest.h>
#include <rapidjson/document.h>

#include <cstdlib>
#include <random>
#include <sstream>

#include "command/render.h"
#include "executor/test_rig.h"
#include "hrana/encoder.h"
#include "hrana/results.h"
#include "sql/result_writer.h"

namespace rq::hrana {
namespace {

namespace test = executor::test;
using command::Outcome;
using command::StatementResult;

constexpr const char* kSchema =
    "CREATE TABLE t(a INTEGER PRIMARY KEY, b UNIQUE, c CHECK(c IS NOT 3));"
    "CREATE TABLE child(p REFERENCES t DEFERRABLE INITIALLY DEFERRED);"
    "CREATE TABLE w(k PRIMARY KEY) WITHOUT ROWID; CREATE VIRTUAL TABLE f USING fts5(x)";

// Each # becomes a small number.
constexpr std::array kStatements = {
    "INSERT INTO t VALUES(#, #, #)",
    "INSERT INTO t(b) VALUES('],[{\"#') RETURNING a, b, x'00', 1.5",
    "INSERT OR ROLLBACK INTO t VALUES(#, #, NULL)",
    "INSERT OR ROLLBACK INTO t VALUES(#, NULL, NULL), (#, NULL, NULL) RETURNING a",
    "INSERT OR FAIL INTO t VALUES(#, NULL, NULL), (#, NULL, #) RETURNING *",
    "INSERT OR IGNORE INTO t VALUES(#, #, #)",
    "INSERT INTO t VALUES(#, NULL, NULL), ('x', NULL, NULL) RETURNING a",
    "INSERT INTO child VALUES(#)",
    "INSERT INTO child VALUES(#) RETURNING p",
    "INSERT INTO w VALUES(#)",
    "INSERT INTO f(rowid, x) VALUES(#, 'word') RETURNING x",
    "INSERT INTO f(rowid, x) VALUES(1#, 'one'), ('x', 'two') RETURNING x",
    "UPDATE t SET c = # WHERE a > # RETURNING a, c",
    "UPDATE t SET c = NULL RETURNING abs(-9223372036854775807 - (a = #))",
    "DELETE FROM t WHERE a >= #",
    "DELETE FROM child",
    "DELETE FROM f WHERE rowid > #",
    "SELECT * FROM t WHERE a > #",
    "SELECT a AS \"error\", '{\"error\":' AS more FROM t",
    "SELECT '\\', '\\\"]', char(10) || ']', a FROM t",
    "SELECT json(iif(a = #, '{', '1')) FROM t",
    "SELECT missing FROM t",
    "SELEC #",
    "CREATE TABLE u#(a)",
    "DROP TABLE u#",
    "RELEASE nothing_of_that_name",
    "PRAGMA user_version = #",
    "PRAGMA user_version",
};

pb::Request random_request(std::mt19937& random) {
  constexpr std::array<std::uint32_t, 4> kFormats = {command::kHrana, command::kHrana, command::kAssociative,
                                                     command::kExact | command::render_max_rows(2)};
  pb::Request request = test::mixed({}, {.transaction = random() % 2 == 0, .render = kFormats.at(random() % 4)});
  request.mutable_session();
  for (auto count = 1 + random() % 4; count > 0; --count) {
    std::string sql = kStatements.at(random() % kStatements.size());
    for (char& c : sql)
      if (c == '#') c = static_cast<char>('1' + random() % 8);
    request.add_statements()->set_sql(sql);
  }
  return request;
}

rapidjson::Document parse(std::string_view text) {
  rapidjson::Document document;
  document.Parse(text.data(), text.size());
  EXPECT_FALSE(document.HasParseError()) << text;
  return document;
}

bool holds(const Outcome& outcome, command::Span span, const rapidjson::Value& value) {
  return value == parse(std::string_view(outcome.results).substr(span.begin, span.size));
}

void expect_hrana_element(const Outcome& outcome, const StatementResult& statement, const rapidjson::Value& element) {
  EXPECT_EQ(element["affected_row_count"].GetInt64(), statement.affected);
  const rapidjson::Value& rowid = element["last_insert_rowid"];
  EXPECT_EQ(rowid.IsNull() ? "" : rowid.GetString(), statement.rowid ? std::to_string(*statement.rowid) : "");
  EXPECT_TRUE(statement.columns.size == 0 ? element["cols"].Empty()
                                          : holds(outcome, statement.columns, element["cols"]));
  const std::string rows = outcome.results.substr(statement.all_rows.begin, statement.all_rows.size);
  std::string lines;
  RowsToLines filter;
  for (const char byte : rows) filter({&byte, 1}, lines);
  EXPECT_EQ(lines, rows_to_lines(rows));
  EXPECT_EQ(lines, rows_to_lines(lines));
  std::istringstream stream(lines);
  std::string line;
  for (const rapidjson::Value& row : element["rows"].GetArray()) {
    ASSERT_TRUE(std::getline(stream, line));
    EXPECT_TRUE(row == parse(line)["row"]) << line;
  }
  EXPECT_FALSE(std::getline(stream, line));
}

void expect_bytes_as_described(const Outcome& outcome, bool hrana) {
  const rapidjson::Document elements = parse("[" + outcome.results + "]");
  ASSERT_EQ(elements.Size(), outcome.statements.size());
  ASSERT_EQ(elements.Size(), outcome.tallies.size());
  std::uint32_t failed = 0;
  for (rapidjson::SizeType i = 0; i < elements.Size(); ++i) {
    const rapidjson::Value& element = elements[i];
    const StatementResult& statement = outcome.statements[i];
    EXPECT_TRUE(holds(outcome, statement.encoded, element));
    EXPECT_EQ(element.HasMember("more"), statement.more);
    EXPECT_EQ(element.HasMember("error"), outcome.tallies[i].failed);
    ASSERT_EQ(element.HasMember("error"), statement.error.has_value());
    if (const auto& error = statement.error) {
      ++failed;
      EXPECT_EQ((hrana ? element["error"]["message"] : element["error"]).GetString(), error->message);
    } else if (hrana) {
      expect_hrana_element(outcome, statement, element);
    }
  }
  EXPECT_EQ(outcome.failed, failed);
}

// As an interactive transaction collects the results of its statements.
void expect_descriptions_move_with_the_bytes(const pb::Request& request, const Outcome& outcome, bool hrana) {
  Outcome joined;
  sql::ResultWriter(joined, sql::format_of(request, choose_encoder)).nothing({});
  const command::Mark first = command::end_of(joined);
  command::append(joined, outcome);
  expect_bytes_as_described(joined, hrana);
  Outcome rest;
  command::append(rest, joined, first, command::end_of(joined));
  EXPECT_EQ(rest.results, outcome.results);
  expect_bytes_as_described(rest, hrana);
  command::truncate(joined, first);
  expect_bytes_as_described(joined, hrana);
}

void expect_legacy_reply_agrees(const Outcome& outcome) {
  const Outcome legacy = read_legacy_reply(command::render_body(outcome, command::kHrana));
  EXPECT_EQ(legacy.error, outcome.error);
  EXPECT_EQ(legacy.error_code, outcome.error_code);
  if (!outcome.error.empty()) return;
  ASSERT_EQ(legacy.results, outcome.results);
  expect_bytes_as_described(legacy, true);
  for (std::size_t i = 0; i < legacy.statements.size(); ++i) {
    const auto read = legacy.statements[i].error.value_or(command::StatementError());
    const auto described = outcome.statements[i].error.value_or(command::StatementError());
    EXPECT_EQ(read.code, described.code);
    EXPECT_EQ(read.compiling, described.compiling);
  }
}

class PlainSqlite {
 public:
  PlainSqlite() {
    sqlite3_open(":memory:", &db_);
    sqlite3_extended_result_codes(db_, 1);
    EXPECT_EQ(run("PRAGMA foreign_keys=ON") + run(kSchema), SQLITE_OK);
  }
  ~PlainSqlite() { sqlite3_close(db_); }
  PlainSqlite(const PlainSqlite&) = delete;
  PlainSqlite& operator=(const PlainSqlite&) = delete;

  void expect_same(const pb::Request& request, const Outcome& outcome) {
    if (request.transaction()) run("BEGIN");
    int code = SQLITE_OK;
    std::size_t ran = 0;
    for (; code == SQLITE_OK && ran < static_cast<std::size_t>(request.statements_size()); ++ran) {
      const std::string& sql = request.statements(static_cast<int>(ran)).sql();
      code = run(sql.c_str());
      const StatementResult& statement = outcome.statements.at(ran);
      EXPECT_EQ(statement.error ? statement.error->code : SQLITE_OK, code) << sql;
      const bool dml = sql.starts_with("INSERT") || sql.starts_with("UPDATE") || sql.starts_with("DELETE");
      EXPECT_EQ(statement.affected, dml && code == SQLITE_OK ? sqlite3_changes64(db_) : 0) << sql;
    }
    EXPECT_EQ(outcome.statements.size(), ran);
    EXPECT_EQ(outcome.error_code, request.transaction() && code == SQLITE_OK ? run("COMMIT") : SQLITE_OK);
    if (sqlite3_get_autocommit(db_) == 0) run("ROLLBACK");
  }
  std::string rows(const std::string& sql) { return test::Rig::rows(db_, sql); }

 private:
  int run(const char* sql) { return sqlite3_exec(db_, sql, nullptr, nullptr, nullptr); }
  sqlite3* db_ = nullptr;
};

void run_seed(unsigned seed) {
  std::mt19937 random(seed);
  test::Rig leader;
  test::Rig follower;
  leader.options().encoders = choose_encoder;
  for (test::Rig* const rig : {&leader, &follower}) {
    rig->options().foreign_keys = true;
    rig->open();
    rig->run(test::execute({kSchema}));
  }
  PlainSqlite plain;
  for (int entry = 0; entry < 40 && !::testing::Test::HasFailure(); ++entry) {
    std::vector<pb::Request> group(1 + random() % 4);
    for (pb::Request& request : group) request = random_request(random);
    const std::vector<Outcome> outcomes = leader.apply(group);
    follower.apply(group, false);
    for (std::size_t i = 0; i < group.size(); ++i) {
      SCOPED_TRACE("seed " + std::to_string(seed) + ": " + outcomes[i].results + outcomes[i].error);
      const bool hrana = (group[i].render() & command::kHrana) != 0;
      expect_bytes_as_described(outcomes[i], hrana);
      expect_descriptions_move_with_the_bytes(group[i], outcomes[i], hrana);
      if (hrana) expect_legacy_reply_agrees(outcomes[i]);
      plain.expect_same(group[i], outcomes[i]);
    }
  }
  const std::string all = "SELECT * FROM t; SELECT * FROM child; SELECT * FROM w; SELECT rowid, x FROM f";
  EXPECT_EQ(leader.rows(all), plain.rows(all)) << "seed " << seed;
  EXPECT_EQ(leader.dump(), follower.dump()) << "seed " << seed;
  EXPECT_EQ(leader.state(), follower.state()) << "seed " << seed;
}

TEST(Descriptions, AgreeWithTheBytesAndWithPlainSqlite) {
  const char* const seeds = std::getenv("RQ_SEEDS");
  const auto last = seeds == nullptr ? 20 : std::strtoul(seeds, nullptr, 10);
  for (unsigned seed = 1; seed <= last && !HasFailure(); ++seed) run_seed(seed);
}

}  // namespace
}  // namespace rq::hrana
