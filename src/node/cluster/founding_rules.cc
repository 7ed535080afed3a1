#include "cluster/founding_rules.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/strings.h"

namespace rq::cluster {
namespace {

using namespace std::chrono_literals;
using State = Standing::State;
using Verdict = FoundingAnswer::Verdict;

constexpr auto kRound = 1s;            // between two looks at one address
constexpr auto kRoundUnclear = 200ms;  // where a node is still starting
constexpr auto kFresh = 5s;            // who was heard within this is there
constexpr auto kRemembered = 1min;     // who was heard within this is asked, though no name leads there any more
constexpr auto kClaimTime = 5s;
constexpr auto kAskAgain = 500ms;  // for a promise
constexpr auto kPause = 1s;        // after a claim: those who were promised to it find out within a round
constexpr std::uint64_t kPauseRandomMs = 1000;
constexpr auto kJoinPause = 1s;
// Who was silent for so long while another directory answers under its name has lost its own; a message on its way for
// that long isn't to be expected.
constexpr auto kLost = 10s;
constexpr std::size_t kPeersMax = 1000;

std::string place(const std::string& name, const std::string& addr) {
  return name == addr ? addr : name + " (" + addr + ")";  // without -node-id they are the same
}

}  // namespace

FoundingRules::FoundingRules(Settings settings, Rng& rng)
    : settings_(std::move(settings)), rng_(rng), cluster_id_(settings_.cluster_id), promise_(settings_.promise) {
  RQ_ASSERT(!promise_ || promise_->founder != settings_.self.raft_id);  // a founder's claim ends with its process
}

FoundingAnswer answer_of_bystander(const Standing& self, const FoundingQuestion& question) {
  FoundingAnswer answer{.from = self, .given_up = question.promised != 0 && question.promised != self.cluster_id};
  if (question.claim) {
    const bool own = question.claim->cluster_id == self.cluster_id;
    answer.verdict = own ? Verdict::Granted : Verdict::Refused;
    if (!own) answer.why = self.cluster_id != 0 ? "belongs to a cluster" : "is not bootstrapping a cluster";
  }
  return answer;
}

// ---- what happens

void FoundingRules::addresses_are(SteadyTime now, std::vector<std::string> addresses) {
  now_ = now;
  addresses_ = std::move(addresses);
  unknown_why_.clear();
  look_around();
  claim_if_possible();
}

void FoundingRules::addresses_unknown(std::string why) { unknown_why_ = std::move(why); }

FoundingAnswer FoundingRules::asked(SteadyTime now, const FoundingQuestion& question) {
  now_ = now;
  hear(question.from);
  if (cluster_id_ != 0) return answer_of_bystander(standing(), question);
  FoundingAnswer answer;
  if (question.claim) judge(*question.claim, answer);
  answer.given_up = question.promised != 0 && !(claim_ && claim_->cluster_id == question.promised);
  look_around();
  claim_if_possible();
  answer.from = standing();
  return answer;
}

void FoundingRules::answered(SteadyTime now, const std::string& addr, const FoundingQuestion& question,
                             const FoundingAnswer& answer) {
  now_ = now;
  if (const auto place = places_.find(addr); place != places_.end()) {
    place->second.told = true;
    place->second.silence.reset();
    place->second.why.clear();
  }
  hear(answer.from);
  const RaftId from = answer.from.node.raft_id;
  if (claim_ && question.claim && question.claim->cluster_id == claim_->cluster_id) {
    if (answer.verdict == Verdict::Granted) claim_->missing.erase(from);
    if (answer.verdict == Verdict::Refused) give_up(place(answer.from.node.node_id, addr) + ": " + answer.why);
  }
  if (promise_ && cluster_id_ == 0 && answer.given_up && from == promise_->founder &&
      question.promised == promise_->cluster_id)
    promise_.reset();
  look_around();
  claim_if_possible();
}

void FoundingRules::unanswered(SteadyTime now, const std::string& addr, Silence how, std::string why) {
  now_ = now;
  if (how == Silence::Nobody)  // whoever was there has gone
    std::erase_if(peers_, [&](const auto& item) {
      return item.second.said.node.raft_addr == addr && item.second.said.state != State::Member;
    });
  if (const auto place = places_.find(addr); place != places_.end()) {
    place->second.told = true;
    place->second.silence = how;
    place->second.why = std::move(why);
  }
  claim_if_possible();
}

void FoundingRules::not_joined(std::string why) {
  joining_ = false;
  last_refusal_ = std::move(why);
}

void FoundingRules::belongs_to(std::uint64_t cluster_id, bool has_leader) {
  if (cluster_id == 0) return;
  cluster_id_ = cluster_id;
  has_leader_ = has_leader;
  founding_ = joining_ = false;
  claim_.reset();
  last_refusal_.clear();
}

void FoundingRules::time_is(SteadyTime now) {
  if (!founder_heard_) founder_heard_ = now;  // since this start, with a promise of before
  now_ = now;
  std::erase_if(peers_, [&](const auto& item) {
    return item.second.said.state != State::Member && now_ - item.second.heard > kRemembered;
  });
  look_around();
  ask_for_promises();
  claim_if_possible();
  if (!joining_ && now_ >= join_again_ && !claim_) {
    work_.join = join_target();
    joining_ = !work_.join.empty();
    join_again_ = now_ + kJoinPause;
  }
}

// Whoever is at this address now: another data directory that was there before is gone, even a member's.
void FoundingRules::hear(const Standing& from) {
  const RaftId id = from.node.raft_id;
  if (!id || id == settings_.self.raft_id) return;
  if (promise_ && promise_->founder == id) founder_heard_ = now_;
  std::erase_if(peers_, [&](const auto& item) {
    return item.first != id && item.second.said.node.raft_addr == from.node.raft_addr;
  });
  if (peers_.size() >= kPeersMax && !peers_.contains(id)) return;
  Peer& peer = peers_[id];
  peer.heard = now_;
  // Who was a member is one: a message that says otherwise is an older one.
  if (peer.said.state != State::Member || from.state == State::Member) peer.said = from;
  Place& place = places_[from.node.raft_addr];
  place.told = true;
  place.silence.reset();
}

// ---- looking around

void FoundingRules::look_around() {
  std::set<std::string> wanted;
  if (addresses_) wanted.insert(addresses_->begin(), addresses_->end());
  for (const auto& [id, peer] : peers_) wanted.insert(peer.said.node.raft_addr);
  if (promise_)
    for (const Founding::Member& member : promise_->members) wanted.insert(member.raft_addr);
  wanted.erase(settings_.self.raft_addr);
  std::erase_if(places_, [&](const auto& item) { return !wanted.contains(item.first); });
  for (const std::string& addr : wanted) {
    const auto [place, is_new] = places_.try_emplace(addr);
    if (!is_new && now_ - place->second.asked < (place->second.silence == Silence::Unclear ? kRoundUnclear : kRound))
      continue;
    place->second.asked = now_;
    work_.questions.push_back({addr, {.from = standing(), .promised = promise_ ? promise_->cluster_id : 0}});
  }
}

bool FoundingRules::fresh(const Peer& peer) const { return now_ - peer.heard <= kFresh; }

bool FoundingRules::knows_member() const {
  return std::ranges::any_of(peers_, [](const auto& item) { return item.second.said.state == State::Member; });
}

bool FoundingRules::looked_around() const {
  return addresses_ && std::ranges::all_of(places_, [](const auto& item) {
           return item.second.told && item.second.silence != Silence::Unclear;
         });
}

Standing FoundingRules::standing() const {
  Standing out{.node = settings_.self, .cluster_id = cluster_id_, .has_leader = has_leader_};
  if (cluster_id_ != 0)
    out.state = State::Member;
  else if (promise_ || claim_)
    out.state = State::Promised;
  else if (settings_.expect == 0 || joining_ || knows_member())
    out.state = State::Joins;
  return out;
}

std::vector<replica::Member> FoundingRules::free_nodes() const {
  std::vector<replica::Member> out{settings_.self};
  for (const auto& [id, peer] : peers_)
    if (peer.said.state == State::Free && fresh(peer)) out.push_back(peer.said.node);
  std::ranges::sort(out, {}, &replica::Member::node_id);
  return out;
}

// Where nobody answers somebody may be, on the other side of a broken network.
std::size_t FoundingRules::nodes_there() const {
  std::size_t count = 1;
  for (const auto& [id, peer] : peers_) {
    const State state = peer.said.state;
    count += (state == State::Free || state == State::Promised) && fresh(peer) ? 1 : 0;
  }
  for (const std::string& addr : addresses_.value_or(std::vector<std::string>())) {
    const auto place = places_.find(addr);
    count += place != places_.end() && place->second.silence == Silence::Unknown ? 1 : 0;
  }
  return count;
}

std::string FoundingRules::obstacle() const {
  const Standing* member = nullptr;
  for (const auto& [id, peer] : peers_) {
    if (peer.said.state != State::Member) continue;
    if (member != nullptr && member->has_leader && peer.said.has_leader && member->cluster_id != peer.said.cluster_id)
      return member->node.node_id + " and " + peer.said.node.node_id +
             " belong to different clusters; list the nodes of only one cluster";
    if (member == nullptr || peer.said.has_leader) member = &peer.said;
  }
  if (member != nullptr)
    return member->node.node_id + " belongs to a cluster" + (member->has_leader ? "" : " without leader");
  for (const auto& [addr, place] : places_)
    if (place.silence == Silence::OlderNode) return "waiting for " + addr + ": " + place.why;
  for (const auto& [id, peer] : peers_)
    if (peer.said.node.raft_addr == settings_.self.raft_addr && fresh(peer))
      return peer.said.node.node_id + " advertises " + settings_.self.raft_addr +
             ", which is this node's address; give each node its own -raft-adv-addr";
  const std::vector<replica::Member> free = free_nodes();
  const auto same = std::ranges::adjacent_find(free, {}, &replica::Member::node_id);
  if (same != free.end())
    return "the nodes at " + same->raft_addr + " and " + std::next(same)->raft_addr + " both have the ID " +
           same->node_id + "; give each node its own -node-id";
  if (const std::size_t there = nodes_there(); settings_.expect != 0 && 2 * settings_.expect <= there)
    return "-bootstrap-expect " + std::to_string(settings_.expect) + " is too small for " + std::to_string(there) +
           " nodes";
  return {};
}

// ---- claims of this node

void FoundingRules::claim_if_possible() {
  if (cluster_id_ != 0 || promise_ || claim_ || joining_ || settings_.expect == 0 || now_ < pause_until_) return;
  std::vector<replica::Member> founders = free_nodes();
  if (founders.size() < settings_.expect || founders.front().raft_id != settings_.self.raft_id) return;
  if (!looked_around() || !obstacle().empty()) return;
  founders.resize(settings_.expect);
  OwnClaim claim;
  claim.cluster_id = rng_.next() | 1;
  claim.members = std::move(founders);
  for (const replica::Member& member : claim.members) claim.missing.insert(member.raft_id);
  claim.missing.erase(settings_.self.raft_id);
  claim.until = now_ + kClaimTime;
  claim_ = std::move(claim);
  last_refusal_.clear();
  ask_for_promises();
}

void FoundingRules::ask_for_promises() {
  if (!claim_ || founding_) return;
  if (std::string why = obstacle(); !why.empty()) return give_up(std::move(why));  // a member was heard since
  if (claim_->missing.empty()) {
    founding_ = true;
    work_.found = *claim_;
    return;
  }
  if (now_ >= claim_->until) {
    std::vector<std::string> silent;
    for (const replica::Member& member : claim_->members)
      if (claim_->missing.contains(member.raft_id)) silent.push_back(place(member.node_id, member.raft_addr));
    return give_up(joined(silent) + " did not agree in time");
  }
  if (now_ < claim_->ask_again) return;
  claim_->ask_again = now_ + kAskAgain;
  Founding founding{.cluster_id = claim_->cluster_id, .founder = settings_.self.raft_id};
  for (const replica::Member& member : claim_->members)
    founding.members.push_back({member.raft_id, member.node_id, member.raft_addr});
  for (const replica::Member& member : claim_->members)
    if (claim_->missing.contains(member.raft_id))
      work_.questions.push_back({member.raft_addr, {.from = standing(), .claim = founding}});
}

void FoundingRules::give_up(std::string why) {
  RQ_ASSERT(!founding_);
  claim_.reset();
  last_refusal_ = std::move(why);
  pause_until_ = now_ + kPause + std::chrono::milliseconds(rng_.next() % kPauseRandomMs);
}

// ---- claims of others

void FoundingRules::judge(const Founding& claim, FoundingAnswer& answer) {
  const bool promised = promise_ && promise_->cluster_id == claim.cluster_id;
  if (!promised) answer.why = refusal(claim);
  if (!answer.why.empty()) {
    answer.verdict = Verdict::Refused;
  } else if (!promised && !looked_around()) {
    answer.verdict = Verdict::Later;
  } else {
    answer.verdict = Verdict::Granted;
    promise_ = claim;
    founder_heard_ = now_;
  }
}

std::string FoundingRules::refusal(const Founding& claim) const {
  if (settings_.expect == 0) return "runs without -bootstrap-expect";
  if (promise_ || claim_) return "is taking part in another bootstrap";
  if (joining_) return "is joining a cluster";
  const auto is_self = [&](const Founding::Member& member) { return member.raft_id == settings_.self.raft_id; };
  if (std::ranges::none_of(claim.members, is_self)) return "now has a different data directory";
  if (claim.members.size() < settings_.expect)
    return "has -bootstrap-expect " + std::to_string(settings_.expect) + ", not " +
           std::to_string(claim.members.size());
  return obstacle();
}

// ---- joining

// A member of the cluster that this node is promised to, or belongs to; for a free node, of the only one that is there.
// Empty: there is none.
std::string FoundingRules::join_target() {
  const std::uint64_t own = promise_ ? promise_->cluster_id : cluster_id_;
  std::vector<std::string> targets;
  std::set<std::uint64_t> clusters;
  for (const auto& [id, peer] : peers_) {
    const Standing& said = peer.said;
    if (said.state != State::Member || !said.has_leader || !fresh(peer) || (own != 0 && said.cluster_id != own))
      continue;
    clusters.insert(said.cluster_id);
    targets.push_back(said.node.raft_addr);
  }
  if (!promise_ && clusters.empty())
    for (const auto& [addr, place] : places_)
      if (place.silence == Silence::OlderNode) targets.push_back(addr);
  return targets.empty() || clusters.size() > 1 ? std::string() : targets[turn_++ % targets.size()];
}

std::string FoundingRules::heard_at(RaftId member) const {
  const auto peer = peers_.find(member);
  return peer != peers_.end() && peer->second.said.cluster_id == cluster_id_ ? peer->second.said.node.raft_addr : "";
}

// ---- texts

std::string FoundingRules::silent_places() const {
  std::string out;
  for (const auto& [addr, place] : places_)
    if (!place.why.empty()) out += "; " + addr + ": " + place.why;
  return out;
}

// Not free_nodes(): a node that has agreed to a claim is not free, and one that can call this node may be unreachable.
std::vector<std::string> FoundingRules::reachable_nodes() const {
  std::vector<std::string> ids{settings_.self.node_id};
  for (const auto& [id, peer] : peers_) {
    const auto place = places_.find(peer.said.node.raft_addr);
    const bool takes_part = peer.said.state == State::Free || peer.said.state == State::Promised;
    if (takes_part && fresh(peer) && (place == places_.end() || place->second.why.empty()))
      ids.push_back(peer.said.node.node_id);
  }
  std::ranges::sort(ids);
  return ids;
}

std::string FoundingRules::waiting_for_founder() const {
  for (const auto& [id, peer] : peers_)
    if (peer.said.state == State::Member && peer.said.cluster_id == promise_->cluster_id)
      return "waiting for the data of the cluster that " + peer.said.node.node_id + " belongs to" + silent_places();
  const auto founder = std::ranges::find(promise_->members, promise_->founder, &Founding::Member::raft_id);
  const auto is_there = [this](RaftId id) {
    const auto peer = peers_.find(id);
    return id == settings_.self.raft_id || (peer != peers_.end() && fresh(peer->second));
  };
  const auto is_emptied = [&](const Founding::Member& member) {  // another directory bears its name
    return !is_there(member.raft_id) && std::ranges::any_of(peers_, [&](const auto& item) {
      return item.second.said.node.node_id == member.node_id && fresh(item.second);
    });
  };
  std::vector<std::string> others, unheard;
  for (const Founding::Member& member : promise_->members) {
    if (member.raft_id == founder->raft_id || is_emptied(member)) continue;
    others.push_back(member.node_id);
    if (!is_there(member.raft_id)) unheard.push_back(place(member.node_id, member.raft_addr));
  }
  if (!is_emptied(*founder) || now_ - founder_heard_.value_or(now_) < kLost)
    return "waiting for " + place(founder->node_id, founder->raft_addr) + " to found the cluster" + silent_places();
  const std::string what = founder->node_id + " was to found the cluster and has lost its data directory: ";
  if (!unheard.empty()) return what + "waiting for " + joined(unheard) + ", which may have the cluster's data";
  return what + "nothing is stored yet, so empty the data directories of " + joined(others) + " and start them again";
}

std::string FoundingRules::waiting() const {
  const std::string refused = last_refusal_.empty() ? "" : "; " + last_refusal_;
  if (cluster_id_ != 0) {
    std::string others;
    for (const auto& [id, peer] : peers_)
      if (peer.said.state == State::Member && peer.said.cluster_id != cluster_id_)
        others += "; " + peer.said.node.node_id + " belongs to another cluster";
    return "waiting for the leader of this node's cluster" + others + silent_places() + refused;
  }
  if (promise_) return waiting_for_founder();
  if (const std::string why = obstacle(); !why.empty()) return why + refused;
  for (const auto& [addr, place] : places_)
    if (place.silence == Silence::Unclear) return "waiting for " + addr + ": " + place.why;
  if (!addresses_ || addresses_->empty())
    return "waiting for addresses of other nodes: " +
           (unknown_why_.empty()
                ? "the DNS name has no records yet (on Kubernetes the service needs publishNotReadyAddresses)"
                : unknown_why_);
  if (settings_.expect == 0) return "waiting for a cluster" + silent_places() + refused;
  const std::vector<std::string> have = reachable_nodes();
  std::string who = joined(have) + silent_places() + refused;
  if (have.size() >= settings_.expect) return "waiting for " + have.front() + " to found the cluster, have " + who;
  return "waiting for " + std::to_string(settings_.expect - have.size()) + " more of " +
         std::to_string(settings_.expect) + " nodes: have " + who;
}

}  // namespace rq::cluster
