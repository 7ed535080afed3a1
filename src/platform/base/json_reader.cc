#include "base/json_reader.h"

#include <rapidjson/document.h>
#include <rapidjson/error/en.h>
#include <rapidjson/writer.h>

#include <cstdint>
#include <type_traits>

#include "base/assert.h"
#include "base/go_json.h"

namespace rq {
namespace {

std::string_view view_of(const rapidjson::Value& string) { return {string.GetString(), string.GetStringLength()}; }

}  // namespace

bool JsonValue::is_null() const { return value_ != nullptr && value_->IsNull(); }
bool JsonValue::is_number() const { return value_ != nullptr && value_->IsNumber(); }
bool JsonValue::is_string() const { return value_ != nullptr && value_->IsString(); }
bool JsonValue::is_array() const { return value_ != nullptr && value_->IsArray(); }
bool JsonValue::is_object() const { return value_ != nullptr && value_->IsObject(); }

template <class T>
std::optional<T> JsonValue::as() const {
  if constexpr (std::is_same_v<T, std::string>) {
    if (is_string()) return T(view_of(*value_));
  } else if constexpr (std::is_same_v<T, double>) {
    if (is_number()) return value_->GetDouble();
  } else {
    if (value_ != nullptr && value_->Is<T>()) return value_->Get<T>();
  }
  return std::nullopt;
}
template std::optional<bool> JsonValue::as() const;
template std::optional<std::string> JsonValue::as() const;
template std::optional<double> JsonValue::as() const;
template std::optional<std::int32_t> JsonValue::as() const;
template std::optional<std::uint32_t> JsonValue::as() const;
template std::optional<std::int64_t> JsonValue::as() const;
template std::optional<std::uint64_t> JsonValue::as() const;

const char* JsonValue::c_str() const { return is_string() ? value_->GetString() : ""; }

JsonValue JsonValue::operator[](std::string_view name) const {
  if (!is_object()) return {};
  for (const auto& field : value_->GetObject())
    if (view_of(field.name) == name) return JsonValue(&field.value);
  return {};
}

JsonValue JsonValue::front() const { return JsonValue(is_array() && !value_->Empty() ? value_->Begin() : nullptr); }

std::size_t JsonValue::size() const {
  if (is_array()) return value_->Size();
  return is_object() ? value_->MemberCount() : 0;
}

std::vector<JsonValue> JsonValue::elements() const {
  std::vector<JsonValue> out;
  if (!is_array()) return out;
  out.reserve(size());
  for (const rapidjson::Value& element : value_->GetArray()) out.push_back(JsonValue(&element));
  return out;
}

std::vector<JsonField> JsonValue::fields() const {
  std::vector<JsonField> out;
  if (!is_object()) return out;
  out.reserve(size());
  for (const auto& field : value_->GetObject()) out.push_back({view_of(field.name), JsonValue(&field.value)});
  return out;
}

std::string JsonValue::json() const {
  RQ_ASSERT(value_ != nullptr);
  rapidjson::StringBuffer buffer;
  rapidjson::Writer writer(buffer);
  value_->Accept(writer);
  return buffer.GetString();
}

std::string JsonValue::go_mismatch(const std::string& into) const {
  RQ_ASSERT(value_ != nullptr);
  return json_mismatch(*value_, into);
}

JsonDocument::JsonDocument(std::string_view text, Parser parser) : document_(std::make_unique<rapidjson::Document>()) {
  switch (parser) {
    case Parser::Iterative:
      document_->Parse<rapidjson::kParseIterativeFlag>(text.data(), text.size());
      break;
    case Parser::FirstValue:
      document_->Parse<rapidjson::kParseIterativeFlag | rapidjson::kParseStopWhenDoneFlag>(text.data(), text.size());
      break;
    case Parser::Recursive:
      document_->Parse(text.data(), text.size());
      break;
  }
  if (!document_->HasParseError()) {
    value_ = document_.get();
    return;
  }
  const rapidjson::ParseErrorCode code = document_->GetParseError();
  const std::size_t offset = document_->GetErrorOffset();
  error_ = SyntaxError{offset, rapidjson::GetParseError_En(code), json_problem(text, code, offset)};
}

JsonDocument::JsonDocument() = default;
JsonDocument::JsonDocument(JsonDocument&&) noexcept = default;
JsonDocument& JsonDocument::operator=(JsonDocument&&) noexcept = default;
JsonDocument::~JsonDocument() = default;

}  // namespace rq
