// Sampler: how this node has been since it was asked last: a few counters read, a few differences made. One thread.
#pragma once

#include <array>
#include <map>
#include <string>
#include <utility>

#include "activity/console.pb.h"
#include "base/histogram.h"
#include "database/node.h"
#include "http/api.h"
#include "http/server.h"

namespace rq::console {

class Sampler {
 public:
  Sampler(database::Node& node, const http::Api& api, const http::Server& server)
      : node_(node), api_(api), server_(server) {}

  // To be called about once a second. May wait for the disk, and shortly for the raft thread.
  pb::Sample take();

 private:
  // What a value that only grows has grown by, a second.
  float rate(std::string name, std::uint64_t total);
  Histogram::Snapshot since_last(std::string name, const Histogram::Snapshot& total);
  void put_requests(pb::Sample& out);
  void put_store(pb::Sample& out, const store::NodeState& state);
  void put_raft(pb::Sample& out, const store::NodeState& state);
  void put_messages(pb::Sample& out);

  database::Node& node_;
  const http::Api& api_;
  const http::Server& server_;
  SteadyTime last_;
  double seconds_ = 0;  // since then; 0: the first one has no rates
  std::map<std::string, std::uint64_t> totals_;
  std::map<std::string, Histogram::Snapshot> times_;
};

}  // namespace rq::console
