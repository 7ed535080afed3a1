// Part: what a server does besides its core (database, cluster, HTTP). A part owns its flags, its routes, its block of
// /status and its threads. It is a class in a file of its own, and a line in
// app/rqlited/parts.cc (CONTRIBUTING.md#adding-a-part).
//
// The functions are called in the order in which they stand, the parts in the order of the list; stop(), flush() and
// finish() the other way round. All but backlog(), put_health() and the two for /status are called at most once, and
// one after the other.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/json_tree.h"
#include "base/metrics.h"
#include "base/result.h"
#include "base/workers.h"
#include "catalog/catalog.h"
#include "config/go_flags.h"
#include "config/options.h"
#include "database/node.h"
#include "health/health.pb.h"
#include "http/api.h"
#include "http/server.h"
#include "io/disk.h"

namespace rq::hosting {

class Databases;
class Monitor;
struct Surroundings;

// What the executable provides, because it belongs to the process or to a later group of components.
struct Program {
  std::string version;       // of the API
  std::string version_line;  // of -version
  std::map<std::uint64_t, Index> blameless;  // store::Options::blameless, by the ID of a named database
  // Adds /status to a database. `more` writes the blocks of its parts.
  std::function<void(const Surroundings&, std::function<void(JsonTree&)> more)> add_status_page;
  std::function<pb::health::Node()> describe_files;         // the certificates and the users file; blocks
  std::function<std::shared_ptr<void>()> pause_stop_limit;  // while the result lives, a shutdown has no time limit
};

// Which database a part serves.
struct DatabaseInfo {
  std::string name{kMainDatabase};
  catalog::DatabaseId id;  // 0: `main`
  std::string dir;         // its data directory
  std::string node_dir;    // the node's, which is that of `main`
  bool foreign_keys = false;
  std::string restore_from;  // catalog::Entry::restore_from
  bool learner = false;
  bool is_main() const { return !id; }
};

// The core, as parts find it. All that is named here outlives them.
struct Surroundings {
  const config::Options& options;  // with the database's directory
  const Program& program;
  const std::vector<std::string>& command_line;
  WallTime started;
  Clock& clock;
  Metrics& metrics;
  database::Node& node;  // node.store_if_open() is null until the database is open
  http::Api& api;
  http::Server& server;
  Workers& workers;  // for what may wait for the disk, which a net thread must not
  Monitor& monitor;  // monitor.h
  const DatabaseInfo& database;
  Databases& databases;  // databases.h
};

class Part {
 public:
  virtual ~Part() = default;
  // Declares flags, whose variables are members of the part, after naming their topic. They show in -h and
  // docs/reference/configuration.md, and can be set in the environment and the configuration file. `doctor` calls only
  // this.
  virtual void flags(config::FlagSet& flags) { (void)flags; }
  // The flags are read, nothing else was touched. An error ends the process; its detail is the last line of the log.
  // `disk` outlives the part.
  virtual Result<> prepare(io::Disk& disk) { return (void)disk, Result<>(); }
  // The instance for another database; null: this part serves only `main`, or the process. Called on the instance of
  // `main`, from any thread. The new one gets the calls below. It is destroyed when its database closes, and may by
  // then have no thread, and nothing pending but work that it posted through an exchange, `server`, `workers` or
  // `node`. An error of its before_cluster() keeps only that database closed.
  virtual std::unique_ptr<Part> for_database(const DatabaseInfo& database) const { return (void)database, nullptr; }
  // Whether it reads the journal (journal/journal.h). While a member has such a part the cluster captures what changes:
  // a new cluster from its first entry on, another one soon after the start. Every write costs a little more then.
  virtual bool wants_changes() const { return false; }
  // The ports are bound, and HTTP is about to answer: routes are added here, threads begin. Waits for nothing.
  virtual void start(const Surroundings& around) { (void)around; }
  // The database is open, and this node is about to found a cluster or to join one. On the thread `start`: it may take
  // its time, a signal to stop ends the process meanwhile. An error ends it, too; its detail is the last line of the
  // log.
  virtual Result<> before_cluster(store::Store& store) { return (void)store, Result<>(); }
  // Writes the module's block of /status. Called only while the node is open: before_cluster() of all modules has
  // returned, what they wrote is visible, and the database is there. May run during and after stop(). May wait for the
  // disk.
  virtual void status(JsonTree& tree) const { (void)tree; }
  // The same for facts that exist without a database, at any time after start(). It may use only what start() set up.
  virtual void process_status(JsonTree& tree) const { (void)tree; }
  // Adds the state of its jobs, from which findings are derived. Called like status(), every second; must not block.
  virtual void put_health(pb::health::Copy& copy) const { (void)copy; }
  // As cluster::Backlog, on the leader, while the node is open.
  virtual std::string backlog(Index index, cluster::Handover handover) { return (void)index, (void)handover, ""; }
  // Ends what runs, within a second. The core still works: requests are answered, the database is open.
  virtual void stop() {}
  // No log entry begins to be applied any more, but the log is still readable. It saves what the last ones require.
  virtual void flush() {}
  // The core has stopped.
  virtual void finish() {}
};

}  // namespace rq::hosting
