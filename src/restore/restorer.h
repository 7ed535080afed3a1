// Restorer: builds a past state for a running node. `rqlited history restore` does the work in a child process, so
// that archived SQL can neither exhaust nor crash the node.
//
// Threads: one at a time; run() blocks until it is done or `stopping` is set.
// Crash behavior: the child ends with the node, and the next start removes its files with clean().
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <string>
#include <vector>

#include "command/command.pb.h"
#include "config/options.h"
#include "history/replay.h"
#include "store/store.h"

namespace rq::restore {

// The names under which `history restore -json` reports the errors that its caller tells apart.
struct ErrorName {
  Errc code;
  std::string_view name;
};
inline constexpr std::array kErrorNames = {ErrorName{Errc::NotFound, "not_restorable"},
                                           ErrorName{history::kUnproven, "unproven"}, ErrorName{Errc::Io, "io"},
                                           ErrorName{Errc::Timeout, "timeout"}, ErrorName{Errc::NoSpace, "no_space"}};

class Restorer {
 public:
  Restorer(std::string config_file, std::string database, const config::Options& options, store::Store& store,
           const std::atomic<bool>& stopping)
      : config_file_(std::move(config_file)), database_(std::move(database)), options_(options), store_(store),
        stopping_(stopping) {}

  struct Restored {
    std::string path;
    pb::LoadImage image;
    bool proven = false;
    std::vector<std::string> pragmas;  // the settings that the cluster had
  };
  // Errors: those in kErrorNames; Errc::Canceled; Errc::Corrupt for all others.
  Result<Restored> run(const history::RestoreSource& source, bool allow_unproven,
                       const std::function<void(const history::Progress&)>& progress);
  void clean();  // removes the file of run(), and whatever else is left

 private:
  std::string directory() const { return store_.data_dir() + "/history-restore"; }

  const std::string config_file_;
  const std::string database_;  // whose archive is read; empty: that of `main`
  const config::Options& options_;
  store::Store& store_;
  const std::atomic<bool>& stopping_;
};

}  // namespace rq::restore
