#include "sql/read_restriction.h"

#include <algorithm>
#include <array>
#include <string>

#include "base/audit_log.h"
#include "base/json_writer.h"

namespace rq::sql {
namespace {

// They show only their arguments or the schema.
constexpr std::array kPublicModules = {"json_each",
                                       "json_tree",
                                       "jsonb_each",
                                       "jsonb_tree",
                                       "generate_series",
                                       "pragma_table_list",
                                       "pragma_table_info",
                                       "pragma_table_xinfo",
                                       "pragma_index_list",
                                       "pragma_index_info",
                                       "pragma_index_xinfo",
                                       "pragma_foreign_key_list",
                                       "pragma_foreign_keys",
                                       "pragma_database_list",
                                       "pragma_collation_list",
                                       "pragma_function_list",
                                       "pragma_module_list",
                                       "pragma_compile_options",
                                       "pragma_encoding",
                                       "pragma_user_version",
                                       "pragma_schema_version",
                                       "pragma_application_id"};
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

void audit_denial(const void* context, const char* table) {
  const auto& grants = *static_cast<const pb::TableGrants*>(context);
  const std::string what = table != nullptr ? "table " + json_string(std::string_view(table).substr(0, 200))
                                            : "a statement";
  log::audit(log::Audited::Denial, "denied " + what,
             {grants.reader().user(), grants.reader().token_id(), grants.address()});
}

}  // namespace

ReadRestriction::ReadRestriction(const pb::Request& request)
    : policy_{permits_table, audit_denial, &request.readable()},
      previous_(rq_restrict_reads(request.has_readable() ? &policy_ : nullptr)) {}

}  // namespace rq::sql
