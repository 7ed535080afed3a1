// Typed access to a JSON text. Pure.
//
// A lookup never fails. An absent field, or a field of something that is not an object, is a missing value, which has
// no type. Lookups can therefore be chained, and the caller checks only the result:
//
//   const JsonDocument document(text);
//   const std::optional<std::uint32_t> port = document["server"]["port"].as<std::uint32_t>();
#pragma once

#include <rapidjson/fwd.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace rq {

struct JsonField;

// Refers to a part of a JsonDocument, which must outlive it.
class JsonValue {
 public:
  JsonValue() = default;  // missing

  explicit operator bool() const { return value_ != nullptr; }  // also true for null
  bool is_null() const;
  bool is_number() const;
  bool is_string() const;
  bool is_array() const;
  bool is_object() const;

  // T is bool, std::string, double, or an integer of 32 or 64 bits. nullopt: the value has another type, or does not
  // fit. Every number is a double, but 1.0 and 1e3 are not integers.
  template <class T>
  std::optional<T> as() const;
  // Instead of nullopt, returns T() and clears `valid`, so that one check covers many fields.
  template <class T>
  T required(bool& valid) const {
    std::optional<T> value = as<T>();
    valid = valid && value.has_value();
    return std::move(value).value_or(T());
  }
  // Both are empty unless this is a string. text() includes embedded NULs.
  std::string text() const { return as<std::string>().value_or(""); }
  const char* c_str() const;

  JsonValue operator[](std::string_view name) const;  // the first field with exactly this name
  JsonValue front() const;                            // the first element of an array
  std::size_t size() const;                           // of an array or object; otherwise 0
  std::vector<JsonValue> elements() const;            // empty unless this is an array
  std::vector<JsonField> fields() const;              // in order, with duplicates; empty unless this is an object

  // These two require that the value is not missing.
  std::string json() const;                                // without whitespace
  std::string go_mismatch(const std::string& into) const;  // see json_mismatch() in go_json.h

 private:
  friend class JsonDocument;
  explicit JsonValue(const rapidjson::Value* value) : value_(value) {}

  const rapidjson::Value* value_ = nullptr;
};

struct JsonField {
  std::string_view name;  // followed by a NUL
  JsonValue value;
};

// Owns a parsed text, and is its top-level value. After a syntax error that value is missing.
class JsonDocument : public JsonValue {
 public:
  enum class Parser {
    Iterative,   // nesting uses no stack
    FirstValue,  // the same, but ignores what follows the first value, as Go's json.Decoder does
    Recursive,   // accepts the same texts as Iterative, but describes some errors differently; for trusted files only
  };
  struct SyntaxError {
    std::size_t offset = 0;
    std::string reason;     // "Invalid value."
    std::string go_reason;  // "invalid character 'x' looking for beginning of value"
  };

  JsonDocument();
  explicit JsonDocument(std::string_view text, Parser parser = Parser::Iterative);
  JsonDocument(JsonDocument&&) noexcept;  // values that refer to the document stay valid
  JsonDocument& operator=(JsonDocument&&) noexcept;
  ~JsonDocument();

  const std::optional<SyntaxError>& error() const { return error_; }

 private:
  std::unique_ptr<rapidjson::Document> document_;
  std::optional<SyntaxError> error_;
};

}  // namespace rq
