#include "shell/change_text.h"

#include <cstddef>
#include <string_view>

namespace rq::shell {
namespace {

constexpr std::size_t kShown = 60;  // bytes of a value

// With quotes, so that a text can be told from a number.
std::string value_text(const Json& value) {
  if (value.is(Json::Kind::Null)) return "NULL";
  if (!value.is(Json::Kind::String)) return value.text();
  std::string out = "'";
  const std::string& text = value.text();
  std::size_t end = std::min(text.size(), kShown);
  while (end < text.size() && (static_cast<unsigned char>(text[end]) & 0xC0U) == 0x80U) --end;  // between characters
  for (const char c : std::string_view(text).substr(0, end)) {
    if (c == '\n')
      out += "\\n";
    else
      out += static_cast<unsigned char>(c) < 0x20 || c == 0x7f ? '?' : c;
  }
  return out + (end < text.size() ? "...'" : "'");
}

std::string row_text(const Json& event) {
  const Json& before = event["before"];
  const Json& after = event["after"];
  const bool updated = event["op"].text() == "UPDATE";
  const bool has_id = event.has("new_row_id") || event.has("old_row_id");
  std::string out;
  for (const auto& [name, value] : (event.has("after") ? after : before).members()) {
    const std::string now = value_text(value);
    std::string text = name + "=" + now;
    if (updated) {
      const Json& old = before[name];
      const bool same = old.kind() == value.kind() && old.text() == value.text();
      if (same && has_id) continue;  // else the other columns say which row it is
      if (!same) text = name + "=" + value_text(old) + " -> " + now;
    }
    out += (out.empty() ? "" : ", ") + text;
  }
  return out.empty() ? "same values" : out;
}

std::string id_text(const Json& event) {
  const std::string& before = event["old_row_id"].text();
  const std::string& after = event["new_row_id"].text();
  if (before.empty() && after.empty()) return {};
  if (before.empty() || after.empty() || before == after) return " #" + (after.empty() ? before : after);
  return " #" + before + " -> #" + after;
}

}  // namespace

std::string change_text(const Json& element, const std::string& time) {
  std::string out;
  if (element.has("reset"))
    out += time + " some changes are not available on this node: " + element["reset"].text() + "\n";
  for (const Json& event : element["events"].elements())
    out += time + " " + event["op"].text() + " " + event["table"].text() + id_text(event) + ": " + row_text(event) +
           "\n";
  if (element["schema"].truth()) out += time + " the schema was changed\n";
  return out;
}

}  // namespace rq::shell
