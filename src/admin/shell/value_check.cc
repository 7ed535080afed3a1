#include "shell/value_check.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <initializer_list>
#include <limits>
#include <string_view>
#include <utility>

#include "base/letters.h"
#include "base/strings.h"
#include "shell/statement.h"
#include "sql/affinity.h"
#include "sql/dates.h"

namespace rq::shell {
namespace {

bool contains_any(std::string_view text, std::initializer_list<std::string_view> parts) {
  return std::ranges::any_of(parts, [&](std::string_view part) { return text.find(part) != std::string_view::npos; });
}

// Removes the leading digits from `text` and returns them.
std::string_view take_digits(std::string_view& text) {
  const std::string_view digits = text.substr(0, text.find_first_not_of("0123456789"));
  text.remove_prefix(digits.size());
  return digits;
}

bool take_one_of(std::string_view& text, std::string_view characters) {
  const bool found = !text.empty() && characters.find(text[0]) != std::string_view::npos;
  if (found) text.remove_prefix(1);
  return found;
}

struct Number {
  std::string_view text;  // without spaces and without a plus sign
  std::string_view whole, fraction;

  std::string significant_digits() const {
    std::string digits = std::string(whole).append(fraction);
    digits.erase(0, digits.find_first_not_of('0'));
    digits.erase(digits.find_last_not_of('0') + 1);
    return digits;
  }
};

// The texts that SQLite converts to a number: decimal literals, with optional white space around them.
std::optional<Number> parse_number(std::string_view field) {
  std::string_view rest = trimmed(field);
  Number number{.text = rest.substr(rest.starts_with('+') ? 1 : 0)};
  take_one_of(rest, "+-");
  number.whole = take_digits(rest);
  if (take_one_of(rest, ".")) number.fraction = take_digits(rest);
  if (number.whole.empty() && number.fraction.empty()) return std::nullopt;
  if (take_one_of(rest, "eE")) {
    take_one_of(rest, "+-");
    if (take_digits(rest).empty()) return std::nullopt;
  }
  return rest.empty() ? std::optional(number) : std::nullopt;
}

bool loses_digits(const Number& number, bool real_column) {
  if (number.whole.size() > 1 && number.whole[0] == '0') return true;
  if (!real_column && to_number<std::int64_t>(number.text)) return false;
  const auto real = to_number<double>(number.text);
  if (!real) return true;  // too large or too small for a double
  if (number.whole.size() + number.fraction.size() <= std::numeric_limits<double>::digits10) return false;
  const std::string digits = number.significant_digits();
  if (digits.empty()) return false;
  std::string stored(digits.size() + 16, ' ');
  std::to_chars(stored.data(), stored.data() + stored.size(), *real, std::chars_format::scientific,
                static_cast<int>(digits.size()) - 1);
  const std::optional<Number> read_back = parse_number(stored);
  return !read_back || read_back->significant_digits() != digits;
}

// Unlike is_date(), SQLite needs two digits for the hour and a decimal point, but no seconds before an offset.
bool is_sqlite_date(std::string text) {
  constexpr std::size_t kDateEnd = 10, kHourEnd = 13, kMinuteEnd = 16;
  if (text.size() > kMinuteEnd && text[kMinuteEnd] != ':') text.insert(kMinuteEnd, ":00");
  return sql::is_date(text) && (text.size() == kDateEnd || text.find(':') == kHourEnd) &&
         text.find(',') == std::string::npos;
}

// A spreadsheet's days, or 20240131. As Unix seconds, these would be times before 1974.
bool is_serial_date(const Number& number) { return std::abs(to_number<double>(number.text).value_or(0)) < 1e8; }

bool is_null_word(std::string_view field) { return field == "NULL" || field == "\\N"; }

// One line of limited length, without characters that control the terminal.
std::string quoted_example(std::string_view value) {
  constexpr std::size_t kShownBytes = 40;
  std::string out = "'";
  for (const char c : value) {
    const auto byte = static_cast<unsigned char>(c);
    if (out.size() > kShownBytes && (byte & 0xC0U) != 0x80U) return out + "...'";
    out += byte < 0x20 || byte == 0x7F ? '?' : c;
  }
  return out + "'";
}

}  // namespace

bool TableColumn::has_text_affinity() const { return sql::affinity_of(type, true) == sql::Affinity::Text; }

ValueCheck::ValueCheck(const std::vector<TableColumn>& columns, CsvDialect dialect) : dialect_(std::move(dialect)) {
  for (const TableColumn& declared : columns) {
    const std::string type = lower_case(declared.type);
    const sql::Affinity affinity = sql::affinity_of(type, true);  // only STRICT tables use the type ANY
    Column& column = columns_.emplace_back(Column{.declared = declared});
    column.keeps_types = affinity == sql::Affinity::Blob;
    column.converts = !column.keeps_types && affinity != sql::Affinity::Text;
    column.real = affinity == sql::Affinity::Real;
    column.holds_numbers = affinity == sql::Affinity::Integer || column.real ||
                           (column.converts && contains_any(type, {"num", "dec", "money", "currency", "bool", "bit"}));
    column.holds_dates = column.converts && !dialect_.exact && contains_any(type, {"date", "time"});
    column.time_of_day = !contains_any(type, {"date", "timestamp"});
  }
}

std::optional<ValueCheck::Kind> ValueCheck::kind_of(const Column& column, const CsvValue& value) const {
  using Type = CsvValue::Kind;
  if (value.kind != Type::Text && value.kind != Type::Integer) return std::nullopt;
  if (!dialect_.exact && !value.quoted && (column.keeps_types || value.text.find('\'') != std::string::npos)) {
    const Type exact = csv_value(value.text, false, {.exact = true}).kind;
    if (exact != Type::Text && exact != Type::Null) return Literal;
  }
  if (column.converts) {
    if (const std::optional<Number> number = parse_number(value.text)) {
      if (loses_digits(*number, column.real)) return LosesDigits;
      return column.holds_dates && is_serial_date(*number) ? std::optional(SerialDate) : std::nullopt;
    }
    if (column.holds_numbers) return NotANumber;
    if (column.holds_dates && !value.text.empty() && !is_null_word(value.text) && !is_sqlite_date(value.text) &&
        !(column.time_of_day && is_sqlite_date("2000-01-01 " + value.text)))
      return NotADate;
  }
  const bool may_mean_null = !dialect_.null_text && !(dialect_.exact && value.quoted);
  return may_mean_null && is_null_word(value.text) ? std::optional(NullWord) : std::nullopt;
}

void ValueCheck::add(const std::vector<CsvValue>& row, std::uint64_t line) {
  const auto count = [line](Finding& finding, const std::string& example) {
    if (finding.count++ > 0) return;
    finding.line = line;
    finding.value = quoted_example(example);
  };
  for (std::size_t i = 0; i < std::min(row.size(), columns_.size()); ++i) {
    Column& column = columns_[i];
    const CsvValue& value = row[i];
    if (const std::optional<Kind> kind = kind_of(column, value))
      count(column.findings[*kind], value.text);
    else if (value.text.empty() && value.kind == CsvValue::Kind::Text && !value.quoted && !dialect_.null_text)
      count(empty_text_, column.declared.name);
    else if (value.text.empty() && value.kind == CsvValue::Kind::Null && value.quoted)
      count(quoted_null_, column.declared.name);
  }
}

std::vector<std::string> ValueCheck::notes() const {
  struct Wording {
    std::string_view problem, advice;
  };
  static constexpr std::array<Wording, KindCount> kWordings{{
      {"stored as text, not as a number",
       "SQLite does not treat such values as numbers. Correct them, or use --null TEXT if they mean NULL"},
      {"stored without leading zeros, or rounded", "Use a TEXT column to keep every digit"},
      {"stored as text, not as NULL", "Use --null TEXT to import such fields as NULL"},
      {"stored as text, not as a number or BLOB", "Use --exact to import numbers and BLOBs with their types"},
      {"stored as text, not as a date or time",
       "SQLite cannot sort or compute with such values. Write them as YYYY-MM-DD and HH:MM:SS"},
      {"stored as a number, not as a date or time",
       "If these are a spreadsheet's serial numbers, format its column as YYYY-MM-DD and HH:MM:SS and export it again"},
  }};
  std::vector<std::string> notes;
  for (const Column& column : columns_) {
    for (std::size_t kind = 0; kind < KindCount; ++kind) {
      const Finding& finding = column.findings[kind];
      if (finding.count == 0) continue;
      std::string& note = notes.emplace_back("column '" + column.declared.name + "': ");
      note.append(std::to_string(finding.count)).append(finding.count == 1 ? " value was " : " values were ");
      note.append(kWordings[kind].problem).append(" (first on line ").append(std::to_string(finding.line));
      note.append(": ").append(finding.value).append("). ").append(kWordings[kind].advice);
    }
  }
  const auto add_total = [&](const Finding& finding, std::string_view problem, std::string_view advice) {
    if (finding.count == 0) return;
    std::string& note = notes.emplace_back(std::to_string(finding.count));
    note.append(finding.count == 1 ? " empty field was " : " empty fields were ").append(problem);
    note.append(" (first on line ").append(std::to_string(finding.line)).append(", column ").append(finding.value);
    note.append("). ").append(advice);
  };
  add_total(empty_text_, "stored as empty text, not as NULL",
            "Use --null '' to import them as NULL, or --exact for a file from the console");
  add_total(quoted_null_, "quoted, but stored as NULL", "Use --exact to import \"\" as empty text");
  return notes;
}

}  // namespace rq::shell
