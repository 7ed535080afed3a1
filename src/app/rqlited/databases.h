// Databases: all databases of the cluster, as the parts of a node see them. It is implemented in databases/.
//
// Threads: any; nothing blocks.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "catalog/request_rules.h"

namespace rq::app {

class Database;

class Databases {
 public:
  virtual ~Databases() = default;

  struct Snapshot {
    std::shared_ptr<const catalog::Catalog> catalog;      // committed, perhaps not the newest; never null
    std::shared_ptr<const catalog::Status> status;        // null until the coordinator has responded
    std::map<catalog::DatabaseId, catalog::Copy> copies;  // of this node
    bool current = true;  // false: there has been no coordinator for some seconds, so `status` is only a hint
  };
  [[nodiscard]] virtual std::shared_ptr<const Snapshot> snapshot() const = 0;
  // Those that are open on this node, by name, without `main`. A reference keeps the object, but not the database open,
  // and delays the removal of its files: do not store it.
  [[nodiscard]] virtual std::vector<std::shared_ptr<Database>> open_here() const = 0;

  // Gets the coordinator's catalog and status into snapshot(). Errc::LeaderNotFound, NotOpen, and those of an RPC;
  // Errc::Corrupt if the catalog cannot be decoded, so that snapshot() may lack any database.
  virtual void refresh(std::function<void(Result<>)> done) = 0;

  struct Outcome {
    bool changed = false;  // false: it was as requested already
    bool pending = false;  // granted, but not in effect when the time was over; it continues
  };
  // Has the coordinator carry out a request; the caller has checked the permission. snapshot() then shows the result.
  // Errors: those of catalog::decide(); Errc::LeaderNotFound; LeadershipLost or Timeout, if the outcome is unknown.
  virtual void request(const catalog::Request& request, std::chrono::nanoseconds timeout,
                       std::function<void(Result<Outcome>)> done) = 0;
};

}  // namespace rq::app
