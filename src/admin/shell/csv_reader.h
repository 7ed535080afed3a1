// CsvReader: RFC 4180 rows out of a file of any size, row by row: quoted fields, doubled quotes, line feeds within
// quotes, LF, CR LF or CR. Used by one thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"
#include "shell/text_input.h"

namespace rq::shell {

class CsvReader {
 public:
  // Reads from `input`, which stays the caller's. `line_end`: '\n' takes CR LF, too; '\r' is for files that have no
  // other.
  CsvReader(TextInput& input, char separator, char line_end = '\n')
      : input_(input), separator_(separator), line_end_(line_end) {}

  // The next row; no fields at all: the end. Empty lines are skipped. Errc::BadRequest (an open quote, no text),
  // TooLarge, Io.
  Result<std::vector<std::string>> next();
  // Leaves out the next bytes.
  void pass(std::size_t bytes) {
    while (bytes-- > 0) get();
  }
  // In a file with one column an empty line is an empty value: from now on they are rows.
  void keep_empty_lines() { keep_empty_lines_ = true; }
  void trim() { trim_ = true; }                     // blanks around a field are no part of it, but within quotes
  std::uint64_t line() const { return row_line_; }  // where the last row began, from 1
  bool quoted(std::size_t field) const { return quoted_[field]; }  // in the last row

 private:
  Result<std::vector<std::string>> read_row();
  int get();
  TextInput& input_;
  const char separator_, line_end_;
  bool keep_empty_lines_ = false, trim_ = false;
  std::vector<bool> quoted_;
  std::uint64_t line_ = 1, row_line_ = 1;
};

}  // namespace rq::shell
