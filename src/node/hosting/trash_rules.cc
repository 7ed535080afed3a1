#include "hosting/trash_rules.h"

#include "base/go_text.h"
#include "base/strings.h"

namespace rq::hosting {
namespace {

constexpr std::size_t kIdDigits = 16;
constexpr std::uint64_t kKeptSeconds = std::uint64_t{24} * 3600;

}  // namespace

// From the end, because the name of a database can contain hyphens.
std::optional<TrashEntry> TrashEntry::parse(std::string_view file_name) {
  const std::size_t last = file_name.rfind('-');
  if (last == std::string_view::npos || last <= kIdDigits + 1) return std::nullopt;
  const std::size_t first = last - kIdDigits - 1;
  const auto id = to_number<std::uint64_t>(file_name.substr(first + 1, kIdDigits), 16);
  const auto seconds = to_number<std::uint64_t>(file_name.substr(last + 1), 10);
  if (file_name[first] != '-' || !id || !seconds) return std::nullopt;
  return TrashEntry{.database = std::string(file_name.substr(0, first)), .id = *id, .unix_seconds = *seconds};
}

std::string TrashEntry::file_name() const { return database + "-" + hex_text(id) + "-" + std::to_string(unix_seconds); }

bool TrashEntry::has_expired(std::uint64_t now_unix_seconds) const {
  return now_unix_seconds >= unix_seconds && now_unix_seconds - unix_seconds >= kKeptSeconds;
}

bool may_have_data_of(std::string_view database, std::string_view file_name) {
  for (std::string_view stem = file_name; !stem.empty(); stem.remove_suffix(1))
    if (const std::optional<TrashEntry> entry = TrashEntry::parse(stem)) return entry->database == database;
  return file_name.starts_with(std::string(database) + "-");
}

}  // namespace rq::hosting
