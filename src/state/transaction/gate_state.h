// The state of a Gate, for its own sources: gate.cc has the interface, gate_queue.cc the order of turns and writes, and
// gate_tables.cc the table locks.
//
// Invariants, all under Gate::mutex_
//   1. kTaken is set exactly while there is a `holder`, a sharer or a reservation.
//   2. What the holder holds meets no write under way that entered after its tables were granted.
//   3. Nobody is held back, and no transaction waits for the turn, while kTaken is not set.
//   4. The holder's Party::locked conflicts with that of no sharer. Without table locks, there is no sharer beside it.
//   5. A parked party has a hold() pending, and no tables.
//   6. While the holder has the pause, no sharer gets tables or is committing.
#pragma once

#include <algorithm>
#include <deque>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "transaction/gate.h"
#include "transaction/priority.h"

namespace rq::transaction {

struct Gate::State {
  static constexpr std::uint64_t kUnderWay = (std::uint64_t{1} << 31) - 1;  // of Gate::counted_
  static constexpr auto kLookAgain = std::chrono::milliseconds(10);         // whether an open write is over
  static constexpr auto kLookAtSharers = Priority::kFirst;
  static constexpr std::size_t kTablesMax = 4096;        // whose last write is known
  static constexpr std::size_t kSharingWritesMax = 256;  // more are faster if they wait and commit together

  using Calls = std::vector<std::function<void()>>;  // made when the mutex is free

  // The holder's wait for the tables of sharers.
  struct TableWait {
    SteadyTime since, until;
    Priority priority = {};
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
    sql::TableLocks locked;        // between the holder and the sharers
    bool has_table_locks = false;  // otherwise it can be the holder only without sharers
    bool is_exclusive = false, is_replaying = false;
    int moves = 0;
    struct Hold {  // asked, not answered yet
      std::optional<Gate::Mark> view;
      std::function<void(const Result<Gate::View>&)> told;
      std::size_t in_the_way = 0;                  // named writes under way to what is held
      bool moves = false;                          // whatever was written
      bool is_current = false;                     // its view, because it has had the pause since the last hold()
      sql::TableSet tables = {};                   // of a sharer: those of this statement
      std::optional<sql::TableLocks> wanted = {};  // until it is granted; the holder's includes `locked`
      TableWait wait = {};
    };
    std::optional<Hold> hold;
    // Of a holder.
    sql::TableUse asked;  // in all its calls of hold()
    bool has_pause = false, has_had_pause = false;
    // Of a sharer.
    Gate::Sharer shares = Gate::Sharer::No;
    std::function<void(bool)> released = nullptr;
    std::function<bool()> withdrawn = nullptr;
    bool is_slow = false;           // it has outlasted a Priority
    bool is_committing = false;     // Turn::begin_commit()
    std::uint64_t all_written = 0;  // as in State, at its last hold()
    SteadyTime shares_since, working_since;
    std::chrono::nanoseconds idle{0};  // before `idle_since`
    std::optional<SteadyTime> idle_since = {};

    [[nodiscard]] bool wants_tables() const { return hold && hold->wanted; }
    // The rest is of one that is no sharer.
    [[nodiscard]] bool wants_pause() const { return wants_tables() && asked.used.is_all() && !has_pause; }
    [[nodiscard]] bool excludes_sharers() const {
      return !has_table_locks || has_pause || (wants_pause() && hold->wait.priority.is_active());
    }
    [[nodiscard]] bool needs_tables_of(const Party& sharer) const {
      return wants_tables() && hold->wanted->conflicts_with(sharer.locked);
    }
    // Before a pause, short transactions end, because it could need their tables later.
    [[nodiscard]] bool waits_for(const Party& sharer) const {
      return needs_tables_of(sharer) ||
             (wants_pause() && (sharer.is_committing || !(sharer.is_slow || sharer.locked.used.empty())));
    }
    [[nodiscard]] bool blocks(const Party& sharer) const {
      return sharer.wants_tables() && (has_pause || locked.conflicts_with(*sharer.hold->wanted));
    }
    [[nodiscard]] bool must_see(const UnderWay& write) const {
      return write.written.meets(write.released && !has_pause ? locked.used : held.used);
    }
  };

  struct HeldBack {
    sql::TableUse uses;
    Gate::Mark compiled;
    std::function<void(Gate::Pass)> entered;
    std::function<bool()> withdrawn;  // may be null
    Gate::Detours detours;
    bool is_doubted = false;  // a schema change may have altered its tables
    bool drains = false;      // it could not become a sharer, and waits for those that hold its tables

    [[nodiscard]] sql::TableSet written() const { return is_doubted ? sql::TableSet::all() : uses.written; }
    [[nodiscard]] bool meets(const sql::TableSet& held) const {
      return is_doubted ? !held.empty() : uses.written.meets(held);
    }
    [[nodiscard]] bool waits_for(const Party& sharer) const;
  };

