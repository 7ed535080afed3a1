#include "shell/shown_values.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "base/go_text.h"
#include "base/hex.h"
#include "base/strings.h"
#include "shell/csv_value.h"
#include "sql/dates.h"
#include "sql/declared_types.h"

namespace rq::shell {
namespace {

// As in append_date(). Otherwise it can be seconds or milliseconds.
bool has_known_unit(std::int64_t time) {
  constexpr std::int64_t kSecondsMax = 1'000'000'000'000;
  return time == 0 || time > kSecondsMax || time < -kSecondsMax;
}

std::optional<std::int64_t> integer_of(const Json& value) {
  return value.is(Json::Kind::Number) ? to_number<std::int64_t>(value.text()) : std::nullopt;
}

template <typename Stored>
Json date_or(const Json& value, const Stored& stored) {
  std::string text;
  return sql::append_date(text, stored) ? Json::string(text.substr(1, text.size() - 2)) : value;
}

Json shown_number(const Json& value, sql::Show show, bool assumes_seconds) {
  const std::optional<std::int64_t> integer = integer_of(value);
  if (!integer) {
    const std::string text = exact_csv_field(value);
    return Json::number(text.ends_with(".0") ? text.substr(0, text.size() - 2) : text);
  }
  if (show == sql::Show::Boolean && *integer >= 0) return Json::boolean(*integer > 0);
  return show == sql::Show::Date && (assumes_seconds || has_known_unit(*integer)) ? date_or(value, *integer) : value;
}

Json shown_blob(const Json& value, bool as_text, ValueForms forms) {
  std::string bytes = decode_base64(value["blob"].text()).value_or(""), base64;
  if (as_text) return Json::string(is_utf8(bytes) ? bytes : "x'" + hex_of(bytes) + "'");
  if (!forms.blob_array) return append_base64(base64, bytes), Json::string(std::move(base64));
  std::vector<Json> numbers;
  for (const char byte : bytes) numbers.push_back(Json::number(std::to_string(static_cast<unsigned char>(byte))));
  return Json::array(std::move(numbers));
}

}  // namespace

std::string convert_exact_values(Rows& rows, const Json& result, ValueForms forms) {
  std::string note;
  for (const Json& index : result["undeclared_blobs"].elements())
    if (const auto at = to_number<std::size_t>(index.text()); at && *at < rows.types.size()) rows.types[*at] = "text";
  for (std::size_t i = 0; i < std::min(rows.types.size(), rows.columns.size()); ++i) {
    const sql::Show show = sql::show_of(rows.types[i]);
    for (std::vector<Json>& row : rows.values) {
      Json& value = row[i];
      const bool is_ambiguous = !has_known_unit(integer_of(value).value_or(0));
      if (value.is(Json::Kind::Number))
        value = shown_number(value, show, forms.assumes_seconds);
      else if (value.is(Json::Kind::Object))
        value = shown_blob(value, sql::is_text_like(rows.types[i]), forms);
      else if (show == sql::Show::Date && sql::is_date(value.text()))
        value = date_or(value, value.text());
      if (is_ambiguous && value.is(Json::Kind::String) && note.empty())
        note = "integers in column '" + rows.columns[i] +
               "' are shown as Unix seconds. If they are milliseconds, use the mode csv-exact to see them as stored";
    }
  }
  return note;
}

}  // namespace rq::shell
