#include "text/line_ends.h"

#include <utility>

namespace rq::text {

void SqlScanner::add(char c) {
  const char before = std::exchange(before_, '\0');
  switch (in_) {
    case In::Code:
      if (c == '\'' || c == '"' || c == '`' || c == '[') {
        in_ = In::Quotes;
        close_ = c == '[' ? ']' : c;
      } else if (c == '-' && before == '-') {
        in_ = In::LineComment;
      } else if (c == '*' && before == '/') {
        in_ = In::BlockComment;
      } else {
        before_ = c;
      }
      return;
    case In::Quotes:  // a doubled quote ends them and begins them again
      if (c == close_) in_ = In::Code;
      return;
    case In::LineComment:
      if (c == '\n' || (c == '\r' && cr_ends_lines_)) in_ = In::Code;
      return;
    case In::BlockComment:
      if (c == '/' && before == '*')
        in_ = In::Code;
      else
        before_ = c;
      return;
  }
}

void SqlLineEnds::add(std::string_view text) {
  for (std::size_t i = 0; i < text.size() && !lf_; ++i) {
    const char c = text[i];
    if (scanner_.in() != SqlScanner::In::Quotes) {
      lf_ = c == '\n';
      cr_ = cr_ || c == '\r';
    }
    scanner_.add(c);
  }
}

void end_comments(std::string& sql) {
  SqlLineEnds ends;
  ends.add(sql);
  if (!ends.cr_alone()) return;
  SqlScanner scanner(true);
  for (char& c : sql) {
    const bool in_comment = scanner.in() == SqlScanner::In::LineComment;
    scanner.add(c);
    if (in_comment && c == '\r') c = '\n';
  }
}

}  // namespace rq::text
