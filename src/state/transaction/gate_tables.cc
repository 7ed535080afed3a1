// The table locks between the holder of a Gate's turn and its sharers (docs/design/0040-table-locks.md).
#include <utility>

#include "transaction/conflict.h"
#include "transaction/gate_state.h"

namespace rq::transaction {
namespace {

// After so long, a wait for tables may be a deadlock that includes row locks, which the gate does not see.
constexpr auto kDeadlockTime = std::chrono::seconds(1);
constexpr auto kDrainTime = std::chrono::seconds(1);  // a pause waits for the transactions that are younger

}  // namespace

// A sharer with the exclusive lock commits SQL, which depends on the whole schema.
bool Gate::State::HeldBack::waits_for(const Party& sharer) const {
  if (is_doubted || !uses.written.is_all() || !uses.scope || !sharer.has_table_locks) return meets(sharer.held.used);
  return sharer.is_committing || sharer.locked.written.is_all() || uses.scope->conflicts_with(sharer.locked);
}

void Gate::State::want_tables(Party& party, const sql::TableUse& uses, bool has_locking_clause) {
  Party::Hold& hold = *party.hold;
  if (party.shares != Sharer::No) {
    party.held.add(uses);
    hold.tables = uses.used;
    const bool is_plain_query = uses.written.empty() && party.shares == Sharer::Transaction;
    hold.wanted = party.is_exclusive   ? sql::TableLocks::everything()
                  : has_locking_clause ? sql::TableLocks{uses.used, uses.used}
                  : is_plain_query     ? sql::TableLocks()
                                       : sql::TableLocks{uses.used, uses.written};
    return;
  }
  party.asked.add(uses);
  if (party.has_table_locks && (party.is_exclusive || party.asked.used.is_all()))
    party.asked.add({.used = sql::TableSet::all(), .scope = sql::TableLocks{.used = {"sqlite_schema"}}});
  hold.wanted = party.asked.locks();
  hold.is_current = party.has_pause && hold.view;
  const SteadyTime now = clock.now();
  const bool is_limited = !party.wait.per_holder && !party.asked.used.is_all();
  hold.wait = {.since = now, .until = is_limited ? now + party.wait.limit : SteadyTime::max()};
  if (!party.wants_pause()) return;
  hold.wait.priority = Priority(kDrainTime);
  for (Party* const sharer : sharers) sharer->is_slow = sharer->is_slow || now - sharer->shares_since >= kDrainTime;
}

bool Gate::State::waits_for_slow_sharer(const Party& party) const {
  return std::ranges::any_of(sharers, [&](const Party* one) { return one->is_slow && party.needs_tables_of(*one); });
}

// The holder gets all its tables at once.
void Gate::State::grant_tables(Gate& gate, Calls& calls) {
  if (!holder_wants_tables()) return;
  Party& party = parties.at(holder);
  if (reserved_until && !party.is_replaying) return;
  Party::Hold& hold = *party.hold;
  const auto must_wait = [&] {
    return std::ranges::any_of(sharers, [&party](const Party* sharer) { return party.waits_for(*sharer); });
  };
  const bool excluded_sharers = party.excludes_sharers();
  if (must_wait() && std::exchange(party.has_pause, false)) {  // they need to commit
    party.held = {party.locked.used, party.locked.written};
    hold.is_current = false;
    hold.wait.gave_way = true;
  }
  if (must_wait()) update_priority(party);
  if (!must_wait()) {
    party.locked = *std::exchange(hold.wanted, std::nullopt);
    party.held.add(party.asked);
    party.has_had_pause = party.has_pause = party.asked.used.is_all();
    hold.in_the_way = count_in_the_way(party);
  } else if (clock.now() >= hold.wait.until) {
    lose(gate, party, table_timeout(party.wait.limit), calls);
  } else if (must_give_way(party)) {
    give_way(party);
    pass_on(gate, calls);
  } else if (excluded_sharers && !party.excludes_sharers()) {
    pass_on(gate, calls);
  }
}

void Gate::State::update_priority(Party& party) {
  Priority& priority = party.hold->wait.priority;
  if (priority.has_expired(clock.now())) {
    for (Party* const sharer : sharers) sharer->is_slow = sharer->is_slow || party.waits_for(*sharer);
  }
  priority.update(clock.now(), !waits_for_slow_sharer(party));
}

// Every deadlock with the holder includes a sharer that waits for its tables, so giving way ends them all. A migration
// could fail by it, and does so only if a sharer that it needs is waiting too.
bool Gate::State::must_give_way(const Party& party) const {
  const auto any_sharer = [this](const auto& is) {
    return std::ranges::any_of(sharers, [&is](const Party* one) { return is(*one); });
  };
  const auto is_blocked = [&party](const Party& one) { return party.blocks(one); };
  if (any_sharer([&](const Party& one) { return is_blocked(one) && party.needs_tables_of(one); })) return true;
  const bool may_park = !party.wait.keeps_turn && waits_for_slow_sharer(party);
  if (party.locked.used.empty() && may_park) return true;
  const SteadyTime long_ago = clock.now() - kDeadlockTime;
  if (party.hold->wait.since > long_ago) return false;
  if (party.has_had_pause) {
    const auto may_wait = [&](const Party& one) { return !one.idle_since && one.working_since <= long_ago; };
    return any_sharer(is_blocked) &&
           any_sharer([&](const Party& one) { return party.needs_tables_of(one) && may_wait(one); });
  }
  const auto is_delayed = [&party](const HeldBack& one) { return one.meets(party.held.used); };
  return may_park || any_sharer(is_blocked) || std::ranges::any_of(held_back, is_delayed);
}

// Behind a slow sharer, it also gives up the turn.
void Gate::State::give_way(Party& party) {
  const bool is_long = party.locked.used.empty() || clock.now() - party.hold->wait.since >= kDeadlockTime;
  if (!party.locked.used.empty()) {
    party.hold->wait.gave_way = true;
    ++stats.ways_given;
  }
  party.held = {};
  party.locked = {};
  if (is_long && !party.wait.keeps_turn && waits_for_slow_sharer(party)) {
    party.at = Party::At::Parked;
    parked.push_back(std::exchange(holder, 0));
  }
}

bool Gate::State::grant_tables_to_sharer(Party& sharer) const {
  if (!sharer.wants_tables()) return true;
  if (const Party* const party = this->party(holder)) {
    const sql::TableLocks& wanted = *sharer.hold->wanted;
    const bool is_behind = party->wants_tables() && party->hold->wait.priority.is_active() &&
                           !party->waits_for(sharer) &&
                           (party->wants_pause() ? !wanted.used.empty() : party->hold->wanted->conflicts_with(wanted));
    if (is_behind || party->blocks(sharer)) return false;
  }
  sharer.locked.add(*std::exchange(sharer.hold->wanted, std::nullopt));
  return true;
}

// The holder's question is answered when nothing is under way to what it holds.
void Gate::State::settle_hold(std::uint64_t counted, const Log& log, Calls& calls) {
  Party* const party = this->party(holder);
  if (party == nullptr || !party->hold || party->hold->wanted) return;
  Party::Hold& hold = *party->hold;
  const Index term_start = log.term_start();
  awaits_term_start = log.applied() < term_start;
  if ((counted & kUnderWay) != 0 || hold.in_the_way > 0 || awaits_term_start) return;
  const sql::TableSet& tables = party->has_pause ? party->held.used : party->locked.used;
  const bool moves = hold.moves || (!hold.is_current && is_old(hold.view, tables, counted, term_start));
  const View view = !moves ? View::Good : hold.wait.gave_way ? View::MoveAfterGivingWay : View::Move;
  if (moves && hold.view && !hold.moves && ++party->moves == kMovesMax) {
    hold.moves = true;
    party->held.used.add_all();
    hold.in_the_way = count_in_the_way(*party);
    if (hold.in_the_way > 0) return;
  }
  calls.push_back([told = std::move(hold.told), view] { told(view); });
  party->hold.reset();
}

// The commits of other sharers are not in the way, because row locks cover them.
void Gate::State::settle_shared_holds(std::uint64_t counted, const Log& log, Calls& calls) {
  for (Party* const party : sharers) {
    if (!party->hold || (reserved_until && !party->is_replaying) || !grant_tables_to_sharer(*party)) continue;
    Party::Hold& hold = *party->hold;
    const Index term_start = log.term_start();
    awaits_term_start = log.applied() < term_start;
    const auto in_the_way = [&](const auto& one) {
      return !one.second.released && (one.second.written.is_all() || one.second.written.meets(hold.tables));
    };
    if ((counted & kUnderWay) != 0 || awaits_term_start || std::ranges::any_of(under_way, in_the_way)) continue;
    // A statement that does not compile has no tables, but depends on the schema.
    const bool moves = is_old(hold.view, hold.tables, counted, term_start) || hold.view->all_written != all_written;
    const View view = moves ? View::Move : View::Good;
    party->all_written = all_written;
    calls.push_back([told = std::move(hold.told), view] { told(view); });
    party->hold.reset();
  }
}

}  // namespace rq::transaction
