// The new CREATE TABLE statement is tried in an empty database first. What SQLite makes of it there is compared with
// the present table, so we do not parse column definitions ourselves.
#include "sql/alter_column.h"

#include <engine.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/letters.h"
#include "sql/affinity.h"
#include "sql/additions.h"
#include "sql/captured_tables.h"
#include "sql/statement_facts.h"
#include "sql/tokens.h"
#include "sql/vector_index.h"

namespace rq::sql {
namespace {

struct Failure {
  int code;
  std::string message;
};
template <class T = void>
using Step = std::expected<T, Failure>;

std::unexpected<Failure> refuse(std::string message, int code = SQLITE_ERROR) {
  return std::unexpected(Failure{code, std::move(message)});
}

using Rows = std::vector<std::vector<std::string>>;

// Runs one statement, with `table` as its parameter if it has one.
Step<Rows> query(Connection& connection, const std::string& sql, const std::string& table = {}) {
  Result<Statement> statement = connection.prepare(sql, Connection::Reuse::Fresh);
  if (!statement) return refuse(statement.error().detail, connection.last_code());
  if (!is_over(statement->tail())) return refuse("the column definition is incomplete");
  sqlite3_stmt* const handle = statement->handle();
  if (const char* name = connection.extensions().trusted ? nullptr : rq_unsteady_function(handle))
    return refuse(why_not_in_a_write(name));
  if (sqlite3_bind_parameter_count(handle) > 0) sqlite3_bind_text(handle, 1, table.c_str(), -1, SQLITE_STATIC);
  Rows rows;
  int code = SQLITE_OK;
  while ((code = statement->step()) == SQLITE_ROW) {
    rows.emplace_back();
    for (int i = 0; i < sqlite3_column_count(handle); ++i) rows.back().emplace_back(statement->text(i));
  }
  if (code != SQLITE_DONE) return refuse(connection.error(code).detail, code);
  return rows;
}

// --- the text of CREATE TABLE

// Column definitions, then table constraints.
std::vector<std::string_view> elements_of(std::string_view create_table) {
  TokenCursor cursor(create_table);
  while (!cursor.at_end() && !cursor.take("(")) cursor.advance();
  std::vector<std::string_view> elements;
  do elements.push_back(cursor.take_element());
  while (cursor.take(","));
  return elements;
}

// The tokens of a generated column's expression; none for other columns.
std::vector<std::string_view> expression_of(std::string_view definition) {
  TokenCursor cursor(definition);
  while (!cursor.at_end() && !cursor.take("as")) {
    if (!cursor.take("(")) {
      cursor.advance();
      continue;
    }
    do cursor.take_element();
    while (cursor.take(","));
  }
  std::vector<std::string_view> tokens;
  if (!cursor.take("(")) return tokens;
  for (TokenCursor inner(cursor.take_element()); !inner.at_end(); inner.advance()) tokens.push_back(inner.token());
  return tokens;
}

// The expressions of a column's CHECK constraints, as written. The keyword cannot be an unquoted name.
std::vector<std::string_view> checks_of(std::string_view definition) {
  std::vector<std::string_view> checks;
  for (TokenCursor cursor(definition); !cursor.at_end(); cursor.advance())
    if (cursor.take("check") && cursor.take("(")) checks.push_back(cursor.take_element());
  return checks;
}

bool is_name_of(std::string_view token, std::string_view column) {
  return equal_but_case(TokenCursor(token).take_name().value_or(""), column);
}

// --- what SQLite makes of it

// A table, and one column of it.
struct Shape {
  std::string schema_row, sql;  // in sqlite_schema
  Rows names, primary_key, unique, generated;
  bool without_rowid = false, strict = false;
  std::size_t column = 0;
  std::string type, default_value, collation;
  Affinity affinity = Affinity::Blob;
  bool in_primary_key = false, is_generated = false, not_null = false;
};

Step<Shape> shape_of(Connection& connection, const AlterColumn& alter) {
  const auto columns = [&](const std::string& what, const std::string& condition) {
    return query(connection, "SELECT " + what + " FROM pragma_table_xinfo(?1, 'main') WHERE " + condition, alter.table);
  };
  const auto indexes = [&](const std::string& origin) {
    return query(
        connection,
        "SELECT l.name, x.cid, x.desc FROM pragma_index_list(?1, 'main') l, pragma_index_xinfo(l.name, 'main') x"
        " WHERE l.origin = '" +
            origin + "' AND x.key ORDER BY l.name, x.seqno",
        alter.table);
  };
  Shape shape;
  RQ_TRY(shape.names, columns("name", "1"));
  const auto found = std::ranges::find_if(shape.names, [&](auto& row) { return equal_but_case(row[0], alter.column); });
  if (found == shape.names.end()) return refuse("no such column: " + quoted_name(alter.column));
  shape.column = static_cast<std::size_t>(found - shape.names.begin());
  found->clear();  // its case may change
  RQ_TRY(shape.generated, columns("cid, hidden", "hidden"));
  RQ_TRY(shape.unique, indexes("u"));
  RQ_TRY(shape.primary_key, indexes("pk"));  // none if the key is the rowid
  RQ_TRY(const Rows key, columns("cid, pk", "pk"));
  shape.primary_key.insert(shape.primary_key.end(), key.begin(), key.end());
  RQ_TRY(const Rows own, columns("type, dflt_value, pk, hidden, \"notnull\"", "cid = " + std::to_string(shape.column)));
  RQ_TRY(
      const Rows table,
      query(connection, "SELECT rowid, sql FROM main.sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE",
            alter.table));
  if (table.empty()) return refuse("no such table: " + alter.table);
  shape.schema_row = table[0][0];
  shape.sql = table[0][1];
  for (TokenCursor cursor(shape.sql); !cursor.at_end(); cursor.advance()) {  // the options follow the last parenthesis
    const std::string word = lower_case(cursor.token());
    shape.strict = word != ")" && (shape.strict || word == "strict");
    shape.without_rowid = word != ")" && (shape.without_rowid || word == "without");
  }
  shape.type = own[0][0];
  shape.affinity = affinity_of(shape.type, shape.strict);
  if (shape.affinity == Affinity::Integer) shape.affinity = Affinity::Numeric;  // no stored value changes between them
  shape.default_value = own[0][1];
  shape.in_primary_key = own[0][2] != "0";
  shape.is_generated = own[0][3] != "0";
  shape.not_null = own[0][4] != "0";
  const char* collation = "";
  int autoincrement = 0;
  const int code = sqlite3_table_column_metadata(connection.handle(), "main", alter.table.c_str(), alter.column.c_str(),
                                                 nullptr, &collation, nullptr, nullptr, &autoincrement);
  if (code != SQLITE_OK) return refuse(connection.error(code).detail, code);
  shape.collation = lower_case(collation);
  if (autoincrement != 0) shape.primary_key.push_back({"autoincrement"});
  return shape;
}

// As the writer's authorizer would for CREATE TABLE.
class ForbiddenFunctions final : public Authorizer {
 public:
  int authorize(Connection&, int action, const char*, const char* name, const char*, const char*) override {
    const bool forbidden = action == SQLITE_FUNCTION &&
                           (same_name(name, kTokenizerFunction) || same_name(name, kLogFunction));
    return forbidden ? SQLITE_DENY : SQLITE_OK;
  }
};

Step<Shape> try_definition(Connection& like, const std::string& create_table, const AlterColumn& alter) {
  ForbiddenFunctions authorizer;
  const Extensions extensions = find_extensions(like.extensions().id).value();  // known sets stay known
  const auto opened = Connection::open(Purpose::Writer,
                                       {.path = ":memory:", .statements_cached = 0, .extensions = extensions});
  if (!opened) return refuse(opened.error().detail, SQLITE_CANTOPEN);
  Connection& trial = **opened;
  int trusted = 1;
  sqlite3_db_config(like.handle(), SQLITE_DBCONFIG_TRUSTED_SCHEMA, -1, &trusted);
  sqlite3_db_config(trial.handle(), SQLITE_DBCONFIG_TRUSTED_SCHEMA, trusted, nullptr);
  rq_trust_functions(trial.handle());
  trial.additions().offer(Additions::Offer::All);
  trial.set_authorizer(&authorizer);
  RQ_CHECK(query(trial, create_table));
  return shape_of(trial, alter);
}

// --- the change

// Sets an option of the connection for as long as it lives.
class Option {
 public:
  Option(sqlite3* db, int option, bool on) : db_(db), option_(option) {
    sqlite3_db_config(db_, option_, -1, &before_);
    sqlite3_db_config(db_, option_, on ? 1 : 0, nullptr);
  }
  ~Option() { sqlite3_db_config(db_, option_, before_, nullptr); }
  Option(const Option&) = delete;

