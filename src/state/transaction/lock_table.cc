// Invariants, whenever the mutex is free
//   1. The modes of two holders of a key do not conflict.
//   2. No cycle of waiters waits for each other's locks. Only a new wait can close one.
//   3. No waiter could be granted its locks. With 2, each waiter therefore depends on an owner that does not wait.
#include "transaction/lock_table.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace rq::transaction {
namespace {

// What a paused run remembers of the commits of others. Beyond these, it needs a new snapshot.
constexpr std::size_t kPausedCommitsMax = 1000, kPausedLocksPerCommitMax = 500, kPausedLocksMax = 50'000;

}  // namespace

void LockTable::Party::start(Run next) {
  run = next;
  commits.clear();
  if (!earlier_commits.empty()) earlier_commits = {};
}

// Holds the mutex, and afterward makes the calls that have become due.
class RQ_THREAD_SAFETY(scoped_lockable) LockTable::Guard {
 public:
  Guard(LockTable& table, Owner owner) RQ_THREAD_SAFETY(acquire_capability(table.mutex_))
      : table_(table), lock_(table.mutex_) {
    if (const auto found = table.parties_.find(owner); found != table.parties_.end()) party_ = &found->second;
  }
  ~Guard() RQ_THREAD_SAFETY(release_capability()) {
    const std::vector<std::function<void()>> wakeups = std::exchange(table_.wakeups_, {});
    lock_.unlock();
    for (const auto& wake : wakeups) wake();
  }
  Guard(const Guard&) = delete;
  Guard& operator=(const Guard&) = delete;
  [[nodiscard]] Party* party() const { return party_; }  // null: it is closed

 private:
  LockTable& table_;
  Lock lock_;
  Party* party_ = nullptr;
};

LockTable::Owner LockTable::open() {
  const Lock lock(mutex_);
  const Owner owner = ++last_number_;
  return parties_[owner].owner = owner;
}

void LockTable::close(Owner owner, bool committed) {
  const Guard guard(*this, owner);
  Party* const party = guard.party();
  if (party == nullptr) return;
  if (party->wait.wake) end_wait(*party, {.reason = Wakeup::Reason::Canceled});
  if (committed) {
    const auto locks = std::make_shared<LockSet>();
    for (const RowLock& lock : party->held) (*locks)[lock.key] |= lock.modes;
    for (auto& [id, other] : parties_) {
      const bool is_too_many = other.commits.size() >= kPausedCommitsMax || locks->size() > kPausedLocksPerCommitMax;
      if (other.run == Party::Run::Paused && is_too_many) other.start(Party::Run::None);
      if (other.run != Party::Run::None) other.commits.push_back(locks);
    }
  }
  release_after(*party, 0);
  parties_.erase(owner);
  grant_waiters();
}

void LockTable::begin_run(Owner owner) {
  const Guard guard(*this, owner);
  if (guard.party() != nullptr) guard.party()->start(Party::Run::Running);
}

bool LockTable::resume_run(Owner owner) {
  const Guard guard(*this, owner);
  Party* const party = guard.party();
  if (party == nullptr || party->run != Party::Run::Paused) return false;
  for (const std::shared_ptr<const LockSet>& commit : std::exchange(party->commits, {})) {
    if (party->earlier_commits.size() > kPausedLocksMax) return party->start(Party::Run::None), false;
    for (const auto& [key, modes] : *commit) party->earlier_commits[key] |= modes;
  }
  party->run = Party::Run::Running;
  return true;
}

LockTable::Attempt LockTable::try_lock(Owner owner, Locks locks, Order order) {
  const Guard guard(*this, owner);
  Party* const party = guard.party();
  if (party == nullptr) return Attempt::Blocked;
  RQ_ASSERT(party->run == Party::Run::Running);
  const LockSet wanted = missing(*party, locks);
  if (!can_grant(*party, wanted, order)) return Attempt::Blocked;
  for (const auto& [key, modes] : wanted) grant(*party, {key, modes});
  const auto conflicts = [&wanted](const LockSet& committed) { return conflict(committed, wanted); };
  const bool is_stale = conflicts(party->earlier_commits) ||
                        std::ranges::any_of(party->commits, conflicts, [](const auto& one) -> auto& { return *one; });
  return is_stale ? Attempt::Stale : Attempt::Granted;
}

bool LockTable::is_available(Owner owner, const RowLock& lock, Order order) const {
  const Lock guard(mutex_);
  const auto party = parties_.find(owner);
  return party != parties_.end() && can_grant(party->second, missing(party->second, {&lock, 1}), order);
}

