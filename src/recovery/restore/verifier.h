// Verifier: for -history-verify-int. The leader periodically restores its database from the archive alone, and compares
// the result with the hash on which the nodes have agreed. A file that prevents this makes it upload a new base.
//
// Threads: the loop `history-verify`; status() from any. `stopping` is set before join() or the destructor.
// Crash behavior: the last success is recorded in the data directory, so that restarts neither repeat nor delay it.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <semaphore>
#include <string>

#include "base/backoff.h"
#include "base/json_tree.h"
#include "base/loop.h"
#include "database/node.h"
#include "health/health.pb.h"
#include "history/archiver.h"
#include "restore/restorer.h"

namespace rq::restore {

class Verifier {
 public:
  // All of these outlive the verifier.
  struct Context {
    database::Node& node;
    store::Store& store;
    history::Archiver& archiver;
    std::binary_semaphore& turn;  // one database of a node at a time
    const std::atomic<bool>& stopping;
  };
  Verifier(const Context& context, Restorer restorer, std::chrono::nanoseconds interval);
  Verifier(const Verifier&) = delete;
  Verifier& operator=(const Verifier&) = delete;
  ~Verifier() { join(); }
  void join();

  void status(JsonTree& tree) const;  // adds "verify"
  void describe(pb::health::Copy& copy) const;

 private:
  struct Success {
    std::int64_t time_ms = 0, duration_ms = 0;  // 0: none yet
    std::uint64_t index = 0;
  };
  Pause pass();
  [[nodiscard]] bool is_due() const;
  Result<Success> verify();
  void note(const Result<Success>& outcome);
  [[nodiscard]] std::string record_path() const { return context_.store.data_dir() + "/history-verified"; }

  const Context context_;
  Restorer restorer_;
  const std::chrono::nanoseconds interval_;
  mutable std::mutex mutex_;  // guards the next two
  Success last_;
  std::string error_;  // of the last attempt as the leader
  Backoff retry_;      // of the loop
  Loop loop_{{"history-verify"}, [this] { return pass(); }};
};

}  // namespace rq::restore
