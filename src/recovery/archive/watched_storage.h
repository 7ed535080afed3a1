// Adds a timeout and cancellation to a Storage whose system calls can block forever, as on an NFS mount without its
// server. Its calls run on the thread `archive-io-0`; sources, sinks and checks still run on the caller's.
//
// A call that was abandoned may take effect later. The next call waits for it, within its own timeout. If the thread is
// still blocked at destruction, it is left running.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "archive/storage.h"

namespace rq::archive {

// The storage may call `on_progress` to restart the timeout. A chunk that is read or written always does.
using OpenStorage = std::function<Result<std::unique_ptr<Storage>>(std::function<void()> on_progress)>;

// `open` runs on that thread too, so it must own what it uses. `location` is for messages.
Result<std::unique_ptr<Storage>> open_watched_storage(OpenStorage open, std::string location,
                                                      std::chrono::milliseconds stall_timeout);

}  // namespace rq::archive
