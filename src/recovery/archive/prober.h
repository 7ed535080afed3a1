// Prober: one node's side of the proof that all nodes that can lead reach the same storage. In a round it writes a file
// with a random name, the probe, and the other members report whether they can read it. sharing_rules.h judges that.
//
// In a directory the probe stays until the next round. If it vanishes, the path leads to another file system or has
// been emptied, and everything that was known about it is discarded.
//
// The owner calls step() regularly, and carries the requests and reports between the nodes.
// Threads: one at a time; calls block on the storage. Crash behavior: a later process removes the abandoned probe.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "archive/sharing_rules.h"
#include "archive/storage.h"
#include "archive/volume.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/types.h"

namespace rq::archive {

class Prober {
 public:
  static constexpr std::chrono::seconds kDirectoryInterval{10}, kObjectStoreInterval{600};
  static constexpr std::chrono::seconds kConclusionTime{10};  // then it judges without the nodes that are silent

  struct Options {
    std::string prefix;                         // of the names of probes
    std::string location;                       // as configured
    Volume* volume = nullptr;                   // null: an object store
    bool production = false, required = false;  // as in SharingFacts
  };
  // The references, and the volume, must outlive it.
  Prober(Options options, Storage& storage, const Clock& clock, Rng& rng);

  using Peers = std::map<RaftId, std::string>;  // the other members with their node IDs
  // Returns the probe if a round begins. The owner then calls heard() exactly once for each of these peers.
  std::optional<std::uint64_t> step(const Peers& peers);
  void heard(RaftId peer, std::optional<PeerReport> report);  // nullopt: it has not responded
  PeerReport read_probe(std::uint64_t probe);                 // for another node's round

  [[nodiscard]] Sharing sharing() const;
  [[nodiscard]] SteadyTime due() const { return awaited_ == 0 ? due_ : SteadyTime::max(); }  // of the next round

 private:
  [[nodiscard]] std::string name_of(std::uint64_t probe) const;
  [[nodiscard]] SharingFacts facts() const;
  Result<> write_probe();
  void remove_probe();
  void remove_abandoned_probes();
  bool probe_exists();
  void await_conclusion();
  void note_error(const Error& error);
  void end_round();

  const Options options_;
  Storage& storage_;
  const Clock& clock_;
  Rng& rng_;
  const std::chrono::seconds interval_ = options_.volume != nullptr ? kDirectoryInterval : kObjectStoreInterval;

  Peers peers_;
  std::map<RaftId, PeerReport> reports_;
  std::uint64_t probe_ = 0;        // in the storage; 0: none is
  std::uint64_t round_probe_ = 0;  // that the awaited reports are about
  std::size_t awaited_ = 0;
  std::optional<Error> error_;  // of this node's last access
  bool was_shared_ = false, replaced_ = false;
  // Of the probes of other nodes. Each remains significant for a few intervals.
  std::string read_error_;
  SteadyTime read_fails_until_, read_works_until_;
  bool cleaned_ = false;
  Backoff retry_{std::chrono::seconds(1), interval_};
  SteadyTime due_, conclude_at_;
  Sharing sharing_;
};

}  // namespace rq::archive