void LockTable::wait(Owner owner, Locks locks, Wait wait) {
  const Guard guard(*this, owner);
  Party* const party = guard.party();
  if (party == nullptr) {
    wakeups_.emplace_back(std::bind_front(std::move(wait.wake), Wakeup{.reason = Wakeup::Reason::Canceled}));
    return;
  }
  RQ_ASSERT(!party->wait.wake);
  release_after(*party, wait.keeps);
  party->start(Party::Run::None);
  party->wanted = missing(*party, locks);
  party->wait = std::move(wait);
  party->priority = {};
  party->is_passed = party->wait.is_wide &&
                     std::ranges::any_of(holders_against(*party, party->wanted), &Party::is_slow);
  party->rank = std::min(party->rank, ++last_number_);
  queue_.emplace(party->rank, party);
  break_deadlocks(*party);
  grant_waiters();
  stats_.waits += party->wait.wake ? 1U : 0U;
}

void LockTable::cancel_wait(Owner owner) {
  const Guard guard(*this, owner);
  if (guard.party() == nullptr || !guard.party()->wait.wake) return;
  end_wait(*guard.party(), {.reason = Wakeup::Reason::Canceled});
  grant_waiters();
}

void LockTable::update_priorities(SteadyTime now) {
  const Guard guard(*this, 0);
  bool has_wide_waiter = false;
  for (auto next = queue_.begin(); next != queue_.end();) {
    Party& party = *(next++)->second;
    if (!party.wait.is_wide) continue;
    has_wide_waiter = true;
    const Parties holders = holders_against(party, party.wanted);
    for (Party* const holder : holders) holder->is_slow = holder->is_slow || party.priority.has_expired(now);
    party.priority.update(now, std::ranges::none_of(holders, &Party::is_slow));
    party.is_passed = !party.priority.is_active();
    if (party.is_passed && party.wait.is_optional) end_wait(party, {.reason = Wakeup::Reason::Deadlock});
  }
  if (has_wide_waiter) grant_waiters();
}

std::size_t LockTable::end_statement(Owner owner, std::size_t keeps, Locks locks, Next next) {
  const Guard guard(*this, owner);
  Party* const party = guard.party();
  if (party == nullptr) return keeps;
  const bool releases = party->held.size() > keeps;
  release_after(*party, keeps);
  for (const RowLock& lock : locks)
    grant(*party, {lock.key, static_cast<RowLock::Modes>(lock.modes & ~RowLock::kProbe)});
  if (next == Next::MayResume && party->run == Party::Run::Running)
    party->run = Party::Run::Paused;
  else
    party->start(Party::Run::None);
  party->rank = UINT64_MAX;
  if (releases) grant_waiters();
  return party->held.size();
}

bool LockTable::holds(Owner owner, const RowLock& lock) const {
  const Lock guard(mutex_);
  const auto found = parties_.find(owner);
  return found != parties_.end() && missing(found->second, {&lock, 1}).empty();
}

std::map<LockTable::Owner, LockTable::Owner> LockTable::waits() const {
  const Lock lock(mutex_);
  std::map<Owner, Owner> out;
  for (const auto& [rank, party] : queue_) {
    Parties others = holders_against(*party, party->wanted);
    if (others.empty()) others = waiters_against(*party, party->wanted);
    if (!others.empty()) out[party->owner] = others.front()->owner;
  }
  return out;
}

std::vector<LockTable::Owner> LockTable::blockers(Owner owner) const {
  const Lock lock(mutex_);
  const auto found = parties_.find(owner);
  if (found == parties_.end()) return {};
  Parties others = holders_against(found->second, found->second.wanted);
  if (others.empty()) others = waiters_against(found->second, found->second.wanted);
  std::vector<Owner> owners(others.size());
  std::ranges::transform(others, owners.begin(), &Party::owner);
  return owners;
}

LockTable::Stats LockTable::stats() const {
  const Lock lock(mutex_);
  return {.locks = holders_.size(), .waiting = queue_.size(), .waits = stats_.waits, .deadlocks = stats_.deadlocks};
}

// ---- who waits for whom

bool LockTable::conflict(const LockSet& theirs, const LockSet& wanted) {
  return std::ranges::any_of(wanted, [&theirs](const auto& lock) {
    const auto found = theirs.find(lock.first);
    return found != theirs.end() && RowLock::conflict(found->second, lock.second);
  });
}

LockTable::LockSet LockTable::missing(const Party& party, Locks locks) const {
  LockSet wanted;
  for (RowLock lock : locks) {
    if (const auto found = holders_.find(lock.key); found != holders_.end())
      if (const auto own = std::ranges::find(found->second, &party, &Holder::party); own != found->second.end())
        lock.modes &= static_cast<RowLock::Modes>(~own->modes);
    if (lock.modes != 0) wanted[lock.key] |= lock.modes;
  }
  return wanted;
}

