// Tries the destination of -history or -auto-backup when a node starts.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "archive/storage.h"
#include "store/store.h"

namespace rq::restore {

using OpenDestination = std::function<Result<std::unique_ptr<archive::Storage>>()>;

// On a new node, the error of `open` is most likely one of the configuration, and is returned. A node that has data or
// belongs to a cluster must serve: it waits only briefly, and logs the error, which its retries then report.
// `open` may outlive this call, so it must own what it uses. Before the store is started.
Result<> check_destination(store::Store& store, const std::string& location, OpenDestination open);

}  // namespace rq::restore
