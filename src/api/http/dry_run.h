// Recognizes a request for a dry run, so that a route without one can refuse it instead of making the change. Pure.
#pragma once

#include <optional>
#include <string_view>

namespace rq::http {

inline constexpr std::string_view kNoDryRun =
    "this route does not support dry_run, so nothing was executed; remove dry_run to make the change";

inline constexpr std::string_view kDryRunInBody = "dry_run belongs in the URL, not in the body; nothing was executed";

// Whether the text contains dry_run in any spelling, such as dry-run or dryRun.
bool mentions_dry_run(std::string_view text);

// Whether the query string has such a parameter with a value other than false or 0.
bool asks_for_dry_run(std::string_view query);

// The value of such a field, if the body is a small JSON object or form that has one. SQL in a body never counts.
std::optional<bool> dry_run_field(std::string_view body);

}  // namespace rq::http
