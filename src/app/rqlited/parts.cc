#include "app/rqlited/parts.h"

#include "ops/telemetry.h"
#include "services/services.h"

namespace rq::app {

std::vector<std::unique_ptr<Part>> make_parts() {
  std::vector<std::unique_ptr<Part>> parts;
  for (const auto make : {make_profile_files, services::make_sql_page, services::make_session, services::make_hrana,
                          services::make_database_routes, services::make_access_routes, make_licenses, make_ops_pages,
                          ops::make_telemetry, make_console, make_auto_restore, make_auto_backup, make_history,
                          services::make_cdc, services::make_changes, services::make_erasure})
    parts.push_back(make());
  return parts;
}

std::function<void(config::FlagSet&)> flags_of(const std::vector<std::unique_ptr<Part>>& parts) {
  return [&parts](config::FlagSet& flags) {
    for (const auto& part : parts) part->flags(flags);
  };
}

}  // namespace rq::app
