#include "http/dry_run.h"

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

}  // namespace rq::http
