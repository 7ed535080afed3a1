// Sets of tables, by name: what a statement reads and what it changes.
#pragma once

#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace rq::sql {

// Some tables, or all.
class TableSet {
 public:
  TableSet() = default;
  TableSet(std::initializer_list<std::string_view> names) {
    for (const std::string_view name : names) add(name);
  }
  static TableSet all() {
    TableSet set;
    set.add_all();
    return set;
  }

  void add(std::string_view name);  // in any case
  void add(const TableSet& other);
  void add_all() { all_ = true, names_.clear(); }

  bool is_all() const { return all_; }
  bool empty() const { return !all_ && names_.empty(); }
  const std::vector<std::string>& names() const { return names_; }  // sorted; none when it is all
  bool meets(const TableSet& other) const;                          // they have a table in common
  bool contains(const TableSet& other) const;
  bool operator==(const TableSet&) const = default;

 private:
  bool all_ = false;
  std::vector<std::string> names_;
};

struct TableLocks {
  TableSet used = {}, written = {};

  static TableLocks everything() { return {TableSet::all(), TableSet::all()}; }
  void add(const TableLocks& other) { used.add(other.used), written.add(other.written); }
  bool covers(const TableLocks& other) const { return used.contains(other.used) && written.contains(other.written); }
  bool conflicts_with(const TableLocks& other) const { return written.meets(other.used) || other.written.meets(used); }
  bool operator==(const TableLocks&) const = default;
};

struct TableUse {
  TableSet used;     // read or changed
  TableSet written;  // of these: may be changed
  // An INSERT has RETURNING, and its table has an INTEGER PRIMARY KEY.
  bool returns_new_key = false;
  bool generates_rowid = false;  // an INSERT that leaves the rowid to SQLite
  // Only if it uses all tables, as a schema change does. If nothing commits meanwhile, other tables than these may have
  // uncommitted changes (docs/design/0040-table-locks.md#schema-changes).
  std::optional<TableLocks> scope = std::nullopt;

  static TableUse everything() { return {TableSet::all(), TableSet::all()}; }
  TableLocks locks() const { return scope ? *scope : TableLocks{used, written}; }
  bool locks_all_tables() const { return (scope ? scope->used : used).is_all(); }
  void lock_everything() { used.add_all(), scope = TableLocks::everything(); }
  void add(const TableUse& other) {
    if (scope || other.scope) {
      scope = locks();
      scope->add(other.locks());
    }
    used.add(other.used);
    written.add(other.written);
    returns_new_key = returns_new_key || other.returns_new_key;
    generates_rowid = generates_rowid || other.generates_rowid;
  }
  bool covers(const TableUse& other) const {
    return used.contains(other.used) && written.contains(other.written) && (!scope || scope->covers(other.locks()));
  }
  bool operator==(const TableUse&) const = default;
};

}  // namespace rq::sql
