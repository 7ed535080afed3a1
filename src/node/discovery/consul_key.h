// The leader's key in Consul, by its HTTP API (/v1/kv). Created with ?cas=0, replaced with the index that was read.
#pragma once

#include <memory>

#include "discovery/config.h"
#include "discovery/leader_key.h"

namespace rq::discovery {

// The key is FOLDER/leader. Errc::BadRequest, Io: the config names certificates that can't be read, or the folder can't
// be one of Consul's.
Result<std::unique_ptr<LeaderKey>> consul_key(const ConsulConfig& config, const std::string& folder);

}  // namespace rq::discovery
