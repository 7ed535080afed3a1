// Views: private views (executor/private_view.h) that are kept from one transaction to the next, each with what is
// known of the tables that texts use. Threads: all functions from any; whoever has a view is alone on it.
#pragma once

#include <memory>
#include <mutex>
#include <vector>

#include "base/clock.h"
#include "executor/private_view.h"
#include "sql/table_use.h"

namespace rq::transaction {

class Views {
 public:
  static constexpr std::size_t kKept = 64;

  // Null: there is none. Its view may be under way when it is given back: it is ended then.
  class View {
   public:
    View() = default;
    executor::PrivateView* operator->() const { return view_.get(); }
    executor::PrivateView& operator*() const { return *view_; }
    explicit operator bool() const { return view_ != nullptr; }

    // Begins it on what `reader` shows. Errors: those of PrivateView::begin().
    Result<> begin(sql::Reader& reader, const executor::PrivateView::Setting& setting);
    sql::TableUse uses_of(const pb::Request& request) { return uses_->of(request); }

   private:
    friend class Views;
    std::unique_ptr<executor::PrivateView> view_;
    sql::Connection* connection_ = nullptr;  // whose tables uses_ knows
    std::unique_ptr<sql::TableUses> uses_;
    std::uint64_t schema_ = 0;  // for which it knows them
    SteadyTime given_back_;
  };

  explicit Views(executor::PrivateView::Options options) : options_(std::move(options)) {}
  View take();
  void give_back(View&& view);
  void drop_unused(SteadyTime since);  // those given back before

 private:
  const executor::PrivateView::Options options_;
  std::mutex mutex_;  // guards the rest
  std::vector<View> kept_;
};

}  // namespace rq::transaction
