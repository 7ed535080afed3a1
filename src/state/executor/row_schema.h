// RowSchema: the tables, unique indexes and foreign keys of one version of a schema, as row locks need them
// (docs/design/0037-row-locks.md).
//
// Threads: any, because it never changes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/result.h"
#include "command/packed_parameters.h"
#include "ledger/ledger.h"
#include "sql/table_set.h"

namespace rq::executor {

class Writer;

// Whether it calls last_insert_rowid(), changes() or total_changes().
bool reads_counters(std::string_view text);

class RowSchema {
 public:
  using Positions = std::vector<std::size_t>;
  enum class Collation : std::uint8_t { Binary, NoCase, RTrim, Unknown };
  struct Column {
    enum class Kind : std::uint8_t { Plain, Generated, HiddenRowid };
    std::string name;  // quoted
    Kind kind = Kind::Plain;
    bool is_unique = false;  // it is part of a key that a foreign key could reference
  };
  struct Table;
  struct ForeignKey {
    const Table *child = nullptr, *parent = nullptr;
    Positions from, to;
    bool is_deferred = false;
    std::string parent_query;  // takes the child's key; returns the parent's, NULL for an orphan, or no row
    std::string child_query;   // takes the values of `to`; returns the key of one child

    [[nodiscard]] bool has_same_check(const ForeignKey& other) const {
      return to == other.to && is_deferred == other.is_deferred;
    }
  };
  struct Table {
    std::string name;  // quoted
    std::uint64_t id = 0;
    std::vector<Column> columns;
    Positions key;  // identifies a row: the rowid, or the primary key of a table without one
    bool has_rowid = true;
    bool is_shadow = false;  // of an FTS5 table
    Positions primary_key;   // as declared
    std::vector<const ForeignKey*> parents, children;
    std::vector<const ForeignKey*> referenced;  // one of each group of `children` with has_same_check()
    sql::TableSet child_tables;
  };
  struct Tree {  // of a table, or of a unique index
    const Table* table = nullptr;
    std::uint64_t id = 0;
    std::vector<Collation> collations;
    Positions row_key;  // where its entries have Table::key
  };

  static bool allows_triggers(const ledger::Registers& settings);  // and FTS5
  static Result<std::shared_ptr<const RowSchema>> read(Writer& writer);

  // What keeps this schema from using row locks, such as `trigger "audit"`. Empty: nothing.
  [[nodiscard]] const std::string& obstacle() const { return obstacle_; }
  [[nodiscard]] bool reads_counters() const { return reads_counters_; }      // in a view, a default or a check
  [[nodiscard]] const Tree* tree(unsigned root_page) const;                  // null: it is SQLite's own
  [[nodiscard]] const ForeignKey* same_as(const ForeignKey& earlier) const;  // of another version; null: none is

  static std::uint64_t id_of(std::string_view name);
  // Adds a value to the hash of a key. Values that are equal under the collation have the same result.
  static std::uint64_t hash(std::uint64_t so_far, const command::ParameterView& value,
                            Collation collation = Collation::Binary);

 private:
  class Reader;

  std::string obstacle_;
  bool reads_counters_ = false;
  std::map<std::string, Table> tables_;  // by the name in lower case
  std::deque<ForeignKey> foreign_keys_;
  std::unordered_map<unsigned, Tree> trees_;
};

}  // namespace rq::executor
