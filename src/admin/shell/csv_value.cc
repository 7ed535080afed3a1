#include "shell/csv_value.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "base/go_text.h"
#include "base/hex.h"
#include "base/letters.h"
#include "base/strings.h"

namespace rq::shell {
namespace {

using Kind = CsvValue::Kind;

// The bytes of the hexadecimal digits between `prefix` and `suffix`.
std::optional<std::string> bytes_between(std::string_view prefix, std::string_view field, std::string_view suffix) {
  if (field.size() < prefix.size() + suffix.size() || !equal_but_case(field.substr(0, prefix.size()), prefix) ||
      !equal_but_case(field.substr(field.size() - suffix.size()), suffix))
    return std::nullopt;
  const std::string_view digits = field.substr(prefix.size(), field.size() - prefix.size() - suffix.size());
  if (digits.size() % 2 != 0) return std::nullopt;
  std::string bytes;
  for (std::size_t i = 0; i < digits.size(); i += 2) {
    const auto byte = to_number<unsigned char>(digits.substr(i, 2), 16);
    if (!byte) return std::nullopt;
    bytes += static_cast<char>(*byte);
  }
  return bytes;
}

// Only the spelling that an export has is a number. As numbers, 007 and 3.10 would lose digits.
Kind kind_of_number(std::string_view field) {
  if (const auto integer = to_number<std::int64_t>(field))
    return std::to_string(*integer) == field ? Kind::Integer : Kind::Text;
  if (field == "9e999" || field == "-9e999") return Kind::Real;
  const auto real = to_number<double>(field);
  if (!real || !std::isfinite(*real)) return Kind::Text;
  std::string spelling;
  append_json_double(spelling, *real);
  if (spelling.find_first_of(".e") == std::string::npos) spelling += ".0";
  return spelling == field ? Kind::Real : Kind::Text;
}

// Words that no reader takes for another value, splits or trims.
bool needs_no_quotes(std::string_view text) {
  const auto is_letter = [](char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); };
  const auto is_plain = [&](char c) {
    return is_letter(c) || (c >= '0' && c <= '9') || std::string_view(" _-.@/:").find(c) != std::string_view::npos;
  };
  return !text.empty() && is_letter(text.front()) && text.back() != ' ' && text != "NULL" &&
         std::ranges::all_of(text, is_plain);
}

}  // namespace

CsvValue csv_value(std::string field, bool quoted, const CsvDialect& dialect) {
  if (field == dialect.null_text && (!quoted || dialect.quoted_null)) return {std::move(field), Kind::Null, quoted};
  if (!dialect.exact || quoted) return {std::move(field), Kind::Text, quoted};
  if (field.empty()) return {.kind = Kind::Null};
  if (auto bytes = bytes_between("x'", field, "'")) return {*std::move(bytes), Kind::Blob};
  if (auto bytes = bytes_between("CAST(x'", field, "' AS TEXT)")) return {*std::move(bytes), Kind::RawText};
  const Kind kind = kind_of_number(field);
  return {std::move(field), kind};
}

std::string exact_csv_field(const Json& value) {
  switch (value.kind()) {
    case Json::Kind::Null:
      return {};
    case Json::Kind::Boolean:  // from rqlite v10, which ignores `exact`
      return value.truth() ? "1" : "0";
    case Json::Kind::Number:
      if (std::isinf(std::strtod(value.text().c_str(), nullptr)))
        return value.text().starts_with('-') ? "-9e999" : "9e999";
      return value.text();
    case Json::Kind::String:
      return needs_no_quotes(value.text()) ? value.text() : enclosed(value.text(), '"');
    case Json::Kind::Array: {
      std::string bytes;
      for (const Json& element : value.elements()) bytes += static_cast<char>(std::stoi(element.text()));
      return "x'" + hex_of(bytes) + "'";
    }
    case Json::Kind::Object:
      return "x'" + hex_of(decode_base64(value["blob"].text()).value_or("")) + "'";
  }
  return {};
}

}  // namespace rq::shell
