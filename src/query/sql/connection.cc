// Invariants
//   1. A cached statement is on loan to at most one Statement; on loan it is not evicted.
//   2. marks_ belongs to the statement being compiled; a cached statement keeps its own.
#include "sql/connection.h"

#include <engine.h>

#include <array>
#include <list>
#include <string>
#include <unordered_map>

#include "base/assert.h"
#include "base/log.h"
#include "sql/additions.h"
#include "sql/heap_meter.h"
#include "sql/short_reads.h"

namespace rq::sql {

namespace {

constexpr std::size_t kCachedTextMax = 8192;
thread_local const Connection* armed_here = nullptr;  // the newest one

}  // namespace

struct CachedStatement {
  std::string text;
  sqlite3_stmt* handle = nullptr;
  std::size_t tail_at = 0;
  std::size_t bytes = 0;
  std::uint32_t marks = 0;
  std::uint64_t variant = 0;  // rq_compile_variant() when it was compiled
  bool on_loan = false;
  bool kept = false;  // in the cache's list
  std::shared_ptr<ColumnPlan> plan;
  std::function<int()> step;  // Additions::Replacement
  std::list<CachedStatement*>::iterator place;

  ~CachedStatement() { sqlite3_finalize(handle); }
};

// Least recently used first out, by count and by bytes.
struct Connection::Cache {
  explicit Cache(const OpenOptions& options)
      : count_max(options.statements_cached), bytes_max(options.statement_bytes_cached),
        memory(options.statement_memory) {}
  ~Cache() { clear(); }

  auto& texts_of(std::uint64_t variant) { return by_text[variant % RQ_COMPILE_VARIANTS]; }
  CachedStatement* find(std::string_view text, std::uint64_t variant) {
    if (!order.empty() && order.front()->variant == variant && order.front()->text == text)
      return order.front()->on_loan ? nullptr : order.front();
    const auto found = texts_of(variant).find(text);
    if (found == texts_of(variant).end() || found->second->on_loan || found->second->variant != variant) return nullptr;
    order.splice(order.begin(), order, found->second->place);
    return found->second;
  }
  void keep(CachedStatement* entry) {
    if (count_max == 0 || entry->bytes > bytes_max || texts_of(entry->variant).contains(entry->text)) return;
    order.push_front(entry);
    entry->place = order.begin();
    entry->kept = true;
    texts_of(entry->variant).emplace(entry->text, entry);
    count(entry->bytes);
    for (auto oldest = order.end(); oldest != order.begin() && is_full();) {
      --oldest;
      if ((*oldest)->on_loan) continue;
      CachedStatement* const victim = *oldest;
      ++oldest;
      drop(victim);
      delete victim;
    }
  }
  void drop(CachedStatement* entry) {
    texts_of(entry->variant).erase(entry->text);
    order.erase(entry->place);
    count(0 - entry->bytes);
    entry->kept = false;
  }
  void count(std::size_t more) {  // modulo 2^64
    bytes += more;
    if (memory) memory->bytes.fetch_add(more, std::memory_order_relaxed);
  }
  bool is_full() const {
    if (order.size() > count_max || bytes > bytes_max) return true;
    return memory && memory->bytes.load(std::memory_order_relaxed) > memory->bytes_max &&
           (order.size() > StatementMemory::kShareCount || bytes > StatementMemory::kShareBytes);
  }
  void clear() {
    while (!order.empty()) {
      CachedStatement* const entry = order.front();
      drop(entry);
      if (!entry->on_loan) delete entry;  // else its Statement deletes it when it is given back
    }
  }

