// Invariants
//   1. copy_ changes once, from none to a claim whose position isn't before ours; binding_ goes before it.
//   2. While binding_ or copy_ is set, nobody else's claim gets this node's reservation.
#include "upgrade/rules.h"

#include <algorithm>

#include "base/assert.h"
#include "base/strings.h"

namespace rq::upgrade {
namespace {

using std::chrono::milliseconds;

constexpr auto kFresh = std::chrono::seconds(3);  // who was silent for so long isn't there
constexpr auto kSilent = std::chrono::seconds(10);
constexpr std::size_t kHeardMax = 1000;               // nodes; more are ignored
constexpr auto kReserved = std::chrono::seconds(5);   // without being asked again
constexpr auto kOfferTime = std::chrono::seconds(5);  // for a majority to be reserved
constexpr std::uint64_t kPauseMaxMs = 3000;           // between two offers, besides: rivals get a turn
constexpr auto kOthersCopy = std::chrono::seconds(10);

std::string voters_text(const Claim& claim) {
  std::vector<std::string> ids;
  for (const replica::Member& member : claim.members)
    if (!member.read_replica) ids.push_back(member.node_id);
  std::ranges::sort(ids);
  return joined(ids);
}

}  // namespace

std::string voters_text(const std::vector<import::Server>& servers) {
  std::vector<std::string> ids;
  for (const import::Server& server : servers)
    if (server.voter) ids.push_back(server.node_id);
  std::ranges::sort(ids);
  return joined(ids);
}

const replica::Member* Claim::find(std::string_view node_id) const {
  const auto found = std::ranges::find(members, node_id, &replica::Member::node_id);
  return found == members.end() ? nullptr : &*found;
}

bool Claim::votes(std::string_view node_id) const {
  const replica::Member* member = find(node_id);
  return member != nullptr && !member->read_replica;
}

std::size_t Claim::voters() const {
  return static_cast<std::size_t>(std::ranges::count(members, false, &replica::Member::read_replica));
}

Rules::Rules(Directory directory, std::uint64_t process, Rng& rng)
    : directory_(std::move(directory)), named_(directory_.named ? voters_text(directory_.servers) : std::string()),
      process_(process), rng_(rng), copy_(directory_.copy) {
  const bool outranked = copy_ && !named_.empty() && (!copy_->named || voters_text(*copy_) != named_);
  void_ = copy_ && (directory_.copied_at != directory_.at || outranked);
  if (void_) copy_.reset();
}

// ---- what comes in

void Rules::heard(SteadyTime now, const Answer& answer) {
  if (answer.process == process_ || answer.node_id.empty()) return;  // this node, at another of its addresses
  if (heard_.size() >= kHeardMax && !heard_.contains(answer.node_id)) return;
  Heard& one = heard_[answer.node_id];
  if (one.answer.process != answer.process && one.answer.raft_addr != answer.raft_addr && now < one.at + kFresh)
    one.twice_until = now + kFresh;
  if (one.answer != answer) one.answer = answer;
  one.at = now;
  silences_.erase(answer.raft_addr);
}

void Rules::silent(SteadyTime now, const std::string& addr, std::string why) {
  std::erase_if(silences_, [&](const auto& one) { return now >= one.second.at + kSilent; });  // nobody asks there now
  silences_[addr] = {std::move(why), now};
}

// Whether our promise may go to it: nothing that we have would be lost, and it is for the voters whom the operator
// named, if he did.
bool Rules::fits(const Claim& claim) const {
  return directory_.at <= claim.at && (named_.empty() ? !claim.named : voters_text(claim) == named_);
}

bool Rules::reserved_elsewhere(SteadyTime now, std::uint64_t cluster_id) const {
  if (copy_) return copy_->cluster_id != cluster_id;
  if (own_ && now < own_until_ && own_->cluster_id != cluster_id) return true;
  return reserved_ && (binding_ || now < reserved_->until) && reserved_->claim.cluster_id != cluster_id;
}

void Rules::offered(SteadyTime now, const Claim& claim) {
  if (claim.cluster_id == 0 || !claim.votes(directory_.self.node_id) || !fits(claim)) return;
  if (reserved_elsewhere(now, claim.cluster_id)) return;
  reserved_ = {claim, now + kReserved};
}

void Rules::imported(std::uint64_t database_bytes, std::uint64_t ledger_bytes) {
  imported_ = true;
  database_bytes_ = database_bytes;
  ledger_bytes_ = ledger_bytes;
}

void Rules::discarded() {
  imported_ = false;
  own_.reset();
}

bool Rules::begin_copy(SteadyTime now, const Claim& claim) {
  if (copy_ || reserved_elsewhere(now, claim.cluster_id) || !fits(claim)) return false;
  reserved_ = {claim, now + kReserved};
  binding_ = true;
  return true;
}

void Rules::copied() {
  RQ_ASSERT(binding_);
  RQ_ASSERT(!copy_);
  RQ_ASSERT(reserved_);
  RQ_ASSERT(directory_.at <= reserved_->claim.at);
  copy_ = reserved_->claim;
}

// ---- what others know

template <class Condition>
const Answer* Rules::find(SteadyTime now, Condition condition) const {
  for (const auto& [id, one] : heard_)
    if (now < one.at + kFresh && condition(one.answer)) return &one.answer;
  return nullptr;
}

// Of a node that counts: of two with one id nobody knows which promise is whose.
const Answer* Rules::fresh(SteadyTime now, std::string_view node_id) const {
  const auto found = heard_.find(node_id);
  if (found == heard_.end() || now >= found->second.at + kFresh || now < found->second.twice_until) return nullptr;
  return &found->second.answer;
}

// A copy of the claim, or its cluster's state.
bool Rules::has(SteadyTime now, const Claim& claim, std::string_view node_id) const {
  if (node_id == directory_.self.node_id) return copy_ && copy_->cluster_id == claim.cluster_id;
  const Answer* answer = fresh(now, node_id);
  if (answer == nullptr) return false;
  return answer->kind == Answer::Kind::Member ? answer->cluster_id == claim.cluster_id
                                              : answer->copy && answer->copy->cluster_id == claim.cluster_id;
}

// Voters of a claim that we carry: those that have it, and those that are reserved for it.
std::size_t Rules::count(SteadyTime now, const Claim& claim, bool with_reserved) const {
  std::size_t have = 0;
  for (const replica::Member& member : claim.members) {
    if (member.read_replica) continue;
    const Answer* answer = with_reserved ? fresh(now, member.node_id) : nullptr;
    if (member.node_id == directory_.self.node_id || has(now, claim, member.node_id) ||
        (answer != nullptr && answer->reserved_for == claim.cluster_id))
      ++have;
  }
  return have;
}

// The place that its cluster has kept for us; null: none, or somebody has used it.
const replica::Member* Rules::place_in(const Answer& member) const {
  const auto place = std::ranges::find(member.members, directory_.self.node_id, &replica::Member::node_id);
  return place != member.members.end() && place->api_addr.empty() ? &*place : nullptr;
}

// ---- what is to be done

Rules::Step Rules::next(SteadyTime now) {
  if (binding_ && !copy_) return {};
  if (fresh(now, directory_.self.node_id) != nullptr) return {};  // somebody has our place
  const auto is_ours = [&](const Answer& a) { return copy_ && a.cluster_id == copy_->cluster_id; };
  // A cluster that is there. Has it never committed anything, a newer log may have entries that it lacks: then rqlite
  // has gone on since.
  const Answer* entry = find(now, [&](const Answer& a) {
    return a.kind == Answer::Kind::Member && !is_ours(a) && place_in(a) != nullptr &&
           (a.works || directory_.at <= a.at);
  });
  if (entry != nullptr)
    return {.what = Step::What::Enter,
            .claim = {.cluster_id = entry->cluster_id, .at = {}, .members = entry->members},
            .from = {.node_id = entry->node_id, .raft_addr = entry->raft_addr}};
  if (copy_) return with_copy(now);
  if (reserved_ && now < reserved_->until && (!own_ || reserved_->claim.cluster_id != own_->cluster_id)) {
    const Claim& claim = reserved_->claim;
    const Answer* holder = find(now, [&](const Answer& a) {
      return a.kind == Answer::Kind::Old && a.copy && a.copy->cluster_id == claim.cluster_id;
    });
    if (holder == nullptr) return {};
    return {
        .what = Step::What::Pull, .claim = claim, .from = {.node_id = holder->node_id, .raft_addr = holder->raft_addr}};
  }
  if (own_ && now < own_until_) return offer_own(now);
  if (!may_found(now)) return {};
  if (!imported_) return {.what = Step::What::Import, .claim = {}, .from = {}};
  if (now < own_again_) return {};
  if (!own_) own_ = make_claim(now);
  own_until_ = now + kOfferTime;
  own_again_ = own_until_ + kReserved + milliseconds(rng_.next() % kPauseMaxMs);
  return offer_own(now);
}

Rules::Step Rules::offer_own(SteadyTime now) {
  if (2 * count(now, *own_, true) <= own_->voters()) return {};
  return {.what = Step::What::Keep, .claim = *own_, .from = {}};
}

Rules::Step Rules::with_copy(SteadyTime now) {
  const Step start{.what = Step::What::Start, .claim = *copy_, .from = {}};
  const std::uint64_t id = copy_->cluster_id;
  if (find(now, [&](const Answer& a) { return a.kind == Answer::Kind::Member && a.cluster_id == id; })) return start;
  if (2 * count(now, *copy_, false) <= copy_->voters()) {
    majority_since_.reset();
    return {};
  }
  if (!majority_since_) majority_since_ = now;
  // Who starts gives no copies any more: those who are at it get some time.
  const Answer* copying = find(
      now, [&](const Answer& a) { return a.kind == Answer::Kind::Old && a.reserved_for == id && !a.copy; });
  if (copying != nullptr && now < *majority_since_ + kOthersCopy) return {};
  return start;
}

// A majority of the old voters is here, and of them this node has the newest log.
bool Rules::may_found(SteadyTime now) const {
  const std::string& self = directory_.self.node_id;
  std::size_t voters = 0, here = 0, free = 0;
  bool in = false;
  for (const import::Server& server : directory_.servers) {
    if (!server.voter) continue;
    ++voters;
    if (server.node_id == self) {
      in = true;
      ++here;
      ++free;
      continue;
    }
    const Answer* answer = fresh(now, server.node_id);
    if (answer == nullptr || answer->kind != Answer::Kind::Old || answer->damaged || answer->named != named_) continue;
    ++here;
    if (!answer->copy) ++free;
    if (answer->at > directory_.at || (answer->at == directory_.at && server.node_id < self)) return false;
  }
  if (!in || !damage_.empty()) return false;
  // Who has another copy will never take ours: a claim without a chance would only keep the others from that copy.
  if (2 * free <= voters || (!named_.empty() && here < voters)) return false;
  // Somebody is ahead of us, and will offer what he has; or a cluster is there already.
  return find(now, [&](const Answer& a) {
           return a.kind == Answer::Kind::Member || (a.kind == Answer::Kind::Old && a.copy && fits(*a.copy));
         }) == nullptr;
}

Claim Rules::make_claim(SteadyTime now) {
  Claim claim{.cluster_id = rng_.next() | 1,
              .at = directory_.at,
              .members = {},
              .named = !named_.empty(),
              .database_bytes = database_bytes_,
              .ledger_bytes = ledger_bytes_};
  for (const import::Server& server : directory_.servers) {
    const Answer* answer = fresh(now, server.node_id);
    const bool self = server.node_id == directory_.self.node_id;
    claim.members.push_back({.raft_id = RaftId{rng_.next() | 1},
                             .node_id = server.node_id,
                             .raft_addr = self                ? directory_.self.raft_addr
                                          : answer != nullptr ? answer->raft_addr
                                                              : server.raft_addr,
                             .read_replica = !server.voter});
  }
  return claim;
}

// ---- what goes out

Answer Rules::answer(SteadyTime now) const {
  Answer answer{.kind = Answer::Kind::Old,
                .node_id = directory_.self.node_id,
                .raft_addr = directory_.self.raft_addr,
                .process = process_,
                .at = directory_.at,
                .damaged = !damage_.empty(),
                .named = named_,
                .copy = copy_,
                .members = {}};
  if (copy_)
    answer.reserved_for = copy_->cluster_id;
  else if (reserved_ && (binding_ || now < reserved_->until))
    answer.reserved_for = reserved_->claim.cluster_id;
  return answer;
}

const Claim* Rules::carried(SteadyTime now) const {
  if (copy_) return &*copy_;
  return own_ && now < own_until_ ? &*own_ : nullptr;
}

std::vector<std::string> Rules::addresses() const {
  std::vector<std::string> addresses;
  const auto add = [&](const std::string& addr) {
    if (!addr.empty() && addr != directory_.self.raft_addr && std::ranges::find(addresses, addr) == addresses.end())
      addresses.push_back(addr);
  };
  for (const import::Server& server : directory_.servers)
    if (server.node_id != directory_.self.node_id) add(server.raft_addr);
  for (const auto& [id, one] : heard_) add(one.answer.raft_addr);  // it may have moved
  return addresses;
}

std::string Rules::holders(SteadyTime now, const Claim& claim) const {
  std::vector<std::string> ids;
  for (const replica::Member& member : claim.members)
    if (has(now, claim, member.node_id)) ids.push_back(member.node_id);
  return joined(ids);
}

std::string Rules::missing_voters(SteadyTime now) const {
  std::vector<std::string> here, missing;
  for (const import::Server& server : directory_.servers) {
    if (!server.voter) continue;
    const Answer* answer = fresh(now, server.node_id);
    std::string addr = answer != nullptr ? answer->raft_addr : server.raft_addr, why;
    if (server.node_id == directory_.self.node_id) {
      if (damage_.empty()) {
        here.push_back(server.node_id);
        continue;
      }
      why = "cannot be imported: " + damage_;
    } else if (answer == nullptr) {
      const auto found = heard_.find(server.node_id);
      const auto silence = silences_.find(addr);
      if (found != heard_.end() && now < found->second.twice_until)
        why = "two nodes have this ID; check for a copy of its data directory";
      else
        why = silence != silences_.end() ? silence->second.why : "no response yet";
    } else if (answer->kind == Answer::Kind::Empty) {
      why = "its data directory is empty";
    } else if (answer->damaged) {
      why = "its data cannot be imported; see its log";
    } else if (answer->named != named_) {
      why = "its raft/peers.json differs from this node's, or only one of them has the file";
    } else {
      here.push_back(server.node_id);
      continue;
    }
    missing.push_back(server.node_id + " (" + addr + ": " + why + ")");
  }
  std::string text = std::to_string(here.size()) + " of " + std::to_string(here.size() + missing.size()) +
                     " voters here" + (here.empty() ? "" : " (" + joined(here) + ")");
  if (missing.empty()) return text;
  text += ", waiting for " + joined(missing);
  for (const auto& [addr, silence] : silences_)  // that the operator has named
    if (std::ranges::find(directory_.servers, addr, &import::Server::raft_addr) == directory_.servers.end())
      text += "; " + addr + ": " + silence.why;
  return text;
}

// A member of a cluster answers, and this node can't enter it.
std::string Rules::why_not_in(const Answer& member) const {
  const std::string who = member.node_id + " (" + member.raft_addr + ")";
  const auto place = std::ranges::find(member.members, directory_.self.node_id, &replica::Member::node_id);
  if (member.members.empty()) return who + " belongs to a new cluster and is still waiting for its own data";
  if (place == member.members.end())
    return who + " is a member of another cluster, which has no node " + directory_.self.node_id +
           ". Either restore that node's old files from its pre-import directory, or start this node with an empty "
           "directory and -join " +
           member.raft_addr;
  if (!place->api_addr.empty())
    return "the cluster of " + who + " already has a node " + directory_.self.node_id + " at " + place->raft_addr +
           ". If this is a copy of that node's directory, list the members of the copied cluster, with their new "
           "addresses, in raft/peers.json of each copy";
  return "the cluster of " + who +
         " has no leader, and this node's log is newer than that cluster's data. Start its other members. If they are "
         "permanently lost, list only " +
         member.node_id + " in that node's raft/peers.json, and start this node with an empty directory and -join " +
         member.raft_addr +
         ". If rqlite has run here since that node was imported, restore that node's old files from its pre-import "
         "directory";
}

std::string Rules::waits_for(SteadyTime now) const {
  const std::string& self = directory_.self.node_id;
  if (const Answer* other = fresh(now, self))
    return "another node also has the ID " + self + ", at " + other->raft_addr + ": stop one of them";
  const auto place = std::ranges::find(directory_.servers, self, &import::Server::node_id);
  if (place == directory_.servers.end())
    return "there is no " + self + " in the old cluster (" + voters_text(directory_.servers) +
           "): start this node with its previous -node-id. If it was removed or is meant to be a new node, start it "
           "with an empty directory and -join";
  const Answer* member = find(now, [&](const Answer& a) {
    return a.kind == Answer::Kind::Member && (!copy_ || a.cluster_id != copy_->cluster_id);
  });
  if (member != nullptr) return why_not_in(*member);
  std::string text = missing_voters(now);
  if (!place->voter) text += "; this node is a read replica and waits for the voters";
  if (copy_) text += "; the imported data is on " + holders(now, *copy_);
  const Answer* newest = nullptr;
  for (const import::Server& server : directory_.servers)
    if (const Answer* a = fresh(now, server.node_id); server.voter && a != nullptr && a->kind == Answer::Kind::Old &&
                                                      !a->damaged &&
                                                      (newest == nullptr ? a->at >= directory_.at : a->at > newest->at))
      newest = a;
  if (!copy_ && newest != nullptr) text += "; " + newest->node_id + " has the newest log";
  const Answer* stuck = find(now, [&](const Answer& a) {
    return a.kind == Answer::Kind::Old && a.copy && (copy_ ? a.copy->cluster_id != copy_->cluster_id : !fits(*a.copy));
  });
  if (stuck != nullptr)
    text += "; " + stuck->node_id + " is committed to a database copy that " +
            (copy_ ? "differs from this node's" : "lacks entries of this node's log") +
            ". If this persists, or a node is permanently lost, list all remaining nodes in raft/peers.json of each "
            "data directory";
  return text;
}

}  // namespace rq::upgrade
