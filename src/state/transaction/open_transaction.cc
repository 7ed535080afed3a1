// Invariants
//   1. While call_ is set exactly one thread is on the transaction, or something that it waits for holds it.
//   2. Once over_ is set or committing_ is, no further request gets in; whoever ended it releases what it holds.
//   3. turn_ is there exactly while it has the turn, waits for it, or has just lost it.
#include "transaction/open_transaction.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/random_bytes.h"
#include "command/render.h"
#include "command/unit.h"
#include "executor/once.h"
#include "executor/settings.h"
#include "replica/holds.h"
#include "sql/result_writer.h"
#include "sql/short_reads.h"
#include "sql/statement_facts.h"
#include "sql/tuning.h"
#include "transaction/conflict.h"

namespace rq::transaction {
namespace {

constexpr std::string_view kEnded = "the transaction has ended; this statement was not executed";
constexpr std::string_view kBehindEnd =
    "COMMIT or ROLLBACK must be the last statement in the SQL string; none of its statements were executed";
constexpr std::string_view kReadOnly = "attempt to write a readonly database";
constexpr std::string_view kChanged =
    "database is locked: another write changed data that this transaction has read; roll back and retry the "
    "transaction";
constexpr std::string_view kClientGone = "the transaction was rolled back: its client disconnected";
constexpr std::string_view kRevoked =
    "the transaction was rolled back: its user logged out, or the user's password or permissions changed";
constexpr std::string_view kWriteTimeout =
    "the transaction was rolled back: a statement exceeded -write-timeout; PRAGMA migration_timeout extends that for "
    "a session";
constexpr std::string_view kCanceled = "the transaction was rolled back: an operator canceled one of its writes";
constexpr std::string_view kTooManySteps = "the transaction was rolled back: a write exceeded the limit on steps";
constexpr std::string_view kTooMuch = "the transaction has too many statements for -tx-max-statements";
constexpr std::string_view kTooLarge = "the statements of the transaction would exceed -tx-max-size";
constexpr std::string_view kReplaced = "the transaction was rolled back: the database was replaced after it began";
constexpr std::string_view kNoMemory = "too many transactions are open for the leader's -memory-limit; retry later";

constexpr std::string_view kPragmaTooLate =
    "PRAGMA concurrent must come before the first read or write of the transaction";
constexpr std::string_view kPragmaValue = "PRAGMA concurrent cannot be turned off; omit it for a locking transaction";

constexpr std::size_t kRefreshTextsMax = 32;  // each is run again
// Of a transaction whose statements may run on a network thread.
constexpr int kShortRequestStatements = 16;
constexpr std::size_t kShortTransactionTexts = 64;

bool is_on(const sql::StatementFacts& pragma) {
  return pragma.pragma_form == sql::PragmaForm::Read || sql::pragma_truth(pragma.pragma_value);
}

// Whether only a session's settings precede a PRAGMA concurrent.
bool asks_for_concurrent(const pb::Request& request) {
  for (const pb::Statement& statement : request.statements()) {
    if (const auto pragma = sql::leading_concurrent_pragma(statement.sql())) return is_on(*pragma);
    if (!executor::has_only_settings(statement.sql())) break;
  }
  return false;
}

Error not_committed(const Error& why) {
  return command::rolled_back(command::rollback_cause(why), "the transaction was not committed: " + why.text());
}

// Whether something stands behind the end of the transaction.
bool goes_on_behind_end(std::string_view sql) {
  sql::StatementScanner scanner(sql);
  sql::StatementFacts facts;
  for (bool ended = false; scanner.next(facts); ended = sql::ends_transaction(facts.text, {}))
    if (ended) return true;
  return false;
}

bool is_only(sql::Verb verb, const pb::Request& request) {
  if (request.statements_size() != 1 || request.statements(0).describe()) return false;
  sql::StatementScanner scanner(request.statements(0).sql());
  sql::StatementFacts facts;
  if (!scanner.next(facts) || facts.verb != verb || facts.explain) return false;
  const std::optional<sql::Control> control = sql::control_of(facts.text);
  return control && !control->savepoint && !scanner.next(facts);
}

}  // namespace

Error never_done(const command::Outcome& outcome) {
  const bool canceled = outcome.error == command::kWasCanceled || outcome.error_code == SQLITE_INTERRUPT;
  // An idempotency record keeps only the text of the error.
  const bool is_full = outcome.error_code == SQLITE_FULL || outcome.error.starts_with(sqlite3_errstr(SQLITE_FULL));
  const Cause cause = outcome.error == command::kNeverDone ? Cause::Failover
                      : canceled                           ? Cause::Canceled
                      : is_full                            ? Cause::DiskFull
                                                           : Cause::Unspecified;
  return command::rolled_back(cause, outcome.error);
}

bool is_commit(const pb::Request& request) { return is_only(sql::Verb::Commit, request); }

bool is_rollback(const pb::Request& request) { return is_only(sql::Verb::Rollback, request); }

bool has_commit(const pb::Request& request) {
  for (const pb::Statement& statement : request.statements()) {
    sql::StatementScanner scanner(statement.sql());
    for (sql::StatementFacts facts; !statement.describe() && scanner.next(facts);)
      if (facts.verb == sql::Verb::Commit && !facts.explain) return true;
  }
  return false;
}

// Of one statement while it runs.
class OpenTransaction::Cancellation final : public sql::Cancellation {
 public:
  Cancellation(const OpenTransaction& transaction, TransactionCall& call)
      : transaction_(transaction), call_(call),
        running_(transaction.ground_.statements, call.request, call.user, call.begun, true, &call.progress) {}
  bool canceled() const override { return running_.canceled() || call_.canceled() || transaction_.is_over(); }

