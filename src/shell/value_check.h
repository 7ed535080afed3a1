// ValueCheck: finds the fields of an import that SQLite's type affinity stores differently from what the file suggests:
// text in a numeric column, numbers that lose digits, and NULL written as a word. It only reports; no value is changed.
// Pure. The rules are those of https://sqlite.org/datatype3.html.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace rq::shell {

struct TableColumn {
  std::string name, type;  // as declared
};

class ValueCheck {
 public:
  // `columns` are in the order of the fields. Fields that equal `null_text` are imported as NULL.
  ValueCheck(const std::vector<TableColumn>& columns, std::optional<std::string> null_text);

  void add(const std::vector<std::string>& row, std::uint64_t line);
  // One sentence for each column and kind of finding, with the count and the first example.
  std::vector<std::string> notes() const;

 private:
  enum Kind : std::uint8_t { NotANumber, LosesDigits, NullWord, KindCount };
  struct Finding {
    std::uint64_t count = 0, line = 0;
    std::string value;
  };
  struct Column {
    TableColumn declared;
    bool converts = false;       // it has INTEGER, REAL or NUMERIC affinity
    bool real = false;           // it has REAL affinity
    bool holds_numbers = false;  // unlike DATE or UUID, which have NUMERIC affinity but are meant for text
    std::array<Finding, KindCount> findings;
  };
  std::optional<Kind> kind_of(const Column& column, const std::string& field) const;

  std::vector<Column> columns_;
  const std::optional<std::string> null_text_;
};

}  // namespace rq::shell