LockTable::Parties LockTable::holders_against(const Party& party, const LockSet& wanted) const {
  Parties others;
  for (const auto& [key, modes] : wanted) {
    const auto found = holders_.find(key);
    if (found == holders_.end()) continue;
    for (const Holder& holder : found->second)
      if (holder.party != &party && RowLock::conflict(holder.modes, modes) &&
          std::ranges::count(others, holder.party) == 0)
        others.push_back(holder.party);
  }
  return others;
}

LockTable::Parties LockTable::waiters_against(const Party& party, const LockSet& wanted) const {
  Parties others;
  for (auto earlier = queue_.begin(); earlier != queue_.end() && earlier->first < party.rank; ++earlier)
    if (!earlier->second->is_passed && conflict(earlier->second->wanted, wanted)) others.push_back(earlier->second);
  return others;
}

// The waiters through which `from` waits for `to`, in reverse order and ending with `from`. Empty: it does not.
LockTable::Parties LockTable::path(Party& from, const Party& to, Order order) const {
  std::unordered_map<Party*, Party*> previous{{&from, nullptr}};
  for (Parties open{&from}; !open.empty();) {
    Party* waiter = open.back();
    open.pop_back();
    Parties next = holders_against(*waiter, waiter->wanted);
    if (order == Order::AfterWaiters)
      std::ranges::copy(waiters_against(*waiter, waiter->wanted), std::back_inserter(next));
    if (std::ranges::count(next, &to) != 0) {
      Parties found;
      for (; waiter != nullptr; waiter = previous[waiter]) found.push_back(waiter);
      return found;
    }
    for (Party* const other : next)
      if (other->wait.wake && previous.emplace(other, waiter).second) open.push_back(other);
  }
  return {};
}

// A statement passes an earlier one that is waiting for it.
bool LockTable::can_grant(const Party& party, const LockSet& wanted, Order order) const {
  if (!holders_against(party, wanted).empty()) return false;
  const auto waits_for_it = [&](Party* earlier) RQ_REQUIRES(mutex_) { return !path(*earlier, party, order).empty(); };
  return order == Order::BeforeWaiters || std::ranges::all_of(waiters_against(party, wanted), waits_for_it);
}

void LockTable::break_deadlocks(Party& last) {
  while (last.wait.wake && !last.held.empty()) {
    const Parties cycle = path(last, last, Order::BeforeWaiters);
    if (cycle.empty()) return;
    const auto optional = std::ranges::find_if(cycle, [](const Party* one) { return one->wait.is_optional; });
    stats_.deadlocks += optional == cycle.end() ? 1U : 0U;
    end_wait(optional == cycle.end() ? last : **optional, {Wakeup::Reason::Deadlock, cycle.front()->wait.sql});
  }
}

// ---- changes

void LockTable::grant(Party& party, RowLock lock) {
  if (lock.modes == 0) return;
  std::vector<Holder>& holders = holders_[lock.key];
  for (const Holder& holder : holders)
    RQ_ASSERT(holder.party == &party || !RowLock::conflict(holder.modes, lock.modes));
  auto own = std::ranges::find(holders, &party, &Holder::party);
  if (own == holders.end()) own = holders.insert(own, {&party, 0});
  lock.modes &= static_cast<RowLock::Modes>(~own->modes);
  own->modes |= lock.modes;
  if (lock.modes != 0) party.held.push_back(lock);
}

void LockTable::release_after(Party& party, std::size_t keeps) {
  RQ_ASSERT(keeps <= party.held.size());
  for (; party.held.size() > keeps; party.held.pop_back()) {
    const auto found = holders_.find(party.held.back().key);
    const auto own = std::ranges::find(found->second, &party, &Holder::party);
    own->modes ^= party.held.back().modes;
    if (own->modes == 0) found->second.erase(own);
    if (found->second.empty()) holders_.erase(found);
  }
}

void LockTable::end_wait(Party& party, Wakeup wakeup) {
  queue_.erase(party.rank);
  party.wanted.clear();
  wakeups_.emplace_back(std::bind_front(std::exchange(party.wait, {}).wake, std::move(wakeup)));
}

// A grant never helps another waiter, so one pass is enough.
void LockTable::grant_waiters() {
  for (auto next = queue_.begin(); next != queue_.end();) {
    Party& party = *(next++)->second;
    if (!can_grant(party, party.wanted, Order::AfterWaiters)) continue;
    for (const auto& [key, modes] : party.wanted) grant(party, {key, modes});
    end_wait(party, {});
  }
}

}  // namespace rq::transaction
