#include "undo/examples.h"

#include <string>

namespace rq::undo {
namespace {

constexpr std::size_t kShownColumnsMax = 12;

std::string shown(std::string_view alias, const Column& column) {
  return compose("iif(length($1.$2) > 40, quote(substr($1.$2, 1, 40)) || '...', quote($1.$2))",
                 {alias, quoted_name(column.name)});
}

// `source` has the row as u, and the result of an update as t.
Result<> add_examples(Workspace& workspace, const StagedRows& staged, const std::string& source, const char* change,
                      std::vector<ChangedRow>& examples) {
  const bool is_update = std::string_view(change) == "updated";
  RQ_TRY(const std::vector<Strings> keys, workspace.rows("SELECT " + staged.label() + " FROM " + source));
  if (keys.empty()) return {};
  std::vector<Strings> values(keys.size());
  for (const Column& column : except_columns(writable_columns(staged.table), staged.table.key)) {
    const std::string value = is_update ? compose("iif($1, NULL, $2 || ' -> ' || $3)",
                                                  {same_values({column}), shown("u", column), shown("t", column)})
                                        : shown("u", column);
    RQ_TRY(const std::vector<Strings> cells, workspace.rows(compose("SELECT $1 FROM $2", {value, source})));
    for (std::size_t i = 0; i < cells.size(); ++i)
      if (!cells[i][0].empty() && values[i].size() <= kShownColumnsMax)
        values[i].push_back(values[i].size() == kShownColumnsMax ? "..." : column.name + ": " + cells[i][0]);
  }
  for (std::size_t i = 0; i < keys.size(); ++i)
    examples.push_back({change, keys[i][0], list_of(values[i], ", ", std::identity())});
  return {};
}

}  // namespace

Result<std::vector<ChangedRow>> example_rows(Workspace& workspace, const TableChange& change, std::size_t limit) {
  std::vector<ChangedRow> examples;
  const StagedRows &before = change.old_rows, &after = change.new_rows;
  const std::string first = " ORDER BY u.rq_n LIMIT " + std::to_string(limit);
  const auto without = [&](const StagedRows& rows, const StagedRows& others) {
    return compose("$1 u WHERE $2 u.rq_n NOT IN (SELECT rq_n FROM $3)$4",
                   {rows.name, change.keeps_table() ? "" : "1 OR", others.name, first});
  };
  RQ_CHECK(add_examples(workspace, before, without(before, after), "deleted", examples));
  if (change.keeps_table())
    RQ_CHECK(add_examples(workspace, before, compose("$1 u JOIN $2 t USING (rq_n)$3", {before.name, after.name, first}),
                          "updated", examples));
  RQ_CHECK(add_examples(workspace, after, without(after, before), "inserted", examples));
  return examples;
}

}  // namespace rq::undo
