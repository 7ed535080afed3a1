// The leader that row_model_test.cc simulates. Its threads are tasks that run in a random order, and its log is a
// queue. The gate, the locks, the committer, the views and both executors are the real ones.
#pragma once

#include <deque>
#include <map>

#include "command/unit.h"
#include "executor/test_node.h"
#include "executor/unit_steps.h"
#include "sql/statement_facts.h"
#include "transaction/committer.h"
#include "transaction/conflict.h"
#include "transaction/test_row_workload.h"
#include "transaction/trial_write.h"

namespace rq::transaction::row_model {

using executor::test::Answer;
using View = executor::PrivateView;
using Counts = std::map<std::string_view, std::uint64_t>;
using Payments = std::map<std::int64_t, std::int64_t>;  // the ID of each amount; 0: the client has not seen it

// Many schedules share them, because opening them costs more than a schedule.
struct Databases {
  explicit Databases(bool edition_2) : is_edition_2(edition_2) {
    node.rig().options().foreign_keys = replica.options().foreign_keys = true;
    node.open();
    replica.open();
    write(kSchema);
    write(kResetSchema);
    if (is_edition_2) {
      pb::Request request = executor::test::execute({"PRAGMA edition=2"});
      request.set_may_set_edition(true);
      EXPECT_EQ(apply({request})[0].failed, 0U);
      write(kTriggers);
    }
    reader.reset(node.rig().reader(), sqlite3_close);
  }
  [[nodiscard]] std::string rows(const std::string& sql) const { return executor::test::Rig::rows(reader.get(), sql); }
  void write(const std::vector<std::string>& sql) { EXPECT_EQ(apply({executor::test::execute(sql)})[0].failed, 0U); }

  std::vector<command::Outcome> apply(const std::vector<pb::Request>& requests) {
    const executor::test::Entry entry = executor::test::entry_of(replica.next(), requests);
    const std::vector<std::string_view> proposals(entry.proposals.begin(), entry.proposals.end());
    std::vector<std::shared_ptr<raft::Waiter>> waiters(requests.size());
    for (auto& waiter : waiters) waiter = std::make_shared<Answer>();
    EXPECT_TRUE(node.rig().executor().apply({entry.index, term, entry.wall_ms, entry.seed, proposals, waiters}));
    EXPECT_TRUE(replica.executor().apply({entry.index, term, entry.wall_ms, entry.seed, proposals, {}}));
    std::vector<command::Outcome> outcomes(waiters.size());
    std::ranges::transform(waiters, outcomes.begin(), [](auto& one) { return static_cast<Answer&>(*one).value; });
    return outcomes;
  }

  std::shared_ptr<View> view() {
    if (idle_views.empty()) idle_views.push_back(&views.emplace_back(node));
    executor::test::OtherView* const taken = idle_views.back();
    idle_views.pop_back();
    taken->begin();
    return {&**taken, [this, taken](View*) { idle_views.emplace_back(taken)->end(); }};
  }

  const bool is_edition_2;
  executor::test::Node node;
  executor::test::Rig replica;
  std::shared_ptr<sqlite3> reader;
  std::deque<executor::test::OtherView> views;
  std::vector<executor::test::OtherView*> idle_views;
  Term term{1};  // of the last applied entry
  int keys = 0;
};

struct Leader final : Gate::Log, Committer::Host {
  struct Commit final : Committer::Commit {  // the waiter of one proposal
    Commit(Leader& owner, Gate::Pass entered) : leader(owner), pass(std::move(entered)) {}
    void rejected(const Error& /*why*/) override { --leader.unfinished; }
    void applied(command::Outcome&& /*outcome*/) override { pass.leave(), --leader.unfinished; }
    void failed(const Error& why) override { pass.failed(why), --leader.unfinished; }
    Leader& leader;
    Gate::Pass pass;
  };
  struct Proposal {
    Term term;
    pb::Request request;  // empty: the first entry of a term
    std::shared_ptr<executor::SqlWaiter> waiter;
    std::string query, rows;  // what its trial run has seen
  };

