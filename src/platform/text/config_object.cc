#include "text/config_object.h"

#include <algorithm>

#include "base/duration.h"
#include "base/letters.h"

namespace rq::text {
namespace {

using std::chrono::nanoseconds;

}  // namespace

Result<> parse_config(std::string_view json, JsonDocument& document) {
  document = JsonDocument(json);
  if (const auto& error = document.error())
    return fail(Errc::BadRequest, error->reason + " At byte " + std::to_string(error->offset));
  if (!document.is_object()) return fail(Errc::BadRequest, "the configuration must be a JSON object");
  return {};
}

std::optional<nanoseconds> parse_duration(std::string_view text) { return parse_duration_with_days(text); }

JsonValue ConfigObject::find(std::string_view key) {
  known_.emplace_back(key);
  JsonValue found;
  for (const auto& [name, value] : object_.fields())
    if (equal_but_case(name, key) && !value.is_null()) found = value;
  return found;
}

Result<std::string> ConfigObject::text(std::string_view key) {
  const JsonValue value = find(key);
  if (!value) return std::string();
  if (!value.is_string()) return wrong(key, "a text");
  return value.text();
}

Result<std::string> ConfigObject::needed_text(std::string_view key) {
  RQ_TRY(std::string value, text(key));
  if (value.empty()) return fail(Errc::BadRequest, where_ + std::string(key) + " is missing");
  return value;
}

Result<bool> ConfigObject::flag(std::string_view key, bool standard) {
  const JsonValue value = find(key);
  if (!value) return standard;
  if (const auto given = value.as<bool>()) return *given;
  if (value.text() == "true") return true;  // out of a variable
  if (value.is_string() && (value.text() == "false" || value.text().empty())) return false;
  return wrong(key, "true or false");
}

Result<std::optional<nanoseconds>> ConfigObject::duration(std::string_view key) {
  const JsonValue value = find(key);
  if (!value) return std::optional<nanoseconds>();
  if (const auto count = value.as<std::int64_t>()) return std::optional(nanoseconds(*count));
  if (!value.is_string()) return wrong(key, "a duration such as \"5m\"");
  const std::optional<nanoseconds> parsed = parse_duration(value.text());
  if (parsed) return parsed;
  return fail(Errc::BadRequest, where_ + std::string(key) + ": invalid duration \"" + value.text() +
                                    "\"; use a value such as \"90s\", \"5m\", \"24h\" or \"30d\"");
}

std::unexpected<Error> ConfigObject::wrong(std::string_view key, std::string_view wanted) const {
  return fail(Errc::BadRequest, where_ + std::string(key) + " must be " + std::string(wanted));
}

void ConfigObject::name_unknown(std::vector<std::string>& remarks) const {
  for (const JsonField& member : object_.fields()) {
    const std::string_view name = member.name;
    const auto is_it = [name](const std::string& known) { return equal_but_case(known, name); };
    if (std::ranges::none_of(known_, is_it)) remarks.push_back("unknown key " + where_ + std::string(name));
  }
}

}  // namespace rq::text
