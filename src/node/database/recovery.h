// Recovery: before a node with a peers file starts Raft, it compares its state with that of the other nodes in the file
// and waits until it is safe to continue. recovery_rules.h decides; this class supplies the RPCs, the disk and the log.
// For as long as the process runs it also reports this node's state to others that do the same.
//
// Threads: open() and run() on the thread `start`, before the store is opened; requests are served on the transport's
// thread, which must have stopped before this object is destroyed.
// Crash: the file stays in place until it has been acted on (store/recover.h), and the next start decides again.
#pragma once

#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cluster/recovery_rules.h"
#include "database/node.h"
#include "io/disk.h"
#include "store/recover.h"

namespace rq::database {

class Recovery {
 public:
  // Reads the state of the data directory. Errors are those of the disk, or of a damaged file.
  static Result<std::unique_ptr<Recovery>> open(Node& node, io::Disk& disk, std::string data_dir);

  enum class End : std::uint8_t {
    Start,    // open the store
    Restart,  // this node's identity changes: a new process must take over
    Join,     // open the store, join through addresses(), then call store::retire_peers_file()
  };
  // Returns immediately if no recovery is in progress. `grace`: how long to wait for nodes that are not indispensable.
  // Errc::Canceled: the node is stopping.
  Result<End> run(std::chrono::nanoseconds grace);

  std::vector<std::string> addresses() const;  // of the other nodes in the file
  bool started_empty() const;                  // the file was applied to an empty directory, and nothing happened since

 private:
  Recovery(Node& node, io::Disk& disk, std::string data_dir, std::optional<store::RecoveryState> state);
  std::map<std::string, std::string> nodes_to_ask() const;
  void poll(cluster::RecoveryFacts& facts, std::map<std::string, SteadyTime>& heard, std::chrono::nanoseconds grace);
  Result<End> carry_out(const cluster::RecoveryStep& step);
  Result<cluster::RecoveryReport> report(const std::vector<store::Peer>& file) const;

  Node& node_;
  io::Disk& disk_;
  const std::string data_dir_;
  const std::optional<store::RecoveryState> state_;  // at the start of the process; none: no recovery is in progress
  std::atomic<bool> ignored_{false};                 // the file was set aside, or this node joins instead
};

}  // namespace rq::database
