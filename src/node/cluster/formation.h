// Formation: how a node that starts empty finds others, and founds a cluster with them or joins the one that is there
// (-bootstrap-expect; docs/reference/commands.md#forming-a-cluster). The rules are founding_rules.h; this is what they
// need of the world: addresses, calls between nodes, the promise on disk, the log.
//
// Where the other nodes are says a discovery::Names: -join, or names in DNS. It is asked once a second.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "cluster/founding_calls.h"
#include "cluster/founding_file.h"
#include "cluster/founding_rules.h"
#include "cluster/joiner.h"
#include "cluster/view.h"
#include "discovery/names.h"
#include "session/backend.h"
#include "io/disk.h"
#include "transport/transport.h"

namespace rq::cluster {

struct FormationOptions {
  std::size_t expect = 0;  // -bootstrap-expect. 0: founds none, and waits for a cluster to join
  std::chrono::nanoseconds timeout = std::chrono::minutes(2);
  session::Credentials credentials;  // of -join-as
  std::string data_dir;
  std::uint64_t cluster_id = 0;  // of node.json: the node belongs to it even without data. 0: to none
};

// The database and log of this node.
struct FoundingStore {
  // Writes the first snapshot and starts the replica as a founder; called at most once.
  std::function<Result<>(replica::MembershipRecord record, raft::ConfState conf)> found;
  // What this node got from its cluster is on its disk: it will be a member after a crash.
  std::function<bool()> durable;
};

class Formation {
 public:
  Formation(View& view, transport::Transport& transport, FoundingCalls& calls, io::Disk& disk, Clock& clock, Rng& rng,
            FormationOptions options, FoundingStore store);
  ~Formation();

  enum class End : std::uint8_t {
    Member,   // in a cluster, and knows its leader
    Waiting,  // it belongs to a cluster, of which nobody leads within the time: it goes on without
    Free,     // only without `names`: the promise that the node had given is over, it may found a cluster alone
  };
  // Blocks until one of these. `names`: where other nodes are; null: nobody named any.
  // Errors are the text that follows "clustering failure: ": "boot timeout"; Errc::Canceled: the node is to stop.
  Result<End> run(discovery::Names* names);

 private:
  struct Event;
  class LookUps;
  struct Inbox;

  Result<> handle(Event& event);
  Result<> settle();
  Result<> store_promise();
  Result<> found(const FoundingRules::Claim& claim);
  void ask(const FoundingRules::Work::Question& question);
  void join_through(const std::string& addr);
  void reach_moved_members();
  bool done() const;

  View& view_;
  transport::Transport& transport_;
  FoundingCalls& calls_;
  io::Disk& disk_;
  Clock& clock_;
  Rng& rng_;
  const FormationOptions options_;
  const FoundingStore store_;
  Joiner joiner_;
  const std::shared_ptr<Inbox> inbox_;  // answers may come when this is gone
  std::optional<Founding> stored_;      // founding.json
  std::optional<FoundingRules> rules_;
  std::vector<std::pair<RaftId, std::string>> reached_;  // members that have moved
};

}  // namespace rq::cluster
