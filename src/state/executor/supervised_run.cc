#include "executor/supervised_run.h"

#include <algorithm>

#include "sql/without_values.h"

namespace rq::executor {
namespace {

constexpr std::size_t kDescriptionMax = 1000;

}  // namespace

std::string_view stopped_text(raft::Stop::Reason reason) {
  switch (reason) {
    case raft::Stop::Reason::Cancel:
      return "statement canceled by an operator; it had no effect";
    case raft::Stop::Reason::Timeout:
      return "statement stopped because its request exceeded -write-timeout; it had no effect";
    case raft::Stop::Reason::Memory:
      return "statement stopped because it needs more memory than the leader has; it had no effect";
    case raft::Stop::Reason::Disk:
      return "database or disk is full: the request does not fit on the cluster's disks; it had no effect";
    case raft::Stop::Reason::Skip:
      return "request discarded by an operator with recover -skip; it had no effect";
  }
  return {};
}

int stopped_code(raft::Stop::Reason reason) {
  return reason == raft::Stop::Reason::Disk ? SQLITE_FULL : SQLITE_INTERRUPT;
}

SupervisedRun::~SupervisedRun() {
  if (begun_) supervisor_->end();
}

bool SupervisedRun::begin(Kind kind, Index index, Term term) {
  if (supervisor_ == nullptr) return true;
  std::optional<raft::Stops> stops = supervisor_->begin(*this, kind, index, term);
  if (!stops) return false;
  stops_ = *std::move(stops);
  stoppable_ = kind == Kind::Stoppable;
  begun_ = true;
  return true;
}

raft::Supervisor::Verdict SupervisedRun::finish() {
  using Verdict = raft::Supervisor::Verdict;
  if (out_of_memory()) return Verdict::Abandon;
  const Verdict verdict = stoppable_ ? supervisor_->finish() : Verdict::Commit;
  return verdict == Verdict::Wait && shutdown_.canceled() ? Verdict::Abandon : verdict;
}

bool SupervisedRun::may_exceed_memory() {
  if (memory_ == Memory::Enough) {
    const bool may = dry_run_ == nullptr && (!stoppable_ || supervisor_->may_exceed_memory());
    memory_ = may ? Memory::Exceeded : Memory::Refused;
  }
  return memory_ == Memory::Exceeded;
}

bool SupervisedRun::may_exceed_disk() {
  if (!stoppable_) return true;
  const Progress now = progress();
  const auto covers = [&now](const raft::Stop& stop) { return stop.rest && stop.covers(now.statement); };
  return std::ranges::any_of(stops_, covers) || supervisor_->may_exceed_disk();
}

bool SupervisedRun::is_postponed(std::uint32_t proposal) const {
  return std::ranges::any_of(stops_, [&](const raft::Stop& stop) {
    return stop.statement.proposal == proposal && stop.reason == raft::Stop::Reason::Disk &&
           request(proposal).once().batch() != 0;
  });
}

const raft::Stop* SupervisedRun::enter(raft::StatementId statement) {
  statement_.store(std::uint64_t{statement.proposal} << 32 | statement.statement, std::memory_order_relaxed);
  const auto found = std::ranges::find_if(stops_,
                                          [statement](const raft::Stop& stop) { return stop.covers(statement); });
  return found == stops_.end() ? nullptr : &*found;
}

const raft::Stop* SupervisedRun::stop_in(std::uint32_t proposal) const {
  const auto found = std::ranges::find(stops_, proposal,
                                       [](const raft::Stop& stop) { return stop.statement.proposal; });
  return found == stops_.end() ? nullptr : &*found;
}

raft::Run::Progress SupervisedRun::progress() const {
  const std::uint64_t packed = statement_.load(std::memory_order_relaxed);
  const raft::StatementId statement{static_cast<std::uint32_t>(packed >> 32), static_cast<std::uint32_t>(packed)};
  const pb::Request& running = request(statement.proposal);
  return {.statement = statement,
          .batch = running.once().batch() != 0,
          .timed = !running.load() && running.maintenance() == 0,
          .timeout_ms = std::max(running.session().migration_timeout_ms(), running.unit().migration_timeout_ms())};
}

std::string SupervisedRun::describe(raft::StatementId statement) const {
  if (dry_run_ == nullptr && proposals_[statement.proposal]->has_load_image()) return "(load of a database file)";
  if (!request(statement.proposal).unit().parts().empty()) return "(commit of a large transaction)";
  const auto& statements = request(statement.proposal).statements();
  const auto number = static_cast<int>(statement.statement);
  return number < statements.size() ? sql::without_values(statements[number].sql(), kDescriptionMax) : "";
}

// The progress handler runs once in hundreds of steps, which takes long if each step is costly. SQLite checks this flag
// in every loop, and clears it when the next statement begins.
void SupervisedRun::interrupt() {
  sql::Connection* const connection = interruptible_.exchange(nullptr);
  if (connection == nullptr) return;
  sqlite3_interrupt(connection->handle());
  interruptible_.store(connection);
}

SupervisedRun::Interruptible::Interruptible(SupervisedRun* run, sql::Connection& connection)
    : run_(run), connection_(&connection) {
  if (run_ == nullptr) return;
  run_->interruptible_.store(connection_, std::memory_order_release);
  meter_.emplace(*run_);
}

SupervisedRun::Interruptible::~Interruptible() {
  if (run_ == nullptr) return;
  while (run_->interruptible_.exchange(nullptr) == nullptr) {
    // interrupt() has the connection for a few instructions
  }
}

}  // namespace rq::executor
