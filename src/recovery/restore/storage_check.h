// StorageCheck: runs an archive::Prober on this node, for the history archive or for the backups of all its databases.
// It carries the probes between the members of `main`, and gives the result to the jobs and to the findings.
//
// Threads: the loop `storage-check`, which waits for the storage but never for another node. Public functions from any.
// Crash behavior: nothing is stored locally.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>

#include "archive/config.h"
#include "archive/prober.h"
#include "archive/storage_guard.h"
#include "base/json_tree.h"
#include "base/loop.h"
#include "config/options.h"
#include "database/node.h"
#include "health/health.pb.h"

namespace rq::restore {

class StorageCheck final : public archive::StorageGuard, public std::enable_shared_from_this<StorageCheck> {
 public:
  // Before `node`, that of `main`, is opened. It must outlive stop(). Null: the configuration has "shared": false.
  static std::shared_ptr<StorageCheck> start(const archive::HistoryConfig& history, database::Node& node,
                                             const config::Options& options);
  static std::shared_ptr<StorageCheck> start(const archive::BackupConfig& backups, database::Node& node,
                                             const config::Options& options);
  StorageCheck(const StorageCheck&) = delete;
  StorageCheck& operator=(const StorageCheck&) = delete;
  ~StorageCheck() override { stop(); }
  void stop();  // after the jobs; may be called twice

  Result<> confirm(const std::function<bool()>& canceled) override;
  [[nodiscard]] std::optional<Error> refusal() const override;
  void status(JsonTree& tree) const;  // adds "storage"
  void describe(pb::health::Job& job) const;

 private:
  struct Subject {
    archive::Target target;
    std::string location, probe_prefix;
    transport::CallType call;
  };
  static std::shared_ptr<StorageCheck> start(Subject subject, std::unique_ptr<archive::Storage> storage,
                                             database::Node& node, const config::Options& options);
  StorageCheck(Subject subject, std::unique_ptr<archive::Storage> storage, database::Node& node,
               const config::Options& options);

  [[nodiscard]] bool can_lead() const;
  [[nodiscard]] archive::Sharing sharing() const;
  Pause pass();
  void ask(const replica::Member& member, std::uint64_t probe);
  void serve(std::uint64_t probe, const cluster::PeerDoor::Responder& responder);

  const Subject subject_;
  const std::unique_ptr<archive::Storage> storage_;
  database::Node& node_;
  const bool is_read_replica_;
  SystemRng rng_;  // these two of the loop
  archive::Prober prober_;

  mutable std::mutex mutex_;  // guards the next three
  std::condition_variable passed_;
  archive::Sharing sharing_;
  std::uint64_t passes_wanted_ = 0, passes_done_ = 0;
  Loop loop_{{"storage-check"}, [this] { return pass(); }};
};

}  // namespace rq::restore