  Leader(Databases& databases, Counts& all, std::uint64_t seed)
      : db(databases), counts(all), dice{std::mt19937_64(seed)} {}

  // Some steps take as long as whole transactions of others.
  void post(std::function<void()> work) override { post_within(dice.one_in(40) ? 200 : 4, std::move(work)); }
  void post_within(int time, std::function<void()> work) { tasks.emplace(now + 1 + dice.below(time), std::move(work)); }
  [[nodiscard]] Index applied() const override { return Index{done}; }
  [[nodiscard]] Index term_start() const override { return first_of_term; }
  void newest(std::function<void(Index)> told) override { post(std::bind_front(told, Index{done + log.size()})); }
  [[nodiscard]] bool has_table_locks() const override { return db.is_edition_2; }
  void schema_changed(const sql::TableSet& in_use) override { locks.schema_changed(in_use); }
  Result<Committer::Snapshot> open_snapshot() override { return Committer::Snapshot{db.view(), db.term, true}; }
  std::optional<Error> refusal() override { return std::nullopt; }
  void propose(std::vector<Committer::Unit> units) override {
    for (Committer::Unit& unit : units) propose({term, std::move(unit.request), std::move(unit.waiter)});
  }
  void propose(Proposal proposal) {
    if (leads && proposal.term == term) return append(std::move(proposal));
    proposal.waiter->failed(without_effect(Errc::LeadershipLost, {}));
  }
  void append(Proposal proposal) {
    log.push_back(std::move(proposal));
    post_within(80, [this] { apply_entry(); });
  }

  // New snapshots have the entry before its waiters get their responses.
  void apply_entry() {
    if (log.empty()) return;
    db.term = log.front().term;
    EXPECT_EQ(db.rows(log.front().query), log.front().rows) << "a write has come between a trial and its entry";
    std::vector<pb::Request> requests;
    for (const Proposal& proposal : log) {
      if (proposal.term != db.term || (!requests.empty() && (workload.migrates() || dice.one_in(4)))) break;
      requests.push_back(proposal.request);
    }
    for (command::Outcome& outcome : db.apply(requests)) {
      const Proposal proposal = std::move(log.front());
      log.pop_front();
      ++done;
      EXPECT_NE(outcome.error, command::kRefused);
      counts["void unit"] += outcome.error == command::kNeverDone ? 1 : 0;
      Payments& payments = proposed[proposal.request.once().key()];
      if (!outcome.error.empty() || outcome.failed != 0) payments.clear();
      committed.insert(payments.begin(), payments.end());
      if (!proposal.waiter) continue;
      post([this, waiter = proposal.waiter, paid = std::ssize(payments), outcome]() mutable {
        waiter->applied(std::move(outcome));
        acknowledged += paid;
      });
    }
  }

  void lose_responses() {
    for (Proposal& proposal : log) {
      if (!proposal.waiter) continue;
      ++counts["commit in doubt"];
      post([waiter = std::exchange(proposal.waiter, nullptr)] { waiter->failed({Errc::LeadershipLost, {}}); });
    }
  }

  // Another leader keeps a part of the log, and writes without regard to our locks.
  void depose() {
    leads = false;
    lose_responses();
    log.resize(dice.below(log.size() + 1));
    append({term = term.next(), new_write()});
  }
  void elect() {
    gate.end_all(leader_changed());
    locks.leadership_ended();
    leads = true;
    append({term = term.next()});
    first_of_term = Index{done + log.size()};
    if (dice.one_in(3)) return;
    gate.reserve(std::chrono::milliseconds(100), {}, dice.one_in(2));
    locks.rowids().expect_replays(term.value);
  }

  std::string new_key(Payments payments) {
    return proposed.emplace(executor::test::key_of(std::to_string(++db.keys)), std::move(payments)).first->first;
  }
  pb::Request new_write() {
    pb::Request request = executor::test::execute({});
    Payments payments;
    for (const Step& step : workload.single_write()) {
      step.add_to(request);
      if (step.role == Role::Pays) payments[step.parameters[1]] = 0;
    }
    request.set_transaction(!payments.empty() || dice.one_in(2));
    if (!payments.empty()) *request.mutable_once() = executor::once_of_unit(new_key(payments));
    return request;
  }

