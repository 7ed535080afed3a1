#include "activity/outage_rules.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "base/strings.h"

namespace rq::activity {
namespace {

constexpr std::int64_t kAftermathMs = 3000;  // in which the requests that have waited end
constexpr std::int64_t kElectionMs = 3000;   // a failure is noticed and a leader elected within this time
constexpr std::int64_t kSameIncidentMs = 10'000;

struct Incident {
  std::int64_t from_ms = 0, to_ms = 0, leaderless_ms = 0;
  std::int64_t longest_ms = 0, down_together = 0;  // without a leader, uninterrupted; nodes
  std::uint64_t waited_us = 0, failed = 0;
  std::set<std::string> nodes = {}, down = {};
};

// The uninterrupted outages of one node. Its `leaderless_ms` is the time in which it ran.
std::vector<Incident> episodes_of(const pb::Workload& workload) {
  std::vector<pb::Outage> parts(workload.outages().begin(), workload.outages().end());
  std::ranges::sort(parts, {}, &pb::Outage::from_ms);
  std::vector<Incident> out;
  for (const pb::Outage& part : parts) {
    if (out.empty() || part.from_ms() > out.back().to_ms)
      out.push_back({.from_ms = part.from_ms(), .nodes = {workload.node()}});
    Incident& episode = out.back();
    episode.to_ms = std::max(episode.to_ms, part.to_ms());
    episode.waited_us += part.waited_us();
    episode.failed += part.failed();
    if (part.is_down()) episode.down = episode.nodes;
    if (!part.is_down()) episode.leaderless_ms += part.to_ms() - part.from_ms();
  }
  return out;
}

std::vector<Incident> times_without_majority(const std::vector<Incident>& episodes, int nodes) {
  std::map<std::int64_t, int> changes;
  for (const Incident& episode : episodes) {
    ++changes[episode.from_ms];
    --changes[episode.to_ms];
  }
  std::vector<Incident> out;
  int affected = 0;
  std::int64_t since_ms = 0, begun_ms = 0;
  for (const auto& [time_ms, change] : changes) {
    if (2 * affected > nodes) {
      if (out.empty() || since_ms > out.back().to_ms + kSameIncidentMs) out.push_back({.from_ms = since_ms});
      Incident& one = out.back();
      if (since_ms != one.to_ms) begun_ms = since_ms;
      one.to_ms = time_ms;
      one.leaderless_ms += time_ms - since_ms;
      one.longest_ms = std::max(one.longest_ms, time_ms - begun_ms);
      const auto is_down = [since_ms](const Incident& episode) {
        return !episode.down.empty() && episode.from_ms <= since_ms && since_ms < episode.to_ms;
      };
      one.down_together = std::max<std::int64_t>(one.down_together, std::ranges::count_if(episodes, is_down));
    }
    affected += change;
    since_ms = time_ms;
  }
  return out;
}

std::string length_of(std::int64_t ms) { return rounded_time(static_cast<std::uint64_t>(ms) * 1000); }

// `least_ms`: at least one client is assumed to have waited for so long.
Diagnosis describe_incident(const Incident& one, std::int64_t least_ms, Diagnosis out) {
  out.expense.set_kind(pb::Expense::COMMITS);  // whose cost is the waiting
  out.expense.set_waited_us(std::max(one.waited_us, static_cast<std::uint64_t>(least_ms) * 1000));
  out.expense.set_is_problem(one.failed > 0 || out.expense.waited_us() >= kLongUs);
  out.expense.set_first_ms(one.from_ms);
  out.expense.set_last_ms(one.to_ms);
  for (const std::string& node : one.nodes) out.expense.add_nodes(node);
  if (one.waited_us > 0) out.summary += "; clients waited at least " + rounded_time(one.waited_us);
  if (one.failed > 0) out.summary += "; " + counted_text(one.failed, "request") + " failed";
  return out;
}

Diagnosis diagnose_cluster(const Incident& one, int nodes) {
  std::string down = joined(one.down);
  if (!down.empty())
    down = one.down.size() == 1 ? " while node " + down + " was down" : " while nodes " + down + " were down";
  if (one.down.size() > 1 && one.down_together < 2) down += " in turn";
  const std::string lasted = " for " + length_of(one.leaderless_ms) + down;
  if (one.down_together >= nodes)
    return describe_incident(one, one.leaderless_ms,
                             {{},
                              "restart",
                              "Restart: the database was unavailable" + lasted,
                              "the nodes' logs say why they stopped; run at least three, and restart one at a time"});
  if (one.longest_ms >= kElectionMs || 2 * one.down_together > nodes)
    return describe_incident(one, one.leaderless_ms,
                             {{},
                              "outage",
                              "Outage: the database had no leader" + lasted,
                              "a majority of the voters must run and reach each other; check their logs and network"});
  return describe_incident(one, one.waited_us > 0 ? one.leaderless_ms : 0,
                           {{},
                            "election",
                            "Election: a new leader was elected" + down,
                            "unless this was planned, check the previous leader's log, load and network"});
}

Diagnosis diagnose_node(const Incident& one) {
  const std::string node = "node " + *one.nodes.begin(), lasted = " for " + length_of(one.to_ms - one.from_ms);
  const std::string advice = "check that node's log and network, and give clients the addresses of all nodes";
  if (one.down.empty())
    return describe_incident(one, 0, {{}, "isolation", "Isolated node: " + node + " had no leader" + lasted, advice});
  return describe_incident(one, 0, {{}, "restart", "Restart: " + node + " was out of service" + lasted, advice});
}

}  // namespace

void OutageWatch::sample(const Sample& now, pb::Workload& out) {
  if (!last_ && !now.has_leader) return;
  const Sample last = last_.value_or(now);
  last_ = now;
  const bool is_out = !now.has_leader || !last.has_leader || now.term != last.term;
  if (is_out || ended_ms_ > now.time_ms) ended_ms_ = is_out ? now.time_ms : 0;  // the clock can be set back
  if (now.time_ms >= ended_ms_ + kAftermathMs) return;
  pb::Outage part;
  part.set_from_ms(std::min(last.time_ms - (is_out && last.has_leader ? last.silent_ms : 0), ended_ms_));
  part.set_to_ms(ended_ms_);
  part.set_waited_us(now.waited_us - last.waited_us);
  part.set_failed(now.failed - last.failed);
  add_outage(out, part);
}

std::vector<Diagnosis> diagnose_outages(const std::vector<pb::Workload>& workloads, int nodes) {
  std::vector<Incident> episodes;
  for (const pb::Workload& workload : workloads) std::ranges::move(episodes_of(workload), std::back_inserter(episodes));
  std::vector<Incident> incidents = times_without_majority(episodes, nodes);
  std::vector<Diagnosis> out;
  for (const Incident& episode : episodes) {
    bool is_explained = false;
    for (Incident& one : incidents) {
      if (episode.from_ms > one.to_ms + kAftermathMs || episode.to_ms < one.from_ms - kAftermathMs) continue;
      one.nodes.insert(episode.nodes.begin(), episode.nodes.end());
      one.down.insert(episode.down.begin(), episode.down.end());
      // A node that was cut off for much longer has a problem of its own.
      if (is_explained || episode.leaderless_ms > one.to_ms - one.from_ms + kSameIncidentMs) continue;
      is_explained = true;
      one.waited_us += episode.waited_us;
      one.failed += episode.failed;
    }
    if (!is_explained) out.push_back(diagnose_node(episode));
  }
  for (const Incident& one : incidents) out.push_back(diagnose_cluster(one, nodes));
  return out;
}

}  // namespace rq::activity
