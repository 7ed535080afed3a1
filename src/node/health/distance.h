// How far each voter is from a quorum, by the round trips of the status exchange (docs/design/0032-slow-networks.md).
// Pure; a RoundTrips belongs to one thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "health/cluster.h"

namespace rq::health {

using pb::health::Link;

// The measurements of one link. Link::recent_us is the least of the last ones. Link::unloaded_us cannot rise while the
// node leads, so the traffic of a leader never moves its leadership.
class RoundTrips {
 public:
  static constexpr std::size_t kRecent = 8;

  void add(std::int64_t microseconds, const Node& own, const Node& other);
  [[nodiscard]] const Link& link() const { return link_; }

 private:
  std::array<std::int64_t, kRecent> recent_{};
  std::size_t count_ = 0;
  std::int64_t least_as_leader_ = INT64_MAX;
  Link link_;
};

struct CloserVoter {
  std::string id;
  std::int64_t its_us = 0, given_us = 0;  // the round trips to a quorum
};
enum class Load : std::uint8_t { Included, Excluded };

// The voter that is much closer to a quorum than `given`, and does not avoid leading.
std::optional<CloserVoter> closer_voter(const Cluster& cluster, const Group& group, const std::string& given,
                                        Load load);

// Whether each database in which the collecting node votes has a closer voter, whatever the node's own load. A
// distant node stays so while another voter is down or has just started, or it would be given leaderships again.
bool is_distant(const Cluster& cluster);

}  // namespace rq::health