 private:
  const OpenTransaction& transaction_;
  const TransactionCall& call_;
  const sql::Statements::Running running_;
};

// Its COMMIT on the way through the log.
class OpenTransaction::Commit final : public executor::SqlWaiter {
 public:
  Commit(std::shared_ptr<OpenTransaction> transaction, Gate::Pass pass)
      : transaction_(std::move(transaction)), pass_(std::move(pass)) {}
  void applied(command::Outcome&& outcome) override {
    pass_.leave();
    transaction_->committed(outcome);
  }
  void failed(const Error& error) override {
    pass_.failed(error);
    transaction_->commit_failed(error);
  }
  bool abandoned() const override { return transaction_->client_gone(); }

 private:
  const std::shared_ptr<OpenTransaction> transaction_;
  Gate::Pass pass_;
};

// Its COMMIT, from the committer's queue on.
class OpenTransaction::ConcurrentCommit final : public Committer::Commit {
 public:
  explicit ConcurrentCommit(std::shared_ptr<OpenTransaction> transaction) : transaction_(std::move(transaction)) {}
  void rejected(const Error& why) override {
    transaction_->give_up(command::ends_transaction(why.code) ? why : not_committed(why));
  }
  void applied(command::Outcome&& outcome) override {
    if (command::fate_of(outcome) == command::Fate::Done) transaction_->counters_ = counters;
    transaction_->committed(outcome);
  }
  void failed(const Error& error) override { transaction_->commit_failed(error); }
  bool abandoned() const override { return transaction_->client_gone(); }

