// Service: the catalog of a running cluster, as one node sees it.
//
// Threads: any; nothing blocks.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>

#include "catalog/request_rules.h"

namespace rq::catalog {

class Service {
 public:
  virtual ~Service() = default;

  struct Snapshot {
    std::shared_ptr<const Catalog> catalog;  // committed, perhaps not the newest; never null
    std::shared_ptr<const Status> status;    // null until the coordinator has responded
    std::map<DatabaseId, Copy> copies;       // of this node
    bool current = true;  // false: there has been no coordinator for some seconds, so `status` is only a hint
  };
  [[nodiscard]] virtual std::shared_ptr<const Snapshot> snapshot() const = 0;

  // Gets the coordinator's catalog and status into snapshot(). Errc::LeaderNotFound, NotOpen, and those of an RPC;
  // Errc::Corrupt if the catalog cannot be decoded, so that snapshot() may lack any database.
  virtual void refresh(std::function<void(Result<>)> done) = 0;

  struct Outcome {
    bool changed = false;  // false: it was as requested already
    bool pending = false;  // granted, but not in effect when the time was over; it continues
  };
  // Has the coordinator carry out a request, if it permits that to Request::user. snapshot() then shows the result.
  // Errors: those of decide(); Errc::Unauthorized, LeaderNotFound; LeadershipLost or Timeout, if the outcome is
  // unknown.
  virtual void request(const Request& request, std::chrono::nanoseconds timeout,
                       std::function<void(Result<Outcome>)> done) = 0;
};

}  // namespace rq::catalog
