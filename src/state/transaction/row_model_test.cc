// Seeded schedules of transactions with row locks, beside the other modes, single writes, migrations and failovers.
// Two thirds are in edition 2, with triggers and FTS5.
// RQ_MODEL_SEEDS sets the number of new seeds, and RQ_COMMIT_SEED the first. A single one prints its statements.
#include <iostream>

#include "base/assert.h"
#include "base/log.h"
#include "executor/settings.h"
#include "transaction/row_transaction.h"
#include "transaction/test_row_leader.h"
#include "transaction/workspace.h"

namespace rq::transaction::row_model {
namespace {

std::uint64_t number_from(const char* variable, std::uint64_t otherwise) {
  const char* const text = std::getenv(variable);  // NOLINT(concurrency-mt-unsafe): there is one thread
  return text != nullptr ? std::strtoull(text, nullptr, 10) : otherwise;
}
const std::uint64_t kSchedules = number_from("RQ_MODEL_SEEDS", 400);

// One transaction: its client, and an owner of the Machine like OpenTransaction. Each state is a task of its own.
class Client {
 public:
  using Replay = std::vector<RowTransaction::Choices>;  // of each statement that has had its response
  Client(Leader& leader, Mode mode, Program program, Replay replay = {})
      : leader_(leader), program_(std::move(program)), replay_(std::move(replay)), machine_(mode) {
    const RowTransaction::Limits small{.preferred = 1500, .restored = 1000, .most = 3000};
    if (mode == Mode::ReadCommitted && executor::row_locks(leader.db.node.settings()) &&
        !leader.locks.has_obstacle(leader.gate.mark()) && !(leader.db.is_edition_2 && begins_with_migration()))
      rows_.emplace(leader.locks, machine_, leader.dice.one_in(6) ? small : RowTransaction::Limits());
    ++leader.unfinished;
    wake();
  }

  void abort() {
    if (!is_ending_ && !std::exchange(is_aborted_, true) && turn_) turn_->end();
  }
  void time_out_wait() { leader_.locks.table().cancel_wait(rows_ ? rows_->owner() : 0); }
  void fail_over(std::deque<Client>& clients) {
    const bool replays = rows_ || machine_.mode() == Mode::Immediate;
    if (!is_ending_ && !is_aborted_ && replays) clients.emplace_back(leader_, machine_.mode(), program_, choices_);
    abort();
  }

 private:
  [[nodiscard]] bool begins_with_migration() const {
    const auto first = std::ranges::find_if(program_, [](const Step& step) { return step.role < Role::Setting; });
    return (sql::examine(first->sql) & sql::kSchema) != 0;
  }
  void count(std::string_view path, bool is_reached = true) { leader_.counts[path] += is_reached ? 1 : 0; }
  void wake(State /*next*/ = {}) { leader_.post(std::bind_front(&Client::step, this)); }

  void step() {
    if (!machine_.has_lock()) turn_.reset();
    if (!machine_.has_snapshot()) view_.reset();
    if (is_aborted_ && machine_.state() < State::Committing) machine_.abort({});
    switch (machine_.state()) {
      case State::Idle:
        return begin_request();
      case State::Dispatching:
        return dispatch();
      case State::Locking:
        return lock();
      case State::LockingRows:
        return rows_->wait(*turn_, [this] { wake(); });
      case State::Confirming:
      case State::ConfirmingEnd:
        return wake(machine_.confirmed());
      case State::AwaitingWrites:
        return wake(machine_.writes_awaited());
      case State::Pinning:
        return wake(machine_.pinned());
      case State::OpeningView:
      case State::Refreshing:
      case State::Moving:
        return wake(renew_view());
      case State::Compiling:
        return compile(machine_.is_setting() ? sql::TableUse() : view_->uses_of(*request_));
      case State::LockingTables:
        return lock_tables();
      case State::Executing:
        return ran_ ? end_run() : run();
      case State::Rejecting:
        count("NOWAIT or timeout", rows_.has_value());
        respond(false, machine_.rejection().text);
        return wake(machine_.rejected());
      case State::Committing:
      case State::Validating:
        return commit();
      case State::Reading:  // no client is read-only
      case State::Ended:
      case State::Aborted:
        return end_without_commit();
    }
  }

