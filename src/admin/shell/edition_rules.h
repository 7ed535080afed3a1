// What the shell says about editions (docs/reference/editions.md). Pure.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "shell/json.h"

namespace rq::shell {

// One paragraph for each kind of finding among the rows of PRAGMA edition_check, the most dangerous first. Each lists
// at most `listed_max` objects.
std::vector<std::string> edition_findings(const Json& rows, std::size_t listed_max);

// What changes for the existing clients of a database that enters this edition, which is 1 or 2.
std::string edition_change_text(const std::string& database, int edition);

}  // namespace rq::shell