  const std::size_t count_max, bytes_max;
  const std::shared_ptr<StatementMemory> memory;
  std::list<CachedStatement*> order;
  std::array<std::unordered_map<std::string_view, CachedStatement*>, RQ_COMPILE_VARIANTS> by_text;
  std::size_t bytes = 0;
};

// ---- statement

Statement::Statement(Statement&& other) noexcept { *this = std::move(other); }

Statement& Statement::operator=(Statement&& other) noexcept {
  if (this == &other) return *this;
  give_back();
  connection_ = std::exchange(other.connection_, nullptr);
  entry_ = std::exchange(other.entry_, nullptr);
  handle_ = std::exchange(other.handle_, nullptr);
  tail_ = std::exchange(other.tail_, {});
  plain_ = other.plain_;
  keeps_integers_ = other.keeps_integers_;
  return *this;
}

Statement::~Statement() { give_back(); }

void Statement::give_back() noexcept {
  if (entry_ == nullptr) return;
  sqlite3_reset(handle_);
  if (keeps_integers_)
    rq_clear_bindings_but_integers(handle_);
  else
    sqlite3_clear_bindings(handle_);
  entry_->on_loan = false;
  if (!entry_->kept) delete entry_;
  entry_ = nullptr;
  handle_ = nullptr;
}

bool Statement::read_only() const { return handle_ == nullptr || sqlite3_stmt_readonly(handle_) != 0; }
bool Statement::explain() const { return handle_ != nullptr && sqlite3_stmt_isexplain(handle_) != 0; }
std::uint32_t Statement::marks() const { return entry_ == nullptr ? 0 : entry_->marks; }
std::shared_ptr<ColumnPlan>& Statement::plan() { return entry_->plan; }

std::string_view Statement::text(int column) const {
  const auto* begin = reinterpret_cast<const char*>(sqlite3_column_text(handle_, column));
  if (begin == nullptr) return {};
  return {begin, static_cast<std::size_t>(sqlite3_column_bytes(handle_, column))};
}

int Statement::step_with_additions() {
  return entry_->step ? entry_->step() : connection_->additions_->function_sql().step(handle_);
}

// ---- connection

Errc errc_of(int code) {
  switch (code & 0xff) {
    case SQLITE_FULL:
      return Errc::NoSpace;
    case SQLITE_IOERR:
      return code == SQLITE_IOERR_NOMEM ? Errc::Internal : Errc::Io;
    case SQLITE_CANTOPEN:
      return Errc::Io;
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
      return Errc::Corrupt;
    case SQLITE_NOMEM:
      return Errc::Internal;
    case SQLITE_INTERRUPT:
      return Errc::Canceled;
    default:
      return Errc::Sql;
  }
}

Error Connection::error(int code) const {
  if ((code & 0xff) == SQLITE_NOMEM || code == SQLITE_IOERR_NOMEM) {
    if (std::string refusal = HeapMeter::refusal(); !refusal.empty()) return {errc_of(code), std::move(refusal)};
  }
  const char* text = sqlite3_errmsg(db_);
  return {errc_of(code), text == nullptr ? sqlite3_errstr(code) : text};
}

Connection::Connection(const OpenOptions& options)
    : clock_(options.clock), cache_(std::make_unique<Cache>(options)), additions_(std::make_unique<Additions>(*this)) {}

Connection::~Connection() {
  if (armed_here == this) armed_here = nullptr;
  cache_.reset();
  sqlite3_close_v2(db_);
}

Result<std::unique_ptr<Connection>> Connection::open(Purpose purpose, const OpenOptions& options) {
  const DiskWaits waits(DiskWaits::Are::Allowed);  // a reader would go on without an extension that failed to load
  std::unique_ptr<Connection> connection(new Connection(options));
  const bool only_reads = purpose == Purpose::Reader || purpose == Purpose::Image;
  const int flags = (only_reads ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE) |
                    (purpose == Purpose::Scratch ? SQLITE_OPEN_MEMORY : 0) | SQLITE_OPEN_NOMUTEX |
                    SQLITE_OPEN_EXRESCODE;
  const int code = sqlite3_open_v2(options.path.c_str(), &connection->db_, flags,
                                   options.vfs.empty() ? nullptr : options.vfs.c_str());
  if (code != SQLITE_OK) {
    const char* why = connection->db_ != nullptr ? sqlite3_errmsg(connection->db_) : sqlite3_errstr(code);
    return fail(errc_of(code) == Errc::Sql ? Errc::Io : errc_of(code), "open " + options.path + ": " + why);
  }
  RQ_CHECK(connection->configure(purpose, options));
  return connection;
}

Result<> Connection::configure(Purpose purpose, const OpenOptions& options) {
  sqlite3_db_config(db_, SQLITE_DBCONFIG_LOOKASIDE, nullptr, options.lookaside_slot_bytes, options.lookaside_slots);
  sqlite3_limit(db_, SQLITE_LIMIT_LENGTH, kLengthMax);
  // A write must not be refused where an earlier version accepted it: the executor decides by the apply rules.
  if (purpose == Purpose::Writer) rq_limit_compile_memory(db_, RQ_COMPILE_UNLIMITED);
  sqlite3_busy_timeout(db_, options.busy_timeout_ms);
  sqlite3_db_config(db_, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0, nullptr);
  sqlite3_db_config(db_, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
  sqlite3_db_config(db_, SQLITE_DBCONFIG_ENABLE_FKEY, options.foreign_keys ? 1 : 0, nullptr);
  const std::string pragmas = "PRAGMA cache_size=-" + std::to_string(options.cache_kib) +
                              "; PRAGMA mmap_size=" + std::to_string(options.mmap_bytes);
  // They read the schema, which a reader does once its functions are there.
  if (purpose != Purpose::Reader) RQ_CHECK(run(pragmas.c_str()));
  if (purpose == Purpose::Writer || purpose == Purpose::Reader) {
    extensions_ = options.extensions ? options.extensions : own_extensions();
  } else {
    RQ_TRY(extensions_, find_extensions(0));
  }
  rq_own_functions(db_, nullptr);
  if (purpose == Purpose::Reader) {
    if (const Result<> loaded = additions_->load_extensions(*extensions_); !loaded) {
      static std::atomic<bool> told{false};
      if (!told.exchange(true)) log::warn("store", loaded.error().detail + " (on a read-only connection)");
    }
    additions_->offer(Additions::Offer::All);
    rq_hide_own_table(db_, 1);
    return run(pragmas.c_str());
  }
  if (extensions_->files.empty()) return {};
  RQ_CHECK(run("BEGIN"));
  const Result<> loaded = additions_->load_extensions(*extensions_);
  if (in_transaction()) RQ_CHECK(run("ROLLBACK"));
  return loaded;
}

Result<Statement> Connection::prepare(std::string_view sql, Reuse reuse) {
  Statement out;
  out.connection_ = this;
  // Behind the first statement of a dump are a million others: nothing here may look at them all, or copy them.
  if (sql.size() > kCachedTextMax)
    reuse = Reuse::Fresh;
  else
    sql = sql.substr(0, sql.find('\0'));
  const std::uint64_t variant = rq_compile_variant(db_);
  if (reuse == Reuse::Cached) {
    if (CachedStatement* cached = cache_->find(sql, variant)) {
      cached->on_loan = true;
      out.entry_ = cached;
      out.handle_ = cached->handle;
      out.tail_ = sql.substr(cached->tail_at);
      out.plain_ = (cached->marks & kMarkRunsSql) == 0;
      return out;
    }
  }
  Result<Statement> compiled = compile(sql, reuse);
  // The mark may come from SQL that a virtual table compiled when this connection first used it. It must not depend on
  // that history, because it decides whether the writer opens a savepoint.
  if (compiled && (compiled->marks() & kMarkRunsSql) != 0) compiled = compile(sql, reuse);
  if (!compiled && compiled.error().code != Errc::Sql) return compiled;
  auto replacement = additions_->replacement(sql, compiled.has_value());
  if (!replacement) {
    compiled = Statement();  // finalizing it would clear the error
    const Error& why = replacement.error();
    if (why.code == Errc::Sql) sqlite3_set_errmsg(db_, SQLITE_ERROR, why.detail.c_str());
    return fail(why);
  }
  if (*replacement) {  // not cached: it depends on the schema
    RQ_TRY(out, compile((*replacement)->sql, Reuse::Fresh));
    out.tail_ = sql.substr((*replacement)->replaced_bytes);
    out.entry_->step = std::move((*replacement)->step);
    out.plain_ = out.plain_ && !out.entry_->step;
    return out;
  }
  if (compiled && !compiled->empty() && reuse == Reuse::Cached) {
    CachedStatement* const entry = compiled->entry_;
    entry->text = sql;
    entry->variant = variant;
    const int program_bytes = sqlite3_stmt_status(entry->handle, SQLITE_STMTSTATUS_MEMUSED, 0);
    entry->bytes = sql.size() + static_cast<std::size_t>(program_bytes);
    cache_->keep(entry);
  }
  return compiled;
}

Result<Statement> Connection::compile(std::string_view sql, Reuse reuse) {
  Statement out;
  out.connection_ = this;
  marks_ = 0;
  refusal_.clear();
  stand_in_.clear();
  sqlite3_stmt* handle = nullptr;
  const char* tail = nullptr;
  if (sql.size() > static_cast<std::size_t>(kLengthMax)) return fail(Errc::Sql, "statement too long");
  const bool terminated = sql.empty() || sql.data()[sql.size()] == '\0';  // else SQLite copies it to make it so
  compiling_ = true;
  const int code = sqlite3_prepare_v3(
      db_, sql.empty() ? "" : sql.data(), terminated ? -1 : static_cast<int>(sql.size()),
      RQ_PREPARE_WHOLE | (reuse == Reuse::Cached ? SQLITE_PREPARE_PERSISTENT : 0), &handle, &tail);
  compiling_ = false;
  if (code != SQLITE_OK) {
    Error why = error(code);
    if ((code & 0xff) == SQLITE_AUTH && !refusal_.empty()) why.detail = refusal_;
    return fail(std::move(why));
  }
  const std::size_t tail_at = sql.empty() || tail == nullptr || *tail == '\0'
                                  ? sql.size()
                                  : std::min(static_cast<std::size_t>(tail - sql.data()), sql.size());
  out.tail_ = sql.substr(tail_at);
  if (handle == nullptr) return out;  // nothing but white space and comments
  if (!stand_in_.empty() && sqlite3_stmt_isexplain(handle) == 0) {
    sqlite3_finalize(std::exchange(handle, nullptr));
    const std::string text = std::exchange(stand_in_, {});
    if (const int rc = sqlite3_prepare_v3(db_, text.c_str(), -1, 0, &handle, nullptr); rc != SQLITE_OK)
      return fail(error(rc));
  }
  auto* entry = new CachedStatement;
  entry->handle = handle;
  entry->tail_at = tail_at;
  entry->marks = marks_;
  entry->on_loan = true;
  out.entry_ = entry;
  out.handle_ = handle;
  out.plain_ = (marks_ & kMarkRunsSql) == 0;
  return out;
}

Result<> Connection::run(const char* sql) {
  const int code = sqlite3_exec(db_, sql, nullptr, nullptr, nullptr);
  if (code != SQLITE_OK) return fail(error(code));
  return {};
}

Result<std::int64_t> Connection::number(const char* sql) {
  RQ_TRY(Statement statement, prepare(sql, Reuse::Fresh));
  const int code = statement.step();
  if (code == SQLITE_ROW) return sqlite3_column_int64(statement.handle(), 0);
  if (code == SQLITE_DONE) return fail(Errc::NotFound, "no row");
  return fail(error(code));
}

void Connection::clear_cache() { cache_->clear(); }

void Connection::set_authorizer(Authorizer* authorizer) {
  clear_cache();
  authorizer_ = authorizer;
  sqlite3_set_authorizer(db_, authorizer == nullptr ? nullptr : &Connection::on_authorize, this);
}

void Connection::set_observer(Authorizer* observer) {
  observer_ = observer;
  if (authorizer_ == nullptr)
    sqlite3_set_authorizer(db_, observer == nullptr ? nullptr : &Connection::on_authorize, this);
}

int Connection::on_authorize(void* self, int action, const char* first, const char* second, const char* schema,
                             const char* trigger) {
  auto& connection = *static_cast<Connection*>(self);
  if (action == SQLITE_FUNCTION && connection.additions_->may_run_sql(second)) connection.mark(kMarkRunsSql);
  if (connection.observer_ != nullptr && connection.compiling_)
    (void)connection.observer_->authorize(connection, action, first, second, schema, trigger);
  if (connection.authorizer_ == nullptr) return SQLITE_OK;
  FunctionSql& inner = connection.additions_->function_sql();
  if (!inner.stepping()) return connection.authorizer_->authorize(connection, action, first, second, schema, trigger);
  if (action == SQLITE_TRANSACTION || action == SQLITE_SAVEPOINT) return inner.authorize_control(first);
  connection.refusal_.clear();
  const int verdict = connection.authorizer_->authorize(connection, action, first, second, schema, trigger);
  if (verdict == SQLITE_DENY) inner.denied(action, first, connection.refusal_);
  return verdict;
}

void Connection::arm(const Budget& budget) {
  budget_ = budget;
  stop_ = Stop::None;
  steps_ = 0;
  armed_ = true;
  armed_here = this;
  sqlite3_progress_handler(db_, kBudgetGrain, &Connection::on_progress, this);
}

void Connection::disarm() {
  if (!std::exchange(armed_, false)) return;
  if (armed_here == this) armed_here = nullptr;
  sqlite3_progress_handler(db_, 0, nullptr, nullptr);
}

Stop Connection::stopped() const {
  return stop_ == Stop::None && rq_short_compile_exceeded() != 0 ? Stop::Steps : stop_;
}

std::string_view Connection::running_text() {
  if (armed_here == nullptr) return {};
  for (sqlite3_stmt* one = sqlite3_next_stmt(armed_here->db_, nullptr); one != nullptr;
       one = sqlite3_next_stmt(armed_here->db_, one))
    if (sqlite3_stmt_busy(one) != 0 && sqlite3_sql(one) != nullptr) return sqlite3_sql(one);
  return {};
}

int Connection::on_progress(void* self) {
  auto& connection = *static_cast<Connection*>(self);
  const Budget& budget = connection.budget_;
  connection.steps_ += kBudgetGrain;
  if (connection.steps_ > budget.max_steps)
    connection.stop_ = Stop::Steps;
  else if (budget.cancellation != nullptr && budget.cancellation->canceled())
    connection.stop_ = Stop::Canceled;
  else if (budget.deadline != SteadyTime::max() && connection.clock_ != nullptr &&
           connection.clock_->now() >= budget.deadline)
    connection.stop_ = Stop::Deadline;
  return connection.stop_ == Stop::None ? 0 : 1;
}

}  // namespace rq::sql
