// When each cluster last wrote to a history archive, in any of its databases. One database alone can be idle for so
// long that the timeline of a restore drill looks like its successor.
//
// The call blocks. Errors: those of history::Reader and archive::CatalogFiles.
#pragma once

#include "archive/config.h"
#include "history/timeline.h"

namespace rq::restore {

// Sets Timeline::active_until_ms in `catalog`, which is that of `config.database`. It reads nothing if only one cluster
// has written there.
Result<> note_activity(const archive::HistoryConfig& config, history::Catalog& catalog);

}  // namespace rq::restore
