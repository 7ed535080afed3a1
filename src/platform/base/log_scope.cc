#include "base/log_scope.h"

#include <mutex>
#include <set>
#include <string>

namespace rq::log {
namespace {

constinit thread_local Scope current_scope;

}  // namespace

Scope Scope::of(std::string_view database) {
  static std::mutex mutex;
  static auto* const kNames = new std::set<std::string, std::less<>>;  // lines are logged until the very end
  const std::lock_guard lock(mutex);
  Scope scope;
  scope.database_ = *kNames->emplace(database).first;
  return scope;
}

Scope Scope::current() { return current_scope; }

InScope::InScope(Scope scope) : before_(std::exchange(current_scope, scope)) {}

InScope::~InScope() { current_scope = before_; }

}  // namespace rq::log
