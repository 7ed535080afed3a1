// Invariants
//   1. While call_ is set, exactly one thread is on the transaction, or something that it waits for owns it.
//   2. No request is admitted unless life_ is Open. Whoever changes that releases what the transaction holds, unless a
//      request is in progress: then that request does.
//   3. Before each step, turn_ is set only if the machine has the write lock.
#include "transaction/open_transaction.h"

#include <sqlite3.h>

#include <algorithm>
#include <utility>

#include "base/go_text.h"
#include "base/assert.h"
#include "base/digest.h"
#include "base/random_bytes.h"
#include "command/render.h"
#include "command/unit.h"
#include "executor/once.h"
#include "executor/settings.h"
#include "sql/changed_tables.h"
#include "sql/result_writer.h"
#include "sql/short_reads.h"
#include "sql/tuning.h"
#include "transaction/replayed_choices.h"

namespace rq::transaction {
namespace {

using Went = executor::PrivateView::Went;

constexpr std::string_view kEnded = "the transaction has ended; this statement was not executed";
constexpr std::string_view kAfterEnd =
    "COMMIT or ROLLBACK must be the last statement in the SQL string; none of its statements were executed";
constexpr std::string_view kTooMuch = "the transaction has too many statements for -tx-max-statements";
constexpr std::string_view kTooLarge = "the statements of the transaction would exceed -tx-max-size";
constexpr std::string_view kPragmaValue = "PRAGMA concurrent cannot be turned off; omit it for a locking transaction";
constexpr std::string_view kUnseenWrite =
    "database is locked: the snapshot of this transaction precedes a write to this table whose client has left; "
    "retry the transaction when that write has ended";

constexpr const char* kTooLong =
    "the transaction was open for too long and was rolled back; PRAGMA migration_timeout extends that for a session";
constexpr const char* kWriteTimeout =
    "the transaction was rolled back: a statement exceeded -write-timeout; PRAGMA migration_timeout extends that for "
    "a session";
constexpr const char* kRevoked =
    "the transaction was rolled back: its user logged out, or the user's password or permissions changed";
constexpr const char* kCanceled = "the transaction was rolled back: an operator canceled one of its writes";
constexpr const char* kTooManySteps = "the transaction was rolled back: a write exceeded the limit on steps";
constexpr const char* kNoMemory = "too many transactions are open for the leader's -memory-limit; retry later";

// Of a transaction whose statements may run on a network thread.
constexpr int kShortRequestStatements = 16;
constexpr std::size_t kShortTransactionTexts = 512, kShortTransactionBytes = 512U << 10;

Error disconnected() {
  return command::rolled_back(Cause::Disconnect, "the transaction was rolled back: its client disconnected");
}

Error not_committed(const Error& why) {
  return command::rolled_back(command::rollback_cause(why), "the transaction was not committed: " + why.text());
}

Mode mode_of(const TransactionCall& first) {
  using Opens = TransactionCall::Opens;
  if (first.opens == Opens::ReadOnly) return Mode::ReadOnly;
  if (first.opens == Opens::Concurrent) return Mode::Concurrent;
  if (first.opens != Opens::Immediate) return Mode::Deferred;
  if (first.request.session().read_committed()) return Mode::ReadCommitted;
  return asks_for_concurrent(first.request) ? Mode::Concurrent : Mode::Immediate;
}

Machine::Statement kind_of(const pb::Statement& statement) {
  if (statement.has_setting()) return Machine::Statement::Setting;
  const std::uint32_t facts = sql::examine(statement.sql());
  if ((facts & sql::kTransactionControl) != 0)
    return is_rollback(statement) ? Machine::Statement::Rollback : Machine::Statement::Control;
  const bool sets = (facts & sql::kPragmaSetting) != 0 && executor::has_only_settings(statement.sql());
  return sets ? Machine::Statement::Setting : Machine::Statement::Other;
}

void count_abort(TransactionCounts& counts, Errc code) {
  ++(code == Errc::TransactionTimeout    ? counts.timed_out
     : code == Errc::TransactionConflict ? counts.conflicts
                                         : counts.lost);
}

}  // namespace

// Of one statement while it runs.
class OpenTransaction::Cancellation final : public sql::Cancellation {
 public:
  Cancellation(const OpenTransaction& transaction, TransactionCall& call)
      : transaction_(transaction), call_(call),
        running_(transaction.ground_.statements, call.request, call.user, call.begun, true, &call.progress) {}
  bool canceled() const override { return running_.canceled() || call_.canceled() || transaction_.is_aborted(); }

 private:
  const OpenTransaction& transaction_;
  const TransactionCall& call_;
  const sql::Statements::Running running_;
};

// Its COMMIT on the way through the log. A concurrent one has no pass of its own, and first passes the committer.
class OpenTransaction::Commit final : public Committer::Commit {
 public:
  Commit(std::shared_ptr<OpenTransaction> transaction, Gate::Pass pass)
      : transaction_(std::move(transaction)), pass_(std::move(pass)) {
    counters = transaction_->counters_;
  }
  void rejected(const Error& why) override {
    transaction_->report_abort(command::ends_transaction(why.code) ? why : not_committed(why));
  }
  void applied(command::Outcome&& outcome) override {
    pass_.leave();
    if (command::fate_of(outcome) == command::Fate::Done) transaction_->counters_ = counters;
    transaction_->committed(outcome);
  }
  void failed(const Error& error) override {
    pass_.failed(error);
    ++transaction_->ground_.counts.lost;
    const bool in_doubt = error.effect != WriteEffect::None;
    transaction_->respond_failure(in_doubt ? Error{Errc::LeadershipLost, {}} : not_committed(error));
  }
  bool abandoned() const override { return transaction_->client_gone(); }

