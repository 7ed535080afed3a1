#include "transaction/views.h"

#include <algorithm>
#include <utility>

namespace rq::transaction {

Views::View Views::take() {
  {
    const std::lock_guard lock(mutex_);
    if (!kept_.empty()) {
      View view = std::move(kept_.back().view);
      kept_.pop_back();
      return view;
    }
  }
  return executor::PrivateView::make(options_);
}

void Views::give_back(View view) {
  if (!view) return;
  view->end();
  const std::lock_guard lock(mutex_);  // one too many is closed after it is released
  if (kept_.size() < kKept) kept_.push_back({std::move(view), options_.clock->now()});
}

void Views::drop_unused(SteadyTime since) {
  std::vector<Kept> unused;
  const std::lock_guard lock(mutex_);
  const auto first = std::ranges::find_if(kept_, [&](const Kept& one) { return one.given_back >= since; });
  std::move(kept_.begin(), first, std::back_inserter(unused));
  kept_.erase(kept_.begin(), first);
}

}  // namespace rq::transaction
