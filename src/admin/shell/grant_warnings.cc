// Warns of table grants that permit less or more than they seem to
// (docs/operate/users.md#let-an-analyst-read-some-tables).
#include <algorithm>

#include "base/database_name.h"
#include "base/letters.h"
#include "shell/session.h"
#include "web/url_text.h"

namespace rq::shell {
namespace {

constexpr std::string_view kGrantProblems = R"sql(SELECT name, CASE
  WHEN type = 'view' THEN 'is a view, which works only with grants for all of its base tables'
  WHEN sql NOT REGEXP '(?i)\bUSING\W+(fts[345]|rtree|rtree_i32|geopoly)\b'
    THEN 'is a kind of virtual table that needs the permission query, so this grant has no effect'
  WHEN sql REGEXP '(?i)\bcontent\s*=\s*[^\w\s]?\w' THEN 'also needs a grant for its external content table'
  END FROM sqlite_schema WHERE type = 'view' OR sql LIKE 'CREATE VIRTUAL %'
  UNION ALL VALUES('dbstat', 'needs the permission query, so this grant has no effect'))sql";

}  // namespace

void Session::note_unusable_grant(const std::string& database, const std::string& table) {
  const auto response = client_.look_at_cluster("d/" + database + "/db/query?q=" + web::url_escaped(kGrantProblems));
  for (const Json& result : Json::parse(response ? response->body : "").value_or(Json()).take("results"))
    for (const Json& row : result["values"].elements()) {
      const std::vector<Json>& cells = row.elements();
      if (cells.size() == 2 && equal_but_case(cells[0].text(), table) && !cells[1].text().empty())
        warn(table + " " + cells[1].text());
    }
}

void Session::note_wider_permissions(const std::vector<std::string>& held) const {
  constexpr std::string_view kGrant = "read@";
  for (const std::string& permission : held) {
    const std::string name = permission.substr(0, permission.find('@'));
    const std::string unscoped(name == "all" ? "*" : kMainDatabase);
    const std::string scope = name == permission ? unscoped : permission.substr(name.size() + 1);
    const auto overlaps = [&](const std::string& one) {
      return one.starts_with(kGrant) && matches_database(scope, one.substr(0, one.find(':')).substr(kGrant.size()));
    };
    if (std::ranges::none_of(held, overlaps)) continue;
    if (name == "all" || name == "query" || name == "backup")
      warn(permission + " reads all tables, whatever the table grants of this user");
    if (name == "execute")
      warn(permission +
           " writes all tables, and can copy any of them into a granted one. RETURNING returns rows only with query");
  }
}

}  // namespace rq::shell
