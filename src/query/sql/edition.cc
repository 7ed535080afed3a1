#include "sql/edition.h"

#include <engine.h>

#include <algorithm>
#include <initializer_list>
#include <memory>
#include <new>
#include <utility>
#include <vector>

#include "base/json_writer.h"
#include "sql/tokens.h"

namespace rq::sql {
namespace {

using Row = std::vector<std::string>;

Result<std::vector<Row>> rows_of(Connection& connection, const char* query,
                                 std::initializer_list<std::string_view> parameters = {}) {
  RQ_TRY(Statement statement, connection.prepare(query, Connection::Reuse::Fresh));
  int place = 0;
  for (const std::string_view text : parameters)
    sqlite3_bind_text(statement.handle(), ++place, text.data(), static_cast<int>(text.size()), nullptr);
  std::vector<Row> rows;
  int code = statement.step();
  for (; code == SQLITE_ROW; code = statement.step()) {
    Row& row = rows.emplace_back();
    for (int column = 0; column < sqlite3_column_count(statement.handle()); ++column)
      row.emplace_back(statement.text(column));
  }
  if (code == SQLITE_DONE) return rows;
  Error error = connection.error(code);
  // Only this code is about the schema. A read that is interrupted or not permitted must not pass for a finding.
  if (code != SQLITE_ERROR && error.code == Errc::Sql) error.code = Errc::Canceled;
  return fail(std::move(error));
}

class EditionCheck {
 public:
  explicit EditionCheck(Connection& connection) : connection_(connection) {}

  // A JSON array with one array for each finding.
  Result<std::string> run() {
    RQ_TRY(const std::vector<Row> objects,
           rows_of(connection_,
                   "SELECT name, type, sql, rootpage > 0 FROM main.sqlite_schema WHERE name NOT GLOB 'sqlite_*' AND "
                   "name NOT IN (SELECT name FROM pragma_table_list WHERE type = 'shadow') ORDER BY name"));
    for (const Row& object : objects) {
      const std::string &name = object.at(0), &type = object.at(1), &definition = object.at(2);
      const bool is_ordinary_table = type == "table" && object.at(3) == "1";
      if (is_ordinary_table || type != "table") RQ_CHECK(check_quotes(name, type, definition));
      if (!is_ordinary_table) continue;
      RQ_CHECK(check_foreign_keys(name));
      RQ_CHECK(check_ids(name, definition));
    }
    return findings_.json();
  }

 private:
  void add(std::string_view finding, std::string_view name, std::string_view detail) {
    findings_.raw(json_strings(std::array{finding, name, detail}));
  }

  Result<> check_quotes(const std::string& name, const std::string& type, const std::string& definition) {
    if (definition.find('"') == std::string::npos) return {};
    const Result<std::string> fixed = with_single_quotes(connection_, "main", definition);
    // An object that does not compile fails in both editions.
    if (!fixed) return fixed.error().code == Errc::Sql ? Result<>() : fail(fixed.error());
    if (*fixed == definition) return {};
    const auto first = std::ranges::mismatch(definition, *fixed).in1;
    const TokenCursor quoted(std::string_view(first, definition.end()));
    const bool fails = type == "view" || type == "trigger";
    add("quoted_string", name,
        type + " uses " + std::string(quoted.token()) + " as a string; in edition 2 it " +
            (fails ? "fails" : "works, but only a load can create it again") + " until that has single quotes");
    return {};
  }

  Result<> check_foreign_keys(const std::string& table) {
    const Result<std::vector<Row>> parents = rows_of(
        connection_, "SELECT count(*), parent FROM pragma_foreign_key_check(?1, 'main') GROUP BY parent", {table});
    if (!parents && parents.error().code != Errc::Sql) return fail(parents.error());
    if (!parents) return add("foreign_key", table, "cannot be checked: " + parents.error().text()), Result<>();
    for (const Row& row : *parents)
      add("foreign_key", table,
          row.at(0) + (row.at(0) == "1" ? " row lacks" : " rows lack") + " a parent in " + row.at(1));
    return {};
  }

  // A primary key without an index is the rowid.
  Result<> check_ids(const std::string& table, const std::string& definition) {
    for (TokenCursor tokens(definition); !tokens.at_end(); tokens.advance())
      if (tokens.take("autoincrement")) return {};
    RQ_TRY(const std::vector<Row> keys,
           rows_of(connection_,
                   "SELECT name FROM pragma_table_info(?1, 'main') WHERE pk > 0 AND NOT EXISTS "
                   "(SELECT 1 FROM pragma_index_list(?1, 'main') WHERE origin = 'pk')",
                   {table}));
    if (!keys.empty())
      add("reusable_ids", table, keys.front().at(0) + " lacks AUTOINCREMENT, so a new row can get a deleted row's ID");
    return {};
  }

  Connection& connection_;
  JsonArray findings_;
};

void edition_check(sqlite3_context* context, int /*count*/, sqlite3_value** /*values*/) {
  Connection& connection = *static_cast<Connection*>(sqlite3_user_data(context));
  try {
    const Result<std::string> findings = EditionCheck(connection).run();
    if (findings)
      return sqlite3_result_text64(context, findings->data(), findings->size(), SQLITE_TRANSIENT, SQLITE_UTF8);
    sqlite3_result_error(context, findings.error().text().c_str(), -1);
    if (connection.stopped() != Stop::None) sqlite3_result_error_code(context, SQLITE_INTERRUPT);
  } catch (const std::bad_alloc&) {
    sqlite3_result_error_nomem(context);
  }
}

}  // namespace

std::optional<std::uint32_t> parse_edition(std::string_view text) {
  for (std::uint32_t edition = 1; edition <= kNewestEdition; ++edition)
    if (text == std::to_string(edition)) return edition;
  return std::nullopt;
}

std::string edition_query(std::uint32_t edition) { return "SELECT " + std::to_string(edition) + " AS edition"; }

bool sets_edition(const StatementFacts& facts) {
  return facts.pragma_form != PragmaForm::Read && !facts.explain && same_name(facts.pragma_name, kEditionPragma);
}

bool sets_edition(const pb::Request& request) {
  if (request.statements().empty()) return false;
  const std::string& text = request.statements().rbegin()->sql();
  StatementFacts facts;
  return TokenCursor(text).take("pragma") && StatementScanner(text).next(facts) && sets_edition(facts);
}

void add_edition_check(Connection& connection) {
  sqlite3_create_function_v2(connection.handle(), "rq_edition_check", 0, SQLITE_UTF8 | SQLITE_DIRECTONLY, &connection,
                             edition_check, nullptr, nullptr, nullptr);
}

Result<std::string> with_single_quotes(Connection& connection, const char* schema, std::string_view definition) {
  const std::unique_ptr<sqlite3, void (*)(sqlite3*)> allowed(connection.handle(),
                                                             [](sqlite3* db) { rq_allow_internal_functions(db, 0); });
  rq_allow_internal_functions(allowed.get(), 1);
  RQ_TRY(const std::vector<Row> rows,
         rows_of(connection, "SELECT sqlite_rename_quotefix(?1, ?2)", {schema, definition}));
  return rows.at(0).at(0);
}

}  // namespace rq::sql
