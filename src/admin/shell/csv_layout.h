// How the columns and lines of a CSV file are set, found out from how it begins: spreadsheets write the separator of
// their country, old Mac programs end lines with CR, people put a title above the header. What fits two ways is asked
// back, never guessed. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace rq::shell {

struct CsvLayout {
  char separator = ',';
  char line_end = '\n';   // see CsvReader
  std::size_t first = 0;  // bytes of a line such as "sep=;", which is for Excel
};

struct CsvQuestion {
  std::optional<char> separator;  // the user's
  std::uint64_t skip = 0;         // rows that the user leaves out
  std::size_t width = 0;          // of the table that they are for; 0: not known
};

// `head` is how the file begins, or all of it. Errc::BadRequest: says what to do.
Result<CsvLayout> find_layout(std::string_view head, bool is_all, const CsvQuestion& question);

// Names for the columns of a new table out of its header: blanks around them go, "" becomes column3, the second "a"
// a_2. `notes` gets a sentence for each that was changed. At the end "" means no column: some programs put a separator
// behind each line. Errc::BadRequest: this is no header.
Result<std::vector<std::string>> column_names(const std::vector<std::string>& header, std::vector<std::string>& notes);

// Looks at each row before it is imported, and remembers what people should know.
class CsvRows {
 public:
  // `unnamed`: fields behind those of the columns.
  CsvRows(std::size_t width, std::size_t unnamed, char separator)
      : width_(width), unnamed_(unnamed), separator_(separator) {}
  // Makes it as wide as the table. False: a blank line. Errc::BadRequest: it doesn't fit; where it stands is told.
  Result<bool> take(std::vector<std::string>& row, std::uint64_t line);
  std::vector<std::string> notes() const;

 private:
  const std::size_t width_, unnamed_;
  const char separator_;
  std::uint64_t empty_ = 0, first_empty_ = 0;  // rows
  std::string decimal_comma_;
};

}  // namespace rq::shell
