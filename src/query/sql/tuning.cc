#include "sql/tuning.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>

#include "sql/statement_facts.h"

namespace rq::sql {
namespace {

enum class Answer : std::uint8_t {
  Nothing,
  Number,  // the value, within its bounds
  Text,    // what is in force, whatever was asked for
};
struct Tuning {
  std::string_view name;
  Answer answer = Answer::Nothing;
  std::string_view column, text;  // column: empty: as the PRAGMA is called
  std::int64_t lowest = 0, highest = INT64_MAX;
};
constexpr std::array kTunings = {
    Tuning{"auto_vacuum"},
    Tuning{"busy_timeout", Answer::Number, "timeout", "", 0, INT32_MAX},
    Tuning{"cache_size"},
    Tuning{"cache_spill"},
    Tuning{"checkpoint_fullfsync"},
    Tuning{"count_changes"},
    Tuning{"default_cache_size"},
    Tuning{"empty_result_callbacks"},
    Tuning{"encoding"},
    Tuning{"fullfsync"},
    Tuning{"hard_heap_limit", Answer::Number},
    Tuning{"journal_mode", Answer::Text, "", "wal"},
    Tuning{"journal_size_limit", Answer::Number, "", "", -1},
    Tuning{"legacy_file_format"},
    Tuning{"locking_mode", Answer::Text, "", "normal"},
    Tuning{"mmap_size", Answer::Number},
    Tuning{"page_size"},
    Tuning{"read_uncommitted"},
    Tuning{"shrink_memory"},
    Tuning{"soft_heap_limit", Answer::Number},
    Tuning{"synchronous"},
    Tuning{"temp_store"},
    Tuning{"threads", Answer::Number, "", "", 0, 8},
    Tuning{"wal_autocheckpoint", Answer::Number, "", "", 0, INT32_MAX},
};

std::int64_t number_of(std::string_view value) {
  if (value.starts_with('+')) value.remove_prefix(1);
  std::int64_t number = 0;
  const auto read = std::from_chars(value.data(), value.data() + value.size(), number);
  if (read.ec == std::errc::result_out_of_range) return value.starts_with('-') ? INT64_MIN : INT64_MAX;
  return number;
}

struct Reason {
  std::string_view name, why;
};
constexpr std::array kReasons = {
    Reason{"edition", "not authorized: a query cannot change the edition"},
    Reason{"query_only", "not authorized: PRAGMA query_only can't be set, /db/query serves what must not write"},
    Reason{"temp_store_directory",
           "not authorized: the folder of temporary files belongs to the node, not to PRAGMA temp_store_directory"},
    Reason{"wal_checkpoint", "not authorized: PRAGMA wal_checkpoint is not needed, each node does it by itself"},
    Reason{"writable_schema",
           "not authorized: PRAGMA writable_schema=ON works only in a dump that is loaded (/db/load)"},
};

}  // namespace

bool pragma_truth(std::string_view value) {
  if (!value.empty() && value[0] >= '0' && value[0] <= '9') return (number_of(value) & 0xff) != 0;
  return same_name(value, "on") || same_name(value, "yes") || same_name(value, "true");
}

std::optional<std::string> tuning_answer(std::string_view name, std::string_view value) {
  // It is off. RESET would read the schema anew.
  if (same_name(name, "writable_schema") && !value.empty() && !pragma_truth(value) && !same_name(value, "reset"))
    return std::string();
  const auto found = std::ranges::find_if(kTunings, [&](const Tuning& tuning) { return same_name(name, tuning.name); });
  if (found == kTunings.end()) return std::nullopt;
  const std::string column(found->column.empty() ? found->name : found->column);
  switch (found->answer) {
    case Answer::Nothing:
      return std::string();
    case Answer::Number:
      return "SELECT " + std::to_string(std::clamp(number_of(value), found->lowest, found->highest)) + " AS " + column;
    case Answer::Text:
      return "SELECT '" + std::string(found->text) + "' AS " + column;
  }
  return std::nullopt;
}

std::string_view why_refused(std::string_view pragma) {
  const auto found = std::ranges::find_if(kReasons,
                                          [&](const Reason& reason) { return same_name(pragma, reason.name); });
  return found == kReasons.end() ? std::string_view() : found->why;
}

}  // namespace rq::sql
