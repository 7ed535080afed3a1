#include "sql/table_set.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/letters.h"

namespace rq::sql {

void TableSet::add(std::string_view name) {
  if (all_) return;
  std::string small = lower_case(name);
  const auto at = std::ranges::lower_bound(names_, small);
  if (at == names_.end() || *at != small) names_.insert(at, std::move(small));
}

void TableSet::add(const TableSet& other) {
  if (contains(other)) return;
  if (other.all_) return add_all();
  std::vector<std::string> both;
  both.reserve(names_.size() + other.names_.size());
  std::ranges::set_union(names_, other.names_, std::back_inserter(both));
  names_ = std::move(both);
}

bool TableSet::meets(const TableSet& other) const {
  if (empty() || other.empty()) return false;
  if (all_ || other.all_) return true;
  for (auto mine = names_.begin(), theirs = other.names_.begin();
       mine != names_.end() && theirs != other.names_.end();) {
    const int order = mine->compare(*theirs);
    if (order == 0) return true;
    order < 0 ? ++mine : ++theirs;
  }
  return false;
}

bool TableSet::contains(const TableSet& other) const {
  return all_ || (!other.all_ && std::ranges::includes(names_, other.names_));
}

}  // namespace rq::sql