 private:
  sqlite3* const db_;
  const int option_;
  int before_ = 0;
};

class Change {
 public:
  Change(Connection& connection, const AlterColumn& alter)
      : connection_(connection), alter_(alter), table_("main." + quoted_name(alter.table)),
        column_(quoted_name(alter.column)) {}

  // Whether values were converted.
  Step<bool> run(RowCheck check) {
    RQ_CHECK(check_temporary());
    RQ_CHECK(plan());
    RQ_CHECK(check_structure());
    const bool retyped = from_.affinity != to_.affinity;
    const bool reordered = retyped || from_.collation != to_.collation;
    if (reordered) RQ_CHECK(check_dependents());
    RQ_CHECK(check_vector_indexes());
    RQ_TRY(const bool converts, retyped ? check_values() : false);
    // A row that is older than the column does not store it: it shows the present default, under the present affinity.
    // SQLite leaves the pages of the other rows alone, because their content stays the same.
    if (!from_.is_generated && (retyped || from_.default_value != to_.default_value)) RQ_CHECK(rewrite(column_));
    RQ_CHECK(replace_schema());
    if (reordered) RQ_CHECK(query(connection_, "REINDEX " + table_));
    // A REAL column stores whole numbers as integers.
    const bool was_real = retyped && from_.affinity == Affinity::Real;
    const std::string as_real = "iif(typeof(" + column_ + ") = 'integer', " + column_ + " + 0.0, " + column_ + ")";
    if (was_real || converts) RQ_CHECK(rewrite(was_real ? as_real : column_));
    if (check == RowCheck::Always || reordered || may_add_constraint()) RQ_CHECK(check_constraints());
    return converts;
  }

