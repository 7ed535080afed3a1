#include "undo/row_hashes.h"

#include <algorithm>

namespace rq::undo {

constexpr const char* kWitnessRows = "50";

std::string short_hash(const Columns& columns) { return "substr(sha256(" + fingerprint(columns, "t") + "), 1, 16)"; }

Result<Columns> first_identifying(Workspace& workspace, const Object& table, const std::vector<Columns>& candidates,
                                  const Columns& ignored) {
  for (const Columns& columns : candidates) {
    const Columns values = except_columns(except_columns(columns, ignored), table.key);
    if (values.empty()) continue;
    RQ_TRY(const std::int64_t are_distinct,
           workspace.number(compose(
               "SELECT count(DISTINCT h) = max(count(*), 2) FROM (SELECT $1 AS h FROM $2 t ORDER BY $3 DESC LIMIT $4)",
               {short_hash(values), table.in(kPresent), column_list(table.key, "t."), kWitnessRows})));
    if (are_distinct != 0) return columns;
  }
  return candidates.back();
}

void note_omitted_columns(const Object& table, const Columns& hashed, Report& report) {
  const Columns omitted = except_columns(except_columns(table.columns, table.key), hashed);
  const std::string note = compose(
      "if a row of $1 is deleted before you apply the file, and a new row with its key differs only in $2 $3, the "
      "file treats it as the old row",
      {table.name, omitted.size() == 1 ? "column" : "columns", list_of(omitted, ", ", std::mem_fn(&Column::name))});
  if (!omitted.empty() && std::ranges::count(report.notes, note) == 0) report.notes.push_back(note);
}

// SQLite gives a new row the key after the highest one. So a row that is still there shows that no key up to its own
// has been assigned again. If half of the last rows have changed, though, an identical one may be a coincidence.
Result<std::string> lacks_witness(Workspace& workspace, const Object& table, const Columns& hashed,
                                  const Suspects& suspects) {
  const std::string hash = short_hash(hashed), key = quoted_name(table.key.front().name), present = table.in(kPresent);
  std::string witnesses = "(NULL,NULL)";
  RQ_CHECK(workspace.literal_rows(
      compose("SELECT $1, $2 FROM $3 t WHERE $1 IN (SELECT $1 FROM $3 ORDER BY 1 DESC LIMIT $5) OR "
              "$1 IN ($4 ORDER BY 1 DESC LIMIT $5)",
              {key, hash, present, suspects.keys, kWitnessRows}),
      [&](std::string_view values) {
        witnesses.append(",(").append(values) += ')';
        return Result<>();
      }));
  const std::string unchanged = compose(
      "SELECT iif($1 = w.column2, w.column1, NULL) AS k FROM (VALUES $2) w CROSS JOIN $3 t WHERE t.$4 = w.column1",
      {hash, witnesses, present, key});
  return compose("iif($3.$1 <= (SELECT max(k) FROM ($2) HAVING 2 * count(k) > count(*)) OR $3.$1 IN ($2), 0, 1)",
                 {key, unchanged, suspects.alias});
}

}  // namespace rq::undo
