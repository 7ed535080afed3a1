// Check: what a file is that somebody wants to restore, and whether it is whole, before anything is replaced
// (POST /console/api/check). It goes the way of a load up to the point where the database would be exchanged.
//
// {"kind":"sqlite","bytes":8192,"tables":3} or {"kind":"sql","bytes":120}; with "error" when it can't be restored: what
// is wrong with it. Must outlive the Api's server.
#pragma once

#include <memory>

#include "base/workers.h"
#include "database/node.h"
#include "http/api.h"

namespace rq::console {

class Check {
 public:
  Check(database::Node& node, http::Api& api, Workers& workers);  // adds the route

 private:
  class Sink;
  std::shared_ptr<http::BodySink> open(http::Call& call);
  void answer(http::Exchange& exchange, const http::Upload& upload, std::uint64_t bytes) const;

  database::Node& node_;
  http::Api& api_;
  Workers& workers_;
};

}  // namespace rq::console
