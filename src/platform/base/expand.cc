#include "base/expand.h"

#include <algorithm>

namespace rq {
namespace {

bool is_digit(char c) { return c >= '0' && c <= '9'; }
bool is_word(char c) { return is_digit(c) || c == '_' || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); }
bool is_special(char c) { return is_digit(c) || std::string_view("*#$@!?-").find(c) != std::string_view::npos; }
bool is_hex(char c) { return is_digit(c) || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F'); }

struct Variable {
  std::string name;
  std::size_t size = 0;  // of the text that it takes behind the "$"; 0: there is none
};

Variable variable_at(std::string_view text) {
  if (text.empty()) return {};
  if (text.front() == '{') {
    const std::size_t end = text.find_first_of("}\"\n");
    if (end == std::string_view::npos || text[end] != '}') return {};
    return {std::string(text.substr(1, end - 1)), end + 1};
  }
  if (is_special(text.front())) return {std::string(text.substr(0, 1)), 1};
  const auto size = static_cast<std::size_t>(std::ranges::find_if_not(text, is_word) - text.begin());
  return {std::string(text.substr(0, size)), size};
}

// Whether it may stand between the quotes of a JSON string as it is.
bool fits_string(std::string_view value) {
  for (std::size_t at = 0; at < value.size(); ++at) {
    if (static_cast<unsigned char>(value[at]) < 0x20 || value[at] == '"') return false;
    if (value[at] != '\\') continue;
    if (++at == value.size() || std::string_view("\"\\/bfnrtu").find(value[at]) == std::string_view::npos) return false;
    if (value[at] != 'u') continue;
    const std::string_view digits = value.substr(at + 1, 4);
    if (digits.size() < 4 || !std::ranges::all_of(digits, is_hex)) return false;
    at += 4;
  }
  return true;
}

void append_escaped(std::string& out, std::string_view value) {
  static constexpr char kHex[] = "0123456789abcdef";
  for (const char c : value) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte < 0x20)
      out.append("\\u00").append({kHex[byte >> 4], kHex[byte & 15]});
    else
      out.append(c == '"' || c == '\\' ? "\\" : "").push_back(c);
  }
}

}  // namespace

Expanded expand_variables(std::string_view json, const std::function<const char*(const char* name)>& value_of) {
  Expanded out;
  bool in_string = false;
  for (std::size_t at = 0; at < json.size(); ++at) {
    const Variable variable = json[at] == '$' ? variable_at(json.substr(at + 1)) : Variable();
    if (variable.size == 0) {
      if (json[at] == '"') in_string = !in_string;
      out.json += json[at];
      if (in_string && json[at] == '\\' && at + 1 < json.size()) out.json += json[++at];
      continue;
    }
    at += variable.size;
    const char* value = variable.name.empty() ? nullptr : value_of(variable.name.c_str());
    if (value == nullptr)
      out.unset.push_back(variable.name);
    else if (in_string && !fits_string(value))
      append_escaped(out.json, value);
    else
      out.json += value;
  }
  return out;
}

}  // namespace rq