 private:
  // With libSQL's wording.
  std::unexpected<Failure> cannot(const std::string& why, int code = SQLITE_ERROR) const {
    return refuse("error in adding " + alter_.definition + " to " + alter_.table + ": " + why, code);
  }

  // Only the main schema is edited here, and SQLite cannot switch off temporary triggers.
  Step<> check_temporary() const {
    if (rq_wrote_temporary(connection_.handle()) == 0) return {};
    RQ_TRY(const Rows objects,
           query(connection_, "SELECT 1 FROM temp.sqlite_schema WHERE tbl_name = ?1 COLLATE NOCASE", alter_.table));
    if (objects.empty()) return {};
    return cannot("a temporary table has this name, or the table has a temporary trigger; drop that first");
  }

  Step<> plan() {
    if (!is_name_of(alter_.definition, alter_.column)) {
      return refuse("ALTER COLUMN cannot also rename column " + column_ +
                    ": begin the definition with its name, and use ALTER TABLE RENAME COLUMN");
    }
    RQ_TRY(from_, shape_of(connection_, alter_));
    old_elements_ = elements_of(from_.sql);
    if (from_.column >= old_elements_.size()) return cannot("the table's definition has an unexpected form");
    const std::string_view old = old_elements_[from_.column];
    std::string sql = from_.sql;
    sql.replace(static_cast<std::size_t>(old.data() - from_.sql.data()), old.size(), alter_.definition);
    RQ_TRY(to_, try_definition(connection_, sql, alter_));
    return {};
  }

  Step<> check_structure() const {
    if (from_.names != to_.names) return cannot("the column definition is incomplete");
    if (from_.primary_key != to_.primary_key) return cannot("PRIMARY KEY constraint cannot be altered");
    if (from_.unique != to_.unique) return cannot("UNIQUE constraint cannot be altered");
    if (from_.generated != to_.generated ||
        !std::ranges::equal(expression_of(old_elements_[from_.column]), expression_of(alter_.definition)))
      return cannot("GENERATED constraint cannot be altered");
    return {};
  }