  // As Store::propose().
  void write(const pb::Request& request) {
    const bool changes_only_rows = (sql::examine(request) & sql::kMoreThanRows) == 0;
    if (auto pass = changes_only_rows ? gate.enter() : std::nullopt) return hand_over(request, *std::move(pass));
    find_tables(request);
  }
  void find_tables(const pb::Request& request) {
    post([=, this, mark = gate.mark(), use = db.view()->uses_of(request)] {
      const auto entered = std::bind_front(&Leader::hand_over, this, request);
      const auto recompile = [=, this] { ++counts["write compiled again"], find_tables(request); };
      const auto give_up = [=, this] {
        ++counts["trial given up"];
        gate.enter(use, mark, entered, nullptr, {.share = nullptr, .recompile = recompile});
      };
      const auto share = [=, this](const sql::TableUse& tables) { start_trial(request, tables, give_up); };
      gate.enter(use, mark, entered, nullptr, {share, recompile});
    });
  }
  void hand_over(const pb::Request& request, Gate::Pass pass) {
    ++counts["plain write"];
    counts["schema change beside row locks"] += (sql::examine(request) & sql::kSchema) != 0 &&
                                                locks.table().stats().locks > 1;
    post([=, this, waiter = std::make_shared<Commit>(*this, std::move(pass))] { propose({term, request, waiter}); });
  }
  void start_trial(const pb::Request& request, const sql::TableUse& use, const std::function<void()>& give_up) {
    if (!TrialWrite::is_possible(request, use)) return give_up();
    const auto seen = std::make_shared<Proposal>();
    for (const std::string& table : use.used.names()) seen->query += "SELECT * FROM " + table + ";";
    seen->query += "SELECT sql FROM sqlite_schema WHERE name <> 'sqlite_rq_once'";  // clients do not see that row
    const auto open = [this, seen](const std::function<void(const TrialWrite::Snapshot*)>& run) {
      seen->rows = db.rows(seen->query);
      const std::shared_ptr<View> view = db.view();
      const TrialWrite::Snapshot snapshot{*view, gate.mark(), db.term, executor::test::context_of(now, false)};
      post_within(100, [this, view, snapshot, run] { run(dice.one_in(30) ? nullptr : &snapshot); });
    };
    const auto with_view = [=, this](const auto& run) { post(std::bind_front(open, run)); };
    const auto submit = [this, seen](const pb::Request& tried, Term of_trial, Gate::Pass pass) {
      ++counts["trial write"];
      propose({of_trial, tried, std::make_shared<Commit>(*this, std::move(pass)), seen->query, seen->rows});
    };
    const auto withdrawn = [this] { return withdraws && ++counts["trial withdrawn"] != 0; };
    const TrialWrite::Host host{with_view, submit, give_up, withdrawn};
    std::make_shared<TrialWrite>(gate, locks, request, use, host)->start();
  }
  void pass_time(std::chrono::nanoseconds time) {
    clock.advance(time);
    locks.table().update_priorities(clock.now());
    gate.tick();
  }
  void withdraw_trials() {
    withdraws = true;
    gate.tick();
    withdraws = false;
  }

  Databases& db;
  Counts& counts;
  Dice dice;
  Workload workload{dice, db.is_edition_2};
  int now = 0, unfinished = 0;
  bool leads = true, withdraws = false;
  Term term = db.term;
  Index first_of_term;
  std::uint64_t done = 0;                    // applied proposals
  std::map<std::string, Payments> proposed;  // by idempotency key
  Payments committed;
  std::int64_t acknowledged = 0;  // payments
  executor::test::StillClock clock;
  RowLocks locks{clock};
  Gate gate{clock, *this, {}};
  std::shared_ptr<Committer> committer = std::make_shared<Committer>(gate, clock, *this, Committer::Limits());
  std::deque<Proposal> log;
  std::multimap<int, std::function<void()>> tasks;  // by the value of `now` at which they run
};

}  // namespace rq::transaction::row_model
