// Invariants
//   1. While a commit waits, a round is in progress: turn_ waits for the write lock or has it.
//   2. The units of a batch are proposed before its turn ends, and its pass is kept until the last has its response.
#include "transaction/committer.h"

#include <algorithm>
#include <utility>

#include "transaction/conflict.h"

namespace rq::transaction {
namespace {

using Validation = executor::PrivateView::Validation;

// The pass of all units of a batch.
class SharedPass {
 public:
  SharedPass(Gate::Pass pass, std::size_t units) : pass_(std::move(pass)), unanswered_(units) {}

  // `error`: of a unit that was not applied.
  void answered(const Error* error) {
    {
      const std::lock_guard lock(mutex_);
      if (error != nullptr && error->effect != WriteEffect::None) in_doubt_ = *error;
      if (--unanswered_ > 0) return;
    }
    in_doubt_ ? pass_.failed(*in_doubt_) : pass_.leave();
  }

 private:
  Gate::Pass pass_;
  std::mutex mutex_;  // guards the rest
  std::size_t unanswered_;
  std::optional<Error> in_doubt_;  // a unit may still take effect
};

class UnitWaiter final : public executor::SqlWaiter {
 public:
  UnitWaiter(std::shared_ptr<SharedPass> pass, std::shared_ptr<executor::SqlWaiter> commit)
      : pass_(std::move(pass)), commit_(std::move(commit)) {}
  void applied(command::Outcome&& outcome) override {
    pass_->answered(nullptr);
    commit_->applied(std::move(outcome));
  }
  void failed(const Error& error) override {
    pass_->answered(&error);
    commit_->failed(error);
  }
  [[nodiscard]] bool abandoned() const override { return commit_->abandoned(); }

 private:
  const std::shared_ptr<SharedPass> pass_;
  const std::shared_ptr<executor::SqlWaiter> commit_;
};

}  // namespace

struct Committer::Batch {
  std::vector<std::pair<std::shared_ptr<Commit>, pb::Request>> accepted;
  std::vector<std::pair<std::shared_ptr<Commit>, Error>> rejected;
};

void Committer::submit(std::shared_ptr<Commit> commit) {
  {
    std::unique_lock lock(mutex_);
    if (const std::optional<Error> why = stopped_) {
      lock.unlock();
      return commit->rejected(*why);
    }
    waiting_.push_back(std::move(commit));
  }
  begin_round();
}

bool Committer::withdraw(const std::shared_ptr<Commit>& commit, const Error& why) {
  Turn turn;
  {
    const std::lock_guard lock(mutex_);
    if (std::erase(waiting_, commit) == 0) return false;
    turn = turn_;
  }
  if (turn) turn->end_if_waiting_for_tables();  // the next round may need fewer
  commit->rejected(why);
  return true;
}

void Committer::stop(const Error& why) {
  std::deque<std::shared_ptr<Commit>> waiting;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = why;
    waiting.swap(waiting_);
  }
  stopping_ = true;
  for (const auto& commit : waiting) commit->rejected(why);
}

Committer::Stats Committer::stats() const {
  const std::lock_guard lock(mutex_);
  Stats stats = stats_;
  stats.waiting = waiting_.size();
  return stats;
}

// The gate's callbacks own neither the committer nor its turn. A round that loses the write lock is simply begun again.
void Committer::begin_round() {
  Turn turn;
  {
    const std::lock_guard lock(mutex_);
    if (turn_ || waiting_.empty()) return;
    turn = turn_ = gate_.turn(nullptr);
  }
  turn->take_next([weak = weak_from_this(), weak_turn = std::weak_ptr(turn)](const Result<>& taken) {
    const auto self = weak.lock();
    const Turn own = weak_turn.lock();
    if (self && own) taken ? self->lock_tables(own) : self->end_round(*own);
  });
}

void Committer::lock_tables(const Turn& turn) {
  sql::TableUse tables;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& commit : waiting_) tables.add(commit->uses);
  }
  turn->hold(tables, std::nullopt,
             [weak = weak_from_this(), weak_turn = std::weak_ptr(turn), tables](const Result<Gate::View>& held) {
               const auto self = weak.lock();
               const Turn own = weak_turn.lock();
               if (!self || !own) return;
               if (!held || self->canceled()) return self->end_round(*own);
               self->host_.post([self, own, tables] { self->run_batch(*own, tables); });
             });
}