  void set_working(bool working) {
    if (!turn_) return;
    turn_->set_replaying(choices_.size() < replay_.size());
    turn_->set_activity(working ? Gate::Turn::Activity::Working : Gate::Turn::Activity::Idle);
  }

  void begin_request() {
    step_ = has_failed_ ? Step{Role::Rollback, "ROLLBACK"} : program_.at(choices_.size());
    if (step_.role == Role::UsesValue) step_.parameters[0] += value_;
    step_.add_to(request_.emplace(executor::test::mixed({})));
    if (machine_.locks_rows() && view_ && leader_.dice.one_in(10)) {  // as for a checkpoint
      count("snapshot released", rows_->bytes() != 0);
      machine_.release_snapshot();
    }
    acknowledged_ = leader_.acknowledged;
    set_working(true);
    wake(machine_.request(view_ ? view_->texts() : 0));
  }

  void dispatch() {
    using Kind = Machine::Statement;
    if (!request_) return set_working(false), wake(machine_.request_ended());
    wake(machine_.statement(step_.role == Role::Setting    ? Kind::Setting
                            : step_.role == Role::Rollback ? Kind::Rollback
                            : step_.role > Role::Setting   ? Kind::Control
                                                           : Kind::Other));
    const RowTransaction::Choices replayed = choices_.size() < replay_.size() ? replay_[choices_.size()] : std::nullopt;
    if (machine_.locks_rows()) rows_->begin_statement(*request_, replayed);
    count("replayed choice", replayed.has_value());
  }

  void lock() {
    turn_ = leader_.gate.turn([this](const Error&) { abort(); });
    if (rows_) rows_->share(*turn_);
    const auto told = [this](const Result<>& taken) {
      wake(taken ? machine_.locked() : machine_.refused(taken.error()));
      if (taken) set_working(true);
    };
    replay_.empty() ? turn_->take(told, {.keeps_turn = leader_.dice.one_in(4)}) : turn_->take_reserved(told);
  }

  void lock_tables() {
    const auto told = [this](const Result<Gate::View>& held) {
      wake(held ? machine_.tables_locked(*held) : machine_.abort(held.error()));
    };
    turn_->hold(machine_.tables(), mark_, told, machine_.locks_rows() && rows_->has_locking_clause());
  }

  State renew_view() {
    const bool moves = machine_.state() == State::Moving;
    if (rows_) view_.reset();
    std::shared_ptr<View> view = leader_.db.view();
    if (const auto conflict = view_ ? repeat_statements(machine_, *view_, *view, {}).value() : std::nullopt)
      return moves ? machine_.moved(conflict) : machine_.view_opened();
    view_ = std::move(view);
    mark_ = leader_.gate.mark();
    term_ = leader_.db.term;
    count(machine_.locks_rows() ? "changes restored" : "escalation with changes", rows_ && rows_->bytes() != 0);
    if (const Result<> restored = rows_ ? rows_->restore(*view_, mark_, term_, {}) : Result<>(); !restored) {
      EXPECT_TRUE(!leader_.leads && restored.error().cause == Cause::Failover) << restored.error().text();
      return machine_.abort(restored.error());
    }
    return moves ? machine_.moved(std::nullopt) : machine_.view_opened();
  }

  // The other modes are serializable, so they must be correct without FOR UPDATE.
  void compile(const sql::TableUse& use) {
    machine_.locks_rows() ? rows_->compiled(use) : void(machine_.compiled(use, {}));
    wake();
  }

