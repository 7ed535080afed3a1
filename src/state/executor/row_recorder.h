// RowRecorder: while it exists, it records which rows the statements of a private view change, and which locks they
// need (docs/design/0037-row-locks.md). It takes no lock itself.
//
// Threads: the view's. Crash behavior: it stores nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "executor/row_hooks.h"
#include "executor/row_lock.h"
#include "executor/row_schema.h"
#include "executor/rowid_counters.h"

namespace rq::executor {

// What a statement has chosen, and should choose again: a new rowid, or the RowLock::key of a row of SKIP LOCKED.
struct RowChoice {
  std::uint64_t table = 0;  // 0: not known
  std::int64_t value = 0;
};

// A change on one side of a foreign key. The row on the other side has to be locked when the key is checked.
struct KeyCheck {
  enum class Finds : std::uint8_t { Parent, Child };
  const RowSchema::ForeignKey* key = nullptr;  // null: a schema change has removed it
  Finds finds = Finds::Parent;
  pb::Statement values;  // only the parameters

  // Adds the lock of the parent, or of a child in each table with the same check. False: a child has no parent.
  Result<bool> lock_other_rows(Writer& writer, std::vector<RowLock>& locks) const;
};

struct Recording {
  // All but the first interrupt the statement. Unlockable: the rows of its locking clause are not known.
  enum class Status : std::uint8_t { Complete, TooLarge, Unlockable, Unsupported };
  Status status = Status::Complete;
  std::vector<pb::Statement> changes;  // each changes one row if it is as it was; also those that SQLite has undone
  std::vector<RowLock> locks;
  std::vector<KeyCheck> checks;
  std::vector<RowChoice> choices;
  std::set<const RowSchema::Table*> locked_parents;  // it locks an existing row of each against new children
  std::size_t bytes = 0;                             // about the memory of all that, with the granted locks
  bool has_searching_trigger = false;                // so it depends on rows that it does not lock
};

class RowRecorder {
 public:
  struct Options {
    const pb::Statement::Locking* locking = nullptr;  // null: the statements only write
    int claim = 0;  // SQLITE_UPDATE or SQLITE_DELETE, if that clause is in the subquery of one (RQ_ROWS_CLAIM)
    bool locks_subqueries = false;  // by Locking::clauses; otherwise only the outermost query, if it has only tables
    bool is_upsert = false;
    std::optional<std::span<const RowChoice>> earlier;  // the choices of an earlier run
    std::function<bool(const RowLock&)> is_available;   // for SKIP LOCKED
    std::size_t bytes_max = 0;
  };

  // All arguments must outlive it.
  RowRecorder(Writer& writer, const RowSchema& schema, RowidCounters& rowids, Options options, Recording& recording);

 private:
  using Row = std::vector<command::ParameterView>;
  template <auto Method, class... Arguments>
  static auto call(void* self, Arguments... arguments);

  // The hooks.
  void changing(sqlite3* db, int operation, const char* schema, const char* name, sqlite3_int64 old_rowid,
                sqlite3_int64 new_rowid);
  sqlite3_int64 rowid(unsigned root, sqlite3_int64 lowest, int was_taken);
  void found(unsigned root, sqlite3_value* entry, int count);
  void absent(unsigned root, sqlite3_value* key, int count);
  void wanted(const char* table, sqlite3_value* rowid);
  void searching();
  void text_changing(const rq_text_change* change);
  void text_changed(const rq_text_change* change, int has_succeeded, sqlite3_int64 new_rowid);
  void returned(sqlite3_value* keys, int count);
  int is_available(sqlite3_value* keys, int count);
  void unlockable();
  void unsupported();

  rq_row_hooks hooks();
  const RowSchema::Tree* tree_of(unsigned root);  // null: the recording has ended
  Row read_row(const RowSchema::Table& table, int (*read)(sqlite3*, int, sqlite3_value**), std::int64_t rowid);
  std::vector<RowLock> selected_rows(sqlite3_value* keys, int count);
  void add_checks(const RowSchema::Table& table, const Row& before, const Row& after);
  void add_change(pb::Statement change);
  void add_lock(RowLock lock);
  void note_parent(const RowSchema::Table& table, RowLock::Modes modes);
  void add_selected(RowLock lock);
  [[nodiscard]] bool skips_locked() const;
  [[nodiscard]] const pb::Statement::Locking& clause(int number) const;
  void charge(std::size_t bytes);
  void stop(Recording::Status why);

  Writer& writer_;
  const RowSchema& schema_;
  RowidCounters& rowids_;
  const Options options_;
  Recording& recording_;
  pb::Statement text_change_;  // between its two hooks
  std::vector<std::vector<const char*>> clause_tables_;
  std::vector<rq_locking_clause> clauses_;
  RowHooks hooks_;
};

}  // namespace rq::executor
