// Procedure: gives an untouched database its first content, from a backup or from the history archive.
//
// Every copy of the database is held until then, so no client sees it empty. Whichever copy leads builds the file and
// loads it. `main` first creates the other databases (database_creation.h), and they wait until it is loaded. An
// operator ends the restore of one of those by loading a file into it, or by dropping it.
//
// Threads: the worker `restore`, which calls the Source and the Policy. status() from any.
// Crash behavior: that of FirstLoad.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <semaphore>
#include <string>
#include <vector>

#include "archive/users_files.h"
#include "base/json_tree.h"
#include "base/workers.h"
#include "database/node.h"
#include "health/health.pb.h"
#include "restore/database_creation.h"

namespace rq::restore {

// What the databases of one node share.
struct RestoreQueue {
  std::function<bool()> main_is_restored;
  std::counting_semaphore<> slots{2};  // downloads or replays at a time
  std::binary_semaphore verification{1};
};

struct Image {
  std::string path;  // synced, in the data directory
  pb::LoadImage image;
  std::vector<std::string> pragmas;
  std::string description;                 // for the log
  std::vector<PlannedDatabase> databases;  // these three only of `main`
  std::optional<archive::UsersFile> users;
  std::vector<std::string> warnings;
};

struct Source {
  std::function<Result<Image>()> build;  // must end soon after `stopping` is set
  std::function<void()> clean;           // removes what build() has made
  bool prepared = false;                 // the file exists already, and must stay between attempts
  bool slow = true;                      // followers are not ready until the leader has loaded it
};

struct Policy {
  enum class Step : std::uint8_t { Build, Load };  // an exception is an Errc::Internal of its step
  enum class Next : std::uint8_t { Retry, RetryElsewhere, StartEmpty };
  std::function<Next(const Error&, Step)> failed;
  std::function<void(const Image*)> restored;  // null: another node has done it
  std::chrono::seconds first_retry{5}, longest_retry{5};

  static Policy of_named_database();  // retries after any failure
};

class Procedure {
 public:
  // All of these outlive the procedure, and `stopping` is set before join() or the destructor.
  struct Context {
    database::Node& node;
    store::Store& store;  // untouched
    catalog::Service& databases;
    RestoreQueue& queue;
    const std::atomic<bool>& stopping;
    bool is_main = false;
  };
  Procedure(const Context& context, Source source, Policy policy);
  Procedure(const Procedure&) = delete;
  Procedure& operator=(const Procedure&) = delete;
  ~Procedure() { join(); }
  void join();

  void status(JsonTree& tree) const;  // adds "restore" while it runs
  void describe(pb::health::Copy& copy) const;

 private:
  bool run();
  Result<std::optional<Image>> attempt(Policy::Step& step);
  void pause(std::chrono::nanoseconds time) const;
  void let_another_copy_try() const;

  const Context context_;
  const Source source_;
  const Policy policy_;
  mutable std::mutex mutex_;  // guards the next two
  std::string error_;
  bool running_ = true;
  Workers worker_{"restore", 1};
};

// Whether this node leads the untouched database. Waits for a moment if its lease has just ended.
bool may_install(const Procedure::Context& context);
// Restores the users, creates the other databases, and loads the image. False: another leader has to continue.
Result<bool> install(const Procedure::Context& context, const Image& image);

}  // namespace rq::restore
