// Line ends where they matter. SQL takes CR, CR LF and LF alike, and what stands in quotes stays as it is. But for
// SQLite a comment that began with -- ends at LF only: in a text of an old Mac program, whose lines end with CR alone,
// it swallows all statements behind it. Pure.
#pragma once

#include <string>
#include <string_view>

namespace rq::text {

// Follows SQL text, a byte at a time, and knows what its end stands in.
class SqlScanner {
 public:
  enum class In : unsigned char { Code, Quotes, LineComment, BlockComment };
  // `cr_ends_lines`: a comment that began with -- ends at CR, too.
  explicit SqlScanner(bool cr_ends_lines = false) : cr_ends_lines_(cr_ends_lines) {}
  void add(char c);
  void add(std::string_view text) {
    for (const char c : text) add(c);
  }
  In in() const { return in_; }

 private:
  bool cr_ends_lines_;
  In in_ = In::Code;
  char close_ = 0;   // what ends the quotes
  char before_ = 0;  // a byte that may begin or end a comment with the next one
};

// Whether the lines of SQL text end with CR alone: there is one outside of quotes, and no LF. Takes the text in pieces.
class SqlLineEnds {
 public:
  void add(std::string_view text);
  bool cr_alone() const { return cr_ && !lf_; }
  bool settled() const { return lf_; }  // nothing that follows changes the answer

 private:
  SqlScanner scanner_{true};
  bool cr_ = false, lf_ = false;
};

// In such a text, makes each CR that ends a -- comment an LF. Nothing else changes, and no other text.
void end_comments(std::string& sql);

}  // namespace rq::text
