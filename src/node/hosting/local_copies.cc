#include "hosting/local_copies.h"

#include "base/log.h"
#include "executor/settings.h"
#include "hosting/monitor.h"

namespace rq::hosting {

Result<LocalCopies::Copies> LocalCopies::load() {
  RQ_CHECK(context_.directory.remove_unfinished());
  RQ_TRY(const std::vector<catalog::DatabaseId> ids, context_.directory.list());
  Copies copies;
  for (const catalog::DatabaseId id : ids) {
    auto copy = std::make_unique<LocalCopy>(context_, workers_, id);
    copy->note(copy->load());
    copies.emplace(id, std::move(copy));
  }
  return copies;
}

std::unique_ptr<coordination::StoredCopy> LocalCopies::add(catalog::DatabaseId id) {
  return std::make_unique<LocalCopy>(context_, workers_, id);
}

void LocalCopies::begin_emptying_trash(bool disk_is_short) {
  workers_.post([this, disk_is_short] {
    if (const Result<> emptied = context_.directory.empty_trash(context_.process.clock.wall(), disk_is_short); !emptied)
      log::warn("databases", "cannot empty the trash: " + emptied.error().text());
  });
}

bool LocalCopies::disk_is_short() const { return context_.process.disk_budget.last().is_short(); }

bool LocalCopies::is_degraded() const { return context_.process.monitor.is_degraded(); }

std::uint64_t LocalCopies::effective_quota(std::uint64_t bytes) const { return executor::effective_quota(bytes); }

}  // namespace rq::hosting
