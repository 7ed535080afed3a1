#include "shell/csv_layout.h"

#include <algorithm>
#include <map>
#include <set>

#include "base/letters.h"
#include "shell/csv_reader.h"
#include "shell/statement.h"

namespace rq::shell {
namespace {

constexpr std::string_view kSeparators = ",;\t|";
constexpr std::size_t kTitleRowsMax = 20;

bool is_digit(char c) { return c >= '0' && c <= '9'; }

std::string shown(char separator) { return separator == '\t' ? "'\\t'" : std::string("'") + separator + "'"; }

// The line "sep=;" and its end; 0: there is none.
std::size_t separator_line(std::string_view head, char& separator) {
  const bool quoted = head.starts_with('"');
  std::string_view rest = head.substr(quoted ? 1 : 0);
  if (rest.size() < 6 || (!rest.starts_with("sep=") && !rest.starts_with("SEP="))) return 0;
  const char named = rest[4];
  rest.remove_prefix(5);
  if (quoted && rest.starts_with('"')) rest.remove_prefix(1);
  const std::size_t end = rest.starts_with("\r\n") ? 2 : rest.starts_with('\n') || rest.starts_with('\r') ? 1 : 0;
  if (end == 0) return 0;
  separator = named;
  return head.size() - rest.size() + end;
}

char line_end_of(std::string_view head) {
  bool quoted = false, cr = false;
  for (std::size_t i = 0; i < head.size(); ++i) {
    if (head[i] == '"') quoted = !quoted;
    if (!quoted && head[i] == '\n') return '\n';
    cr = cr || (!quoted && head[i] == '\r');
  }
  return cr ? '\r' : '\n';
}

// What the rows look like when a separator is taken for the right one.
struct Shape {
  char separator;
  std::size_t width = 0;                          // that most rows have; 1: it separates nothing
  std::size_t leading = 0;                        // rows of another width at the beginning
  std::uint64_t first_line = 1, second_line = 1;  // where the file begins, and where the rows of that width do
  std::size_t first_width = 0;
};

Shape shape_of(std::string_view text, bool is_all, char separator, char line_end, const CsvQuestion& question) {
  const auto input = TextInput::of_text(std::string(text));
  CsvReader reader(*input, separator, line_end);
  std::vector<std::pair<std::uint64_t, std::size_t>> rows;  // line and width
  while (true) {
    const auto row = reader.next();
    if (!row || row->empty()) break;
    if (row->size() > 1 || !trimmed((*row)[0]).empty()) rows.emplace_back(reader.line(), row->size());
  }
  if (!is_all && rows.size() > 1) rows.pop_back();  // perhaps cut
  rows.erase(rows.begin(),
             rows.begin() + static_cast<std::ptrdiff_t>(std::min<std::size_t>(question.skip, rows.size())));
  Shape shape{separator};
  if (rows.empty()) return shape;
  std::map<std::size_t, std::size_t> counts;
  for (const auto& [line, width] : rows) ++counts[width];
  shape.width = std::ranges::max_element(counts, {}, [](const auto& one) { return one.second; })->first;
  const auto first = std::find_if(rows.begin(), rows.end(), [&](const auto& row) { return row.second == shape.width; });
  shape.leading = static_cast<std::size_t>(first - rows.begin());
  shape.first_line = rows[0].first;
  shape.first_width = rows[0].second;
  shape.second_line = first->first;
  return shape;
}

// Whether each comma outside of quotes may belong to a number, as in 2,5.
bool commas_look_decimal(std::string_view text) {
  bool quoted = false, any = false;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '"') quoted = !quoted;
    if (quoted || text[i] != ',') continue;
    if (i == 0 || i + 1 == text.size() || !is_digit(text[i - 1]) || !is_digit(text[i + 1])) return false;
    any = true;
  }
  return any;
}

// 1234,5 and 1.234,50
bool is_decimal_comma(std::string_view field) {
  if (field.starts_with('-')) field.remove_prefix(1);
  const std::size_t comma = field.find(',');
  if (comma == std::string_view::npos || comma == 0 || comma + 1 == field.size()) return false;
  const auto digits = [](std::string_view text, std::string_view others) {
    return is_digit(text[0]) && text.find_first_not_of("0123456789" + std::string(others)) == std::string_view::npos;
  };
  return digits(field.substr(0, comma), ".") && digits(field.substr(comma + 1), "");
}

}  // namespace

