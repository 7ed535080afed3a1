// Proof: the nodes compare their databases, all the time, and heal the one that is wrong. What is known and what
// follows from it is proof_book.h; here is who asks, answers and acts.
//
// The leader asks each member once a second for its effect chain at indexes that the leader itself has just applied,
// and (after a scrub entry) for the hash of its whole database as of that entry. What a majority of all voters has is
// agreed (proof_rules.h) and told to everybody with the next question; who finds that its own value differs from the
// agreed one draws the consequence itself:
//   - a follower goes into quarantine (store/integrity.h) and comes back with another member's state;
//   - a leader hands leadership over to a voter that agrees; it is a follower then.
// Voters that contradict each other without a majority: alarm, writes are refused until a majority agrees again or the
// operator trusts one node (trust(): that node takes the lead and its values count as agreed).
// A scrub that finds them equal ends it: what differed has been written over, and all chains begin anew
// (ProofMark.begin_chain). Members with different engines aren't compared: json() says where a member's chain has a
// gap. When all voters have the same engine again, the leader closes the gap (gap_rules.h); its orders travel with its
// questions. Scrubs are proposed by the leader every `scrub_interval`.
//
// Threads: the loop `proof`; calls of other nodes come on the transport's; answer() from any. stop() may be called
// twice.
// Nothing here is needed for safety: a node that misses a round is asked again.
#pragma once

#include <chrono>
#include <memory>
#include <mutex>
#include <string>

#include "base/clock.h"
#include "base/loop.h"
#include "cluster/peer_door.h"
#include "cluster/view.h"
#include "database/proof_book.h"
#include "http/backend.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::database {

struct ProofOptions {
  std::chrono::nanoseconds interval = std::chrono::seconds(1);
  std::chrono::nanoseconds scrub_interval = std::chrono::hours(24);  // 0: only on request
};

class Proof {
 public:
  Proof(const cluster::View& view, store::Store& store, transport::Transport& transport, cluster::PeerDoor& door,
        const Clock& clock, Metrics& metrics, ProofOptions options);
  ~Proof() { stop(); }
  void stop();

  // GET and POST /db/proof.
  void answer(const http::ProofQuery& query, const session::Routing& routing, http::ReplyFn reply);
  // The newest scrub on which a majority agreed. Starts the next round early, since the caller is waiting for one.
  ProofValue poll_agreed_scrub();

 private:
  Pause pass();
  void tick();
  void serve(const pb::ProofRequest& request, const cluster::PeerDoor::Responder& responder);
  void operate(const pb::ProofOperation& operation, std::function<void(Result<std::string>)> done);
  ProofAnswer own_answer(const std::vector<Index>& indexes) const;
  void check_self();
  void lead();
  void ask_members(const std::vector<Index>& indexes);
  void heard(RaftId member, const pb::ProofResponse& response);
  void judge();
  void note_alarm();
  void hand_over(std::string why);
  bool may_hand_over();
  void transfer(RaftId to);
  void close_gap();
  void propose_when_due();
  void go_over_to_new_rules();
  void operate_at(const std::string& addr, const pb::ProofOperation& operation,
                  std::function<void(Result<std::string>)> done);
  void take_trust();
  Result<> worth_trust();
  void trust(const std::string& node_id, const pb::Credentials& credentials,
             std::function<void(Result<std::string>)> done);
  std::string json() const;

  const cluster::View& view_;
  store::Store& store_;
  transport::Transport& transport_;
  const Clock& clock_;
  Metrics& metrics_;
  const ProofOptions options_;

  mutable std::mutex mutex_;  // guards all below
  bool stop_ = false;
  ProofBook book_;
  // Trust that waits until this node leads: the one that handed over has said so before the election is over.
  struct Trust {
    SteadyTime deadline;
    std::function<void(Result<std::string>)> done;
  };
  std::optional<Trust> trust_;
  SteadyTime hand_over_again_;
  std::string gap_logged_;  // of the loop
  Loop loop_{{"proof"}, [this] { return pass(); }};
};

}  // namespace rq::database
