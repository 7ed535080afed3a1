// Connection: one SQLite connection with a cache of prepared statements, and Statement, a prepared statement on loan.
//
// Threads: one thread at a time uses a Connection and its Statements (SQLite is compiled with THREADSAFE=2); only
// interrupt() may be called from others, while the Connection lives. A Connection may be handed from thread to thread.
// Errors: Errc::Sql (the statement is wrong or failed), Canceled (stopped by budget or interrupt), Io, NoSpace,
// Corrupt, Internal (out of memory); `detail` is exactly SQLite's message, which clients see.
#pragma once

#include <sqlite3.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/result.h"
#include "sql/extensions.h"

namespace rq::sql {

class Additions;  // additions.h
class Connection;
struct ColumnPlan;       // result_writer.cc: what it remembers about a statement's columns
struct CachedStatement;  // connection.cc

// Told of everything a statement would do, while it is compiled (sqlite3_set_authorizer).
class Authorizer {
 public:
  virtual ~Authorizer() = default;
  // SQLITE_OK, SQLITE_DENY ("not authorized", or what connection.refuse() was told), SQLITE_IGNORE. May call
  // connection.mark() and connection.refuse(), nothing else of the connection. Arguments as in sqlite3.h, may be null.
  virtual int authorize(Connection& connection, int action, const char* first, const char* second, const char* schema,
                        const char* trigger) = 0;
};

class Cancellation {
 public:
  virtual ~Cancellation() = default;
  virtual bool canceled() const = 0;  // polled from the thread that runs the statement; cheap
};

// What may stop running statements. Looked at every kBudgetGrain steps of the virtual machine.
struct Budget {
  SteadyTime deadline = SteadyTime::max();
  std::uint64_t max_steps = UINT64_MAX;
  const Cancellation* cancellation = nullptr;  // must outlive the time the budget is armed
};
inline constexpr int kBudgetGrain = 512;

enum class Stop : std::uint8_t { None, Deadline, Steps, Canceled };

// The mark of a statement that calls a function which may run SQL (function_sql.h). Authorizers use the other bits.
inline constexpr std::uint32_t kMarkRunsSql = 1u << 31;

// A statement on loan from the cache: its destructor resets it, clears its bindings and gives it back. The Connection
// must outlive it.
class Statement {
 public:
  Statement() = default;
  Statement(Statement&& other) noexcept;
  Statement& operator=(Statement&& other) noexcept;
  ~Statement();

  bool empty() const { return handle_ == nullptr; }  // the text held only white space, comments or `;`
  sqlite3_stmt* handle() const { return handle_; }
  std::string_view tail() const { return tail_; }  // text behind this statement, may hold more statements
  bool read_only() const;                          // sqlite3_stmt_readonly (a PRAGMA may still change settings)
  bool explain() const;                            // EXPLAIN or EXPLAIN QUERY PLAN
  std::uint32_t marks() const;                     // what the authorizer marked when it was compiled

  // SQLITE_ROW, SQLITE_DONE or an extended error code.
  int step() { return plain_ ? sqlite3_step(handle_) : step_with_additions(); }
  std::string_view text(int column) const;  // of the current row, until the next step; empty for NULL
  void reset() { sqlite3_reset(handle_); }  // error codes of the last step are repeated by SQLite: ignored
  // Its integers stay bound in the cache, which saves recompiling. Every user of this SQL must bind all variables.
  void keep_integers() { keeps_integers_ = true; }

  std::shared_ptr<ColumnPlan>& plan();  // for the result writer

 private:
  friend class Connection;
  void give_back() noexcept;
  int step_with_additions();

