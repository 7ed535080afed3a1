#include "transaction/gate.h"

#include "base/assert.h"
#include "transaction/gate_state.h"

namespace rq::transaction {

Gate::Gate(const Clock& clock, Log& log, Limits limits, std::function<void()> sooner)
    : log_(log), state_(std::make_unique<State>(clock, limits, std::move(sooner))) {}
Gate::~Gate() = default;

// Runs `change` on the state, then makes the calls that follow from it.
template <class Change>
void Gate::with_state(Change&& change) {
  State::Calls calls;
  {
    const Lock lock(mutex_);
    const SteadyTime before = state_->next_deadline();
    change(*state_, calls);
    if (!state_->open.empty()) counted_.fetch_sub(state_->end_open(*this, log_.applied(), calls));
    for (std::uint64_t holder = 0; std::exchange(holder, state_->holder) != state_->holder;)
      state_->grant_tables(*this, calls);  // which can pass the turn to a parked party
    state_->settle_hold(counted_.load(), log_, calls);
    state_->settle_shared_holds(counted_.load(), log_, calls);
    state_->pause_or_resume();
    if (state_->sooner && state_->next_deadline() < before) calls.push_back(state_->sooner);
  }
  for (const auto& call : calls) call();
}

Gate::Mark Gate::mark() const {
  const Lock lock(mutex_);
  const std::uint64_t counted = counted_.load();
  return {.counted = static_cast<std::uint32_t>((counted >> 32) - (counted & State::kUnderWay)),
          .named = state_->left,
          .applied = log_.applied(),
          .all_written = state_->all_written};
}

bool Gate::may_change_schema() const {
  const Lock lock(mutex_);
  return state_->all_under_way != 0;
}

std::optional<Gate::Pass> Gate::enter() {
  if ((counted_.load(std::memory_order_relaxed) & kTaken) != 0) return std::nullopt;
  if ((counted_.fetch_add(kEntered + 1) & kTaken) == 0) return Pass(this, 0);
  if ((counted_.fetch_sub(kEntered + 1) & State::kUnderWay) == 1) drained();
  return std::nullopt;
}

void Gate::enter(sql::TableUse uses, const Mark& compiled, std::function<void(Pass)> entered,
                 std::function<bool()> withdrawn, Detours detours) {
  State::HeldBack write{std::move(uses), compiled, std::move(entered), std::move(withdrawn), std::move(detours)};
  with_state([&](State& state, State::Calls& calls) {
    std::optional<std::size_t> room;
    if (state.route_write(*this, write, room, calls)) return;
    state.held_back.push_back(std::move(write));
    ++state.stats.held_back_ever;
    state.end_overdue(*this, calls);
  });
}

void Gate::leave(std::uint64_t number) {
  if (number == 0) {
    const std::uint64_t before = counted_.fetch_sub(1);
    if ((before & kTaken) != 0 && (before & State::kUnderWay) == 1) drained();
    return;
  }
  with_state([&](State& state, State::Calls& calls) { state.leave(*this, number, calls); });
}

void Gate::doubt(std::uint64_t number) {
  {
    const Lock lock(mutex_);
    state_->in_doubt.push_back(number);
    if (std::exchange(state_->asking, true)) return;
  }
  ask_newest();
}

// One question for all that came until it was put.
void Gate::ask_newest() {
  std::vector<std::uint64_t> numbers;
  {
    const Lock lock(mutex_);
    numbers = std::exchange(state_->in_doubt, {});
    if (numbers.empty()) {
      state_->asking = false;
      return;
    }
  }
  log_.newest([this, numbers = std::move(numbers)](Index until) {
    with_state([&](State& state, State::Calls&) { state.open.push_back({until, numbers}); });
    ask_newest();
  });
}

void Gate::drained() {
  with_state([](State&, State::Calls&) {});
}

void Gate::end_all(const Error& why) {
  with_state([&](State& state, State::Calls& calls) {
    for (State::Open& one : state.open) one.until = Index{};  // what is left of them is in every view of a later term
    while (!state.queue.empty()) {
      State::Party& party = state.dequeue(state.queue.front());
      party.at = State::Party::At::Over;
      calls.push_back([taken = std::move(party.taken), why] { taken(fail(why)); });
    }
    std::vector<State::Party*> holders = state.sharers;
    if (state.holder != 0) holders.push_back(state.party(state.holder));
    for (const std::uint64_t id : state.parked) holders.push_back(state.party(id));
    for (State::Party* const party : holders)
      if (party->at == State::Party::At::Has || party->at == State::Party::At::Parked)
        state.lose(*this, *party, why, calls);
    if (std::exchange(state.reserved_until, std::nullopt)) state.pass_on(*this, calls);
  });
}

void Gate::reserve(std::chrono::nanoseconds time, std::chrono::nanoseconds extension_max, bool for_sharers) {
  with_state([&](State& state, State::Calls&) {
    if ((counted_.fetch_or(kTaken) & kTaken) != 0) return;
    state.reserved_for_sharers = for_sharers;
    state.held_since = state.idle_time();
    state.reserved_until = state.clock.now() + time;
    state.reservation_limit = *state.reserved_until + extension_max;
  });
}

bool Gate::is_reserved() const {
  const Lock lock(mutex_);
  return state_->reserved_until.has_value();
}

void Gate::extend_reservation() {
  with_state([](State& state, State::Calls&) {
    if (!state.reserved_until) return;
    state.reserved_until = std::clamp(state.clock.now() + kReplayPause, *state.reserved_until, state.reservation_limit);
  });
}

SteadyTime Gate::next_deadline() const {
  const Lock lock(mutex_);
  return state_->next_deadline();
}

void Gate::tick() {
  with_state([this](State& state, State::Calls& calls) {
    state.drop_withdrawn(calls);
    state.end_withdrawn_sharers(*this, calls);
    state.end_overdue(*this, calls);
    state.update_priority_of_writes();
    state.end_idle_sharers(*this, calls);
  });
}

Gate::Stats Gate::stats() const {
  const Lock lock(mutex_);
  Stats stats = state_->stats;
  stats.taken = state_->holder != 0 || state_->reserved_until;
  stats.sharers = state_->sharers.size();
  stats.waiting_turns = state_->queue.size() + state_->parked.size() + (state_->holder_wants_tables() ? 1 : 0) +
                        static_cast<std::size_t>(std::ranges::count_if(state_->sharers, &State::Party::wants_tables));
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
  const Lock lock(mutex_);
  const std::uint64_t id = ++state_->newest_id;
  state_->parties[id].lost = std::move(lost);
  return std::shared_ptr<Turn>(new Turn(*this, id));
}

Gate::Turn::~Turn() {
  end();
  const Lock lock(gate_.mutex_);
  gate_.state_->parties.erase(id_);
}

void Gate::Turn::share(Sharer as, std::function<void(bool)> released, std::function<bool()> withdrawn) {
  const Lock lock(gate_.mutex_);
  State::Party& party = gate_.state_->parties.at(id_);
  RQ_ASSERT(party.at == State::Party::At::Idle);
  party.shares = as;
  party.released = std::move(released);
  party.withdrawn = std::move(withdrawn);
}

void Gate::Turn::set_exclusive(bool exclusive) {
  gate_.with_state([&](State& state, State::Calls&) { state.parties.at(id_).is_exclusive = exclusive; });
}

void Gate::Turn::set_replaying(bool replaying) {
  gate_.with_state([&](State& state, State::Calls&) { state.parties.at(id_).is_replaying = replaying; });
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
  gate_.with_state([&](State& state, State::Calls& calls) {
    State::Party& party = state.parties.at(id_);
    if (party.at == State::Party::At::Over)
      return calls.push_back([told = std::move(told)] { told(fail(Errc::Canceled)); });
    RQ_ASSERT(party.at == State::Party::At::Idle);
    party.at = State::Party::At::Waits;
    party.taken = std::move(told);
    party.has_table_locks = has_table_locks;
    party.wait = {std::max(wait.limit, state.limits.wait), wait.per_holder || place == Place::First, wait.keeps_turn};
    if (place == Place::Reserved && state.reserved_until && state.give_reserved_turn(gate_, id_, calls)) return;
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
  gate_.with_state([&](State& state, State::Calls& calls) {
    State::Party& party = state.parties.at(id_);
    if (party.at != State::Party::At::Has) {
      calls.push_back(
          [told = std::move(told)] { told(fail(Errc::Timeout, "the transaction no longer holds the write lock")); });
      return;
    }
    RQ_ASSERT(!party.hold);
    party.hold = {.view = view, .told = std::move(told)};
    state.want_tables(party, uses, has_locking_clause);
  });
}

void Gate::Turn::hold_unread(const sql::TableSet& tables) {
  const Lock lock(gate_.mutex_);
  State::Party& party = gate_.state_->parties.at(id_);
  RQ_ASSERT(party.shares != Sharer::No);
  party.held.used.add(tables);
}

Gate::Turn::Standing Gate::Turn::set_activity(Activity activity) {
  Standing standing = Standing::Holds;
  gate_.with_state([&](State& state, State::Calls&) {
    State::Party& party = state.parties.at(id_);
    if (party.shares != Sharer::No && party.at == State::Party::At::Has) {
      const SteadyTime now = state.clock.now();
      party.idle += activity == Activity::Progressing ? -party.idle : now - party.idle_since.value_or(now);
      if (party.idle_since) party.working_since = now;
      party.idle_since = activity < Activity::Working ? std::optional(now) : std::nullopt;
      return;
    }
    if (state.holder != id_) {
      using At = State::Party::At;
      standing = std::exchange(party.at, At::Over) == At::Yielded ? Standing::Yielded : Standing::Lost;
      return;
    }
    party.activity = activity;
    if (activity == Activity::Progressing) state.paused_for += state.idle_time() - state.held_since;
  });
  return standing;
}

bool Gate::Turn::is_held() const {
  const Lock lock(gate_.mutex_);
  const State::Party::At at = gate_.state_->parties.at(id_).at;
  return at == State::Party::At::Has || at == State::Party::At::Commits;
}

bool Gate::Turn::begin_commit() {
  const Lock lock(gate_.mutex_);
  State& state = *gate_.state_;
  State::Party& party = state.parties.at(id_);
  RQ_ASSERT(party.shares != Sharer::No);
  const bool is_paused = state.holder != 0 && state.parties.at(state.holder).has_pause;
  party.is_committing = !is_paused && state.all_under_way == 0 && state.all_written == party.all_written;
  return party.is_committing;
}

Result<Gate::Pass> Gate::Turn::commit() {
  const Lock lock(gate_.mutex_);
  State::Party& party = gate_.state_->parties.at(id_);
  if (party.at != State::Party::At::Has) return fail(Errc::Timeout, "the transaction no longer holds the write lock");
  RQ_ASSERT(!party.hold);
  RQ_ASSERT(party.shares == Sharer::No || party.is_committing || party.is_exclusive);
  party.at = State::Party::At::Commits;
  return Pass(&gate_, gate_.state_->name(sql::TableSet(party.held.written), std::exchange(party.released, nullptr)));
}

void Gate::Turn::end_if_waiting_for_tables() {
  gate_.with_state([this](State& state, State::Calls& calls) {
    if (State::Party& party = state.parties.at(id_); party.wants_tables())
      state.lose(gate_, party, {Errc::Canceled, {}}, calls);
  });
}

void Gate::Turn::end() {
  gate_.with_state([this](State& state, State::Calls& calls) {
    State::Party& party = state.parties.at(id_);
    const State::Party::At at = std::exchange(party.at, State::Party::At::Over);
    calls.push_back([unused = std::exchange(party.lost, nullptr)] {});  // what it owns goes when the mutex is free
    const Error canceled{Errc::Canceled, {}};
    if (at == State::Party::At::Waits) {
      state.dequeue(id_);
      calls.push_back([taken = std::move(party.taken), canceled] { taken(fail(canceled)); });
    }
    if (at == State::Party::At::Has || at == State::Party::At::Parked || at == State::Party::At::Commits)
      state.lose(gate_, party, canceled, calls);
    if (party.released) calls.push_back(std::bind_front(std::exchange(party.released, nullptr), false));
  });
}

}  // namespace rq::transaction
