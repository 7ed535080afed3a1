// Child: another process of this executable. It receives SIGTERM when the thread that started it ends.
//
// Threads: the one that started it. Errors: Errc::Io.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace rq::app {

// Runs `rqlited ARGUMENTS` to its end, and returns its exit status, or 128 plus the number of the signal that killed it.
// It inherits no RQLITED_* variable, so it cannot take itself for this node. When `stopping` is set, it is terminated.
// `on_line` receives its standard output and standard error; null: it shares those of this process.
Result<int> run_child(const std::vector<std::string>& arguments, const std::atomic<bool>& stopping,
                      const std::function<void(std::string_view)>& on_line);

}  // namespace rq::app
