#include "sql/parser.h"

#include <memory>

#include "sql/alter_column.h"
#include "sql/connection.h"
#include "sql/short_reads.h"
#include "sql/statement_facts.h"

namespace rq::sql {
namespace {

// Enough to parse any text to its end. What SQLite does beyond that finds no syntax errors.
constexpr std::size_t kParserBytesPerByte = 256;

// Some act when they are compiled, on the whole process: temp_store_directory.
class NoPragmas final : public Authorizer {
 public:
  int authorize(Connection&, int action, const char*, const char*, const char*, const char*) override {
    return action == SQLITE_PRAGMA ? SQLITE_IGNORE : SQLITE_OK;
  }
};

// Null: no memory.
sqlite3* scratch() {
  static NoPragmas no_pragmas;
  thread_local const std::unique_ptr<Connection> connection = [] {
    Result<std::unique_ptr<Connection>> opened = Connection::open(Purpose::Scratch, {.statements_cached = 0});
    if (!opened) return std::unique_ptr<Connection>();
    (*opened)->set_authorizer(&no_pragmas);
    return *std::move(opened);
  }();
  return connection ? connection->handle() : nullptr;
}

// Compiles the first statement of `text`. Its error; empty: none. `rest` begins behind it.
std::string compile(sqlite3* db, std::string_view text, std::string_view& rest) {
  sqlite3_stmt* statement = nullptr;
  const char* tail = text.data();
  const int code = sqlite3_prepare_v2(db, text.data(), static_cast<int>(text.size()), &statement, &tail);
  sqlite3_finalize(statement);
  rest = text.substr(tail == nullptr ? text.size() : static_cast<std::size_t>(tail - text.data()));
  return code == SQLITE_OK ? std::string() : sqlite3_errmsg(db);
}

}  // namespace

std::optional<std::string> syntax_error(std::string_view text) {
  sqlite3* db = scratch();
  if (db == nullptr) return std::nullopt;
  StatementScanner scanner(text);
  for (StatementFacts facts; scanner.next(facts);) {
    if (parse_alter_column(facts.text)) continue;
    const ShortCompiles limit(ShortCompiles::kBytes + kParserBytesPerByte * facts.text.size());
    std::string_view rest;
    std::string error = compile(db, facts.text, rest);
    for (const char* syntax : {"syntax error", "incomplete input", "unrecognized token"})
      if (error.find(syntax) != std::string::npos) return error;
  }
  return std::nullopt;
}

// Without a schema most statements fail when their meaning is looked at, which is after the whole text was parsed: only
// the error about the missing end counts.
bool wants_more(std::string_view text) {
  sqlite3* db = scratch();
  while (db != nullptr && !text.empty()) {
    std::string_view rest;
    const std::string error = compile(db, text, rest);
    // `SELECT *` alone is wrong however one looks at it: its FROM is on the next line.
    if (error == "incomplete input" || error == "no tables specified") return true;
    if (!error.empty() || rest.size() == text.size()) return false;
    text = rest;
  }
  return false;
}

}  // namespace rq::sql
