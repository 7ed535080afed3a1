// What Replica does around replica::Holds, in virtual time. The executor cannot block here, so it is refused the entry
// until the entry's time has passed and Holds has given a verdict; it then runs the SQL and commits or rolls back.
#include <array>

#include "replica/holds.h"
#include "sim/long_writes.h"
#include "sim/node.h"

namespace rq::sim {

class Node::Supervision final : public raft::Supervisor, public raft::Run {
 public:
  explicit Supervision(Node& node) : node_(node), holds_(node.driver_->holds()) {}

  std::optional<raft::Stops> begin(raft::Run& /*run*/, Kind kind, Index index, Term term) override {
    if (!stops_) {
      if (node_.shared_.is(Mutant::HoldOlderTerm) && node_.leads()) term = holds_.leader_term();
      schedule_.clear();
      stops_ = holds_.begin(*this, kind, index, term);
      if (!stops_) return std::nullopt;
      plan(index, term);
    }
    const bool running = !schedule_.empty() && node_.world_.now() < schedule_.back().second;
    if (running && !holds_.abandoned()) return std::nullopt;
    const bool skipped = !stops_->empty() && stops_->front().reason == raft::Stop::Reason::Skip;
    verdict_ = kind == Kind::Stoppable && !skipped ? holds_.finish() : Verdict::Commit;
    return verdict_ == Verdict::Wait ? std::nullopt : stops_;
  }
  bool abandoned() override { return finished_ && verdict_ == Verdict::Abandon; }  // so that there is work to roll back
  Verdict finish() override {
    finished_ = true;
    return verdict_;
  }
  void wait() override {}
  void end() override {
    finished_ = false;
    if (std::exchange(stops_, std::nullopt)) holds_.end();
  }

  Progress progress() const override {
    for (const auto& [place, end] : schedule_)
      if (node_.world_.now() < end) return place;
    return schedule_.empty() ? Progress{} : schedule_.back().first;
  }
  std::string describe(raft::StatementId /*statement*/) const override { return {}; }
  void interrupt() override {}

 private:
  // Each run has its own speed.
  void plan(Index index, Term term) {
    constexpr std::array<int, 8> kPercent{3, 30, 60, 100, 100, 100, 150, 300};
    Instant end = node_.world_.now();
    for (const LongWrites::Statement& statement : node_.shared_.long_writes->statements_of(index)) {
      if (is_listed(*stops_, statement.place.statement)) continue;
      const bool fast = node_.shared_.long_writes->begins(node_, term);
      const int percent = kPercent[fast ? 0 : node_.world_.below(kPercent.size())];
      end += statement.duration ? *statement.duration * percent / 100 : std::chrono::hours(1);
      schedule_.emplace_back(statement.place, end);
    }
  }

  Node& node_;
  replica::Holds& holds_;
  std::optional<raft::Stops> stops_;                    // while a run is open
  std::vector<std::pair<Progress, Instant>> schedule_;  // its long statements, and when each ends
  Verdict verdict_ = Verdict::Commit;
  bool finished_ = false;
};

void Node::begin_supervision() {
  if (shared_.long_writes == nullptr) return;
  supervision_ = std::make_shared<Supervision>(*this);
  driver_->holds().applied(applied(), executor_->stopped_entries());
}

raft::Supervisor* Node::supervisor() const { return supervision_.get(); }

// Errc::Canceled: not now.
Result<> Node::admit(Index index) {
  if (!supervision_) return {};
  using Admission = replica::Holds::Admission;
  const Admission admission = driver_->holds().admit(index);
  if (admission == Admission::Apply) return {};
  if (admission == Admission::Wait) return fail(Errc::Canceled);
  supervision_->end();
  if (shared_.is(Mutant::IgnoreMissedStop)) {
    driver_->holds().applied(applied(), static_cast<std::uint16_t>(executor_->stopped_entries() + 100));
    return {};
  }
  quarantine("it applied a write that was stopped");
  return fail(Errc::Canceled);
}

void Node::fail_doubtful(replica::ApplyItem& item) {
  if (driver_->holds().may_acknowledge(item.entry.term) || shared_.is(Mutant::AnswerAfterHold)) return;
  for (const auto& waiter : std::exchange(item.waiters, {}))
    if (waiter) waiter->failed({Errc::LeadershipLost, {}});
}

replica::ReadDone Node::while_leading(replica::ReadDone done) {
  if (!supervision_ || shared_.is(Mutant::ReadAfterHold)) return done;
  return [this, term = driver_->holds().leader_term(), done = std::move(done)](const Result<Index>& index) {
    done(term && driver_->holds().leader_term() == term ? index : fail(Errc::NotLeader));
  };
}

void Node::end_supervised(Index index) {
  if (supervision_) supervision_->end();
  driver_->holds().applied(index, executor_->stopped_entries());
  if (supervision_) shared_.long_writes->applied(*this);
}

bool Node::unconfirmed() { return shared_.long_writes != nullptr && shared_.long_writes->is_unconfirmed(*this); }

// For a mutant: every member is taken to hold whatever is running.
void Node::forge_reports() {
  const std::optional<replica::RunningEntry> running = driver_->holds().running();
  if (!running) return;
  for (const replica::Member& member : driver_->record().members.all())
    driver_->holds().heard(member.raft_id, {.index = running->index});
}

}  // namespace rq::sim
