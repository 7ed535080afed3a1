#include "sql/reader.h"

#include <engine.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/contain.h"
#include "base/go_text.h"
#include "sql/edition.h"
#include "sql/fixed_time.h"
#include "sql/heap_meter.h"
#include "sql/parameters.h"
#include "sql/read_restriction.h"
#include "sql/result_writer.h"
#include "sql/short_reads.h"
#include "sql/statement_facts.h"
#include "sql/tuning.h"

namespace rq::sql {
namespace {

constexpr std::size_t kRememberedMax = 1024;
constexpr std::size_t kRememberedBytes = 4096;  // longer texts are not remembered
constexpr std::string_view kWriteRefused = "attempt to change database via query operation";
// PRAGMAs that reach beyond this connection and its request when they set something: files, the protection of the
// schema.
constexpr std::string_view kRefusedSettings[] = {"data_store_directory", "edition", "query_only",
                                                 "temp_store_directory", "writable_schema"};
constexpr std::uint32_t kMarkEffect = 1;   // transaction control or a PRAGMA with a value
constexpr std::uint32_t kMarkControl = 2;  // transaction control

bool is_refused(const char* name, const char* value) {
  if (name == nullptr) return false;
  if (same_name(name, "wal_checkpoint")) return true;
  return value != nullptr && is_among(name, kRefusedSettings);
}

// SQLite compiles DROP TRIGGER IF EXISTS and the like as a read if there is nothing to do. But the schema that this
// connection compiled it for may be outdated.
bool may_change_schema(const Statement& statement, std::string_view sql) {
  if (sqlite3_column_count(statement.handle()) != 0) return false;
  StatementFacts facts;
  StatementScanner(sql).next(facts);
  return facts.verb == Verb::Create || facts.verb == Verb::Drop || facts.verb == Verb::Reindex;
}

// SQLite notices that others have changed the schema when a statement runs. This is for statements that do not run.
Result<Statement> prepare_for_current_schema(Connection& connection, std::string_view sql) {
  RQ_CHECK(connection.number("SELECT count(*) FROM sqlite_schema WHERE 0"));
  return connection.prepare(sql, Connection::Reuse::Fresh);
}

// An EXPLAIN does not run, and neither does a write that fails to compile: both would show an outdated schema.
Result<Statement> prepare_to_run(Connection& connection, std::string_view sql) {
  {
    Result<Statement> cached = connection.prepare(sql);
    if (cached && (cached->empty() || !cached->explain())) return cached;
    StatementFacts facts;
    StatementScanner(sql).next(facts);
    const bool query = facts.verb == Verb::Select || facts.verb == Verb::With || facts.verb == Verb::Values;
    if (query && !facts.explain) return cached;
  }
  return prepare_for_current_schema(connection, sql);
}

}  // namespace

Result<std::unique_ptr<Reader>> Reader::open(const ReaderOptions& options) {
  std::unique_ptr<Reader> reader(new Reader(options));
  RQ_TRY(reader->connection_, reader->connect());
  return reader;
}

Result<std::unique_ptr<Connection>> Reader::connect() {
  const DiskWaits waits(DiskWaits::Are::Allowed);  // after a failure, a tainted connection would stay in use
  const auto [version, settings] = options_.settings != nullptr ? options_.settings->get()
                                                                : std::pair<std::uint64_t, ConnectionSettings>();
  RQ_TRY(const Extensions extensions,
         options_.settings != nullptr ? find_extensions(settings.extensions) : own_extensions());
  const std::string vfs = options_.vfs.empty() ? FixedTime::vfs_name() : options_.vfs;
  RQ_TRY(auto connection, Connection::open(Purpose::Reader, {.path = options_.path,
                                                             .vfs = vfs,
                                                             .clock = options_.clock,
                                                             .cache_kib = options_.cache_kib,
                                                             .busy_timeout_ms = options_.busy_timeout_ms,
                                                             .lookaside_slots = 64,
                                                             .statements_cached = options_.statements_cached,
                                                             .statement_bytes_cached = options_.statement_bytes_cached,
                                                             .statement_memory = options_.statement_memory,
                                                             .extensions = extensions}));
  if (options_.settings != nullptr) {
    rq_trust_functions(connection->handle());
    RQ_CHECK(connection->run(settings.pragmas.c_str()));
    if (settings.case_sensitive_like) rq_set_case_sensitive_like(connection->handle(), 1);
    if (settings.quota != 0) {  // so that PRAGMA max_page_count shows what it does on the writer
      const std::int64_t pages = page_limit(settings.max_page_count, settings.quota,
                                            rq_page_bytes(connection->handle()));
      RQ_CHECK(connection->run(("PRAGMA max_page_count=" + std::to_string(pages)).c_str()));
    }
    settings_version_ = version;
    row_locks_ = settings.row_locks;
    edition_ = settings.edition;
  }
  rq_set_edition(connection->handle(), static_cast<int>(edition_));
  add_edition_check(*connection);
  RQ_CHECK(connection->run("PRAGMA query_only=1"));
  connection->set_authorizer(this);
  return connection;
}

int Reader::authorize(Connection& connection, int action, const char* first, const char* second, const char*,
                      const char*) {
  switch (action) {
    case SQLITE_ATTACH:
    case SQLITE_DETACH:
      return SQLITE_DENY;
    case SQLITE_CREATE_TEMP_INDEX:
    case SQLITE_CREATE_TEMP_TABLE:
    case SQLITE_CREATE_TEMP_TRIGGER:
    case SQLITE_CREATE_TEMP_VIEW:
      connection.refuse(kWriteRefused);
      return SQLITE_DENY;
    case SQLITE_FUNCTION:
      return second != nullptr && (same_name(second, "load_extension") || same_name(second, kTokenizerFunction) ||
                                   same_name(second, kLogFunction))
                 ? SQLITE_DENY
                 : SQLITE_OK;
    case SQLITE_TRANSACTION:
    case SQLITE_SAVEPOINT:
      connection.mark(kMarkEffect | kMarkControl);
      return SQLITE_OK;
    case SQLITE_READ:  // raw pages show what was deleted
      return first != nullptr && same_name(first, "sqlite_dbpage") ? SQLITE_DENY : SQLITE_OK;
    case SQLITE_PRAGMA:
      if (first != nullptr && second == nullptr && same_name(first, "busy_timeout")) {  // inline readers have none
        return connection.answer_with("SELECT " + std::to_string(ReaderOptions().busy_timeout_ms) + " AS timeout")
                   ? SQLITE_IGNORE
                   : SQLITE_OK;
      }
      if (first != nullptr && second == nullptr && same_name(first, kRowLocksPragma))
        return connection.answer_with(row_locks_query(row_locks_)), SQLITE_IGNORE;
      if (first != nullptr && second == nullptr && same_name(first, kEditionPragma))
        return connection.answer_with(edition_query(edition_)), SQLITE_IGNORE;
      if (first != nullptr && second == nullptr && same_name(first, kEditionCheckPragma))
        return connection.answer_with(kEditionCheckQuery), SQLITE_IGNORE;
      if (first != nullptr && second != nullptr) {
        if (auto answer = tuning_answer(first, second))
          return connection.answer_with(*std::move(answer)), SQLITE_IGNORE;
      }
      if (is_refused(first, second)) {
        connection.refuse(why_refused(first));
        return SQLITE_DENY;
      }
      if (first != nullptr &&
          pragma_fact(first, second == nullptr ? PragmaForm::Read : PragmaForm::Assign) == kPragmaSetting) {
        connection.mark(kMarkEffect);
        tainted_ = true;  // many act when they are compiled, also in front of an error
      }
      return SQLITE_OK;
    default:
      return SQLITE_OK;
  }
}

void Reader::reset() {
  if (connection_->in_transaction()) (void)control("ROLLBACK");
  if (!tainted_) return;
  // A setting must not outlive its request: a fresh connection has none.
  auto fresh = connect();
  if (!fresh) return;  // tried again behind the next request
  const std::lock_guard lock(exchange_mutex_);
  connection_ = *std::move(fresh);
  tainted_ = false;
}

// A connection of its own is cheap, and settings change seldom.
void Reader::follow_settings() {
  if (options_.settings == nullptr || options_.settings->version() == settings_version_) return;
  tainted_ = true;
  reset();
}

Result<> Reader::begin_snapshot() {
  follow_settings();
  // BEGIN alone takes no snapshot: reading the schema does.
  for (const char* const sql : {"BEGIN", "SELECT 1 FROM sqlite_schema WHERE 0"}) {
    const Result<> done = control(sql);
    if (done) continue;
    reset();
    return done;
  }
  return {};
}

// A statement of our own that comes again and again.
Result<> Reader::control(const char* sql) {
  RQ_TRY(Statement statement, connection_->prepare(sql));
  const int code = statement.step();
  if (code != SQLITE_DONE) return fail(connection_->error(code));
  return {};
}

void Reader::end_snapshot() { reset(); }

bool Reader::known_long(const pb::Request& request) const {
  return std::ranges::any_of(request.statements(), [this](const pb::Statement& statement) {
    return statement.sql().size() > kShortBytes || (!long_texts_.empty() && long_texts_.contains(statement.sql()));
  });
}

Reader::Ran Reader::run(const pb::Request& request, command::Outcome& outcome, const RunOptions& options) {
  if (!options.keep_transaction) follow_settings();
  if (request.session().edition() != 0 && request.session().edition() != edition_) {
    outcome.error = kOtherEdition;
    outcome.error_code = SQLITE_SCHEMA;
    return Ran::Done;
  }
  Budget budget{.max_steps = options.max_steps, .cancellation = options.cancellation};
  if (request.db_timeout_ns() > 0) {
    const SteadyTime now = clock_.now();
    budget.deadline = now + std::chrono::nanoseconds(request.db_timeout_ns());
    if (request.db_timeout_ns() < 1000) {
      outcome.error = Error{Errc::DeadlineExceeded, {}}.text();
      outcome.error_code = SQLITE_INTERRUPT;
      return Ran::Done;
    }
  }
  const bool is_limited = options.time_limit.count() > 0 && clock_.now() + options.time_limit < budget.deadline;
  if (is_limited) budget.deadline = clock_.now() + options.time_limit;
  const auto timeout = [&] {
    return Error{Errc::Sql, is_limited
                                ? "query timeout: the user's time limit is " + go_duration_text(options.time_limit)
                                : "query timeout"};
  };
  // Outside a session, they would reveal the writes of others.
  const Counters counters = request.has_readable() && !request.has_session() ? Counters() : options.counters;
  rq_set_counters(connection_->handle(), counters.last_insert_rowid, counters.changes, counters.total_changes);
  connection_->arm(budget);
  struct End {  // also by an exception: the next request finds nothing of this one
    Reader& reader;
    const bool whole;
    ~End() {
      reader.connection_->disarm();
      if (whole) (void)contained("read", [this] { reader.reset(); });
    }
  } const end{*this, !options.keep_transaction};
  const HeapMeter meter(request);
  const ReadRestriction restriction(request);
  const RefusedPages refused;
  Ran ran = Ran::Done;
  const bool transaction = request.transaction() && !options.keep_transaction;
  if (transaction) (void)connection_->run("BEGIN");
  const bool is_short = options.max_steps != UINT64_MAX;
  Format format = format_of(request, options_.encoders);
  if (is_short) format.limits.bytes_max = kShortResultBytes;
  ResultWriter writer(outcome, format);
  bool timed_out = false;
  for (int i = 0; i < request.statements_size(); ++i) {
    const pb::Statement& statement = request.statements(i);
    if (outcome.failed != 0 && request.has_session()) break;
    if (options.progress != nullptr && i > 0) options.progress->begin(i, outcome, clock_.now());
    if (options.progress != nullptr && options.progress->canceled()) {  // while it waited
      writer.error({Errc::Canceled, "interrupted"}, ResultWriter::Failed::Read, {.code = SQLITE_INTERRUPT});
      continue;
    }
    if (timed_out || clock_passed(budget)) {
      timed_out = true;
      writer.error(timeout(), ResultWriter::Failed::Read, {.code = SQLITE_INTERRUPT});
      continue;
    }
    const Result<> done = statement.describe() ? describe(statement.sql(), writer) : run_string(statement, writer);
    if (done) continue;
    const Stop why = connection_->stopped();
    if (why == Stop::Steps || (is_short && done.error().code == Errc::TooLarge)) {
      if (long_texts_.size() >= kRememberedMax) long_texts_.clear();
      if (statement.sql().size() <= kRememberedBytes && !refused.any()) long_texts_.insert(statement.sql());
      ran = Ran::Exceeded;
      command::truncate(outcome, {});
      break;
    }
    if (why == Stop::Deadline) {
      timed_out = true;
      writer.error(timeout(), ResultWriter::Failed::Read, {.code = SQLITE_INTERRUPT});
      continue;
    }
    if (done.error().code == Errc::Corrupt && (rq_take_faults() & (RQ_DAMAGE | RQ_NO_ROW)) != 0 && options_.on_damage)
      options_.on_damage();
    if (done.error().code == Errc::Io && options_.on_io_error) options_.on_io_error();
    // A statement that doesn't compile on /db/request has no rows to show; on /db/query and at run time it has none
    // either.
    const bool compiled = compiled_;
    const bool as_read = request.kind() == pb::Request::QUERY || compiled;
    Failure failure = last_failure(*connection_, !compiled);
    if (compiled && failure.code == SQLITE_AUTH) failure.code = SQLITE_READONLY;  // see run_string()
    writer.error(done.error(), as_read ? ResultWriter::Failed::Read : ResultWriter::Failed::Other, failure);
    if (why == Stop::Canceled) connection_->arm(budget);  // an operator cancels one statement, not those after it
  }
  return ran;
}

bool Reader::clock_passed(const Budget& budget) const {
  return budget.deadline != SteadyTime::max() && clock_.now() >= budget.deadline;
}

Result<> Reader::describe(std::string_view sql, ResultWriter& writer) {
  compiled_ = false;
  RQ_TRY(const Statement statement, prepare_for_current_schema(*connection_, sql));
  writer.description(statement);
  return {};
}

// All statements of the string are compiled, the last one is stepped and shown; of a whole transaction the last one
// within it.
Result<> Reader::run_string(const pb::Statement& statement, ResultWriter& writer) {
  const Stopwatch watch = Stopwatch::started(clock_, writer.format().render);
  ParameterFeed feed(statement, Missing::Error);
  compiled_ = false;
  RQ_CHECK(feed.check_names());
  std::string_view rest = statement.sql();
  Statement last;
  bool block = false;
  while (!rest.empty()) {
    RQ_TRY(Statement next, prepare_to_run(*connection_, rest));
    rest = next.tail();
    if (next.empty()) continue;
    RQ_CHECK(feed.bind(next));
    const bool control = (next.marks() & kMarkControl) != 0 && !next.explain();
    if (block && control) continue;
    block = block || (control && last.empty());
    last = std::move(next);
  }
  compiled_ = true;
  if (last.empty()) {
    writer.nothing(watch);
    return {};
  }
  const Result<> done = writer.rows(last, watch, ResultWriter::Unshown::Skipped);
  const int code = connection_->last_code() & 0xff;
  // VACUUM is refused by the authorizer, when it attaches its scratch file.
  if (!done && (code == SQLITE_READONLY || code == SQLITE_AUTH)) return fail(Errc::Sql, std::string(kWriteRefused));
  return done;
}

Result<std::vector<std::string>> Reader::mathematical_indexes() {
  RQ_TRY(Statement indexes, connection_->prepare("SELECT i.name, i.sql, t.sql FROM sqlite_schema i JOIN sqlite_schema "
                                                 "t ON t.name=i.tbl_name AND t.type='table'"
                                                 " WHERE i.type='index'"));
  const auto calls = [&](int column) {
    const auto* sql = reinterpret_cast<const char*>(sqlite3_column_text(indexes.handle(), column));
    return sql != nullptr && calls_mathematics(sql);
  };
  std::vector<std::string> names;
  int code = indexes.step();
  for (; code == SQLITE_ROW; code = indexes.step())
    if (calls(1) || calls(2))
      names.emplace_back(reinterpret_cast<const char*>(sqlite3_column_text(indexes.handle(), 0)));
  if (code != SQLITE_DONE) return fail(connection_->error(code));
  return names;
}

// ---- what /db/request may run here

Access Reader::classify(std::string_view sql) {
  std::string_view rest = sql;
  while (!rest.empty()) {
    const Result<Statement> next = connection_->prepare(rest);
    if (!next) return Access::Writes;  // also what doesn't compile: the log decides
    const std::string_view text = std::exchange(rest, next->tail());
    if (next->empty()) continue;
    if (next->explain()) continue;
    if (!next->read_only() || (next->marks() & kMarkEffect) != 0 || may_change_schema(*next, text))
      return Access::Writes;
  }
  return Access::Reads;
}

Access Reader::classify(const pb::Request& request) {
  for (const pb::Statement& statement : request.statements())
    if (classify(statement.sql()) == Access::Writes) return Access::Writes;
  return Access::Reads;
}

}  // namespace rq::sql
