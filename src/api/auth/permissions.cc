#include "auth/permissions.h"

#include <algorithm>
#include <array>
#include <optional>

#include "base/database_name.h"
#include "base/json_writer.h"

namespace rq::auth {
namespace {

enum class Reach : std::uint8_t {
  Database,  // without `@`: `main`
  Either,    // without `@`: every database
  Cluster,   // takes no `@`
};
struct Known {
  std::string_view name;
  Reach reach;
};
constexpr std::array<Known, 15> kKnown = {{{"all", Reach::Either},
                                           {"query", Reach::Database},
                                           {"execute", Reach::Database},
                                           {"status", Reach::Database},
                                           {"ready", Reach::Either},
                                           {"backup", Reach::Database},
                                           {"load", Reach::Database},
                                           {"snapshot", Reach::Database},
                                           {"leader-ops", Reach::Database},
                                           {"remove", Reach::Cluster},
                                           {"ui", Reach::Database},
                                           {"join", Reach::Cluster},
                                           {"join-read-only", Reach::Cluster},
                                           {"join-read-replica", Reach::Cluster},
                                           {"databases", Reach::Either}}};

constexpr std::string_view kTableGrant = "read@";

const Known* find_known(std::string_view name) {
  const auto* const found = std::ranges::find(kKnown, name, &Known::name);
  return found == kKnown.end() ? nullptr : found;
}

// Whether `held` has the name itself, if that `counts`, or with a pattern that matches the database, if there is one.
// All of these are neighbors in the set.
bool holds(const Permissions& held, std::string_view name, bool counts, std::optional<std::string_view> database) {
  for (auto one = held.lower_bound(name); one != held.end() && one->starts_with(name); ++one) {
    const std::string_view scope = std::string_view(*one).substr(name.size());
    if (scope.empty() && counts) return true;
    if (database && scope.starts_with('@') && matches_database(scope.substr(1), *database)) return true;
  }
  return false;
}

}  // namespace

bool grants(const Permissions& held, std::string_view permission, std::string_view database) {
  if (permission == kRead) return grants(held, "query", database) || !granted_tables(held, database).empty();
  const Known* const known = find_known(permission);
  const bool counts_unscoped = database == kMainDatabase || (known != nullptr && known->reach != Reach::Database);
  const auto scope = known != nullptr && known->reach != Reach::Cluster ? std::optional(database) : std::nullopt;
  return holds(held, permission, counts_unscoped, scope) ||
         holds(held, "all", /*counts=*/true, permission == "databases" ? std::nullopt : scope);
}

Permissions permissions_in(const Permissions& held, std::string_view database) {
  if (held.contains("all")) return {"all"};
  Permissions out;
  for (const Known& known : kKnown)
    if (known.name != "all" && grants(held, known.name, database)) out.emplace(known.name);
  return out;
}

std::string_view database_of_permission(std::string_view text) {
  const std::size_t at = text.find('@');
  return at == std::string_view::npos ? std::string_view() : text.substr(0, text.find(':', at)).substr(at + 1);
}

std::vector<std::string> granted_tables(const Permissions& held, std::string_view database) {
  std::vector<std::string> tables;
  for (auto one = held.lower_bound(kTableGrant); one != held.end() && one->starts_with(kTableGrant); ++one)
    if (matches_database(database_of_permission(*one), database) && permission_problem(*one).empty())
      tables.push_back(one->substr(one->find(':') + 1));
  return tables;
}

bool has_table_grants(const Permissions& held) {
  const auto first = held.lower_bound(kTableGrant);
  return first != held.end() && first->starts_with(kTableGrant);
}

std::string permission_problem(std::string_view text) {
  const std::size_t at = text.find('@');
  const Known* const known = find_known(text.substr(0, at));
  const std::string quoted = json_string(text);
  const std::size_t colon = text.find(':');
  if (text.substr(0, at) == kRead && at != std::string_view::npos) {
    const std::string_view table = colon == std::string_view::npos ? "" : text.substr(colon + 1);
    if (is_database_pattern(database_of_permission(text)) && !table.empty() &&
        table.find_first_of(std::string_view("*,\0", 3)) == std::string_view::npos)
      return {};
    return quoted + " grants nothing: write read@DATABASE:TABLE for each table, or query@DATABASE for all tables";
  }
  if (known != nullptr && colon != std::string_view::npos)
    return quoted + " grants nothing: only read@DATABASE:TABLE names a table";
  if (known == nullptr) {
    std::string names;
    for (const Known& one : kKnown) names.append(names.empty() ? "" : ", ").append(one.name);
    return "unknown permission " + quoted + " grants nothing (permissions: " + names + ", read@DATABASE:TABLE)";
  }
  if (at == std::string_view::npos) return {};
  if (known->reach == Reach::Cluster)
    return quoted + " grants nothing: this permission concerns the whole cluster, so omit the @";
  if (is_database_pattern(text.substr(at + 1))) return {};
  return quoted + " grants nothing: after @ comes the name of a database in lower case, or its beginning and *";
}

bool reaches_main_data(const Permissions& held) {
  return std::ranges::any_of(std::array{"all", "query", "execute", "backup", "load"},
                             [&held](std::string_view name) { return held.contains(name); });
}

}  // namespace rq::auth
