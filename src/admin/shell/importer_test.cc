// Imports against a database in memory that fails when it is told to: whatever happens, all rows are there or none.
#include "shell/importer.h"

#include <gtest/gtest.h>
#include <sqlite3.h>

#include "shell/json.h"

namespace rq::shell {
namespace {

class Importing : public testing::Test {
 protected:
  Importing() { EXPECT_EQ(sqlite3_open(":memory:", &db_), SQLITE_OK); }
  ~Importing() override { sqlite3_close(db_); }

  // What the server does with the statements of one request, as far as an import needs it.
  Result<AnswerError> serve(const Importer::Request& request) {
    ++requests_;
    if (requests_ == fails_before_) return fail(Errc::Closed, "connection lost");
    if (requests_ == canceled_) return AnswerError{"canceled"};
    const auto body = Json::parse("[" + request.body + "]");
    EXPECT_TRUE(body.has_value()) << request.body;
    AnswerError wrong;
    run("BEGIN");
    for (const Json& statement : body->elements()) {
      const bool alone = !statement.is(Json::Kind::Array);
      wrong.text = run(alone ? statement.text() : statement.elements()[0].text(),
                       alone ? std::vector<Json>() : statement.elements());
      if (!wrong.text.empty()) break;
      ++wrong.results;
    }
    if (sqlite3_get_autocommit(db_) == 0) run(wrong ? "ROLLBACK" : "COMMIT");
    if (requests_ == fails_behind_) return fail(Errc::Closed, "connection lost");
    return wrong;
  }

  std::string run(const std::string& sql, const std::vector<Json>& parameters = {}) {
    const char* rest = sql.c_str();
    while (*rest != '\0') {
      sqlite3_stmt* statement = nullptr;
      int code = sqlite3_prepare_v2(db_, rest, -1, &statement, &rest);
      for (std::size_t i = 1; i < parameters.size() && code == SQLITE_OK; ++i) {
        const Json& value = parameters[i];
        std::string bytes;
        for (const Json& byte : value.elements()) bytes += static_cast<char>(std::stoi(byte.text()));
        const int at = static_cast<int>(i);
        if (value.is(Json::Kind::Array))
          code = sqlite3_bind_blob(statement, at, bytes.data(), static_cast<int>(bytes.size()), SQLITE_TRANSIENT);
        else if (value.is(Json::Kind::String))
          code = sqlite3_bind_text(statement, at, value.text().c_str(), -1, SQLITE_TRANSIENT);
      }
      last_.clear();
      while (code == SQLITE_OK && (code = sqlite3_step(statement)) == SQLITE_ROW) {
        const unsigned char* text = sqlite3_column_text(statement, 0);
        last_ = text == nullptr ? "" : reinterpret_cast<const char*>(text);
        code = SQLITE_OK;
      }
      const std::string error = code == SQLITE_OK || code == SQLITE_DONE ? "" : sqlite3_errmsg(db_);
      sqlite3_finalize(statement);
      if (!error.empty()) return error;
    }
    return {};
  }
  std::string value(const std::string& sql) {
    const std::string error = run(sql);
    return error.empty() ? last_ : error;
  }

  // Rows 1 to `count`, each on a line of its own behind the header; "" or the error.
  std::string import(
      Importer::Target target, int count, std::size_t field_bytes,
      const std::function<std::string(int)>& id = [](int i) { return std::to_string(i); }) {
    requests_ = 0;
    Importer importer(std::move(target), "x", [this](const Importer::Request& request) { return serve(request); });
    Result<> result;
    for (int i = 1; i <= count && result; ++i)
      result = importer.add({{id(i)}, {std::string(field_bytes, 'x')}}, static_cast<std::uint64_t>(i) + 1);
    if (result) result = importer.finish();
    const std::string error = result ? "" : result.error().text();
    if (const auto gone = importer.give_up(); !gone) return error + "; " + gone.error().text();
    return error;
  }
  std::string tables() { return value("SELECT group_concat(name) FROM sqlite_master WHERE type='table'"); }

