// Server: a node as a process. It makes the core (database, cluster, HTTP) and the parts (part.h) in the order in which
// they need each other, runs until a signal, and stops them in the opposite order. When a disk fails it lets a new
// process take its place (docs/design/0012-failed-disk.md).
//
// server.cc has the start and the stop, server_cluster.cc the way into a cluster, server_watch.cc what the main thread
// does meanwhile.
#pragma once

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "app/rqlited/discovery.h"
#include "app/rqlited/parts.h"
#include "app/rqlited/replace.h"
#include "app/rqlited/security.h"
#include "app/rqlited/signals.h"
#include "auth/authority.h"
#include "cluster/formation.h"
#include "cluster/leader_reporter.h"
#include "config/options.h"
#include "database/node.h"
#include "database/recovery.h"
#include "discovery/names.h"
#include "hosting/database.h"
#include "hosting/monitor.h"
#include "hosting/router.h"
#include "http/api.h"
#include "http/server.h"
#include "io/overwrites.h"
#include "io/posix_disk.h"
#include "store/node_file.h"
#include "store/store.h"
#include "transport/transport.h"
#include "upgrade/upgrade.h"

namespace rq::app {

inline constexpr std::string_view kStoreFailed = "failed to open store: ";

class Server {
 public:
  // `parts` in the order of their start; their flags are read.
  Server(const config::Options& options, std::vector<std::string> arguments, std::vector<std::unique_ptr<Part>> parts,
         Signals& signals);
  ~Server();
  int run();  // the exit code; ends the process by itself when a step of the start hangs

 private:
  // How far the thread `start` has come. The main thread may use what was made before the present phase.
  enum class Phase : std::uint8_t { Directory, Edges, Store, Cluster, Running };

  hosting::Program describe_program();
  void say_what_starts() const;
  void prepare_parts();
  void on_stop_signal();
  void on_hangup();
  Result<> start();
  Result<> prepare_directory();
  void start_edges(bool talks_to_peers);
  void listen_to_nodes(bool talks_to_peers);
  void listen_to_clients();
  Result<> import();
  Result<> upgrade(const import::Survey& survey);
  Result<> open_store();
  Result<> await_recovery();
  Result<> join_recovered_cluster();
  Result<> form_cluster();
  void open_node();
  std::shared_ptr<discovery::Names> other_nodes() const;
  bool serves_without_leader() const;
  Result<> found_alone(std::uint64_t cluster_id);
  Result<cluster::Formation::End> find_cluster(discovery::Names* names);
  Result<> follow_key(bool has_data, bool bound);
  void report_leader();
  Result<> wait_for_data();
  void tell_of_old_files();
  void say_where_it_serves() const;
  int start_failed(const Error& error);
  [[noreturn]] void leave_start();
  int watch();
  std::optional<std::string> disk_failure();
  bool all_marked() const;
  void look_after_reads();
  [[noreturn]] void begin_anew(const char* why);
  Legacy next_legacy();
  enum class Stop : std::uint8_t { ForGood, ForAMoment };
  bool leave();
  void drain(bool leaves);
  int stop(Stop how = Stop::ForGood);
  bool wait_for_stop(std::chrono::milliseconds time) {
    std::unique_lock lock(mutex_);
    return changed_.wait_for(lock, time, [this] { return stopping_.load(); });
  }
  session::Credentials join_credentials() const {
    if (options_.join_as.empty() || !authority_) return {};
    return {options_.join_as, authority_->password_of(options_.join_as)};
  }

  const config::Options options_;
  const std::vector<std::string> arguments_;
  const std::vector<std::string> shown_arguments_ = without_secrets(arguments_);
  Signals& signals_;
  const std::optional<Legacy> legacy_ = legacy();
  SystemClock clock_;
  const WallTime started_ = clock_.wall();
  const SteadyTime begun_ = clock_.now();
  SystemRng rng_;
  io::PosixDisk disk_;
  io::DiskBudget disk_budget_{options_.data_dir, clock_};
  io::OverwriteGuard overwrite_guard_{disk_budget_};
  std::optional<io::DirectoryLock> lock_;
  std::optional<io::DiskBudget::Loan> start_loan_;  // until `main` is open, or has failed to open
  store::NodeFile identity_;
  bool preexisting_ = false;
  PortTls node_tls_, http_tls_;
  bool to_import_ = false;
  bool upgraded_ = false;   // the data directory is ready for a new process, as a member of its cluster
  bool old_files_ = false;  // of rqlite are still there, and nobody has been told yet that they may go
  std::unique_ptr<auth::Authority> authority_;
  hosting::Monitor monitor_;
  const hosting::Program program_ = describe_program();
  const hosting::Process process_{options_, program_, shown_arguments_, started_, clock_, rng_, disk_,
                                  disk_budget_, monitor_};
  hosting::Database main_;  // its statistics outlive the exchanges that the HTTP server still holds at the end
  std::unique_ptr<hosting::Manager> databases_;
  std::unique_ptr<hosting::Router> router_;
  std::unique_ptr<http::Server> http_;
  std::unique_ptr<upgrade::Upgrade> upgrade_;
  std::unique_ptr<database::Recovery> recovery_;
  database::Recovery::End recovery_end_ = database::Recovery::End::Start;
  std::unique_ptr<Discovery> discovery_;  // null: no -disco-mode
  std::unique_ptr<cluster::LeaderReporter> reporter_;

  std::atomic<Phase> phase_{Phase::Directory};
  std::atomic<bool> stopping_{false};
  std::mutex mutex_;  // guards start_result_ and changes of stopping_
  std::condition_variable changed_;
  std::optional<Result<>> start_result_;
  std::thread starter_;
};

[[noreturn]] void die(const std::string& text);  // logs it, and ends the process with code 1

}  // namespace rq::app
