#include "catalog/coordinator_rules.h"

#include <tuple>
#include <utility>

#include "catalog/placement_rules.h"

namespace rq::catalog {
namespace {

constexpr std::uint32_t kRecoveryStepMax = 1U << 20;
constexpr std::chrono::seconds kUnreadCopyTimeout{20};

// The coordinator's knowledge of one database.
struct Facts {
  const Observed& observed;
  const Status& status;
  const Entry& entry;
  const Group* group;  // null: no leader

  [[nodiscard]] bool unchanged_for(std::chrono::seconds time) const {
    const auto found = observed.unchanged.find(entry.id);
    return found != observed.unchanged.end() && found->second >= time;
  }
  [[nodiscard]] const Copy* copy_on(const NodeId& node) const {
    const auto report = observed.reports.find(node);
    if (report == observed.reports.end()) return nullptr;
    const auto copy = report->second.copies.find(entry.id);
    return copy == report->second.copies.end() ? nullptr : &copy->second;
  }
  // A node that has closed its copy because of the entry's present state does not open it again in that state.
  [[nodiscard]] bool closed_on(const NodeId& node) const {
    const auto report = observed.reports.find(node);
    const Copy* const copy = copy_on(node);
    return report != observed.reports.end() && report->second.version >= entry.changed &&
           (copy == nullptr || !copy->open);
  }
  [[nodiscard]] bool closed_on_all(const Nodes& nodes) const {
    return std::ranges::all_of(
        nodes, [this](const NodeId& node) { return !status.members.contains(node) || closed_on(node); });
  }
};

// A majority of the wanted voters has joined, and so have all that are up unless they take long. A write needs a
// majority of those that have joined: with three of five, it is synced on two.
bool is_replicated(const Facts& facts) {
  const Entry& entry = facts.entry;
  if (facts.group == nullptr || facts.group->max_bytes != entry.max_bytes) return false;
  Nodes joined;
  for (const NodeId& node : facts.group->voters)
    if (const Copy* const copy = facts.copy_on(node); copy != nullptr && copy->complete) joined.insert(node);
  const bool all = overlap(entry.voters, joined) == overlap(entry.voters, facts.status.live);
  return is_majority(joined, entry.voters) && (all || facts.unchanged_for(kPatience));
}

// Nobody founds a group a second time: its data could be replaced by an empty database. A retry takes a new ID.
bool creation_failed(const Facts& facts) {
  const Copy* const founder = facts.copy_on(facts.entry.founder);
  const bool unfounded = facts.group == nullptr && (founder == nullptr || founder->voters.empty());
  return facts.unchanged_for(unfounded ? kFoundingTimeout : kCreationTimeout);
}

// A group that was moving may have gone on to any configuration that includes its old voters or its new ones (drop()
// keeps them as `learners`). The copies that may still be open must not be a majority of any of these.
bool is_dropped(const Facts& facts) {
  const Entry& entry = facts.entry;
  Nodes closed, open;
  for (const Nodes* const nodes : {&entry.voters, &entry.learners})
    for (const NodeId& node : *nodes) (facts.closed_on_all({node}) ? closed : open).insert(node);
  return facts.closed_on_all(facts.status.live) && overlap(entry.voters, closed) >= open.size() &&
         (entry.learners.empty() || overlap(entry.learners, closed) >= open.size());
}

// Only logs that no longer grow can be compared. The newest has every entry that any of them knows to be committed.
void choose_founder(const Facts& facts, std::uint64_t random, Entry& entry) {
  // After peers.json all members are known to survive, and one that the database was leaving may have the newest log.
  if (!facts.closed_on_all(entry.check_quorum ? facts.status.members : facts.status.live) ||
      !facts.closed_on_all(entry.voters) || !facts.closed_on_all(entry.learners))
    return;
  // A copy that could not be read may still have the newest log, and its node will try again.
  const auto is_unread = [&facts](const NodeId& node) {
    const Copy* const copy = facts.copy_on(node);
    return copy != nullptr && !copy->error.empty() && !copy->last_index;
  };
  if (std::ranges::any_of(facts.status.live, is_unread) && !facts.unchanged_for(kUnreadCopyTimeout)) return;
  const auto rank = [](const Copy& copy) { return std::tie(copy.recovery, copy.last_term, copy.last_index); };
  const Copy* best = nullptr;
  for (const NodeId& node : facts.status.live) {
    const Copy* const copy = facts.copy_on(node);
    if (copy == nullptr || !copy->last_index || (best != nullptr && rank(*copy) <= rank(*best))) continue;
    best = copy;
    entry.founder = node;
  }
  if (best == nullptr) {
    entry.state = State::Lost;
    entry.check_quorum = false;
    return;
  }
  entry.recovery = std::max(entry.recovery, best->recovery) + 1 +
                   static_cast<std::uint32_t>((random ^ entry.id.value) % kRecoveryStepMax);
}

bool founder_is_gone(const Facts& facts) {
  const NodeId& founder = facts.entry.founder;
  return facts.group == nullptr && facts.closed_on_all({founder}) && facts.copy_on(founder) == nullptr;
}

// False: the entry is to be forgotten.
bool advance(const Facts& facts, std::uint64_t random, Entry& entry) {
  if (entry.state == State::Dropping) return !is_dropped(facts);
  if (entry.state == State::Ready) {
    if (!entry.check_quorum) return true;
    const bool superseded = has_newer_copy(facts.observed, entry);
    if (superseded || (facts.group == nullptr && facts.unchanged_for(kPatience)))
      begin_recovery(entry);
    else
      entry.check_quorum = facts.group == nullptr;
  } else if (entry.state == State::Recovering && entry.founder.empty()) {
    choose_founder(facts, random, entry);
  } else if (entry.state != State::Lost && is_replicated(facts)) {
    entry.state = State::Ready;
    entry.founder.clear();
    entry.check_quorum = false;
  } else if (entry.state == State::Recovering && founder_is_gone(facts)) {
    begin_recovery(entry);
  }
  return entry.state != State::Creating || !creation_failed(facts);
}

// Otherwise its nodes say where its copies are, which a drop or a recovery needs to know.
bool may_move(const Entry& entry) {
  return entry.state == State::Ready ? !entry.check_quorum : entry.state != State::Dropping && !entry.founder.empty();
}

// Its voters may have new IDs. Until they have found each other nothing can move, and it is not known which they are.
bool is_regrouping(const Status& status, const Entry& entry) {
  return entry.state == State::Ready && entry.replicas != 0 && status.group(entry.id) == nullptr &&
         (status.live != status.members || !status.relocated.empty());
}

// Silence is no evidence: the only copy of a database may be on a node that is unreachable for a moment.
bool depends_on(const Facts& facts, const NodeId& node) {
  const Entry& entry = facts.entry;
  if (entry.state == State::Lost || entry.state == State::Dropping) return false;
  if (entry.voters.contains(node) || entry.founder == node) return true;
  const auto is_current = [&](const NodeId& other) {
    return facts.status.live.contains(other) && facts.observed.reports.at(other).version >= entry.changed;
  };
  // A leader with an older catalog may still add the node.
  if (facts.group != nullptr) return facts.group->has(node) || !is_current(facts.group->leader);
  bool excluded = is_current(node) && facts.copy_on(node) == nullptr;
  for (const NodeId& other : facts.status.live) {
    const Copy* const copy = facts.copy_on(other);
    if (copy == nullptr) continue;
    if (copy->voters.contains(node)) return true;
    excluded |= is_current(other) && copy->recovery == entry.recovery && copy->voters == entry.voters;
  }
  return !excluded;
}

}  // namespace

void note_cluster(Catalog& catalog, const Observed& observed) {
  std::erase_if(catalog.leaving, [&](const auto& one) {
    const auto member = observed.members.find(one.first);
    return member == observed.members.end() || member->second.raft_id != one.second;
  });
  if (std::exchange(catalog.cluster_id, observed.cluster_id) == observed.cluster_id) return;
  for (auto& [name, entry] : catalog.databases) {
    // The loss may have taken the end of a creation from the catalog, and with it the right to abandon the database.
    if (entry.state == State::Creating || entry.state == State::Recovering) begin_recovery(entry);
    entry.check_quorum = entry.state == State::Ready || entry.state == State::Recovering;
  }
}

void begin_recovery(Entry& entry) {
  entry.state = State::Recovering;
  entry.founder.clear();
}

bool has_newer_copy(const Observed& observed, const Entry& entry) {
  return std::ranges::any_of(observed.reports, [&](const auto& one) {
    const auto copy = one.second.copies.find(entry.id);
    return copy != one.second.copies.end() && copy->second.recovery > entry.recovery;
  });
}

void forget(Catalog& catalog, DatabaseId id) {
  std::erase_if(catalog.databases, [id](const auto& one) { return one.second.id == id; });
  catalog.dropped.push_back(id);
  if (catalog.dropped.size() > kDroppedMax) catalog.dropped.erase(catalog.dropped.begin());
}

Catalog numbered(const Catalog& before, Catalog after) {
  if (after == before) return after;
  after.version = before.version + 1;
  for (auto& [name, entry] : after.databases)
    if (const Entry* const old = before.find(name); old == nullptr || *old != entry) entry.changed = after.version;
  return after;
}

Catalog next_catalog(const Catalog& catalog, const Observed& observed, std::uint64_t random) {
  if (catalog.version == 0 || !observed.settled) return catalog;
  Catalog next = catalog;
  note_cluster(next, observed);
  if (next != catalog) return numbered(catalog, std::move(next));
  const Status status = status_of(catalog, observed);
  for (const auto& [name, before] : catalog.databases) {
    Entry& entry = next.databases.at(name);
    if (!advance({observed, status, before, status.group(before.id)}, random, entry))
      forget(next, before.id);
    else if (may_move(entry) && !is_regrouping(status, entry))
      place(next, observed, entry);
  }
  if (next == catalog) rebalance(next, observed, status);
  return numbered(catalog, std::move(next));
}

bool is_awaited(const Catalog& catalog, const Observed& observed, const NodeId& node) {
  const Status status = status_of(catalog, observed);
  return std::ranges::any_of(catalog.databases, [&](const auto& one) {
    Entry entry = one.second;
    if (entry.wants(node) || !may_move(entry) || is_regrouping(status, entry)) return false;
    place(catalog, observed, entry);
    return entry.wants(node);
  });
}

bool has_left(const Catalog& catalog, const Observed& observed, const NodeId& node) {
  const Status status = status_of(catalog, observed);
  const auto depends = [&](const auto& one) {
    return depends_on({observed, status, one.second, status.group(one.second.id)}, node);
  };
  return !observed.members.contains(node) || (observed.settled && std::ranges::none_of(catalog.databases, depends));
}

}  // namespace rq::catalog
