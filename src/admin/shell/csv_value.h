// The value that a CSV field stands for, and the field that stands for a value. Pure.
//
// In an ordinary file every field is text. The exact format (docs/reference/import-export.md) also has the other
// storage classes. console/web/lib/export.js and csv.js implement the same format.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "shell/json.h"

namespace rq::shell {

struct CsvValue {
  enum class Kind : std::uint8_t {
    Text,
    Null,
    Integer,
    Real,     // infinity is 9e999 or -9e999
    Blob,     // `text` has its bytes
    RawText,  // text that need not be UTF-8
  };
  std::string text;
  Kind kind = Kind::Text;
  bool quoted = false;

  bool operator==(const CsvValue&) const = default;
};

struct CsvDialect {
  bool exact = false;
  std::optional<std::string> null_text;  // fields with this text are NULL
  bool quoted_null = true;               // also if they are quoted
};

CsvValue csv_value(std::string field, bool quoted, const CsvDialect& dialect);

// `value` is a cell of a response to a request with `exact` and `blob_array`.
std::string exact_csv_field(const Json& value);

}  // namespace rq::shell
