#include "shell/edition_rules.h"

#include <array>
#include <string_view>
#include <utility>

namespace rq::shell {

std::vector<std::string> edition_findings(const Json& rows, std::size_t listed_max) {
  static constexpr auto kKinds = std::to_array<std::pair<std::string_view, std::string_view>>(
      {{"foreign_key", "these foreign keys are broken, so writes to their tables can fail in edition 2:"},
       {"quoted_string", "these objects have a string in double quotes:"},
       {"reusable_ids", "these tables can give a new row the ID of a deleted one, because they lack AUTOINCREMENT:"}});
  std::vector<std::string> paragraphs;
  for (const auto& [kind, heading] : kKinds) {
    std::string text(heading);
    std::size_t count = 0;
    for (const Json& row : rows.elements()) {
      const std::vector<Json>& values = row.elements();
      if (values.size() < 3 || values[0].text() != kind || ++count > listed_max) continue;
      text += kind == "reusable_ids" ? (count == 1 ? "\n  " : ", ") + values[1].text()
                                     : "\n  " + values[1].text() + ": " + values[2].text();
    }
    if (count > listed_max) text += "\n  and " + std::to_string(count - listed_max) + " more; see PRAGMA edition_check";
    if (count > 0) paragraphs.push_back(std::move(text));
  }
  return paragraphs;
}

std::string edition_change_text(const std::string& database, int edition) {
  return "The database " + database +
         (edition == 2
              ? " will change from edition 1 to edition 2:\n"
                "- Clients with the option edition=1 will be refused. Those without the option keep their mode.\n"
                "- Foreign keys will be enforced, and DROP TABLE will run no ON DELETE action.\n"
                "- An unknown name in double quotes will be an error, and no longer a string.\n"
                "- Clients with read_committed will gain row locks, so their transactions will run concurrently.\n"
                "  A program that omits FOR UPDATE can then lose updates.\n"
                "- Beside those, a serializable transaction can fail and need a retry, even after BEGIN IMMEDIATE.\n"
              : " will change from edition 2 to edition 1:\n"
                "- Clients with the option edition=2, as printed by .app add, will be refused.\n"
                "- Foreign keys will no longer be enforced. If they stay on, DROP TABLE will run ON DELETE actions.\n"
                "- An unknown name in double quotes will be a string, and no longer an error.\n"
                "- Clients with read_committed will lose row locks, and wait for the one write lock.\n") +
         "An explicit PRAGMA foreign_keys or row_locks for the database, or -fk, stays in effect.\n";
}

}  // namespace rq::shell
