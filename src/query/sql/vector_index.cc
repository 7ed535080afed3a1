#include "sql/vector_index.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <span>
#include <utility>
#include <vector>

#include "base/letters.h"
#include "base/strings.h"
#include "sql/captured_tables.h"
#include "sql/tokens.h"
#include "sql/vectors.h"

namespace rq::sql {
namespace {

std::unexpected<Error> bad_index(const std::string& why) { return fail(Errc::Sql, "vector index: " + why); }
std::unexpected<Error> bad_search(const std::string& why) { return fail(Errc::Sql, "vector index(search): " + why); }

// Whether the option is valid. Those that tune libSQL's approximate search have no effect.
bool take_option(std::string_view option, VectorIndex& index) {
  const std::size_t equals = option.find('=');
  if (equals == std::string_view::npos) return false;
  const std::string name = lower_case(option.substr(0, equals)), value = lower_case(option.substr(equals + 1));
  const auto abbreviates = [&value](std::string_view word) { return !value.empty() && word.starts_with(value); };
  if (name == "metric") return (index.euclidean = abbreviates("l2")) || abbreviates("cosine");
  if (name == "type") return abbreviates("diskann");
  if (name == "compress_neighbors")
    return std::ranges::any_of(std::array{"float1bit", "float8", "float16", "floatb16", "float32"}, abbreviates);
  if (name == "alpha") return to_number<double>(value).has_value();
  return (name == "search_l" || name == "insert_l" || name == "max_neighbors") && to_number<int>(value) > 0;
}

// From the first argument to the closing parenthesis.
Result<> take_arguments(TokenCursor& cursor, VectorIndex& index) {
  const bool string = cursor.token().starts_with('\'');
  const std::optional<std::string> column = cursor.take_name();
  if (string || !column || (cursor.token() != "," && cursor.token() != ")"))
    return bad_index("libsql_vector_idx first argument must be a column token");
  index.column = *column;
  index.dimensions_begin = cursor.begin();
  while (index.dimensions == 0 && cursor.take(",")) {
    const std::optional<std::string> option = cursor.token().starts_with('\'') ? cursor.take_name() : std::nullopt;
    if (!option) return bad_index("all arguments after first must be strings");
    if (option->starts_with(kDimensionsOption))
      index.dimensions = to_number<std::size_t>(option->substr(kDimensionsOption.size())).value_or(0);
    if (index.dimensions != 0) break;
    if (!take_option(*option, index)) return bad_index("invalid vector index parameter '" + *option + "'");
    index.dimensions_begin = cursor.begin();
  }
  index.dimensions_end = cursor.begin();
  if (!cursor.take(")")) return bad_index("all arguments after first must be strings");
  return {};
}

bool take_call(TokenCursor& cursor) {
  TokenCursor ahead = cursor;
  if (!equal_but_case(ahead.take_name().value_or(""), kVectorIndexFunction) || !ahead.take("(")) return false;
  cursor = ahead;
  return true;
}

bool calls_index_function(TokenCursor cursor) {
  for (; !cursor.at_end(); cursor.advance())
    if (take_call(cursor)) return true;
  return false;
}

Result<Statement> prepare_about(Connection& connection, const char* sql, std::string_view name) {
  RQ_TRY(Statement statement, connection.prepare(sql, Connection::Reuse::Fresh));
  sqlite3_bind_text64(statement.handle(), 1, name.data(), name.size(), SQLITE_TRANSIENT, SQLITE_UTF8);
  return statement;
}

// What vector_top_k() returns of a row: its rowid, or else its primary key.
Result<std::string> key_of(Connection& connection, const std::string& table) {
  RQ_TRY(Statement columns, prepare_about(connection, "SELECT name, pk FROM pragma_table_xinfo(?1, 'main')", table));
  std::vector<std::string> rowid_names = {"rowid", "_rowid_", "oid"}, key;
  int code = SQLITE_OK;
  while ((code = columns.step()) == SQLITE_ROW) {
    std::erase(rowid_names, lower_case(columns.text(0)));
    if (columns.text(1) != "0") key.emplace_back(columns.text(0));
  }
  if (code != SQLITE_DONE) return fail(connection.error(code));
  if (!rowid_names.empty() &&
      sqlite3_table_column_metadata(connection.handle(), "main", table.c_str(), rowid_names[0].c_str(), nullptr,
                                    nullptr, nullptr, nullptr, nullptr) == SQLITE_OK)
    return rowid_names[0];
  if (key.size() != 1) return bad_index("unsupported for tables without ROWID and composite primary key");
  return quoted_name(key[0]);
}

// --- vector_top_k(index, vector, k)

constexpr int kArguments = 3;  // the hidden columns, which come first

struct TopK : sqlite3_vtab {
  Connection* connection = nullptr;
};
struct Search : sqlite3_vtab_cursor {
  Statement nearest;
  bool at_end = true;
};

Result<VectorIndex> find_index(Connection& connection, sqlite3_value* argument) {
  if (sqlite3_value_type(argument) != SQLITE_TEXT) return bad_search("first parameter (index) must be a string");
  const auto* text = reinterpret_cast<const char*>(sqlite3_value_text(argument));
  const std::string name = text == nullptr ? "" : text;
  RQ_TRY(Statement row,
         prepare_about(
             connection,
             "SELECT sql FROM main.sqlite_schema WHERE type = 'index' AND ?1 COLLATE NOCASE IN (name, 'main.' || name)",
             name));
  const int code = row.step();
  if (code != SQLITE_ROW && code != SQLITE_DONE) return fail(connection.error(code));
  RQ_TRY(const std::optional<VectorIndex> index, parse_vector_index(code == SQLITE_ROW ? row.text(0) : ""));
  if (!index) return bad_search("index not found: " + name);
  if (index->dimensions == 0)
    return bad_search("the index " + name + " was built by libSQL; drop it and create it again");
  return *index;
}

// Vectors without a distance (NaN) come last; equal distances are ordered by key.
Result<Statement> prepare_search(Connection& connection, std::span<sqlite3_value*> arguments) {
  if (arguments.size() != kArguments)
    return bad_search("got " + std::to_string(arguments.size()) + " parameters, expected 3");
  std::string parsed;
  RQ_TRY(const std::string_view vector, vector_of(arguments[1], parsed));
  const int k_type = sqlite3_value_type(arguments[2]);
  const double k = sqlite3_value_double(arguments[2]);
  if ((k_type != SQLITE_INTEGER && k_type != SQLITE_FLOAT) || k < 0 || k != std::floor(k))
    return bad_search("third parameter (k) must be a non-negative integer");
  RQ_TRY(const VectorIndex index, find_index(connection, arguments[0]));
  if (const std::size_t dimensions = vector.size() / sizeof(float); dimensions != index.dimensions)
    return bad_search("dimensions are different: " + std::to_string(dimensions) +
                      " != " + std::to_string(index.dimensions));
  RQ_TRY(const std::string key, key_of(connection, index.table));
  const std::string column = quoted_name(index.column);
  const std::string sql = "SELECT " + key + " FROM main." + quoted_name(index.table) + " NOT INDEXED WHERE " + column +
                          " IS NOT NULL AND (" + (index.condition.empty() ? "1" : index.condition) +
                          ") ORDER BY vector_distance_" + (index.euclidean ? "l2(" : "cos(") + column +
                          ", ?1) NULLS LAST, 1 LIMIT ?2";
  RQ_TRY(Statement search, connection.prepare(sql, Connection::Reuse::Fresh));
  sqlite3_bind_blob64(search.handle(), 1, vector.data(), vector.size(), SQLITE_TRANSIENT);
  sqlite3_bind_int64(search.handle(), 2, sqlite3_value_int64(arguments[2]));
  return search;
}

// The reverse of errc_of().
int code_of(Errc error) {
  for (const int code : {SQLITE_IOERR, SQLITE_FULL, SQLITE_CORRUPT, SQLITE_NOMEM, SQLITE_INTERRUPT})
    if (errc_of(code) == error) return code;
  return SQLITE_ERROR;
}

int report(sqlite3_vtab* table, int code, const std::string& message) {
  sqlite3_free(table->zErrMsg);
  table->zErrMsg = sqlite3_mprintf("%s", message.c_str());
  return code;
}

int next(sqlite3_vtab_cursor* cursor) {
  auto& search = *static_cast<Search*>(cursor);
  const int code = search.nearest.step();
  search.at_end = code != SQLITE_ROW;
  if (code == SQLITE_ROW || code == SQLITE_DONE) return SQLITE_OK;
  return report(cursor->pVtab, code, static_cast<TopK*>(cursor->pVtab)->connection->error(code).detail);
}

int filter(sqlite3_vtab_cursor* cursor, int, const char*, int count, sqlite3_value** values) {
  Connection& connection = *static_cast<TopK*>(cursor->pVtab)->connection;
  Result<Statement> search = prepare_search(connection, {values, static_cast<std::size_t>(count)});
  if (!search) return report(cursor->pVtab, code_of(search.error().code), search.error().detail);
  static_cast<Search*>(cursor)->nearest = *std::move(search);
  return next(cursor);
}

int best_index(sqlite3_vtab*, sqlite3_index_info* plan) {
  int given = 0;
  for (int column = 0; column < kArguments; ++column) {
    bool named = false, usable = false;
    for (int i = 0; i < plan->nConstraint && !usable; ++i) {
      if (plan->aConstraint[i].iColumn != column || plan->aConstraint[i].op != SQLITE_INDEX_CONSTRAINT_EQ) continue;
      named = true;
      usable = plan->aConstraint[i].usable != 0;
      if (usable) plan->aConstraintUsage[i] = {.argvIndex = ++given, .omit = 1};
    }
    if (named && !usable) return SQLITE_CONSTRAINT;
  }
  plan->estimatedCost = 1e9;  // so that it is the outer loop of a join, which runs once
  plan->estimatedRows = 10;
  return SQLITE_OK;
}

int connect(sqlite3* db, void* connection, int, const char* const*, sqlite3_vtab** out, char**) {
  const int code = sqlite3_declare_vtab(db, "CREATE TABLE x(idx HIDDEN, vector HIDDEN, k HIDDEN, id)");
  if (code != SQLITE_OK) return code;
  sqlite3_vtab_config(db, SQLITE_VTAB_INNOCUOUS);
  *out = new TopK{{}, static_cast<Connection*>(connection)};
  return SQLITE_OK;
}

constexpr sqlite3_module kTopK = {
    .xConnect = connect,
    .xBestIndex = best_index,
    .xDisconnect = [](sqlite3_vtab* table) { return delete static_cast<TopK*>(table), SQLITE_OK; },
    .xOpen = [](sqlite3_vtab*, sqlite3_vtab_cursor** out) { return *out = new Search{}, SQLITE_OK; },
    .xClose = [](sqlite3_vtab_cursor* cursor) { return delete static_cast<Search*>(cursor), SQLITE_OK; },
    .xFilter = filter,
    .xNext = next,
    .xEof = [](sqlite3_vtab_cursor* cursor) { return static_cast<Search*>(cursor)->at_end ? 1 : 0; },
    .xColumn =
        [](sqlite3_vtab_cursor* cursor, sqlite3_context* context, int column) {
          sqlite3_stmt* const row = static_cast<Search*>(cursor)->nearest.handle();
          if (column == kArguments) sqlite3_result_value(context, sqlite3_column_value(row, 0));
          return SQLITE_OK;
        },
    .xRowid =
        [](sqlite3_vtab_cursor* cursor, sqlite3_int64* rowid) {
          *rowid = sqlite3_column_int64(static_cast<Search*>(cursor)->nearest.handle(), 0);
          return SQLITE_OK;
        },
};

}  // namespace

Result<std::optional<VectorIndex>> parse_vector_index(std::string_view sql) {
  TokenCursor cursor(sql);
  if (!cursor.take("create")) return std::nullopt;
  const bool unique = cursor.take("unique");
  if (!cursor.take("index")) return std::nullopt;
  while (!cursor.at_end() && !cursor.take("on")) cursor.advance();
  VectorIndex index{.table = cursor.take_name().value_or("")};
  if (!cursor.take("(") || !calls_index_function(cursor)) return std::nullopt;
  const std::string one_column = "must contain exactly one column wrapped into the libsql_vector_idx function";
  if (unique) return bad_index("cannot be UNIQUE");
  if (!take_call(cursor)) return bad_index(one_column);
  RQ_CHECK(take_arguments(cursor, index));
  if (cursor.take("collate")) return bad_index("collation in expression is forbidden");
  if (!cursor.take("asc")) cursor.take("desc");
  if (!cursor.take(")")) return bad_index(one_column);
  if (cursor.take("where")) index.condition = cursor.take_element();
  index.bytes = cursor.token() == ";" ? cursor.end() : sql.size();
  return index;
}

Result<std::size_t> dimensions_of_type(std::string_view type) {
  TokenCursor cursor(type);
  const bool named = (cursor.take("f32_blob") || cursor.take("float32")) && cursor.take("(");
  const std::size_t dimensions = named ? to_number<std::size_t>(cursor.take_element()).value_or(0) : 0;
  if (dimensions > 0 && dimensions <= kDimensionsMax && cursor.take(")") && cursor.at_end()) return dimensions;
  return bad_index("unexpected vector column type: " + std::string(type) + "; use F32_BLOB(n), with n from 1 to " +
                   std::to_string(kDimensionsMax));
}

Result<std::string> stored_index_sql(Connection& connection, std::string_view sql, const VectorIndex& index) {
  const char* type = nullptr;
  const int code = sqlite3_table_column_metadata(connection.handle(), "main", index.table.c_str(), index.column.c_str(),
                                                 &type, nullptr, nullptr, nullptr, nullptr);
  if (code != SQLITE_OK) return fail(connection.error(code));
  RQ_TRY(const std::size_t dimensions, dimensions_of_type(type == nullptr ? "" : type));
  RQ_CHECK(key_of(connection, index.table));
  return std::string(sql.substr(0, index.bytes))
      .replace(index.dimensions_begin, index.dimensions_end - index.dimensions_begin,
               ", '" + std::string(kDimensionsOption) + std::to_string(dimensions) + "'");
}

std::string portable_index_sql(std::string sql) {
  if (const std::optional<VectorIndex> index = parse_vector_index(sql).value_or(std::nullopt))
    sql.erase(index->dimensions_begin, index->dimensions_end - index->dimensions_begin);
  return sql;
}

void offer_top_k(Connection& connection, bool on) {
  sqlite3_create_module(connection.handle(), kTopKModule, on ? &kTopK : nullptr, &connection);
}

}  // namespace rq::sql
