#include "web/retry_after.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <ctime>
#include <optional>
#include <string>

namespace rq::web {
namespace {

using std::chrono::seconds;

// Since 1970. A recipient must accept all three formats (RFC 9110 section 5.6.7). The process never leaves the C
// locale, so the names of days and months are English.
std::optional<seconds> parse_http_date(std::string_view header) {
  const std::string text(header);
  for (const char* format : {"%a, %d %b %Y %H:%M:%S GMT", "%A, %d-%b-%y %H:%M:%S GMT", "%a %b %d %H:%M:%S %Y"}) {
    std::tm parts{};
    const char* const end = ::strptime(text.c_str(), format, &parts);
    if (end != nullptr && *end == '\0') return seconds(::timegm(&parts));
  }
  return std::nullopt;
}

}  // namespace

seconds retry_after(const Response& response, WallTime now) {
  const std::string_view value = response.header("Retry-After");
  if (value.empty()) return seconds(0);
  std::uint32_t count = 0;
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), count);
  if (end == value.data() + value.size()) return seconds(error == std::errc() ? count : UINT32_MAX);
  const std::optional<seconds> date = parse_http_date(value);
  if (!date) return seconds(0);
  const seconds sent =
      parse_http_date(response.header("Date")).value_or(std::chrono::floor<seconds>(now.time_since_epoch()));
  return std::max(*date - sent, seconds(0));
}

}  // namespace rq::web
