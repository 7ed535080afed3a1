// The leader's key in etcd, by the JSON gateway of its API v3 (/v3/kv/..., etcd 3.4 and later). Written in transactions
// that compare the key's version. Several servers are tried in turn.
#pragma once

#include <memory>

#include "discovery/config.h"
#include "discovery/leader_key.h"

namespace rq::discovery {

// The key is /FOLDER/leader. Errc::BadRequest, Io: the config names certificates that can't be read.
Result<std::unique_ptr<LeaderKey>> etcd_key(const EtcdConfig& config, const std::string& folder);

}  // namespace rq::discovery