  void run() {
    const View::Context context = executor::test::context_of(leader_.now, machine_.mode() == Mode::Concurrent);
    if (machine_.locks_rows()) rows_->begin_run(*view_);
    ran_ = view_->run(*request_, context, {}, machine_.is_initial_setting()).value();
    if (machine_.locks_rows()) rows_->stop_recording();
    applied_at_run_ = leader_.applied();
    leader_.post_within(leader_.dice.one_in(3) ? 150 : 4, [this] { step(); });
  }

  void end_run() {
    const View::Ran ran = *std::exchange(ran_, std::nullopt);
    const bool is_abandoned = leader_.dice.one_in(50);  // as by run_if_short()
    if (machine_.locks_rows() &&
        !rows_->end_run(*turn_, *view_, is_abandoned ? std::nullopt : std::optional(ran.went))) {
      count("commit during a repeated run", !is_abandoned && applied_at_run_ != leader_.applied());
      count("insert repeated in a new view", !is_abandoned && rows_->has_old_view());
      count("repeated COMMIT", !is_abandoned && step_.role == Role::Commit);
      return wake();
    }
    count("insert in an old view", machine_.locks_rows() && rows_->has_old_view() && mark_.applied != applied_at_run_);
    count("deferred violation", machine_.locks_rows() && step_.role == Role::Commit && ran.went == View::Went::Failed);
    count("rollback to a savepoint", machine_.locks_rows() && step_.role == Role::RollbackTo);
    const bool migrates = machine_.is_changing_schema() && ran.went == View::Went::Well;
    count("migration", migrates);
    count("migration beside row locks", migrates && !rows_ && leader_.locks.table().stats().locks > 1);
    count("booking refused", machine_.locks_rows() && ran.outcome.results.find("taken") != std::string::npos);
    const bool may_fail = step_.role == Role::Optional || step_.role == Role::Commit;
    EXPECT_TRUE(may_fail || ran.outcome.failed == 0) << ran.outcome.results;
    respond(ran.outcome.failed == 0, ran.outcome.results);
    wake(machine_.executed(ran.went, ran.went == View::Went::Commit && view_->changed()));
  }

  void respond(bool succeeded, const std::string& response) {
    if (kSchedules == 1)
      std::cout << this << ' ' << step_.sql << ::testing::PrintToString(step_.parameters) << ' ' << response << '\n';
    request_.reset();
    choices_.push_back(machine_.locks_rows() ? rows_->choices() : std::nullopt);
    has_failed_ = !succeeded && step_.role != Role::Optional;
    if (!succeeded) return;
    const std::size_t row = step_.role == Role::Optional ? std::string::npos : response.find("[[");
    const std::int64_t value = row == std::string::npos ? 0 : std::stoll(response.substr(row + 2));
    const bool has_final_ids = machine_.mode() != Mode::Concurrent;
    if (step_.role == Role::Reads) value_ = value;
    if (step_.role == Role::Pays) paid_[step_.parameters[1]] = has_final_ids ? view_->counters().last_insert_rowid : 0;
    if (step_.role == Role::Savepoint) savepoints_.push_back(paid_);
    if (step_.role == Role::Release) savepoints_.pop_back();
    if (step_.role == Role::RollbackTo) paid_ = savepoints_.back();
    if (step_.role == Role::ReadsAgain && value != value_) ADD_FAILURE() << "a locked row has changed";
    if (step_.role == Role::CountsPayments && rows_ && value < acknowledged_ + std::ssize(paid_))
      ADD_FAILURE() << "a statement has missed an acknowledged or own row";
  }

