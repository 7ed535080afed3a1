#include "database/parts.h"

#include "replica/holds.h"

#include "transaction/transactions.h"

namespace rq::database {
namespace {

constexpr auto kTidyEvery = std::chrono::seconds(5);

std::vector<std::string> other_leader(const cluster::View& view) {
  const std::optional<cluster::View::Leader> leader = view.leader();
  if (!leader || leader->self) return {};
  return {leader->member.raft_addr};
}

}  // namespace

Node::Parts::Parts(const PartsContext& c, const NodeOptions& options)
    : store(c.store), clock(c.clock), images(std::make_shared<ImageExchange>(c.membership, c.store, c.transport, c.door,
                                                                             c.clock, c.metrics, options.images)),
      transfers(c.store, c.door, c.clock, c.metrics),
      leader_transfers(c.membership, c.store, transfers, *images, c.transport, c.door, c.clock, c.metrics),
      operations(c.membership, c.store.replica(), c.store.transactions(), c.transport, c.door, c.clock, c.metrics,
                 c.try_later, options.before_removal, options.backlog,
                 [&store = c.store] { return store.extensions(); }),
      probe(c.membership, c.version, c.store.replica(), c.transport, c.door, c.clock, c.metrics),
      foreign_keys(options.foreign_keys, c.membership, c.store, c.transport, c.door, c.clock),
      extension_change(c.membership, c.store, c.transport, c.door, c.clock),
      readiness(c.membership, c.store, foreign_keys, extension_change, c.transport, c.clock),
      proof(c.membership, c.store, c.transport, c.door, c.clock, c.metrics, options.proof),
      announcer(c.membership, c.store.replica(), c.transport, c.clock, options.credentials),
      departure(c.membership, c.store.replica(), c.transport, c.clock, options.shut_down_when_removed),
      reaper(c.membership, c.store.replica(), c.clock, c.metrics, options.reap, options.contact),
      recovery_numbers(c.membership, c.store, c.transport, c.clock),
      secret_rollout(c.membership, c.store.replica(), c.transport, c.clock),
      entry_skip(c.membership, c.store, c.transport, c.door, c.clock),
      capture_switch(options.wants_changes, c.membership, c.store, c.transport, c.door, c.clock),
      journal(c.membership, c.store.journal(), c.transport, c.door, c.clock,
              [&replica = c.store.replica()] { return replica.holds().stopped_entries(); }),
      draining(c.membership, c.transport, c.door, c.clock, transport::CallType::Drain,
               std::bind_front(&transaction::Transactions::count_via, &c.store.transactions()),
               std::bind_front(other_leader, std::cref(c.membership))),
      dispatcher({c.membership, c.store, c.transport, c.door, c.relay, c.clock, c.metrics, c.try_later, c.on_net_thread,
                  c.cluster}),
      contact(options.contact), tidy_at(c.clock.now() + kTidyEvery) {}

void Node::Parts::look() {
  announcer.look();
  extension_change.look();
  departure.look();
  recovery_numbers.look();
  secret_rollout.look();
  transfers.tidy();
  reaper.look();
  capture_switch.look();
  journal.look();
  entry_skip.look();
  release_stranded_lock();
  if (clock.now() < tidy_at) return;
  images->tidy();
  tidy_at = clock.now() + kTidyEvery;
}

// A driver may be cut off together with its node, and cannot end its transaction then.
void Node::Parts::release_stranded_lock() {
  const transaction::Gate::Stats lock = store.transactions().stats().gate;
  if (lock.waiting_turns + lock.held_back == 0) return;
  store.fresh_raft_view([this](const replica::View& view) {
    for (const auto& [member, heard] : view.contacts)
      if (clock.now() - std::max(heard, view.led_since) > 2 * contact) store.transactions().release_lock_via(member);
  });
}

void Node::Parts::stop() {
  journal.stop();
  transfers.stop();
  images->stop();
}

}  // namespace rq::database
