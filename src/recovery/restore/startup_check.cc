#include "restore/startup_check.h"

#include <chrono>
#include <utility>

#include "archive/watched_storage.h"
#include "base/log.h"
#include "restore/first_load.h"

namespace rq::restore {

Result<> check_destination(store::Store& store, const std::string& location, OpenDestination open) {
  if (is_in_new_cluster(store) && store.stored_record().cluster_id == 0) {
    RQ_CHECK(open());
    return {};
  }
  constexpr auto kPatience = std::chrono::seconds(2);
  const auto opened = archive::open_watched_storage([open = std::move(open)](const auto&) { return open(); }, location,
                                                    kPatience);
  if (!opened)
    log::error("rqlited", "cannot open " + location + ": " + opened.error().text() +
                              "; the node starts anyway, and retries while it is the leader");
  return {};
}

}  // namespace rq::restore
