// Writes compact JSON with Go's escaping, in the order of the calls. For sorted fields, use JsonTree. Pure.
#pragma once

#include <concepts>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/go_text.h"

namespace rq {

inline std::string json_string(std::string_view text) {
  std::string out;
  append_json_string(out, text);
  return out;
}

class JsonObject {
 public:
  JsonObject& raw(std::string_view name, std::string_view json) {
    if (out_.size() > 1) out_ += ',';
    append_json_string(out_, name);
    out_.append(":").append(json);
    return *this;
  }
  JsonObject& text(std::string_view name, std::string_view value) { return raw(name, json_string(value)); }
  JsonObject& number(std::string_view name, std::integral auto value) { return raw(name, std::to_string(value)); }
  JsonObject& flag(std::string_view name, bool value) { return raw(name, value ? "true" : "false"); }
  // These omit the field if the value is empty or 0.
  JsonObject& text_if_any(std::string_view name, std::string_view value) {
    return value.empty() ? *this : text(name, value);
  }
  JsonObject& number_if_any(std::string_view name, std::uint64_t value) {
    return value == 0 ? *this : number(name, value);
  }
  std::string json() const { return out_ + '}'; }

 private:
  std::string out_ = "{";
};

class JsonArray {
 public:
  void raw(std::string_view json) { out_.append(out_.size() > 1 ? "," : "").append(json); }
  void add(const JsonObject& object) { raw(object.json()); }
  std::string json() const { return out_ + ']'; }

 private:
  std::string out_ = "[";
};

template <class Strings>
std::string json_strings(const Strings& strings) {
  JsonArray array;
  for (const auto& text : strings) array.raw(json_string(text));
  return array.json();
}

}  // namespace rq