  // What another affinity or collation would invalidate, and we cannot recompute in place.
  Step<> check_dependents() const {
    const std::string prefix = "the affinity or collation of ", advice = " cannot be altered; rebuild the table";
    if (from_.is_generated) return cannot(prefix + "a generated column" + advice);
    if (from_.without_rowid && from_.in_primary_key)
      return cannot(prefix + "the primary key of a WITHOUT ROWID table" + advice);
    const auto uses_column = [this](std::string_view definition) {
      return std::ranges::any_of(expression_of(definition), [&](auto word) { return is_name_of(word, alter_.column); });
    };
    if (std::ranges::any_of(old_elements_, uses_column))
      return cannot(prefix + "a column that a generated column uses" + advice);
    return {};
  }

  Step<> check_vector_indexes() const {
    RQ_TRY(const Rows indexes,
           query(connection_,
                 "SELECT name, sql FROM main.sqlite_schema WHERE type = 'index' AND tbl_name = ?1 COLLATE NOCASE",
                 alter_.table));
    for (const auto& row : indexes) {
      const auto index = parse_vector_index(row[1]);
      if (index && *index && equal_but_case((*index)->column, alter_.column) &&
          dimensions_of_type(to_.type).value_or(0) != (*index)->dimensions)
        return cannot("the vector index " + row[0] + " needs the present type; drop the index first");
    }
    return {};
  }

  // Whether the new affinity converts any value. Fails if one could not be converted back.
  Step<bool> check_values() const {
    const auto cast = [](const std::string& value, const char* type) { return "CAST(" + value + " AS " + type + ")"; };
    const std::string value = "(+" + column_ + ")", type = "typeof(" + column_ + ")";  // + removes the affinity
    const std::string number = cast(value, "NUMERIC"), real = cast(value, "REAL");
    // Comparing with a CAST applies its affinity, which converts exactly the texts that a column would convert.
    const std::string numeric_text = "(" + type + " = 'text' AND " + value + " = " + number + ")";
    const std::string respelled = numeric_text + " AND " + value + " COLLATE BINARY NOT IN (" + cast(number, "TEXT") +
                                  ", " + cast(real, "TEXT") + ")";
    std::string converted, lost;
    switch (to_.affinity) {
      case Affinity::Blob:
        return false;
      case Affinity::Text:
        converted = type + " IN ('integer', 'real')";
        lost = type + " = 'real' AND " + cast(cast(value, "TEXT"), "REAL") + " <> " + value;
        break;
      case Affinity::Integer:
      case Affinity::Numeric:
        converted = numeric_text + " OR " + type + " = 'real' AND " + value + " = " + cast(value, "INTEGER");
        lost = respelled;
        break;
      case Affinity::Real:
        converted = numeric_text + " OR " + type + " = 'integer'";
        lost = respelled + " OR (" + converted + ") AND " + real + " <> " + number;
        break;
    }
    const auto first = [&](const std::string& condition) {
      return query(connection_, "SELECT substr(quote(" + column_ + "), 1, 100) FROM " + table_ + " NOT INDEXED WHERE " +
                                    condition + " LIMIT 1");
    };
    RQ_TRY(const Rows lossy, first(lost));
    if (!lossy.empty())
      return cannot("the new type would change the value " + lossy[0][0] + "; update such values first");
    RQ_TRY(const Rows any, first(converted));
    return !any.empty();
  }

  Step<Rows> rewrite(const std::string& value) {
    const Option no_triggers(connection_.handle(), SQLITE_DBCONFIG_ENABLE_TRIGGER, false);
    const Option no_foreign_keys(connection_.handle(), SQLITE_DBCONFIG_ENABLE_FKEY, false);
    return query(connection_, "UPDATE OR ABORT " + table_ + " SET " + column_ + " = " + value);
  }