  Connection* connection_ = nullptr;
  CachedStatement* entry_ = nullptr;
  sqlite3_stmt* handle_ = nullptr;
  std::string_view tail_;
  bool plain_ = true;  // SQLite runs it without our help
  bool keeps_integers_ = false;
};

// What the statement caches of several connections may take together. Below the share each keeps its own, whatever the
// others have.
struct StatementMemory {
  static constexpr std::size_t kShareCount = 128, kShareBytes = 1u << 20;
  explicit StatementMemory(std::size_t max) : bytes_max(max) {}
  const std::size_t bytes_max;
  std::atomic<std::size_t> bytes = 0;
};

// What a connection is for. Whoever adds functions, collations or modules to SQLite does it in Connection::configure(),
// for all connections of a purpose.
enum class Purpose : std::uint8_t {
  Writer,   // changes a database of ours; the file is made when it isn't there
  Reader,   // reads a database of ours: no write to the file whatever is asked; the file must exist
  Image,    // the same for a file that came in or may be damaged: no code of ours is called by what its schema says
  Scratch,  // an empty database in memory, without path: to ask SQLite's parser
};

struct OpenOptions {
  std::string path;
  std::string vfs;                // empty: SQLite's default
  const Clock* clock = nullptr;   // for deadlines; must outlive the connection
  std::int64_t cache_kib = 2048;  // page cache
  std::int64_t mmap_bytes = 0;
  int busy_timeout_ms = 5000;
  int lookaside_slots = 100, lookaside_slot_bytes = 1200;
  std::size_t statements_cached = 256;
  std::size_t statement_bytes_cached = 4u << 20;  // as SQLite counts the memory of statements, plus their texts
  std::shared_ptr<StatementMemory> statement_memory = {};  // none: the two limits above alone
  bool foreign_keys = false;
  // Of a Writer or Reader; the others load none. Null: own_extensions().
  std::shared_ptr<const ExtensionSet> extensions = {};
};

// Longest string, BLOB or row; the same on all nodes.
inline constexpr int kLengthMax = 256 << 20;

class Connection {
 public:
  // The one place that opens SQLite databases (tools/tidy.py sees to it). Extended result codes on, limits set,
  // triggers and views on, load_extension() and double writes of settings off, no checkpoint on close; extensions are
  // loaded. Journal mode and checkpoints are the caller's.
  static Result<std::unique_ptr<Connection>> open(Purpose purpose, const OpenOptions& options);
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  sqlite3* handle() const { return db_; }
  const ExtensionSet& extensions() const { return *extensions_; }
  Additions& additions() { return *additions_; }

  // Compiles the first statement of `sql` (which must outlive Statement::tail()'s use; a NUL byte ends it), or takes it
  // from the cache. Fresh: compiled now and not kept. `sql` is the end of a NUL-terminated text, or a part of one.
  enum class Reuse : std::uint8_t { Cached, Fresh };
  Result<Statement> prepare(std::string_view sql, Reuse reuse = Reuse::Cached);

  // Runs all statements of a text of our own, rows are dropped. Not cached.
  Result<> run(const char* sql);
  // The first column of the first row of a text of our own.
  Result<std::int64_t> number(const char* sql);

  // Null: none. Applies to statements compiled from now on; empties the cache.
  void set_authorizer(Authorizer* authorizer);
  // Hears the same while prepare() compiles, before the authorizer, whatever that says; its answer doesn't count. Null:
  // nobody. The cache stays.
  void set_observer(Authorizer* observer);
  void mark(std::uint32_t bits) { marks_ |= bits; }        // see Authorizer
  void refuse(std::string_view text) { refusal_ = text; }  // text of the error if the authorizer denies
  // A PRAGMA that the authorizer ignores: this text of our own is compiled in its place. Not where it is explained.
  // False: SQLite compiles the PRAGMA for itself, within a statement.
  bool answer_with(std::string text) {
    if (compiling_) stand_in_ = std::move(text);
    return compiling_;
  }

  // Until disarm() statements are stopped when the budget is used up: they fail with SQLITE_INTERRUPT. Steps are
  // counted over all statements since arm().
  void arm(const Budget& budget);
  void disarm();
  // What this thread is running, on a connection that is armed: for messages from within SQLite. Empty: nothing.
  static std::string_view running_text();
  Stop stopped() const;  // why, since the last arm(). Steps also if this thread's ShortCompiles was exceeded
  std::uint64_t steps() const { return steps_; }  // in units of kBudgetGrain, since the last arm()

  void interrupt() { sqlite3_interrupt(db_); }  // any thread

  bool in_transaction() const { return sqlite3_get_autocommit(db_) == 0; }
  int last_code() const { return sqlite3_extended_errcode(db_); }
  // The Error of a result code that a call on this connection has just returned.
  Error error(int code) const;
  void clear_cache();

 private:
  friend class Statement;
  struct Cache;
  explicit Connection(const OpenOptions& options);
  static int on_authorize(void* self, int action, const char* first, const char* second, const char* schema,
                          const char* trigger);
  static int on_progress(void* self);
  Result<> configure(Purpose purpose, const OpenOptions& options);
  Result<Statement> compile(std::string_view sql, Reuse reuse);

  sqlite3* db_ = nullptr;
  const Clock* clock_;
  Extensions extensions_;
  Authorizer* authorizer_ = nullptr;
  Authorizer* observer_ = nullptr;
  std::uint32_t marks_ = 0;
  std::string refusal_, stand_in_;
  bool compiling_ = false;
  bool armed_ = false;
  Stop stop_ = Stop::None;
  std::uint64_t steps_ = 0;
  Budget budget_;
  std::unique_ptr<Cache> cache_;
  std::unique_ptr<Additions> additions_;
};

// The kind of failure that an SQLite result code (extended or not) stands for.
Errc errc_of(int code);

}  // namespace rq::sql
