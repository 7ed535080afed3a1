// What the receiver of a relayed request needs of its own copy of the database.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "base/types.h"
#include "http/server.h"

namespace rq::relay {

struct Copy {
  std::shared_ptr<http::Service> service;  // null: this node may not serve the database now
  Index applied;                           // 0: some member does not know command::RelayedWrite
};
using Find = std::function<Copy(std::uint64_t database, bool last_resort)>;  // called on net threads

}  // namespace rq::relay
