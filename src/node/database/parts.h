// The parts of a node that work on its store, in the order in which they need each other. Private to Node.
#pragma once

#include <memory>
#include <string>

#include "cluster/announcer.h"
#include "cluster/departure.h"
#include "cluster/member_operations.h"
#include "cluster/member_probe.h"
#include "cluster/reaper.h"
#include "cluster/recovery_numbers.h"
#include "cluster/secret_rollout.h"
#include "database/capture_switch.h"
#include "database/client_transfers.h"
#include "database/dispatcher.h"
#include "database/draining.h"
#include "database/entry_skip.h"
#include "database/extension_change.h"
#include "database/foreign_keys.h"
#include "database/image_exchange.h"
#include "database/journal_exchange.h"
#include "database/leader_transfers.h"
#include "database/node.h"
#include "database/proof.h"
#include "database/readiness.h"

namespace rq::database {

struct PartsContext {
  cluster::Membership& membership;
  store::Store& store;
  transport::Transport& transport;
  cluster::PeerDoor& door;
  ResultRelay& relay;
  Clock& clock;
  Metrics& metrics;
  std::string version;
  cluster::LeaderCall::TryLater try_later;
  FollowerReads::OnNetThread on_net_thread;
  std::function<routing::Cluster()> cluster;
};

struct Node::Parts {
  Parts(const PartsContext& c, const NodeOptions& options);
  void look();  // on the cluster thread, twice a second and at each change: what is due now and then
  void release_stranded_lock();
  void stop();

  store::Store& store;
  const Clock& clock;
  const std::shared_ptr<ImageExchange> images;
  ClientTransfers transfers;
  LeaderTransfers leader_transfers;
  cluster::MemberOperations operations;
  cluster::MemberProbe probe;
  ForeignKeys foreign_keys;
  ExtensionChange extension_change;
  Readiness readiness;
  Proof proof;
  cluster::Announcer announcer;
  cluster::Departure departure;
  cluster::Reaper reaper;
  cluster::RecoveryNumbers recovery_numbers;
  cluster::SecretRollout secret_rollout;
  EntrySkip entry_skip;
  CaptureSwitch capture_switch;
  JournalExchange journal;
  Draining draining;
  Dispatcher dispatcher;
  const std::chrono::nanoseconds contact;  // NodeOptions
  SteadyTime tidy_at;  // cluster thread
};

}  // namespace rq::database