  // The procedure of SQLite's documentation of ALTER TABLE. After PRAGMA schema_version the next statement reloads the
  // schema, and so does a rollback.
  Step<> replace_schema() {
    RQ_TRY(const Rows version, query(connection_, "PRAGMA main.schema_version"));
    {
      const Option writable(connection_.handle(), SQLITE_DBCONFIG_WRITABLE_SCHEMA, true);
      RQ_CHECK(query(connection_, "UPDATE main.sqlite_schema SET sql = ?1 WHERE rowid = " + from_.schema_row, to_.sql));
    }
    RQ_CHECK(query(connection_, "PRAGMA main.schema_version = " + std::to_string(std::stoll(version[0][0]) + 1)));
    RQ_CHECK(query(connection_, "SELECT 1 FROM main.sqlite_schema WHERE 0"));
    return {};
  }

  bool may_add_constraint() const {
    const std::vector<std::string_view> checks = checks_of(alter_.definition);
    return to_.strict || (to_.not_null && !from_.not_null) ||
           (!checks.empty() && checks != checks_of(old_elements_[from_.column]));
  }

  // As SQLite does for ADD COLUMN. Other findings are about this node's file, and not for a statement to report.
  Step<> check_constraints() const {
    RQ_TRY(const Rows findings, query(connection_, "PRAGMA main.quick_check(" + quoted_name(alter_.table) + ")"));
    for (const auto& row : findings) {
      const std::string& finding = row[0];
      const int code = finding.starts_with("NULL value in ") ? SQLITE_CONSTRAINT_NOTNULL
                       : finding.starts_with("CHECK ")       ? SQLITE_CONSTRAINT_CHECK
                       : finding.starts_with("non-")         ? SQLITE_CONSTRAINT_DATATYPE
                                                             : SQLITE_OK;
      if (code != SQLITE_OK) return cannot("existing rows violate it (" + finding + "); update them first", code);
    }
    return {};
  }

  Connection& connection_;
  const AlterColumn& alter_;
  const std::string table_, column_;  // quoted
  Shape from_, to_;
  std::vector<std::string_view> old_elements_;  // in from_.sql
};

}  // namespace

std::optional<AlterColumn> parse_alter_column(std::string_view sql) {
  TokenCursor cursor(sql);
  if (!cursor.take("alter") || !cursor.take("table")) return std::nullopt;
  const std::optional<std::string> table = cursor.take_object_name();
  if (!table || !cursor.take("alter")) return std::nullopt;
  cursor.take("column");
  const std::optional<std::string> column = cursor.take_name();
  const std::size_t to_at = cursor.begin();
  if (!column || !cursor.take("to")) return std::nullopt;
  const std::string_view definition = cursor.take_element();
  if (definition.empty() || !cursor.at_end() || definition.find('\0') != std::string_view::npos) return std::nullopt;
  return AlterColumn{.table = *table,
                     .column = *column,
                     .definition = std::string(definition),
                     .stand_in = std::string(sql.substr(0, to_at)) + " DROP NOT NULL",
                     .bytes = cursor.token() == ";" ? cursor.end() : sql.size()};
}

AlterOutcome alter_column(Connection& connection, const AlterColumn& alter, RowCheck check) {
  sqlite3* const db = connection.handle();
  const std::int64_t rowid = sqlite3_last_insert_rowid(db), changes = sqlite3_changes64(db),
                     total_changes = sqlite3_total_changes64(db);
  if (const auto begun = query(connection, "SAVEPOINT \"rq alter\""); !begun)
    return {.code = begun.error().code, .message = begun.error().message};
  Step<bool> done = Change(connection, alter).run(check);
  // Some errors roll back the whole transaction. If the savepoint cannot be ended, we do that.
  const char* const end = done ? "RELEASE \"rq alter\"" : "ROLLBACK TO \"rq alter\"; RELEASE \"rq alter\"";
  if (connection.in_transaction()) {
    if (const Result<> ended = connection.run(end); !ended) {
      done = refuse(ended.error().detail, connection.last_code());
      (void)connection.run("ROLLBACK");
    }
  }
  rq_set_counters(db, rowid, changes, total_changes);
  if (!done) return {.code = done.error().code, .message = done.error().message};
  return {.converted = *done};
}

}  // namespace rq::sql
