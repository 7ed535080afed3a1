// Writer: the one connection that changes the database, under the deterministic context.
//
// It stands on the database (ledger/shim_vfs.h), or on a private view of it (private_view.h). It owns the connection,
// the guard, the random stream and what SQLite would lose: registers. It knows transactions and savepoints (names with
// a reserved prefix; users' ones are never executed), and nothing of requests. Thread: apply; that of a private view:
// whoever uses it.
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "executor/capture.h"
#include "executor/guard.h"
#include "executor/random.h"
#include "executor/settings.h"
#include "ledger/ledger.h"
#include "ledger/shim_vfs.h"
#include "sql/connection.h"

namespace rq::executor {

struct WriterOptions {
  std::string path;
  const Clock* clock = nullptr;
  std::size_t statements_cached = 512;
  std::int64_t cache_kib = 64 * 1024;
  std::uint32_t spill_pages = 8192;
  journal::Files* journal = nullptr;  // null: a private view, whose changed rows go nowhere
  sql::RowObserver* row_observer = nullptr;
};

class Writer {
 public:
  // Attaches SQLite; takes the WAL's locks; registers as given. Errc::Io, Corrupt, Busy (see WriterVfs::hold_locks).
  static Result<std::unique_ptr<Writer>> open(const WriterOptions& options, ledger::WriterVfs& vfs,
                                              const ledger::Registers& registers);
  ~Writer();
  Writer(const Writer&) = delete;

  sql::Connection& connection() { return *connection_; }
  Guard& guard() { return guard_; }
  RandomStream& random() { return random_; }
  Capture& capture() { return capture_; }
  void set_time(std::int64_t unix_ms) { vfs_.set_time(unix_ms); }

  bool in_transaction() const { return connection_->in_transaction(); }
  // While it lives, rowids that SQLite draws on this thread come from random().
  class Draws {
   public:
    explicit Draws(Writer& writer);
    ~Draws();
    Draws(const Draws&) = delete;
  };

  // Errors of these are the device's or our bugs, except commit(): see Errc::Sql there.
  Result<> begin();
  Result<> limit_size();  // by the quota and max_page_count; begin() does it, and VACUUM needs it
  Result<> lift_quota();  // until the next limit_size()
  void extend_quota(std::uint64_t bytes) { beyond_quota_ = bytes; }  // from the next limit_size() on
  // Errc::Sql: something that SQLite does at commit failed by the statements' own fault; still in the transaction.
  Result<> commit() { return control(commit_.get()); }
  void rollback();  // never fails to leave the transaction
  void discard_temporary();  // all that temporary objects have left (temporary.h); between statements
  Result<> savepoint(std::size_t depth);
  Result<> release(std::size_t depth);      // and those above it
  Result<> rollback_to(std::size_t depth);  // keeps it
  bool deferred_violation() const;          // of foreign keys: a RELEASE would accept it, a COMMIT would not
  void defer_foreign_keys();                // until end_deferral()
  void end_deferral();                      // forgets violations, too: for the end of each unit

  // Settings as kept here, counters as SQLite has them now.
  ledger::Registers registers() const;
  void restore(const ledger::Registers& registers);
  void set_counters(std::int64_t last_insert_rowid, std::int64_t changes, std::int64_t total_changes);
  std::int64_t last_insert_rowid() const { return sqlite3_last_insert_rowid(connection_->handle()); }
  std::int64_t changes() const { return sqlite3_changes64(connection_->handle()); }
  std::int64_t total_changes() const { return sqlite3_total_changes64(connection_->handle()); }
  bool foreign_keys() const { return foreign_keys_; }
  const ledger::Registers& settings() const { return settings_; }  // its counters mean nothing
  void restore_settings(const ledger::Registers& to) {
    if (!same_settings(settings_, to)) apply_settings(to);
  }
  Result<> check_setting(std::string_view name, std::string_view value);  // Errc::Sql: it would damage data
  void take_setting(std::string_view name, std::string_view value);
  // A statement has made this table, and filled it if it was CREATE TABLE ... AS.
  Result<> table_created(const std::string& name);
  // SQL of our own within the transaction.
  Result<> run_trusted(const char* sql);
  // All values of a query, row by row. `name` is bound to ?1, if it has that. Errors: those of classify().
  Result<std::vector<std::string>> query(const std::string& text, std::string_view name = {});
  // The connection's prepare(), but never a statement that SQLite would find stale when it runs: it would begin the
  // statement, and so make virtual tables flush, before it finds out; a node with a cold cache wouldn't.
  Result<sql::Statement> prepare(std::string_view sql, sql::Connection::Reuse reuse = sql::Connection::Reuse::Cached);
  // Forgets schema and statistics in memory: they are read anew, as after a restart. SQLite walks tables in the order
  // of a hash table that depends on what was created and dropped before; ANALYZE writes its rows so, and
  // pragma_table_list shows it.
  void reload_schema();
  bool schema_changed() const;  // by the transaction under way
  std::uint64_t database_bytes() const;  // pages times page size, as of the last access
  std::uint64_t bytes_beyond_file() const;  // what a checkpoint will add to the database file
  std::uint64_t wal_file_bytes() const;     // with the space that earlier frames have left; 0 after an error
  bool file_is_oversized() const;  // a commit that is still in the WAL has made the database smaller than its file

  // An error that isn't the statements' own but the device's or the process's: the entry must be given up.
  static bool of_device(const Error& error) {
    return error.code == Errc::Io || error.code == Errc::NoSpace || error.code == Errc::Corrupt ||
           error.code == Errc::Internal;
  }
  // What a result code means: FULL and CORRUPT are the statement's own unless the device (or a broken page) says so.
  Error classify(int code, Error error);
  // After a statement whose functions may have run SQL and ignored its errors: one that was this node's alone.
  Result<> swallowed_fault();

 private:
  struct Finalizer {
    void operator()(sqlite3_stmt* statement) const { sqlite3_finalize(statement); }
  };
  using Control = std::unique_ptr<sqlite3_stmt, Finalizer>;
  struct Savepoint {
    Control open, release, rollback_to;
  };

  Writer(ledger::WriterVfs& vfs, int compile_limit) : vfs_(vfs), compile_limit_(compile_limit) {}
  Result<> configure(const WriterOptions& options);
  Result<Control> prepare_control(const std::string& sql);
  Result<> prepare_savepoint();
  Result<> note_schema_version();
  Result<> control(sqlite3_stmt* statement);
  void apply_settings(const ledger::Registers& to);
  std::int64_t pages_max(std::uint64_t quota) const;
  std::optional<std::uint64_t> bytes_of(int file_control) const;  // none: the file is closed, or an error
  std::uint64_t file_bytes() const;
  static void sql_random(sqlite3_context* context, int count, sqlite3_value** values);
  static void sql_randomblob(sqlite3_context* context, int count, sqlite3_value** values);
  static void draw_rowid(void* self, int bytes, void* out);

  ledger::WriterVfs& vfs_;
  const int compile_limit_;  // for rq_limit_compile_memory(), once the apply rules have one
  Guard guard_;
  RandomStream random_;
  Capture capture_;
  std::unique_ptr<sql::Connection> connection_;
  Control begin_, commit_, rollback_;
  std::vector<Savepoint> savepoints_;
  ledger::Registers settings_;  // its counters are unused
  bool foreign_keys_ = false;
  bool had_quota_ = false;           // at the last limit_size()
  std::uint64_t beyond_quota_ = 0;
  std::uint64_t schema_stamp_ = 0;   // of the statements in the cache
  std::int64_t schema_version_ = 0;  // of the newest commit
};

}  // namespace rq::executor
