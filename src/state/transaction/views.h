// Views: the private views (executor/private_view.h) of one database that no transaction is using.
//
// A view and its read connection each parse the whole schema, so with hundreds of tables a new pair costs as much as
// fifty transactions, and megabytes. For such a large schema:
//   - Unused pairs are kept for minutes, in up to 1/16 of the memory limit for all databases together.
//   - A transaction with row locks needs a place to keep its pair while it waits. Otherwise it gives the pair back, and
//     later applies its changes to another. A place is added whenever that has cost as much as a new pair.
//
// Threads: all functions from any; whoever has a view is alone on it. Crash behavior: it stores nothing.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/memory_budget.h"
#include "base/mutex.h"
#include "executor/private_view.h"
#include "sql/read_pool.h"

namespace rq::transaction {

class Views {
 public:
  static constexpr std::size_t kLargeSchemaBytes = 256U << 10;  // about a millisecond

  // Null: there is none. It may be under way when it is given back: it is ended then.
  using View = std::unique_ptr<executor::PrivateView>;

  explicit Views(executor::PrivateView::Options options, const MemoryBudget& budget = process_budget())
      : options_(std::move(options)), budget_(budget) {}
  ~Views();
  View take();
  void give_back(View view);
  std::size_t spares() const;

  // `bytes`: the memory of one connection with that schema. Views of earlier versions are no spares.
  void set_schema(std::int64_t version, std::size_t bytes);
  std::size_t schema_bytes() const { return schema_bytes_; }
  bool has_large_schema() const { return schema_bytes() >= kLargeSchemaBytes; }

  bool take_place(std::size_t row_log_bytes);  // a refusal counts as the cost of applying that log again
  void leave_place();
  bool has_memory_for_places() const;  // if not, a transaction should leave its place

  // Closes what has not been used for a while, or at once if the memory is needed. Call it often, from one thread.
  void drop_unused(sql::ReadPool& pool);

 private:
  struct Kept {
    View view;
    SteadyTime given_back;
  };
  const executor::PrivateView::Options options_;
  const MemoryBudget& budget_;
  std::atomic<std::size_t> schema_bytes_{0};
  std::size_t spare_bytes_ = 0;  // of the unused views and read connections, at the last drop_unused()

  mutable Mutex mutex_;
  std::vector<Kept> kept_ RQ_GUARDED_BY(mutex_);    // the oldest first
  std::vector<Kept> outdated_ RQ_GUARDED_BY(mutex_);  // closing takes too long for a network thread
  std::int64_t schema_version_ RQ_GUARDED_BY(mutex_) = 0;
  std::size_t places_ RQ_GUARDED_BY(mutex_) = 0, taken_places_ RQ_GUARDED_BY(mutex_) = 0;
  std::size_t restored_ RQ_GUARDED_BY(mutex_) = 0;  // since the last new place, in bytes of schema as costly to parse
};

}  // namespace rq::transaction
