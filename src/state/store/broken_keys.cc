#include "store/broken_keys.h"

#include <string>
#include <vector>

#include "base/log.h"

namespace rq::store {
namespace {

constexpr auto kLookTime = std::chrono::seconds(30);  // a long read keeps SQLite's WAL from beginning anew
constexpr std::size_t kTablesNamed = 20;
constexpr std::size_t kRowsNamed = 10;  // of each table

struct BrokenTable {
  std::string name, rows;
  std::size_t count = 0;
};

Result<std::vector<BrokenTable>> broken_keys(sql::Connection& connection) {
  std::vector<BrokenTable> tables;
  RQ_TRY(sql::Statement check, connection.prepare("PRAGMA foreign_key_check", sql::Connection::Reuse::Fresh));
  int code = SQLITE_ROW;
  while ((code = check.step()) == SQLITE_ROW) {
    const auto* name = reinterpret_cast<const char*>(sqlite3_column_text(check.handle(), 0));
    if (name == nullptr) continue;
    if (tables.empty() || tables.back().name != name) tables.push_back({.name = name, .rows = {}});
    BrokenTable& table = tables.back();
    // WITHOUT ROWID
    if (++table.count > kRowsNamed || sqlite3_column_type(check.handle(), 1) == SQLITE_NULL) continue;
    table.rows += (table.rows.empty() ? "" : ", ") + std::to_string(sqlite3_column_int64(check.handle(), 1));
  }
  if (code != SQLITE_DONE && connection.stopped() == sql::Stop::None) return fail(connection.error(code));
  return tables;
}

}  // namespace

void log_broken_keys(sql::ReadPool& pool, Clock& clock) {
  const Result<> queued = pool.submit([&clock](sql::Reader* reader, const Error* error) {
    if (error != nullptr)
      return log::warn("store",
                       "cannot check for foreign key violations; run PRAGMA foreign_key_check: " + error->text());
    sql::Connection& connection = reader->connection();
    connection.arm({.deadline = clock.now() + kLookTime});
    const Result<std::vector<BrokenTable>> tables = broken_keys(connection);
    const bool all = connection.stopped() == sql::Stop::None;
    connection.disarm();
    if (!tables)
      return log::warn("store", "the check for foreign key violations failed; run PRAGMA foreign_key_check: " +
                                    tables.error().text());
    for (std::size_t i = 0; i < tables->size() && i < kTablesNamed; ++i) {
      const BrokenTable& table = (*tables)[i];
      const std::string more = table.count > kRowsNamed ? " and others" : "";
      log::warn("store", "table " + table.name + ": " + std::to_string(table.count) + " foreign key violations" +
                             (table.rows.empty() ? "" : ", at rowid " + table.rows + more));
    }
    if (tables->size() > kTablesNamed)
      log::warn("store", std::to_string(tables->size() - kTablesNamed) + " more tables have foreign key violations");
    if (!all)
      log::warn("store",
                "the check for foreign key violations timed out; run PRAGMA foreign_key_check for the full list");
  });
  if (!queued)
    log::warn("store",
              "cannot check for foreign key violations; run PRAGMA foreign_key_check: " + queued.error().text());
}

}  // namespace rq::store
