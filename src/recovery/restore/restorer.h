// Restorer: builds or verifies a past state for a running node. `rqlited history` does the work in a child process, so
// that archived SQL can neither exhaust nor crash the node.
//
// Threads: one at a time; the calls block until they are done or `stopping` is set.
// Crash behavior: the child ends with the node, and the next start removes its files with clean().
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <string>
#include <vector>

#include "command/command.pb.h"
#include "config/options.h"
#include "history/verify.h"
#include "restore/child.h"
#include "store/store.h"

namespace rq::restore {

// The names under which `history restore -json` reports the errors that its caller tells apart.
struct ErrorName {
  Errc code;
  std::string_view name;
};
inline constexpr std::array kErrorNames = {ErrorName{Errc::NotFound, "not_restorable"},
                                           ErrorName{Errc::Unproven, "unproven"}, ErrorName{Errc::Io, "io"},
                                           ErrorName{Errc::Timeout, "timeout"}, ErrorName{Errc::NoSpace, "no_space"}};

class Restorer {
 public:
  struct Archive {
    std::string config_file;
    std::string database;  // empty: `main`
  };
  // It works in the subdirectory `name` of the store's, which no other may use meanwhile.
  Restorer(Archive archive, const std::string& name, const config::Options& options, store::Store& store,
           const std::atomic<bool>& stopping)
      : archive_(std::move(archive)), directory_(store.data_dir() + "/" + name), options_(options), store_(store),
        stopping_(stopping) {}

  using Observer = std::function<void(const history::Progress&)>;
  struct Restored {
    std::string path;
    pb::LoadImage image;
    bool proven = false;
    std::vector<std::string> pragmas;  // the settings that the cluster had
  };
  // Errors: those in kErrorNames; Errc::Canceled; Errc::Corrupt for all others.
  Result<Restored> run(const history::RestoreSource& source, bool allow_unproven, const Observer& progress);
  // Restores the state only to find out whether that works, and leaves no file. It has no marks. The same errors.
  Result<history::Verified> verify(const history::RestoreSource& source, const Observer& progress);
  // Runs `history log` or `history undo` with -limit, and returns its JSON. It does not use the directory, so several
  // may run at once. The same errors, those of `watch`, and Errc::BadRequest if the command refuses.
  Result<std::string> report(std::vector<std::string> arguments, history::TimelineId timeline, const Observer& progress,
                             const WorkerWatch& watch) const;
  // Adds the flags for this node's extensions, which a command needs if it replays writes.
  [[nodiscard]] std::vector<std::string> with_extensions(std::vector<std::string> arguments) const;
  Result<std::string> make_directory();  // returns its path; it is empty
  void clean();                          // removes the file of run(), and whatever else is left

 private:
  struct Output;
  Result<> run_command(std::vector<std::string> arguments, const history::RestoreSource& source, Output& output);
  Result<> run_child(std::vector<std::string> arguments, history::TimelineId timeline, Output& output,
                     const WorkerWatch& watch) const;

  const Archive archive_;
  const std::string directory_;
  const config::Options& options_;
  store::Store& store_;
  const std::atomic<bool>& stopping_;
};

}  // namespace rq::restore
