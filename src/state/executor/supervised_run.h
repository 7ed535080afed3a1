// SupervisedRun: the executor's side of raft/supervisor.h, for one attempt at an entry or one dry run.
//
// Threads: the apply thread, except for the functions of raft::Run.
#pragma once

#include <atomic>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "command/command.pb.h"
#include "raft/supervisor.h"
#include "sql/connection.h"
#include "sql/heap_meter.h"

namespace rq::executor {

// The error of a statement that was stopped. It is stored with idempotency keys, so the wording must not change.
std::string_view stopped_text(raft::Stop::Reason reason);
int stopped_code(raft::Stop::Reason reason);  // of SQLite

class SupervisedRun final : public raft::Run, public sql::Cancellation, public sql::HeapMeter::Arbiter {
 public:
  // `supervisor` may be null. The proposals stay unchanged while this lives. `shutdown` also cancels the run.
  SupervisedRun(raft::Supervisor* supervisor, std::span<const pb::Proposal* const> proposals,
                const sql::Cancellation& shutdown)
      : supervisor_(supervisor), proposals_(proposals), shutdown_(shutdown) {}
  SupervisedRun(raft::Supervisor* supervisor, const pb::Request& dry_run, const sql::Cancellation& shutdown)
      : supervisor_(supervisor), dry_run_(&dry_run), shutdown_(shutdown) {}
  SupervisedRun(const SupervisedRun&) = delete;
  SupervisedRun& operator=(const SupervisedRun&) = delete;
  ~SupervisedRun() override;

  bool begin(Kind kind, Index index, Term term);  // false: not yet
  const raft::Stops& stops() const { return stops_; }
  bool skipped() const { return !stops_.empty() && stops_.front().reason == raft::Stop::Reason::Skip; }
  raft::Supervisor::Verdict finish();
  void wait() { supervisor_->wait(); }

  // Publishes the statement as the running one. Returns the stop that lists it, or null.
  const raft::Stop* enter(raft::StatementId statement);
  const raft::Stop* stop_in(std::uint32_t proposal) const;

  // While this lives, interrupt() reaches the connection and its memory is metered. At other times that could hit a
  // ROLLBACK or a PRAGMA, which must not fail.
  class Interruptible {
   public:
    Interruptible(SupervisedRun* run, sql::Connection& connection);  // `run` may be null
    Interruptible(const Interruptible&) = delete;
    Interruptible& operator=(const Interruptible&) = delete;
    ~Interruptible();

   private:
    SupervisedRun* const run_;
    sql::Connection* const connection_;
    std::optional<sql::HeapMeter> meter_;
  };

  bool may_exceed_memory() override;
  bool may_exceed_disk();  // false: the current request is being stopped, and the run must end
  // A batch of queued writes that was stopped for lack of space. It leaves no record, so that its queue can resend it.
  bool is_postponed(std::uint32_t proposal) const;
  bool out_of_memory() const { return memory_ == Memory::Refused; }
  bool canceled() const override {
    return out_of_memory() || shutdown_.canceled() || (begun_ && supervisor_->abandoned());
  }
  Progress progress() const override;
  std::string describe(raft::StatementId statement) const override;
  void interrupt() override;

 private:
  const pb::Request& request(std::uint32_t proposal) const {
    return dry_run_ != nullptr ? *dry_run_ : proposals_[proposal]->request();
  }

  raft::Supervisor* const supervisor_;
  const std::span<const pb::Proposal* const> proposals_;
  const pb::Request* const dry_run_ = nullptr;
  const sql::Cancellation& shutdown_;
  bool begun_ = false, stoppable_ = false;
  enum class Memory : std::uint8_t { Enough, Exceeded, Refused } memory_ = Memory::Enough;
  raft::Stops stops_;
  std::atomic<std::uint64_t> statement_{0};               // proposal << 32 | statement
  std::atomic<sql::Connection*> interruptible_{nullptr};  // interrupt() borrows it by taking it out
};

}  // namespace rq::executor
