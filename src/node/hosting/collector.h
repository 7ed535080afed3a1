// Collector: reads this node's status (health/health.proto) from its files, the catalog and its open databases.
//
// Threads: any that may wait for the disk.
#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string_view>

#include "health/cluster.h"
#include "hosting/database.h"
#include "hosting/databases.h"

namespace rq::hosting {

class Collector {
 public:
  // All of it outlives the collector. `users` may be null.
  Collector(const Process& process, Database& main, Databases& databases, auth::Authority* users)
      : process_(process), main_(main), databases_(databases), users_(users) {}

  struct Scope {
    bool fresh_files = false;    // otherwise certificates and the users file may have been read some seconds ago
    bool requests = false;       // with the counters of HTTP requests
    std::string_view only = {};  // the one database besides `main` to describe; empty: all
  };
  health::Node read(const Scope& scope);
  void read_disk(pb::health::Disk& out) const;
  std::shared_ptr<const pb::health::Access> users();  // the fields from `digest` on, with all users

  // Once per second, with a status that has just been read: notices slow syncs and refusals for lack of memory.
  void follow_trends(const health::Node& node);

 private:
  void read_databases(health::Node& out, const Scope& scope) const;

  const Process& process_;
  Database& main_;
  Databases& databases_;
  auth::Authority* const users_;

  mutable std::mutex mutex_;  // guards all below
  health::Node files_;
  SteadyTime files_until_, slow_until_, short_of_memory_until_;
  std::shared_ptr<const auth::CredentialStore> listed_users_;  // the file that `access_` describes
  std::shared_ptr<const pb::health::Access> access_;
  std::int64_t syncs_ = 0, sync_ns_ = 0, slow_sync_ms_ = 0;
  int slow_samples_ = 0;
  std::uint64_t memory_refusals_ = 0;
};

}  // namespace rq::hosting