 private:
  const std::shared_ptr<OpenTransaction> transaction_;
};

OpenTransaction::OpenTransaction(const TransactionGround& ground, const TransactionCall& first,
                                 std::function<void(const std::optional<Error>&)> over)
    : ground_(ground), key_(first.ticket.key(first.user)), user_(first.user), opened_(first.begun),
      leadership_timeout_(first.options.linearizable_timeout), told_over_(std::move(over)), begun_with_(first.counters),
      replayable_(first.request.session().replayable()),
      read_committed_(first.request.session().read_committed() && first.opens == Opens::Immediate),
      since_(first.ticket.since), started_(read_committed_ ? SteadyTime::max() : opened_),
      kind_(first.opens == Opens::Immediate && !read_committed_ && asks_for_concurrent(first.request)
                ? Opens::Concurrent
                : first.opens),
      counters_(first.counters) {}

OpenTransaction::~OpenTransaction() { release(); }

// ---- the way from step to step

// Whoever comes second goes on: the thread that asked, or the answer.
template <class Ask>
bool OpenTransaction::wait(Step next, Ask&& ask) {
  step_ = next;
  meeting_.arrange();
  std::forward<Ask>(ask)();
  return meeting_.is_second();
}

void OpenTransaction::answered() {
  if (!meeting_.is_second()) return;
  here_ = false;
  const auto resume = [weak = weak_from_this()] {
    const std::shared_ptr<OpenTransaction> self = weak.lock();
    if (!self) return;
    self->here_ = true;
    self->go_on();
  };
  const std::shared_ptr<TransactionCall> call = call_;  // the request may end before on_net_thread() returns
  if (!short_ || is_over() || !call->on_net_thread(resume)) proceed();
}

// The next step may take long.
bool OpenTransaction::elsewhere(Step next) {
  step_ = next;
  if (!std::exchange(here_, false)) return true;
  proceed();
  return false;
}

void OpenTransaction::proceed() {
  if (!reader_) return go_on();
  const Result<> queued = ground_.pool.submit_pinned(reader_,
                                                     [self = shared_from_this()](sql::Reader&) { self->go_on(); });
  if (!queued) give_up(queued.error());
}

void OpenTransaction::go_on() {
  while ((this->*step_)()) {
  }
}

bool OpenTransaction::run(const std::shared_ptr<TransactionCall>& call) {
  if (call->ticket.since != since_) return false;
  end_if_revoked();
  std::optional<Error> refusal;
  {
    const std::lock_guard lock(mutex_);
    const std::uint32_t step = call->options.step;
    if (step != 0 && step != last_step_ + 1) return false;
    const auto kind = static_cast<std::size_t>(call->request.kind());
    if (kind < revoked_.size() && !revoked_[kind]) revoked_[kind] = call->revoked;
    if (over_)
      refusal = over_;
    else if (call_ || committing_)
      refusal = Error{Errc::Busy, "another request of this transaction is in progress; wait for its response"};
    else
      call_ = call;
    if (!refusal && step != 0) last_step_ = step;
    if (!refusal && !call->request.statements().empty())
      last_sql_.assign(call->request.statements().rbegin()->sql(), 0, sql::Statements::kRawBytes);
  }
  if (refusal) {
    call->open = refusal->code == Errc::Busy;
    call->finished(fail(without_effect(*std::move(refusal))));
    return true;
  }
  via_ = call->via;
  relay_ = call->relay;
  outcome_ = {};
  at_ = 0;
  view_is_old_ = static_cast<bool>(view_);
  step_ = &OpenTransaction::begin_request;
  update_time_limit();
  set_working(true);
  const bool changed = view_ && view_->changed();
  if (reader_ && !changed && call_->request.kind() != pb::Request::EXECUTE && is_commit(call_->request)) {
    commit_nothing();
    return true;
  }
  short_ = short_ && kind_ != Opens::ReadOnly && call_->request.statements_size() <= kShortRequestStatements &&
           call_->request.ByteSizeLong() <= sql::kShortBytes && (!view_ || view_->texts() < kShortTransactionTexts);
  here_ = call_->reads_here && (short_ || (kind_ == Opens::ReadOnly && !view_ && !rows_));
  here_ ? go_on() : proceed();
  return true;
}

// Nothing is left to be checked: it takes no longer than to have another thread do it.
void OpenTransaction::commit_nothing() {
  ++at_;
  ++ground_.counts.committed;
  results().nothing({});
  end_here();
}

bool OpenTransaction::begin_request() {
  if (rows_ && call_->request.statements().empty()) return then(&OpenTransaction::read_on);
  rows_.reset();
  if (kind_ != Opens::Immediate || turn_) return then(&OpenTransaction::next_statement);
  // It waits for the WAL now rather than with the write lock, which the open transactions may need in order to end.
  return wait(&OpenTransaction::take_turn, [this] {
    ground_.wal_limit.admit(WalLimit::Reader::Transaction, [self = shared_from_this()] { self->answered(); });
  });
}

bool OpenTransaction::next_statement() {
  if (is_over()) return give_up({});
  const pb::Request& request = call_->request;
  while (at_ < request.statements_size() && request.statements(at_).sql().empty()) ++at_;
  if (at_ == request.statements_size()) return finish();
  const pb::Statement& text = request.statements(at_);
  const auto pragma = text.describe() ? std::nullopt : sql::leading_concurrent_pragma(text.sql());
  return pragma ? become_concurrent(*pragma) : begin_statement();
}

bool OpenTransaction::run_statement() {
  if (!reader_) return know_leadership();
  return then(view_ ? &OpenTransaction::find_uses : &OpenTransaction::read);
}

bool OpenTransaction::become_concurrent(const sql::StatementFacts& pragma) {
  if (!is_on(pragma)) return fail_statement(kPragmaValue, SQLITE_ERROR);
  if (kind_ == Opens::Deferred || (kind_ == Opens::Immediate && !read_committed_)) {
    if (!uses_.used.empty()) return fail_statement(kPragmaTooLate, SQLITE_ERROR);
    kind_ = Opens::Concurrent;
    leave_turn();
  }
  // In a longer text SQLite ignores it.
  if ((sql::examine(call_->request.statements(at_).sql()) & sql::kMany) != 0) return begin_statement();
  results().nothing({});
  ++at_;
  return then(&OpenTransaction::next_statement);
}

// ---- the first state that it sees

bool OpenTransaction::take_connection() {
  if (!asked_) {
    Error error = asked_.error();
    if (error.code == Errc::Timeout && error.cause != Cause::NotApplied) error = {Errc::LeaderNotFound, {}};
    return give_up(std::move(error));
  }
  if (!reserve_connections()) return give_up({Errc::Busy, std::string(kNoMemory)});
  step_ = &OpenTransaction::begin_reading;
  if (here_ && ground_.wal_limit.admits(WalLimit::Reader::Transaction)) {
    if (Result<sql::PinnedRead> pinned = ground_.pool.pin()) {
      first_reader_ = std::make_shared<sql::PinnedRead>(*std::move(pinned));
      return true;
    }
  }
  here_ = false;
  if (turn_)
    ask_connection();
  else
    ground_.wal_limit.admit(WalLimit::Reader::Transaction, [self = shared_from_this()] { self->ask_connection(); });
  return false;
}

void OpenTransaction::ask_connection() {
  const Result<> queued = ground_.pool.submit_to_keep(
      [self = shared_from_this()](Result<std::shared_ptr<sql::PinnedRead>> reader) {
        self->asked_ = reader ? Result<>() : fail(reader.error());
        if (reader) self->first_reader_ = *std::move(reader);
        if (reader && self->kind_ == Opens::ReadOnly) self->asked_ = self->first_reader_->renew();
        self->go_on();
      });
  if (!queued) give_up(queued.error());  // else somebody may be on it already
}

bool OpenTransaction::begin_reading() {
  if (!asked_) return give_up(asked_.error());
  reader_ = std::move(first_reader_);
  reads_ = true;
  return then(kind_ == Opens::ReadOnly ? &OpenTransaction::read : &OpenTransaction::begin_view);
}

// A plain read in a transaction that never writes: the reader shows what a view of its own would.
bool OpenTransaction::read() {
  const pb::Request& request = call_->request;
  const pb::Statement& text = request.statements(at_);
  sql::Reader& reader = reader_->reader();
  take_statement();
  const bool plain = request.kind() != pb::Request::EXECUTE && !text.describe() && sql::examine(text.sql()) == 0;
  if (!plain) return elsewhere(&OpenTransaction::begin_view);
  if (here_ && reader.known_long(statement_)) return elsewhere(&OpenTransaction::read);
  const auto classify = [&] { return reader.classify(statement_); };
  const std::optional<sql::Access> access = here_ ? sql::with_short_compiles(classify) : classify();
  if (!access) return elsewhere(&OpenTransaction::read);
  if (*access != sql::Access::Reads) return elsewhere(&OpenTransaction::begin_view);
  has_read_ = true;
  const std::uint32_t render = request.render();
  const bool in_pieces = command::max_rows_of(render) != 0 && results().format().encoder->has_cursors();
  if (here_ && in_pieces) return elsewhere(&OpenTransaction::read);
  if (in_pieces && at_ + 1 == request.statements_size() && !request.has_readable()) {  // RowPieces checks no grants
    if (auto rows = sql::RowPieces::begin(reader, text, counters_)) {
      rows_ = *std::move(rows);
      return then(&OpenTransaction::read_on);
    }
  }
  if (in_pieces) statement_.set_render(command::with_all_rows(render));
  command::Outcome outcome;
  call_->progress.begin(at_, outcome, ground_.clock.now());
  {
    std::optional<Cancellation> cancellation;
    if (!here_) cancellation.emplace(*this, *call_);
    const sql::Reader::RunOptions options{.max_steps = here_ ? sql::kShortSteps : UINT64_MAX,
                                          .cancellation = here_ ? nullptr : &*cancellation,
                                          .keep_transaction = true,
                                          .counters = counters_};
    const auto run = [&] { return reader.run(statement_, outcome, options); };
    const std::optional<sql::Reader::Ran> ran = here_ ? sql::with_short_compiles(run) : run();
    call_->progress.end(outcome, ground_.clock.now());
    if (ran != sql::Reader::Ran::Done) return elsewhere(&OpenTransaction::read);
  }
  // It may have met pages that were lost meanwhile.
  if (std::optional<Error> refusal = ground_.refuses()) return give_up(*std::move(refusal));
  command::append(outcome_, outcome);
  ++at_;
  if (outcome.failed != 0 && request.transaction()) at_ = request.statements_size();
  return then(&OpenTransaction::next_statement);
}

// Rows of a read whose client takes them as they come.
bool OpenTransaction::read_on() {
  const pb::Request& request = call_->request;
  started_ = ground_.clock.now();
  sql::ResultWriter writer = results();
  call_->progress.begin(at_, outcome_, ground_.clock.now());
  const Result<bool> more = [&] {
    const Cancellation cancellation(*this, *call_);
    return rows_->next(writer, cancellation);
  }();
  const int code = more ? SQLITE_OK : sql::last_failure(reader_->reader().connection(), false).code;
  if (!more || !*more) rows_.reset();
  if (!more) writer.error(more.error(), sql::ResultWriter::Failed::Read, {.code = code});
  call_->progress.end(outcome_, ground_.clock.now());
  if (std::optional<Error> refusal = ground_.refuses()) return give_up(*std::move(refusal));
  at_ = request.statements_size();
  return then(&OpenTransaction::next_statement);
}

bool OpenTransaction::begin_view() {
  view_ = ground_.views.take();
  // All entries of earlier terms are in the view then, and those of this one have passed the gate.
  term_ = ground_.replica.applied_term();
  const Result<> begun = kind_ == Opens::ReadOnly ? view_->begin(reader_->reader(), {ground_.settings(), begun_with_})
                                                  : renew_view();
  if (!begun) return give_up(begun.error());
  return then(&OpenTransaction::find_uses);
}

Result<> OpenTransaction::renew_view() {
  view_->end();
  mark_ = ground_.gate.mark();
  RQ_CHECK(reader_->renew());
  if (reader_->outdated()) {
    RQ_TRY(sql::PinnedRead reader, ground_.pool.pin(reader_.get()));
    reader_ = std::make_shared<sql::PinnedRead>(std::move(reader));
  }
  return view_->begin(reader_->reader(), {ground_.settings(), begun_with_});
}

// ---- one statement

void OpenTransaction::take_statement() {
  statement_.Clear();
  statement_.set_kind(call_->request.kind());
  statement_.set_render(call_->request.render());
  if (call_->request.has_session()) statement_.mutable_session();
  if (call_->request.has_author()) *statement_.mutable_author() = call_->request.author();
  if (call_->request.has_readable()) *statement_.mutable_readable() = call_->request.readable();
  *statement_.add_statements() = call_->request.statements(at_);
}

bool OpenTransaction::find_uses() {
  const pb::Statement& text = call_->request.statements(at_);
  take_statement();
  const std::uint32_t facts = sql::examine(text.sql());
  const bool setting = (facts & sql::kPragmaSetting) != 0 && executor::has_only_settings(text.sql());
  sets_ = settings_only_ && setting;
  settings_only_ = sets_;
  const bool ends = (facts & sql::kTransactionControl) != 0;
  if (!ends && ground_.limits.statements != 0 && view_->texts() >= ground_.limits.statements)
    return fail_statement(kTooMuch, SQLITE_FULL);
  const std::size_t bytes = ends ? 0 : view_->text_bytes() + text.ByteSizeLong();
  if (bytes > ground_.limits.bytes) return fail_statement(kTooLarge, SQLITE_FULL);
  const Room room = ends ? Room::Enough : reserve_for(text);
  if (room == Room::OnlyWithoutTranscript) return drop_transcript();
  // It ends the transaction, because a script that continues after errors would commit a part that depends on the load.
  if (room == Room::None) return give_up(lack_of_room(text));
  if (ends && (facts & sql::kMany) != 0 && goes_on_behind_end(text.sql()))
    return fail_statement(kBehindEnd, SQLITE_ERROR);
  if (setting) return then(&OpenTransaction::execute);
  if (!ends && has_unused_old_view()) {
    if (here_) return elsewhere(&OpenTransaction::find_uses);
    view_is_old_ = false;
    (void)move_view(Schema::Any);  // if it cannot be moved, the older state is as consistent
  }
  const auto find = [this] { return uses_of_statement(); };
  const std::optional<sql::TableUse> found = here_ ? sql::with_short_compiles(find) : find();
  if (!found) return elsewhere(&OpenTransaction::find_uses);
  const sql::TableUse& use = *found;
  const bool writes = !use.written.empty();
  if (writes && kind_ == Opens::ReadOnly) return fail_statement(kReadOnly, SQLITE_READONLY);
  const bool held = holds_all_ && uses_.covers(use);
  use_ = use;
  if (turn_ && !held) return hold_tables();
  const bool locks = call_->request.session().locks() && kind_ != Opens::ReadOnly;
  if (turn_ || !(writes || locks)) return then(&OpenTransaction::execute);
  // More than rows cannot be repeated within a batch, and a returned key would nearly always differ in the repeat.
  const bool returns_key = use.returns_new_key ||
                           (use.generates_rowid && command::needs_insert_id(statement_.render()));
  if (kind_ == Opens::Concurrent && !use.written.is_all() && !returns_key && !locks && view_->has_transcript())
    return write_concurrently();
  turn_for_this_ = true;
  return take_turn();
}

// Without its transcript, a view cannot move to a newer state. A writer therefore first holds all tables.
bool OpenTransaction::drop_transcript() {
  if ((turn_ || writes_ != 0) && !(holds_all_ && uses_.used.is_all())) {
    uses_.used.add_all();
    use_ = {};
    widened_ = true;
    turn_for_this_ = !turn_;
    return turn_ ? hold_tables() : take_turn();
  }
  view_->drop_transcript();
  return then(&OpenTransaction::find_uses);
}

bool OpenTransaction::write_concurrently() {
  const std::optional<Error> refusal = ground_.refuses_writes();
  if (!refusal) return then(&OpenTransaction::execute);
  return fail_statement("database is locked: " + refusal->text(), SQLITE_BUSY);
}

// As in SQLite, the first statement that uses a table decides which state the transaction sees, not a PRAGMA or a
// SAVEPOINT of an earlier request.
bool OpenTransaction::has_unused_old_view() const {
  return view_is_old_ && !has_read_ && uses_.used.empty() && view_->texts() <= kRefreshTextsMax;
}

// What doesn't compile in the view can't change anything there, whatever it may do elsewhere.
sql::TableUse OpenTransaction::uses_of_statement() {
  if (sql::examine(statement_) == sql::kExplain) return {};
  sql::TableUse use = view_->uses_of(statement_);
  if (!use.written.is_all()) return use;
  constexpr std::uint32_t kActs = sql::kPragmaSetting | sql::kPragmaData | sql::kVacuum | sql::kAttach;
  if ((sql::examine(statement_) & kActs) != 0) return use;
  const Result<sql::Statement> first = view_->connection().prepare(statement_.statements(0).sql(),
                                                                   sql::Connection::Reuse::Fresh);
  return first ? use : sql::TableUse();
}

std::shared_ptr<Gate::Turn> OpenTransaction::new_turn() {
  return ground_.gate.turn([weak = weak_from_this()](const Error& why) {
    const Errc code = command::ends_transaction(why.code) ? why.code : Errc::TransactionTimeout;
    if (const auto self = weak.lock()) self->end({.code = code, .detail = why.detail, .cause = why.cause});
  });
}

bool OpenTransaction::take_turn() {
  if (std::optional<Error> refusal = ground_.refuses_writes()) {
    if (!turn_for_this_) return give_up(*std::move(refusal));
    turn_for_this_ = false;
    // Clients retry SQLITE_BUSY, which would never help on a read-only node.
    if (refusal->code == Errc::Sql) return fail_statement(refusal->text(), SQLITE_READONLY);
    return fail_statement("database is locked: " + refusal->text(), SQLITE_BUSY);
  }
  turn_ = new_turn();
  {
    const std::lock_guard lock(mutex_);
    latest_turn_ = turn_;
  }
  if (is_over()) return give_up({});
  return wait(&OpenTransaction::turn_taken, [this] {
    auto told = [self = shared_from_this()](const Result<>& taken) {
      self->asked_ = taken;
      self->answered();
    };
    call_->request.session().replay() ? turn_->take_reserved(std::move(told), lock_wait())
                                      : turn_->take(std::move(told), lock_wait());
  });
}

bool OpenTransaction::turn_taken() {
  if (asked_) {
    has_turn_ = true;
    if (read_committed_) started_ = ground_.clock.now();
    set_working(true);
    if (kind_ == Opens::Concurrent) {
      kind_ = Opens::Deferred;
      fell_back_ = true;
      ++ground_.counts.fallbacks;
    }
    return turn_for_this_ ? hold_tables() : then(&OpenTransaction::next_statement);
  }
  leave_turn();
  if (is_over()) return give_up({});
  if (asked_.error().code == Errc::Busy) ++ground_.counts.busy;
  if (!std::exchange(turn_for_this_, false)) return give_up(asked_.error());
  return fail_statement("database is locked: " + asked_.error().text(), SQLITE_BUSY);
}

bool OpenTransaction::hold_tables() {
  return wait(&OpenTransaction::tables_held, [this] {
    sql::TableUse all = uses_;
    all.add(use_);
    turn_->hold(all, mark_, [self = shared_from_this()](const Result<Gate::View>& held) {
      self->held_ = held;
      self->answered();
    });
  });
}

bool OpenTransaction::tables_held() {
  if (!held_) return give_up({Errc::TransactionTimeout, held_.error().detail});
  // The gate also counts writes without tables, but nothing has changed since it began to hold all.
  if (!view_->has_transcript() && holds_all_ && uses_.used.is_all()) held_ = Gate::View::Good;
  if (here_ && *held_ == Gate::View::Move && view_->texts() != 0) return elsewhere(&OpenTransaction::tables_held);
  holds_all_ = true;
  const bool just_taken = std::exchange(turn_for_this_, false);
  // drop_transcript() comes here before the tables of the statement are known.
  if (*held_ == Gate::View::Good && std::exchange(widened_, false)) return then(&OpenTransaction::find_uses);
  if (*held_ == Gate::View::Good) return then(&OpenTransaction::execute);
  if (view_->texts() == 0) {
    if (const Result<> begun = renew_view(); !begun) return give_up(begun.error());
    return then(&OpenTransaction::find_uses);
  }
  ++ground_.counts.moved;
  Result<std::optional<Error>> conflict = move_view(uses_.used.empty() ? Schema::Any : Schema::Same);
  if (!conflict) return give_up(conflict.error());
  if (!*conflict) return then(&OpenTransaction::find_uses);
  if (fell_back_) return give_up(**std::move(conflict));
  // It has only read so far: it may read on, in the view that it has.
  if (!just_taken || view_->changed()) return give_up({Errc::TransactionLost, std::string(kChanged)});
  leave_turn();
  return fail_statement(kChanged, SQLITE_BUSY);
}

// A newer view in which all was as the client has seen it takes the place of this one. Otherwise returns the conflict.
Result<std::optional<Error>> OpenTransaction::move_view(Schema schema) {
  const Gate::Mark mark = ground_.gate.mark();
  RQ_TRY(sql::PinnedRead reader, ground_.pool.pin(reader_.get()));
  auto pinned = std::make_shared<sql::PinnedRead>(std::move(reader));
  Views::View view = ground_.views.take();
  auto conflict = [&]() -> Result<std::optional<Error>> {
    RQ_CHECK(view->begin(pinned->reader(), {ground_.settings(), begun_with_}));
    if (schema == Schema::Same && view->schema() != view_->schema()) return schema_conflict();
    if (fell_back_ && !executor::same_settings(view->settings(), view_->settings())) return schema_conflict();
    RQ_TRY(const bool same, view->repeat(*view_, view_limits()));
    return same ? std::nullopt : std::optional(conflict_at(view->last_sql()));
  }();
  if (conflict && !*conflict) {
    std::swap(view, view_);
    std::swap(pinned, reader_);
    mark_ = mark;
  }
  ground_.views.give_back(std::move(view));
  return conflict;
}

executor::PrivateView::Context OpenTransaction::new_context() const {
  return {.wall_ms = unix_ms(ground_.clock.wall()),
          .seed = random_bytes16(ground_.rng),
          .concurrent = kind_ == Opens::Concurrent};
}

bool OpenTransaction::execute() {
  if (read_committed_ && executor::spans_load(call_->request, ground_.settings()))
    return give_up(command::rolled_back(Cause::Unspecified, std::string(kReplaced)));
  short_ = short_ && !use_.written.is_all();
  if (!short_) return elsewhere(&OpenTransaction::execute_in_pool);
  const command::Outcome none;
  call_->progress.begin(at_, none, ground_.clock.now());
  Result<std::optional<executor::PrivateView::Ran>> ran = view_->run_if_short(statement_, new_context(), sets_);
  call_->progress.end(ran && *ran ? (*ran)->outcome : none, ground_.clock.now());
  if (!ran) return executed(fail(ran.error()));
  if (*ran) return executed(**std::move(ran));
  short_ = false;
  return elsewhere(&OpenTransaction::execute_in_pool);
}

bool OpenTransaction::execute_in_pool() {
  executor::PrivateView::Limits limits = view_limits();
  const SteadyTime end = limits.deadline;
  const bool limited = ground_.write_timeout.count() > 0 && !use_.written.empty() && migration_timeout_ms_ == 0;
  const bool is_work = !use_.written.empty() || uses_.written.is_all() || extended_;
  const SteadyTime deadline = limited ? std::min(end, ground_.clock.now() + ground_.write_timeout) : end;
  const command::Outcome none;
  call_->progress.begin(at_, none, ground_.clock.now());
  Result<executor::PrivateView::Ran> ran = [&] {
    const Cancellation cancellation(*this, *call_);
    limits.deadline = deadline;
    limits.cancellation = &cancellation;
    if (!is_work) set_working(false);
    return view_->run(std::move(statement_), new_context(), limits, sets_);
  }();
  if (!is_work) set_working(true);
  call_->progress.end(ran ? ran->outcome : none, ground_.clock.now());
  const bool lost = !ran || ran->went == executor::PrivateView::Went::Lost;
  if (lost && deadline < end && ground_.clock.now() >= deadline)
    return give_up({Errc::TransactionTimeout, std::string(kWriteTimeout)});
  if (lost && ground_.clock.now() >= end) return give_up({Errc::TransactionTimeout, std::string(kTooLong)});
  // SQLite rolls back after an interrupted write. As a mere error of the statement, that would let the client's next
  // statements run outside the transaction.
  if (lost && is_over()) return give_up({});
  if (lost && call_->canceled()) return give_up(command::rolled_back(Cause::Disconnect, std::string(kClientGone)));
  if (call_->progress.canceled() && !use_.written.empty())  // also if it has finished meanwhile
    return give_up(command::rolled_back(Cause::Canceled, std::string(kCanceled)));
  if (ran && lost && view_->connection().stopped() == sql::Stop::Steps)
    return give_up({Errc::TransactionTimeout, std::string(kTooManySteps)});
  return executed(std::move(ran));
}

bool OpenTransaction::executed(Result<executor::PrivateView::Ran>&& ran) {
  using Went = executor::PrivateView::Went;
  if (!ran) return give_up(ran.error());
  writes_ += use_.written.empty() ? 0U : 1U;
  uses_.add(std::exchange(use_, {}));
  // It may have met pages that were lost meanwhile.
  if (std::optional<Error> refusal = ground_.refuses()) return give_up(*std::move(refusal));
  counters_ = view_->counters();
  const bool undone = ran->went == Went::Rollback || ran->went == Went::Lost;
  // The rowid of an insert is final only after COMMIT. It may equal the earlier one by chance, and before
  // kRecordedRowids nothing would correct that if the response to COMMIT is lost.
  const bool provisional = counters_.last_insert_rowid != begun_with_.last_insert_rowid ||
                           executor::apply_rules(view_->settings()) < executor::kRecordedRowids;
  if (kind_ == Opens::Concurrent && provisional && view_->changed() && !undone &&
      !command::needs_insert_id(call_->request.render()))
    counters_.last_insert_rowid = 0;
  if (ran->went == Went::Commit) {
    commit_element_ = std::move(ran->outcome);
    return commit();
  }
  command::append(outcome_, ran->outcome);
  ++at_;
  if (undone) {
    rolled_back_by_client_ = ran->went == Went::Rollback;
    ++ground_.counts.rolled_back;
    return end_here();
  }
  if (ran->went == Went::Failed && call_->request.transaction()) at_ = call_->request.statements_size();
  return then(&OpenTransaction::next_statement);
}

// ---- its end

bool OpenTransaction::commit() {
  ++at_;
  if (!view_->changed()) {
    ++ground_.counts.committed;
    command::append(outcome_, commit_element_);
    return end_here();
  }
  if (std::optional<Error> refusal = ground_.refuses_writes()) return give_up(*std::move(refusal));
  if (kind_ == Opens::Concurrent) return commit_concurrently();
  if (!turn_) return give_up({Errc::Internal, "a transaction wrote without holding the write lock"});
  Result<Gate::Pass> pass = turn_->commit();
  if (!pass) return give_up({Errc::TransactionTimeout, pass.error().detail});
  pb::Request unit = view_->unit(term_, key_);
  unit.mutable_unit()->set_replayable(replayable_);
  unit.mutable_unit()->set_migration_timeout_ms(migration_timeout_ms_);
  // A large one frees its copy of the statements before the log makes others.
  if (!unit.unit().parts().empty()) release_view();
  {
    const std::lock_guard lock(mutex_);
    committing_ = !over_;
  }
  if (!committing_) return give_up({});
  const std::shared_ptr<OpenTransaction> self = shared_from_this();  // the answer may come before this function ends
  const SteadyTime begun = call_->begun;
  ground_.propose(std::move(unit), begun, std::make_shared<Commit>(self, *std::move(pass)));
  release();
  return false;
}

// The snapshot is released first: while the COMMIT waits, it must not keep the WAL from being reset.
bool OpenTransaction::commit_concurrently() {
  const auto commit = std::make_shared<ConcurrentCommit>(shared_from_this());
  commit->transcript = view_->take_transcript();
  commit->uses = std::move(uses_);
  commit->key = key_;
  release();
  {
    const std::lock_guard lock(mutex_);
    committing_ = !over_;
    submitted_ = commit;
  }
  if (!committing_) return give_up({});
  ground_.committer.submit(commit);
  return false;
}

void OpenTransaction::committed(const command::Outcome& outcome) {
  const command::Fate fate = command::fate_of(outcome);
  outcome_.raft_index = outcome.raft_index;
  if (fate == command::Fate::Done) {
    ++ground_.counts.committed;
    command::append(outcome_, commit_element_);
  } else if (fate == command::Fate::NeverDone) {
    ++ground_.counts.lost;
    return answer_failure(never_done(outcome));
  } else {
    ++(fate == command::Fate::Refused ? ground_.counts.refused : ground_.counts.lost);
    const int code = fate == command::Fate::Refused ? SQLITE_BUSY : SQLITE_FULL;
    answer_error(outcome.error, outcome.error_code == SQLITE_INTERRUPT ? SQLITE_INTERRUPT : code);
  }
  refuse_rest();
  answer();
}

void OpenTransaction::commit_failed(const Error& error) {
  ++ground_.counts.lost;
  if (error.effect == WriteEffect::None) return answer_failure(not_committed(error));
  answer_failure({Errc::LeadershipLost, {}});
}

// COMMIT without a change, ROLLBACK, or an error that has undone all.
bool OpenTransaction::end_here() {
  refuse_rest();
  {
    const std::lock_guard lock(mutex_);
    committing_ = true;  // end() has nothing to do any more
  }
  leave_turn();
  if (!short_) release_view();
  answer();
  release();
  return false;
}

void OpenTransaction::refuse_rest() {
  if (call_->request.has_session() && outcome_.failed != 0) return;
  for (const pb::Request& request = call_->request; at_ < request.statements_size(); ++at_)
    if (!request.statements(at_).sql().empty()) answer_error(kEnded, SQLITE_ERROR);
}

std::shared_ptr<TransactionCall> OpenTransaction::take_last_call() {
  memory_.release();  // before the client can begin its next transaction
  const std::lock_guard lock(mutex_);
  return std::exchange(call_, nullptr);
}

// The request is answered, and the transaction over.
void OpenTransaction::answer() {
  const std::shared_ptr<TransactionCall> call = take_last_call();
  command::Outcome outcome = std::move(outcome_);
  call->open = false;
  call->counters = counters_;
  if (told_over_) std::exchange(told_over_, nullptr)(std::nullopt);
  ground_.ran(*call, outcome);
  call->finished(std::move(outcome));
}

void OpenTransaction::answer_failure(Error why) {
  const std::shared_ptr<TransactionCall> call = take_last_call();
  call->open = false;
  // What became of a COMMIT with an open fate is asked for in the log.
  const bool open_fate = why.effect != WriteEffect::None;
  if (told_over_) std::exchange(told_over_, nullptr)(open_fate ? std::nullopt : std::optional(why));
  ground_.ran(*call, {.error = why.text()});
  call->finished(fail(std::move(why)));
}

// The request is answered, and the transaction goes on.
bool OpenTransaction::finish() {
  if (call_->canceled()) return give_up(command::rolled_back(Cause::Disconnect, std::string(kClientGone)));
  update_time_limit();
  set_working(false);
  measure_schema();
  std::shared_ptr<TransactionCall> call;
  command::Outcome outcome = std::move(outcome_);
  const command::Counters counters = counters_;
  bool asks = false;
  {
    const std::lock_guard lock(mutex_);
    if (!over_) call = std::exchange(call_, nullptr);
    asks = call && !reader_ && leadership_ == Leadership::Open && !ground_.replica.leads_alone() && !is_current();
    if (asks) leadership_ = Leadership::Asked;
  }
  if (!call) return give_up({});
  if (asks) ask_leadership();  // the answer is here when the first statement comes
  // From here on another request may be on it.
  call->open = true;
  call->counters = counters;
  ground_.ran(*call, outcome);
  call->finished(std::move(outcome));
  return false;
}

// `why` counts unless it was ended before.
bool OpenTransaction::give_up(Error why) {
  {
    const std::lock_guard lock(mutex_);
    if (over_) why = *over_;
    over_ = why;
    over_now_ = true;
  }
  if (reads_ && !command::ends_transaction(why.code))
    why = command::rolled_back(command::rollback_cause(why), "the transaction was rolled back: " + why.text());
  count_failure(why.code);
  leave_turn();
  release_view();
  answer_failure(without_effect(std::move(why)));
  release();
  return false;
}

void OpenTransaction::count_failure(Errc code) {
  TransactionCounts& counts = ground_.counts;
  ++(code == Errc::TransactionTimeout    ? counts.timed_out
     : code == Errc::TransactionConflict ? counts.conflicts
                                         : counts.lost);
}

bool OpenTransaction::end(Error why) {
  {
    std::unique_lock lock(mutex_);
    if (over_) return false;
    if (committing_) {
      const std::shared_ptr<Committer::Commit> submitted = submitted_.lock();
      lock.unlock();
      return submitted && ground_.committer.withdraw(submitted, why);
    }
    over_ = why;
    over_now_ = true;
    if (call_) {  // who is on it sees it, unless it waits for the lock or for earlier writes
      const std::shared_ptr<Gate::Turn> turn = latest_turn_.lock();
      lock.unlock();
      if (turn) turn->end();
      return true;
    }
  }
  count_failure(why.code);
  leave_turn();
  if (told_over_) std::exchange(told_over_, nullptr)(why);
  ground_.soon([self = shared_from_this()] { self->release(); });
  return true;
}

TransactionFacts OpenTransaction::facts() const {
  using State = TransactionFacts::State;
  TransactionFacts facts{.key = key_, .user = user_, .age = ground_.clock.now() - opened_};
  facts.holds_write_lock = has_turn();
  const std::lock_guard lock(mutex_);
  facts.sql = last_sql_;
  if (call_) {
    const int at = call_->progress.statement();
    if (at < call_->request.statements_size())
      facts.sql = call_->request.statements(at).sql().substr(0, sql::Statements::kRawBytes);
    facts.state = call_->progress.running_since() ? State::Running : State::Waiting;
  }
  if (committing_) facts.state = State::Committing;
  return facts;
}

void OpenTransaction::end_if_revoked() {
  decltype(revoked_) checks;
  {
    const std::lock_guard lock(mutex_);
    checks = revoked_;
  }
  if (std::ranges::any_of(checks, [](const auto& revoked) { return revoked && revoked(); }))
    end(command::rolled_back(Cause::Revoked, std::string(kRevoked)));
}

bool OpenTransaction::client_gone() const {
  const std::lock_guard lock(mutex_);
  return !call_ || call_->canceled();
}

void OpenTransaction::end_if_disconnected() {
  std::unique_lock lock(mutex_);
  const bool is_gone = call_ && !committing_ && call_->options.numbered && call_->canceled();
  lock.unlock();
  if (is_gone) end(command::rolled_back(Cause::Disconnect, std::string(kClientGone)));
}

void OpenTransaction::end_if_disconnected_at(std::uint32_t step) {
  std::unique_lock lock(mutex_);
  const bool is_gone = !call_ && step == last_step_ + 1;
  lock.unlock();
  if (is_gone) end(command::rolled_back(Cause::Disconnect, std::string(kClientGone)));
}

void OpenTransaction::leave_turn() {
  has_turn_ = false;
  holds_all_ = false;
  if (const std::shared_ptr<Gate::Turn> turn = std::exchange(turn_, nullptr)) turn->end();
}

// Its files may have filled the disk, so a long transaction frees them before its client can write again.
void OpenTransaction::release_view() {
  if (view_) ground_.views.give_back(std::exchange(view_, {}));
}

void OpenTransaction::release() {
  leave_turn();
  release_view();
  rows_.reset();
  reader_.reset();
  connection_memory_.release();
  reads_ = false;
}

// ---- answers

sql::ResultWriter OpenTransaction::results() { return {outcome_, sql::format_of(call_->request, ground_.encoders)}; }

void OpenTransaction::answer_error(std::string_view text, int code) {
  const pb::Request& request = call_->request;
  const bool reads = request.kind() == pb::Request::QUERY;
  results().error({Errc::Sql, std::string(text)},
                  reads ? sql::ResultWriter::Failed::Read : sql::ResultWriter::Failed::Other, {.code = code});
}

bool OpenTransaction::fail_statement(std::string_view text, int code) {
  const SteadyTime now = ground_.clock.now();
  call_->progress.begin(at_, outcome_, now);
  answer_error(text, code);
  call_->progress.end(outcome_, now);
  ++at_;
  if (call_->request.transaction()) at_ = call_->request.statements_size();
  return then(&OpenTransaction::next_statement);
}

}  // namespace rq::transaction
