// A full PRAGMA integrity_check of this node's database, before other members copy it.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "base/result.h"
#include "base/workers.h"
#include "sql/connection.h"
#include "store/gap.h"

namespace rq::store {

using OpenDatabase = std::function<Result<std::unique_ptr<sql::Connection>>(sql::Purpose)>;

// The first corruption of a page or an index; empty: there is none. Rows that violate a constraint do not count: SQLite
// lets users store them. A database whose schema needs a function or collation that this node lacks gets the check of
// sql/soundness.h instead, which does not compare indexes with tables. Errors: Errc::Io, Canceled, Internal.
Result<std::string> find_corruption(const OpenDatabase& open, const sql::Budget& budget);

// Runs find_corruption() in the background, one check at a time. SQLite's WAL cannot restart while it runs.
// Threads: functions from any; each run on the worker `check`. stop() may be called twice. Crash: nothing is stored.
class IntegrityCheck final : private sql::Cancellation {
 public:
  explicit IntegrityCheck(OpenDatabase open) : open_(std::move(open)) {}
  ~IntegrityCheck() override { stop(); }
  void stop();

  // Does nothing while a check runs, or when the newest one has this number or a higher one.
  void begin(Index number);
  void forget();  // the database was replaced: cancels a running check and discards the result
  CheckReport report() const;

 private:
  bool canceled() const override { return canceled_.load(std::memory_order_relaxed); }
  void run();

  const OpenDatabase open_;
  std::atomic<bool> canceled_{false};
  mutable std::mutex mutex_;  // guards all below, and changes of canceled_
  CheckReport report_;
  bool running_ = false, stopped_ = false;
  Workers worker_{"check", 1, 1, low_priority_threads()};
};

}  // namespace rq::store
