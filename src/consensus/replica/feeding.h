// Feeding: how members get on whose next entry the leader's log no longer has.
//
// A young cluster is told from its first entry on: its state at the beginning fits into a message. Else the state
// machine holds its present state fast, and the member reads an image of it (docs/design/0007-snapshots.md, Feeding a
// member). Several members read the same image.
//
// Contract
//   - It decides; the engine sends, and Outputs::make_snapshot() and release_snapshot() hold and release states. Each
//     snapshot that made() was given is released once.
//   - The caller calls offer() after each Ready, pass() with all messages that are to leave, and expire() at each tick.
//   - While a member reads an image, and until it has caught up behind it, the log may not be cut behind that image:
//     log_needed() says so.
//   - Who reads nothing for 10 s counts as gone. Raft then probes it again, and each further try may last longer.
//   - Nothing of it outlives the process: after a crash members ask again.
// Thread: that of the Driver. No clock: the time comes with each call.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <unordered_map>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "base/types.h"
#include "raft/engine.h"
#include "raft/state_machine.h"
#include "replica/membership.h"
#include "replica/outputs.h"

namespace rq::replica {

// So few entries behind the leader that the log will do for it, and that it may vote.
bool has_caught_up(const raft::PeerStatus& peer, const raft::Status& leader);

class Feeding {
 public:
  // What it must know of this member, as of the call.
  struct Facts {
    raft::RaftEngine& engine;
    const MembershipRecord& record;
    const raft::ConfState& conf;
    Index conf_index;  // of the entry that made `conf`
    Index log_first;   // the log on disk begins here
    SteadyTime now;
  };
  using Contacts = std::unordered_map<RaftId, SteadyTime>;  // when each member was heard last

  Feeding(RaftId self, Outputs& outputs) : self_(self), outputs_(outputs) {}

  // Gives the engine a snapshot for each member that needs one, and has one made when there is none to give.
  void offer(const Facts& facts);
  void made(const Facts& facts, Result<raft::MachineSnapshot>&& made);
  // Takes those snapshots out of `messages` whose image is gone; their members are offered another. Returns the members
  // whose snapshot is whole in its message: tell the engine that they have it once it has been sent.
  std::vector<RaftId> pass(std::vector<raft::Message>& messages, SteadyTime now);
  void used(std::uint64_t id, SteadyTime now);  // somebody read of this image
  void disown();                                // none of the images made so far can be had any more
  void unreachable(raft::RaftEngine& engine, RaftId peer);
  // Ends transfers that are complete or given up, and releases images that nobody reads.
  void expire(const Facts& facts, const Contacts& contacts);
  // The first entry that members need who are being fed. Index max: none.
  Index log_needed() const;

  // Errc::Internal says which invariant of feeding.cc doesn't hold. For tests and simulation, between any two calls.
  Result<> check_invariants() const;

 private:
  struct Offer {  // a state held fast for members that are to install it
    raft::MachineSnapshot snapshot;
    SteadyTime made, used;
  };
  struct Transfer {  // a member was sent a snapshot
    std::uint64_t image = 0;
    SteadyTime patient_until;  // not given up before, whether or not it reads
  };

  std::vector<Offer>::iterator find(std::uint64_t image);
  bool usable(const Facts& facts, const raft::MachineSnapshot& snapshot) const;
  void offer_bootstrap(const Facts& facts, RaftId peer);
  void offer_image(const Facts& facts, RaftId peer, const raft::MachineSnapshot& snapshot);
  void provide(raft::RaftEngine& engine, RaftId peer, raft::SnapshotDescriptor&& descriptor);
  void follow_catch_up(const raft::Status& status, const Contacts& contacts, SteadyTime now);
  void end_transfers(const Facts& facts, const raft::Status& status);

  const RaftId self_;
  Outputs& outputs_;

  std::set<RaftId> wanted_;  // members that need a snapshot
  std::set<RaftId> lost_;    // of them: the engine waits for the end of an earlier one
  bool making_ = false;
  SteadyTime make_again_;      // not before: the last one was of no use
  std::vector<Offer> offers_;  // newest last
  std::map<RaftId, Transfer> transfers_;
  // With members that took nothing of their last image. It grows with each try.
  std::map<RaftId, std::chrono::nanoseconds> patience_;
  // Members that have an image and not yet what came behind it, and since when.
  std::map<RaftId, SteadyTime> catching_up_;
  Index catch_up_from_{UINT64_MAX};  // the first entry that one of them lacks
};

}  // namespace rq::replica
