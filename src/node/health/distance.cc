#include "health/distance.h"

#include <algorithm>
#include <vector>

namespace rq::health {
namespace {

constexpr std::int64_t kMarginMicroseconds = 10'000;  // beyond twice the distance of the closer voter

const Link& link_to(const Node& from, const std::string& id) {
  const auto found = std::ranges::find(from.links(), id, &Link::node);
  return found != from.links().end() ? *found : Link::default_instance();
}

// Unknown while any link is, because that may be the shortest.
std::optional<std::int64_t> distance_of(const Member& member, const Group& group, Load load) {
  if (!member.status || group.live.size() < group.quorum()) return std::nullopt;
  std::vector<std::int64_t> times;
  for (const std::string& id : group.live) {
    const Link& link = link_to(*member.status, id);
    times.push_back(load == Load::Included ? link.recent_us() : link.unloaded_us());
    if (times.back() == 0 && id != member.id) return std::nullopt;
  }
  std::ranges::sort(times);
  return times[group.quorum() - 1];
}

}  // namespace

void RoundTrips::add(std::int64_t microseconds, const Node& own, const Node& other) {
  // Raft uses the connections of both nodes, and a tunnel may be in front of only one.
  const std::int64_t slower = std::max({std::int64_t{1}, microseconds, link_to(other, own.id()).last_us()});
  recent_.at(count_++ % kRecent) = slower;
  least_as_leader_ = leads_any(own) ? std::min(least_as_leader_, slower) : slower;
  link_.set_node(other.id());
  link_.set_last_us(microseconds);
  link_.set_recent_us(std::ranges::min(recent_));
  link_.set_unloaded_us(std::min(link_.recent_us(), least_as_leader_));
}

std::optional<CloserVoter> closer_voter(const Cluster& cluster, const Group& group, const std::string& given,
                                        Load load) {
  const auto own = group.live.contains(given) ? distance_of(*cluster.find(given), group, load) : std::nullopt;
  if (!own) return std::nullopt;
  std::optional<CloserVoter> best;
  for (const std::string& id : group.live) {
    const Member& member = *cluster.find(id);
    const std::optional<std::int64_t> distance = distance_of(member, group, Load::Included);
    if (!distance || member.status->avoids_leading() || (2 * *distance) + kMarginMicroseconds > *own) continue;
    if (!best || *distance < best->its_us) best = {id, *distance, *own};
  }
  return best;
}

bool is_distant(const Cluster& cluster) {
  bool votes = false;
  for (const Database& database : cluster.self().status->databases()) {
    const Group group(cluster, database);
    if (group.voters.size() < 3 || !group.voters.contains(cluster.self().id)) continue;
    const auto is_measured = [&](const std::string& id) {
      return group.live.contains(id) && distance_of(*cluster.find(id), group, Load::Included);
    };
    const bool stays = cluster.self().status->distant() && !std::ranges::all_of(group.voters, is_measured);
    if (!stays && !closer_voter(cluster, group, cluster.self().id, Load::Excluded)) return false;
    votes = true;
  }
  return votes;
}

}  // namespace rq::health
