// DatabaseRestore: gives a database besides `main` the content that its catalog entry names (Entry::restore_from).
//
// Every copy of such a database is held while it is untouched, whatever flags its node has, so no client sees it empty.
// Whichever copy leads builds the file and loads it, and retries after any failure. An operator ends a restore that
// cannot succeed by loading a file into the database, or by dropping it.
//
// Threads: one of its own, `restore`, which ends when the database has data. status() from any.
// Crash behavior: that of FirstLoad.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <semaphore>
#include <string>
#include <thread>
#include <vector>

#include "base/json_tree.h"
#include "database/node.h"

namespace rq::restore {

// What the restores of one node share.
struct RestoreQueue {
  std::function<bool()> main_is_restored;  // database_creation.h says why they wait for it
  std::counting_semaphore<> slots{2};      // downloads or replays at a time
};

class DatabaseRestore {
 public:
  struct Image {
    std::string path;  // synced, in the data directory
    pb::LoadImage image;
    std::vector<std::string> pragmas;
    std::string description;  // for the log
  };
  struct Source {
    std::function<Result<Image>()> build;  // must end soon after `stopping` is set
    std::function<void()> clean;           // removes what build() has made
  };
  // The store is untouched. All arguments outlive this object, and `stopping` is set before join() or the destructor.
  DatabaseRestore(database::Node& node, store::Store& store, RestoreQueue& queue, const std::atomic<bool>& stopping,
                  Source source);
  DatabaseRestore(const DatabaseRestore&) = delete;
  DatabaseRestore& operator=(const DatabaseRestore&) = delete;
  ~DatabaseRestore() { join(); }
  void join();

  void status(JsonTree& tree) const;  // adds "restore" until the database has data

 private:
  void run();
  Result<> attempt();
  void report(const Error& error);

  database::Node& node_;
  store::Store& store_;
  RestoreQueue& queue_;
  const std::atomic<bool>& stopping_;
  const Source source_;
  mutable std::mutex mutex_;  // guards error_
  std::string error_;
  std::thread thread_;
};

}  // namespace rq::restore
