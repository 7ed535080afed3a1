#include "transaction/leadership_check.h"

#include <utility>

#include "executor/settings.h"
#include "replica/holds.h"

namespace rq::transaction {

replica::Confirmation confirmation_for(const command::Options& options, const ledger::Registers& settings) {
  return executor::permits_lease(settings, options.lease) ? replica::Confirmation::LeaseOrQuorum
                                                          : replica::Confirmation::Quorum;
}

bool LeadershipCheck::is_confirmed() const {
  if (ground_.replica.leads_alone()) return true;
  const Lock lock(mutex_);
  return (stage_ == Stage::Confirmed || ground_.current_as_of.load() > opened_) && ground_.replica.may_serve_weak();
}

void LeadershipCheck::begin(std::shared_ptr<void> owner, Mode mode) {
  if (is_confirmed()) return;
  {
    const Lock lock(mutex_);
    if (stage_ != Stage::Unknown) return;
    stage_ = Stage::Asked;
  }
  ask(std::move(owner), mode);
}

void LeadershipCheck::await(std::shared_ptr<void> owner, Mode mode, std::function<void(const Result<>&)> done) {
  {
    const Lock lock(mutex_);
    done_ = std::move(done);
    if (std::exchange(stage_, Stage::Asked) == Stage::Asked) return;
  }
  ask(std::move(owner), mode);
}

// A transaction that may write waits for a pending schema change as long as it can. If it read the old schema, its
// first write would fail.
void LeadershipCheck::ask(std::shared_ptr<void> owner, Mode mode) {
  replica::Replica& replica = ground_.replica;
  const SteadyTime asked = ground_.clock.now();
  auto confirmed = [this, owner = std::move(owner), &replica, asked, commit = replica.commit(),
                    term = replica.holds().leader_term()](Result<Index> index) {
    const bool only_lags = !index && index.error().cause == Cause::NotApplied && term &&
                           term == replica.applied_term() && term == replica.holds().leader_term();
    if (only_lags) index = replica.applied();
    // It counts for all transactions that were open by then, so it must not depend on clocks.
    if (index && *index >= commit && confirmation_ == replica::Confirmation::Quorum) ground_.current_as_of = asked;
    Lock lock(mutex_);
    stage_ = index ? Stage::Confirmed : Stage::Unknown;  // an error that nobody awaits would be outdated later
    const auto done = std::exchange(done_, nullptr);
    lock.unlock();
    if (done) done(index ? Result<>() : fail(index.error()));
  };
  if (mode == Mode::ReadOnly || !ground_.gate.may_change_schema())
    return replica.confirm_query(std::move(confirmed), asked + timeout_, {}, confirmation_);
  replica.read_index(std::move(confirmed), asked + timeout_);
}

}  // namespace rq::transaction
