#include "changes/present_rows.h"

#include <string_view>

#include "sql/captured_tables.h"
#include "sql/json_values.h"

namespace rq::changes {
namespace {

constexpr std::uint64_t kPieceWeight = 1u << 20;  // less than a piece of the journal: it is read row by row

journal::Value value_of(sqlite3_stmt* statement, int column) {
  switch (sqlite3_column_type(statement, column)) {
    case SQLITE_INTEGER:
      return std::int64_t{sqlite3_column_int64(statement, column)};
    case SQLITE_FLOAT:
      return sqlite3_column_double(statement, column);
    case SQLITE_TEXT:
      return sql::text_of(statement, column);
    case SQLITE_BLOB:
      return journal::Blob{sql::bytes_of(statement, column)};
    default:
      return {};
  }
}

}  // namespace

Result<std::unique_ptr<PresentRows>> PresentRows::open(const std::string& path, const Clock& clock, Index index,
                                                       const TableFilter& tables, const std::string& vfs,
                                                       const sql::Extensions& extensions) {
  RQ_TRY(auto connection,
         sql::Connection::open(
             sql::Purpose::Reader,
             {.path = path, .vfs = vfs, .clock = &clock, .statements_cached = 0, .extensions = extensions}));
  RQ_CHECK(connection->run("BEGIN"));
  std::unique_ptr<PresentRows> rows(new PresentRows(std::move(connection), index));
  RQ_CHECK(rows->find_tables(tables));  // its first read takes the state
  return rows;
}

// The same tables and columns as in the journal.
Result<> PresentRows::find_tables(const TableFilter& wanted) {
  RQ_TRY(sql::Statement tables, connection_->prepare("SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND "
                                                     "type IN ('table', 'shadow') ORDER BY name COLLATE BINARY",
                                                     sql::Connection::Reuse::Fresh));
  int code = SQLITE_OK;
  while ((code = tables.step()) == SQLITE_ROW) {
    const std::string name(tables.text(0));
    if (!sql::is_captured_name(connection_->handle(), name) || (wanted && !wanted(name))) continue;
    Source source{.has_row_id = sqlite3_column_int(tables.handle(), 1) == 0};
    RQ_TRY(const std::vector<std::string> columns, sql::stored_columns(*connection_, name));
    const std::vector<std::string_view> views(columns.begin(), columns.end());
    const std::string_view id = source.has_row_id ? sql::row_id_name(views) : std::string_view();
    source.has_row_id = !id.empty();
    source.select = "SELECT " + std::string(id.empty() ? "NULL" : id);
    for (const std::string& column : columns) source.select += "," + sql::quoted_name(column);
    source.select += " FROM main." + sql::quoted_name(name);
    source.shape = std::make_unique<journal::TableShape>(name, views);
    tables_.push_back(std::move(source));
  }
  return code == SQLITE_DONE ? Result<>() : fail(connection_->error(code));
}

// Of one table, as many as a piece holds.
Result<> PresentRows::add_rows() {
  const Source& table = tables_[table_];
  if (!statement_) {
    RQ_TRY(statement_, connection_->prepare(table.select, sql::Connection::Reuse::Fresh));
  }
  sqlite3_stmt* const row = statement_->handle();
  while (rows_.weight() < kPieceWeight) {
    const int code = statement_->step();
    if (code != SQLITE_ROW) {
      statement_.reset();
      ++table_;
      return code == SQLITE_DONE ? Result<>() : fail(connection_->error(code));
    }
    rows_.begin(journal::Op::Insert, *table.shape, std::nullopt,
                table.has_row_id ? std::optional<std::int64_t>(sqlite3_column_int64(row, 0)) : std::nullopt);
    for (int i = 1; i < sqlite3_column_count(row); ++i) rows_.add(value_of(row, i));
  }
  return {};
}

Result<journal::Piece> PresentRows::next() {
  while (table_ < tables_.size() && rows_.weight() < kPieceWeight) RQ_CHECK(add_rows());
  journal::Piece piece{.index = index_, .number = ++number_, .last = rows_.empty(), .committed = {}};
  piece.bytes = std::make_unique<const std::string>(rows_.bytes());
  RQ_CHECK(journal::read_rows(*piece.bytes, piece));
  rows_.clear();
  return piece;
}

}  // namespace rq::changes