void Committer::run_batch(Gate::Turn& turn, const sql::TableUse& locked) {
  // From here on the write lock cannot be revoked, so a slow transaction fails alone, by its own limit.
  Result<Gate::Pass> pass = turn.commit();
  if (!pass) return end_round(turn);
  Batch batch;
  fill(batch, locked);
  // Asked afterwards: the view may have read pages that were lost meanwhile.
  if (const std::optional<Error> refusal = host_.refusal()) {
    for (auto& [commit, why] : batch.rejected) why = *refusal;
    for (auto& [commit, unit] : std::exchange(batch.accepted, {})) batch.rejected.emplace_back(commit, *refusal);
  }
  if (batch.accepted.empty()) {
    pass->leave();
  } else {
    const auto shared = std::make_shared<SharedPass>(*std::move(pass), batch.accepted.size());
    std::vector<Unit> units;
    units.reserve(batch.accepted.size());
    for (auto& [commit, unit] : batch.accepted)
      units.push_back({std::move(unit), std::make_shared<UnitWaiter>(shared, std::move(commit))});
    host_.propose(std::move(units));
  }
  end_round(turn);
  for (const auto& [commit, why] : batch.rejected) commit->rejected(why);
}

void Committer::fill(Batch& batch, const sql::TableUse& locked) {
  std::shared_ptr<Commit> commit = take_next(locked);
  if (!commit) return;
  const Result<Snapshot> snapshot = host_.open_snapshot();
  if (!snapshot) return batch.rejected.push_back({std::move(commit), snapshot.error()});
  const SteadyTime closes = clock_.now() + limits_.batch;
  while (commit && validate(*snapshot, std::move(commit), batch)) {
    const bool full = clock_.now() >= closes || (!snapshot->chains_units && !batch.accepted.empty());
    commit = full ? nullptr : take_next(locked);
  }
  const std::lock_guard lock(mutex_);
  ++stats_.batches;
  stats_.validated += batch.accepted.size() + batch.rejected.size();
}

// False: the view cannot be used any more.
bool Committer::validate(const Snapshot& snapshot, std::shared_ptr<Commit> commit, Batch& batch) {
  executor::PrivateView& view = *snapshot.view;
  const SteadyTime deadline = clock_.now() + limits_.validation;
  const Result<Validation> result = view.validate(std::move(commit->transcript), {deadline, this});
  if (result && *result == Validation::Same) {
    pb::Request unit = view.unit(snapshot.term, commit->key);
    if (!batch.accepted.empty()) unit.mutable_unit()->set_previous(batch.accepted.back().first->key);
    commit->counters = view.counters();
    batch.accepted.emplace_back(std::move(commit), std::move(unit));
    return true;
  }
  const auto why = [&]() -> Error {
    if (canceled()) return {Errc::NotOpen, {}};
    if (clock_.now() >= deadline) return validation_timeout(limits_.validation);
    if (!result) return result.error();
    return *result == Validation::SchemaChanged ? schema_conflict() : conflict_at(view.last_sql());
  };
  batch.rejected.emplace_back(std::move(commit), why());
  return result && *result != Validation::ViewLost;
}

// Those that arrived after the tables were locked may join, as long as the order of arrival is kept.
std::shared_ptr<Committer::Commit> Committer::take_next(const sql::TableUse& locked) {
  const std::lock_guard lock(mutex_);
  if (waiting_.empty() || !locked.covers(waiting_.front()->uses)) return nullptr;
  std::shared_ptr<Commit> commit = std::move(waiting_.front());
  waiting_.pop_front();
  return commit;
}

void Committer::end_round(Gate::Turn& turn) {
  turn.end();
  Turn ended;  // destroyed without the lock
  {
    const std::lock_guard lock(mutex_);
    ended.swap(turn_);
  }
  begin_round();
}

}  // namespace rq::transaction
