// Invariants
//   1. Between two pieces the connection is in the entry's transaction; within it, savepoint 0 is open exactly while
//      transaction_ isn't None, and savepoint i + 1 exactly for each names_[i].
//   2. trail_ holds the pieces since savepoint 0 was opened (or the one piece that was lost), in order.
//   3. Whether anybody listens (render_) changes nothing but outcome_. Where the answer is stored all nodes render it,
//      and come to the same bytes unless it is too long to be stored.
//   4. In a private view the transaction is SQLite's own, and savepoint 0 is the view's. Neither begins or ends here.
#include "executor/request_run.h"

#include <engine.h>

#include <algorithm>

#include "base/assert.h"
#include "base/letters.h"
#include "command/counters.h"
#include "command/render.h"
#include "command/unit.h"
#include "command/unit_parts.h"
#include "executor/once.h"
#include "executor/response_format.h"
#include "executor/row_hooks.h"
#include "executor/settings.h"
#include "executor/supervised_run.h"
#include "sql/additions.h"
#include "sql/edition.h"
#include "sql/statement_facts.h"
#include "sql/tokens.h"

namespace rq::executor {
namespace {

constexpr std::string_view kQueryChanges = "attempt to change database via query operation";
constexpr std::string_view kForeignKeyFailed = "FOREIGN KEY constraint failed";
constexpr std::string_view kNotStored = "EXPLAIN can't be part of a request with an Idempotency-Key";
constexpr std::string_view kNested = "cannot start a transaction within a transaction";
constexpr std::string_view kFunctionWrites =
    "a function in a SELECT cannot write to the database in an interactive transaction; run it outside of one";
constexpr std::string_view kAfterRollback = "the transaction was rolled back; this statement was not executed";
constexpr std::string_view kTemporaryInQueue = "temporary objects are not supported in queued writes";
constexpr std::string_view kAfterTemporary = "a temporary object was refused; this statement was not executed";
constexpr std::size_t kNoMore = std::string_view::npos;
// What a restart would decide anew, and on all tables rather than on those that this connection has used.
constexpr const char* kOptimize = "PRAGMA optimize(0x10012)";

void set_counters(Writer& writer, const command::Counters& counters) {
  writer.set_counters(counters.last_insert_rowid, counters.changes, counters.total_changes);
}

// The line of `text` on which the first statement of `rest` begins.
std::size_t line_of(std::string_view text, std::string_view rest) {
  sql::StatementFacts facts;
  const bool found = sql::StatementScanner(rest).next(facts) && !facts.text.empty();
  return 1 + static_cast<std::size_t>(std::count(text.data(), found ? facts.text.data() : rest.data(), '\n'));
}

enum class Vacuum : std::uint8_t { No, InPlace, IntoFile };

Vacuum vacuum_of(const sql::Statement& statement) {
  sql::TokenCursor tokens(sqlite3_sql(statement.handle()));
  if (!tokens.take("vacuum")) return Vacuum::No;
  tokens.advance();  // the schema, or INTO
  return tokens.at_end() ? Vacuum::InPlace : Vacuum::IntoFile;
}

bool gives_up(const Error& error) { return error.code == Errc::Canceled || Writer::of_device(error); }

}  // namespace

RequestRun::RequestRun(EntryRun& entry, std::uint32_t proposal, const pb::Request& request, command::Outcome& outcome,
                       Answer answer)
    : entry_(entry), writer_(entry.writer), proposal_(proposal), request_(request), outcome_(outcome),
      render_(answer != Answer::Discard), stored_(answer == Answer::Store || answer == Answer::StoreOnly),
      session_(request.has_session() && apply_rules(writer_.settings()) >= kSessions),
      format_(response_format(entry, request, answer)),
      results_(outcome, format_),
      unit_(request.has_unit() && apply_rules(writer_.settings()) >= kTransactions), open_(entry.open) {
  if (open_ == nullptr) return;
  transaction_ = Transaction::Whole;
  names_.swap(open_->names);
  std::swap(dropped_, open_->dropped);
  std::swap(dropped_tables_, open_->dropped_tables);
  change_begun_ = open_->change_begun;
}

Result<RequestRun::End> RequestRun::run() {
  rq_follow_first_rules(apply_rules(writer_.registers()) < 2 ? 1 : 0);
  rq_accept_stored_quotes(writer_.connection().handle(), request_.load() ? 1 : 0);
  if (open_ == nullptr) writer_.discard_temporary();  // an earlier feature version may have left state there
  const Guard::Storing storing(writer_.guard(), stored_);
  const bool whole = request_.transaction() && !is_query();
  ledger::Registers settings = writer_.settings();
  const std::uint32_t required = apply_rules(settings) >= kEditions ? request_.session().edition() : 0;
  if (required != 0 && required != edition(settings)) rest_stopped_ = sql::kOtherEdition;
  const bool session = session_ && open_ == nullptr;
  const command::Counters of_cluster = counters_of(writer_);
  if (session) set_counters(writer_, command::counters_in(request_.session().counters()));
  if (whole && open_ == nullptr) {
    RQ_CHECK(writer_.savepoint(0));
    transaction_ = Transaction::Whole;
  }
  RQ_TRY(Went went, run_parts());
  if (went == Went::Well) {
    RQ_TRY(went, run_statements(request_, whole || session));
  }
  if (went == Went::Lost) return End::Lost;
  if (open_ != nullptr) {
    names_.swap(open_->names);
    std::swap(dropped_, open_->dropped);
    std::swap(dropped_tables_, open_->dropped_tables);
    open_->change_begun = change_begun_;
    return End::Done;
  }
  if (!entry_.dry) RQ_CHECK(finish(went == Went::Failed));
  RQ_TRY(const bool refused, refuse_lossy_rebuild());
  if (refused) return End::Lost;
  if (session) {
    outcome_.counters = counters_of(writer_);
    set_counters(writer_, of_cluster);
  }
  if (!entry_.dry) database_settings_.apply_to(settings);
  if (apply_rules(settings) >= kScopedSettings && !settings_kept_) writer_.restore_settings(settings);
  // For OnceTable::add(). The start of a result never spills, so this reads from memory.
  if (stored_ && command::results_size(outcome_) <= entry_.stored_bytes_max)
    RQ_CHECK(command::gather_results(outcome_));
  return entry_.dry ? End::Done : end_temporary();
}

Result<RequestRun::Went> RequestRun::run_parts() {
  if (!unit_ || apply_rules(writer_.settings()) < kUnitParts) return Went::Well;
  for (const std::string& bytes : request_.unit().parts()) {
    RQ_TRY(const pb::Request part, command::decompress_part(bytes));
    RQ_TRY(const Went went, run_statements(part, true));
    if (went != Went::Well) return went;
    trail_.clear();  // a unit that SQLite undoes is refused as a whole
  }
  return Went::Well;
}

// Returns what became of the last one that ran.
Result<RequestRun::Went> RequestRun::run_statements(const pb::Request& list, bool stops_at_error) {
  bool failed = false;
  const command::ProgressScope progress(entry_.progress, outcome_, entry_.clock);
  for (int i = 0; i < list.statements_size(); ++i) {
    ++number_;
    statement_ = &list.statements(i);
    const std::string& text = statement_->sql();
    if (text.empty()) continue;
    // First, so that whoever sees this request's progress and then stops the running statement cannot hit another's.
    if (entry_.supervised != nullptr) entry_.supervised->enter({proposal_, number_ - 1});
    progress.begin(i);
    text_begin_ = command::end_of(outcome_);
    text_begins_ = false;
    if (request_.timed_out_unit() != 0 && number_ >= request_.timed_out_unit()) {
      RQ_CHECK(timed_out_element(text));
      failed = true;
    } else if (answer_if_stopped(text)) {
      failed = true;
    } else {
      RQ_TRY(const Went went, unit_ ? run_step(text, list.unit().steps(i)) : run_text(text));
      if (went == Went::Lost) return went;
      failed = went == Went::Failed;
    }
    if (failed)
      unsettled_ = {command::end_of(outcome_), 0};
    else
      ++unsettled_.texts;
    if (failed && temporary_) temporary_->failed = true;
    if (timed_out_ != 0 || (stops_at_error && failed)) break;
  }
  progress.end();
  return failed ? Went::Failed : Went::Well;
}

// The statements have committed one by one, so the entry has to run again without this request.
Result<bool> RequestRun::refuse_lossy_rebuild() {
  const Result<> checked = entry_.dry ? Result<>() : dropped_.check_request(writer_);
  if (checked) return false;
  if (gives_up(checked.error())) return fail(checked.error());
  entry_.refused[proposal_] = {.code = SQLITE_CONSTRAINT_FOREIGNKEY, .message = checked.error().text()};
  return true;
}

Result<> RequestRun::finish(bool failed) {
  if (transaction_ == Transaction::None) return {};
  const Result<> allowed = transaction_ == Transaction::Whole && !failed ? check_last_commit() : Result<>();
  if (!allowed && gives_up(allowed.error())) return allowed;
  const bool violated = !allowed;
  const bool left_open = transaction_ == Transaction::User;
  outcome_.rolled_back = failed || violated || left_open;
  if (outcome_.rolled_back) RQ_CHECK(writer_.rollback_to(0));
  RQ_CHECK(writer_.release(0));
  writer_.end_deferral();
  dropped_.end_transaction(!outcome_.rolled_back);
  if (violated) {
    outcome_.error = allowed.error().text();
    outcome_.error_code = failure_.code;
  }
  if (unit_ && (failed || violated)) outcome_.error = command::kRefused;
  if (left_open && !is_query()) tell_left_open();  // on a query nothing is lost by it
  if (!outcome_.error.empty() && !format_.describes) command::truncate(outcome_, {});
  return {};
}

// An error within the transaction says by itself why there is nothing left of what stands before it, as in a request
// with `transaction`. What was committed before the transaction keeps its results: whoever took the request for undone
// would do it twice.
void RequestRun::tell_left_open() {
  if (unsettled_.texts == 0) return;
  if (unsettled_.begin.bytes == 0) {
    outcome_.error = fixed_text(Errc::OpenTransaction);
    outcome_.error_code = SQLITE_ERROR;
    if (wrote_alone_) outcome_.error_effect = WriteEffect::Unknown;  // a part of the SQL string may remain
    return;
  }
  command::truncate(outcome_, unsettled_.begin);
  failure_ = {};
  for (; unsettled_.texts > 0; --unsettled_.texts) answer_error({Errc::OpenTransaction, {}}, false);
}

// A statement that the entry's release lists fails without even being compiled.
bool RequestRun::answer_if_stopped(const std::string& text) {
  const raft::Stop* stop = entry_.supervised != nullptr ? entry_.supervised->enter({proposal_, number_ - 1}) : nullptr;
  const std::string_view error = stop != nullptr ? stopped_text(stop->reason) : rest_stopped_;
  if (error.empty()) return false;
  // If it would have begun a transaction, the statements after it must not commit one by one instead.
  if ((sql::examine(text) & sql::kTransactionControl) != 0) rest_stopped_ = error;
  stop_transaction(error);
  const int code = error == sql::kOtherEdition ? SQLITE_SCHEMA : SQLITE_INTERRUPT;
  failure_ = {.code = stop != nullptr ? stopped_code(stop->reason) : code};
  answer_error({Errc::Sql, std::string(error)}, false);
  return true;
}

// The statements after it would run without it, and COMMIT would keep them. finish() rolls the transaction back.
void RequestRun::stop_transaction(std::string_view error) {
  if (transaction_ == Transaction::User && apply_rules(writer_.settings()) >= kStopEndsTransaction)
    rest_stopped_ = error;
}

Result<> RequestRun::timed_out_element(const std::string& text) {
  bool read = is_query();
  if (request_.kind() == pb::Request::REQUEST) {
    auto prepared = prepare(text);
    if (!prepared && gives_up(prepared.error())) return fail(prepared.error());
    read = prepared && prepared->reads;
  }
  failure_ = {.code = SQLITE_INTERRUPT};
  answer_error({Errc::Sql, read ? "query timeout" : "execute timeout"}, read);
  return {};
}

// --- temporary objects

// For a commit after which no statement could drop a temporary object.
Result<> RequestRun::check_last_commit() {
  RQ_CHECK(check_before_commit());
  RQ_TRY(const std::optional<std::string> leftover, find_leftover_temporary(writer_));
  return leftover ? sql_error(*leftover) : Result<>();
}

Result<> RequestRun::admit_temporary() {
  if (request_.once().batch() != 0) return sql_error(kTemporaryInQueue, SQLITE_AUTH);  // it combines several clients
  if (const auto at = entry_.temporary_refusals.find(proposal_); at != entry_.temporary_refusals.end()) {
    if (at->second.stops_request) rest_stopped_ = kAfterTemporary;
    return sql_error(at->second.message, SQLITE_AUTH);
  }
  if (!temporary_) temporary_ = TemporaryUse();
  return limit_temporary_size(writer_);
}

// A request that leaves a temporary object runs again and may create none, as in earlier feature versions. If an error
// may have prevented its DROP, the request itself may be correct, and must not continue without the object.
Result<RequestRun::End> RequestRun::end_temporary() {
  RQ_TRY(std::optional<std::string> leftover, find_leftover_temporary(writer_));
  writer_.discard_temporary();
  if (!leftover || !temporary_) return End::Done;
  if (temporary_->failed) *leftover += "; a later statement failed";
  if (!temporary_->last_error.empty()) *leftover += ": " + temporary_->last_error;
  entry_.temporary_refusals[proposal_] = {.message = *std::move(leftover), .stops_request = temporary_->failed};
  std::erase_if(entry_.undone_pieces, [this](const auto& piece) { return piece.first.first == proposal_; });
  return End::Lost;
}

// --- one SQL string

// Compiles the text and says what it is; nothing runs.
Result<> RequestRun::describe(const std::string& text) {
  failure_ = {};
  auto prepared = prepare(text);
  if (!prepared && gives_up(prepared.error())) return fail(prepared.error());
  if (!prepared) return answer_error(prepared.error(), true), Result<>();
  // The one from the cache may be of before the schema was changed.
  RQ_TRY(const sql::Statement fresh, writer_.prepare(text, sql::Connection::Reuse::Fresh));
  if (render_) results_.description(fresh);
  return {};
}

Result<RequestRun::Went> RequestRun::run_text(const std::string& text) {
  piece_of_text_ = 0;
  text_reads_ = false;
  answered_ = false;
  if (statement_->describe()) {
    RQ_CHECK(describe(text));
    return Went::Well;
  }
  if (statement_->has_setting() && (!is_execute() || !render_)) return run_setting();
  sql::ParameterFeed feed(*statement_, sql::Missing::Error);
  if (!is_execute()) {
    RQ_TRY(const std::optional<Went> went, run_as_read(text, feed));
    if (went) return *went;
  }
  return run_pieces(text, feed);
}

// The effect and the response are those of its PRAGMA, which older nodes compile.
Result<RequestRun::Went> RequestRun::run_setting() {
  if (render_) watch_ = sql::Stopwatch::started(entry_.clock, format_.render);
  wrote_ = lasts_ = false;
  failure_ = {};
  begin_random(piece_of_text_++);
  const pb::Statement::Setting& setting = statement_->setting();
  if (const Result<> done = set({setting.name(), setting.value()}, true); !done) {
    if (gives_up(done.error())) return fail(done.error());
    answer_error(done.error(), true);
    return Went::Failed;
  }
  if (open_ != nullptr && lasts_) {
    open_->add(writer_, UnitSteps::Kind::Setting, statement_->sql(), {});
    open_->mark_as_setting(setting);
  }
  if (render_ && !wrote_) results_.nothing(watch_);
  return Went::Well;
}

// A text that only reads: all of it is compiled, its last statement is run. None: it isn't such a text.
Result<std::optional<RequestRun::Went>> RequestRun::run_as_read(const std::string& text, sql::ParameterFeed& feed) {
  if (!entry_.undone_pieces.empty() && entry_.undone_pieces.contains({proposal_, piece_})) return std::nullopt;
  const command::Mark begin = command::end_of(outcome_);
  failure_ = {};
  if (render_) watch_ = sql::Stopwatch::started(entry_.clock, format_.render);
  Result<> done = feed.check_names();
  std::vector<sql::Statement> earlier;
  Piece piece;
  bool running = false;
  for (std::string_view rest = text; done; rest = earlier.back().tail()) {
    auto prepared = prepare(rest);
    if (!prepared) {
      done = fail(prepared.error());
      break;
    }
    piece = std::move(*prepared);
    if (piece.statement.empty()) break;
    const bool acts = (piece.marks & (Guard::kControl | Guard::kSetting)) != 0 && !piece.statement.explain();
    if (acts || !piece.reads) return std::nullopt;
    running = true;
    done = feed.bind(piece.statement);
    if (piece.last) break;
    earlier.push_back(std::move(piece.statement));
  }
  answered_ = false;
  if (done && !piece.statement.empty()) {
    begin_random(piece_of_text_);
    done = piece.runs_sql() ? execute_with_functions(piece) : step(piece);
  }
  if (!done && gives_up(done.error())) return fail(done.error());
  if (!done) {
    answer_error(done.error(), running);
  } else if (render_ && !answered_) {
    results_.nothing(watch_);
  }
  if (open_ == nullptr) leave_trail(piece_++, begin, kNoMore, !done, true);
  if (!writer_.in_transaction()) {  // a read may undo it too (SQLITE_NOMEM)
    if (open_ != nullptr) return open_->end(UnitSteps::End::Lost), Went::Failed;
    if (!entry_.dry) return lost();
    RQ_CHECK(writer_.begin());
  }
  return done ? Went::Well : Went::Failed;
}

Result<RequestRun::Went> RequestRun::run_pieces(const std::string& text, sql::ParameterFeed& feed) {
  feed.rewind(is_query() ? sql::Missing::Error : sql::Missing::Null);
  for (std::size_t next = 0;;) {
    if (!entry_.undone_pieces.empty()) {
      if (const auto at = entry_.undone_pieces.find({proposal_, piece_}); at != entry_.undone_pieces.end()) {
        ++piece_;
        const Went went = replay(at->second);
        if (at->second.last || went == Went::Failed) return went;
        next = at->second.next;
        continue;
      }
    }
    const std::string_view rest = std::string_view(text).substr(next);
    RQ_TRY(const Went went, run_piece(text, rest, feed, next));
    if (went == Went::Failed) RQ_CHECK(end_failed_block(rest));
    if (went != Went::Well || next == kNoMore) return went;
    if (open_ != nullptr && open_->ended() != UnitSteps::End::None) return open_->leave_rest(), went;
  }
}

// The text would have ended the transaction that it began, had it not failed before: what follows in the request stands
// alone then, and doesn't vanish with it. (A transaction that other texts are to end stays open for them.)
Result<> RequestRun::end_failed_block(std::string_view rest) {
  if (transaction_ != Transaction::User || !text_begins_ || apply_rules(writer_.registers()) < 2) return {};
  if (!sql::ends_transaction(rest, by_savepoint_ ? names_.front() : std::string())) return {};
  return end_user_transaction(false);
}

// --- one statement

Result<RequestRun::Piece> RequestRun::prepare(std::string_view rest) {
  sql::Connection& connection = writer_.connection();
  if (open_ != nullptr) open_->reload_schema_if_due(writer_);
  auto statement = writer_.prepare(rest);
  const std::uint32_t acting = Guard::kControl | Guard::kSetting | Guard::kPragma |
                               (writer_.capture().on() ? Guard::kCreates : 0u) |
                               (writer_.capture().exact() || guards_children() ? Guard::kAlters : 0u);
  if (statement && (statement->marks() & acting) != 0) {
    // Compiled now: the guard tells what it is, and SQLite doesn't compile it again in the midst of a step.
    statement = writer_.prepare(rest, sql::Connection::Reuse::Fresh);
  }
  if (!statement) {
    failure_ = sql::last_failure(connection, true);
    return fail(writer_.classify(connection.last_code(), statement.error()));
  }
  Piece piece{std::move(*statement)};
  if (piece.statement.empty()) {
    piece.reads = true;
    return piece;
  }
  // Shows the plan and the program of this version.
  if (stored_ && piece.statement.explain()) return sql_error(kNotStored);
  piece.marks = piece.statement.marks();
  piece.reads = piece.statement.read_only() || piece.statement.explain();
  piece.last = sql::is_over(piece.statement.tail());
  if ((piece.marks & Guard::kStatistics) != 0) entry_.statistics = true;
  if ((!piece.reads || stored_) && !connection.extensions().files.empty() && !connection.extensions().trusted) {
    // ANALYZE calls only functions of SQLite's own, which earlier feature versions took for an extension's.
    const bool analyzes = apply_rules(writer_.settings()) >= kEditions && sql::TokenCursor(rest).take("analyze");
    if (const char* name = analyzes ? nullptr : rq_unsteady_function(piece.statement.handle()))
      return fail(Errc::Sql, sql::why_not_in_a_write(name));
  }
  return piece;
}

Result<RequestRun::Went> RequestRun::run_piece(const std::string& text, std::string_view rest, sql::ParameterFeed& feed,
                                               std::size_t& next) {
  if (render_) watch_ = sql::Stopwatch::started(entry_.clock, format_.render);
  const std::uint32_t number = piece_++;
  wrote_ = false;
  lasts_ = false;
  failure_ = {};
  next = kNoMore;
  bool running = false;
  const int first_place = feed.taken();
  Result<> done = piece_of_text_ == 0 ? feed.check_names() : Result<>();
  Piece piece;
  if (done) {
    auto prepared = prepare(rest);
    if (prepared) {
      piece = std::move(*prepared);
      running = true;
      if (piece_of_text_ == 0) text_reads_ = piece.reads;
      if (!piece.last) next = static_cast<std::size_t>(piece.statement.tail().data() - text.data());
      if (!piece.statement.empty()) done = feed.bind(piece.statement);
      begin_random(piece_of_text_++);
      const std::uint64_t schema = rq_schema_stamp(writer_.connection().handle());
      if (done && !piece.statement.empty()) done = execute(piece);
      if (open_ != nullptr && lasts_) remember(piece, rest, feed, first_place, !done);
      if (open_ != nullptr && (entry_.statistics || rq_schema_stamp(writer_.connection().handle()) != schema))
        open_->schema_touched(lasts_);
    } else {
      done = fail(prepared.error());
    }
  }
  if (!done && gives_up(done.error())) return fail(done.error());
  const bool ends = open_ != nullptr && open_->ended() != UnitSteps::End::None;
  const bool last = piece.last || !done || ends;
  if (!done) {
    drop_element();  // rows of a RETURNING, or from before a COMMIT that failed
    if (render_ && request_.load() && (format_.render & command::kExact) != 0) failure_.line = line_of(text, rest);
    answer_error(done.error(), running && piece.reads);
  } else if (last) {
    answer(piece);
  }
  if (timed_out_ != 0) return Went::Failed;
  const bool gone = !writer_.in_transaction();
  if (open_ != nullptr) {
    if (gone) open_->end(UnitSteps::End::Lost);
    return done && !gone ? Went::Well : Went::Failed;
  }
  if (gone || transaction_ != Transaction::None)
    leave_trail(number, wrote_ ? text_begin_ : command::end_of(outcome_), next, !done, last);
  if (gone) {
    if (!entry_.dry) return lost();
    RQ_CHECK(writer_.begin());
    if (transaction_ == Transaction::User) transaction_ = Transaction::None;
    names_.clear();
    dropped_ = {};
    dropped_tables_ = {};
    deferred_keys_ = {};
  }
  return done ? Went::Well : Went::Failed;
}

Result<> RequestRun::execute(Piece& piece) {
  if (!piece.statement.explain()) {
    if ((piece.marks & Guard::kControl) != 0) return control(writer_.guard().control());
    if ((piece.marks & Guard::kSetting) != 0) return set(writer_.guard().pragma(), piece.last);
  }
  if (is_query() && !piece.reads) return sql_error(kQueryChanges, SQLITE_READONLY);
  if ((piece.marks & Guard::kCreatesTemporary) != 0 && !piece.reads) RQ_CHECK(admit_temporary());
  // VACUUM cannot run in the entry's transaction. In the user's own it fails, as in SQLite.
  const Vacuum vacuum = piece.reads || transaction_ != Transaction::None ? Vacuum::No : vacuum_of(piece.statement);
  if (vacuum != Vacuum::No && apply_rules(writer_.settings()) >= kDeferredVacuum) {
    if (vacuum == Vacuum::IntoFile) return sql_error("not authorized", SQLITE_AUTH);
    outcome_.vacuum_deferred = true;
    return {};
  }
  if (!piece.reads) change_begun_ = true;
  if (!piece.reads && transaction_ == Transaction::None) wrote_alone_ = true;
  if (piece.runs_sql()) return execute_with_functions(piece);
  if (!piece.reads && (unit_ || open_ != nullptr) && rq_writes_virtual_tables(piece.statement.handle()) != 0)
    return execute_in_savepoint(piece);
  // A savepoint makes full-text tables write: not for all statements, but for those of a request that has lost the
  // transaction before.
  const bool careful = writer_.foreign_keys() || entry_.undone.contains(proposal_);
  if (transaction_ == Transaction::None && !piece.reads && careful) return execute_alone(piece);
  Result<> done = step(piece);
  // as SQLite does with a transaction of the statement's own
  if (left_some_ && transaction_ == Transaction::None) writer_.rollback();
  return done;
}

// Its functions may run SQL (sql/function_sql.h). A SELECT must not write in a view: it holds no write lock, and it is
// not part of the unit.
Result<> RequestRun::execute_with_functions(Piece& piece) {
  sql::FunctionSql& functions = writer_.connection().additions().function_sql();
  functions.refuse_writes(is_query() ? kQueryChanges : open_ != nullptr ? kFunctionWrites : std::string_view());
  return transaction_ == Transaction::None ? execute_alone(piece) : execute_in_savepoint(piece);
}

// A statement with a commit of its own: deferred foreign keys are due at its end.
Result<> RequestRun::execute_alone(Piece& piece) {
  RQ_CHECK(writer_.savepoint(0));
  Result<> done = step(piece);
  if (!writer_.in_transaction()) return done;
  if (left_some_) {
    piece.statement.reset();
    RQ_CHECK(writer_.rollback_to(0));
  }
  // Also behind an error: ON CONFLICT FAIL keeps what was done before it.
  if (const Result<> checked = as_violation(std::exchange(dropped_tables_, {}).check(writer_)); !checked) {
    piece.statement.reset();
    if (!gives_up(checked.error())) RQ_CHECK(writer_.rollback_to(0));
    done = checked;
  } else if (writer_.deferred_violation()) {
    piece.statement.reset();
    RQ_CHECK(writer_.rollback_to(0));
    // As SQLite when its own commit fails: what the statement changed doesn't count, what its triggers did does.
    writer_.set_counters(writer_.last_insert_rowid(), 0, writer_.total_changes() - writer_.changes());
    done = foreign_key_error();
  }
  RQ_CHECK(writer_.release(0));
  writer_.end_deferral();
  return done;
}

// Of a transaction over several requests. Full-text tables write what they hold back when a savepoint begins, but also
// when a query comes, and count and arrange it by what there is at once. With a savepoint before each write there is
// always the same, in the view as in the log, whatever was read in between.
Result<> RequestRun::execute_in_savepoint(Piece& piece) {
  const std::size_t depth = names_.size() + 1;
  RQ_CHECK(writer_.savepoint(depth));
  Result<> done = step(piece);
  if (!writer_.in_transaction()) return done;
  if (left_some_) {
    piece.statement.reset();
    RQ_CHECK(writer_.rollback_to(depth));
  }
  const Result<> released = writer_.release(depth);
  if (released || gives_up(released.error())) return released ? done : released;
  // They could not: then nothing of the statement stays.
  failure_ = sql::last_failure(writer_.connection(), false);
  lasts_ = false;
  piece.statement.reset();
  RQ_CHECK(writer_.rollback_to(depth));
  RQ_CHECK(writer_.release(depth));
  return released;
}

// Runs the statement, and records in the journal what it did to tables without changing their rows one by one.
Result<> RequestRun::step(Piece& piece) {
  Capture& capture = writer_.capture();
  sql::Connection& connection = writer_.connection();
  std::optional<Capture::Before> before;
  if (capture.exact() && (piece.marks & Guard::kAlters) != 0 && !piece.reads) {
    const Guard::Trusted trusted(writer_.guard());
    RQ_TRY(before, capture.before_ddl(connection, writer_.guard().altered()));
  }
  // DeferredKeys must not see earlier executions of a cached statement, which differ between nodes.
  if (request_.load()) sqlite3_stmt_status(piece.statement.handle(), SQLITE_STMTSTATUS_FULLSCAN_STEP, 1);
  Result<> done = step_guarding_children(piece);
  dropped_tables_.note_write(writer_);
  if (done && !piece.reads) done = note_write(piece);
  for (const std::string& table : writer_.guard().take_altered_inside()) {
    const bool shadow = before && std::ranges::find(before->uncaptured, table) != before->uncaptured.end();
    if (!shadow && writer_.in_transaction()) capture.table_altered(table);
  }
  if (!done || !before) return done;
  const Guard::Trusted trusted(writer_.guard());
  return capture.after_ddl(connection, *before);
}

Result<> RequestRun::note_write(const Piece& piece) {
  RQ_CHECK(dropped_.note_write(writer_, sqlite3_sql(piece.statement.handle())));
  if (!request_.load() || transaction_ == Transaction::None) return {};
  return deferred_keys_.note_write(writer_, piece.statement, request_.statements(0).sql().size());
}

bool RequestRun::guards_children() const {
  return writer_.foreign_keys() && apply_rules(writer_.settings()) >= kGuardedRebuilds;
}

Result<> RequestRun::step_guarding_children(Piece& piece) {
  if ((piece.marks & (Guard::kAlters | Guard::kCreates)) == 0 || piece.reads || !guards_children())
    return step_statement(piece);
  const std::string table(writer_.guard().altered());
  if (edition(writer_.settings()) >= 2) {
    RQ_CHECK(step_statement(piece));
    return dropped_tables_.note_schema_change(writer_, table, sqlite3_sql(piece.statement.handle()));
  }
  sql::TokenCursor tokens(sqlite3_sql(piece.statement.handle()));
  if (!tokens.take("drop")) {
    using Arrival = DroppedParents::Arrival;
    const Arrival arrival = tokens.take("alter") ? Arrival::Renamed : Arrival::Created;
    RQ_CHECK(step_statement(piece));
    return dropped_.note_arrival(writer_, arrival);
  }
  left_some_ = false;
  using Place = DroppedParents::Place;
  const bool last = piece.last && static_cast<int>(number_) == request_.statements_size();
  const Place place = transaction_ != Transaction::None ? Place::Transaction : last ? Place::Last : Place::Autocommit;
  RQ_TRY(DroppedParents::Drop drop, DroppedParents::examine_drop(writer_, table, place));
  RQ_CHECK(as_violation(DroppedParents::check_drop(writer_, drop, place)));
  RQ_CHECK(step_statement(piece));
  // execute_alone() is about to undo it.
  if (transaction_ == Transaction::None && writer_.deferred_violation()) return {};
  return dropped_.note_drop(writer_, table, std::move(drop));
}

Result<> RequestRun::as_violation(const Result<>& checked) {
  if (checked || gives_up(checked.error())) return checked;
  return sql_error(checked.error().text(), SQLITE_CONSTRAINT_FOREIGNKEY);
}

// After an error the transaction stays open.
Result<> RequestRun::check_before_commit() {
  RQ_TRY(const bool violated, deferred_keys_.violated(writer_));
  if (violated && !dropped_tables_.checks_all_keys()) return foreign_key_error();
  RQ_CHECK(as_violation(dropped_tables_.check(writer_)));
  return as_violation(dropped_.check_commit(writer_));
}

Result<> RequestRun::step_statement(Piece& piece) {
  sql::Connection& connection = writer_.connection();
  connection.arm({entry_.deadline, entry_.steps_max, entry_.cancellation});
  const SupervisedRun::Interruptible interruptible(entry_.supervised, connection);
  const Guard::Inside inside(writer_.guard());
  const bool shows_pragmas = session_ && !is_execute();
  const bool returns = !piece.reads && ((piece.marks & Guard::kPragma) == 0 || shows_pragmas) &&
                       sqlite3_column_count(piece.statement.handle()) > 0;
  // Entries of before ran a read behind other statements to its first row only: one that fails later stopped nothing.
  const bool shows = !is_execute() && piece.reads &&
                     (is_query() || piece_of_text_ == 0 ||
                      (text_reads_ && answers(piece) && apply_rules(writer_.registers()) >= 2));
  Result<> done;
  const std::uint64_t schema = rq_schema_stamp(connection.handle());
  const std::string created = (piece.marks & Guard::kCreates) != 0 ? writer_.guard().created() : std::string();
  writer_.capture().begin_statement();
  left_some_ = false;
  reads_now_ = piece.reads;
  if (render_ && (returns || shows) && answers(piece)) {
    done = step_rows(piece);
  } else {
    // Of a read whose rows nobody asked for the first is computed; followers compute what the leader computes.
    const bool once = piece.reads && !shows;
    int code = piece.statement.step();
    while (code == SQLITE_ROW && !once) code = piece.statement.step();
    if (code != SQLITE_DONE && code != SQLITE_ROW) {
      done = judge(code);
      // Virtual tables tell of a constraint before they write anything.
      left_some_ = (code & 0xff) != SQLITE_CONSTRAINT && rq_may_have_left_some(piece.statement.handle()) != 0;
    }
    if (code == SQLITE_ROW) piece.statement.reset();
  }
  if (piece.runs_sql()) {
    if (done) done = writer_.swallowed_fault();
    left_some_ = !done && rq_keeps_its_work(piece.statement.handle()) == 0;
  }
  if (writer_.guard().take_statistics()) entry_.statistics = true;
  // Modules report an interrupt in many ways, and a function may ignore it.
  if (open_ != nullptr && connection.stopped() == sql::Stop::Steps) entry_.exceeded = true;
  connection.disarm();
  lasts_ = done ? !piece.reads : rq_keeps_its_work(piece.statement.handle()) != 0;
  if (!done) writer_.capture().statement_failed(piece.statement.handle());
  if (done && !created.empty() && !piece.reads && rq_schema_stamp(connection.handle()) != schema)
    return writer_.table_created(created);
  return done;
}

Result<> RequestRun::step_rows(Piece& piece) {
  // Rows of RETURNING belong to no table that could be named (qualify_columns).
  sql::Format format = format_;
  if (!piece.reads) format.render &= ~static_cast<std::uint32_t>(command::kQualifyColumns);
  drop_element();
  sql::ResultWriter rows(outcome_, format);
  auto written = rows.rows(piece.statement, watch_);
  answered_ = wrote_ = written.has_value();
  if (written) return {};
  const Errc code = written.error().code;
  if (code != Errc::BadRequest && code != Errc::TooLarge) return judge(writer_.connection().last_code());
  if (code == Errc::TooLarge) entry_.exceeded = true;
  // Only the answer failed: the statement runs to its end as it does where nobody listens.
  int rc = SQLITE_ROW;
  while (rc == SQLITE_ROW && sqlite3_stmt_busy(piece.statement.handle()) != 0) rc = piece.statement.step();
  if (rc != SQLITE_ROW && rc != SQLITE_DONE) return judge(rc);
  failure_.took_effect = true;
  // Nodes give up at different points beyond the stored size, and for different reasons. None stores its own error.
  failure_.too_long = stored_ && rows.size_at_failure() > entry_.stored_bytes_max &&
                      apply_rules(writer_.settings()) >= kBoundedResponses;
  answer_error(written.error(), piece.reads);
  failure_.too_long = false;
  answered_ = true;
  return {};
}

// An error that is reported in SQLite's place.
std::unexpected<Error> RequestRun::sql_error(std::string_view text, int code) {
  failure_ = {.code = code};
  return fail(Errc::Sql, std::string(text));
}

std::unexpected<Error> RequestRun::foreign_key_error() {
  return sql_error(kForeignKeyFailed, SQLITE_CONSTRAINT_FOREIGNKEY);
}

// The Error of a failed step.
Result<> RequestRun::judge(int code) {
  sql::Connection& connection = writer_.connection();
  failure_.code = code;
  if ((code & 0xff) == SQLITE_INTERRUPT) {
    switch (connection.stopped()) {
      case sql::Stop::Deadline:
        if (open_ != nullptr) return sql_error(reads_now_ ? "query timeout" : "execute timeout", code);
        timed_out_ = number_;
        return sql_error("timeout", code);
      case sql::Stop::Steps:
        stop_transaction(kAfterRollback);
        return sql_error("statement stopped after " + std::to_string(entry_.steps_max) + " steps", code);
      case sql::Stop::Canceled:
      case sql::Stop::None:
        if (open_ != nullptr) return sql_error("interrupted", code);
        return fail(Errc::Canceled);
    }
  }
  return fail(writer_.classify(code, connection.error(code)));
}

// --- transactions of the user

Result<> RequestRun::control(const Guard::Control& control) {
  using Verb = Guard::Control::Verb;
  const bool none = transaction_ == Transaction::None;
  const bool whole = transaction_ == Transaction::Whole;
  if (open_ != nullptr && (control.verb == Verb::Commit || control.verb == Verb::Rollback)) {
    const bool keep = control.verb == Verb::Commit;
    if (keep) RQ_CHECK(check_last_commit());
    open_->end(keep ? UnitSteps::End::Commit : UnitSteps::End::Rollback);
    return {};
  }
  switch (control.verb) {
    case Verb::Begin:
      return none ? begin_user_transaction() : sql_error(kNested);
    case Verb::Commit:
      if (none) return sql_error("cannot commit - no transaction is active");
      return whole ? sql_error("cannot commit - the request is one transaction") : end_user_transaction(true);
    case Verb::Rollback:
      if (none) return sql_error("cannot rollback - no transaction is active");
      return whole ? sql_error("cannot rollback - the request is one transaction") : end_user_transaction(false);
    case Verb::Savepoint:
      if (none) {
        RQ_CHECK(begin_user_transaction());
        by_savepoint_ = true;
      }
      RQ_CHECK(writer_.savepoint(names_.size() + 1));
      if (open_ != nullptr) open_->savepoint(names_.size());
      names_.push_back(control.name);
      dropped_.savepoint(names_.size());
      return {};
    case Verb::Release:
      return to_savepoint(control.name, false);
    case Verb::RollbackTo:
      return to_savepoint(control.name, true);
  }
  return {};
}

Result<> RequestRun::begin_user_transaction() {
  RQ_CHECK(writer_.savepoint(0));
  transaction_ = Transaction::User;
  dropped_.savepoint(0);
  by_savepoint_ = false;
  text_begins_ = true;
  unsettled_ = {text_begin_, 0};
  return {};
}

Result<> RequestRun::end_user_transaction(bool keep) {
  if (keep) RQ_CHECK(check_before_commit());
  if (!keep) RQ_CHECK(writer_.rollback_to(0));
  RQ_CHECK(writer_.release(0));
  transaction_ = Transaction::None;
  names_.clear();
  trail_.clear();
  dropped_.end_transaction(keep);
  dropped_tables_ = {};
  deferred_keys_ = {};
  wrote_alone_ = wrote_alone_ || keep;
  writer_.end_deferral();
  return {};
}

Result<> RequestRun::to_savepoint(const std::string& name, bool roll_back) {
  const auto at = std::find_if(names_.rbegin(), names_.rend(),
                               [&](const std::string& n) { return equal_but_case(n, name); });
  if (at == names_.rend()) return sql_error("no such savepoint: " + name);
  const auto place = static_cast<std::size_t>(names_.rend() - at) - 1;
  if (roll_back) {
    names_.resize(place + 1);
    RQ_CHECK(writer_.rollback_to(place + 1));
    if (open_ != nullptr) open_->rolled_back_to(place);
    return dropped_.rolled_back_to(writer_, place + 1);
  }
  if (place == 0 && by_savepoint_) return end_user_transaction(true);
  names_.resize(place);
  return writer_.release(place + 1);
}

// Whether the first statement of a text is the only one of the request.
bool RequestRun::alone(bool last) const {
  if (!last || piece_of_text_ != 1 || request_.load()) return false;
  for (int i = 0; i < request_.statements_size(); ++i) {
    const pb::Statement& other = request_.statements(i);
    if (i + 1 != static_cast<int>(number_) && !(session_ && other.has_setting()) && !sql::is_over(other.sql()))
      return false;
  }
  return true;
}

Result<> RequestRun::set(const Guard::Pragma& pragma, bool last) {
  const bool optimizes = sql::same_name(pragma.name, "optimize");
  // In a private view the settings of a session affect nobody else.
  if (is_query() && (optimizes || !session_ || open_ == nullptr)) return sql_error(kQueryChanges, SQLITE_READONLY);
  if (optimizes) {
    entry_.statistics = true;
    lasts_ = true;
    auto done = writer_.run_trusted(kOptimize);
    if (!done) return judge(writer_.connection().last_code());
    return {};
  }
  if (DatabaseSettings::has(pragma.name)) return set_for_database(pragma, last);
  const bool within = transaction_ != Transaction::None;
  if (sql::same_name(pragma.name, "defer_foreign_keys")) {
    // Alone it would end with its own commit.
    lasts_ = true;
    if (within && sql::pragma_truth(pragma.value)) writer_.defer_foreign_keys();
    if (within && !sql::pragma_truth(pragma.value)) {  // SQLite forgets violations, too
      writer_.end_deferral();
      deferred_keys_ = {};
    }
    return {};
  }
  const bool scoped = apply_rules(writer_.settings()) >= kScopedSettings;
  if (entry_.dry && !scoped) return {};
  // SQLite ignores it within a transaction. Of a request that is one as a whole it may be the head: that stands before
  // it.
  const bool head = scoped && transaction_ == Transaction::Whole && !change_begun_ &&
                    (open_ == nullptr || open_->is_setting());
  if (within && !head && sql::same_name(pragma.name, kForeignKeys)) return {};
  if (const Result<> allowed = writer_.check_setting(pragma.name, pragma.value); !allowed) return allowed;
  writer_.take_setting(pragma.name, pragma.value);
  lasts_ = true;
  settings_kept_ = scoped && !unit_ && !session_ && alone(last);
  if (settings_kept_ && sql::same_name(pragma.name, kForeignKeys)) {
    ledger::Registers settings = writer_.settings();
    make_explicit(settings, EditionDefault::ForeignKeys);
    writer_.restore_settings(settings);
  }
  if (session_ && render_ && last && !is_execute()) show_setting(pragma.name);
  return {};
}

Result<> RequestRun::set_for_database(const Guard::Pragma& pragma, bool last) {
  using Place = DatabaseSettings::Place;
  const Place place = transaction_ != Transaction::None ? Place::Transaction
                      : alone(last)                     ? Place::Alone
                                                        : Place::Script;
  if (const Result<> taken = database_settings_.take(request_, place, pragma.name, pragma.value); !taken)
    return sql_error(taken.error().text());
  ledger::Registers settings = writer_.settings();
  if (!entry_.dry) database_settings_.apply_to(settings);
  writer_.restore_settings(settings);
  return {};
}

// SQLite returns the new value of some settings. Only the node with the client runs this, so it must not fail.
void RequestRun::show_setting(std::string_view name) {
  static constexpr std::string_view kShown[] = {"analysis_limit", "max_page_count", "secure_delete"};
  if (std::ranges::none_of(kShown, [&](std::string_view shown) { return sql::same_name(name, shown); })) return;
  const Guard::Trusted trusted(writer_.guard());
  const std::string text = "PRAGMA " + std::string(name);
  Result<sql::Statement> statement = writer_.connection().prepare(text, sql::Connection::Reuse::Fresh);
  if (!statement) return;
  drop_element();
  answered_ = wrote_ = results_.rows(*statement, watch_).has_value();
}

// --- transactions over several requests

// In a private view each statement has a seed of its own, and at apply it has it again.
void RequestRun::begin_random(std::uint32_t piece) {
  if (open_ != nullptr) return open_->begin_statement(writer_, piece);
  if (unit_) return writer_.random().begin(0, 0, 0);
  writer_.random().begin(request_.has_trial() ? 0 : proposal_, number_, piece);
}

// It fails if it does not do what it did in the view.
Result<RequestRun::Went> RequestRun::run_step(const std::string& text, const pb::Unit::Step& step) {
  if (step.reloads_schema() && apply_rules(writer_.settings()) >= kSchemaReloads) {
    rq_reload_schema(writer_.connection().handle());
    entry_.statistics = true;
  }
  writer_.set_time(step.wall_ms());
  writer_.random().set_seed(step.seed());
  writer_.set_counters(step.before().last_insert_rowid(), step.before().changes(), step.before().total_changes());
  std::optional<RowHooks> hooks;
  if (step.is_row_change()) hooks.emplace(writer_.connection(), rq_row_hooks{.mode = RQ_ROWS_APPLY});
  RQ_TRY(const Went went, run_text(text));
  if (sql::RowObserver* const observer = writer_.capture().observer(); observer != nullptr && step.has_original())
    observer->repeated(step.original().sql());
  if (went == Went::Lost) return went;
  const command::Counters after = command::counters_in(step.after());
  const bool is_as_seen = hooks ? writer_.changes() == 1 : counters_of(writer_) == after;
  if (hooks) set_counters(writer_, after);
  return is_as_seen && (went == Went::Failed) == step.fails() ? Went::Well : Went::Failed;
}

void RequestRun::remember(const Piece& piece, std::string_view rest, const sql::ParameterFeed& feed, int first_place,
                          bool failed) {
  const auto kind = failed                                 ? UnitSteps::Kind::Failed
                    : (piece.marks & Guard::kSetting) != 0 ? UnitSteps::Kind::Setting
                                                           : UnitSteps::Kind::Done;
  open_->add(writer_, kind, rest.substr(0, static_cast<std::size_t>(piece.statement.tail().data() - rest.data())),
             {feed.all(), statement_->packed_parameters(), first_place, feed.taken() - first_place});
}

// --- answers

// Whether the rows of the piece may be what its text answers: those of the last statement, or, where the text ends with
// the end of a transaction that it began, the last ones within.
bool RequestRun::answers(const Piece& piece) const {
  return piece.last || (transaction_ == Transaction::User && text_begins_);
}

// A text has one element: a later one takes its place.
void RequestRun::drop_element() {
  command::truncate(outcome_, text_begin_);
  for (auto piece = trail_.rbegin(); piece != trail_.rend() && piece->element_end.bytes > text_begin_.bytes; ++piece)
    piece->element_begin = piece->element_end = text_begin_;
  answered_ = false;
}

void RequestRun::answer(const Piece& piece) {
  if (!render_ || wrote_) return;
  const bool acts = (piece.marks & (Guard::kControl | Guard::kSetting)) != 0 && !piece.statement.empty();
  if (answered_ && acts && (piece.marks & Guard::kControl) != 0) return;  // behind the rows of its transaction
  drop_element();
  wrote_ = true;
  if (piece.statement.empty() || (acts && !is_execute())) {
    results_.nothing(watch_);
  } else {
    results_.changes(piece.statement, counters_of(writer_), watch_);
  }
}

void RequestRun::answer_error(const Error& error, bool read) {
  if (temporary_ && !failure_.took_effect) temporary_->last_error = error.text();  // encoding fails only on some nodes
  if (!render_) return;
  wrote_ = true;
  const bool as_read = is_query() || (read && !is_execute());
  results_.error(error, as_read ? sql::ResultWriter::Failed::Read : sql::ResultWriter::Failed::Other, failure_);
}

// --- pieces that SQLite undoes

void RequestRun::leave_trail(std::uint32_t piece, command::Mark element_begin, std::size_t next, bool failed,
                             bool last) {
  if (transaction_ == Transaction::None) trail_.clear();
  trail_.push_back({piece, element_begin, command::end_of(outcome_), next, failed, last, writer_.registers()});
}

RequestRun::Went RequestRun::lost() {
  for (const Trail& piece : trail_) {
    UndonePiece& left = entry_.undone_pieces[{proposal_, piece.piece}];
    left.element = {};
    command::append(left.element, outcome_, piece.element_begin, piece.element_end);
    left.failed = piece.failed;
    left.last = piece.last;
    left.next = piece.next;
    left.after = piece.after;
    left.rest_stopped = &piece == &trail_.back() ? rest_stopped_ : std::string_view();
  }
  return Went::Lost;
}

RequestRun::Went RequestRun::replay(const UndonePiece& piece) {
  const bool has_element = command::results_size(piece.element) != 0;
  if (piece.failed || has_element) drop_element();
  if (render_ && has_element) {
    answered_ = true;
    command::append(outcome_, piece.element);
  }
  writer_.restore(piece.after);  // a setting outlives the transaction that it was made in
  rest_stopped_ = piece.rest_stopped;
  return piece.failed ? Went::Failed : Went::Well;
}

}  // namespace rq::executor
