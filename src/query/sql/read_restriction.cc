#include "sql/read_restriction.h"

#include <algorithm>
#include <array>
#include <string>

namespace rq::sql {
namespace {

// They show only their arguments or the schema.
constexpr std::array kPublicModules = {"json_each",          "json_tree",          "jsonb_each",
                                       "jsonb_tree",         "generate_series",    "pragma_table_list",
                                       "pragma_table_info",  "pragma_table_xinfo", "pragma_index_list",
                                       "pragma_index_info",  "pragma_index_xinfo", "pragma_foreign_key_list",
                                       "pragma_foreign_keys"};
// They read only through SQL, which is checked in turn. Others, such as dbstat, can read any page.
constexpr std::array kGrantableModules = {"fts3", "fts4", "fts5", "rtree", "rtree_i32", "geopoly"};

int permits_table(const void* grants, const char* table, const char* module) {
  if (module != nullptr) {
    const auto is_module = [module](const char* name) { return sqlite3_stricmp(name, module) == 0; };
    if (std::ranges::any_of(kPublicModules, is_module)) return 1;
    if (std::ranges::none_of(kGrantableModules, is_module)) return 0;
  }
  const auto is_table = [table](const std::string& name) { return sqlite3_stricmp(name.c_str(), table) == 0; };
  return std::ranges::any_of(static_cast<const pb::TableGrants*>(grants)->tables(), is_table) ? 1 : 0;
}

}  // namespace

ReadRestriction::ReadRestriction(const pb::Request& request)
    : policy_{permits_table, &request.readable()},
      previous_(rq_restrict_reads(request.has_readable() ? &policy_ : nullptr)) {}

}  // namespace rq::sql
