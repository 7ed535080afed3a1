#include "shell/csv_reader.h"

#include <utility>

namespace rq::shell {
namespace {
// SQLite takes no longer text from us (kLengthMax in sql/connection.h), and an unclosed quote must not eat all memory.
constexpr std::size_t kFieldBytesMax = 256 * 1024 * 1024;
}  // namespace

int CsvReader::get() {
  const int c = input_.get();
  if (c == line_end_) ++line_;
  return c;
}

Result<std::vector<std::string>> CsvReader::next() {
  auto row = read_row();
  // What came before a failed read looks like a last row, or like an open quote.
  if (input_.problem()) return fail(*input_.problem());
  return row;
}

Result<std::vector<std::string>> CsvReader::read_row() {
  std::vector<std::string> row;
  std::string field;
  quoted_.clear();
  int c = 0;
  do {
    row_line_ = line_;
    c = get();
  } while (!keep_empty_lines_ && (c == '\n' || c == '\r'));
  if (c == TextInput::kEnd) return row;
  while (true) {
    while (trim_ && c == ' ') c = get();
    quoted_.push_back(c == '"');
    if (c == '"') {
      while (true) {
        c = get();
        if (c == TextInput::kEnd)
          return fail(Errc::BadRequest, "line " + std::to_string(row_line_) + ": unterminated quoted field");
        if (c == '"' && (c = get()) != '"') break;
        field += static_cast<char>(c);
        if (field.size() > kFieldBytesMax)
          return fail(Errc::TooLarge,
                      "line " + std::to_string(row_line_) + ": a field is too long; check for a missing closing quote");
      }
    }
    const std::size_t quoted = field.size();
    while (c != TextInput::kEnd && c != line_end_ && c != separator_) {
      field += static_cast<char>(c);
      if (field.size() > kFieldBytesMax)
        return fail(Errc::TooLarge, "line " + std::to_string(row_line_) + ": a field is too long");
      c = get();
    }
    const bool more = c == separator_;
    if (!more && field.size() > quoted && field.ends_with('\r')) field.pop_back();
    while (trim_ && field.size() > quoted && field.ends_with(' ')) field.pop_back();
    row.push_back(std::move(field));
    field.clear();
    if (!more) return row;
    c = get();
  }
}

}  // namespace rq::shell
