// LoadTrial: a text of /db/load that edits the schema table by itself is tried before it enters the log.
//
// Dumps of virtual tables do that, rightly; people do it, too, and SQLite takes whatever they write: a schema that it
// can't read, tables that begin in the midst of others. The log would carry it to all members, and all would stop at
// the next statement that meets it. So the leader runs such a text on a private copy of its present state, looks at
// what it left (sql/soundness.h), and throws it away. The copy costs nothing: it shows pages of a state that is held
// fast, and keeps what the text writes in a WAL of its own, in a folder of its own.
//
// Nobody waits for it but who sent the text, which takes twice as long, and the time of a quick_check. The state that
// it will meet in the log may be a later one: the executor judges again what can be judged in no time
// (executor/schema_check.h). Threads: begin() from any; the work on the worker `load-trial`, one text at a time, in
// order. stop() may be called twice.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "base/workers.h"
#include "command/command.pb.h"
#include "executor/executor.h"
#include "io/disk.h"
#include "raft/state_machine.h"
#include "sql/connection.h"

namespace rq::store {

class LoadTrial final : private sql::Cancellation {
 public:
  static constexpr std::size_t kWaitingMax = 16;
  // Calls back with the present state, held fast; from whichever thread.
  using Hold = std::function<void(std::function<void(Result<raft::MachineSnapshot>)>)>;

  // `dir` is the trial's own; what a crash left there is removed.
  LoadTrial(raft::StateMachine& machine, io::Disk& disk, const Clock& clock, std::string dir, Hold hold)
      : machine_(machine), disk_(disk), clock_(clock), dir_(std::move(dir)), hold_(std::move(hold)) {}
  ~LoadTrial() override { stop(); }

  static bool needed(const pb::Request& request);
  // `proposal`: as it would enter the log. `done` gets Errc::Sql: it leaves a damaged database, or is refused as a
  // whole, the detail says why; Busy: too many wait; NotOpen, Canceled, NoSpace, Io: it couldn't be tried.
  void begin(std::string proposal, std::function<void(Result<>)> done);
  void stop();

 private:
  bool canceled() const override { return stop_.load(std::memory_order_relaxed); }
  Result<> judge(const std::string& proposal);
  Result<std::string> damage(const raft::MachineSnapshot& held, const std::string* proposal);
  Result<> put_in_place(const raft::MachineSnapshot& held);
  Result<> clear();

  raft::StateMachine& machine_;
  io::Disk& disk_;
  const Clock& clock_;
  const std::string dir_;
  const Hold hold_;

  std::atomic<bool> stop_{false};
  std::mutex mutex_;  // guards running_
  executor::Executor* running_ = nullptr;
  Workers worker_{"load-trial", 1, kWaitingMax, low_priority_threads()};
};

}  // namespace rq::store
