// Invariants, checked by check_invariants()
//   1. A member whose transfer the engine still waits for, though its image is gone, is to get another snapshot.
//   2. Each image is held once, so it is released once; the newest is the last.
#include "replica/feeding.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "replica/snapshot_data.h"

namespace rq::replica {
namespace {

constexpr std::uint64_t kLagMax = 64;
constexpr std::uint64_t kReplayEntriesMax = 64;      // a new member of a young cluster gets the log, not an image
constexpr auto kOfferAge = std::chrono::minutes(2);  // then a later receiver gets a newer one
constexpr auto kOfferIdle = std::chrono::seconds(30);
// The same when its receiver has it. SQLite's WAL grows while the image is held.
constexpr auto kOfferDone = std::chrono::seconds(2);
constexpr auto kMakePause = std::chrono::seconds(1);
constexpr auto kTransferIdle = std::chrono::seconds(10);  // a receiver that reads nothing for so long has given up
// An image holds SQLite's WAL and the log. A member that can't take one, for want of space say, has one offered for a
// part of the time only.
constexpr std::chrono::nanoseconds kPatienceMax = 3 * kOfferIdle;
// For so long the log behind an image is kept for a member that has installed it.
constexpr auto kCatchUp = std::chrono::minutes(10);

}  // namespace

bool has_caught_up(const raft::PeerStatus& peer, const raft::Status& leader) {
  return peer.match.value + kLagMax >= leader.last_index.value;
}

// ---- offers

void Feeding::offer(const Facts& facts) {
  for (const RaftId peer : facts.engine.take_snapshot_wanted()) wanted_.insert(peer);
  if (wanted_.empty() || making_) return;
  // A cluster just founded is told from its first entry on. Later an image is the faster way, however little the log
  // was cut: what statements did is copied, not done again. Without a base (recovered, imported) the log leads to no
  // membership.
  if (facts.log_first.value == 2 && !facts.record.base_conf.voters.empty() &&
      facts.engine.status().last_index.value <= kReplayEntriesMax) {
    for (const RaftId peer : std::exchange(wanted_, {})) offer_bootstrap(facts, peer);
    return;
  }
  // Several members at once are fed from one image.
  if (offers_.empty() || !usable(facts, offers_.back().snapshot) || facts.now - offers_.back().made >= kOfferAge) {
    if (facts.now < make_again_) return;
    making_ = true;
    return outputs_.make_snapshot();
  }
  for (const RaftId peer : std::exchange(wanted_, {})) offer_image(facts, peer, offers_.back().snapshot);
}

// The receiver starts with the snapshot's membership and applies the conf entries behind it: the snapshot must not be
// older than the membership that goes with it, and the log must go on from it.
bool Feeding::usable(const Facts& facts, const raft::MachineSnapshot& snapshot) const {
  return snapshot.index >= facts.conf_index && snapshot.index.next() >= facts.log_first;
}

// Without an image: the state of a new cluster. The engine sends it only to a member that it names. The receiver
// replays the conf entries behind it and so ends with the true membership. Learners count for no quorum meanwhile.
void Feeding::offer_bootstrap(const Facts& facts, RaftId peer) {
  const MembershipRecord& record = facts.record;
  raft::ConfState conf = record.base_conf;
  if (!conf.contains(peer)) conf.learners.push_back(peer);
  SnapshotData base{.record = {.cluster_id = record.cluster_id,
                               .members = record.base_members,
                               .base_conf = record.base_conf,
                               .base_members = record.base_members,
                               .base_machine = record.base_machine,
                               .secret = record.secret}};
  if (const Member* member = record.members.find(peer)) base.record.members.put(*member);
  provide(facts.engine, peer,
          {.index = Index{1}, .term = Term{1}, .conf_state = std::move(conf), .data = encode(base)});
}

void Feeding::offer_image(const Facts& facts, RaftId peer, const raft::MachineSnapshot& snapshot) {
  const SnapshotData data{.record = facts.record, .source = self_, .machine = snapshot};
  provide(facts.engine, peer,
          {.index = snapshot.index, .term = snapshot.term, .conf_state = facts.conf, .data = encode(data)});
}

void Feeding::provide(raft::RaftEngine& engine, RaftId peer, raft::SnapshotDescriptor&& descriptor) {
  engine.provide_snapshot(peer, std::move(descriptor));
  if (lost_.erase(peer) != 0) engine.report_snapshot(peer, false);
}

void Feeding::made(const Facts& facts, Result<raft::MachineSnapshot>&& made) {
  making_ = false;
  if (!made) {
    make_again_ = facts.now + kMakePause;
    return log::warn("store", "cannot create a snapshot for a node that needs one: " + made.error().text());
  }
  if (!usable(facts, *made)) {  // apply hangs in front of a change of the membership
    make_again_ = facts.now + kMakePause;
    return outputs_.release_snapshot(made->id);
  }
  offers_.push_back({*std::move(made), facts.now, facts.now});
  offer(facts);
}

// ---- transfers

std::vector<Feeding::Offer>::iterator Feeding::find(std::uint64_t image) {
  return std::ranges::find(offers_, image, [](const Offer& offer) { return offer.snapshot.id; });
}

std::vector<RaftId> Feeding::pass(std::vector<raft::Message>& messages, SteadyTime now) {
  std::vector<RaftId> delivered;
  std::erase_if(messages, [&](const raft::Message& message) {
    if (message.type != raft::MessageType::Snapshot || !message.snapshot) return false;
    const auto data = decode_snapshot_data(*message.snapshot);
    const std::uint64_t id = data ? data->machine.id : 0;
    // The bootstrap snapshot travels inside its message: sent is delivered, or lost like any message. The engine sends
    // nothing more to a member until it hears of the end of a snapshot.
    if (id == 0) return delivered.push_back(message.to), false;
    const auto offer = find(id);
    if (offer == offers_.end()) {
      wanted_.insert(message.to);
      lost_.insert(message.to);
      return true;
    }
    offer->used = now;
    const auto patience = patience_.find(message.to);
    transfers_[message.to] = {id, patience == patience_.end() ? SteadyTime() : now + patience->second};
    return false;
  });
  return delivered;
}

void Feeding::used(std::uint64_t id, SteadyTime now) {
  if (const auto offer = find(id); offer != offers_.end()) offer->used = now;
  for (auto& [peer, transfer] : transfers_)
    if (transfer.image == id) transfer.patient_until = {}, patience_.erase(peer);
}

// A member that was fed from one of them is given up by expire(), and offered another.
void Feeding::disown() {
  for (const Offer& offer : offers_) outputs_.release_snapshot(offer.snapshot.id);
  offers_.clear();
  for (auto& [peer, transfer] : transfers_) transfer.patient_until = {};
}

// A receiver that comes back knows nothing of the message that began its transfer. One that was not away goes on with
// it.
void Feeding::unreachable(raft::RaftEngine& engine, RaftId peer) {
  patience_.erase(peer);
  if (transfers_.erase(peer) != 0) engine.report_snapshot(peer, false);
}

void Feeding::expire(const Facts& facts, const Contacts& contacts) {
  const bool leads = facts.engine.role() == raft::Role::Leader;
  if (!leads) catching_up_.clear(), patience_.clear();
  const bool feeds = leads && !(transfers_.empty() && catching_up_.empty());
  const raft::Status status = feeds ? facts.engine.status() : raft::Status();
  follow_catch_up(status, contacts, facts.now);
  end_transfers(facts, status);
  std::erase_if(offers_, [&](const Offer& offer) {
    if (facts.now - offer.used < kOfferIdle) return false;
    outputs_.release_snapshot(offer.snapshot.id);
    return true;
  });
}

void Feeding::follow_catch_up(const raft::Status& status, const Contacts& contacts, SteadyTime now) {
  catch_up_from_ = Index{UINT64_MAX};
  for (const raft::PeerStatus& peer : status.peers) {
    const auto since = catching_up_.find(peer.id);
    if (since == catching_up_.end()) continue;
    const auto contact = contacts.find(peer.id);
    const bool silent = contact == contacts.end() || now - contact->second > kTransferIdle;
    if (silent || has_caught_up(peer, status) || now - since->second > kCatchUp)
      catching_up_.erase(since);
    else
      catch_up_from_ = std::min(catch_up_from_, peer.match.next());
  }
}

void Feeding::end_transfers(const Facts& facts, const raft::Status& status) {
  const bool leads = facts.engine.role() == raft::Role::Leader;
  const auto installs = [&](RaftId id) {
    return std::ranges::any_of(status.peers, [id](const auto& peer) { return peer.id == id && peer.snapshotting; });
  };
  std::erase_if(transfers_, [&](const auto& entry) {
    const auto& [peer, transfer] = entry;
    const auto offer = find(transfer.image);
    const bool held = offer != offers_.end();
    if (!installs(peer)) {  // it has the image, or we lead no more: a member that still reads says so
      // Were the log cut behind the image now, the member would need another one, and another.
      if (leads) catching_up_[peer] = facts.now;
      if (leads && held) catch_up_from_ = std::min(catch_up_from_, offer->snapshot.index.next());
      if (held) offer->used = std::min(offer->used, facts.now - kOfferIdle + kOfferDone);
      patience_.erase(peer);
      return true;
    }
    if (facts.now < transfer.patient_until || (held && facts.now - offer->used < kTransferIdle)) return false;
    std::chrono::nanoseconds& patience = patience_[peer];
    patience = std::clamp<std::chrono::nanoseconds>(2 * patience, 2 * kTransferIdle, kPatienceMax);
    // The message was lost, or the receiver died. Until the engine hears so it sends the member nothing.
    facts.engine.report_snapshot(peer, false);
    return true;
  });
}

Index Feeding::log_needed() const {
  Index needed = catch_up_from_;
  for (const Offer& offer : offers_) needed = std::min(needed, offer.snapshot.index.next());
  return needed;
}

Result<> Feeding::check_invariants() const {
  if (!std::ranges::includes(wanted_, lost_))
    return fail(Errc::Internal, "feeding 1: a member waits for a snapshot that nobody is to make");
  for (auto offer = offers_.begin(); offer != offers_.end(); ++offer) {
    const auto same = [offer](const Offer& other) { return other.snapshot.id == offer->snapshot.id; };
    if (std::any_of(offers_.begin(), offer, same)) return fail(Errc::Internal, "feeding 2: an image is held twice");
    if (offer != offers_.begin() && std::prev(offer)->made > offer->made)
      return fail(Errc::Internal, "feeding 2: an older image follows a newer one");
  }
  return {};
}

}  // namespace rq::replica
