#include "sql/index_repair.h"

#include <engine.h>

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "base/strings.h"
#include "sql/additions.h"
#include "sql/captured_tables.h"
#include "sql/soundness.h"
#include "sql/tokens.h"

namespace rq::sql {
namespace {

constexpr std::size_t kIndexesNamedMax = 5;  // in a warning

struct ListedIndex {
  std::string name, table;
  std::string condition;  // of a partial index
};

// Names for REINDEX. The primary key of a table WITHOUT ROWID has that of the table.
struct IndexVerdicts {
  std::set<std::string> wrong, unverified;
};

std::string partial_condition(std::string_view create_index) {
  for (TokenCursor tokens(create_index); !tokens.at_end(); tokens.advance())
    if (tokens.take("where")) return std::string(create_index.substr(tokens.begin()));
  return {};
}

Result<std::vector<ListedIndex>> list_indexes(Connection& connection) {
  RQ_TRY(Statement rows, connection.prepare("SELECT name, tbl_name, sql FROM main.sqlite_schema WHERE type = 'index'",
                                            Connection::Reuse::Fresh));
  std::vector<ListedIndex> indexes;
  int code = rows.step();
  for (; code == SQLITE_ROW; code = rows.step())
    indexes.push_back({std::string(rows.text(0)), std::string(rows.text(1)), partial_condition(rows.text(2))});
  if (code != SQLITE_DONE) return fail(connection.error(code));
  return indexes;
}

// What a row of PRAGMA integrity_check blames. Nothing: the row is about a constraint.
std::optional<std::string_view> blamed_index(std::string_view row) {
  constexpr std::string_view kOrder = "row not in PRIMARY KEY order for ";
  constexpr std::string_view kIndex = "index ";
  if (row.starts_with(kOrder)) return row.substr(kOrder.size());
  if (row.starts_with(kIndex))
    return row.substr(0, row.rfind(" stores an imprecise floating-point value")).substr(kIndex.size());
  if (!row.starts_with("row") && !row.starts_with("non-unique entry in index ")) return std::nullopt;
  const std::size_t at = row.find(kIndex);
  return at == std::string_view::npos ? std::nullopt : std::optional(row.substr(at + kIndex.size()));
}

Result<> find_missing_entries(Connection& connection, std::set<std::string>& wrong) {
  // Violated constraints and stand-ins count toward the limit, and must not hide what follows them.
  RQ_TRY(Statement check, prepare_with_stand_ins(connection, "PRAGMA main.integrity_check(2000000000)"));
  int code = check.step();
  for (; code == SQLITE_ROW; code = check.step())
    if (const std::optional<std::string_view> name = blamed_index(check.text(0))) wrong.emplace(*name);
  return code == SQLITE_DONE ? Result<>() : fail(connection.error(code));
}

// SQLite counts the entries of all indexes but partial ones. Each cell of an index's b-tree is one entry.
Result<bool> has_surplus_entries(Connection& connection, const ListedIndex& index) {
  const std::string text = "SELECT (SELECT sum(ncell) FROM dbstat('main') WHERE name = ?1) > count(*) FROM main." +
                           quoted_name(index.table) + " NOT INDEXED WHERE " + index.condition;
  RQ_TRY(Statement count, connection.prepare(text, Connection::Reuse::Fresh));
  sqlite3_bind_text(count.handle(), 1, index.name.c_str(), -1, nullptr);
  const int code = count.step();
  if (code != SQLITE_ROW) return fail(connection.error(code));
  return count.text(0) == "1";
}

// An expression can fail for a row here, although it did not where the file was written.
bool concerns_content(const Error& error) { return error.code == Errc::Sql || error.code == Errc::Corrupt; }

Result<IndexVerdicts> verify_indexes(Connection& connection) {
  RQ_TRY(const std::vector<ListedIndex> indexes, list_indexes(connection));
  IndexVerdicts verdicts;
  const Result<> checked = find_missing_entries(connection, verdicts.wrong);
  if (!checked && !concerns_content(checked.error())) return fail(checked.error());
  for (const ListedIndex& index : indexes) {
    const Result<bool> surplus = index.condition.empty() ? false : has_surplus_entries(connection, index);
    if (!surplus && !concerns_content(surplus.error())) return fail(surplus.error());
    if (!checked || !surplus) verdicts.unverified.insert(index.name);
    if (surplus.value_or(false)) verdicts.wrong.insert(index.name);
  }
  return verdicts;
}

Result<IndexVerdicts> verify_file(const OpenOptions& file, const Budget& budget) {
  RQ_TRY(const std::unique_ptr<Connection> connection, Connection::open(Purpose::Reader, file));
  RQ_TRY(const std::int64_t count, connection->number("SELECT count(*) FROM main.sqlite_schema WHERE type = 'index' OR "
                                                      "sql LIKE '%without%rowid%'"));
  if (count == 0) return IndexVerdicts();
  std::array<const char*, 2> kept{"dbstat", nullptr};  // check_soundness() has examined the virtual tables
  sqlite3_drop_modules(connection->handle(), kept.data());
  RQ_CHECK(connection->run("PRAGMA ignore_check_constraints=ON"));
  connection->arm(budget);
  RQ_TRY(IndexVerdicts verdicts, verify_indexes(*connection));
  if (verdicts.wrong.empty() || !connection->number("SELECT 1 FROM main.sqlite_schema WHERE sql LIKE '%like%'"))
    return verdicts;
  rq_set_case_sensitive_like(connection->handle(), 1);
  RQ_TRY(const IndexVerdicts sensitive, verify_indexes(*connection));
  std::erase_if(verdicts.wrong, [&](const std::string& name) { return !sensitive.wrong.contains(name); });
  return verdicts;
}

Result<> rebuild_index(Connection& connection, const std::string& name, bool wrong, IndexRepair& repair) {
  const std::string text = "REINDEX main." + quoted_name(name);
  Result<Statement> statement = connection.prepare(text, Connection::Reuse::Fresh);
  if (!statement) return statement.error().code == Errc::Sql ? Result<>() : fail(statement.error());  // a stand-in's
  const int code = statement->step();
  if (code == SQLITE_DONE) {
    repair.modified = true;
    if (wrong) repair.rebuilt.push_back(name);
    return {};
  }
  const Error error = connection.error(code);
  if (error.code != Errc::Sql) return fail(error);
  if (wrong && repair.problem.empty())
    repair.problem = "index " + name + " does not match its table, and cannot be rebuilt: " + error.text() +
                     "; correct the rows or drop the index";
  return {};
}

}  // namespace

std::string IndexRepair::warning() const {
  if (rebuilt.empty()) return {};
  std::vector<std::string> named = rebuilt;
  if (named.size() > kIndexesNamedMax) {
    named.resize(kIndexesNamedMax);
    named.push_back("and " + std::to_string(rebuilt.size() - kIndexesNamedMax) + " more");
  }
  return "rebuilt indexes that did not match their tables: " + joined(named) +
         ". The file was written with other SQL functions or collations, or it was copied during a write and its rows "
         "may be inconsistent";
}

Result<IndexRepair> repair_indexes(const OpenOptions& file, const Budget& budget) {
  Result<IndexVerdicts> verdicts = verify_file(file, budget);
  // A schema may use one of our functions' names in a way that ours forbids.
  if (!verdicts) return verdicts.error().code == Errc::Sql ? Result<IndexRepair>() : fail(verdicts.error());
  IndexRepair repair;
  std::set<std::string> names = verdicts->wrong;
  names.merge(verdicts->unverified);
  if (names.empty()) return repair;
  RQ_TRY(const std::unique_ptr<Connection> connection, Connection::open(Purpose::Writer, file));
  rq_limit_compile_memory(connection->handle(), RQ_COMPILE_IN_TURN);
  connection->additions().offer(Additions::Offer::All);
  RQ_CHECK(connection->run("PRAGMA synchronous=OFF"));
  connection->arm(budget);
  for (const std::string& name : names)
    RQ_CHECK(rebuild_index(*connection, name, verdicts->wrong.contains(name), repair));
  return repair;
}

}  // namespace rq::sql
