// The read leases of a simulated node, and the bugs that are planted in them.
#include "executor/settings.h"
#include "sim/node.h"

namespace rq::sim {

replica::Timing Node::timing() const {
  replica::Timing timing = shared_.settings.timing;
  const bool is_old = shared_.settings.old_release && slot_ % 2 == 0;
  if (is_old || shared_.is(Mutant::NoLeaseWait) || shared_.is(Mutant::OnlyAcknowledgementsWait)) timing.lease_wait = {};
  if (shared_.is(Mutant::ShortLeaseWait)) timing.lease_wait = milliseconds(55);
  return timing;
}

// As the store does.
void Node::confirm_query(replica::ReadDone done) {
  using replica::Confirmation;
  const bool wanted = !world_.one_in(shared_.settings.stresses_leases ? 8 : 2);
  const bool permitted = executor::permits_lease(settings(), command::Lease::Yes) ||
                         shared_.is(Mutant::LeaseBesideOldRelease);
  const Confirmation confirmation = wanted && permitted ? Confirmation::LeaseOrQuorum : Confirmation::Quorum;
  const SteadyTime asked = clock_.now();
  if (shared_.is(Mutant::LeaseFromResponse) && confirmation == Confirmation::LeaseOrQuorum) {
    if (asked < own_lease_until_) return done(applied());
    done = [this, asked, done](const Result<Index>& index) {
      if (index && clock_.now() > asked) own_lease_until_ = clock_.now() + replica::kReadLease;
      done(index);
    };
  }
  if (shared_.is(Mutant::LeaseByOldTime)) clock_.stands_at = raft_ran_;
  driver_->confirm_query(std::move(done), asked + milliseconds(2000), {}, confirmation);
  clock_.stands_at.reset();
}

void Node::leader_refused(RaftId leader) {
  skips_lease_wait_ = shared_.is(Mutant::NoWaitAfterRefusal);
  input([this, leader] { driver_->peer_dead(leader); });
}

void Node::step(std::vector<raft::Message>&& messages) {
  for (const raft::Message& message : messages)
    if (message.type == raft::MessageType::TimeoutNow) skips_lease_wait_ = shared_.is(Mutant::NoWaitAfterTransfer);
  driver_->step(std::move(messages));
}

void Node::elected() {
  own_lease_until_ = {};
  if (std::exchange(skips_lease_wait_, false)) input([this] { driver_->run(clock_.now() + replica::kLeaseWait); });
  if (shared_.elected) guard(Instant{1}, [this] { shared_.elected(*this); });
}

void Node::delay_acknowledgement(Call& call) {
  if (clock_.now() >= driver_->led_since() + replica::kLeaseWait) return;
  call.done = [this, done = std::move(call.done)](const Result<command::Outcome>& result) {
    world_.after(2 * replica::kLeaseWait, [done, result] { done(result); });
  };
}

}  // namespace rq::sim