  void commit() {
    const bool validates = machine_.state() == State::Validating;
    Result<Gate::Pass> pass = validates ? Gate::Pass() : turn_->commit();
    if (!pass || is_aborted_) return end_without_commit();
    is_ending_ = true;
    count(machine_.locks_rows() ? "commit with row locks" : validates ? "concurrent commit" : "exclusive commit");
    count("serial commit beside row locks", !rows_ && !validates && leader_.gate.stats().sharers != 0);
    const auto waiter = std::make_shared<Leader::Commit>(leader_, *std::move(pass));
    waiter->key = leader_.new_key(paid_);
    if (validates) {
      waiter->transcript = std::exchange(view_, nullptr)->take_transcript();
      waiter->uses = machine_.used();
      return leader_.committer->submit(waiter);
    }
    leader_.post_within(leader_.dice.one_in(3) ? 300 : 4, [this, waiter] {
      leader_.propose({leader_.term, std::exchange(view_, nullptr)->unit(term_, waiter->key), waiter});
      leader_.post([this] { turn_.reset(); });
    });
  }

  void end_without_commit() {
    EXPECT_FALSE(machine_.state() == State::Ended && step_.role == Role::Commit && !paid_.empty());
    count("failure after giving way", machine_.error().detail == changed_after_giving_way().detail);
    count("abort with changes", is_aborted_ && rows_ && rows_->bytes() != 0);
    is_ending_ = true;
    turn_.reset();
    view_.reset();
    --leader_.unfinished;
  }

  Leader& leader_;
  const Program program_;
  const Replay replay_;
  Replay choices_;
  Step step_{};
  std::optional<pb::Request> request_;  // until it has its response
  std::int64_t value_ = 0, acknowledged_ = 0;
  Payments paid_;
  std::vector<Payments> savepoints_;
  bool has_failed_ = false, is_aborted_ = false, is_ending_ = false;

