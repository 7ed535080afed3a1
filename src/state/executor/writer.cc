#include "executor/writer.h"

#include <engine.h>

#include <cstring>

#include "base/assert.h"
#include "base/log.h"
#include "executor/settings.h"
#include "sql/additions.h"
#include "sql/local_time.h"

namespace rq::executor {
namespace {

constexpr std::int64_t kWalBytesKept = 16 << 20;
// with a reader of another program that builds the WAL's index
constexpr std::chrono::milliseconds kForeignPatience{5000};

Result<> take_locks(ledger::WriterVfs& vfs) {
  constexpr int kPauseMs = 2;
  for (std::int64_t waited = 0;; waited += kPauseMs) {
    Result<> held = vfs.hold_locks();
    if (held || held.error().code != Errc::Busy || waited >= kForeignPatience.count()) return held;
    sqlite3_sleep(kPauseMs);
  }
}

constexpr std::int64_t kRandomBlobMax = sql::kLengthMax;

}  // namespace

Result<std::unique_ptr<Writer>> Writer::open(const WriterOptions& options, ledger::WriterVfs& vfs,
                                             const ledger::Registers& registers) {
  sql::use_utc_everywhere();
  // The apply thread never waits for a reader.
  std::unique_ptr<Writer> writer(new Writer(vfs, options.journal != nullptr ? RQ_COMPILE_AT_ONCE : RQ_COMPILE_IN_TURN));
  sql::OpenOptions open;
  open.path = options.path;
  open.vfs = vfs.name();
  open.clock = options.clock;
  open.cache_kib = options.cache_kib;
  open.statements_cached = options.statements_cached;
  open.busy_timeout_ms = static_cast<int>(kForeignPatience.count());
  open.lookaside_slots = 500;
  RQ_TRY(open.extensions, sql::find_extensions(registers.extensions));
  RQ_TRY(writer->connection_, sql::Connection::open(sql::Purpose::Writer, open));
  writer->capture_.attach(writer->connection_->handle(), options.journal, options.row_observer);
  RQ_CHECK(writer->configure(options));
  RQ_CHECK(take_locks(vfs));
  sqlite3_busy_timeout(writer->connection_->handle(), 0);
  writer->connection_->set_authorizer(&writer->guard_);
  writer->restore(registers);
  return writer;
}

Writer::~Writer() {
  if (connection_ && in_transaction()) rollback();
}

Result<> Writer::configure(const WriterOptions& options) {
  sqlite3* db = connection_->handle();
  rq_forget_between_transactions(db);
  rq_set_case_sensitive_like(db, 0);
  rq_trust_functions(db);
  int keep_wal = 1;
  sqlite3_file_control(db, "main", SQLITE_FCNTL_PERSIST_WAL, &keep_wal);
  sqlite3_wal_autocheckpoint(db, 0);
  RQ_CHECK(connection_->run("PRAGMA synchronous=OFF"));
  // What one long reader made of the WAL is given back when it begins anew.
  RQ_CHECK(connection_->run(("PRAGMA journal_size_limit=" + std::to_string(kWalBytesKept)).c_str()));
  RQ_CHECK(connection_->run(("PRAGMA cache_spill=" + std::to_string(options.spill_pages)).c_str()));
  // The first read attaches the WAL and builds its index.
  RQ_TRY(const std::int64_t objects, connection_->number("SELECT count(*) FROM sqlite_schema"));
  (void)objects;
  RQ_CHECK(note_schema_version());
  const int flags = SQLITE_UTF8 | SQLITE_INNOCUOUS;
  sqlite3_create_function_v2(db, "random", 0, flags, this, sql_random, nullptr, nullptr, nullptr);
  sqlite3_create_function_v2(db, "randomblob", 1, flags, this, sql_randomblob, nullptr, nullptr, nullptr);
  rq_own_functions(db, this);
  connection_->additions().set_random([this](void* out, std::size_t bytes) { random_.draw(out, bytes); });
  connection_->additions().set_alter([this](const sql::AlterColumn& alter) {
    const Guard::Trusted altering(guard_);
    const Capture::Paused paused(capture_);
    const auto check = apply_rules(settings_) >= kTypeOnlyAlter ? sql::RowCheck::IfNeeded : sql::RowCheck::Always;
    sql::AlterOutcome outcome = sql::alter_column(*connection_, alter, check);
    if (outcome.converted) capture_.table_altered(alter.table);
    return outcome;
  });
  const Guard::Trusted trusted(guard_);
  RQ_TRY(begin_, prepare_control("BEGIN"));
  RQ_TRY(commit_, prepare_control("COMMIT"));
  RQ_TRY(rollback_, prepare_control("ROLLBACK"));
  return prepare_savepoint();
}

// --- transactions

Result<Writer::Control> Writer::prepare_control(const std::string& sql) {
  const Guard::Trusted trusted(guard_);
  sqlite3_stmt* statement = nullptr;
  const int rc = sqlite3_prepare_v3(connection_->handle(), sql.c_str(), -1, SQLITE_PREPARE_PERSISTENT, &statement,
                                    nullptr);
  if (rc != SQLITE_OK) return fail(connection_->error(rc));
  return Control(statement);
}

Result<> Writer::prepare_savepoint() {
  const std::string name = "\"rq " + std::to_string(savepoints_.size()) + "\"";
  Savepoint savepoint;
  RQ_TRY(savepoint.open, prepare_control("SAVEPOINT " + name));
  RQ_TRY(savepoint.release, prepare_control("RELEASE " + name));
  RQ_TRY(savepoint.rollback_to, prepare_control("ROLLBACK TO " + name));
  savepoints_.push_back(std::move(savepoint));
  return {};
}

Result<> Writer::control(sqlite3_stmt* statement) {
  const Guard::Trusted trusted(guard_);
  const int rc = sqlite3_step(statement);
  if (rc == SQLITE_DONE) {
    sqlite3_reset(statement);
    return {};
  }
  Error error = connection_->error(rc);
  sqlite3_reset(statement);
  return fail(classify(rc, std::move(error)));
}

Result<> Writer::begin() {
  (void)rq_take_faults();  // of earlier transactions
  RQ_CHECK(control(begin_.get()));
  return limit_size();
}

std::int64_t Writer::pages_max(std::uint64_t quota) const {
  const std::int64_t own = settings_.max_page_count != 0 ? settings_.max_page_count
                                                         : sql::ConnectionSettings().max_page_count;
  return sql::page_limit(own, quota, rq_page_bytes(connection_->handle()));
}

// SQLite keeps what the database had when it was set, if that was more: a restart would make another limit of it.
Result<> Writer::limit_size() {
  const std::uint64_t bytes = quota(settings_);
  if (settings_.max_page_count == 0 && bytes == 0 && !had_quota_) return {};
  const std::int64_t pages = pages_max(bytes == 0 ? 0 : bytes + beyond_quota_);
  RQ_CHECK(run_trusted(("PRAGMA max_page_count=" + std::to_string(pages)).c_str()));
  had_quota_ = bytes != 0;
  return {};
}

Result<> Writer::lift_quota() { return run_trusted(("PRAGMA max_page_count=" + std::to_string(pages_max(0))).c_str()); }

void Writer::discard_temporary() {
  if (apply_rules(settings_) >= kTemporaryObjects && rq_discard_temporary(connection_->handle()) != 0)
    connection_->clear_cache();
}

void Writer::rollback() {
  discard_temporary();
  if (!in_transaction()) return;
  if (auto done = control(rollback_.get()); !done && in_transaction()) {
    // ROLLBACK reports errors of pages it could not read back, but the transaction ends in any case.
    log::error("executor", "rollback failed: " + done.error().text());
  }
  RQ_ASSERT(!in_transaction());
}

Result<> Writer::savepoint(std::size_t depth) {
  while (savepoints_.size() <= depth) RQ_CHECK(prepare_savepoint());
  RQ_CHECK(control(savepoints_[depth].open.get()));
  capture_.savepoint(depth);
  return {};
}
Result<> Writer::release(std::size_t depth) { return control(savepoints_[depth].release.get()); }
Result<> Writer::rollback_to(std::size_t depth) {
  RQ_CHECK(control(savepoints_[depth].rollback_to.get()));
  capture_.rolled_back_to(depth);
  return {};
}

bool Writer::deferred_violation() const { return rq_foreign_keys_violated(connection_->handle()) != 0; }
// SQLite compiles it into statements: one from before the change must not run behind it.
void Writer::defer_foreign_keys() {
  rq_defer_foreign_keys(connection_->handle());
  connection_->clear_cache();
}
void Writer::end_deferral() {
  if (rq_end_deferral(connection_->handle()) != 0) connection_->clear_cache();
}

Error Writer::classify(int code, Error error) {
  const int faults = rq_take_faults();
  if (auto device = vfs_.take_error()) return *device;
  const int primary = code & 0xff;
  // Full without a device that said so: max_page_count, or no rowid is left.
  if (primary == SQLITE_FULL) {
    if (const std::uint64_t bytes = quota(settings_); pages_max(bytes) < pages_max(0))
      error.detail += ": the database has a quota of " + std::to_string(bytes) + " bytes";
    return {Errc::Sql, std::move(error.detail)};
  }
  // Shadow tables of virtual tables that a client has tampered with: data, equal on all nodes.
  // Or an index and a table that don't fit each other, as a loaded file may bring: on a member whose disk did it the
  // effect chain tells.
  if (code == SQLITE_CORRUPT_VTAB || code == SQLITE_CORRUPT_INDEX ||
      (code == SQLITE_CORRUPT && (faults & RQ_DAMAGE) == 0)) {
    rq_write_on(connection_->handle());
    return {Errc::Sql, std::move(error.detail)};
  }
  // More than SQLite ever takes at once was asked for.
  if (primary == SQLITE_NOMEM && (faults & RQ_NO_MEMORY) == 0) return {Errc::Sql, std::move(error.detail)};
  if (primary == SQLITE_BUSY || primary == SQLITE_PROTOCOL || primary == SQLITE_CANTOPEN ||
      primary == SQLITE_READONLY) {
    return {Errc::Io, std::move(error.detail)};
  }
  return error;
}

Result<> Writer::swallowed_fault() {
  if (auto device = vfs_.take_error()) return fail(*std::move(device));
  if ((rq_take_faults() & RQ_NO_MEMORY) != 0) return fail(Errc::Internal, sqlite3_errstr(SQLITE_NOMEM));
  return {};
}

// --- registers

ledger::Registers Writer::registers() const {
  ledger::Registers registers = settings_;
  registers.last_insert_rowid = last_insert_rowid();
  registers.changes = changes();
  registers.total_changes = total_changes();
  return registers;
}

void Writer::restore(const ledger::Registers& registers) {
  apply_settings(registers);
  set_counters(registers.last_insert_rowid, registers.changes, registers.total_changes);
}

void Writer::set_counters(std::int64_t last_insert_rowid, std::int64_t changes, std::int64_t total_changes) {
  rq_set_counters(connection_->handle(), last_insert_rowid, changes, total_changes);
}

void Writer::take_setting(std::string_view name, std::string_view value) {
  ledger::Registers to = settings_;
  executor::take_setting(to, name, value);
  apply_settings(to);
}

void Writer::apply_settings(const ledger::Registers& to) {
  const Guard::Trusted trusted(guard_);
  const bool fks = executor::foreign_keys(to);
  if (fks != foreign_keys_) {
    // The PRAGMA does nothing within a transaction, and each write of a session would be compiled again after it.
    rq_switch_foreign_keys(connection_->handle(), fks ? 1 : 0);
    set_foreign_keys(settings_, fks);
    foreign_keys_ = fks;
  }
  // The PRAGMA would make LIKE unfit for indexes, until the next start.
  if (case_sensitive_like(settings_) != case_sensitive_like(to))
    rq_set_case_sensitive_like(connection_->handle(), case_sensitive_like(to) ? 1 : 0);
  for_each_difference(settings_, to, [this](const std::string& text) {
    auto done = connection_->run(text.c_str());
    RQ_ASSERT(done.has_value());  // flags of the connection: nothing that could fail
  });
  const bool other_limit = settings_.max_page_count != to.max_page_count;
  settings_ = to;
  // The PRAGMA above may have lifted the quota. Outside a transaction, the next begin() restores it.
  if (other_limit && quota(to) != 0 && in_transaction()) {
    const Result<> limited = limit_size();
    RQ_ASSERT(limited.has_value());  // as above
  }
  guard_.set_rules(apply_rules(to));
  guard_.set_row_locks(row_locks(to));
  guard_.set_edition(edition(to));
  const auto wanted = static_cast<int>(edition(to));
  if (rq_set_edition(connection_->handle(), wanted) != wanted) connection_->clear_cache();
  capture_.set_rules(apply_rules(to));
  rq_limit_compile_memory(connection_->handle(),
                          apply_rules(to) >= kCompileMemoryLimit ? compile_limit_ : RQ_COMPILE_UNLIMITED);
  const int hide = apply_rules(to) >= kHiddenRecords ? 1 : 0;
  if (rq_hide_own_table(connection_->handle(), hide) != hide) connection_->clear_cache();
  using Offer = sql::Additions::Offer;
  const Offer offer = apply_rules(to) >= kDialectFunctions      ? Offer::All
                      : apply_rules(to) >= kHashesAndStatistics ? Offer::WithoutDialectFunctions
                      : apply_rules(to) >= kSessions            ? Offer::WithoutHashesAndStatistics
                                                                : Offer::Nothing;
  if (offer != connection_->additions().offered()) connection_->additions().offer(offer);
  if (capture_.switch_to(is_captured(to))) connection_->clear_cache();
}

// SQLite would find the entries of such an index no more, or delete only the rows.
Result<> Writer::check_setting(std::string_view name, std::string_view value) {
  ledger::Registers to = settings_;
  executor::take_setting(to, name, value);
  if (case_sensitive_like(to) == case_sensitive_like(settings_)) return {};
  const Guard::Trusted trusted(guard_);
  RQ_TRY(const std::int64_t users,
         connection_->number(
             "SELECT count(*) FROM sqlite_schema s WHERE instr(lower(sql),'like')>0 AND CASE type"
             " WHEN 'index' THEN instr(lower(sql),'where')>0 OR EXISTS(SELECT 1 FROM pragma_index_info(s.name) WHERE "
             "cid=-2)"
             " WHEN 'table' THEN EXISTS(SELECT 1 FROM pragma_table_xinfo(s.name) WHERE hidden IN (2,3)) END"));
  if (users == 0) return {};
  return fail(Errc::Sql, "an index or a generated column uses LIKE: it would be damaged by PRAGMA case_sensitive_like");
}

Result<> Writer::table_created(const std::string& name) {
  const Guard::Trusted trusted(guard_);
  return capture_.table_created(*connection_, name);
}

Result<> Writer::run_trusted(const char* sql) {
  const Guard::Trusted trusted(guard_);
  return connection_->run(sql);
}

Result<std::vector<std::string>> Writer::query(const std::string& text, std::string_view name) {
  Result<sql::Statement> statement = connection_->prepare(text, sql::Connection::Reuse::Fresh);
  if (!statement) return fail(classify(connection_->last_code(), statement.error()));
  if (sqlite3_bind_parameter_count(statement->handle()) > 0)
    sqlite3_bind_text(statement->handle(), 1, name.data(), static_cast<int>(name.size()), nullptr);
  std::vector<std::string> values;
  int code = statement->step();
  for (; code == SQLITE_ROW; code = statement->step())
    for (int column = 0; column < sqlite3_column_count(statement->handle()); ++column)
      values.emplace_back(statement->text(column));
  if (code != SQLITE_DONE) return fail(classify(code, connection_->error(code)));
  return values;
}

Result<sql::Statement> Writer::prepare(std::string_view sql, sql::Connection::Reuse reuse) {
  if (const std::uint64_t stamp = rq_schema_stamp(connection_->handle()); stamp != schema_stamp_) {
    connection_->clear_cache();
    schema_stamp_ = stamp;
  }
  return connection_->prepare(sql, reuse);
}

// What SQLite has of the schema in memory doesn't tell: behind a rollback it is that of what was rolled back.
bool Writer::schema_changed() const {
  const std::int64_t version = rq_schema_version(connection_->handle());
  return version >= 0 && version != schema_version_;
}

std::uint64_t Writer::database_bytes() const {
  return std::uint64_t{rq_pages(connection_->handle())} * rq_page_bytes(connection_->handle());
}

std::optional<std::uint64_t> Writer::bytes_of(int file_control) const {
  sqlite3_file* file = nullptr;
  sqlite3_file_control(connection_->handle(), "main", file_control, static_cast<void*>(&file));
  sqlite3_int64 bytes = 0;
  if (file->pMethods == nullptr || file->pMethods->xFileSize(file, &bytes) != SQLITE_OK) return std::nullopt;
  return static_cast<std::uint64_t>(bytes);
}

// An error counts as the size of the database.
std::uint64_t Writer::file_bytes() const { return bytes_of(SQLITE_FCNTL_FILE_POINTER).value_or(database_bytes()); }

std::uint64_t Writer::wal_file_bytes() const { return bytes_of(SQLITE_FCNTL_JOURNAL_POINTER).value_or(0); }

std::uint64_t Writer::bytes_beyond_file() const { return database_bytes() - std::min(database_bytes(), file_bytes()); }

bool Writer::file_is_oversized() const { return file_bytes() > database_bytes(); }

Result<> Writer::note_schema_version() {
  const Guard::Trusted trusted(guard_);
  RQ_TRY(schema_version_, connection_->number("PRAGMA schema_version"));
  return {};
}

void Writer::reload_schema() {
  if (connection_->additions().withholds_functions()) {
    const Guard::Trusted trusted(guard_);
    connection_->additions().offer(connection_->additions().offered());
  }
  Result<> done = run_trusted("PRAGMA writable_schema=RESET");
  if (done && !in_transaction()) done = note_schema_version();
  if (!done) log::error("executor", "resetting the schema in memory failed: " + done.error().text());
}

// --- what statements draw

void Writer::sql_random(sqlite3_context* context, int /*count*/, sqlite3_value** /*values*/) {
  auto* self = static_cast<Writer*>(sqlite3_user_data(context));
  std::int64_t number = 0;
  self->random_.draw(&number, sizeof number);
  sqlite3_result_int64(context, number & INT64_MAX);  // from 0 on, as rqlite v10's writes have it
}

void Writer::sql_randomblob(sqlite3_context* context, int /*count*/, sqlite3_value** values) {
  auto* self = static_cast<Writer*>(sqlite3_user_data(context));
  std::int64_t bytes = sqlite3_value_int64(values[0]);
  if (bytes < 1) bytes = 1;
  if (bytes > kRandomBlobMax) return sqlite3_result_error_toobig(context);
  void* blob = sqlite3_malloc64(static_cast<sqlite3_uint64>(bytes));
  if (!blob) return sqlite3_result_error_nomem(context);
  self->random_.draw(blob, static_cast<std::size_t>(bytes));
  sqlite3_result_blob64(context, blob, static_cast<sqlite3_uint64>(bytes), sqlite3_free);
}

Writer::Draws::Draws(Writer& writer) { rq_set_rowid_draw(draw_rowid, &writer); }
Writer::Draws::~Draws() { rq_set_rowid_draw(nullptr, nullptr); }

void Writer::draw_rowid(void* self, int bytes, void* out) {
  static_cast<Writer*>(self)->random_.draw(out, static_cast<std::size_t>(bytes));
}

}  // namespace rq::executor
