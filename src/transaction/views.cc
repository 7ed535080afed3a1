#include "transaction/views.h"

#include <algorithm>
#include <utility>

namespace rq::transaction {

Result<> Views::View::begin(sql::Reader& reader, const executor::PrivateView::Setting& setting) {
  RQ_CHECK(view_->begin(reader, setting));
  sql::Connection& connection = view_->connection();
  if (connection_ != &connection || schema_ != view_->schema()) uses_ = std::make_unique<sql::TableUses>(connection);
  connection_ = &connection;
  schema_ = view_->schema();
  return {};
}

Views::View Views::take() {
  {
    const std::lock_guard lock(mutex_);
    if (!kept_.empty()) {
      View view = std::move(kept_.back());
      kept_.pop_back();
      return view;
    }
  }
  View made;
  made.view_ = executor::PrivateView::make(options_);
  return made;
}

void Views::give_back(View&& view) {
  if (!view) return;
  view->end();
  view.given_back_ = options_.clock->now();
  View surplus;  // closed outside of the lock
  const std::lock_guard lock(mutex_);
  if (kept_.size() < kKept)
    kept_.push_back(std::move(view));
  else
    surplus = std::move(view);
}

void Views::drop_unused(SteadyTime since) {
  std::vector<View> unused;
  const std::lock_guard lock(mutex_);
  const auto first = std::ranges::find_if(kept_, [&](const View& view) { return view.given_back_ >= since; });
  std::move(kept_.begin(), first, std::back_inserter(unused));
  kept_.erase(kept_.begin(), first);
}

}  // namespace rq::transaction
