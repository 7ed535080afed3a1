// Capture: the rows that the writer's statements change, on their way into the journal (journal/files.h).
//
// SQLite tells of each row before it changes it, and never that it undid a change. So the place in the record is noted
// where a savepoint or a statement begins, and gone back to when it is rolled back.
// It does not report the rows that DDL removes or changes, nor the value that an incremental BLOB write leaves. Under
// apply rules 5 such a table is invalidated in the record instead, and shadow tables are not captured.
// While capture is on, SQLite deletes all rows of a table one by one: it is on for all members or for none.
// Thread: apply. Errors are the journal's, told by its write().
#pragma once

#include <engine.h>

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "journal/files.h"
#include "sql/connection.h"
#include "sql/row_observer.h"

namespace rq::executor {

class Capture {
 public:
  // While one lives, what is written belongs to an entry. (A dry run is none.)
  class Entry {
   public:
    explicit Entry(Capture& capture) : capture_(capture) { capture_.begin_entry(); }
    ~Entry() { capture_.listening_ = false; }
    Entry(const Entry&) = delete;

   private:
    Capture& capture_;
  };

  // While one lives, rows are not recorded: for DDL that rewrites them, and then invalidates the table if it must.
  class Paused {
   public:
    explicit Paused(Capture& capture) : capture_(capture), before_(std::exchange(capture.editing_, true)) {}
    ~Paused() { capture_.editing_ = before_; }
    Paused(const Paused&) = delete;

   private:
    Capture& capture_;
    const bool before_;
  };

  // All outlive it. The observer, which may be null, shares the hook, and is called even while capture is off.
  void attach(sqlite3* db, journal::Files* journal, sql::RowObserver* observer);
  // True: statements compiled before are not to be run any more.
  bool switch_to(bool on);
  bool on() const { return on_; }
  sql::RowObserver* observer() const { return observer_; }
  void set_rules(std::uint32_t rules);  // settings.h
  // Whether the entry in progress is recorded under apply rules 5 or later.
  bool exact() const { return listening_ && exact_; }

  void savepoint(std::size_t depth);     // was opened
  void rolled_back_to(std::size_t depth);
  void begin_statement() { noted_ = false; }
  void statement_failed(sqlite3_stmt* statement);  // right behind its last step
  // CREATE TABLE ... AS tells of no row.
  Result<> table_created(sql::Connection& connection, const std::string& name);

  // A table before a statement with Guard::kAlters runs. What could not be determined is assumed to change.
  struct Before {
    std::string name;
    std::optional<std::int64_t> schema_row;  // in sqlite_schema; a rename keeps it. None: there is no such table yet
    bool captured = false;
    bool has_rows = true;
    std::vector<std::string> columns;
    // Of a virtual table: all tables that are not captured. While it is renamed, its shadow tables look like ordinary
    // ones.
    std::vector<std::string> uncaptured;
  };
  // Only while exact(). Errors are those of the device.
  Result<Before> before_ddl(sql::Connection& connection, const std::string& name);
  Result<> after_ddl(sql::Connection& connection, const Before& before);  // the statement succeeded
  void table_altered(const std::string& name);                            // does nothing unless exact()
  // Around a dump that uses PRAGMA writable_schema. It can change any table, and its shadow tables cannot be told from
  // ordinary ones until it ends, so under exact() it is recorded like a loaded file: as a reset, without rows.
  void begin_schema_edit();
  void end_schema_edit() { editing_ = false; }

 private:
  struct Known {  // a table of the present schema
    const journal::TableShape* shape = nullptr;  // null: not captured
    std::vector<int> columns;                    // those that have values
    bool row_ids = true;
  };

  static void changing(void* self, sqlite3* db, int op, const char* schema, const char* table, sqlite3_int64 old_id,
                       sqlite3_int64 new_id);
  void row(int op, const char* table, std::int64_t old_id, std::int64_t new_id);
  void set_hook();
  void begin_entry();
  const Known& known(const char* table);
  void forget_tables();

  sqlite3* db_ = nullptr;
  journal::Files* journal_ = nullptr;
  sql::RowObserver* observer_ = nullptr;
  bool on_ = false, listening_ = false, exact_ = false, editing_ = false;
  std::vector<journal::Files::Mark> savepoints_;
  bool noted_ = false;  // SQLite can undo what the statement under way does from here on
  journal::Files::Mark statement_;
  std::uint64_t schema_stamp_ = 0;
  std::unordered_map<const void*, Known> tables_;  // by SQLite's own object
  const void* last_id_ = nullptr;
  const Known* last_ = nullptr;
  std::deque<journal::TableShape> shapes_;  // those still in use, and others of the entry under way
  bool outdated_ = false;                   // there are others
};

}  // namespace rq::executor
