#include "base/go_json.h"

#include "base/hex.h"

namespace rq {
namespace {

std::string quoted(char c) {
  if (c == '\'') return "'\\''";
  if (c == '"') return "'\"'";
  if (static_cast<unsigned char>(c) >= 0x20 && static_cast<unsigned char>(c) < 0x7f) return std::string("'") + c + "'";
  return "'\\x" + hex_of({&c, 1}) + "'";
}

std::string_view place_of(rapidjson::ParseErrorCode code) {
  switch (code) {
    case rapidjson::kParseErrorObjectMissName:
      return "looking for beginning of object key string";
    case rapidjson::kParseErrorObjectMissColon:
      return "after object key";
    case rapidjson::kParseErrorObjectMissCommaOrCurlyBracket:
      return "after object key:value pair";
    case rapidjson::kParseErrorArrayMissCommaOrSquareBracket:
      return "after array element";
    case rapidjson::kParseErrorStringUnicodeEscapeInvalidHex:
    case rapidjson::kParseErrorStringUnicodeSurrogateInvalid:
    case rapidjson::kParseErrorStringEscapeInvalid:
      return "in string escape code";
    case rapidjson::kParseErrorStringMissQuotationMark:
    case rapidjson::kParseErrorStringInvalidEncoding:
      return "in string literal";
    case rapidjson::kParseErrorNumberMissFraction:
    case rapidjson::kParseErrorNumberMissExponent:
      return "in numeric literal";
    case rapidjson::kParseErrorDocumentRootNotSingular:
      return "after top-level value";
    default:
      return "looking for beginning of value";
  }
}

std::string_view type_name(const rapidjson::Value& value) {
  switch (value.GetType()) {
    case rapidjson::kStringType:
      return "string";
    case rapidjson::kNumberType:
      return "number";
    case rapidjson::kObjectType:
      return "object";
    case rapidjson::kArrayType:
      return "array";
    case rapidjson::kTrueType:
    case rapidjson::kFalseType:
      return "bool";
    case rapidjson::kNullType:
      return "null";
  }
  return "value";
}

}  // namespace

std::string json_problem(std::string_view text, rapidjson::ParseErrorCode code, std::size_t at) {
  if (at >= text.size()) return "unexpected end of JSON input";
  return "invalid character " + quoted(text[at]) + " " + std::string(place_of(code));
}

std::string json_mismatch(const rapidjson::Value& value, const std::string& into) {
  return "json: cannot unmarshal " + std::string(type_name(value)) + " into Go " + into;
}

}  // namespace rq
