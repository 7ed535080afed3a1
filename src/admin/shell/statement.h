// Where statements begin and end in what people type and keep in files. Pure (SQLite's parser is asked, on an empty
// database in memory, whether a text is complete; nothing is run).
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/strings.h"
#include "text/line_ends.h"

namespace rq::shell {

// A token of SQL. Comments and blanks are skipped.
struct Token {
  enum class Kind { Word, Number, String, Quoted, Punctuation } kind;  // Quoted: "name", `name`, [name]
  std::string_view text;
  std::size_t offset;
  bool closed;  // false: a quote without its end
};

// Gives one after the other: a dump in one transaction has more of them than fit into memory.
class Tokenizer {
 public:
  explicit Tokenizer(std::string_view sql) : sql_(sql) {}
  std::optional<Token> next();
  bool open_comment() const { return open_comment_; }  // at the end: the text ends within /* */

 private:
  const std::string_view sql_;
  std::size_t at_ = 0;
  bool open_comment_ = false;
};

struct Tokens {
  std::vector<Token> list;
  bool open_comment = false;
};
Tokens tokenize(std::string_view sql);

// Whether a line of keywords such as select, SELECT begins a statement of SQL.
bool begins_statement(std::string_view line);

// True when the text holds nothing but blanks, comments and semicolons.
bool is_blank_sql(std::string_view sql);

// True when more must follow: an open quote, comment or bracket, a trigger without END, or SQLite's parser reached the
// end too early. A semicolon at the end doesn't matter here; what is wrong in another way counts as complete.
// Of a .backfill command, this and the next two functions examine the statement.
bool is_incomplete(std::string_view sql);

// Whether a semicolon is the last token. One in a comment or in quotes does not count.
bool ends_with_semicolon(std::string_view sql);

// Without the line breaks between its tokens, and the comments around those. A part of it might be a statement too.
std::string on_one_line(std::string_view sql);

// Whether `following`, which begins on the next line, is the rest of a statement that is complete without it.
bool continues(std::string_view statement, std::string_view following);

// Whether a line that SQL takes for a comment is more likely --dry-run or one of the options of the command before it.
// `options` is a text that names them.
bool is_wrapped_option(std::string_view line, std::string_view options);

// Collects lines into statements for input whose next line is known (files, -q, pasted text): a statement ends at a
// semicolon at the end of a line, or where the next line begins another one and nothing is missing.
class LineCollector {
 public:
  // Adds a line, and what ended it: that stays as it is within quotes. True when the text is ready, given what comes
  // next (nullptr: the end of input).
  bool add(std::string_view line, const std::string* next, std::string_view end = "\n");
  bool empty() const { return text_.empty(); }
  std::string take();

 private:
  void settle();  // looks at what came since the last semicolon that ended a statement
  std::string text_;
  std::string end_;  // of the last line
  // what the last line ends in: a statement of many lines is looked at once, not once a line
  text::SqlScanner scanner_;
  std::size_t settled_ = 0;  // behind that semicolon: nothing before it is looked at again
  bool blank_ = true;        // there is nothing but blanks and comments behind it
};

}  // namespace rq::shell
