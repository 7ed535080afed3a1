#include "text/config_object.h"

#include <rapidjson/error/en.h>

#include <algorithm>

#include "base/duration.h"
#include "base/letters.h"

namespace rq::text {
namespace {

using rapidjson::Value;
using std::chrono::nanoseconds;

}  // namespace

Result<> parse_config(std::string_view json, rapidjson::Document& document) {
  document.Parse<rapidjson::kParseIterativeFlag>(json.data(), json.size());
  if (document.HasParseError())
    return fail(Errc::BadRequest, std::string(rapidjson::GetParseError_En(document.GetParseError())) + " At byte " +
                                      std::to_string(document.GetErrorOffset()));
  if (!document.IsObject()) return fail(Errc::BadRequest, "the configuration must be a JSON object");
  return {};
}

std::optional<nanoseconds> parse_duration(std::string_view text) { return parse_duration_with_days(text); }

const Value* ConfigObject::find(std::string_view key) {
  known_.emplace_back(key);
  const Value* found = nullptr;
  for (const auto& member : object_.GetObject())
    if (equal_but_case(text_of(member.name), key) && !member.value.IsNull()) found = &member.value;
  return found;
}

Result<std::string> ConfigObject::text(std::string_view key) {
  const Value* const value = find(key);
  if (value == nullptr) return std::string();
  if (!value->IsString()) return wrong(key, "a text");
  return std::string(text_of(*value));
}

Result<std::string> ConfigObject::needed_text(std::string_view key) {
  RQ_TRY(std::string value, text(key));
  if (value.empty()) return fail(Errc::BadRequest, where_ + std::string(key) + " is missing");
  return value;
}

Result<bool> ConfigObject::flag(std::string_view key, bool standard) {
  const Value* const value = find(key);
  if (value == nullptr) return standard;
  if (value->IsBool()) return value->GetBool();
  if (value->IsString() && text_of(*value) == "true") return true;  // out of a variable
  if (value->IsString() && (text_of(*value) == "false" || text_of(*value).empty())) return false;
  return wrong(key, "true or false");
}

Result<std::optional<nanoseconds>> ConfigObject::duration(std::string_view key) {
  const Value* const value = find(key);
  if (value == nullptr) return std::optional<nanoseconds>();
  if (value->IsInt64()) return std::optional(nanoseconds(value->GetInt64()));
  if (!value->IsString()) return wrong(key, "a duration such as \"5m\"");
  const std::optional<nanoseconds> parsed = parse_duration(text_of(*value));
  if (parsed) return parsed;
  return fail(Errc::BadRequest, where_ + std::string(key) + ": invalid duration \"" + std::string(text_of(*value)) +
                                    "\"; use a value such as \"90s\", \"5m\", \"24h\" or \"30d\"");
}

tl::unexpected<Error> ConfigObject::wrong(std::string_view key, std::string_view wanted) const {
  return fail(Errc::BadRequest, where_ + std::string(key) + " must be " + std::string(wanted));
}

void ConfigObject::name_unknown(std::vector<std::string>& remarks) const {
  for (const auto& member : object_.GetObject()) {
    const std::string_view name = text_of(member.name);
    const auto is_it = [name](const std::string& known) { return equal_but_case(known, name); };
    if (std::ranges::none_of(known_, is_it)) remarks.push_back("unknown key " + where_ + std::string(name));
  }
}

}  // namespace rq::text
