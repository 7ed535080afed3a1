#include "archive/stamps.h"

#include <algorithm>
#include <array>
#include <cstdio>

namespace rq::archive {
namespace {

using namespace std::chrono;

constexpr std::size_t kDigits = 14;

// Where the last element begins.
std::size_t base_of(std::string_view name) {
  const std::size_t slash = name.rfind('/');
  return slash == std::string_view::npos ? 0 : slash + 1;
}

std::optional<WallTime> parse(std::string_view digits) {
  if (digits.find_first_not_of("0123456789") != std::string_view::npos) return std::nullopt;
  const auto two = [digits](std::size_t at) { return (digits[at] - '0') * 10 + (digits[at + 1] - '0'); };
  const year_month_day date(year(two(0) * 100 + two(2)), month(static_cast<unsigned>(two(4))),
                            day(static_cast<unsigned>(two(6))));
  if (!date.ok() || two(8) > 23 || two(10) > 59 || two(12) > 60) return std::nullopt;
  if (sys_days(date) >= floor<days>(WallTime::max()) || date.year() < year(1970)) return std::nullopt;
  return WallTime(sys_days(date)) + hours(two(8)) + minutes(two(10)) + seconds(two(12));
}

}  // namespace

std::string stamped(std::string_view name, WallTime time) {
  const auto day = floor<days>(time);
  const year_month_day date(day);
  const hh_mm_ss clock(floor<seconds>(time - day));
  std::array<char, 64> stamp{};
  std::snprintf(stamp.data(), stamp.size(), "%04d%02u%02u%02d%02d%02d_", static_cast<int>(date.year()),
                static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                static_cast<int>(clock.hours().count()), static_cast<int>(clock.minutes().count()),
                static_cast<int>(clock.seconds().count()));
  return std::string(name).insert(base_of(name), stamp.data());
}

std::optional<WallTime> stamp_of(std::string_view file, std::string_view name) {
  const std::size_t base = base_of(name);
  if (file.size() != name.size() + kDigits + 1 || file.substr(0, base) != name.substr(0, base)) return std::nullopt;
  if (file[base + kDigits] != '_' || file.substr(base + kDigits + 1) != name.substr(base)) return std::nullopt;
  return parse(file.substr(base, kDigits));
}

Result<std::vector<StoredFile>> stamped_files(Storage& place, std::string_view name, nanoseconds timeout) {
  // Years begin with a 2: that leaves out most of what else is there.
  RQ_TRY(std::vector<StoredFile> files, place.list_prefix(std::string(name.substr(0, base_of(name))) + "2", timeout));
  std::erase_if(files, [name](const StoredFile& file) { return !stamp_of(file.name, name); });
  std::ranges::sort(files, std::greater(), &StoredFile::name);
  // A file that is listed twice must not pass for its own successor.
  files.erase(std::ranges::unique(files, {}, &StoredFile::name).begin(), files.end());
  return files;
}

}  // namespace rq::archive
