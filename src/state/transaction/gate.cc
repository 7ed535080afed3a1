// Invariants, all under State::mutex
//   1. kTaken is set exactly while there is a `holder`, a sharer or a reservation.
//   2. What the holder holds meets no write under way that entered after its tables were granted.
//   3. Nobody is held back, and no transaction waits for the turn, while kTaken is not set.
//   4. The holder's Party::locked conflicts with that of no sharer. While it has all tables, there is no sharer.
//   5. A parked party has a hold() pending, and no tables.
#include "transaction/gate.h"

#include <algorithm>
#include <deque>
#include <set>
#include <unordered_map>
#include <vector>

#include "base/assert.h"
#include "base/go_text.h"
#include "transaction/conflict.h"

namespace rq::transaction {
namespace {

constexpr std::uint64_t kUnderWay = (std::uint64_t{1} << 31) - 1;  // of Gate::counted_
constexpr auto kLookAgain = std::chrono::milliseconds(10);         // whether an open write is over
constexpr std::size_t kTablesMax = 4096;                           // whose last write is known
constexpr std::size_t kSharingWritesMax = 256;                     // more are faster if they wait and commit together
constexpr auto kLookAtSharers = std::chrono::milliseconds(100);
// After so long, a wait for tables may be a deadlock that includes row locks, which the gate does not see.
constexpr auto kDeadlockTime = std::chrono::seconds(1);

bool conflict(const sql::TableUse& one, const sql::TableUse& other) {
  return one.written.meets(other.used) || other.written.meets(one.used);
}

Error held_too_long(const Gate::Limits& limits, std::size_t held_back) {
  return {Errc::Timeout,
          "the transaction was rolled back: it held the write lock for too long while other writers were waiting (" +
              (held_back > limits.held_back_max ? "at most " + std::to_string(limits.held_back_max) + " may wait)"
                                                : "-tx-turn-timeout is " + go_duration_text(limits.turn) + ")")};
}

using Calls = std::vector<std::function<void()>>;  // made when the mutex is free

void make(Calls&& calls) {
  for (const auto& call : calls) call();
}

struct HeldBack {
  sql::TableSet written;
  Gate::Mark compiled;
  std::function<void(Gate::Pass)> entered;
  std::function<bool()> withdrawn;  // may be null
  std::function<void()> share;      // null unless it may still become a sharer
};

// The holder's wait for the tables of sharers.
struct TableWait {
  SteadyTime since, until;
  std::optional<SteadyTime> priority_until = {};  // while it is set, later sharers wait behind the holder
  std::chrono::nanoseconds next_priority = kLookAtSharers;
  bool gave_way = false;
};

struct UnderWay {
  sql::TableSet written;
  std::function<void(bool)> released;  // null unless it is a sharer's
};

struct Party {  // a transaction that wants or has the turn
  enum class At : std::uint8_t { Idle, Waits, Has, Parked, Commits, Yielded, Over } at = At::Idle;
  std::function<void(const Error&)> lost;
  std::function<void(const Result<>&)> taken;
  SteadyTime until;  // Waits: then it is refused, by State::idle_time()
  Gate::Wait wait;
  Gate::Turn::Activity activity = Gate::Turn::Activity::Idle;
  sql::TableUse held;            // against plain writes
  sql::TableUse locked;          // between the holder and the sharers
  bool has_table_locks = false;  // otherwise it can be the holder only without sharers
  int moves = 0;
  struct Hold {  // asked, not answered yet
    std::optional<Gate::Mark> view;
    std::function<void(const Result<Gate::View>&)> told;
    std::size_t in_the_way = 0;                // named writes under way to what is held
    bool moves = false;                        // whatever was written
    sql::TableSet tables = {};                 // of a sharer: those of this statement
    std::optional<sql::TableUse> wanted = {};  // until it is granted; the holder's includes `locked`
    TableWait wait = {};
  };
  std::optional<Hold> hold;
  // Of a sharer.
  Gate::Sharer shares = Gate::Sharer::No;
  std::function<void(bool)> released = nullptr;
  std::function<bool()> withdrawn = nullptr;
  bool is_exclusive = false, is_replaying = false;
  bool is_slow = false;              // it has outlasted the priority of a holder
  std::chrono::nanoseconds idle{0};  // before `idle_since`
  std::optional<SteadyTime> idle_since = {};

