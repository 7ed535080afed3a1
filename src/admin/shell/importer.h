// Importer: rows into a table, all or none, whatever happens on the way. Pure but for `send`.
//
// What fits into one request goes as one transaction. More goes, piece by piece, into a table beside
// (people_import_18f3...): each piece may be sent again, so that a change of the leader doesn't end a long import. The
// last request makes it the new table, or moves its rows to the existing one, in one transaction. Whoever is stopped
// before that leaves the table beside, and nothing else: name it to people.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "shell/csv_value.h"

namespace rq::shell {

// The first error in a response, and the index of its statement; empty: none.
struct AnswerError {
  std::string text;
  std::size_t results = 0;
  explicit operator bool() const { return !text.empty(); }
};

class Importer {
 public:
  struct Target {
    std::string table;
    bool exists = false;
    std::vector<std::string> columns;      // of the rows; empty: all of an existing table
    std::size_t width = 0;                 // fields of a row
    bool typed = false;                    // the columns of a new table keep each value's type, instead of being TEXT
  };
  struct Request {
    std::string body;  // the statements of one transaction: a JSON array without the brackets
    bool repeatable = false, patient = false;
  };
  // The first error among the results, if there is one; or the error of the request.
  using Send = std::function<Result<AnswerError>(const Request& request)>;

  // `id` tells this import from others.
  Importer(Target target, std::string id, Send send);

  // Takes a row that began on that line of the file. After an error call give_up().
  Result<> add(const std::vector<CsvValue>& row, std::uint64_t line);
  Result<> finish();
  // Takes away what was sent. The error says what is left.
  Result<> give_up();
  std::uint64_t rows() const { return rows_; }
  // the connection broke, and the rows may be there; else an error means that none is
  bool fate_is_unknown() const { return fate_is_unknown_; }
  static std::string table_beside(std::string_view table, std::string_view id) {
    return std::string(table) + "_import_" + std::string(id);
  }

 private:
  struct Row {
    std::string values, parameters;  // "?,?" and ",\"a\",null"
    std::uint64_t line;
  };
  struct Batch {
    std::vector<Row> rows;
    std::size_t bytes = 0;
    std::uint64_t first = 0;  // of all rows, from 0
  };
  static void add_value(Row& row, const CsvValue& value);
  std::string_view column_type() const { return target_.exists || target_.typed ? "" : " TEXT"; }
  std::string insert(const Batch& batch, std::size_t from, std::size_t count) const;
  std::string insert_aside(const Batch& batch) const;
  std::string move(std::uint64_t rows) const;
  Result<> send_aside();
  Result<> finish_at_once();
  Result<> finish_aside();
  std::string place_of_problem();

  const Target target_;
  const std::string beside_;  // quoted
  const std::vector<std::string> beside_columns_;
  const std::string number_;  // its column with the row's number, from 1
  const Send send_;
  std::vector<Batch> waiting_;  // the last one grows
  std::size_t waiting_bytes_ = 0;
  bool aside_ = false;  // the table beside was asked for
  struct Piece {
    std::uint64_t first, line;  // row and line
  };
  std::vector<Piece> pieces_;  // in the table beside
  std::uint64_t rows_ = 0;
  bool fate_is_unknown_ = false;
};

}  // namespace rq::shell
