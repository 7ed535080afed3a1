// For tests: a database in SQLite itself, without any of the server's code, and the undo of one of its writes.
#pragma once

#include <engine.h>
#include <gtest/gtest.h>
#include <openssl/sha.h>
#include <sqlite3.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "base/hex.h"
#include "undo/range.h"

namespace rq::undo {

class TestDatabase {
 public:
  explicit TestDatabase(const std::string& setup) {
    EXPECT_NE(::mkdtemp(dir_.data()), nullptr);
    sqlite3_open(":memory:", &db_);
    sqlite3_create_function(db_, "sha256", 1, SQLITE_UTF8, nullptr, sha256, nullptr, nullptr);
    sqlite3_preupdate_hook(db_, changing, &trace);
    rq_make_hook_passive(db_, 1);
    rq_report_renames(db_);
    must("PRAGMA foreign_keys=ON; " + setup + "; PRAGMA user_version=0");
  }
  TestDatabase(const TestDatabase&) = delete;
  TestDatabase& operator=(const TestDatabase&) = delete;
  ~TestDatabase() {
    sqlite3_close(db_);
    std::error_code ignored;
    std::filesystem::remove_all(dir_, ignored);
  }

  // Continues after an error, like the most careless client. Returns the first error.
  std::string run(const std::string& sql) {
    std::string error, statement;
    for (const char c : sql + ";") {
      statement += c;
      if (c != ';' || sqlite3_complete(statement.c_str()) == 0) continue;
      if (sqlite3_exec(db_, statement.c_str(), print, &printed, nullptr) != SQLITE_OK && error.empty())
        error = sqlite3_errmsg(db_);
      statement.clear();
    }
    return error;
  }
  void must(const std::string& sql) { EXPECT_EQ(run(sql), "") << sql; }

  // As the server applies a statement of a transaction with row locks.
  void repeat_row_change(const std::string& change, std::string_view original_sql) {
    rq_row_hooks hooks{.mode = RQ_ROWS_APPLY};
    rq_begin_row_hooks(db_, &hooks);
    must(change);
    rq_end_row_hooks(db_);
    trace.repeated(original_sql);
  }

  // Runs the write that undo() reverses.
  std::string write(const std::string& sql) {
    before_ = image();
    trace = {};
    std::string error = run_traced(sql);
    after_ = image();
    return error;
  }

  // The same for one of several, between which other writes may run.
  Result<> write_in_range(const std::string& sql) {
    const std::string before = image();
    if (runs_.empty()) before_ = before;
    runs_ = dir_ + "/";
    Range range({.runs = runs_, .trace = &trace});
    RQ_CHECK(range.begin_run(save("before", before)));
    run_traced(sql);
    after_ = image();
    return range.end_run(save("after", after_));
  }

  Options with_states(Options options) {
    options.runs = runs_;
    options.trace = &trace;
    options.before = save("before", before_);
    options.after = save("after", after_);
    options.present = save("present", image());
    options.foreign_keys = true;
    options.examples = 2;
    return options;
  }

  Result<Report> undo(const Options& options = {}) {
    script.clear();
    return reverse(with_states(options), [this](std::string_view piece) {
      script += piece;
      return Result<>();
    });
  }

  // Values are separated by commas, and differ if their types or bytes do.
  std::vector<std::string> rows(const std::string& sql) {
    std::vector<std::string> all;
    sqlite3_stmt* row = nullptr;
    if (sqlite3_prepare_v2(db_, sql.c_str(), -1, &row, nullptr) != SQLITE_OK) return {sqlite3_errmsg(db_)};
    while (sqlite3_step(row) == SQLITE_ROW) {
      std::string& line = all.emplace_back();
      for (int i = 0; i < sqlite3_column_count(row); ++i) line += (i == 0 ? "" : ",") + value(row, i);
    }
    if (sqlite3_finalize(row) != SQLITE_OK) all.emplace_back(sqlite3_errmsg(db_));
    return all;
  }

