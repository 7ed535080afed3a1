// The order in which a Gate passes writes and gives turns, and the time limits of both.
#include <utility>

#include "base/go_text.h"
#include "transaction/conflict.h"
#include "transaction/gate_state.h"

namespace rq::transaction {
namespace {

Error held_too_long(const Gate::Limits& limits, std::size_t held_back) {
  return {Errc::Timeout,
          "the transaction was rolled back: it held the write lock for too long while other writers were waiting (" +
              (held_back > limits.held_back_max ? "at most " + std::to_string(limits.held_back_max) + " may wait)"
                                                : "-tx-turn-timeout is " + go_duration_text(limits.turn) + ")")};
}

}  // namespace

SteadyTime Gate::State::next_deadline() const {
  SteadyTime next = SteadyTime::max();
  if (!expiries.empty() && expiries.begin()->first != SteadyTime::max()) next = earliest(expiries.begin()->first);
  if (anybody_may_wait_for_sharers() || !parked.empty()) next = std::min(next, clock.now() + kLookAtSharers);
  if (!sharers.empty() && (!open.empty() || awaits_term_start)) next = std::min(next, clock.now() + kLookAgain);
  if (reserved_until) next = std::min(next, *reserved_until);
  if (holder == 0) return next;
  const Party& party = parties.at(holder);
  if (party.at == Party::At::Has && anybody_waits()) next = std::min(next, earliest(held_since + limits.turn));
  if (party.hold && (!open.empty() || awaits_term_start)) next = std::min(next, clock.now() + kLookAgain);
  return next;
}

// ---- writes

void Gate::State::leave(Gate& gate, std::uint64_t number, Calls& calls) {
  const auto found = under_way.find(number);
  Party* const party = this->party(holder);
  if (party != nullptr && party->hold && !party->hold->wanted && party->must_see(found->second))
    --party->hold->in_the_way;
  const sql::TableSet written_by = std::move(found->second.written);
  if (found->second.released) calls.push_back(std::bind_front(std::move(found->second.released), true));
  under_way.erase(found);
  note_written(written_by);
  if (!written_by.is_all()) return;
  --all_under_way;
  sql::TableSet in_use;
  for (const Party* const sharer : sharers)
    if (sharer->at == Party::At::Has) in_use.add(sharer->locked.used);
  gate.log_.schema_changed(in_use);
  if (!sharers.empty()) pass_on(gate, calls);  // those that it has put in doubt
}

// Those that were open and are over by now. The value: how many of them were only counted.
std::uint64_t Gate::State::end_open(Gate& gate, Index applied, Calls& calls) {
  std::uint64_t counted = 0;
  std::erase_if(open, [&](const Open& one) {
    if (applied < one.until) return false;
    for (const std::uint64_t number : one.numbers) number == 0 ? void(++counted) : leave(gate, number, calls);
    return true;
  });
  return counted;
}

bool Gate::State::sharers_hold(const HeldBack& write) const {
  return std::ranges::any_of(sharers, [&write](const Party* sharer) { return write.waits_for(*sharer); });
}

bool Gate::State::waits_for_slow_sharer(const HeldBack& write) const {
  return std::ranges::any_of(sharers, [&write](const Party* one) { return one->is_slow && write.waits_for(*one); });
}

// Then nobody gets the turn.
bool Gate::State::write_waits_for_sharers() const {
  const auto waits = [this](const HeldBack& one) {
    return one.entered && one.drains && sharers_hold(one) && !waits_for_slow_sharer(one);
  };
  return !sharers.empty() && std::ranges::any_of(held_back, waits);
}

// Writes must not keep each other from committing in groups after the transactions have gone.
std::size_t Gate::State::room_for_sharing_writes() const {
  const auto writes = static_cast<std::size_t>(std::ranges::count(sharers, Sharer::Write, &Party::shares));
  if (writes == sharers.size() || turn_waits_for_all_sharers() || write_waits_for_sharers()) return 0;
  return kSharingWritesMax - std::min(writes, kSharingWritesMax);
}

// False: it has to wait. A schema change that its compiler may not have seen can have brought a trigger.
bool Gate::State::route_write(Gate& gate, HeldBack& write, std::optional<std::size_t>& room, Calls& calls) {
  write.is_doubted = !write.uses.written.empty() && (all_under_way > 0 || all_written > write.compiled.named);
  if (reserved_until && !write.uses.written.empty()) return false;
  const bool meets_sharers = sharers_hold(write);
  if (!meets_sharers && (holder == 0 || !write.meets(parties.at(holder).held.used))) {
    auto pass = std::make_shared<Pass>(Pass(&gate, name(write.written())));
    calls.emplace_back([entered = std::exchange(write.entered, nullptr), pass] { entered(std::move(*pass)); });
    return true;
  }
  write.drains = write.drains || !write.detours.share;
  if (!meets_sharers) return false;
  if (write.detours.share && !room) room = room_for_sharing_writes();
  std::function<void()> detour;
  if (write.detours.recompile && write.is_doubted && all_under_way == 0) {
    detour = std::move(write.detours.recompile);
  } else if (write.detours.share && *room != 0 && (!write.drains || waits_for_slow_sharer(write))) {
    --*room;
    detour = std::bind_front(std::move(write.detours.share), std::move(write.uses));
  } else {
    write.drains = true;
    return false;
  }
  calls.emplace_back([detour = std::move(detour), unused = std::exchange(write.entered, nullptr)] { detour(); });
  return true;
}

void Gate::State::pass_writes(Gate& gate, Calls& calls) {
  drop_withdrawn(calls);
  std::optional<std::size_t> room;
  for (HeldBack& one : held_back) route_write(gate, one, room, calls);
  std::erase_if(held_back, [](const HeldBack& one) { return !one.entered; });
}

// Without table locks, no sharer becomes slow: an idle one is rolled back instead.
void Gate::State::update_priority_of_writes() {
  const auto drains = [this](const HeldBack& one) { return one.drains && sharers_hold(one); };
  if (std::ranges::none_of(held_back, drains)) return void(priority_of_writes = {});
  for (Party* const sharer : sharers) {
    const auto waits_for_it = [sharer](const HeldBack& one) { return one.drains && one.waits_for(*sharer); };
    if (sharer->has_table_locks && priority_of_writes.has_expired(clock.now()))
      sharer->is_slow = sharer->is_slow || std::ranges::any_of(held_back, waits_for_it);
  }
  priority_of_writes.update(clock.now(), write_waits_for_sharers());
}

void Gate::State::drop_withdrawn(Calls& calls) {
  for (HeldBack& one : held_back)
    if (one.withdrawn && one.withdrawn())
      calls.push_back([entered = std::exchange(one.entered, nullptr)] { entered({}); });
  std::erase_if(held_back, [](const HeldBack& one) { return !one.entered; });
}

// ---- turns

void Gate::State::end_idle_sharers(Gate& gate, Calls& calls) {
  pass_on(gate, calls);  // whoever was first may have given up
  if (!anybody_may_wait_for_sharers()) return;
  const SteadyTime now = clock.now();
  const bool all_must_end = turn_waits_for_all_sharers() || std::ranges::any_of(sharers, &Party::is_exclusive);
  for (Party* const party : std::vector(sharers)) {
    const auto waits_for_it = [party](const HeldBack& one) { return one.waits_for(*party); };
    if (!all_must_end && std::ranges::none_of(held_back, waits_for_it)) continue;
    const bool is_overdue = !party->has_table_locks && party->idle_since &&
                            party->idle + (now - *party->idle_since) >= limits.turn;
    if (party->at != Party::At::Has || !(is_overdue || held_back.size() > limits.held_back_max)) continue;
    ++stats.turns_lost;
    lose(gate, *party,
         party->has_table_locks ? displaced(limits.held_back_max) : held_too_long(limits, held_back.size()), calls);
  }
}

void Gate::State::end_withdrawn_sharers(Gate& gate, Calls& calls) {
  for (Party* const party : std::vector(sharers))
    if (party->at == Party::At::Has && party->withdrawn && party->withdrawn())
      lose(gate, *party, {Errc::Canceled, {}}, calls);
}

// First the holder: those who have waited as long as its turn may have theirs now.
void Gate::State::end_overdue(Gate& gate, Calls& calls) {
  if (reserved_until && (clock.now() >= *reserved_until || held_back.size() > limits.held_back_max)) {
    reserved_until.reset();
    pass_on(gate, calls);
  }
  for (const std::uint64_t id : std::vector(parked)) {
    Party& party = parties.at(id);
    if (party.at == Party::At::Parked && clock.now() >= party.hold->wait.until)
      lose(gate, party, table_timeout(party.wait.limit), calls);
  }
  const SteadyTime now = idle_time();
  if (holder != 0 && anybody_waits() && parties.at(holder).at == Party::At::Has &&
      ((!paused_at && now - held_since >= limits.turn) || held_back.size() > limits.held_back_max)) {
    if (Party& party = parties.at(holder); party.activity == Turn::Activity::Yielding) {
      party.at = Party::At::Yielded;
      holder = 0;
      pass_on(gate, calls);
    } else {
      ++stats.turns_lost;
      lose(gate, party, held_too_long(limits, held_back.size()), calls);
    }
  }
  while (!expiries.empty() && expiries.begin()->first <= now) {
    const std::uint64_t id = expiries.begin()->second;
    Party& party = parties.at(id);
    if (party.wait.per_holder && held_since + party.wait.limit > now) {
      expiries.erase(expiries.begin());
      expiries.emplace(party.until = held_since + party.wait.limit, id);
      continue;
    }
    dequeue(id);
    party.at = Party::At::Over;
    calls.push_back([taken = std::move(party.taken), limit = go_duration_text(party.wait.limit)] {
      taken(fail({.code = Errc::Busy,
                  .detail = "timed out waiting for the write lock, which other transactions hold; retry later "
                            "(the limit is " +
                            limit + "; PRAGMA busy_timeout raises it)",
                  .cause = Cause::Locked}));
    });
  }
}

void Gate::State::lose(Gate& gate, Party& party, const Error& why, Calls& calls) {
  party.at = Party::At::Over;
  if (party.hold) calls.push_back([told = std::move(party.hold->told), why] { told(fail(why)); });
  party.hold.reset();
  if (party.lost) calls.push_back([lost = std::move(party.lost), why] { lost(why); });
  if (party.released) calls.push_back(std::bind_front(std::exchange(party.released, nullptr), false));
  if (&party == this->party(holder)) holder = 0;
  std::erase(sharers, &party);
  std::erase_if(parked, [&](std::uint64_t id) { return &parties.at(id) == &party; });
  pass_on(gate, calls);
}

// Tables have become free: first the writes that were held back, then the next transactions.
void Gate::State::pass_on(Gate& gate, Calls& calls) {
  if (!reserved_until) pass_writes(gate, calls);
  give_turns(gate, calls);
}

// Of a replay. False: it has to wait like any other.
bool Gate::State::give_reserved_turn(Gate& gate, std::uint64_t id, Calls& calls) {
  Party& party = parties.at(id);
  const bool is_serial = party.shares == Sharer::No;
  if (is_serial ? holder != 0 || !(party.has_table_locks || sharers.empty()) : holder_excludes_sharers()) return false;
  give_turn(id, calls);
  const bool leaves_reservation = !is_serial || (party.has_table_locks && reserved_for_sharers);
  if (leaves_reservation) return true;
  reserved_until.reset();
  party.held.used.add_all();
  give_turns(gate, calls);
  return true;
}

// In order, except that sharers pass those who wait only for the holder.
void Gate::State::give_turns(Gate& gate, Calls& calls) {
  if (reserved_until || write_waits_for_sharers()) return;
  const auto is_ready = [this](std::uint64_t id) { return !waits_for_slow_sharer(parties.at(id)); };
  if (const auto ready = holder == 0 ? std::ranges::find_if(parked, is_ready) : parked.end(); ready != parked.end()) {
    holder = *ready;
    parked.erase(ready);
    parties.at(holder).at = Party::At::Has;
    held_since = idle_time();
  }
  for (std::size_t next = 0; next < queue.size() && !holder_excludes_sharers();) {
    const std::uint64_t id = queue[next];
    const Party& party = parties.at(id);
    if (party.shares == Sharer::No && !party.has_table_locks && (holder != 0 || !sharers.empty())) break;
    if (party.shares == Sharer::No && holder != 0) {
      ++next;
    } else {
      give_turn(id, calls);
      dequeue(id);
    }
  }
  if (holder == 0 && sharers.empty()) gate.counted_.fetch_and(~kTaken);
}

void Gate::State::give_turn(std::uint64_t id, Calls& calls) {
  Party& party = parties.at(id);
  party.shares == Sharer::No ? void(holder = id) : sharers.push_back(&party);
  if (holder == id || holder == 0) held_since = idle_time();
  party.at = Party::At::Has;
  party.shares_since = party.working_since = clock.now();
  calls.push_back([taken = std::move(party.taken)] { taken({}); });
}

}  // namespace rq::transaction
