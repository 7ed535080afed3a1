#include "restore/saved_settings.h"

#include <algorithm>

#include "base/strings.h"
#include "executor/database_settings.h"
#include "executor/settings.h"

namespace rq::restore {
namespace {

constexpr std::string_view kPragma = "PRAGMA ";

// A label comes from the store, so it must not be able to run other SQL.
bool is_setting(std::string_view item) {
  const std::size_t equals = item.find('=');
  if (equals == std::string_view::npos) return false;
  const std::string_view value = item.substr(equals + 1);
  const bool is_number = !value.empty() && value.find_first_not_of("0123456789") == std::string_view::npos;
  const std::string_view name = item.substr(0, equals);
  return (is_number || value == "fast") &&
         (executor::DatabaseSettings::has(name) || executor::pragma_rule(name).writing == executor::Writing::Setting);
}

}  // namespace

std::string settings_label(const ledger::Registers& registers) {
  std::string label;
  const auto add = [&label](const std::string& item) { label += (label.empty() ? "" : ",") + item; };
  if (executor::case_sensitive_like(registers)) add(std::string(executor::kCaseSensitiveLike) + "=1");
  const std::uint32_t edition = executor::edition(registers);
  if (edition != 1) add("edition=" + std::to_string(edition));
  if (edition != 1 && !executor::foreign_keys(registers)) add(std::string(executor::kForeignKeys) + "=0");
  if (edition != 1 ? executor::is_explicit(registers, executor::EditionDefault::RowLocks)
                   : executor::row_locks(registers))
    add(std::string(sql::kRowLocksPragma) + (executor::row_locks(registers) ? "=1" : "=0"));
  executor::for_each_difference({}, registers, [&add](const std::string& sql) { add(sql.substr(kPragma.size())); });
  return label;
}

SavedSettings parse_settings_label(std::string_view label) {
  SavedSettings settings;
  while (!label.empty()) {
    const std::string item(take_until(label, ','));
    if (is_setting(item))
      settings.pragmas.push_back(std::string(kPragma) + item);
    else
      settings.unknown.push_back(item);
  }
  return settings;
}

}  // namespace rq::restore
