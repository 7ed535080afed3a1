// PresentRows: all rows of a database as of one entry, as pieces that look like those of the journal: an INSERT for
// each row of the tables that the journal has.
//
// Holds one read transaction until it is destroyed: SQLite's WAL can't begin anew meanwhile. Memory: a piece. One
// thread at a time.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "changes/render.h"
#include "journal/journal.h"
#include "journal/rows.h"
#include "sql/connection.h"

namespace rq::changes {

class PresentRows {
 public:
  // Between two entries, on the thread that applies them: `index` is the newest that the database at `path` has.
  static Result<std::unique_ptr<PresentRows>> open(const std::string& path, const Clock& clock, Index index,
                                                   const TableFilter& tables = {}, const std::string& vfs = {},
                                                   const sql::Extensions& extensions = {});

  Index index() const { return index_; }
  // The next rows; a piece without any is the last one. Numbers go from 1 on. Errc::Io, Corrupt, Sql, Internal.
  Result<journal::Piece> next();

 private:
  struct Source {  // a table
    std::string select;
    std::unique_ptr<journal::TableShape> shape;
    bool has_row_id = false;
  };
  PresentRows(std::unique_ptr<sql::Connection> connection, Index index)
      : connection_(std::move(connection)), index_(index) {}
  Result<> find_tables(const TableFilter& wanted);
  Result<> add_rows();

  const std::unique_ptr<sql::Connection> connection_;
  const Index index_;
  std::vector<Source> tables_;
  std::size_t table_ = 0;
  std::optional<sql::Statement> statement_;  // of tables_[table_], under way
  journal::RowWriter rows_;
  std::uint32_t number_ = 0;
};

}  // namespace rq::changes
