// KeyFormation: how nodes that start empty come to be in one cluster by a key in Consul or etcd (-disco-mode consul-kv,
// etcd-kv). Of all that try, one creates the key (discovery/leader_key.h). It founds the cluster alone, the others join
// through the address in the key.
//
// A node can stop between any two steps, and an answer of the store can be lost. So a cluster has an id before it is
// founded, and
// 1. the id is in founding.json before it is in the key;
// 2. who reads its own id in the key founds the cluster; nobody else does. What the store answered to create() doesn't
//    matter;
// 3. founding.json goes when the node has data. Is the data lost later, the key names a node that may found nothing:
//    it waits until the others have elected another leader, whom the key names then (leader_reporter.h).
// What can't go on by itself is a key whose cluster is gone. Nobody can know that, so the operator is told how to
// remove it.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "cluster/view.h"
#include "discovery/leader_key.h"
#include "io/disk.h"

namespace rq::cluster {

class KeyFormation {
 public:
  struct Actions {
    // Makes this node the only voter of a new cluster of that id. Once it returns, a restart finds data.
    std::function<Result<>(std::uint64_t cluster_id)> found;
    std::function<Result<>(const std::string& addr)> join;  // as Joiner::join_through()
  };

  KeyFormation(View& view, discovery::LeaderKey& key, io::Disk& disk, std::string data_dir, const Clock& clock,
               Rng& rng, Actions actions)
      : view_(view), key_(key), disk_(disk), data_dir_(std::move(data_dir)), clock_(clock), rng_(rng),
        actions_(std::move(actions)) {}

  // Blocks until the node is in a cluster, however long that takes. Errc::Canceled: the node is to stop; others: of the
  // disk. The details are the text that follows "clustering failure: ".
  Result<> run();

  // One look at the key, and what follows from it. `Again`: something was done, look again now.
  enum class Turn : std::uint8_t { Member, Again, Wait };
  Result<Turn> turn();

 private:
  Result<Turn> create();
  Result<Turn> join(const discovery::LeaderNote& leader);
  void say_stale(const discovery::LeaderNote& leader, const std::string& why);
  void say(const std::string& text);
  net::Patience patience() const;

  View& view_;
  discovery::LeaderKey& key_;
  io::Disk& disk_;
  const std::string data_dir_;
  const Clock& clock_;
  Rng& rng_;
  const Actions actions_;
  discovery::LeaderNote tried_;  // whom the key named last
  SteadyTime silent_since_, say_stale_at_;
  std::string said_;
  SteadyTime said_at_;
};

}  // namespace rq::cluster
