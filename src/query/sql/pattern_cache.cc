#include "sql/pattern_cache.h"
#include "sql/pattern_compatibility.h"

#include <algorithm>

namespace rq::sql {

std::shared_ptr<const RE2> PatternCache::compile(std::string_view pattern) {
  std::unique_lock lock(mutex_);
  const auto found = std::ranges::find_if(recent_, [pattern](const auto& one) { return one->pattern() == pattern; });
  if (found != recent_.end()) {
    recent_.splice(recent_.begin(), recent_, found);
    return recent_.front();
  }
  lock.unlock();
  auto compiled = std::make_shared<const RE2>(piece_of(pattern), RE2::Quiet);
  // Otherwise patterns from a column would displace the few that are worth keeping.
  constexpr int kInstructionsMin = 200;
  if (!compiled->ok() || compiled->ProgramSize() < kInstructionsMin) return compiled;
  lock.lock();
  recent_.push_front(compiled);
  if (recent_.size() > capacity_) recent_.pop_back();
  return compiled;
}

}  // namespace rq::sql
