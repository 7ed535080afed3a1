// ValueCheck: finds the fields of an import that SQLite's type affinity stores differently from what the file suggests:
// text in a numeric column, numbers that lose digits, NULL written as a word, dates in other forms than ISO 8601, and
// fields that mean something else in the exact format. It only reports; no value is changed. Pure. The rules are those
// of https://sqlite.org/datatype3.html and https://sqlite.org/lang_datefunc.html.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "shell/csv_value.h"

namespace rq::shell {

struct TableColumn {
  std::string name, type;  // as declared

  [[nodiscard]] bool has_text_affinity() const;
};

class ValueCheck {
 public:
  // `columns` are in the order of the fields.
  ValueCheck(const std::vector<TableColumn>& columns, CsvDialect dialect);

  void add(const std::vector<CsvValue>& row, std::uint64_t line);
  // One sentence for each column and kind of finding, with the count and the first example. Empty fields are so
  // common that they get one sentence for all columns.
  std::vector<std::string> notes() const;

 private:
  enum Kind : std::uint8_t { NotANumber, LosesDigits, NullWord, Literal, NotADate, SerialDate, KindCount };
  struct Finding {
    std::uint64_t count = 0, line = 0;
    std::string value;
  };
  struct Column {
    TableColumn declared;
    bool converts = false;       // it has INTEGER, REAL or NUMERIC affinity
    bool real = false;           // it has REAL affinity
    bool holds_numbers = false;  // unlike DATE or UUID, which have NUMERIC affinity but are meant for text
    bool holds_dates = false;    // or times
    bool time_of_day = false;    // its values need no date
    bool keeps_types = false;    // it has no affinity
    std::array<Finding, KindCount> findings;
  };
  std::optional<Kind> kind_of(const Column& column, const CsvValue& value) const;

  std::vector<Column> columns_;
  const CsvDialect dialect_;
  Finding empty_text_;   // unquoted empty fields that were imported as text
  Finding quoted_null_;  // "" that was imported as NULL
};

}  // namespace rq::shell
