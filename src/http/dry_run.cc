#include "http/dry_run.h"

#include <rapidjson/document.h>

#include <algorithm>
#include <string>

#include "base/letters.h"
#include "http/request_target.h"

namespace rq::http {

bool mentions_dry_run(std::string_view text) {
  std::string letters = lower_case(text);
  std::erase_if(letters, [](char c) { return c == '_' || c == '-'; });
  return letters.find("dryrun") != std::string::npos;
}

bool asks_for_dry_run(std::string_view query) {
  const Result<QueryPairs> pairs = parse_query(query);
  return pairs && std::ranges::any_of(*pairs, [](const auto& pair) {
           return mentions_dry_run(pair.first) && pair.second != "0" && !equal_but_case(pair.second, "false");
         });
}

bool has_dry_run_field(std::string_view body) {
  constexpr std::size_t kBodyMax = 4096;
  if (body.size() > kBodyMax || body.starts_with('[') || !mentions_dry_run(body)) return false;
  rapidjson::Document json;
  json.Parse<rapidjson::kParseIterativeFlag>(body.data(), body.size());
  if (!json.IsObject()) return body.find_first_of(" \t\n(") == std::string_view::npos && asks_for_dry_run(body);
  return std::any_of(json.MemberBegin(), json.MemberEnd(), [](const auto& field) {
    return mentions_dry_run(field.name.GetString()) && !field.value.IsFalse() && !field.value.IsNull();
  });
}

}  // namespace rq::http
