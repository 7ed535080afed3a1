// Adapts the dumps of other tools to our SQLite, one statement at a time (docs/operate/backup.md#dumps-of-other-tools).
// Pure.
//
// The sqlite3 shell loads these dumps because it continues after an error, or because its SQLite has other compile
// options. A load stops at the first error, so such statements are skipped or prepared for. The server and the shell
// use the same filter, so that the size of a dump does not change its meaning.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "sql/statement_facts.h"

namespace rq::session {

// The output of .recover begins with a command of the sqlite3 shell. Replaces it in the beginning of a dump, by text of
// the same length. Recovered rows may lack their parents, so the replacement switches foreign keys off.
void replace_shell_command(std::string& beginning);

// Whether this statement of `script` is the ROLLBACK by which sqlite3 marks a dump that has failed, perhaps before its
// first table.
bool ends_failed_dump(std::string_view script, const sql::StatementFacts& facts);

// The table of INSERT [OR ...] INTO or REPLACE INTO, in lower case. Empty: another statement, or not in `main`.
std::string inserted_table(const sql::StatementFacts& facts);

class DumpFilter {
 public:
  struct Step {
    std::string before;  // statements to run first
    bool skip = false;
  };
  // For each statement in order, and after the last. Errc::Sql: the dump would leave a virtual table without its rows.
  Result<Step> next(const sql::StatementFacts& facts);
  Result<> finish();

 private:
  struct VirtualTable {
    std::string definition;         // to declare it instead; empty: it was declared, by a row of sqlite_schema
    std::set<std::string> shadows;  // that the module always creates
    std::string repeated;           // CREATE TABLE IF NOT EXISTS statements of possible shadow tables
    std::set<std::string> repeated_names;
    bool has_shadow_rows = false;
    bool has_rows = false, skipped_rows = false;  // of the virtual table itself
  };

  Step create(const sql::StatementFacts& facts);
  Step insert(const sql::StatementFacts& facts);
  void note_virtual_table(std::string_view statement, bool declared);
  VirtualTable* owner_of(const std::string& shadow);

  std::map<std::string, VirtualTable> virtual_tables_;  // that the open transaction has added
  std::string just_declared_;                           // only its rows have followed the declaration
  bool has_sequence_table_ = false;
  bool skips_records_ = false;  // of sqlite_rq_once
};

}  // namespace rq::session
