// Views: private views (executor/private_view.h) that are kept from one transaction to the next, each with what is
// known of the tables that texts use. Threads: all functions from any; whoever has a view is alone on it.
#pragma once

#include <memory>
#include <mutex>
#include <vector>

#include "base/clock.h"
#include "executor/private_view.h"

namespace rq::transaction {

class Views {
 public:
  static constexpr std::size_t kKept = 64;

  // Null: there is none. It may be under way when it is given back: it is ended then.
  using View = std::unique_ptr<executor::PrivateView>;

  explicit Views(executor::PrivateView::Options options) : options_(std::move(options)) {}
  View take();
  void give_back(View view);
  void drop_unused(SteadyTime since);  // those given back before

 private:
  struct Kept {
    View view;
    SteadyTime given_back;
  };
  const executor::PrivateView::Options options_;
  std::mutex mutex_;  // guards the rest
  std::vector<Kept> kept_;
};

}  // namespace rq::transaction