Result<CsvLayout> find_layout(std::string_view head, bool is_all, const CsvQuestion& question) {
  CsvLayout layout;
  std::optional<char> separator = question.separator;
  char named = 0;
  layout.first = separator_line(head, named);
  if (layout.first > 0 && !separator) separator = named;
  const std::string_view text = head.substr(layout.first);
  layout.line_end = line_end_of(text);

  std::vector<Shape> fits;
  for (const char candidate : separator ? std::string(1, *separator) : std::string(kSeparators)) {
    const Shape shape = shape_of(text, is_all, candidate, layout.line_end, question);
    if (shape.width > 1 && shape.leading <= kTitleRowsMax && (question.width == 0 || shape.width == question.width))
      fits.push_back(shape);
  }
  // The fewer rows don't fit at the beginning the better; the comma comes first.
  std::stable_sort(fits.begin(), fits.end(), [](const Shape& a, const Shape& b) { return a.leading < b.leading; });
  if (fits.empty()) {
    layout.separator = separator.value_or(',');
    return layout;
  }
  const Shape& best = fits[0];
  const bool tie = fits.size() > 1 && fits[1].leading == best.leading;
  if (tie && (best.separator != ',' || commas_look_decimal(text)))
    return fail(Errc::BadRequest, "ambiguous column separator: it could be " + shown(best.separator) + " or " +
                                      shown(fits[1].separator) + ". Specify it with --sep");
  if (best.leading > 0) {
    std::string message = "line " + std::to_string(best.first_line) + " has " +
                          counted_text(best.first_width, "field") + ", but the rows starting at line " +
                          std::to_string(best.second_line) + " have " + std::to_string(best.width) +
                          ". If a title precedes the header, skip it with --skip " +
                          std::to_string(question.skip + best.leading);
    if (!separator && best.separator != ',') message += "; if the file has one column, use --sep ,";
    return fail(Errc::BadRequest, std::move(message));
  }
  layout.separator = best.separator;
  return layout;
}

Result<std::vector<std::string>> column_names(const std::vector<std::string>& header, std::vector<std::string>& notes) {
  const auto empty = static_cast<std::size_t>(
      std::count_if(header.begin(), header.end(), [](const std::string& name) { return trimmed(name).empty(); }));
  if (empty * 2 > header.size()) return fail(Errc::BadRequest, "most columns have no name");
  std::vector<std::string> names;
  const auto last = std::find_if(header.rbegin(), header.rend(),
                                 [](const std::string& name) { return !trimmed(name).empty(); });
  std::set<std::string> taken;
  for (const std::string& name : header) taken.insert(lower_case(trimmed(name)));
  std::set<std::string> used;
  for (auto given = header.begin(); given != last.base(); ++given) {
    const std::string wanted(trimmed(*given));
    std::string name = wanted.empty() ? "column" + std::to_string(names.size() + 1) : wanted;
    for (int i = 2; used.contains(lower_case(name)) || (name != wanted && taken.contains(lower_case(name))); ++i)
      name = (wanted.empty() ? "column" + std::to_string(names.size() + 1) : wanted) + "_" + std::to_string(i);
    if (name != wanted)
      notes.push_back("column " + std::to_string(names.size() + 1) +
                      (wanted.empty() ? " has no name" : " repeats the name '" + wanted + "'") + "; it was named '" +
                      name + "'");
    used.insert(lower_case(name));
    names.push_back(std::move(name));
  }
  return names;
}

Result<bool> CsvRows::take(std::vector<std::string>& row, std::uint64_t line) {
  const std::string where = "line " + std::to_string(line);
  if (row.size() == 1 && width_ + unnamed_ > 1 && trimmed(row[0]).empty()) return false;
  if (row.size() != width_ + unnamed_)
    return fail(Errc::BadRequest, where + " has " + counted_text(row.size(), "field") + ", expected " +
                                      std::to_string(width_ + unnamed_));
  for (std::size_t i = width_; i < row.size(); ++i)
    if (!row[i].empty())
      return fail(Errc::BadRequest,
                  where + " has a value in column " + std::to_string(i + 1) + ", which has no name in the header");
  row.resize(width_);
  if (width_ > 1 && std::all_of(row.begin(), row.end(), [](const std::string& field) { return field.empty(); }) &&
      empty_++ == 0)
    first_empty_ = line;
  if (separator_ != ',' && decimal_comma_.empty())
    for (const std::string& field : row)
      if (is_decimal_comma(field)) decimal_comma_ = field;
  return true;
}

std::vector<std::string> CsvRows::notes() const {
  std::vector<std::string> notes;
  if (empty_ > 0)
    notes.push_back(std::to_string(empty_) + (empty_ == 1 ? " row has" : " rows have") +
                    " only empty fields, the first on line " + std::to_string(first_empty_));
  if (!decimal_comma_.empty())
    notes.push_back("numbers with a comma, such as " + decimal_comma_ +
                    ", are stored as text: SQLite does not treat them as numbers");
  return notes;
}

}  // namespace rq::shell
