// Batons: the opaque texts that tie the requests of a client to its stream. Each is for one request.
//
// A baton holds what the stream needs to go on, so that any node can take it, also after the one that gave it has died;
// but for texts that the client stored, which are with that one. It is signed with a key from the cluster secret:
// what another cluster gave, or nobody, is refused. It lets nobody in: every request says who sends it. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "hrana/baton.pb.h"

namespace rq::hrana {

struct BatonKeys {
  std::uint64_t current = 0;   // 0: this node does not know its cluster yet
  std::uint64_t previous = 0;  // signed the batons that were issued until `changed`
  WallTime changed;
};

std::string seal(const pb::Baton& baton, std::uint64_t cluster_key);
// nullopt: it is none.
std::optional<pb::Baton> open_baton(std::string_view text, std::uint64_t cluster_key);

}  // namespace rq::hrana
