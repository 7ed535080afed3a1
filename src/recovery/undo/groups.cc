// Changes that are undone together or not at all get the same rq_group: the connected components of their links.
#include <map>

#include "undo/steps.h"

namespace rq::undo {
namespace {

// A change of the primary key looks like a deletion and an insertion. Reversing only one of them would duplicate or
// lose the row.
void link_changed_keys(const TableChange& change, std::vector<Link>& links) {
  const std::string values = change.values_without_key();
  if (values.empty()) return;
  const char* const reason = "may be a row in conflict under another key";
  links.push_back(
      {&change, &change, reason, reason,
       compose("SELECT rq_n, root FROM (SELECT rq_n, min(rq_n) OVER w AS root, min(side) OVER w < max(side) "
               "OVER w AS moved FROM (SELECT rq_n, 0 AS side, $1 AS f FROM $2 u UNION ALL SELECT rq_n, 1, "
               "$1 FROM $3 u) WINDOW w AS (PARTITION BY f)) WHERE moved",
               {values, change.old_rows.name, change.new_rows.name})});
}

// Disjoint sets.
class Forest {
 public:
  void join(std::int64_t a, std::int64_t b) {
    const std::int64_t common = root(b);
    parents_[root(a)] = common;
  }

  std::int64_t root(std::int64_t member) {
    parents_.try_emplace(member, member);
    while (parents_[member] != member) member = parents_[member] = parents_[parents_[member]];
    return member;
  }

 private:
  std::map<std::int64_t, std::int64_t> parents_;
};

}  // namespace

Result<> assign_groups(Workspace& workspace, Plan& plan) {
  std::vector<Link> links = foreign_key_links(plan);
  for (const TableChange& change : plan.tables) link_changed_keys(change, links);
  const auto id = [&](const TableChange* change, std::int64_t number) {
    return (number * std::ssize(plan.tables)) + (change - plan.tables.data());
  };
  const auto member = [&](const TableChange* change, const std::string& number, const std::string& reason) {
    plan.tables[static_cast<std::size_t>(id(change, 0))].grouped.try_emplace(std::stoll(number), reason);
    return id(change, std::stoll(number));
  };
  Forest forest;
  for (const Link& link : links) {
    RQ_TRY(const auto pairs, workspace.rows(link.pairs));
    for (const Strings& pair : pairs)
      forest.join(member(link.child, pair[0], link.child_reason), member(link.parent, pair[1], link.parent_reason));
  }
  for (const TableChange& change : plan.tables) {
    const std::string groups = list_of(change.grouped, ",", [&](const auto& one) {
      return compose("($1,$2)", {std::to_string(one.first), std::to_string(forest.root(id(&change, one.first)))});
    });
    if (groups.empty()) continue;
    for (const StagedRows* const rows : {&change.old_rows, &change.new_rows})
      RQ_CHECK(workspace.run(compose("UPDATE $1 SET rq_group = g.column2 FROM (VALUES $2) g WHERE rq_n = g.column1",
                                     {rows->name, groups})));
  }
  return {};
}

}  // namespace rq::undo
