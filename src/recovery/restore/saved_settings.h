// The cluster's settings (PRAGMA foreign_keys and others) as a label of a backup: "foreign_keys=1,secure_delete=fast".
// A SQLite file does not contain them. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "ledger/ledger.h"

namespace rq::restore {

// The settings that differ from SQLite's defaults.
std::string settings_label(const ledger::Registers& registers);

struct SavedSettings {
  std::vector<std::string> pragmas;  // each must be a request of its own
  std::vector<std::string> unknown;  // items that are not a setting of this version
};
SavedSettings parse_settings_label(std::string_view label);

}  // namespace rq::restore
