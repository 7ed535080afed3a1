#include "shell/erase_rules.h"

#include <algorithm>
#include <array>

#include "base/hex.h"
#include "sql/captured_tables.h"
#include "sql/module_declaration.h"

namespace rq::shell {
namespace {

constexpr std::array<std::string_view, 5> kModulesWithoutData = {"dbstat", "fts3tokenize", "fts4aux", "fts5vocab",
                                                                 "sqlite_dbpage"};

std::string column_count(std::string_view table) {
  return "(SELECT count(*) FROM pragma_table_info(" + sql::text_literal(table) + "))";
}

// A node has a header of 4 bytes, of which the last is the number of its cells (at most 51). A cell has a rowid of 8
// bytes and 4 bytes for each coordinate. SQLite does not clear the space after the last cell, so this statement does.
std::string rtree_cleanup(const std::string& name, const std::string& coordinates) {
  std::string counts;  // instr() converts a byte to a number
  for (int count = 1; count <= 255; ++count) counts += static_cast<char>(count);
  const std::string cells = "instr(x'" + hex_of(counts) + "', substr(data, 4, 1))";
  const std::string used = "(4 + " + cells + " * (8 + 4 * (" + coordinates + ")))";
  const std::string cleared = "unhex(hex(substr(data, 1, " + used + ")) || hex(zeroblob(length(data) - " + used + ")))";
  return "UPDATE " + sql::quoted_name(name + "_node") + " SET data = " + cleared + " WHERE data != " + cleared;
}

// Looks for a word that the index has in more rows than after a rebuild.
std::vector<std::string> excess_words(const std::string& table, const std::string& rebuild, bool is_fts5) {
  const std::string words = is_fts5 ? "SELECT term, doc AS n FROM rq_erase_words"
                                    : "SELECT term, documents AS n FROM rq_erase_words WHERE col = '*'";
  return {"SAVEPOINT rq_erase",
          "CREATE VIRTUAL TABLE rq_erase_words USING " +
              (is_fts5 ? "fts5vocab(" + table + ", row)" : "fts4aux(" + table + ")"),
          "CREATE TABLE rq_erase_before AS " + words,
          rebuild,
          "SAVEPOINT rq_erase_flush",  // fts4aux does not see pending words
          "SELECT 1 FROM (SELECT term, n FROM rq_erase_before UNION ALL SELECT term, -n FROM (" + words +
              ")) GROUP BY term HAVING sum(n) > 0 LIMIT 1",
          "ROLLBACK TO rq_erase"};
}

// Without content of its own, a rebuild could add rows that the application has left out of the index.
TableErasure full_text_erasure(const std::string& name, std::map<std::string, std::string> options, bool is_fts5) {
  const std::string table = sql::quoted_name(name), into = "INSERT INTO " + table + "(" + table;
  const std::string rebuild = into + ") VALUES('rebuild')", optimize = into + ") VALUES('optimize')";
  if (!options.contains("content")) return {.cleanup = rebuild};
  if (options["contentless_delete"] == "1") return {.cleanup = optimize};
  TableErasure erasure{.cleanup = optimize,
                       .warning =
                           "keeps the words of old values unless you or a trigger have deleted them from it, and with "
                           "secure-delete even then their beginnings"};
  if (options["content"].empty()) return erasure;
  erasure.exact = {into + (is_fts5 ? ", rank) VALUES('integrity-check', 1)" : ") VALUES('integrity-check')"), rebuild};
  erasure.remains = excess_words(table, rebuild, is_fts5);
  return erasure;
}

}  // namespace

TableErasure plan_erasure(const std::string& name, std::string_view declaration) {
  // Only another SQLite writes or reads the samples in sqlite_stat2 to 4. A rename leaves the old name in sqlite_stat1.
  if (name == "sqlite_stat1")
    return {.cleanup = "DELETE FROM sqlite_stat1 WHERE tbl COLLATE NOCASE NOT IN (SELECT name FROM sqlite_schema)"};
  if (name.starts_with("sqlite_stat")) return {.cleanup = "DELETE FROM " + sql::quoted_name(name)};
  const auto [module, options] = sql::parse_module_declaration(declaration);
  if (module == "fts3" || module == "fts4" || module == "fts5")
    return full_text_erasure(name, options, module == "fts5");
  if (module == "geopoly") return {.cleanup = rtree_cleanup(name, "4")};
  // Both tables have the ID and the auxiliary columns, and the second also has the number of the node.
  if (module == "rtree" || module == "rtree_i32")
    return {.cleanup = rtree_cleanup(name, column_count(name) + " + 1 - " + column_count(name + "_rowid"))};
  if (std::ranges::count(kModulesWithoutData, module) != 0) return {};
  return {.warning = "belongs to an extension, which may keep deleted data; if so, replace the table with a copy"};
}

}  // namespace rq::shell
