// Position: line and column behind a text, as editors count them: both from 1, a column is a character, a line ends
// with LF, CR LF or CR.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace rq::text {

class Position {
 public:
  void add(std::string_view utf8);  // cut anywhere
  std::uint64_t line() const { return line_; }
  std::uint64_t column() const { return column_; }
  std::string text() const { return "line " + std::to_string(line_) + ", column " + std::to_string(column_); }

 private:
  std::uint64_t line_ = 1, column_ = 1;
  bool after_cr_ = false;
};

}  // namespace rq::text
