#include "archive/sharing_rules.h"

#include <algorithm>
#include <compare>
#include <tuple>

#include "base/strings.h"

namespace rq::archive {
namespace {

using Outcome = PeerReport::Outcome;

std::uint32_t peers_with(const SharingFacts& facts, Outcome outcome) {
  return static_cast<std::uint32_t>(std::ranges::count_if(facts.peers, [outcome](const SharingFacts::Peer& peer) {
    return peer.report && peer.report->outcome == outcome;
  }));
}

bool is_shared_by_majority(const SharingFacts& facts) {
  const std::size_t nodes = 1 + facts.peers.size() - peers_with(facts, Outcome::Exempt);
  return 2 * std::size_t{standing_of(facts).sharing} > nodes;
}

std::strong_ordering compare_with_own(const Standing& other, const SharingFacts& facts) {
  const auto rank = [&facts](const Standing& one) {
    return std::tuple(one.sharing, one.was_shared, facts.production ? one.mount_depth : 0);
  };
  return rank(other) <=> rank(standing_of(facts));
}

}  // namespace

Standing standing_of(const SharingFacts& facts) {
  return {.sharing = 1 + peers_with(facts, Outcome::Found),
          .was_shared = facts.was_shared,
          .mount_depth = facts.mount_depth};
}

bool is_conclusive(const SharingFacts& facts) {
  return is_shared_by_majority(facts) || std::ranges::all_of(facts.peers, [](const SharingFacts::Peer& peer) {
           return peer.report && (peer.report->outcome != Outcome::Missing || peer.report->complete);
         });
}

Sharing judge_sharing(const SharingFacts& facts) {
  std::vector<std::string> rivals;  // the nodes with another storage that is at least as likely to be the right one
  bool is_wrong = facts.required || (facts.replaced && !facts.was_shared);
  std::string unreadable;
  for (const auto& [id, report] : facts.peers) {
    if (!report) continue;
    if (report->outcome == Outcome::Unreadable) unreadable = "node " + id + " cannot read its files: " + report->error;
    const std::strong_ordering order = compare_with_own(report->standing, facts);
    if (report->outcome != Outcome::Missing || std::is_lt(order)) continue;
    rivals.push_back(id);
    // A location that was configured differently is a choice, such as the first step of a move.
    is_wrong |= std::is_gt(order) && report->location == facts.location;
  }
  if (!rivals.empty() && !is_shared_by_majority(facts))
    return {is_wrong ? Sharing::State::Missing : Sharing::State::NotShared,
            "what it writes to " + facts.location + " does not appear on " + joined(rivals)};
  if (peers_with(facts, Outcome::Found) != 0) return {Sharing::State::Shared};
  return {unreadable.empty() ? Sharing::State::Unconfirmed : Sharing::State::Failing, unreadable};
}

}  // namespace rq::archive
