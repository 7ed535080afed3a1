// -history-restore for the databases besides `main`: which existed at a point, and which of their states it means.
// The calls block. Errors: those of history::Reader and archive::CatalogFiles.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "history/reader.h"
#include "replica/membership.h"
#include "restore/database_creation.h"

namespace rq::restore {

// As history::Timeline::cluster has it. For a database besides `main` this is its ID.
inline std::uint64_t timeline_cluster(const replica::MembershipRecord& record) {
  return record.earlier.empty() ? record.cluster_id : record.earlier.front();
}

struct HistoryPlan {
  history::TimelineId timeline;  // that has `main`
  history::Mark main;
  std::vector<PlannedDatabase> databases;
  std::vector<std::string> warnings;
};
// `timeline`: that of `main`, in the archive of `reader`. An index means the time of that entry for the other
// databases. A time after the last write to one database means its last state, if any archive of the cluster reaches
// that time. Errc::NotFound: `main` or another database is not restorable at that point, so the operator must choose
// another. A database that is not restorable at all gets a source for which parse_history_source() returns the reason.
Result<HistoryPlan> plan_history_restore(const archive::HistoryConfig& config, history::Reader& reader,
                                         const history::Timeline& timeline, const history::Point& point,
                                         const std::atomic<bool>& stopping);

Result<history::RestoreSource> parse_history_source(std::string_view source);  // of catalog::Entry::restore_from

}  // namespace rq::restore
