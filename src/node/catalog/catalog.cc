#include "catalog/catalog.h"

#include <array>

namespace rq::catalog {

std::string_view name_of(State state) {
  constexpr std::array<std::string_view, 5> kNames = {"creating", "ready", "recovering", "lost", "dropping"};
  return kNames.at(static_cast<std::size_t>(state));
}

const Entry* Catalog::find(std::string_view name) const {
  const auto found = databases.find(name);
  return found == databases.end() ? nullptr : &found->second;
}

const Entry* Catalog::find(DatabaseId id) const {
  for (const auto& [name, entry] : databases)
    if (entry.id == id) return &entry;
  return nullptr;
}

std::size_t Catalog::count_on(const NodeId& node) const {
  return static_cast<std::size_t>(
      std::ranges::count_if(databases, [&](const auto& one) { return one.second.wants(node); }));
}

std::size_t overlap(const Nodes& all, const Nodes& some) {
  return static_cast<std::size_t>(std::ranges::count_if(all, [&](const NodeId& node) { return some.contains(node); }));
}

}  // namespace rq::catalog
