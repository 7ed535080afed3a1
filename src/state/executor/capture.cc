#include "executor/capture.h"

#include <array>
#include <string_view>
#include <utility>

#include "base/letters.h"
#include "executor/settings.h"
#include "sql/captured_tables.h"
#include "sql/statement_facts.h"

namespace rq::executor {
namespace {

using journal::Op;
using sql::quoted_name;
using Cause = journal::Invalidation::Cause;

constexpr std::string_view kOwnTables = "sqlite_";

bool is_sqlites_own(std::string_view table) {
  return table.size() >= kOwnTables.size() && sql::same_name(table.substr(0, kOwnTables.size()), kOwnTables);
}

journal::Value value_of(sqlite3_value* value) {
  const auto bytes = [value](const void* begin) {
    return std::string_view(static_cast<const char*>(begin), static_cast<std::size_t>(sqlite3_value_bytes(value)));
  };
  switch (sqlite3_value_type(value)) {
    case SQLITE_INTEGER:
      return std::int64_t{sqlite3_value_int64(value)};
    case SQLITE_FLOAT:
      return sqlite3_value_double(value);
    case SQLITE_TEXT:
      return bytes(sqlite3_value_text(value));
    case SQLITE_BLOB:
      return journal::Blob{bytes(sqlite3_value_blob(value))};
    default:
      return {};
  }
}

// The first column of the first row. `parameter` is bound if the statement has one.
Result<std::optional<std::string>> first_value(sql::Connection& connection, const std::string& text,
                                               const std::string& parameter = {}) {
  RQ_TRY(sql::Statement statement, connection.prepare(text, sql::Connection::Reuse::Fresh));
  if (sqlite3_bind_parameter_count(statement.handle()) > 0)
    sqlite3_bind_text(statement.handle(), 1, parameter.data(), static_cast<int>(parameter.size()), SQLITE_STATIC);
  const int code = statement.step();
  if (code == SQLITE_DONE) return std::optional<std::string>();
  if (code != SQLITE_ROW) return fail(connection.error(code));
  const unsigned char* value = sqlite3_column_text(statement.handle(), 0);
  if (value == nullptr) return fail(Errc::Internal, "out of memory");
  return std::optional<std::string>(reinterpret_cast<const char*>(value));
}

// A query can fail on a table that is still droppable, for example for a missing collation. That is the same on all
// members and must not fail the client's statement.
template <class T>
Result<T> or_else(Result<T> result, T assumed) {
  if (!result && result.error().code == Errc::Sql) return assumed;
  return result;
}

// Whether every row has the values that it had. A column that was added as NULL is no change: it is absent in a copy.
Result<bool> keeps_its_values(sql::Connection& connection, const Capture::Before& before) {
  RQ_TRY(const std::vector<std::string> columns, sql::stored_columns(connection, before.name));
  if (columns == before.columns) return true;
  if (columns.size() != before.columns.size() + 1 || before.columns.empty()) return false;
  RQ_TRY(const auto type, first_value(connection, "SELECT typeof(" + quoted_name(columns.back()) + ") FROM main." +
                                                      quoted_name(before.name)));
  return type == "null";
}

}  // namespace

void Capture::attach(sqlite3* db, journal::Files* journal, sql::RowObserver* observer) {
  db_ = db;
  journal_ = journal;
  observer_ = observer;
  if (observer != nullptr) rq_report_renames(db);
  set_hook();
}

void Capture::set_hook() {
  sqlite3_preupdate_hook(db_, on_ || observer_ != nullptr ? changing : nullptr, this);
  rq_make_hook_passive(db_, !on_ && observer_ != nullptr ? 1 : 0);
}

bool Capture::switch_to(bool on) {
  if (on == on_) return false;
  on_ = on;
  set_hook();
  return true;
}

void Capture::set_rules(std::uint32_t rules) {
  const bool exact = rules >= kExactCapture;
  if (std::exchange(exact_, exact) != exact) forget_tables();
}

void Capture::begin_entry() {
  listening_ = on_ && journal_ != nullptr && journal_->on();
  noted_ = false;
  if (!outdated_) return;
  forget_tables();
  shapes_.clear();
  outdated_ = false;
}

void Capture::forget_tables() {
  outdated_ = true;
  tables_.clear();
  last_id_ = nullptr;
}

void Capture::savepoint(std::size_t depth) {
  if (!listening_) return;
  if (savepoints_.size() <= depth) savepoints_.resize(depth + 1);
  savepoints_[depth] = journal_->mark();
}

void Capture::rolled_back_to(std::size_t depth) {
  if (listening_) journal_->cut_back(savepoints_[depth]);
}

void Capture::statement_failed(sqlite3_stmt* statement) {
  if (listening_ && noted_ && rq_keeps_its_work(statement) == 0) journal_->cut_back(statement_);
}

void Capture::changing(void* self, sqlite3* db, int op, const char* schema, const char* table,
                       sqlite3_int64 old_id, sqlite3_int64 new_id) {
  auto* capture = static_cast<Capture*>(self);
  if (capture->observer_ != nullptr) capture->observer_->changing({db, op, schema, table, old_id, new_id});
  if (capture->on_ && capture->listening_ && op != SQLITE_ALTER_TABLE && std::string_view(schema) == "main")
    capture->row(op, table, old_id, new_id);
}

const Capture::Known& Capture::known(const char* table) {
  const std::uint64_t stamp = rq_schema_stamp(db_);
  if (stamp != schema_stamp_) forget_tables();
  schema_stamp_ = stamp;
  const rq_changed changed = rq_changed_table(db_);
  if (changed.id == last_id_) return *last_;
  const auto [entry, fresh] = tables_.try_emplace(changed.id);
  Known& known = entry->second;
  last_id_ = changed.id;
  last_ = &known;
  if (!fresh || is_sqlites_own(table) || (exact_ && !sql::is_captured_name(db_, table))) return known;
  std::vector<std::string_view> names;
  for (int i = 0; i < changed.columns; ++i) {
    const char* name = rq_changed_column(db_, i);
    if (name == nullptr) continue;
    names.emplace_back(name);
    known.columns.push_back(i);
  }
  known.row_ids = changed.row_ids != 0;
  known.shape = &shapes_.emplace_back(table, names);
  return known;
}

void Capture::row(int op, const char* table, std::int64_t old_id, std::int64_t new_id) {
  if (editing_) return;
  const Known& known = this->known(table);
  if (known.shape == nullptr) return;
  if (!noted_ && rq_takes_notes(db_) != 0) {
    noted_ = true;
    statement_ = journal_->mark();
  }
  // The hook calls this a DELETE.
  if (exact_ && sqlite3_preupdate_blobwrite(db_) >= 0) return journal_->invalidate({table, Cause::BlobWritten});
  const auto id = [&known](std::int64_t value) { return known.row_ids ? std::optional(value) : std::nullopt; };
  const auto values = [&](int (*value_at)(sqlite3*, int, sqlite3_value**)) {
    for (const int column : known.columns) {
      sqlite3_value* value = nullptr;
      if (value_at(db_, column, &value) != SQLITE_OK || value == nullptr)
        journal_->note_error({Errc::Internal, "a changed row can't be read: out of memory"});
      journal_->add_value(value == nullptr ? journal::Value() : value_of(value));
    }
  };
  if (op == SQLITE_INSERT) {
    journal_->add_row(Op::Insert, *known.shape, std::nullopt, id(new_id));
  } else if (op == SQLITE_DELETE) {
    journal_->add_row(Op::Delete, *known.shape, id(old_id), std::nullopt);
  } else {
    journal_->add_row(Op::Update, *known.shape, id(old_id), id(new_id));
  }
  if (op != SQLITE_INSERT) values(sqlite3_preupdate_old);
  if (op != SQLITE_DELETE) values(sqlite3_preupdate_new);
}

Result<> Capture::table_created(sql::Connection& connection, const std::string& name) {
  if (!listening_ || editing_ || is_sqlites_own(name) || (exact_ && !sql::is_captured_name(db_, name))) return {};
  std::vector<std::string_view> columns;
  const std::string table = "main." + quoted_name(name);
  RQ_TRY(sql::Statement all, connection.prepare("SELECT * FROM " + table, sql::Connection::Reuse::Fresh));
  if (all.step() != SQLITE_ROW) return {};  // only CREATE TABLE AS brings rows, and never to one WITHOUT ROWID
  for (int i = 0; i < sqlite3_column_count(all.handle()); ++i)
    columns.emplace_back(sqlite3_column_name(all.handle(), i));
  // PRAGMA full_column_names changes the names of a result, but not those of the table.
  RQ_TRY(const std::vector<std::string> names, or_else(sql::stored_columns(connection, name), {}));
  if (exact_ && names.size() == columns.size()) columns.assign(names.begin(), names.end());
  outdated_ = true;
  const std::string id(sql::row_id_name(columns));
  const std::string text = id.empty() ? "SELECT 0,* FROM " + table
                                      : "SELECT " + id + ",* FROM " + table + " ORDER BY " + id;
  RQ_TRY(sql::Statement rows, connection.prepare(text, sql::Connection::Reuse::Fresh));
  const journal::TableShape* shape = nullptr;
  int code = rows.step();
  for (std::int64_t number = 1; code == SQLITE_ROW; ++number, code = rows.step()) {
    if (shape == nullptr) shape = &shapes_.emplace_back(name, columns);
    const std::int64_t row_id = id.empty() ? number : sqlite3_column_int64(rows.handle(), 0);
    journal_->add_row(Op::Insert, *shape, std::nullopt, row_id);
    for (int i = 1; i < sqlite3_column_count(rows.handle()); ++i)
      journal_->add_value(value_of(sqlite3_column_value(rows.handle(), i)));
  }
  return code == SQLITE_DONE ? Result<>() : fail(connection.error(code));
}

Result<Capture::Before> Capture::before_ddl(sql::Connection& connection, const std::string& name) {
  Before before{.name = name};
  RQ_TRY(const auto row,
         first_value(connection,
                     "SELECT rowid FROM main.sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE", name));
  if (!row) return before;
  before.schema_row = std::stoll(*row);
  if (sql::is_virtual_table(db_, name)) {
    RQ_TRY(std::vector<sql::UncapturedTable> tables, sql::uncaptured_tables(connection));
    for (sql::UncapturedTable& table : tables) before.uncaptured.push_back(std::move(table.name));
    return before;
  }
  before.captured = sql::is_captured_name(db_, name);
  RQ_TRY(const auto any, or_else(first_value(connection, "SELECT 1 FROM main." + quoted_name(name)), {"1"}));
  before.has_rows = any.has_value();
  RQ_TRY(before.columns, or_else(sql::stored_columns(connection, name), {}));
  return before;
}

Result<> Capture::after_ddl(sql::Connection& connection, const Before& before) {
  if (!before.schema_row) {
    journal_->invalidate({before.name, Cause::NotCaptured});
    return {};
  }
  const bool copied = before.captured && before.has_rows;  // a consumer has rows under this name
  RQ_TRY(const auto name, first_value(connection, "SELECT name FROM main.sqlite_schema WHERE rowid = " +
                                                      std::to_string(*before.schema_row)));
  if (name && equal_but_case(*name, before.name)) {
    RQ_TRY(const bool same, copied ? or_else(keeps_its_values(connection, before), false) : true);
    if (!same) table_altered(before.name);
    return {};
  }
  if (copied) journal_->invalidate({before.name, name ? Cause::Renamed : Cause::Dropped});
  if (!name) return {};
  if (sql::is_virtual_table(db_, *name) || !sql::is_captured_name(db_, *name))
    journal_->invalidate({*name, Cause::NotCaptured});
  else if (before.has_rows)
    journal_->invalidate({*name, Cause::Renamed});
  return {};
}

void Capture::table_altered(const std::string& name) {
  if (exact()) journal_->invalidate({name, Cause::Altered});
}

void Capture::begin_schema_edit() {
  editing_ = exact();
  if (editing_) journal_->note_reset("a SQL dump that edits the schema directly was loaded");
}

}  // namespace rq::executor
