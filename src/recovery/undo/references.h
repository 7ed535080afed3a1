// Foreign keys with their parents' columns. Pure. A Reference points into the plan, which must outlive it.
#pragma once

#include <string>
#include <vector>

#include "undo/plan.h"

namespace rq::undo {

// A foreign key of the schema that results from the script.
struct Reference {
  const Object* child = nullptr;
  std::string parent;
  Strings from, to;
};

Reference resolve(const Plan& plan, const Object& child, const ForeignKey& key);
std::vector<Reference> references_of(const Plan& plan);

bool has_columns(const Object* table, const Strings& names);  // false for a null table, and without names
std::string row_value(const Strings& names, const std::string& prefix);

}  // namespace rq::undo
