#include "transaction/views.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/assert.h"

namespace rq::transaction {
namespace {

constexpr auto kAllKept = std::chrono::seconds(10);
constexpr auto kSparesKept = std::chrono::minutes(10);
constexpr std::size_t kSparesFraction = 16;  // of the memory limit
constexpr std::size_t kCacheBytes = 512U << 10;  // the pages and statements of an unused connection
constexpr std::size_t kPlacesFraction = 4;   // of the memory for transactions; the rest is for those that cannot share
// Beginning a view, and applying a byte of a row log, take about as long as parsing so many bytes of schema.
constexpr std::size_t kBeginCost = 4096, kRowLogByteCost = 4;

std::atomic<std::size_t> spare_bytes_of_process{0};

}  // namespace

Views::~Views() { spare_bytes_of_process -= spare_bytes_; }

Views::View Views::take() {
  {
    const Lock lock(mutex_);
    if (std::vector<Kept>& list = kept_.empty() ? outdated_ : kept_; !list.empty()) {
      View view = std::move(list.back().view);
      list.pop_back();
      return view;
    }
  }
  return executor::PrivateView::make(options_);
}

void Views::give_back(View view) {
  if (!view) return;
  view->end();
  const Lock lock(mutex_);
  std::vector<Kept>& list = view->layout().schema_version < schema_version_ ? outdated_ : kept_;
  list.push_back({std::move(view), options_.clock->now()});
}

std::size_t Views::spares() const {
  const Lock lock(mutex_);
  return kept_.size();
}

void Views::set_schema(std::int64_t version, std::size_t bytes) {
  schema_bytes_ = bytes;
  const Lock lock(mutex_);
  schema_version_ = version;
  const auto older = std::ranges::stable_partition(
      kept_, [version](const Kept& one) { return one.view->layout().schema_version >= version; });
  if (!older.empty()) places_ = 0;
  std::ranges::move(older, std::back_inserter(outdated_));
  kept_.erase(older.begin(), older.end());
}

bool Views::take_place(std::size_t row_log_bytes) {
  const Lock lock(mutex_);
  if (taken_places_ >= places_) {
    restored_ += kBeginCost + (kRowLogByteCost * row_log_bytes);
    if (restored_ < 2 * schema_bytes()) return false;
    restored_ = 0;
    places_ = taken_places_ + 1;
  }
  ++taken_places_;
  return true;
}

void Views::leave_place() {
  const Lock lock(mutex_);
  RQ_ASSERT(taken_places_ > 0);
  --taken_places_;
}

bool Views::has_memory_for_places() const { return budget_.stats().other <= budget_.largest() / kPlacesFraction; }

void Views::drop_unused(sql::ReadPool& pool) {
  const SteadyTime now = options_.clock->now();
  const std::size_t each = has_large_schema() ? schema_bytes() + kCacheBytes : 0;
  SteadyTime since = now - kAllKept;
  sql::ReadPool::Spares spares{.count = 0, .used_since = now - kSparesKept};
  if (each != 0) {
    const std::size_t share = budget_.scaled(SIZE_MAX, kSparesFraction), all = spare_bytes_of_process;
    spares.count = (share - std::min(share, all - spare_bytes_)) / (2 * each);
    const MemoryBudget::Stats used = budget_.stats();
    if (used.work + used.other + all > budget_.largest()) since = SteadyTime::max();
  }
  pool.keep_spares(spares);
  pool.drop_unused(since);
  const sql::ReadPool::Stats readers = pool.stats();

  std::vector<Kept> closed;  // after the lock is released
  const Lock lock(mutex_);
  closed.swap(outdated_);
  auto first = kept_.begin();
  for (; first != kept_.end() && first->given_back < since; ++first) {
    if (spares.includes(static_cast<std::size_t>(kept_.end() - first), first->given_back)) break;
    closed.push_back(std::move(*first));
  }
  if (first != kept_.begin()) {
    kept_.erase(kept_.begin(), first);
    places_ = std::min(places_, taken_places_ + kept_.size());
  }
  const std::size_t bytes = (kept_.size() + readers.connections - readers.busy) * each;
  spare_bytes_of_process += bytes - std::exchange(spare_bytes_, bytes);  // modulo 2^64
}

}  // namespace rq::transaction
