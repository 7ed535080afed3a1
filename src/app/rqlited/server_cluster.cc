// How a Server comes to be a member: it bootstraps a cluster, joins one, or resumes its membership.
#include <algorithm>
#include <limits>

#include "app/rqlited/server.h"
#include "base/log.h"
#include "base/log_event.h"
#include "cluster/joiner.h"
#include "cluster/key_formation.h"
#include "discovery/fixed_names.h"
#include "upgrade/member_answers.h"

namespace rq::app {
namespace {

constexpr auto kTellAgain = std::chrono::seconds(10);
constexpr config::Duration kAlmostForever = std::chrono::hours(24 * 365 * 10);
constexpr auto kJoinByKey = std::chrono::seconds(5);  // until the node that the key names answers

// A node with data stays in its cluster, whatever -bootstrap-expect says. A cluster with several voters is not checked:
// -join often names its members by other addresses than they advertise, such as that of a Kubernetes service.
void warn_if_separate(const cluster::View& view, const config::Options& options) {
  if (options.bootstrap_expect < 2 || view.history() != 0 || !view.leads() || view.conf().voters.size() != 1) return;
  const std::vector<replica::Member> members = view.members();
  std::string others;
  for (const std::string& addr : options.join) {
    if (addr == options.raft_addr || addr == options.raft_adv_addr) continue;
    if (std::ranges::count(members, addr, &replica::Member::raft_addr) != 0) return;
    others += (others.empty() ? "" : ", ") + addr;
  }
  if (others.empty()) return;
  log::warn("rqlited",
            "-bootstrap-expect and -join have no effect on a node that has data: this node remains the "
            "only voter of its own cluster, without " +
                others +
                ". Nodes that start empty will join it. If those nodes already have a cluster that this "
                "node should join, back it up, stop it, move its data directory aside and restart it");
}

}  // namespace

// Where a node looks for others; null: nowhere.
std::shared_ptr<discovery::Names> Server::other_nodes() const {
  if (discovery_) return discovery_->names();
  return options_.join.empty() ? nullptr : std::make_shared<discovery::FixedNames>(options_.join);
}

// Before the store is opened. The grace period is as long as a joining node would keep trying.
Result<> Server::await_recovery() {
  RQ_TRY(recovery_, database::Recovery::open(main_.node(), disk_, options_.data_dir));
  // An empty node applies the file in the process that this one replaced.
  if (legacy_ && recovery_->started_empty()) main_.metrics().counter("store", "num_recoveries").add();
  RQ_TRY(recovery_end_, recovery_->run(options_.join_interval * options_.join_attempts));
  upgraded_ = recovery_end_ == database::Recovery::End::Restart;
  return {};
}

// The file stays until the data is durable here. Without it, and without -join, a restart would bootstrap a cluster.
Result<> Server::join_recovered_cluster() {
  main_.node().founding_calls().only_joins();
  RQ_CHECK(cluster::Joiner(main_.node().view(), main_.transport(), clock_, join_credentials())
               .join({.addresses = recovery_->addresses(),
                      .attempts = std::numeric_limits<int>::max(),
                      .interval = options_.join_interval}));
  if (!main_.node().view().wait_until(SteadyTime::max(), [this] { return main_.store()->applied() > Index{1}; }))
    return fail(Errc::Canceled, "stopped while waiting for the cluster's data");
  return store::retire_peers_file(disk_, options_.data_dir);
}

Result<> Server::form_cluster() {
  const bool has_data = main_.has_state();
  const std::shared_ptr<discovery::Names> names = other_nodes();
  const bool by_key = discovery_ && discovery_->key() != nullptr;
  RQ_TRY(const std::optional<cluster::Founding>& promise, cluster::read_founding(disk_, options_.data_dir));
  if (promise && has_data) RQ_CHECK(cluster::remove_founding(disk_, options_.data_dir));  // it was fulfilled
  const bool promised = promise && promise->founder != identity_.raft_id;
  // Without data, and yet not free to found a cluster: the one that it belongs to feeds it.
  const bool bound = !has_data && (promised || identity_.cluster_id != 0);
  const bool joins_recovered = recovery_end_ == database::Recovery::End::Join;
  const bool alone = !has_data && !bound && !names && !by_key && !joins_recovered;
  if (alone && options_.raft_non_voter)
    return fail(Errc::BadRequest, "cannot create a new non-voting node without joining it to an existing cluster");
  if (alone && options_.bootstrap_expect > 1)
    log::warn("rqlited", "-bootstrap-expect " + std::to_string(options_.bootstrap_expect) +
                             " has no effect without -join or -disco-mode: this node bootstraps a separate " +
                             "single-node cluster. To form one cluster, stop it, empty its data directory and " +
                             "restart it with -join listing the Raft addresses of all nodes");
  if (alone) RQ_CHECK(found_alone(rng_.next() | 1));
  const raft::ConfState stored = main_.stored_conf();
  const bool recovered = main_.store()->stored_record().recoveries != 0 && stored.is_voter(identity_.raft_id);
  open_node();
  phase_ = Phase::Cluster;
  if (joins_recovered) return join_recovered_cluster();
  if (bound && !identity_.members.empty()) return wait_for_data();
  if (by_key) return follow_key(has_data, bound);
  if (alone || (has_data && (!names || legacy_))) return {};  // legacy: this process took the place of a member's
  if (!options_.join.empty()) RQ_CHECK(cluster::probe_addresses(options_.join, main_.node().view()));
  if (bound || options_.bootstrap_expect > 0 || discovery_) {
    RQ_TRY(const cluster::Formation::End end, find_cluster(names.get()));
    if (has_data) warn_if_separate(main_.node().view(), options_);
    return end == cluster::Formation::End::Free ? found_alone(rng_.next() | 1) : Result<>();
  }
  const bool single = has_data && stored.voters.size() == 1 && stored.is_voter(identity_.raft_id) &&
                      stored.learners.empty();
  if (single && !recovered)
    return fail(Errc::BadRequest,
                "node is the only node in a single-node cluster, joining other clusters not supported");
  main_.node().founding_calls().only_joins();
  if (!single) {
    Result<> joined = cluster::Joiner(main_.node().view(), main_.transport(), clock_, join_credentials())
                          .join({.addresses = options_.join,
                                 .attempts = serves_without_leader() ? std::numeric_limits<int>::max()
                                                                     : static_cast<int>(options_.join_attempts),
                                 .interval = options_.join_interval});
    if (joined || !recovered || joined.error().code == Errc::Canceled) return joined;
  }
  // The flag dates from before the recovery, and usually names nodes that are lost.
  log::info("rqlited", "ignoring -join: this node is a voter of a recovered cluster");
  return {};
}

// A read replica with data. It keeps trying to join, because it may have been removed meanwhile.
bool Server::serves_without_leader() const { return options_.raft_non_voter && main_.store()->applied() > Index{1}; }

Result<> Server::found_alone(std::uint64_t cluster_id) {
  log::info("rqlited", "bootstrapping single new node");
  return main_.found(cluster_id);
}

Result<cluster::Formation::End> Server::find_cluster(discovery::Names* names) {
  const cluster::FoundingStore store{
      .found = [this](replica::MembershipRecord record,
                      raft::ConfState conf) { return main_.bootstrap(std::move(record), std::move(conf)); },
      .durable = [this] { return main_.store()->applied() > Index{1}; }};
  cluster::Formation formation(main_.node().view(), main_.transport(), main_.node().founding_calls(), disk_, clock_,
                               rng_,
                               {.expect = static_cast<std::size_t>(options_.bootstrap_expect),
                                .timeout = serves_without_leader() ? kAlmostForever : options_.bootstrap_expect_timeout,
                                .credentials = join_credentials(),
                                .data_dir = options_.data_dir,
                                .cluster_id = identity_.cluster_id},
                               store);
  return formation.run(names);
}

// -disco-mode consul-kv, etcd-kv.
Result<> Server::follow_key(bool has_data, bool bound) {
  if (has_data) {
    log::info("rqlited", "preexisting node configuration detected, not registering with discovery service");
    return {};
  }
  if (bound) {
    RQ_TRY(const cluster::Formation::End end, find_cluster(nullptr));
    if (end != cluster::Formation::End::Free) return {};
  }
  main_.node().founding_calls().only_joins();
  cluster::Joiner joiner(main_.node().view(), main_.transport(), clock_, join_credentials());
  return cluster::KeyFormation(main_.node().view(), *discovery_->key(), disk_, options_.data_dir, clock_, rng_,
                               {.found = [this](std::uint64_t cluster_id) { return found_alone(cluster_id); },
                                .join = [&](const std::string& addr) { return joiner.join_through(addr, kJoinByKey); }})
      .run();
}

// So that new nodes find it in the key.
void Server::report_leader() {
  if (!discovery_ || discovery_->key() == nullptr) return;
  reporter_ = std::make_unique<cluster::LeaderReporter>(main_.node().view(), *discovery_->key(), clock_);
  reporter_->start();
}

void Server::open_node() {
  Result<> started = main_.start(
      {.reap = {.voter = options_.raft_reap_node_timeout, .read_replica = options_.raft_reap_read_only_node_timeout},
       .shut_down_when_removed = options_.raft_remove_shutdown,
       .foreign_keys = options_.fk,
       .credentials = [this] { return join_credentials(); },
       .before_removal = [this](const std::string& node_id,
                                auto done) { databases_->before_removal(node_id, std::move(done)); },
       .unready = [this] { return databases_->unready(); }});
  if (started) started = databases_->start();
  if (!started) die(std::string(kStoreFailed) + started.error().text());
  upgrade::answer_as_member(main_.node(), identity_.cluster_id, rng_);
}

// The members feed this node when it has a connection to them, and need its vote before.
Result<> Server::wait_for_data() {
  std::string names;
  for (const auto& [id, addr] : identity_.members) names += (names.empty() ? "" : ", ") + addr;
  main_.transport().set_cluster_id(identity_.cluster_id);
  main_.transport().set_peers({identity_.members.begin(), identity_.members.end()});
  cluster::View& view = main_.node().view();
  const auto member = [&] { return view.has_leader() && view.conf().contains(identity_.raft_id); };
  while (!view.wait_until(clock_.now() + kTellAgain, member)) {
    if (view.stopping()) return fail(Errc::Canceled, "stopped while waiting for the cluster's data");
    log::info(log::Event::Upgrade, "upgrade", "waiting for the cluster's data: no leader among its nodes at " + names);
  }
  return {};
}

}  // namespace rq::app