  Machine machine_;
  std::optional<RowTransaction> rows_;
  std::shared_ptr<Gate::Turn> turn_;
  std::shared_ptr<View> view_;
  Gate::Mark mark_;
  Term term_;
  std::optional<View::Ran> ran_;
  Index applied_at_run_;
};

void inject_fault(Leader& leader, std::deque<Client>& clients) {
  const int kind = leader.dice.below(5);
  if (kind == 0 && !clients.empty()) clients[leader.dice.below(clients.size())].abort();
  if (kind == 1) std::ranges::for_each(clients, &Client::time_out_wait);
  if (kind == 1) leader.withdraw_trials();
  if (kind == 2) leader.lose_responses();
  for (int i = 0; kind == 3 && i < 8; ++i) leader.post_within(100, [&] { leader.pass_time(Gate::Limits().turn); });
  if (kind != 4 || !leader.leads) return;
  leader.depose();
  leader.post_within(100, [&] {
    for (std::size_t i = clients.size(); i-- > 0;) clients[i].fail_over(clients);
    leader.elect();
  });
}

void run_schedule(Leader& leader, std::deque<Client>& clients) {
  constexpr std::array kOtherModes = {Mode::Deferred, Mode::Immediate, Mode::Concurrent};
  Dice& dice = leader.dice;
  const auto repeat = [&](int count, int within, const std::function<void()>& task) {
    for (; count > 0; --count) leader.post_within(within, task);
  };
  repeat(3 + dice.below(3), 200, [&] {
    const Mode mode = dice.one_in(leader.db.is_edition_2 ? 3 : 6) ? dice.pick(kOtherModes) : Mode::ReadCommitted;
    clients.emplace_back(leader, mode, leader.workload.transaction());
  });
  repeat(dice.below(4), 500, [&] { ++leader.unfinished, leader.write(leader.new_write()); });
  repeat(dice.below(3), 500, [&] { inject_fault(leader, clients); });
  repeat(leader.workload.migrates() ? 6 : 0, 600, [&] { leader.pass_time(std::chrono::seconds(1)); });
  // Too little time passes here for a time limit to end a hang.
  for (int steps = 0, ticks = 0; steps < 20'000 && ticks < 45; ++steps) {
    if (!leader.tasks.empty()) {
      const auto task = leader.tasks.extract(leader.tasks.begin());
      leader.now = task.key();
      task.mapped()();
    } else if (++ticks; leader.gate.next_deadline() != SteadyTime::max()) {
      leader.pass_time(std::chrono::milliseconds(100));
    }
  }
  leader.gate.tick();  // for commits in doubt
}

void check_outcome(Leader& leader) {
  const LockTable::Stats locks = leader.locks.table().stats();
  const Gate::Stats gate = leader.gate.stats();
  EXPECT_EQ(locks.locks + locks.waiting + gate.sharers + gate.waiting_turns + gate.held_back, 0U);
  EXPECT_TRUE(leader.gate.enter());
  leader.counts["wait for a lock"] += locks.waits;
  leader.counts["way given"] += gate.ways_given;
  leader.counts["deadlock"] += locks.deadlocks;
  leader.counts["idle for too long"] += gate.turns_lost;
  EXPECT_EQ(leader.db.rows(kViolations), "");
  EXPECT_EQ(leader.db.is_edition_2 ? leader.db.rows(kTriggerViolations) : "", "");
  std::istringstream rows(leader.db.rows("SELECT amount || ' ' || id FROM payment"));
  for (std::int64_t amount = 0, id = 0; rows >> amount >> id;) {
    const auto seen = leader.committed.extract(amount);
    EXPECT_TRUE(seen && (seen.mapped() == 0 || seen.mapped() == id)) << "unexpected payment " << amount;
  }
  EXPECT_EQ(leader.committed, Payments()) << "lost payments";
  EXPECT_EQ(leader.db.node.rig().executor().status().chain, leader.db.replica.executor().status().chain);
}

void run_seeds(std::uint64_t first, std::uint64_t end, Counts& counts) {
  std::array<std::optional<Databases>, 2> editions;
  for (std::uint64_t seed = first; seed < end && !::testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE("RQ_MODEL_SEEDS=1 RQ_COMMIT_SEED=" + std::to_string(seed));
    const bool is_edition_2 = seed % 3 != 0;
    std::optional<Databases>& opened = editions.at(is_edition_2 ? 1 : 0);
    Databases& db = opened ? *opened : opened.emplace(is_edition_2);
    db.write(kResetRows);
    if (is_edition_2) db.write(kResetTriggerRows);
    Leader leader(db, counts, seed);
    std::deque<Client> clients;
    run_schedule(leader, clients);
    EXPECT_EQ(leader.unfinished, 0) << "no progress, with " << leader.tasks.size() << " tasks, "
                                    << leader.gate.stats().waiting_turns << " waiters at the gate, "
                                    << leader.gate.stats().held_back << " writes held back and "
                                    << leader.locks.table().stats().waiting << " waiters for rows";
    RQ_ASSERT(leader.unfinished == 0);  // waiting callbacks would outlive their clients
    check_outcome(leader);
    if (leader.workload.migrates()) db.write(kResetSchema);
    ASSERT_TRUE(seed % 8 != 0 || db.node.rig().image() == db.replica.image());
  }
  for (const auto& db : editions) EXPECT_EQ(db ? db->rows("PRAGMA integrity_check") : "ok\n", "ok\n");
}

TEST(RowLockModel, KeepsInvariantsInRandomSchedules) {
  constexpr std::uint64_t kPerDatabase = 400;
  log::set_level(log::Level::Off);
  Counts counts;
  const std::uint64_t first = number_from("RQ_COMMIT_SEED", kPerDatabase), end = first + kSchedules;
  for (std::uint64_t seed = first; seed < end && !HasFailure(); seed += kPerDatabase)
    run_seeds(seed, std::min(end, seed + kPerDatabase), counts);
  if (kSchedules != 1) run_seeds(0, kPerDatabase, counts);  // so that reaching every path does not depend on chance
  log::set_level(log::Level::Info);
  if (HasFailure() || kSchedules == 1) return;
  EXPECT_EQ(counts.size(), 32U);
  for (const auto& [path, count] : counts) EXPECT_GT(count, 0U) << path;
  std::cout << ::testing::PrintToString(counts) << '\n';
}

}  // namespace
}  // namespace rq::transaction::row_model
