// Recognizes a request for a dry run, so that a route without one can refuse it instead of making the change. Pure.
#pragma once

#include <string_view>

namespace rq::http {

inline constexpr std::string_view kNoDryRun =
    "this route does not support dry_run, so nothing was executed; remove dry_run to make the change";

// Whether the text contains dry_run in any spelling, such as dry-run or dryRun.
bool mentions_dry_run(std::string_view text);

// Whether the query string has such a parameter with a value other than false or 0.
bool asks_for_dry_run(std::string_view query);

}  // namespace rq::http