  bool wants_tables() const { return hold && hold->wanted; }
  // Of one that is no sharer.
  bool excludes_sharers() const { return !has_table_locks || (wants_tables() ? *hold->wanted : locked).used.is_all(); }
  bool waits_for(const Party& sharer) const {
    return wants_tables() && (excludes_sharers() || conflict(*hold->wanted, sharer.locked));
  }
  bool blocks(const Party& sharer) const { return sharer.wants_tables() && conflict(locked, *sharer.hold->wanted); }
  bool must_see(const UnderWay& write) const { return write.written.meets(write.released ? locked.used : held.used); }
};

}  // namespace

struct Gate::State {
  State(const Clock& clock_of, const Limits& limits_of, std::function<void()> sooner_of)
      : clock(clock_of), limits(limits_of), sooner(std::move(sooner_of)) {}

  const Clock& clock;
  const Limits limits;
  const std::function<void()> sooner;

  mutable std::mutex mutex;  // guards all below
  std::uint64_t newest_id = 0;
  std::unordered_map<std::uint64_t, Party> parties;
  std::uint64_t holder = 0;  // 0: nobody has the turn
  std::vector<Party*> sharers;
  std::vector<std::uint64_t> parked;  // former holders, in order; each gets the turn back when no slow sharer keeps it
  SteadyTime held_since;  // by idle_time()
  std::chrono::nanoseconds paused_for{0};
  std::optional<SteadyTime> paused_at;
  std::set<std::pair<SteadyTime, std::uint64_t>> expiries;  // Party::until of those in the queue
  std::optional<SteadyTime> reserved_until;
  SteadyTime reservation_limit;
  bool reserved_for_sharers = false;
  std::deque<std::uint64_t> queue;
  std::deque<HeldBack> held_back;

  std::uint64_t newest_pass = 0;
  std::unordered_map<std::uint64_t, UnderWay> under_way;       // what named writes change
  std::size_t all_under_way = 0;                               // of these, such as change everything
  std::uint64_t left = 0;                                      // named writes that are through
  std::unordered_map<std::string, std::uint64_t> written;      // table -> `left` when its last write was through
  std::uint64_t all_written = 0;                               // the same of such as change everything

  // Writes whose waiters were told an error, and that may be in the log: it is being asked how far that reaches.
  std::vector<std::uint64_t> in_doubt;
  bool asking = false;
  struct Open {
    Index until;  // when that is applied, they are over
    std::vector<std::uint64_t> numbers;
  };
  std::vector<Open> open;
  bool awaits_term_start = false;  // the holder

  Stats stats;

  Party* party(std::uint64_t id) {
    const auto found = parties.find(id);
    return found == parties.end() ? nullptr : &found->second;
  }
  const Party* party(std::uint64_t id) const { return id == 0 ? nullptr : &parties.at(id); }
  Party& dequeue(std::uint64_t id) {
    queue.erase(std::ranges::find(queue, id));
    Party& party = parties.at(id);
    expiries.erase({party.until, id});
    return party;
  }
  // A clock that stands still while the holder works or waits for earlier writes.
  SteadyTime idle_time() const { return (paused_at ? *paused_at : clock.now()) - paused_for; }
  void pause_or_resume() {
    const Party* const party = this->party(holder);
    const bool pauses = party != nullptr ? party->activity >= Turn::Activity::Working || party->hold
                                         : !sharers.empty() && !reserved_until;
    if (pauses && !paused_at) paused_at = clock.now();
    if (!pauses && paused_at) paused_for += clock.now() - *std::exchange(paused_at, std::nullopt);
  }
  // When idle_time() can reach `time`. It assumes that a pause ends now, so that its end need not wake the owner.
  SteadyTime earliest(SteadyTime time) const {
    if (!paused_at) return time + paused_for;
    return clock.now() + std::max<std::chrono::nanoseconds>(time - idle_time(), kLookAgain);
  }
  bool anybody_waits() const {
    const Party* const party = this->party(holder);
    const auto is_blocked = [party](const Party* sharer) { return party->blocks(*sharer); };
    return !queue.empty() || !held_back.empty() || (party != nullptr && std::ranges::any_of(sharers, is_blocked));
  }
  bool holder_wants_tables() const { return holder != 0 && parties.at(holder).wants_tables(); }
  bool waits_for_slow_sharer(const Party& party) const {
    return std::ranges::any_of(sharers, [&party](const Party* one) { return one->is_slow && party.waits_for(*one); });
  }
  bool holder_excludes_sharers() const { return holder != 0 && parties.at(holder).excludes_sharers(); }
  bool anybody_may_wait_for_sharers() const {
    return !sharers.empty() && !reserved_until &&
           (anybody_waits() || holder_wants_tables() ||
            (sharers.size() > 1 && std::ranges::any_of(sharers, &Party::is_exclusive)));
  }
  bool turn_waits_for_all_sharers() const {
    return holder_excludes_sharers() || std::ranges::any_of(queue, [this](std::uint64_t id) {
             const Party& party = parties.at(id);
             return party.shares == Sharer::No && party.excludes_sharers();
           });
  }
  bool write_waits_for_sharers() const {
    const auto waits = [this](const HeldBack& one) { return !one.share && sharers_hold(one.written); };
    return !sharers.empty() && std::ranges::any_of(held_back, waits);
  }
  bool sharers_hold(const sql::TableSet& tables) const {
    return std::ranges::any_of(sharers, [&tables](const Party* party) { return tables.meets(party->held.used); });
  }
  bool is_held(const sql::TableSet& tables) const {
    if (reserved_until) return !tables.empty();
    return (holder != 0 && tables.meets(parties.at(holder).held.used)) || sharers_hold(tables);
  }
  // Writes must not keep each other from committing in groups after the transactions have gone.
  std::size_t room_for_sharing_writes() const {
    const auto writes = static_cast<std::size_t>(std::ranges::count(sharers, Sharer::Write, &Party::shares));
    if (writes == sharers.size() || turn_waits_for_all_sharers() || write_waits_for_sharers()) return 0;
    return kSharingWritesMax - std::min(writes, kSharingWritesMax);
  }

