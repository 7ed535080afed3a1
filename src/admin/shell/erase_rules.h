// What `.erase` does for a table that can keep deleted data where VACUUM does not reach it. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace rq::shell {

// Each part may be empty. A list of statements is one transaction, and none of them changes a row of a user's table.
struct TableErasure {
  std::vector<std::string> exact;  // if it succeeds, nothing remains, and the other parts do not apply
  std::string cleanup;
  std::vector<std::string> remains;  // it is rolled back, and returns a row if a full-text index has deleted words
  std::string warning;               // what can remain, and is not checked
};

// The name and the declaration of each such table.
inline constexpr const char* kTablesToErase =
    "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND (rootpage = 0 OR name GLOB 'sqlite_stat[1-4]')";

TableErasure plan_erasure(const std::string& name, std::string_view declaration);

}  // namespace rq::shell
