// Runs `rqlited ARGUMENTS` as a child process, to its end. The child is terminated when `stopping` is set, or when the
// calling thread dies.
//
// Both functions return its exit status, or 128 plus the number of the signal that killed it. Errors: Errc::Io.
#pragma once

#include <atomic>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace rq::restore {

// A worker yields the CPU to this process, and is the first to be killed when memory runs out. `on_line` receives its
// standard output and standard error. `watch` is called every few milliseconds; its error kills the worker, and is
// returned.
using WorkerWatch = std::function<Result<>(int pid)>;
Result<int> run_worker(const std::vector<std::string>& arguments, const std::atomic<bool>& stopping,
                       const std::function<void(std::string_view)>& on_line, const WorkerWatch& watch = {});

// A node shares the output of this process. It inherits no RQLITED_* variable, which could make it join a real cluster.
Result<int> run_node(const std::vector<std::string>& arguments, const std::atomic<bool>& stopping);

}  // namespace rq::restore
