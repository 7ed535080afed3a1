#include "restore/startup_check.h"

#include <chrono>
#include <future>
#include <thread>

#include "base/log.h"
#include "restore/first_load.h"

namespace rq::restore {

Result<> check_destination(store::Store& store, const std::string& location, std::function<Result<>()> open) {
  if (is_in_new_cluster(store) && store.stored_record().cluster_id == 0) return open();
  constexpr auto kPatience = std::chrono::seconds(2);
  std::packaged_task<Result<>()> task(std::move(open));
  std::future<Result<>> outcome = task.get_future();
  std::thread(std::move(task)).detach();  // an NFS mount without its server blocks it forever
  const bool ended = outcome.wait_for(kPatience) == std::future_status::ready;
  if (const Result<> opened = ended ? outcome.get() : fail(Errc::Timeout, "it does not respond"); !opened)
    log::error("rqlited", "cannot open " + location + ": " + opened.error().text() +
                              "; the node starts anyway, and retries while it is the leader");
  return {};
}

}  // namespace rq::restore
