// RecoveryNumbers: a recovery with raft/peers.json that other nodes know more of than this one (store/recover.h).
//
// Until the cluster that this node was recovered into has gone on, the nodes in the file are asked which recovery of it
// theirs is. A higher number is noted on the disk, and takes a new start of the process to be taken over.
// This covers a running node; recovery.h does the same before Raft starts, and serves the requests of both.
// Threads: look() on the cluster thread, the rest from any.
#pragma once

#include <atomic>
#include <string>

#include "cluster/membership.h"
#include "store/recover.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::cluster {

class RecoveryNumbers {
 public:
  RecoveryNumbers(const Membership& membership, store::Store& store, transport::Transport& transport,
                  const Clock& clock)
      : membership_(membership), store_(store), transport_(transport), clock_(clock) {}
  void look();
  bool wants_new_start() const { return wants_new_start_; }

 private:
  void take_over(const store::LastRecovery& mine, std::uint32_t number, const std::string& from);

  const Membership& membership_;
  store::Store& store_;
  transport::Transport& transport_;
  const Clock& clock_;
  std::atomic<bool> wants_new_start_{false};
  bool settled_ = false;  // cluster thread
  SteadyTime again_;      // cluster thread
};

}  // namespace rq::cluster
