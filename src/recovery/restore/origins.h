// What a Rebuild finds in the history archive and among the backups, and how it restores a backup.
// The calls block. Errors: those of history::Reader, archive::Storage and archive::Downloader.
#pragma once

#include <string>

#include "base/metrics.h"
#include "restore/rebuild.h"

namespace rq::restore {

Result<EarlierData> find_earlier_timelines(archive::Storage& storage, const std::string& location,
                                           std::uint64_t cluster);

// `file`: that of -auto-backup. The other arguments outlive the result.
Result<Origin> backup_origin(const std::string& file, database::Node& node, store::Store& store, Metrics& metrics);

}  // namespace rq::restore