 private:
  const std::shared_ptr<OpenTransaction> transaction_;
  Gate::Pass pass_;
};

OpenTransaction::OpenTransaction(Ground& ground, const TransactionCall& first,
                                 std::function<void(const std::optional<Error>&)> over)
    : ground_(ground), key_(first.ticket.key(first.user)), user_(first.user), opened_(first.begun),
      since_(first.ticket.since), replayable_(first.request.session().replayable()), over_(std::move(over)),
      machine_(mode_of(first)), workspace_(ground, first.counters), row_locks_(choose_row_locks(first)),
      leadership_(ground, opened_, first.options),
      profile_{.is_driver = first.options.numbered,
               .is_read_committed = machine_.mode() == Mode::ReadCommitted,
               .may_yield = first.request.session().may_yield()},
      allowance_(allowance_of(profile_, ground.options)), started_(opened_), counters_(first.counters) {}

OpenTransaction::~OpenTransaction() {
  if (over_) ground_.slots.release(this);  // it was refused before its first request
  release();
}

// ---- requests, and the threads that run them

bool OpenTransaction::run(const std::shared_ptr<TransactionCall>& call) {
  if (call->ticket.since != since_) return false;
  end_if_revoked();
  Lock lock(mutex_);
  if (call->options.step != 0 && call->options.step != last_step_ + 1) return false;
  std::optional<Error> refusal = admit(call);
  lock.unlock();
  if (refusal) {
    call->open = refusal->code == Errc::Busy;
    call->finished(fail(without_effect(*std::move(refusal))));
    return true;
  }
  via_ = call->via;
  relay_ = call->relay;
  outcome_ = {};
  at_ = 0;
  update_allowance();
  set_working(true);
  const pb::Request& request = call->request;
  if (!request.statements().empty()) rows_.reset();
  const executor::PrivateView* const view = workspace_.view();
  if (workspace_.reader() && (view == nullptr || !view->changed()) && !machine_.has_yielded() && !row_locks_ &&
      request.kind() != pb::Request::EXECUTE && is_commit(request)) {
    results().nothing({});  // nothing is left to check, so another thread would only add to the time
    at_ = 1;
    ++ground_.counts.committed;
    report_end();
    return true;
  }
  const bool is_read_only = machine_.mode() == Mode::ReadOnly;
  is_short_ = is_short_ && !is_read_only && request.statements_size() <= kShortRequestStatements &&
              request.ByteSizeLong() <= sql::kShortBytes && workspace_.statements() < kShortTransactionTexts &&
              (view == nullptr || view->text_bytes() < kShortTransactionBytes);
  const bool stays = call->reads_here && (is_short_ || (is_read_only && view == nullptr && !rows_));
  thread_ = stays ? Thread::Network : Thread::Other;
  machine_.request(workspace_.statements());
  stays ? go_on() : proceed();
  return true;
}

std::optional<Error> OpenTransaction::admit(const std::shared_ptr<TransactionCall>& call) {
  const auto kind = static_cast<std::size_t>(call->request.kind());
  if (kind < revoked_.size() && !revoked_[kind]) revoked_[kind] = call->revoked;
  if (life_ == Life::Aborted) return why_;
  if (call_ || life_ == Life::Ending)
    return Error{Errc::Busy, "another request of this transaction is in progress; wait for its response"};
  call_ = call;
  if (call->options.step != 0) last_step_ = call->options.step;
  request_number_ = call->options.request_number;
  if (!call->request.statements().empty())
    last_sql_.assign(call->request.statements().rbegin()->sql(), 0, sql::Statements::kRawBytes);
  if (latest_turn_.expired()) locking_sql_.clear();
  for (const pb::Statement& statement : call->request.statements()) {
    if (locking_sql_.size() >= 2 * sql::Statements::kTextBytes) break;
    const std::string_view text = std::string_view(statement.sql()).substr(0, 2 * sql::Statements::kTextBytes);
    if (!statement.has_setting()) locking_sql_.append(text.substr(0, text.find('\0'))) += '\0';
  }
  return std::nullopt;
}

void OpenTransaction::go_on() {
  while (step()) {
  }
}

void OpenTransaction::proceed() {
  if (!workspace_.reader()) return go_on();
  const Result<> queued = ground_.pool.submit_pinned(
      workspace_.reader(), [self = shared_from_this()](sql::Reader&) { self->go_on(); }, &pool_user_);
  if (!queued) report_abort(queued.error());
}

// The state runs again there.
bool OpenTransaction::leave_network_thread() {
  RQ_ASSERT(thread_ == Thread::Network);
  thread_ = Thread::Other;
  proceed();
  return false;
}

void OpenTransaction::wake() {
  if (!meeting_.is_second()) return;
  thread_ = Thread::Other;
  const auto resume = [weak = weak_from_this()] {
    const std::shared_ptr<OpenTransaction> self = weak.lock();
    if (!self) return;
    self->thread_ = Thread::Network;
    self->go_on();
  };
  const std::shared_ptr<TransactionCall> call = call_;  // the request may end before on_net_thread() returns
  if (!is_short_ || is_aborted() || !call->on_net_thread(resume)) proceed();
}

bool OpenTransaction::step() {
  if (waits_since_) {
    started_ += ground_.clock.now() - *std::exchange(waits_since_, std::nullopt);
    until_ = started_ + allowance_.lifetime;
  }
  if (turn_ && !machine_.has_lock()) leave_turn();
  if (row_locks_) follow_snapshot();
  locks_rows_.store(machine_.locks_rows(), std::memory_order_relaxed);
  if (is_aborted() && machine_.state() < State::Committing) machine_.abort({});
  switch (machine_.state()) {
    case State::Idle:
      return finish();
    case State::Dispatching:
      return dispatch();
    case State::Locking:
      return lock();
    case State::LockingRows:
      return lock_rows();
    case State::ConfirmingEnd:
      return confirm_end();
    case State::Confirming:
      return confirm();
    case State::AwaitingWrites:
      return await_writes();
    case State::Pinning:
      return pin();
    case State::Reading:
      return read();
    case State::OpeningView:
      return row_locks_ ? restore_view() : open_view();
    case State::Refreshing:
    case State::Moving:
      return row_locks_ ? restore_view() : move_view();
    case State::Compiling:
      return compile();
    case State::LockingTables:
      return lock_tables();
    case State::Executing:
      return execute();
    case State::Rejecting:
      return report_rejection();
    case State::Committing:
      return commit();
    case State::Validating:
      return validate();
    case State::Ended:
      return report_end();
    case State::Aborted:
      break;
  }
  return report_abort(machine_.error());
}

bool OpenTransaction::dispatch() {
  const pb::Request& request = call_->request;
  if (rows_ && request.statements().empty()) return fetch_rows();
  while (at_ < request.statements_size() && request.statements(at_).sql().empty()) ++at_;
  if (at_ >= request.statements_size()) return machine_.request_ended(), true;
  const pb::Statement& text = request.statements(at_);
  if (const auto pragma = text.describe() ? std::nullopt : sql::leading_concurrent_pragma(text.sql())) {
    if (pragma->pragma_form != sql::PragmaForm::Read && !sql::pragma_truth(pragma->pragma_value))
      return reject(SQLITE_ERROR, kPragmaValue);
    if (machine_.make_concurrent() != State::Dispatching) return true;
    if ((sql::examine(text.sql()) & sql::kMany) == 0) {  // in a longer text SQLite ignores it
      results().nothing({});
      return ++at_, true;
    }
  }
  if (machine_.statement(kind_of(text)) == State::Ended) {
    results().nothing({});
    ++at_;
    ++ground_.counts.rolled_back;
    rolled_back_by_client_ = true;
    return report_end();
  }
  statement_.Clear();
  statement_.set_kind(request.kind());
  statement_.set_render(request.render());
  if (request.has_session()) statement_.mutable_session()->set_edition(request.session().edition());
  if (request.has_author()) *statement_.mutable_author() = request.author();
  if (request.has_readable()) *statement_.mutable_readable() = request.readable();
  *statement_.add_statements() = text;
  if (machine_.locks_rows()) {
    const std::string& choices = request.session().row_choices();
    row_locks_->begin_statement(statement_, choices.empty() ? std::nullopt : find_choices(choices, new_context().seed));
  }
  return true;
}

void OpenTransaction::next_statement(bool failed) {
  at_ = failed && call_->request.transaction() ? call_->request.statements_size() : at_ + 1;
}

bool OpenTransaction::reject(int code, std::string_view text) {
  if (machine_.locks_rows() && machine_.is_in_statement())
    row_locks_->reject(code, std::string(text));
  else
    machine_.reject(code, std::string(text));
  return true;
}

bool OpenTransaction::report_rejection() {
  const SteadyTime now = ground_.clock.now();
  call_->progress.begin(at_, outcome_, now);
  add_error(machine_.rejection().text, machine_.rejection().code);
  call_->progress.end(outcome_, now);
  next_statement(true);
  machine_.rejected();
  return true;
}

// ---- locks

bool OpenTransaction::lock() {
  if (const std::optional<Error> refusal = ground_.refuses_writes()) return machine_.refused(*refusal), true;
  // A replay must not wait for the slots of transactions that are waiting for the replays.
  const bool needs_slot = row_locks_ && !(call_->request.session().replay() && ground_.gate.is_reserved());
  if (needs_slot && !ground_.slots.take(this, user_)) return wait_for_slot();
  if (workspace_.reader() || row_locks_) return wait([this] { queue_for_lock(); });
  // It waits for the WAL now rather than with the write lock, which the open transactions may need in order to end.
  return wait([this] {
    ground_.wal_limit.admit(WalLimit::Reader::Transaction, [self = shared_from_this()] { self->queue_for_lock(); });
  });
}

void OpenTransaction::queue_for_lock() {
  const std::shared_ptr<Gate::Turn> turn = turn_ = ground_.gate.turn([weak = weak_from_this()](const Error& why) {
    const Errc code = command::ends_transaction(why.code) ? why.code : Errc::TransactionTimeout;
    if (const auto self = weak.lock()) self->end({.code = code, .detail = why.detail, .cause = why.cause});
  });
  if (row_locks_) row_locks_->share(*turn);
  if (!row_locks_ && allowance_.is_migration) turn->set_exclusive(true);  // so that it rarely gives way
  if (!row_locks_ && !executor::has_table_locks(ground_.settings()))
    note_exclusive_lock(ExclusiveUses::Reason::SerialTransaction);
  {
    const Lock lock(mutex_);
    latest_turn_ = turn;
  }
  if (is_aborted()) return wake();
  auto told = [self = shared_from_this()](const Result<>& taken) {
    Machine& machine = self->machine_;
    if (taken) {
      if (machine.mode() == Mode::Concurrent) ++self->ground_.counts.fallbacks;
      machine.locked();
      self->set_working(true);
    } else {
      if (taken.error().code == Errc::Busy) ++self->ground_.counts.busy;
      machine.refused(taken.error());
    }
    self->wake();
  };
  call_->request.session().replay() ? turn->take_reserved(std::move(told), allowance_.lock)
                                    : turn->take(std::move(told), allowance_.lock);
}

bool OpenTransaction::lock_tables() {
  const sql::TableUse tables = machine_.tables();
  if (!row_locks_ && tables.locks_all_tables())
    note_exclusive_lock(machine_.is_compiled() ? ExclusiveUses::reason_of(statement_) : ExclusiveUses::Reason::Size);
  return wait([this, &tables] {
    auto told = [self = shared_from_this()](const Result<Gate::View>& held) {
      if (held)
        self->machine_.tables_locked(*held);
      else if (held.error().code == Errc::TransactionConflict)
        self->abort(held.error());
      else
        self->abort({Errc::TransactionTimeout, held.error().detail});
      self->wake();
    };
    turn_->hold(tables, workspace_.mark(), std::move(told),
                machine_.locks_rows() && row_locks_->has_locking_clause());
    if (!meeting_.has_answer() && must_share_view()) workspace_.release();
  });
}

// The gate tells a holder that it has yielded only when that holder works again.
void OpenTransaction::set_working(bool working) {
  using Activity = Gate::Turn::Activity;
  if (!turn_) return;
  if (working) turn_->set_replaying(call_->request.session().replay());
  const Activity busy = allowance_.is_extended ? Activity::Progressing : Activity::Working;
  const Activity idle = allowance_.yields && machine_.may_yield() ? Activity::Yielding : Activity::Idle;
  if (turn_->set_activity(working ? busy : idle) == Gate::Turn::Standing::Yielded)
    machine_.yielded(ground_.options.turn);
}

bool OpenTransaction::has_turn() const {
  Lock lock(mutex_);
  const std::shared_ptr<Gate::Turn> turn = latest_turn_.lock();
  lock.unlock();
  return turn && turn->is_held();
}

void OpenTransaction::leave_turn() {
  exclusive_use_.reset();
  if (const std::shared_ptr<Gate::Turn> turn = std::exchange(turn_, nullptr)) turn->end();
}

// ---- the snapshot

bool OpenTransaction::waits_again(const Error& why) const {
  return queues_ && ground_.abandoned_writes.is_behind_inherited_write(why);
}

bool OpenTransaction::confirm() {
  if (leadership_.is_confirmed()) return machine_.confirmed(), true;
  return wait([this] {
    leadership_.await(shared_from_this(), machine_.mode(), [self = shared_from_this()](const Result<>& confirmed) {
      if (confirmed)
        self->machine_.confirmed();
      else if (confirmed.error().code == Errc::Timeout && confirmed.error().cause != Cause::NotApplied)
        self->abort({Errc::LeaderNotFound, {}});
      else if (!self->waits_again(confirmed.error()))
        self->abort(confirmed.error());
      self->wake();
    });
  });
}

bool OpenTransaction::await_writes() {
  unseen_ = {};
  if (!ground_.replica.has_abandoned_writes()) return machine_.writes_awaited(), true;
  return wait([this] {
    ground_.abandoned_writes.wait(call_->request, ground_.clock.now() + call_->options.linearizable_timeout,
                                  [self = shared_from_this()](const Result<sql::TableSet>& unseen) {
                                    if (unseen) {
                                      self->unseen_ = *unseen;
                                      self->machine_.writes_awaited();
                                    } else if (!self->waits_again(unseen.error())) {
                                      self->abort(unseen.error());
                                    }
                                    self->wake();
                                  });
  });
}

// The snapshot cannot move any more, and a query must not deny such a write.
bool OpenTransaction::misses_abandoned_write() {
  return !unseen_.empty() && !machine_.has_lock() &&
         sql::queried_tables(workspace_.reader()->reader().connection(), statement_).meets(unseen_);
}

bool OpenTransaction::wait_for_slot() {
  return wait([this] {
    if (ground_.slots.take(this, user_, [self = shared_from_this()] { self->wake(); }))
      return wake();
    if (is_aborted()) ground_.slots.release(this);
  });
}

// The holder of the write lock is never refused or delayed, because others may need it to end. With row locks it waits
// only for the checkpoint, when nobody who has a snapshot waits for it.
bool OpenTransaction::pin() {
  if (!machine_.has_lock() && !ground_.slots.take(this, user_)) return wait_for_slot();
  if (!workspace_.reserve_connections(machine_.mode()) && !machine_.has_lock()) return abort(overloaded(kNoMemory));
  const auto reader = machine_.locks_rows() ? WalLimit::Reader::Other : WalLimit::Reader::Transaction;
  const bool stays = thread_ == Thread::Network && (is_short_ || machine_.mode() == Mode::ReadOnly);
  if (stays && workspace_.can_pin_quickly(machine_.mode()) && ground_.wal_limit.admits(reader)) {
    if (Result<sql::PinnedRead> pinned = ground_.pool.pin_for(user_)) {
      workspace_.set_reader(std::make_shared<sql::PinnedRead>(*std::move(pinned)));
      reads_ = true;
      return machine_.pinned(), true;
    }
  }
  thread_ = Thread::Other;
  if (machine_.has_lock() && !machine_.locks_rows())
    take_connection();
  else
    ground_.wal_limit.admit(reader, [self = shared_from_this()] { self->take_connection(); });
  return false;
}

void OpenTransaction::take_connection() {
  const Result<> queued = ground_.pool.submit_to_keep(
      [self = shared_from_this()](const Result<std::shared_ptr<sql::PinnedRead>>& reader) {
        const bool keeps_snapshot = self->machine_.mode() == Mode::ReadOnly;  // a view takes its own
        const Result<> pinned = !reader ? fail(reader.error()) : keeps_snapshot ? (*reader)->renew() : Result<>();
        if (!pinned) return void(self->report_abort(pinned.error()));
        self->workspace_.set_reader(*reader);
        self->reads_ = true;
        self->machine_.pinned();
        self->go_on();
      },
      pool_user_);
  if (!queued) report_abort(queued.error());
}

bool OpenTransaction::open_view() {
  if (thread_ == Thread::Network && machine_.mode() == Mode::ReadOnly) return leave_network_thread();
  if (const Result<> opened = workspace_.open_view(machine_.mode()); !opened) return abort(opened.error());
  machine_.view_opened();
  return true;
}

bool OpenTransaction::move_view() {
  const bool repeats = workspace_.statements() != 0;
  if (thread_ == Thread::Network && repeats) return leave_network_thread();
  const Result<std::optional<Error>> conflict = workspace_.move_view(machine_, view_limits());
  // A view that has not been used is as consistent where it is.
  if (machine_.state() == State::Refreshing && (conflict || repeats)) return machine_.view_opened(), true;
  if (!conflict) return abort(conflict.error());
  ground_.counts.moved += repeats ? 1 : 0;
  machine_.moved(*conflict);
  return true;
}

// ---- one statement

// In a transaction that never writes, the reader shows what a view would.
bool OpenTransaction::read() {
  const pb::Request& request = call_->request;
  const pb::Statement& text = request.statements(at_);
  if (request.kind() == pb::Request::EXECUTE || text.describe() || sql::examine(text.sql()) != 0)
    return machine_.needs_view(), true;
  sql::Reader& reader = workspace_.reader()->reader();
  const bool inline_only = thread_ == Thread::Network;
  const bool in_pieces = command::max_rows_of(request.render()) != 0 && results().format().encoder->has_cursors();
  if (inline_only && (in_pieces || !unseen_.empty() || reader.known_long(statement_))) return leave_network_thread();
  if (misses_abandoned_write()) return reject(SQLITE_BUSY, kUnseenWrite);
  const auto classify = [&] { return reader.classify(statement_); };
  const std::optional<sql::Access> access = inline_only ? sql::with_short_compiles(classify) : classify();
  if (!access) return leave_network_thread();
  if (*access != sql::Access::Reads) return machine_.needs_view(), true;
  if (in_pieces && at_ + 1 == request.statements_size() && !request.has_readable()) {  // RowPieces checks no grants
    if (auto rows = sql::RowPieces::begin(reader, text, counters_)) {
      rows_ = *std::move(rows);
      machine_.read();
      return fetch_rows();
    }
  }
  if (in_pieces) statement_.set_render(command::with_all_rows(request.render()));
  command::Outcome outcome;
  call_->progress.begin(at_, outcome, ground_.clock.now());
  std::optional<Cancellation> cancellation;
  if (!inline_only) cancellation.emplace(*this, *call_);
  const sql::Reader::RunOptions options{.max_steps = inline_only ? sql::kShortSteps : UINT64_MAX,
                                        .cancellation = cancellation ? &*cancellation : nullptr,
                                        .keep_transaction = true,
                                        .counters = counters_};
  const auto run = [&] { return reader.run(statement_, outcome, options); };
  const sql::RefusedPages refused;
  const std::optional<sql::Reader::Ran> ran = inline_only ? sql::with_short_compiles(run) : run();
  if (refused.any()) pool_user_ = sql::ReadPool::disk_share_of(user_);
  cancellation.reset();
  call_->progress.end(outcome, ground_.clock.now());
  if (ran != sql::Reader::Ran::Done) return !inline_only || leave_network_thread();
  // It may have met pages that were lost meanwhile.
  if (std::optional<Error> refusal = ground_.refuses()) return abort(*std::move(refusal));
  command::append(outcome_, outcome);
  next_statement(outcome.failed != 0);
  machine_.read();
  return true;
}

// The next rows of a query whose client takes them in pieces. They are the last result of the request.
bool OpenTransaction::fetch_rows() {
  started_ = ground_.clock.now();
  until_ = started_ + allowance_.lifetime;
  sql::ResultWriter writer = results();
  call_->progress.begin(at_, outcome_, started_);
  const Result<bool> more = [&] {
    const Cancellation cancellation(*this, *call_);
    return rows_->next(writer, cancellation);
  }();
  const int code = more ? SQLITE_OK : sql::last_failure(workspace_.reader()->reader().connection(), false).code;
  if (!more || !*more) rows_.reset();
  if (!more) writer.error(more.error(), sql::ResultWriter::Failed::Read, {.code = code});
  call_->progress.end(outcome_, ground_.clock.now());
  if (std::optional<Error> refusal = ground_.refuses()) return abort(*std::move(refusal));
  machine_.request_ended();
  return true;
}

// False: the machine has had an event instead.
bool OpenTransaction::has_room_for(const pb::Statement& text) {
  executor::PrivateView& view = *workspace_.view();
  const TransactionLimits& limits = ground_.options.limits;
  const RowTransaction::Total earlier = row_locks_ ? row_locks_->in_earlier_views() : RowTransaction::Total();
  if (limits.statements != 0 && earlier.texts + view.texts() >= limits.statements)
    return !reject(SQLITE_FULL, kTooMuch);
  if (earlier.bytes + view.text_bytes() + text.ByteSizeLong() > limits.bytes) return !reject(SQLITE_FULL, kTooLarge);
  using Room = Workspace::Room;
  const Room room = machine_.locks_rows() ? workspace_.reserve_for_rows(text, *row_locks_)
                                          : workspace_.reserve_for(text, machine_);
  // It ends the transaction: a script that continues after errors would commit a part that depends on the load.
  if (room == Room::None) abort(workspace_.lack_of_room(text));
  if (room == Room::OnlyWithoutTranscript && machine_.drop_transcript() == State::Compiling) view.drop_transcript();
  return room == Room::Enough;
}

bool OpenTransaction::compile() {
  const pb::Statement& text = statement_.statements(0);
  if (thread_ == Thread::Network && !unseen_.empty()) return leave_network_thread();
  if (misses_abandoned_write()) return reject(SQLITE_BUSY, kUnseenWrite);
  if (machine_.is_control() && continues_after_end(text.sql())) return reject(SQLITE_ERROR, kAfterEnd);
  if (!machine_.is_control() && !has_room_for(text)) return true;
  const auto find = [this] { return machine_.is_setting() ? sql::TableUse() : workspace_.tables_of(statement_); };
  const std::optional<sql::TableUse> use = thread_ == Thread::Network ? sql::with_short_compiles(find) : find();
  if (!use) return leave_network_thread();
  if (machine_.locks_rows()) return row_locks_->compiled(*use), true;
  machine_.compiled(*use,
                    {.lock = call_->request.session().locks(), .rowid = command::needs_insert_id(statement_.render())});
  if (machine_.mode() == Mode::Concurrent && machine_.is_writing()) {
    if (const std::optional<Error> refusal = ground_.refuses_writes()) machine_.refused(*refusal);
  }
  return true;
}

// A request with a seed has one time, and the same random values whenever it is replayed.
executor::PrivateView::Context OpenTransaction::new_context() {
  const pb::Session& session = call_->request.session();
  const bool concurrent = machine_.mode() == Mode::Concurrent;
  const std::int64_t now = unix_ms(ground_.clock.wall());
  if (session.seed().empty() || machine_.is_setting()) return {now, random_bytes16(ground_.rng), concurrent};
  if (outcome_.wall_ms == 0) outcome_.wall_ms = session.wall_ms() != 0 ? session.wall_ms() : now;
  return {outcome_.wall_ms, Digest::of(session.seed() + ':' + std::to_string(at_)), concurrent};
}

executor::PrivateView::Limits OpenTransaction::view_limits() {
  const std::int64_t room = allowance_.is_migration ? ground_.disk_room() : 0;
  disk_allowance_ = std::max(disk_allowance_, room);  // its own files reduce the room
  return {.deadline = started_ + allowance_.lifetime, .changed_bytes = static_cast<std::uint64_t>(disk_allowance_)};
}

bool OpenTransaction::execute() {
  if (profile_.is_read_committed && executor::spans_load(call_->request, ground_.settings()))
    return abort(command::rolled_back(Cause::Unspecified, command::kReplacedAfterBegin));
  is_short_ = is_short_ && !machine_.is_changing_schema();
  if (!is_short_) return thread_ == Thread::Network ? leave_network_thread() : execute_in_pool();
  const command::Outcome none;
  call_->progress.begin(at_, none, ground_.clock.now());
  const sql::RefusedPages refused;
  Result<std::optional<executor::PrivateView::Ran>> ran = workspace_.view()->run_if_short(
      statement_, begin_run(), machine_.is_initial_setting());
  call_->progress.end(ran && *ran ? (*ran)->outcome : none, ground_.clock.now());
  if (machine_.locks_rows()) row_locks_->stop_recording();
  if (!ran) return abort(ran.error());
  if (*ran) return executed(**std::move(ran));
  is_short_ = false;
  if (refused.any()) pool_user_ = sql::ReadPool::disk_share_of(user_);
  if (machine_.locks_rows()) row_locks_->end_run(*turn_, *workspace_.view(), std::nullopt);
  return true;
}

bool OpenTransaction::execute_in_pool() {
  executor::PrivateView& view = *workspace_.view();
  executor::PrivateView::Limits limits = view_limits();
  const SteadyTime end = limits.deadline;
  const bool writes = machine_.is_writing();
  if (writes && allowance_.write_timeout.count() > 0)
    limits.deadline = std::min(end, ground_.clock.now() + allowance_.write_timeout);
  const bool is_work = writes || machine_.used().written.is_all() || allowance_.is_extended;
  const command::Outcome none;
  call_->progress.begin(at_, none, ground_.clock.now());
  if (!is_work) set_working(false);
  Result<executor::PrivateView::Ran> ran = [&] {
    const Cancellation cancellation(*this, *call_);
    limits.cancellation = &cancellation;
    return view.run(std::move(statement_), begin_run(), limits, machine_.is_initial_setting());
  }();
  if (machine_.locks_rows()) row_locks_->stop_recording();
  if (!is_work) set_working(true);
  const SteadyTime now = ground_.clock.now();
  call_->progress.end(ran ? ran->outcome : none, now);
  // SQLite rolls back after an interrupted write. As a mere error of the statement, that would let the client's next
  // statements run outside the transaction.
  const bool lost = !ran || ran->went == Went::Lost;
  if (lost && now >= limits.deadline)
    return abort({Errc::TransactionTimeout, limits.deadline < end ? kWriteTimeout : kTooLong});
  if (lost && (is_aborted() || call_->canceled())) return abort(disconnected());
  if (call_->progress.canceled() && writes)  // also if it has finished meanwhile
    return abort(command::rolled_back(Cause::Canceled, kCanceled));
  if (ran && lost && view.connection().stopped() == sql::Stop::Steps)
    return abort({Errc::TransactionTimeout, kTooManySteps});
  return executed(std::move(ran));
}

bool OpenTransaction::executed(Result<executor::PrivateView::Ran>&& ran) {
  if (!ran) return abort(ran.error());
  // It may have met pages that were lost meanwhile.
  if (std::optional<Error> refusal = ground_.refuses()) return abort(*std::move(refusal));
  if (machine_.locks_rows() && !end_run(ran->went)) return true;
  const executor::PrivateView& view = *workspace_.view();
  const bool undone = ran->went == Went::Rollback || ran->went == Went::Lost;
  counters_ = view.counters();
  // The rowid of an insert is final only after COMMIT. It may equal the earlier one by chance, and before
  // kRecordedRowids nothing would correct that if the response to COMMIT is lost.
  const bool provisional = counters_.last_insert_rowid != workspace_.begun_with().last_insert_rowid ||
                           executor::apply_rules(view.settings()) < executor::kRecordedRowids;
  if (machine_.mode() == Mode::Concurrent && provisional && view.changed() && !undone &&
      !command::needs_insert_id(call_->request.render()))
    counters_.last_insert_rowid = 0;
  next_statement(ran->went == Went::Failed);
  const State next = machine_.executed(ran->went, ran->went == Went::Commit && view.changed());
  if (next == State::Committing || next == State::Validating)
    commit_result_ = std::move(ran->outcome);
  else
    command::append(outcome_, ran->outcome);
  if (next == State::Ended) ++(undone ? ground_.counts.rolled_back : ground_.counts.committed);
  rolled_back_by_client_ = ran->went == Went::Rollback;
  return true;
}

// ---- its end

// False: it has been aborted.
bool OpenTransaction::begin_commit() {
  const Lock lock(mutex_);
  if (life_ == Life::Open) life_ = Life::Ending;
  return life_ == Life::Ending;
}

bool OpenTransaction::commit() {
  if (std::optional<Error> refusal = ground_.refuses_writes()) return report_abort(*std::move(refusal));
  Result<Gate::Pass> pass = turn_->commit();
  if (!pass) return report_abort({Errc::TransactionTimeout, pass.error().detail});
  pb::Request unit = workspace_.unit(key_);
  unit.mutable_unit()->set_replayable(replayable_);
  if (row_locks_) unit.mutable_unit()->set_open_transactions(static_cast<std::uint32_t>(ground_.slots.demand()));
  unit.mutable_unit()->set_migration_timeout_ms(profile_.migration_timeout_ms);
  // A large one frees its copy of the statements before the log makes others.
  if (!unit.unit().parts().empty()) workspace_.release_view();
  if (!begin_commit()) return report_abort({});
  const std::shared_ptr<OpenTransaction> self = shared_from_this();  // the response may come before this returns
  ground_.propose(std::move(unit), ground_.clock.now(), std::make_shared<Commit>(self, *std::move(pass)));
  release();
  return false;
}

// The snapshot is released first: while the COMMIT waits, it must not keep the WAL from being reset.
bool OpenTransaction::validate() {
  if (std::optional<Error> refusal = ground_.refuses_writes()) return report_abort(*std::move(refusal));
  const auto commit = std::make_shared<Commit>(shared_from_this(), Gate::Pass());
  commit->transcript = workspace_.view()->take_transcript();
  commit->uses = machine_.used();
  commit->key = key_;
  release();
  {
    const Lock lock(mutex_);
    submitted_ = commit;
  }
  if (!begin_commit()) return report_abort({});
  ground_.committer.submit(commit);
  return false;
}

void OpenTransaction::committed(const command::Outcome& outcome) {
  const command::Fate fate = command::fate_of(outcome);
  TransactionCounts& counts = ground_.counts;
  ++(fate == command::Fate::Done ? counts.committed : fate == command::Fate::Refused ? counts.refused : counts.lost);
  if (fate == command::Fate::NeverDone) return respond_failure(never_done(outcome));
  outcome_.raft_index = outcome.raft_index;
  if (fate == command::Fate::Done) {
    command::append(outcome_, commit_result_);
  } else {
    const int code = fate == command::Fate::Refused ? SQLITE_BUSY : SQLITE_FULL;
    add_error(outcome.error, outcome.error_code == SQLITE_INTERRUPT ? SQLITE_INTERRUPT : code);
  }
  respond();
}

// The request has its response, and the transaction continues.
bool OpenTransaction::finish() {
  if (call_->canceled()) return abort(disconnected());
  update_allowance();
  set_working(false);
  if (machine_.writes() == 0) workspace_.measure_schema();
  if (!workspace_.reader()) leadership_.begin(shared_from_this(), machine_.mode());  // for its first statement
  if (!ground_.wal_limit.admits(WalLimit::Reader::Other) || must_share_view()) release_snapshot();
  command::Outcome outcome = std::move(outcome_);
  const command::Counters counters = counters_;
  Lock lock(mutex_);
  if (life_ == Life::Aborted) return true;
  const std::shared_ptr<TransactionCall> call = std::exchange(call_, nullptr);
  lock.unlock();  // from here on another request may be on it
  call->open = true;
  call->counters = counters;
  ground_.ran(*call, outcome);
  call->finished(std::move(outcome));
  return false;
}

bool OpenTransaction::report_end() {
  begin_commit();
  leave_turn();
  if (!is_short_) workspace_.release_view();  // before its client can write again
  respond();
  release();
  return false;
}

// `why` counts unless it was aborted before.
bool OpenTransaction::report_abort(Error why) {
  {
    const Lock lock(mutex_);
    if (life_ == Life::Aborted) why = why_;
    why_ = why;
    life_ = Life::Aborted;
  }
  if (reads_ && !command::ends_transaction(why.code))
    why = command::rolled_back(command::rollback_cause(why), "the transaction was rolled back: " + why.text());
  count_abort(ground_.counts, why.code);
  leave_turn();
  workspace_.release_view();
  respond_failure(without_effect(std::move(why)));
  release();
  return false;
}

void OpenTransaction::respond() {
  const pb::Request& request = call_->request;
  if (!request.has_session() || outcome_.failed == 0) {
    for (; at_ < request.statements_size(); ++at_)
      if (!request.statements(at_).sql().empty()) add_error(kEnded, SQLITE_ERROR);
  }
  command::Outcome outcome = std::move(outcome_);
  call_->counters = counters_;
  const std::shared_ptr<TransactionCall> call = take_last_call(std::nullopt);
  ground_.ran(*call, outcome);
  call->finished(std::move(outcome));
}

void OpenTransaction::respond_failure(Error why) {
  // Only the log knows what became of a COMMIT with an unknown outcome.
  const auto call = take_last_call(why.effect == WriteEffect::None ? std::optional(why) : std::nullopt);
  ground_.ran(*call, {.error = why.text()});
  call->finished(fail(std::move(why)));
}

std::shared_ptr<TransactionCall> OpenTransaction::take_last_call(const std::optional<Error>& why) {
  workspace_.release_statements();  // the client's next transaction may need the same memory
  Lock lock(mutex_);
  std::shared_ptr<TransactionCall> call = std::exchange(call_, nullptr);
  lock.unlock();
  call->open = false;
  close(why);
  return call;
}

void OpenTransaction::close(const std::optional<Error>& why) {
  ground_.slots.release(this);
  if (over_) std::exchange(over_, nullptr)(why);
}

void OpenTransaction::release() {
  leave_turn();
  workspace_.release_view();
  rows_.reset();
  workspace_.release();
  reads_ = false;
}

sql::ResultWriter OpenTransaction::results() { return {outcome_, sql::format_of(call_->request, ground_.encoders)}; }

void OpenTransaction::add_error(std::string_view text, int code) {
  const bool reads = call_->request.kind() == pb::Request::QUERY;
  results().error({Errc::Sql, std::string(text)},
                  reads ? sql::ResultWriter::Failed::Read : sql::ResultWriter::Failed::Other, {.code = code});
}

// ---- its limits, and other threads

void OpenTransaction::update_allowance() {
  profile_.follow(call_->request.session());
  if (const executor::PrivateView* const view = workspace_.view(); view != nullptr && !profile_.is_import) {
    const std::int64_t rows = std::max(static_cast<std::int64_t>(machine_.writes()),
                                       counters_.total_changes - workspace_.begun_with().total_changes);
    profile_.is_import = is_import(rows, view->text_bytes(), ground_.options);
  }
  allowance_ = allowance_of(profile_, ground_.options);
  if (allowance_.is_migration) is_short_ = false;  // short statements do not get view_limits()
  until_ = started_ + allowance_.lifetime;
  outlasts_wal_limit_ = allowance_.outlasts_wal_limit;
}

bool OpenTransaction::end(Error why) {
  Lock lock(mutex_);
  if (life_ == Life::Aborted) return false;
  if (life_ == Life::Ending) {
    const std::shared_ptr<Committer::Commit> submitted = submitted_.lock();
    lock.unlock();
    return submitted && ground_.committer.withdraw(submitted, why);
  }
  why_ = why;
  life_ = Life::Aborted;
  const bool is_idle = !call_;
  const std::shared_ptr<Gate::Turn> turn = latest_turn_.lock();
  lock.unlock();
  if (is_idle) count_abort(ground_.counts, why.code);
  if (turn) turn->end();  // this and the next wake a request that waits
  if (!is_idle) return ground_.slots.release(this), true;
  close(why);
  ground_.soon([self = shared_from_this()] { self->release(); });
  return true;
}

SteadyTime OpenTransaction::check(SteadyTime now) {
  const SteadyTime until = until_;
  if (until <= now) return expire(kTooLong), SteadyTime::max();
  end_if_revoked();
  if (row_wait_until_.load() <= now) ground_.row_locks.table().cancel_wait(row_locks_->owner());
  Lock lock(mutex_);
  const bool is_gone = queues_ && call_ && life_ == Life::Open && call_->canceled();
  const std::chrono::milliseconds limit = call_ ? call_->time_limit : std::chrono::milliseconds(0);
  const bool is_late = limit.count() > 0 && now - call_->progress.running_since().value_or(now) > limit;
  lock.unlock();
  if (is_gone) end(disconnected());
  if (is_late)
    end({Errc::TransactionTimeout,
         "the transaction was rolled back: a statement exceeded the user's time limit of " + go_duration_text(limit)});
  return until;
}

// The holder of the write lock has its own time limits, and may only be waiting for the write that filled the WAL.
void OpenTransaction::end_for_wal_limit(SteadyTime now) {
  if (reads() && now - opened_ >= ground_.options.wal_patience && !(outlasts_wal_limit_ && has_turn()))
    expire("the transaction was rolled back: the write-ahead log grew too large while it was open");
}

// A driver may replay a transaction that is idle and has only read.
void OpenTransaction::expire(std::string why) {
  Lock lock(mutex_);
  const bool may_replay = !call_ && life_ == Life::Open && last_step_ != 0 && !machine_.has_lock() &&
                          !machine_.has_yielded() && machine_.writes() == 0;
  lock.unlock();
  end(may_replay ? command::rolled_back(Cause::Disconnect, std::move(why))
                 : Error{Errc::TransactionTimeout, std::move(why)});
}

void OpenTransaction::end_if_revoked() {
  Lock lock(mutex_);
  const decltype(revoked_) checks = revoked_;
  lock.unlock();
  if (std::ranges::any_of(checks, [](const auto& revoked) { return revoked && revoked(); }))
    end(command::rolled_back(Cause::Revoked, kRevoked));
}

void OpenTransaction::end_if_disconnected_at(std::uint32_t step) {
  Lock lock(mutex_);
  const bool is_gone = !call_ && step == last_step_ + 1;
  lock.unlock();
  if (is_gone) end(disconnected());
}

bool OpenTransaction::client_gone() const {
  const Lock lock(mutex_);
  return !call_ || call_->canceled();
}

TransactionFacts OpenTransaction::facts() const {
  using Shown = TransactionFacts::State;
  TransactionFacts facts{.key = key_, .user = user_, .age = ground_.clock.now() - opened_};
  facts.row_owner = row_locks_ ? row_locks_->owner() : 0;
  const bool is_exclusive = !row_locks_ || ground_.row_locks.table().holds(facts.row_owner, kExclusiveDatabase);
  (is_exclusive ? facts.holds_write_lock : facts.holds_row_locks) = has_turn();
  facts.blocked_by = ground_.row_locks.table().blockers(facts.row_owner);
  const Lock lock(mutex_);
  facts.sql = last_sql_;
  facts.locking_sql = locking_sql_;
  if (call_) {
    const auto& statements = call_->request.statements();
    int at = call_->progress.statement();
    while (at + 1 < statements.size() && statements[at].has_setting()) ++at;
    if (at < statements.size()) facts.sql = statements[at].sql().substr(0, sql::Statements::kRawBytes);
    facts.state = call_->progress.running_since() ? Shown::Running : Shown::Waiting;
  }
  if (life_ == Life::Ending) facts.state = Shown::Committing;
  return facts;
}

}  // namespace rq::transaction
