// The rows of a piece as bytes (docs/formats/journal.md): written row by row while an entry runs, read as a whole.
//
// Thread: none of its own. What is read may be damaged in any way: Errc::Corrupt, never more than that.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "journal/journal.h"

namespace rq::journal {

// How a table is called, and its columns, as one row or many of them were changed. Equal ones may be different objects.
class TableShape {
 public:
  TableShape(std::string_view name, const std::vector<std::string_view>& columns);
  const std::string& bytes() const { return bytes_; }
  std::uint64_t weight() const { return weight_; }
  std::size_t columns() const { return columns_; }

 private:
  std::string bytes_;
  std::uint64_t weight_ = 0;
  std::size_t columns_ = 0;
};

// Rows one behind the other, of one piece. What is written last can be cut off again.
class RowWriter {
 public:
  struct Mark {
    std::size_t bytes = 0, tables = 0;
    std::uint64_t weight = 0;
    bool operator==(const Mark&) const = default;
  };
  // About as long as JSON with the names of the columns in each row: pieces of about equal weight cost their readers
  // about the same.
  std::uint64_t weight() const { return weight_; }
  const std::string& bytes() const { return bytes_; }
  bool empty() const { return bytes_.empty(); }
  Mark mark() const { return {bytes_.size(), tables_.size(), weight_}; }

  // A row: begin(), the values of all columns before (Update, Delete), then those after (Insert, Update). The shape
  // lives as long as this or until clear().
  void begin(Op op, const TableShape& table, std::optional<std::int64_t> old_row_id,
             std::optional<std::int64_t> new_row_id);
  void add(const Value& value);

  void cut_back(const Mark& to);  // to a mark of this piece
  void clear();
  // Goes on behind `to` of a piece that was taken out before, with all() of then.
  void resume(std::string bytes, std::vector<const TableShape*> tables, const Mark& to);
  const std::vector<const TableShape*>& tables() const { return tables_; }

 private:
  std::uint64_t number_of(const TableShape& table);

  std::string bytes_;
  std::vector<const TableShape*> tables_;  // those that the piece names, in order
  std::uint64_t weight_ = 0;
};

// The payload of a piece that lists these tables.
std::string encode(const std::vector<Invalidation>& tables);

// Fills in `tables`, `rows` and `invalidated` of the piece from `bytes`, which they point into.
Result<> read_rows(std::string_view bytes, Piece& piece);

}  // namespace rq::journal
