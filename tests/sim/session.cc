#include "sim/session.h"

#include "executor/settings.h"
#include "session/locking_clause.h"
#include "sql/table_use.h"
#include "transaction/waiting_rules.h"
#include "transaction/workspace.h"

namespace rq::sim {
namespace {

using transaction::Gate;
using transaction::Machine;
using transaction::Mode;

constexpr Instant kStatementTakes{30};
constexpr Instant kSilence = seconds(3);  // of a client: then its transaction is rolled back

pb::Request request_of(std::string sql) {
  pb::Request request;
  request.set_kind(pb::Request::REQUEST);
  pb::Statement& statement = *request.add_statements();
  if (session::locking_of(sql) != session::Locking::None) *statement.mutable_locking() = session::locking_details(sql);
  session::erase_locking_clauses(sql);
  statement.set_sql(sql);
  return request;
}

bool changes_index(const pb::Statement& change) { return change.sql().find("xt_search") != std::string::npos; }

class ConcurrentCommit final : public transaction::Committer::Commit {
 public:
  ConcurrentCommit(World& world, Session::Answer answer) : world_(world), answer_(std::move(answer)) {}
  void rejected(const Error& why) override { respond(fail(why)); }
  void applied(command::Outcome&& outcome) override { respond(std::move(outcome)); }
  void failed(const Error& error) override { respond(fail(error)); }

 private:
  void respond(Result<command::Outcome> result) {
    if (!answer_) return world_.violated("the committer has responded twice to one COMMIT");
    world_.after(kStatementTakes,
                 [answer = std::exchange(answer_, nullptr), result = std::move(result)] { answer(result); });
  }

