#include "http/dry_run.h"

#include <string>

#include "base/json_reader.h"
#include "base/letters.h"
#include "http/request_target.h"

namespace rq::http {
namespace {

// Without decoding the values, which are most of a query.
bool may_name_dry_run(std::string_view query) {
  for (std::size_t at = 0; at < query.size();) {
    const std::string_view pair = query.substr(at, query.find('&', at) - at), name = pair.substr(0, pair.find('='));
    if (name.find('%') != std::string_view::npos || mentions_dry_run(name)) return true;
    at += pair.size() + 1;
  }
  return false;
}

std::optional<bool> dry_run_parameter(std::string_view query) {
  if (!may_name_dry_run(query)) return std::nullopt;
  std::optional<bool> found;
  for (const auto& [name, value] : parse_query(query).value_or(QueryPairs()))
    if (mentions_dry_run(name)) found = found.value_or(false) || (value != "0" && !equal_but_case(value, "false"));
  return found;
}

}  // namespace

bool mentions_dry_run(std::string_view text) {
  constexpr std::string_view kWord = "dryrun";
  std::size_t matched = 0;
  for (const char c : text) {
    if (c == '_' || c == '-') continue;
    const char letter = lower_letter(c);
    matched = letter == kWord[matched] ? matched + 1 : letter == kWord.front() ? 1 : 0;
    if (matched == kWord.size()) return true;
  }
  return false;
}

bool asks_for_dry_run(std::string_view query) { return dry_run_parameter(query).value_or(false); }

std::optional<bool> dry_run_field(std::string_view body) {
  constexpr std::size_t kBodyMax = 4096;
  if (body.size() > kBodyMax || body.starts_with('[') || !mentions_dry_run(body)) return std::nullopt;
  const JsonDocument json(body);
  const bool is_form = body.find_first_of(" \t\n(") == std::string_view::npos;
  if (!json.is_object()) return is_form ? dry_run_parameter(body) : std::nullopt;
  std::optional<bool> found;
  for (const auto& [name, value] : json.fields())
    if (mentions_dry_run(name.data())) found = found.value_or(false) || value.as<bool>().value_or(!value.is_null());
  return found;
}

}  // namespace rq::http
