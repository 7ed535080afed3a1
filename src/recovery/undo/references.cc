#include "undo/references.h"

#include <algorithm>

namespace rq::undo {

bool has_columns(const Object* table, const Strings& names) {
  return table != nullptr && !names.empty() &&
         std::ranges::all_of(names, [&](const auto& name) { return find_column(table->columns, name) != nullptr; });
}

std::string row_value(const Strings& names, const std::string& prefix) {
  return list_of(names, ", ", [&](const std::string& name) { return prefix + quoted_name(name); });
}

Reference resolve(const Plan& plan, const Object& child, const ForeignKey& key) {
  Reference reference{&child, key.parent, key.from, key.to};
  const Object* parent = plan.resulting(key.parent);
  if (parent == nullptr) parent = plan.present.find(key.parent);
  if (key.to.empty() && parent != nullptr && parent->key.size() == key.from.size())
    for (const Column& part : parent->key) reference.to.push_back(part.name);
  return reference;
}

std::vector<Reference> references_of(const Plan& plan) {
  std::vector<Reference> references;
  for (const Schema* const schema : {&plan.present, &plan.create})
    for (const Object& child : schema->objects)
      for (const ForeignKey& key : child.foreign_keys)
        if (plan.resulting(child.name) == &child) references.push_back(resolve(plan, child, key));
  return references;
}

}  // namespace rq::undo
