// The names of the entries in a node's trash directory, and when they are deleted. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace rq::hosting {

struct TrashEntry {
  std::string database;
  std::uint64_t id = 0;
  std::uint64_t unix_seconds = 0;  // when it was moved to the trash

  // Returns nothing for a file that somebody else has put there.
  static std::optional<TrashEntry> parse(std::string_view file_name);
  [[nodiscard]] std::string file_name() const;  // NAME-ID-TIME
  [[nodiscard]] bool has_expired(std::uint64_t now_unix_seconds) const;
  bool operator==(const TrashEntry&) const = default;
};

// Also true for an operator's copy of an entry, such as NAME-ID-TIME.bak.
bool may_have_data_of(std::string_view database, std::string_view file_name);

}  // namespace rq::hosting
