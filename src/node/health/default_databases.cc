#include "health/default_databases.h"

#include <algorithm>
#include <utility>

namespace rq::health {

DefaultDatabases::Users::Users(const pb::health::Access& access) : admits_strangers(access.admits_strangers()) {
  for (const pb::health::Access::User& user : access.users()) {
    databases.emplace(user.name(), user.database());
    only_main &= user.database().empty();
  }
}

void DefaultDatabases::set(ByNode nodes) {
  const std::lock_guard lock(mutex_);
  nodes_ = std::move(nodes);
  only_main_ = std::ranges::all_of(nodes_, [](const auto& node) { return node.second->only_main; });
}

std::string DefaultDatabases::dissenter(std::string_view user, std::string_view database) const {
  const std::lock_guard lock(mutex_);
  for (const auto& [node, users] : nodes_) {
    const auto known = users->databases.find(user);
    if (known != users->databases.end() ? known->second != database : users->admits_strangers && !database.empty())
      return node;
  }
  return {};
}

}  // namespace rq::health