  static Importer::Target created() { return {.table = "t", .columns = {"rowid", "text"}, .width = 2}; }
  static Importer::Target existing() { return {.table = "t", .exists = true, .width = 2}; }
  static constexpr std::size_t kLarge = 2000;  // 10,000 rows of it don't fit into one request

  sqlite3* db_ = nullptr;
  std::string last_;
  int requests_ = 0, fails_before_ = 0, fails_behind_ = 0, canceled_ = 0;
};

TEST_F(Importing, SmallFilesAreOneTransaction) {
  EXPECT_EQ(import(created(), 2500, 3), "");
  EXPECT_EQ(requests_, 1);
  EXPECT_EQ(value("SELECT count(*) || typeof(\"rowid\") || sum(\"rowid\") FROM t"), "2500text3126250");
}

TEST_F(Importing, LargeFilesGoThroughATableBeside) {
  EXPECT_EQ(import(created(), 10'000, kLarge), "");
  EXPECT_GT(requests_, 10);
  EXPECT_EQ(tables(), "t");
  EXPECT_EQ(value("SELECT count(*) || ',' || count(DISTINCT \"rowid\") || ',' || min(length(text)) FROM t"),
            "10000,10000,2000");
  run("DROP TABLE t; CREATE TABLE t(id INTEGER PRIMARY KEY, text)");
  EXPECT_EQ(import(existing(), 10'000, kLarge), "");
  EXPECT_EQ(tables(), "t");
  EXPECT_EQ(value("SELECT count(*) || ',' || max(id) FROM t"), "10000,10000");
}

TEST_F(Importing, ARefusedRowIsNamedAndNothingStays) {
  run("CREATE TABLE t(id INTEGER PRIMARY KEY, text)");
  const auto one_double = [](int i) { return std::to_string(i == 1234 ? 7 : i); };
  EXPECT_EQ(import(existing(), 2500, 3, one_double), "line 1235: UNIQUE constraint failed: t.id");
  EXPECT_EQ(value("SELECT count(*) FROM t"), "0");
  const std::string error = import(existing(), 10'000, kLarge, one_double);
  int from = 0;
  ASSERT_EQ(std::sscanf(error.c_str(), "rows from line %d: UNIQUE constraint failed: t.id", &from), 1) << error;
  EXPECT_LE(from, 1235);
  EXPECT_GT(from, 1235 - 300);
  EXPECT_EQ(value("SELECT count(*) FROM t"), "0");
  EXPECT_EQ(tables(), "t");
  EXPECT_EQ(import({.table = "t", .columns = {"a", "b"}, .width = 2}, 2, 3), "table \"t\" already exists");
}

TEST_F(Importing, TheSearchForARefusedRowStoresNothing) {
  run("CREATE TABLE t(id INTEGER PRIMARY KEY, text)");
  canceled_ = 1;
  EXPECT_EQ(import(existing(), 5, 3), "canceled");
  EXPECT_EQ(value("SELECT count(*) FROM t"), "0");
}

// The connection breaks at each request in turn, before or behind what it does.
TEST_F(Importing, AllOrNothingWhereverTheConnectionBreaks) {
  for (const bool exists : {false, true}) {
    for (const bool behind : {false, true}) {
      int broken = 0;
      for (int at = 1;; ++at) {
        run("DROP TABLE IF EXISTS t");
        if (exists) run("CREATE TABLE t(id INTEGER PRIMARY KEY, text)");
        (behind ? fails_behind_ : fails_before_) = at;
        const std::string error = import(exists ? existing() : created(), 6000, kLarge);
        fails_before_ = fails_behind_ = 0;
        const bool done = value("SELECT count(*) FROM t") == "6000";
        EXPECT_EQ(done, error.empty()) << error;
        EXPECT_EQ(tables(), done || exists ? "t" : "") << at;
        if (requests_ < at) break;
        ++broken;
      }
      EXPECT_GT(broken, 10);
    }
  }
}

}  // namespace
}  // namespace rq::shell