  // The schema, the order of each table's triggers, and all rows but those of shadow tables.
  enum class Rowids : std::uint8_t { Compared, Ignored };
  std::string dump(Rowids rowids = Rowids::Compared) {
    std::string text;
    const auto add = [&](const std::string& sql) {
      std::vector<std::string> lines = rows(sql);
      std::ranges::sort(lines);
      for (const std::string& line : lines) text += line + "\n";
    };
    add("SELECT rtrim(sql, char(10)), iif(type = 'trigger', row_number() OVER (PARTITION BY type, tbl_name ORDER BY "
        "rowid), 0) FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*'");
    add("SELECT * FROM pragma_user_version, pragma_integrity_check");
    const std::string rowid = rowids == Rowids::Compared ? "iif(wr, '', '_rowid_,')" : "''";
    for (const std::string& query :
         rows("SELECT format('SELECT %Q, %s * FROM \"%w\"', name, " + rowid + ", name) FROM pragma_table_list WHERE " +
              "type IN ('table', 'virtual') AND name NOT GLOB 'sqlite_*schema' ORDER BY name"))
      add(query.substr(1));
    return text;
  }

  std::string script;   // of the last undo()
  std::string printed;  // the first column of all rows that run() has got
  Trace trace;

 private:
  std::string run_traced(const std::string& sql) {
    trace.begin_run();
    std::string error = run(sql);
    trace.end_run();
    return error;
  }

  static int print(void* text, int /*count*/, char** values, char** /*names*/) {
    static_cast<std::string*>(text)->append(values[0] == nullptr ? "" : values[0]) += '\n';
    return 0;
  }

  static void changing(void* observer, sqlite3* db, int operation, const char* schema, const char* table,
                       sqlite3_int64 old_rowid, sqlite3_int64 new_rowid) {
    static_cast<Trace*>(observer)->changing({db, operation, schema, table, old_rowid, new_rowid});
  }

  static void sha256(sqlite3_context* context, int /*count*/, sqlite3_value** values) {
    std::array<unsigned char, SHA256_DIGEST_LENGTH> hash{};
    const unsigned char* const text = sqlite3_value_text(values[0]);
    SHA256(text, static_cast<std::size_t>(sqlite3_value_bytes(values[0])), hash.data());
    sqlite3_result_text(context, hex_of(std::string(hash.begin(), hash.end())).c_str(), -1, SQLITE_TRANSIENT);
  }

  static std::string value(sqlite3_stmt* row, int column) {
    const int type = sqlite3_column_type(row, column);
    if (type == SQLITE_NULL) return "NULL";
    if (type == SQLITE_FLOAT)
      return "r" + std::to_string(std::bit_cast<std::uint64_t>(sqlite3_column_double(row, column)));
    const auto* const text = reinterpret_cast<const char*>(sqlite3_column_text(row, column));
    const std::string bytes(text, static_cast<std::size_t>(sqlite3_column_bytes(row, column)));
    return type == SQLITE_BLOB ? "x" + hex_of(bytes) : type == SQLITE_TEXT ? "'" + bytes : bytes;
  }

  std::string image() {
    sqlite3_int64 size = 0;
    unsigned char* const bytes = sqlite3_serialize(db_, "main", &size, 0);
    std::string copy(reinterpret_cast<const char*>(bytes), static_cast<std::size_t>(size));
    sqlite3_free(bytes);
    return copy;
  }

  std::string save(const std::string& name, const std::string& bytes) const {
    std::string path = dir_ + "/" + name;
    std::filesystem::remove(path);
    std::ofstream(path, std::ios::binary) << bytes;
    return path;
  }

  std::string dir_ = testing::TempDir() + "undo-XXXXXX";
  sqlite3* db_ = nullptr;
  std::string before_, after_, runs_;
};

}  // namespace rq::undo
