// The parts of a node that work on its store, in the order in which they need each other. Private to Node.
#pragma once

#include <memory>
#include <string>

#include "cluster/announcer.h"
#include "cluster/capture_switch.h"
#include "cluster/client_transfers.h"
#include "cluster/departure.h"
#include "cluster/entry_skip.h"
#include "cluster/extension_change.h"
#include "cluster/foreign_keys.h"
#include "cluster/image_exchange.h"
#include "cluster/journal_exchange.h"
#include "cluster/leader_transfers.h"
#include "cluster/member_operations.h"
#include "cluster/member_probe.h"
#include "cluster/node.h"
#include "cluster/proof.h"
#include "cluster/readiness.h"
#include "cluster/reaper.h"
#include "cluster/recovery_numbers.h"
#include "cluster/secret_rollout.h"
#include "cluster/transaction_requests.h"

namespace rq::cluster {

struct PartsContext {
  Membership& membership;
  store::Store& store;
  transport::Transport& transport;
  PeerDoor& door;
  ResultRelay& relay;
  Clock& clock;
  Metrics& metrics;
  std::string version;
  LeaderCall::TryLater try_later;
};

struct Node::Parts {
  Parts(const PartsContext& c, const NodeOptions& options);
  void look();  // on the cluster thread, twice a second and at each change: what is due now and then
  void stop();

  store::Store& store;
  const Clock& clock;
  const std::shared_ptr<ImageExchange> images;
  ClientTransfers transfers;
  LeaderTransfers leader_transfers;
  MemberOperations operations;
  MemberProbe probe;
  ForeignKeys foreign_keys;
  ExtensionChange extension_change;
  Readiness readiness;
  Proof proof;
  Announcer announcer;
  Departure departure;
  Reaper reaper;
  RecoveryNumbers recovery_numbers;
  SecretRollout secret_rollout;
  EntrySkip entry_skip;
  CaptureSwitch capture_switch;
  JournalExchange journal;
  TransactionRequests transactions;
  SteadyTime tidy_at;  // cluster thread
};

}  // namespace rq::cluster