  World& world_;
  Session::Answer answer_;
};

}  // namespace

Session::Session(Shared& shared, Node& node, Mode mode, std::string key)
    : shared_(shared), node_(node), life_(node.life()), machine_(mode), key_(std::move(key)), gate_(node.gate()) {}

Session::~Session() {
  if (turn_) turn_->end();
}

// With the small limits, it soon locks its tables or the database.
void Session::use_row_locks() {
  if (!executor::row_locks(node_.settings()) || node_.row_locks().has_obstacle(gate_->mark())) return;
  using Limits = transaction::RowTransaction::Limits;
  const Limits small{.preferred = 1500, .restored = 500, .most = 3000};
  rows_.emplace(node_.row_locks(), machine_, shared_.world.one_in(8) ? small : Limits());
}

void Session::let_go() {
  over_ = Error{Errc::Closed, {}};
  view_.reset();
  reader_.reset();
  if (const auto turn = std::exchange(turn_, nullptr)) turn->end();
  if (answer_) soon([self = shared_from_this()] { self->answer(fail(*self->over_)); });
}

// In an event of its own, if the process lives until then.
void Session::soon(std::function<void()> work, Instant later) {
  shared_.world.after(kStatementTakes + later, [self = shared_from_this(), work = std::move(work)] {
    if (self->alive()) work();
  });
}

void Session::over(const Error& why) {
  if (!std::exchange(over_, why)) {
    view_.reset();
    reader_.reset();
  }
  if (const auto turn = std::exchange(turn_, nullptr)) turn->end();
  answer(fail(why));
}

void Session::answer(const Result<command::Outcome>& result) {
  if (const Answer told = std::exchange(answer_, nullptr)) told(result);
}

void Session::watch_client() {
  shared_.world.after(kSilence, [self = shared_from_this(), request = ++requests_] {
    if (self->alive() && self->requests_ == request && !self->over_) self->over({Errc::Timeout, "silent"});
  });
}

void Session::run(std::string sql, Answer answer, bool locks) {
  if (!alive()) return;  // nobody answers
  if (over_) return answer(fail(*over_));
  if (requests_ == 0) node_.connect(weak_from_this());
  watch_client();
  sql_ = std::move(sql);
  locks_ = locks;
  answer_ = std::move(answer);
  if (turn_ && turn_->set_activity(Gate::Turn::Activity::Idle) == Gate::Turn::Standing::Yielded) {
    ++shared_.concurrent[ConcurrentCounts::Yield];
    machine_.yielded(shared_.settings.turn);
    has_yielded_ = true;
  }
  machine_.request(view_ ? view_->texts() : 0);
  advance();
}

void Session::resume(std::function<void()> event, Instant later) {
  soon(
      [this, event = std::move(event)] {
        if (over_) return;
        event();
        advance();
      },
      later);
}

void Session::advance() {
  using transaction::State;
  while (!over_) {
    if (turn_ && !machine_.has_lock()) std::exchange(turn_, nullptr)->end();
    if (!machine_.has_snapshot()) view_.reset(), reader_.reset();
    switch (machine_.state()) {
      case State::Idle:
        if (turn_ && machine_.may_yield()) turn_->set_activity(Gate::Turn::Activity::Yielding);
        return answer(std::move(outcome_));
      case State::Dispatching:
        if (!sql_) machine_.request_ended();
        if (sql_) machine_.statement(*sql_ == "COMMIT" ? Machine::Statement::Control : Machine::Statement::Other);
        if (sql_ && machine_.locks_rows()) rows_->begin_statement(request_of(*sql_), std::nullopt);
        break;
      case State::Locking:
        return lock();
      case State::LockingRows:
        return rows_->wait(*turn_, [self = shared_from_this(), turn = turn_] { self->resume([] {}); });
      case State::Confirming:
        if (!rows_ || !since_) return confirm();
        machine_.confirmed();  // as in the product, later views rely on the first confirmation
        break;
      case State::ConfirmingEnd:
        return confirm();
      case State::AwaitingWrites:
        machine_.writes_awaited();
        break;
      case State::Pinning:
        machine_.pinned();
        break;
      case State::Reading:
        machine_.needs_view();
        break;
      case State::OpeningView:
      case State::Refreshing:
        if (rows_) return restore_view();
        if (const Result<> begun = renew_view(); !begun) return over(begun.error());
        machine_.view_opened();
        break;
      case State::Compiling: {
        const sql::TableUse use = shared_.settings.row_locks ? view_->uses_of(request_of(*sql_))
                                                             : sql::TableUses(view_->connection()).of(*sql_);
        machine_.locks_rows() ? rows_->compiled(use) : void(machine_.compiled(use, {.lock = locks_}));
        break;
      }
      case State::LockingTables:
        return lock_tables();
      case State::Moving: {
        if (rows_) return restore_view();
        const Result<std::optional<Error>> conflict = move();
        conflict ? machine_.moved(*conflict) : machine_.abort(conflict.error());
        break;
      }
      case State::Executing:
        return execute();
      case State::Rejecting:  // its client rolls back
        return over(without_effect(Errc::Busy, machine_.rejection().text));
      case State::Committing:
        return propose();
      case State::Validating:
        return validate();
      case State::Ended:
        answer(command::Outcome{});
        return roll_back();
      case State::Aborted:
        if (machine_.error().detail.find("deadlock") != std::string::npos)
          ++shared_.concurrent[ConcurrentCounts::Deadlock];
        return over(machine_.error());
    }
  }
}

void Session::confirm() {
  node_.input([self = shared_from_this()] {
    if (!self->node_.leads()) return self->over({Errc::NotLeader, {}});
    self->node_.confirm_query([self](const Result<Index>& index) {
      if (!index) return self->over(index.error());
      self->since_ = *index;
      // It is asked when the transaction begins; the first statement comes later.
      const Instant later = self->shared_.world.around(self->shared_.settings.think / 2);
      self->resume([self] { self->machine_.confirmed(); }, later);
    });
  });
}

void Session::lock() {
  turn_ = gate_->turn([weak = weak_from_this()](const Error& why) {
    if (const auto self = weak.lock()) self->soon([self, why] { self->over(why); });
  });
  if (rows_) rows_->share(*turn_);
  turn_->take(
      [self = shared_from_this()](const Result<>& taken) {
        self->resume([self, taken] {
          if (taken && self->machine_.mode() == Mode::Concurrent)
            ++self->shared_.concurrent[ConcurrentCounts::Fallback];
          taken ? self->machine_.locked() : self->machine_.refused(taken.error());
        });
      },
      transaction::allowance_of({.is_read_committed = machine_.mode() == Mode::ReadCommitted}, {}).lock);
}

void Session::lock_tables() {
  const bool stays = shared_.is(Mutant::StayInOldView) || (shared_.is(Mutant::KeepViewAfterYield) && has_yielded_);
  const bool locks = machine_.locks_rows() && rows_->has_locking_clause() && !shared_.is(Mutant::HideLockingClause);
  turn_->hold(node_.seen_by_gate(machine_.tables()), mark_,
              [self = shared_from_this(), stays](const Result<Gate::View>& held) {
                self->resume([self, held, stays] {
                  Machine& machine = self->machine_;
                  if (held && *held == Gate::View::MoveAfterGivingWay)
                    ++self->shared_.concurrent[ConcurrentCounts::GaveWay];
                  held ? machine.tables_locked(stays ? Gate::View::Good : *held) : machine.abort(held.error());
                });
              },
              locks);
}

Result<> Session::renew_view() {
  mark_ = gate_->mark();
  term_ = node_.applied_term();
  RQ_TRY(auto reader, node_.new_reader());
  RQ_CHECK(reader->begin_snapshot());
  auto view = executor::PrivateView::make({.clock = &node_.clock()});
  RQ_CHECK(view->begin(*reader, {.settings = node_.settings(), .counters = {}}));
  view_ = std::move(view);
  reader_ = std::move(reader);
  return {};
}

// After a conflict the transaction ends, so it does not need its earlier view.
Result<std::optional<Error>> Session::move() {
  const auto earlier_reader = std::move(reader_);
  const auto earlier = std::move(view_);
  RQ_CHECK(renew_view());
  return transaction::repeat_statements(machine_, *earlier, *view_, {});
}

void Session::restore_view() {
  view_.reset();
  if (!machine_.locks_rows()) ++shared_.concurrent[ConcurrentCounts::ExclusiveLock];
  Result<> restored = renew_view();
  if (restored) restored = rows_->restore(*view_, *mark_, term_, {});
  const bool differs = !restored && (restored.error().code == Errc::Internal || restored.error().code == Errc::Sql);
  if (differs && node_.judged(node_.applied()) && turn_->is_held())
    return shared_.world.violated("row changes do not apply to a new view: " + restored.error().text());
  if (!restored) return over(restored.error());
  machine_.state() == transaction::State::Moving ? machine_.moved(std::nullopt) : machine_.view_opened();
  advance();
}

void Session::execute() {
  using View = executor::PrivateView;
  View::Context context{.wall_ms = unix_ms(node_.clock().wall()), .concurrent = machine_.mode() == Mode::Concurrent};
  for (int i = 0; i < 16; ++i) context.seed += static_cast<char>(shared_.world.below(256));
  if (machine_.locks_rows()) rows_->begin_run(*view_);
  Result<View::Ran> ran = view_->run(request_of(*sql_), context, {});
  if (machine_.locks_rows()) rows_->stop_recording();
  if (!ran) return over(ran.error());
  // As the product does: it may have met pages that were lost meanwhile.
  if (node_.executor().stopped() || node_.quarantined()) return over({Errc::Busy, "nothing is served here"});
  if (machine_.locks_rows())  // others commit between the run and its request for locks
    return resume([this, ran = *std::move(ran)] { end_run(ran); }, shared_.world.around(milliseconds(1)));
  end_run(*std::move(ran));
  advance();
}

void Session::end_run(executor::PrivateView::Ran ran) {
  if (machine_.locks_rows() && !rows_->end_run(*turn_, *view_, ran.went))
    return void(++shared_.concurrent[ConcurrentCounts::RepeatedRun]);
  if (ran.went == executor::PrivateView::Went::Lost) return over({Errc::Sql, ran.outcome.results});
  sql_.reset();
  outcome_ = std::move(ran.outcome);
  machine_.executed(ran.went, view_->changed());
}

void Session::count_commit(const pb::Request& unit) {
  ConcurrentCounts& counts = shared_.concurrent;
  if (!rows_ && gate_->stats().sharers != 0)
    ++counts[machine_.used().written.is_all() ? ConcurrentCounts::MigrationCommit : ConcurrentCounts::SerialCommit];
  if (!machine_.locks_rows()) return;
  ++counts[ConcurrentCounts::RowCommit];
  if (std::ranges::any_of(unit.statements(), changes_index)) ++counts[ConcurrentCounts::IndexCommit];
}

void Session::propose() {
  Result<Gate::Pass> pass = turn_->commit();
  if (!pass) return over(pass.error());
  const auto call = std::make_shared<Call>();
  call->request = view_->unit(term_, key_);
  count_commit(call->request);
  for (int i = call->request.statements_size(); shared_.is(Mutant::SkipIndexChanges) && i-- > 0;) {
    if (!changes_index(call->request.statements(i))) continue;
    call->request.mutable_statements()->DeleteSubrange(i, 1);
    call->request.mutable_unit()->mutable_steps()->DeleteSubrange(i, 1);
  }
  call->gate = gate_;
  call->pass = *std::move(pass);
  call->done = [answer = std::exchange(answer_, nullptr)](const Result<command::Outcome>& result) { answer(result); };
  if (shared_.is(Mutant::EndTurnEarly)) turn_->end();
  node_.enter_log(call);
  over({Errc::Canceled, "committed"});
}

void Session::validate() {
  using View = executor::PrivateView;
  const auto commit = std::make_shared<ConcurrentCommit>(shared_.world, std::exchange(answer_, nullptr));
  commit->transcript = view_->take_transcript();
  commit->uses = node_.seen_by_gate(machine_.used());
  commit->key = key_;
  std::erase_if(commit->transcript.texts, [this](const View::Transcript::Text& text) {
    return (shared_.is(Mutant::SkipReads) && text.request.statements(0).sql().starts_with("SELECT")) ||
           (shared_.is(Mutant::SkipFailedStatements) && text.went == View::Went::Failed);
  });
  over({Errc::Canceled, "committed"});
  node_.committer().submit(commit);
}

}  // namespace rq::sim
