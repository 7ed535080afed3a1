// A node's gate (transaction/gate.h) between transactions that clients hold open and all other writes, as the store has
// it.
#include "executor/settings.h"
#include "sim/node.h"
#include "sql/statement_facts.h"
#include "sql/table_use.h"
#include "transaction/trial_write.h"

namespace rq::sim {

struct Node::Gated {
  struct Log final : transaction::Gate::Log {
    explicit Log(Node& of) : node(&of) {}
    Index applied() const override { return node != nullptr ? node->applied() : Index{UINT64_MAX}; }
    Index term_start() const override {
      const bool knows = node != nullptr && node->leads() && node->own_term_start_ != Index{UINT64_MAX};
      return knows ? node->own_term_start_ : Index{};
    }
    void newest(std::function<void(Index)> told) override {
      if (node == nullptr) return;
      node->guard(Instant{0}, [this, told = std::move(told)] { told(node->driver_->status().last_index); });
    }
    bool has_table_locks() const override { return node != nullptr && executor::has_table_locks(node->settings_); }
    void schema_changed(const sql::TableSet& in_use) override {
      if (node != nullptr) node->row_locks().schema_changed(in_use);
    }
    Node* node;  // null: the process has ended
  };

  Gated(Node& node, transaction::Gate::Limits limits)
      : log(node), row_locks(node.clock_), gate(node.clock_, log, limits, [this] {
          if (log.node != nullptr) log.node->tick_gate();
        }) {}
  Log log;
  transaction::RowLocks row_locks;
  transaction::Gate gate;
  std::uint64_t ticks = 0;
};

void Node::begin_gate() {
  gated_ = std::make_shared<Gated>(
      *this, transaction::Gate::Limits{.turn = shared_.settings.turn, .wait = shared_.settings.turn});
  if (shared_.settings.concurrent) begin_committer();
  if (shared_.settings.row_locks) update_lock_priorities();
}

transaction::RowLocks& Node::row_locks() { return gated_->row_locks; }

void Node::update_lock_priorities() {
  row_locks().table().update_priorities(clock_.now());
  guard(milliseconds(100), [this] { update_lock_priorities(); });
}

std::shared_ptr<transaction::Gate> Node::gate() const { return {gated_, &gated_->gate}; }

void Node::end_gate() {
  if (gated_ == nullptr) return;
  gated_->log.node = nullptr;
  let_go();
  end_committer();
}

// The process ends, or the database file is exchanged.
void Node::let_go() {
  for (const auto& one : std::exchange(connected_, {}))
    if (const auto connected = one.lock()) connected->let_go();
}

void Node::tick_gate() {
  const SteadyTime next = gated_->gate.next_deadline();
  if (next == SteadyTime::max()) return;
  guard(clock_.instant_of(next) - world_.now() + Instant{1}, [this, number = ++gated_->ticks] {
    if (number != gated_->ticks) return;
    gated_->gate.tick();
    tick_gate();
  });
}

sql::TableUse Node::seen_by_gate(const sql::TableUse& uses) const {
  if (shared_.is(Mutant::MigrateWithoutLocks) && uses.scope)
    return {.used = uses.used, .written = uses.written, .scope = sql::TableLocks()};
  if (!shared_.is(Mutant::IgnoreOneTable)) return uses;
  const auto without = [](const sql::TableSet& tables) {
    sql::TableSet out;
    if (tables.is_all()) out.add_all();
    for (const std::string& name : tables.names())
      if (name != "tx_1") out.add(name);
    return out;
  };
  return {without(uses.used), without(uses.written)};
}

// As Store::propose() does.
void Node::pass_gate(const std::shared_ptr<Call>& call) {
  call->gate = gate();
  const bool only_rows = (sql::examine(call->request) & sql::kMoreThanRows) == 0;
  if (std::optional<transaction::Gate::Pass> pass = only_rows ? call->gate->enter() : std::nullopt) {
    call->pass = *std::move(pass);
    return enter_log(call);
  }
  const transaction::Gate::Mark compiled = call->gate->mark();
  const sql::TableUse uses = (only_rows || executor::has_table_locks(settings_)) && reader_
                                 ? sql::TableUses(reader_->connection(), sql::TableUses::Place::Log).of(call->request)
                                 : sql::TableUse::everything();
  wait_at_gate(call, seen_by_gate(uses), compiled, /*may_share=*/true);
}

// As Store::wait_at_gate() and Store::detours_of().
void Node::wait_at_gate(const std::shared_ptr<Call>& call, const sql::TableUse& uses,
                        const transaction::Gate::Mark& compiled, bool may_share) {
  const auto entered = [this, call, uses, life = life_](transaction::Gate::Pass pass) {
    if (life != life_) return;
    if (uses.written.is_all() && call->gate->stats().sharers != 0)
      ++shared_.concurrent[ConcurrentCounts::SingleMigration];
    call->pass = std::move(pass);
    enter_log(call);
  };
  if (!executor::row_locks(settings_)) return call->gate->enter(uses, compiled, entered);
  const auto give_up = [=, this, life = life_] {
    if (life == life_) wait_at_gate(call, uses, compiled, /*may_share=*/false);
  };
  transaction::Gate::Detours detours;
  if (may_share && (!uses.written.is_all() || transaction::TrialWrite::is_possible(call->request, uses)))
    detours.share = [=, this, life = life_](const sql::TableUse& tables) {
      if (life == life_) start_trial(call, tables, give_up);
    };
  if (uses.scope || !uses.written.is_all())
    detours.recompile = [this, call, life = life_] {
      ++shared_.concurrent[ConcurrentCounts::Recompiled];
      if (life == life_) guard(Instant{50}, [this, call] { pass_gate(call); });
    };
  call->gate->enter(uses, compiled, entered, nullptr, detours);
}

// As Store::write_with_row_locks().
void Node::start_trial(const std::shared_ptr<Call>& call, const sql::TableUse& uses,
                       const std::function<void()>& give_up) {
  using transaction::TrialWrite;
  if (!TrialWrite::is_possible(call->request, uses)) return give_up();
  using Run = std::function<void(const TrialWrite::Snapshot*)>;
  const auto open_view = [this](const Run& run) {
    const auto reader = new_reader();
    const auto view = executor::PrivateView::make({.clock = &clock_});
    if (!reader || !(*reader)->begin_snapshot() || !view->begin(**reader, {.settings = settings_, .counters = {}}))
      return run(nullptr);
    TrialWrite::Snapshot snapshot{*view, gate()->mark(), applied_term_, {.wall_ms = unix_ms(clock_.wall())}, {}};
    for (int i = 0; i < 16; ++i) snapshot.context.seed += static_cast<char>(world_.below(256));
    run(&snapshot);
  };
  const auto with_view = [this, open_view, life = life_](const Run& run) {
    if (life == life_) guard(world_.around(milliseconds(1)), std::bind_front(open_view, run));
  };
  const auto propose = [this, call](const pb::Request& tried, Term term, transaction::Gate::Pass pass) {
    ++shared_.concurrent[ConcurrentCounts::Trial];
    call->request = tried;
    call->term = call->term ? std::min(call->term, term) : term;
    call->pass = std::move(pass);
    enter_log(call);
  };
  const TrialWrite::Host host{with_view, propose, give_up};
  std::make_shared<TrialWrite>(*call->gate, row_locks(), call->request, uses, host)->start();
}

void Node::enter_log(const std::shared_ptr<Call>& call) {
  input([this, call] {
    if (!leads()) return call->failed(without_effect(driver_->leader() ? Errc::NotLeader : Errc::LeaderNotFound));
    if (apply_error_) return call->failed(*apply_error_);
    if (!call->request.read_only() && book_->alarm())
      return call->failed(without_effect(Errc::Busy, *book_->alarm()));
    if (shared_.is(Mutant::AnswerOnPropose) && !call->request.read_only())
      call->finish(command::Outcome{.results = "{\"rows_affected\":1}"});
    pb::Proposal proposal;
    *proposal.mutable_request() = call->request;
    if (shared_.is(Mutant::DecideEarly)) decide_early(*proposal.mutable_request());
    driver_->propose({.bytes = proposal.SerializeAsString(),
                      .waiter = call,
                      .term = call->term,
                      .holdable = supervision_ != nullptr && !call->request.read_only()});
  });
}

}  // namespace rq::sim
