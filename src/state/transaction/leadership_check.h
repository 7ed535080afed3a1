// LeadershipCheck: confirms that this node has been the leader at some moment since a transaction began, and has
// applied the writes that were acknowledged before (docs/design/0019-transactions.md).
//
// Threads: any. Its functions are called by one thread at a time; the response may arrive on another.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/result.h"
#include "command/options.h"
#include "replica/read_lease.h"
#include "transaction/ground.h"
#include "transaction/machine.h"

namespace rq::transaction {

replica::Confirmation confirmation_for(const command::Options& options, const ledger::Registers& settings);

class LeadershipCheck {
 public:
  LeadershipCheck(Ground& ground, SteadyTime opened, const command::Options& options)
      : ground_(ground), opened_(opened), timeout_(options.linearizable_timeout),
        confirmation_(confirmation_for(options, ground.settings())) {}

  [[nodiscard]] bool is_confirmed() const;
  // Begins a check, unless one is in progress or not needed. `owner` keeps this object alive.
  void begin(std::shared_ptr<void> owner, Mode mode);
  // The same, and calls `done` once. Errors: those of Replica::confirm_query().
  void await(std::shared_ptr<void> owner, Mode mode, std::function<void(const Result<>&)> done);

 private:
  enum class Stage : std::uint8_t { Unknown, Asked, Confirmed };
  void ask(std::shared_ptr<void> owner, Mode mode);

  Ground& ground_;
  const SteadyTime opened_;
  const std::chrono::nanoseconds timeout_;
  const replica::Confirmation confirmation_;
  mutable Mutex mutex_;
  Stage stage_ RQ_GUARDED_BY(mutex_) = Stage::Unknown;
  std::function<void(const Result<>&)> done_ RQ_GUARDED_BY(mutex_);
};

}  // namespace rq::transaction
