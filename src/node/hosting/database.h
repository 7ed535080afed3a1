// Database: one database on this node, with everything that exists once per database: its store, its Raft member, its
// connections to other nodes, its HTTP routes, its counters and its parts. It works in one data directory.
//
// Life cycle, each step at most once and one at a time:
//   connect(), serve(), open_store(), before_cluster(), [found()], start()     any prefix of these, then
//   drain(), end_transactions(), flush_queue(), step_down(), interrupt(), close(), and the destructor once
//   is_drained().
// `main` lives as long as the process. Any other is reached only through service() and pin(), whose references tell
// when nothing on a shared thread can use it any more.
//
// Threads: the accessors from any, once the step that makes their object has returned.
// Crash behavior: that of the store.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <shared_mutex>
#include <string>
#include <vector>

#include "auth/authority.h"
#include "base/log_scope.h"
#include "hosting/part.h"
#include "store/store.h"
#include "transport/transport.h"

namespace rq::hosting {

// What all databases of a node share. It outlives them.
struct Process {
  const config::Options& options;
  const Program& program;
  const std::vector<std::string>& command_line;
  WallTime started;
  Clock& clock;
  Rng& rng;
  io::Disk& disk;
  io::DiskBudget& disk_budget;
  Monitor& monitor;
};

class Database {
 public:
  // `parts`: in the order of their start.
  Database(const Process& process, DatabaseInfo info, std::vector<std::unique_ptr<Part>> parts);
  ~Database();
  Database(const Database&) = delete;
  Database& operator=(const Database&) = delete;

  // `users`: null without a credentials file. The caller starts the transport.
  void connect(std::unique_ptr<transport::Transport> transport, RaftId self, auth::Authority* users);
  // Starts the parts. `more_status` adds to /status, and may be null.
  void serve(http::Server& server, Databases& databases, std::function<void(JsonTree&)> more_status);
  Result<> open_store(Index blameless, const store::Store* main = nullptr);  // see store::Options
  Result<> before_cluster();                                                 // of the parts
  Result<> found(std::uint64_t cluster_id);  // a new group, with this node as its only member
  // `options`: what the flags do not determine.
  Result<> start(database::NodeOptions options);

  [[nodiscard]] bool has_state() const;               // after open_store(): the Raft log belongs to a group
  [[nodiscard]] raft::ConfState stored_conf() const;  // between open_store() and start()
  // A new group of several members. Also after start(), while this node belongs to none.
  Result<> bootstrap(replica::MembershipRecord record, raft::ConfState conf);

  // Membership changes, on the leader after start(); see replica::Replica. They fail after cluster::kMembershipTimeout.
  void add_member(replica::Member member, replica::ConfDone done);
  void remove_member(std::string node_id, replica::ConfDone done);

  [[nodiscard]] std::string backlog(Index index, cluster::Handover handover) const;  // of the parts

  // Writes the queued writes that were acknowledged, for as long as there is a leader. False: some may be lost.
  bool flush_queue(std::chrono::milliseconds within);
  static constexpr std::chrono::milliseconds kBriefFlush{700}, kFlushBeforeExit = std::chrono::minutes(5);
  void await_backlog() const;  // of a leader that stops; takes less than a second
  void step_down();            // if this node is the leader; takes -tx-drain-timeout and three seconds at most
  // The nodes to which step_down() does not transfer the leadership. At any time.
  void avoid_successors(std::set<std::string> node_ids);
  // Fails /readyz, steps down, and waits for the transactions that this node's clients opened before `since`.
  void drain(SteadyTime since);
  // Waits for the transactions whose last request came through this node, and rolls back those that remain.
  void end_transactions(SteadyTime deadline);
  void interrupt();  // running requests fail soon
  void close();      // ends all threads
  [[nodiscard]] bool is_drained() const { return *drained_; }
  // At the end of the process: what may hold a client's connection must go before the HTTP server, the rest after it.
  void release_requests();

  // Both are null for `main`, and once is_drained().
  [[nodiscard]] std::shared_ptr<http::Service> service() const { return service_.lock(); }
  [[nodiscard]] std::shared_ptr<Database> pin();

  [[nodiscard]] const DatabaseInfo& info() const { return info_; }
  [[nodiscard]] const config::Options& options() const { return options_; }
  [[nodiscard]] log::Scope log_scope() const { return scope_; }
  [[nodiscard]] const std::vector<std::unique_ptr<Part>>& parts() const { return parts_; }
  [[nodiscard]] Metrics& metrics() { return metrics_; }
  [[nodiscard]] transport::Transport& transport() const { return *transport_; }
  [[nodiscard]] database::Node& node() const { return *node_; }
  [[nodiscard]] http::Api& api() const { return *api_; }
  [[nodiscard]] store::Store* store() const { return store_.get(); }  // null until open_store() has succeeded
  // Calls `use` unless the store is not open, and keeps it open meanwhile. After serve().
  void if_open(const std::function<void()>& use) const;

 private:
  class Front;
  class PinningServer;

  [[nodiscard]] bool wants_changes() const;
  [[nodiscard]] std::optional<RaftId> choose_successor() const;

  const Process process_;
  const DatabaseInfo info_;
  const config::Options options_;
  const log::Scope scope_;
  Metrics metrics_;
  // Set by ~Front. Unlike service_.expired(), reading it is ordered after what the holders of the service did.
  const std::shared_ptr<std::atomic<bool>> drained_ = std::make_shared<std::atomic<bool>>(info_.is_main());
  std::shared_ptr<Front> front_;  // until close()
  std::weak_ptr<http::Service> service_;
  std::unique_ptr<auth::Authority> own_authority_;
  auth::Authority* authority_ = nullptr;
  std::unique_ptr<PinningServer> own_server_;
  http::Server* server_ = nullptr;
  std::unique_ptr<transport::Transport> transport_;
  std::unique_ptr<database::Node> node_;
  std::unique_ptr<http::Api> api_;
  std::unique_ptr<store::Store> store_;
  mutable std::shared_mutex open_mutex_;  // for if_open(); guards closed_
  bool closed_ = false;
  mutable std::mutex avoided_mutex_;  // guards avoided_
  std::set<std::string> avoided_;
  Workers workers_{"ops", 1, 1000};  // for pages that need the disk
  std::vector<std::unique_ptr<Part>> parts_;
};

}  // namespace rq::hosting