  std::uint64_t name(sql::TableSet&& tables, std::function<void(bool)> released = nullptr) {
    if (tables.is_all()) ++all_under_way;
    under_way.emplace(++newest_pass, UnderWay{std::move(tables), std::move(released)});
    return newest_pass;
  }
  // A schema change that the compiler of the statement may not have seen can have brought a trigger.
  void doubt(sql::TableSet& tables, const Mark& compiled) const {
    if (!tables.empty() && (all_under_way > 0 || all_written > compiled.named)) tables.add_all();
  }
  bool written_since(const sql::TableSet& tables, const Mark& mark) const {
    if (tables.empty()) return false;
    if (all_written > mark.named) return true;
    if (tables.is_all()) return left > mark.named;
    return std::ranges::any_of(tables.names(), [&](const std::string& table) {
      const auto found = written.find(table);
      return found != written.end() && found->second > mark.named;
    });
  }
  void note_written(const sql::TableSet& tables) {
    ++left;
    if (tables.is_all()) all_written = left;
    for (const std::string& table : tables.names()) written[table] = left;
    if (written.size() <= kTablesMax) return;
    written.clear();
    all_written = left;
  }
  std::size_t count_in_the_way(const Party& party) const {
    return static_cast<std::size_t>(
        std::ranges::count_if(under_way, [&](const auto& one) { return party.must_see(one.second); }));
  }
  SteadyTime next_deadline() const {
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

  void leave(std::uint64_t number, Calls& calls) {  // a named one
    const auto found = under_way.find(number);
    Party* const party = this->party(holder);
    if (party != nullptr && party->hold && !party->hold->wanted && party->must_see(found->second))
      --party->hold->in_the_way;
    const sql::TableSet written_by = std::move(found->second.written);
    if (found->second.released) calls.push_back(std::bind_front(std::move(found->second.released), true));
    under_way.erase(found);
    if (written_by.is_all()) --all_under_way;
    note_written(written_by);
  }
  // Those that were open and are over by now. The value: how many of them were only counted.
  std::uint64_t end_open(Index applied, Calls& calls) {
    std::uint64_t counted = 0;
    std::erase_if(open, [&](const Open& one) {
      if (applied < one.until) return false;
      for (const std::uint64_t number : one.numbers) number == 0 ? void(++counted) : leave(number, calls);
      return true;
    });
    return counted;
  }

  void grant_tables(Gate& gate, Calls& calls);
  void give_way(Gate& gate, Party& party, Calls& calls);
  void update_priority(Party& party);
  bool grant_tables_to_sharer(Party& sharer) const;
  void settle_hold(std::uint64_t counted, const Log& log, Calls& calls);
  void settle_shared_holds(std::uint64_t counted, const Log& log, Calls& calls);
  bool is_old(const std::optional<Mark>& view, const sql::TableSet& tables, std::uint64_t counted, Index start) const {
    return !view || static_cast<std::uint32_t>(counted >> 32) != view->counted || written_since(tables, *view) ||
           view->applied < start;
  }
  void end_idle_sharers(Gate& gate, Calls& calls);
  void drop_withdrawn(Calls& calls);
  void end_withdrawn_sharers(Gate& gate, Calls& calls);
  void end_overdue(Gate& gate, Calls& calls);
  void lose(Gate& gate, Party& party, const Error& why, Calls& calls);
  void pass_on(Gate& gate, Calls& calls);
  void pass_writes(Gate& gate, Calls& calls);
  void give_turns(Gate& gate, Calls& calls);
  void give_turn(std::uint64_t id, Calls& calls);
};

// The holder gets all its tables at once.
void Gate::State::grant_tables(Gate& gate, Calls& calls) {
  if (!holder_wants_tables()) return;
  Party& party = parties.at(holder);
  if (reserved_until && !party.is_replaying) return;
  Party::Hold& hold = *party.hold;
  if (std::ranges::none_of(sharers, [&party](const Party* sharer) { return party.waits_for(*sharer); })) {
    party.locked = *std::exchange(hold.wanted, std::nullopt);
    party.held.add(party.locked);
    hold.in_the_way = count_in_the_way(party);
  } else if (clock.now() >= hold.wait.until) {
    lose(gate, party, table_timeout(party.wait.limit), calls);
  } else {
    update_priority(party);
    give_way(gate, party, calls);
  }
}

// Every deadlock with the holder includes a sharer that waits for its tables, so this ends them all. Behind a slow
// sharer, it also gives up the turn.
void Gate::State::give_way(Gate& gate, Party& party, Calls& calls) {
  const bool is_long = clock.now() - party.hold->wait.since >= kDeadlockTime;
  const bool parks = !party.wait.keeps_turn && !party.excludes_sharers() && waits_for_slow_sharer(party) &&
                     (is_long || party.locked.used.empty());
  const auto is_stuck = [&](const Party* one) { return party.blocks(*one) && (is_long || party.waits_for(*one)); };
  const auto is_delayed = [&](const HeldBack& one) { return one.written.meets(party.held.used); };
  if (!parks && std::ranges::none_of(sharers, is_stuck) && !(is_long && std::ranges::any_of(held_back, is_delayed)))
    return;
  if (!party.locked.used.empty()) {
    party.hold->wait.gave_way = true;
    ++stats.ways_given;
  }
  party.held = party.locked = {};
  if (parks) {
    party.at = Party::At::Parked;
    parked.push_back(std::exchange(holder, 0));
  }
  pass_on(gate, calls);
}

// Priority keeps short sharers from starving the holder. Behind a slow one it would only delay them, so it is
// suspended until that one has ended, and then lasts twice as long.
void Gate::State::update_priority(Party& party) {
  TableWait& wait = party.hold->wait;
  if (wait.priority_until && clock.now() >= *wait.priority_until) {
    for (Party* const sharer : sharers) sharer->is_slow = sharer->is_slow || party.waits_for(*sharer);
  }
  if (waits_for_slow_sharer(party)) {
    wait.priority_until.reset();
  } else if (!wait.priority_until) {
    wait.priority_until = clock.now() + wait.next_priority;
    wait.next_priority *= 2;
  }
}

bool Gate::State::grant_tables_to_sharer(Party& sharer) const {
  if (!sharer.wants_tables()) return true;
  if (const Party* const party = this->party(holder)) {
    const bool is_behind = party->wants_tables() && party->hold->wait.priority_until && !party->waits_for(sharer) &&
                           conflict(*party->hold->wanted, *sharer.hold->wanted);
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
  const bool moves = hold.moves || is_old(hold.view, party->locked.used, counted, term_start);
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
      return !one.second.released && one.second.written.meets(hold.tables);
    };
    if ((counted & kUnderWay) != 0 || awaits_term_start || std::ranges::any_of(under_way, in_the_way)) continue;
    // A statement that does not compile has no tables, but depends on the schema.
    const bool moves = is_old(hold.view, hold.tables, counted, term_start) || hold.view->all_written != all_written;
    const View view = moves ? View::Move : View::Good;
    calls.push_back([told = std::move(hold.told), view] { told(view); });
    party->hold.reset();
  }
}

void Gate::State::end_idle_sharers(Gate& gate, Calls& calls) {
  pass_on(gate, calls);  // whoever was first may have given up
  if (!anybody_may_wait_for_sharers()) return;
  const SteadyTime now = clock.now();
  const bool all_must_end = turn_waits_for_all_sharers() || std::ranges::any_of(sharers, &Party::is_exclusive);
  for (Party* const party : std::vector(sharers)) {
    const auto waits_for_it = [party](const HeldBack& one) { return one.written.meets(party->held.used); };
    if (!all_must_end && std::ranges::none_of(held_back, waits_for_it)) continue;
    const bool is_overdue = party->idle_since && party->idle + (now - *party->idle_since) >= limits.turn;
    if (party->at != Party::At::Has || !(is_overdue || held_back.size() > limits.held_back_max)) continue;
    ++stats.turns_lost;
    lose(gate, *party, party->has_table_locks ? displaced() : held_too_long(limits, held_back.size()), calls);
  }
}

void Gate::State::drop_withdrawn(Calls& calls) {
  for (HeldBack& one : held_back)
    if (one.withdrawn && one.withdrawn())
      calls.push_back([entered = std::exchange(one.entered, nullptr)] { entered({}); });
  std::erase_if(held_back, [](const HeldBack& one) { return !one.entered; });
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
                            "(the limit is " + limit + "; PRAGMA busy_timeout raises it)",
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

void Gate::State::pass_writes(Gate& gate, Calls& calls) {
  drop_withdrawn(calls);
  if (held_back.empty()) return;
  std::size_t room = room_for_sharing_writes();
  for (HeldBack& one : held_back) {
    doubt(one.written, one.compiled);
    if (!is_held(one.written)) {
      auto pass = std::make_shared<Pass>(Pass(&gate, name(std::move(one.written))));
      calls.push_back([entered = std::exchange(one.entered, nullptr), pass] { entered(std::move(*pass)); });
    } else if (one.share && sharers_hold(one.written)) {
      std::function<void()> share = std::exchange(one.share, nullptr);
      if (room == 0) continue;
      --room;
      calls.push_back([share = std::move(share), unused = std::exchange(one.entered, nullptr)] { share(); });
    }
  }
  std::erase_if(held_back, [](const HeldBack& one) { return !one.entered; });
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
    if (party.shares == Sharer::No && party.excludes_sharers() && (holder != 0 || !sharers.empty())) break;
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
  calls.push_back([taken = std::move(party.taken)] { taken({}); });
}

// ---- gate

Gate::Gate(const Clock& clock, Log& log, Limits limits, std::function<void()> sooner)
    : log_(log), state_(std::make_unique<State>(clock, limits, std::move(sooner))) {}
Gate::~Gate() = default;

// Runs `change` on the state, then makes the calls that follow from it.
template <class Change>
void Gate::with_state(Change&& change) {
  Calls calls;
  {
    const std::lock_guard lock(state_->mutex);
    const SteadyTime before = state_->next_deadline();
    change(*state_, calls);
    if (!state_->open.empty()) counted_.fetch_sub(state_->end_open(log_.applied(), calls));
    for (std::uint64_t holder = 0; std::exchange(holder, state_->holder) != state_->holder;)
      state_->grant_tables(*this, calls);  // which can pass the turn to a parked party
    state_->settle_hold(counted_.load(), log_, calls);
    state_->settle_shared_holds(counted_.load(), log_, calls);
    state_->pause_or_resume();
    if (state_->sooner && state_->next_deadline() < before) calls.push_back(state_->sooner);
  }
  make(std::move(calls));
}

Gate::Mark Gate::mark() const {
  const std::lock_guard lock(state_->mutex);
  const std::uint64_t counted = counted_.load();
  return {.counted = static_cast<std::uint32_t>((counted >> 32) - (counted & kUnderWay)),
          .named = state_->left,
          .applied = log_.applied(),
          .all_written = state_->all_written};
}

bool Gate::may_change_schema() const {
  const std::lock_guard lock(state_->mutex);
  return state_->all_under_way != 0;
}

std::optional<Gate::Pass> Gate::enter() {
  if ((counted_.load(std::memory_order_relaxed) & kTaken) != 0) return std::nullopt;
  if ((counted_.fetch_add(kEntered + 1) & kTaken) == 0) return Pass(this, 0);
  if ((counted_.fetch_sub(kEntered + 1) & kUnderWay) == 1) drained();
  return std::nullopt;
}

void Gate::enter(const sql::TableUse& uses, const Mark& compiled, std::function<void(Pass)> entered,
                 std::function<bool()> withdrawn, const std::function<void()>& share) {
  Pass pass;
  with_state([&](State& state, Calls& calls) {
    sql::TableSet written = uses.written;
    state.doubt(written, compiled);
    if (state.is_held(written)) {
      const bool meets_sharers = !state.reserved_until && state.sharers_hold(written);
      if (share && meets_sharers && state.room_for_sharing_writes() != 0) return calls.push_back(share);
      state.held_back.push_back(
          {std::move(written), compiled, std::move(entered), std::move(withdrawn), meets_sharers ? nullptr : share});
      ++state.stats.held_back_ever;
      return state.end_overdue(*this, calls);
    }
    pass = Pass(this, state.name(std::move(written)));
  });
  if (pass) entered(std::move(pass));
}

void Gate::leave(std::uint64_t number) {
  if (number == 0) {
    const std::uint64_t before = counted_.fetch_sub(1);
    if ((before & kTaken) != 0 && (before & kUnderWay) == 1) drained();
    return;
  }
  with_state([number](State& state, Calls& calls) { state.leave(number, calls); });
}

void Gate::doubt(std::uint64_t number) {
  {
    const std::lock_guard lock(state_->mutex);
    state_->in_doubt.push_back(number);
    if (std::exchange(state_->asking, true)) return;
  }
  ask_newest();
}

// One question for all that came until it was put.
void Gate::ask_newest() {
  std::vector<std::uint64_t> numbers;
  {
    const std::lock_guard lock(state_->mutex);
    numbers = std::exchange(state_->in_doubt, {});
    if (numbers.empty()) {
      state_->asking = false;
      return;
    }
  }
  log_.newest([this, numbers = std::move(numbers)](Index until) {
    with_state([&](State& state, Calls&) { state.open.push_back({until, numbers}); });
    ask_newest();
  });
}

void Gate::drained() {
  with_state([](State&, Calls&) {});
}

void Gate::end_all(const Error& why) {
  with_state([&](State& state, Calls& calls) {
    for (State::Open& one : state.open) one.until = Index{};  // what is left of them is in every view of a later term
    while (!state.queue.empty()) {
      Party& party = state.dequeue(state.queue.front());
      party.at = Party::At::Over;
      calls.push_back([taken = std::move(party.taken), why] { taken(fail(why)); });
    }
    std::vector<Party*> holders = state.sharers;
    if (state.holder != 0) holders.push_back(state.party(state.holder));
    for (const std::uint64_t id : state.parked) holders.push_back(state.party(id));
    for (Party* const party : holders)
      if (party->at == Party::At::Has || party->at == Party::At::Parked) state.lose(*this, *party, why, calls);
    if (std::exchange(state.reserved_until, std::nullopt)) state.pass_on(*this, calls);
  });
}

void Gate::reserve(std::chrono::nanoseconds time, std::chrono::nanoseconds extension_max, bool for_sharers) {
  with_state([&](State& state, Calls&) {
    if ((counted_.fetch_or(kTaken) & kTaken) != 0) return;
    state.reserved_for_sharers = for_sharers;
    state.held_since = state.idle_time();
    state.reserved_until = state.clock.now() + time;
    state.reservation_limit = *state.reserved_until + extension_max;
  });
}

bool Gate::is_reserved() const {
  const std::lock_guard lock(state_->mutex);
  return state_->reserved_until.has_value();
}

void Gate::extend_reservation() {
  with_state([](State& state, Calls&) {
    if (!state.reserved_until) return;
    state.reserved_until = std::clamp(state.clock.now() + kReplayPause, *state.reserved_until, state.reservation_limit);
  });
}

SteadyTime Gate::next_deadline() const {
  const std::lock_guard lock(state_->mutex);
  return state_->next_deadline();
}

void Gate::tick() {
  with_state([this](State& state, Calls& calls) {
    state.drop_withdrawn(calls);
    state.end_withdrawn_sharers(*this, calls);
    state.end_overdue(*this, calls);
    state.end_idle_sharers(*this, calls);
  });
}

Gate::Stats Gate::stats() const {
  const std::lock_guard lock(state_->mutex);
  Stats stats = state_->stats;
  stats.taken = state_->holder != 0 || state_->reserved_until;
  stats.sharers = state_->sharers.size();
  stats.waiting_turns = state_->queue.size() + state_->parked.size() + (state_->holder_wants_tables() ? 1 : 0) +
                        static_cast<std::size_t>(std::ranges::count_if(state_->sharers, &Party::wants_tables));
  stats.held_back = state_->held_back.size();
  return stats;
}

// ---- pass

Gate::Pass& Gate::Pass::operator=(Pass&& other) noexcept {
  if (this == &other) return *this;
  leave();
  gate_ = std::exchange(other.gate_, nullptr);
  number_ = other.number_;
  return *this;
}

void Gate::Pass::leave() {
  if (Gate* const gate = std::exchange(gate_, nullptr)) gate->leave(number_);
}

void Gate::Pass::failed(const Error& why) {
  if (why.effect == WriteEffect::None) return leave();
  if (Gate* const gate = std::exchange(gate_, nullptr)) gate->doubt(number_);
}

// ---- turn

std::shared_ptr<Gate::Turn> Gate::turn(std::function<void(const Error&)> lost) {
  const std::lock_guard lock(state_->mutex);
  const std::uint64_t id = ++state_->newest_id;
  state_->parties[id].lost = std::move(lost);
  return std::shared_ptr<Turn>(new Turn(*this, id));
}

Gate::Turn::~Turn() {
  end();
  const std::lock_guard lock(gate_.state_->mutex);
  gate_.state_->parties.erase(id_);
}

void Gate::Turn::share(Sharer as, std::function<void(bool)> released, std::function<bool()> withdrawn) {
  const std::lock_guard lock(gate_.state_->mutex);
  Party& party = gate_.state_->parties.at(id_);
  RQ_ASSERT(party.at == Party::At::Idle);
  party.shares = as;
  party.released = std::move(released);
  party.withdrawn = std::move(withdrawn);
}

void Gate::Turn::set_exclusive(bool exclusive) {
  gate_.with_state([&](State& state, Calls&) { state.parties.at(id_).is_exclusive = exclusive; });
}

void Gate::Turn::set_replaying(bool replaying) {
  gate_.with_state([&](State& state, Calls&) { state.parties.at(id_).is_replaying = replaying; });
}

void Gate::Turn::take(std::function<void(const Result<>&)> told, Wait wait) {
  queue_up(Place::Last, wait, std::move(told));
}
void Gate::Turn::take_next(std::function<void(const Result<>&)> told) { queue_up(Place::First, {}, std::move(told)); }
void Gate::Turn::take_reserved(std::function<void(const Result<>&)> told, Wait wait) {
  queue_up(Place::Reserved, wait, std::move(told));
}

void Gate::Turn::queue_up(Place place, Wait wait, std::function<void(const Result<>&)> told) {
  const bool has_table_locks = gate_.log_.has_table_locks();
  gate_.with_state([&](State& state, Calls& calls) {
    Party& party = state.parties.at(id_);
    if (party.at == Party::At::Over) return calls.push_back([told = std::move(told)] { told(fail(Errc::Canceled)); });
    RQ_ASSERT(party.at == Party::At::Idle);
    party.at = Party::At::Waits;
    party.taken = std::move(told);
    party.has_table_locks = has_table_locks && !party.is_exclusive;
    party.wait = {std::max(wait.limit, state.limits.wait), wait.per_holder || place == Place::First, wait.keeps_turn};
    if (place == Place::Reserved && state.reserved_until) {
      if (party.shares != Sharer::No ? !state.holder_excludes_sharers()
                                     : state.holder == 0 && party.has_table_locks && state.reserved_for_sharers)
        return state.give_turn(id_, calls);
      if (party.shares == Sharer::No && state.holder == 0 && (party.has_table_locks || state.sharers.empty())) {
        state.reserved_until.reset();
        party.held.used.add_all();
        state.give_turn(id_, calls);
        return state.give_turns(gate_, calls);
      }
    }
    party.until = place == Place::First ? SteadyTime::max() : state.idle_time() + party.wait.limit;
    state.expiries.emplace(party.until, id_);
    state.queue.insert(place == Place::First ? state.queue.begin() : state.queue.end(), id_);
    gate_.counted_.fetch_or(kTaken);
    if (state.holder != 0 || state.reserved_until) state.end_overdue(gate_, calls);
    if (state.holder == 0 || party.shares != Sharer::No) state.give_turns(gate_, calls);
  });
}

void Gate::Turn::hold(const sql::TableUse& uses, const std::optional<Mark>& view,
                      std::function<void(const Result<View>&)> told, bool has_locking_clause) {
  gate_.with_state([&](State& state, Calls& calls) {
    Party& party = state.parties.at(id_);
    if (party.at != Party::At::Has) {
      calls.push_back(
          [told = std::move(told)] { told(fail(Errc::Timeout, "the transaction no longer holds the write lock")); });
      return;
    }
    RQ_ASSERT(!party.hold);
    Party::Hold& hold = party.hold.emplace(Party::Hold{.view = view, .told = std::move(told)});
    if (party.shares == Sharer::No) {
      hold.wanted.emplace(party.locked).add(uses);
      const SteadyTime now = state.clock.now();
      const bool is_limited = !party.wait.per_holder && !party.excludes_sharers();
      hold.wait = {.since = now, .until = is_limited ? now + party.wait.limit : SteadyTime::max()};
      return;
    }
    party.held.add(uses);
    hold.tables = uses.used;
    if (party.is_exclusive)
      hold.wanted = sql::TableUse::everything();
    else if (has_locking_clause)
      hold.wanted = {.used = uses.used, .written = uses.used};
    else if (!uses.written.empty() || party.shares == Sharer::Write)
      hold.wanted = uses;
  });
}

void Gate::Turn::hold_unread(const sql::TableSet& tables) {
  const std::lock_guard lock(gate_.state_->mutex);
  Party& party = gate_.state_->parties.at(id_);
  RQ_ASSERT(party.shares != Sharer::No);
  party.held.used.add(tables);
}

Gate::Turn::Standing Gate::Turn::set_activity(Activity activity) {
  Standing standing = Standing::Holds;
  gate_.with_state([&](State& state, Calls&) {
    Party& party = state.parties.at(id_);
    if (party.shares != Sharer::No && party.at == Party::At::Has) {
      const SteadyTime now = state.clock.now();
      party.idle += activity == Activity::Progressing ? -party.idle : now - party.idle_since.value_or(now);
      party.idle_since = activity < Activity::Working ? std::optional(now) : std::nullopt;
      return;
    }
    if (state.holder != id_) {
      standing = std::exchange(party.at, Party::At::Over) == Party::At::Yielded ? Standing::Yielded : Standing::Lost;
      return;
    }
    party.activity = activity;
    if (activity == Activity::Progressing) state.paused_for += state.idle_time() - state.held_since;
  });
  return standing;
}

bool Gate::Turn::is_held() const {
  const std::lock_guard lock(gate_.state_->mutex);
  const Party::At at = gate_.state_->parties.at(id_).at;
  return at == Party::At::Has || at == Party::At::Commits;
}

Result<Gate::Pass> Gate::Turn::commit() {
  const std::lock_guard lock(gate_.state_->mutex);
  Party& party = gate_.state_->parties.at(id_);
  if (party.at != Party::At::Has) return fail(Errc::Timeout, "the transaction no longer holds the write lock");
  RQ_ASSERT(!party.hold);
  party.at = Party::At::Commits;
  return Pass(&gate_, gate_.state_->name(sql::TableSet(party.held.written), std::exchange(party.released, nullptr)));
}

void Gate::Turn::end_if_waiting_for_tables() {
  gate_.with_state([this](State& state, Calls& calls) {
    if (Party& party = state.parties.at(id_); party.wants_tables())
      state.lose(gate_, party, {Errc::Canceled, {}}, calls);
  });
}

void Gate::Turn::end() {
  gate_.with_state([this](State& state, Calls& calls) {
    Party& party = state.parties.at(id_);
    const Party::At at = std::exchange(party.at, Party::At::Over);
    calls.push_back([unused = std::exchange(party.lost, nullptr)] {});  // what it owns goes when the mutex is free
    const Error canceled{Errc::Canceled, {}};
    if (at == Party::At::Waits) {
      state.dequeue(id_);
      calls.push_back([taken = std::move(party.taken), canceled] { taken(fail(canceled)); });
    }
    if (at == Party::At::Has || at == Party::At::Parked || at == Party::At::Commits)
      state.lose(gate_, party, canceled, calls);
    if (party.released) calls.push_back(std::bind_front(std::exchange(party.released, nullptr), false));
  });
}

}  // namespace rq::transaction