  State(const Clock& clock_of, const Limits& limits_of, std::function<void()> sooner_of)
      : clock(clock_of), limits(limits_of), sooner(std::move(sooner_of)) {}

  const Clock& clock;
  const Limits limits;
  const std::function<void()> sooner;

  std::uint64_t newest_id = 0;
  std::unordered_map<std::uint64_t, Party> parties;
  std::uint64_t holder = 0;  // 0: nobody has the turn
  std::vector<Party*> sharers;
  std::vector<std::uint64_t> parked;  // former holders, in order; each gets the turn back when no slow sharer keeps it
  SteadyTime held_since;              // by idle_time()
  std::chrono::nanoseconds paused_for{0};
  std::optional<SteadyTime> paused_at;
  std::set<std::pair<SteadyTime, std::uint64_t>> expiries;  // Party::until of those in the queue
  std::optional<SteadyTime> reserved_until;
  SteadyTime reservation_limit;
  bool reserved_for_sharers = false;
  std::deque<std::uint64_t> queue;
  std::deque<HeldBack> held_back;
  Priority priority_of_writes;  // of all that drain the sharers, with table locks

  std::uint64_t newest_pass = 0;
  std::unordered_map<std::uint64_t, UnderWay> under_way;   // what named writes change
  std::size_t all_under_way = 0;                           // of these, such as change everything
  std::uint64_t left = 0;                                  // named writes that are through
  std::unordered_map<std::string, std::uint64_t> written;  // table -> `left` when its last write was through
  std::uint64_t all_written = 0;                           // the same of such as change everything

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
  bool holder_excludes_sharers() const { return holder != 0 && parties.at(holder).excludes_sharers(); }
  bool anybody_may_wait_for_sharers() const {
    return !sharers.empty() && !reserved_until &&
           (anybody_waits() || holder_wants_tables() ||
            (sharers.size() > 1 && std::ranges::any_of(sharers, &Party::is_exclusive)));
  }
  bool turn_waits_for_all_sharers() const {
    return holder_excludes_sharers() || std::ranges::any_of(queue, [this](std::uint64_t id) {
             const Party& party = parties.at(id);
             return party.shares == Sharer::No && !party.has_table_locks;
           });
  }

  std::uint64_t name(sql::TableSet&& tables, std::function<void(bool)> released = nullptr) {
    if (tables.is_all()) ++all_under_way;
    under_way.emplace(++newest_pass, UnderWay{std::move(tables), std::move(released)});
    return newest_pass;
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
  bool is_old(const std::optional<Mark>& view, const sql::TableSet& tables, std::uint64_t counted, Index start) const {
    return !view || static_cast<std::uint32_t>(counted >> 32) != view->counted || written_since(tables, *view) ||
           view->applied < start;
  }

  // gate_queue.cc
  SteadyTime next_deadline() const;
  void leave(Gate& gate, std::uint64_t number, Calls& calls);  // a named write
  std::uint64_t end_open(Gate& gate, Index applied, Calls& calls);
  bool sharers_hold(const HeldBack& write) const;
  bool waits_for_slow_sharer(const HeldBack& write) const;
  bool write_waits_for_sharers() const;
  std::size_t room_for_sharing_writes() const;
  bool route_write(Gate& gate, HeldBack& write, std::optional<std::size_t>& room, Calls& calls);
  void update_priority_of_writes();
  void end_idle_sharers(Gate& gate, Calls& calls);
  void drop_withdrawn(Calls& calls);
  void end_withdrawn_sharers(Gate& gate, Calls& calls);
  void end_overdue(Gate& gate, Calls& calls);
  void lose(Gate& gate, Party& party, const Error& why, Calls& calls);
  void pass_on(Gate& gate, Calls& calls);
  void pass_writes(Gate& gate, Calls& calls);
  bool give_reserved_turn(Gate& gate, std::uint64_t id, Calls& calls);
  void give_turns(Gate& gate, Calls& calls);
  void give_turn(std::uint64_t id, Calls& calls);

  // gate_tables.cc
  void want_tables(Party& party, const sql::TableUse& uses, bool has_locking_clause);
  bool waits_for_slow_sharer(const Party& party) const;
  void grant_tables(Gate& gate, Calls& calls);
  void update_priority(Party& party);
  bool must_give_way(const Party& party) const;
  void give_way(Party& party);
  bool grant_tables_to_sharer(Party& sharer) const;
  void settle_hold(std::uint64_t counted, const Log& log, Calls& calls);
  void settle_shared_holds(std::uint64_t counted, const Log& log, Calls& calls);
};

}  // namespace rq::transaction
