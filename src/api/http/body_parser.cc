#include "http/body_parser.h"

#include <rapidjson/error/error.h>
#include <rapidjson/reader.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstring>
#include <map>
#include <utility>

#include "base/go_text.h"
#include "base/strings.h"
#include "base/utf8.h"
#include "command/packed_parameters.h"

namespace rq::http {
namespace {

// Invalid UTF-8 becomes U+FFFD, one for each bad byte, as rqlite v10's JSON reader does.
std::string valid_utf8(std::string_view text) {
  if (is_utf8(text)) return std::string(text);
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const std::string_view sequence = text.substr(0, code_point(text).second);
    const bool valid = is_utf8(sequence);
    out += valid ? sequence : "\xef\xbf\xbd";
    text.remove_prefix(valid ? sequence.size() : 1);
  }
  return out;
}

bool is_ascii(std::string_view text) {
  std::uint64_t bits = 0;
  for (std::uint64_t word = 0; text.size() >= sizeof word; text.remove_prefix(sizeof word), bits |= word)
    std::memcpy(&word, text.data(), sizeof word);
  for (const char c : text) bits |= static_cast<unsigned char>(c);
  return (bits & 0x8080808080808080) == 0;
}

std::string clean(std::string_view text) { return is_ascii(text) ? std::string(text) : valid_utf8(text); }

bool is_hex(char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F'); }
int hex_value(char c) { return c <= '9' ? c - '0' : (c | 0x20) - 'a' + 10; }

// x'HEX' with white space around it, an even number of digits.
bool blob_text(std::string_view text, std::string& out) {
  text = rq::trimmed(text);
  if (text.size() < 3 || (text[0] != 'x' && text[0] != 'X') || text[1] != '\'' || text.back() != '\'') return false;
  text = text.substr(2, text.size() - 3);
  if (text.size() % 2 != 0 || !std::ranges::all_of(text, is_hex)) return false;
  out.clear();
  out.reserve(text.size() / 2);
  for (std::size_t i = 0; i < text.size(); i += 2)
    out += static_cast<char>(hex_value(text[i]) * 16 + hex_value(text[i + 1]));
  return true;
}

enum class Defect { None, NotRequest, Number, Type, TooLarge };

// Told of the JSON text by RapidJSON; false ends the reading. Where it stands in the array decides what is allowed.
class Handler {
 public:
  Handler(pb::Request& request, bool keep_empty, std::size_t bytes_max, Packing packing)
      : request_(request), keep_empty_(keep_empty), packing_(packing), bytes_left_(bytes_max) {}

  bool Null() { return value({}, "<nil>"); }
  bool Bool(bool flag) { return value({.kind = pb::Value::kInteger, .integer = flag ? 1 : 0}, "bool"); }
  bool RawNumber(const char* text, rapidjson::SizeType size, bool) { return number({text, size}); }
  bool String(const char* text, rapidjson::SizeType size, bool) { return string({text, size}); }
  // Not called with kParseNumbersAsStringsFlag, but the reader's interface wants them.
  bool Int(int) { return false; }
  bool Uint(unsigned) { return false; }
  bool Int64(std::int64_t) { return false; }
  bool Uint64(std::uint64_t) { return false; }
  bool Double(double) { return false; }

  bool StartArray() {
    ++depth_;
    if (depth_ == 1) return true;  // the list of statements
    if (depth_ == 2 && !in_object_) return begin_statement_list();
    if (!parameters_began_ || in_bytes_) return type_defect("[]interface {}");
    if (depth_ == 3 + (in_object_ ? 1 : 0)) {
      in_bytes_ = true;
      bytes_.clear();
      return true;
    }
    return type_defect("[]interface {}");
  }
  bool EndArray(rapidjson::SizeType) {
    --depth_;
    if (in_bytes_) {
      in_bytes_ = false;
      if (typed_ != Typed::No) return std::exchange(typed_, Typed::No) == Typed::Complete || type_defect_of_array();
      add_blob(std::exchange(bytes_, {}));
      return true;
    }
    if (depth_ == 1) {
      if (!sql_seen_) return not_request();
      end_statement();
      return true;
    }
    done_ = depth_ == 0;
    return !done_;  // what follows the list is not looked at
  }
  bool StartObject() {
    ++depth_;
    if (depth_ == 1 || depth_ == 2) return not_request();
    if (in_object_ || in_bytes_) return type_defect("map[string]interface {}");
    if (!parameters_began_) return not_request();
    in_object_ = true;
    named_.clear();
    return true;
  }
  bool Key(const char* text, rapidjson::SizeType size, bool) {
    key_ = clean({text, size});
    return true;
  }
  bool EndObject(rapidjson::SizeType) {
    --depth_;
    in_object_ = false;
    if (packing_ == Packing::None) return true;
    for (const pb::Parameter& parameter : statement_->parameters()) add(command::view_of(parameter));
    command::Parameters().Swap(statement_->mutable_parameters());
    return true;
  }

  bool done() const { return done_; }
  std::size_t elements() const { return elements_; }
  Defect defect() const { return defect_; }
  const std::string& detail() const { return detail_; }

 private:
  bool not_request() {
    defect_ = Defect::NotRequest;
    return false;
  }
  bool type_defect(std::string_view type) {
    if (depth_ <= 2) return not_request();
    defect_ = Defect::Type;
    detail_ = type;
    return false;
  }

  bool begin_statement_list() {
    statement_ = request_.add_statements();
    sql_seen_ = parameters_began_ = false;
    return true;
  }
  void end_statement() {
    ++elements_;
    if (statement_->sql().empty() && !keep_empty_) request_.mutable_statements()->RemoveLast();
    statement_ = nullptr;
    sql_seen_ = parameters_began_ = false;
  }

  // The members of an object are packed at its end, because a repeated name replaces the value given before.
  bool packs() const { return packing_ == Packing::Parameters && !in_object_; }

  pb::Parameter& next_parameter() {
    if (!in_object_) return *statement_->add_parameters();
    const auto [place, fresh] = named_.try_emplace(key_, statement_->parameters_size());
    pb::Parameter& parameter = fresh ? *statement_->add_parameters() : *statement_->mutable_parameters(place->second);
    parameter.set_name(key_);
    return parameter;
  }

  void add(command::ParameterView parameter) {
    if (packs()) return command::append_packed(*statement_->mutable_packed_parameters(), parameter);
    if (in_object_) parameter.name = key_;
    command::assign(next_parameter(), parameter);
  }
  void add_text(std::string_view text) {
    if (!packs()) return next_parameter().mutable_value()->set_text(clean(text));
    add({.kind = pb::Value::kText, .bytes = is_ascii(text) ? text : std::string_view(valid_utf8(text))});
  }
  void add_blob(std::string bytes) {
    if (!packs()) return next_parameter().mutable_value()->set_blob(std::move(bytes));
    add({.kind = pb::Value::kBlob, .bytes = bytes});
  }

  bool value(const command::ParameterView& parameter, std::string_view type) {
    if (in_bytes_) return type_defect(type);
    if (!parameters_began_) return not_request();
    add(parameter);
    return true;
  }

  // Before a string is copied. One that may be an encoded BLOB counts half, so that no valid request is refused.
  bool has_room_for(std::string_view text) {
    const std::size_t start = text.find_first_not_of(" \t\n\r\v\f");
    const bool hex = parameters_began_ && start != std::string_view::npos && text.substr(start + 1).starts_with('\'');
    const std::size_t bytes = hex || typed_ == Typed::Blob ? text.size() / 2 : text.size();
    if (bytes > bytes_left_) defect_ = Defect::TooLarge;
    bytes_left_ -= bytes;
    return defect_ == Defect::None;
  }

  bool string(std::string_view text) {
    if (!has_room_for(text)) return false;
    if (depth_ == 1) {
      statement_ = request_.add_statements();
      statement_->set_sql(clean(text));
      end_statement();
      return true;
    }
    if (depth_ == 0) return not_request();
    if (depth_ == 2 && !sql_seen_) {
      statement_->set_sql(clean(text));
      sql_seen_ = parameters_began_ = true;
      return true;
    }
    if (in_bytes_) return typed(text);
    std::string blob;
    if (blob_text(text, blob))
      add_blob(std::move(blob));
    else
      add_text(text);
    return true;
  }

  // A string in an array: ["text", TEXT], ["blob", BASE64], or ["real", "Infinity" or "-Infinity"].
  bool typed(std::string_view text) {
    const Typed type = std::exchange(typed_, Typed::Complete);
    if (type == Typed::No && bytes_.empty()) {
      typed_ = text == "text" ? Typed::Text : text == "blob" ? Typed::Blob : text == "real" ? Typed::Real : Typed::No;
      return typed_ != Typed::No || type_defect("string");
    }
    if (type == Typed::Text) {
      add_text(text);
    } else if (std::optional<std::string> blob = type == Typed::Blob ? decode_base64(text) : std::nullopt) {
      add_blob(*std::move(blob));
    } else if (type == Typed::Real && (text == "Infinity" || text == "-Infinity")) {
      add({.kind = pb::Value::kReal, .real = text == "Infinity" ? HUGE_VAL : -HUGE_VAL});
    } else {
      return type_defect("string");
    }
    return true;
  }
  bool type_defect_of_array() {
    ++depth_;
    return type_defect("string");
  }

  bool number(std::string_view text) {
    if (in_bytes_) return typed_ == Typed::No ? byte(text) : type_defect("string");
    if (!parameters_began_) return not_request();
    if (const auto integer = to_number<std::int64_t>(text)) {
      add({.kind = pb::Value::kInteger, .integer = *integer});
      return true;
    }
    double real = 0;
    const auto parsed = std::from_chars(text.data(), text.data() + text.size(), real);
    if (parsed.ec == std::errc::result_out_of_range) {
      // Too small is zero, too large is no number.
      real = std::strtod(std::string(text).c_str(), nullptr);
      if (std::isinf(real)) {
        defect_ = Defect::Number;
        detail_ = text;
        return false;
      }
    }
    add({.kind = pb::Value::kReal, .real = real});
    return true;
  }

  bool byte(std::string_view text) {
    const auto number = to_number<std::uint8_t>(text);
    if (!number) return type_defect(text);
    bytes_ += static_cast<char>(*number);
    return true;
  }

  pb::Request& request_;
  const bool keep_empty_;
  const Packing packing_;
  std::size_t bytes_left_;
  pb::Statement* statement_ = nullptr;
  enum class Typed : std::uint8_t { No, Text, Blob, Real, Complete } typed_ = Typed::No;  // the array being read
  std::size_t elements_ = 0;
  int depth_ = 0;
  bool sql_seen_ = false, parameters_began_ = false, in_object_ = false, in_bytes_ = false, done_ = false;
  std::string key_, bytes_, detail_;
  std::map<std::string, int> named_;
  Defect defect_ = Defect::None;
};

// Escapes of lone surrogates can't be read as UTF-16; rqlite v10 makes them U+FFFD.
void mend_surrogates(std::string& body) {
  const auto unit = [&](std::size_t at) -> int {
    if (at + 6 > body.size() || body[at] != '\\' || body[at + 1] != 'u') return -1;
    const auto value = to_number<std::uint16_t>(std::string_view(body).substr(at + 2, 4), 16);
    return value ? *value : -1;
  };
  for (std::size_t at = body.find("\\"); at != std::string::npos; at = body.find("\\", at)) {
    const int first = unit(at);
    if (first < 0) {
      at += 2;
      continue;
    }
    const bool high = first >= 0xd800 && first <= 0xdbff;
    const int second = high ? unit(at + 6) : -1;
    if (high && second >= 0xdc00 && second <= 0xdfff) {
      at += 12;
      continue;
    }
    if (first >= 0xd800 && first <= 0xdfff) body.replace(at, 6, "\\ufffd");
    at += 6;
  }
}

// The number that ends at or behind `at`.
std::string number_at(const std::string& body, std::size_t at) {
  const auto of_number = [&](std::size_t i) {
    return i < body.size() && std::string_view("0123456789+-.eE").find(body[i]) != std::string_view::npos;
  };
  std::size_t begin = std::min(at, body.size() - 1);
  while (begin > 0 && !of_number(begin)) --begin;
  std::size_t end = begin + 1;
  while (begin > 0 && of_number(begin - 1)) --begin;
  while (of_number(end)) ++end;
  return body.substr(begin, end - begin);
}

Result<std::size_t> parse(std::string& body, pb::Request& request, bool keep_empty, std::size_t bytes_max,
                          Packing packing) {
  using namespace rapidjson;
  if (body.find("\\u") != std::string::npos || body.find("\\U") != std::string::npos) mend_surrogates(body);
  Handler handler(request, keep_empty, bytes_max, packing);
  Reader reader;
  InsituStringStream stream(body.data());
  // Recursion is safe: the handler refuses a fifth level of nesting.
  constexpr unsigned kFlags = kParseInsituFlag | kParseNumbersAsStringsFlag | kParseStopWhenDoneFlag;
  const ParseResult parsed = reader.Parse<kFlags>(stream, handler);
  if (handler.done()) return handler.elements();
  if (!parsed.IsError()) return fail(Errc::BadRequest, "invalid request");
  if (parsed.Code() == kParseErrorNumberTooBig)
    return fail(Errc::BadRequest, "invalid number " + number_at(body, parsed.Offset()));
  switch (handler.defect()) {
    case Defect::NotRequest:
      return fail(Errc::BadRequest, "invalid request");
    case Defect::Number:
      return fail(Errc::BadRequest, "invalid number " + handler.detail());
    case Defect::Type:
      return fail(Errc::BadRequest, "unsupported type " + handler.detail());
    case Defect::TooLarge:
      return fail(write_too_large());
    case Defect::None:
      break;
  }
  return fail(Errc::BadRequest, "invalid JSON body");
}

}  // namespace

Error write_too_large() {
  return {Errc::TooLarge, "the request exceeds the maximum size of a Raft log entry; split it into smaller requests"};
}

Result<std::size_t> parse_statements(std::string& body, pb::Request& request, std::size_t bytes_max, Packing packing) {
  return parse(body, request, false, bytes_max, packing);
}
Result<std::size_t> parse_all_statements(std::string& body, pb::Request& request, Packing packing) {
  return parse(body, request, true, SIZE_MAX, packing);
}

}  // namespace rq::http
