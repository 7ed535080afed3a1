// Monitor: exchanges statuses with the other members once per second, and on request. Besides the reports that
// health/findings.h derives from them, they tell each database how much space its quorum has, and the router where the
// other nodes send each user and whether this node is still a member.
//
// Threads: one of its own, `health`, which may wait for the disk. Functions from any, after start() unless stated.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "base/loop.h"
#include "health/default_databases.h"
#include "health/distance.h"
#include "health/findings.h"
#include "hosting/collector.h"

namespace rq::hosting {

class Monitor {
 public:
  Monitor() = default;
  ~Monitor() { stop(); }
  Monitor(const Monitor&) = delete;
  Monitor& operator=(const Monitor&) = delete;

  // After `main` has its routes, and before the HTTP server takes requests. `users` may be null.
  void start(const Process& process, Database& main, Databases& databases, auth::Authority* users);
  void announce_stop() { stopping_ = true; }  // the other members no longer count on this node; at any time
  void stop() { loop_.stop(); }

  // This node now, and the others as they last responded. `only`: as in Collector::Scope. Waits for the disk.
  health::Cluster recent(std::string_view only);
  // Asks all members, for up to two seconds. Errc::NotOpen if the node stops meanwhile.
  void survey(std::function<void(const Result<health::Cluster>&)> done);
  // A serialized health::Node whose disk is current, within two seconds. `done` runs on the transport's thread.
  using StatusFn = std::function<void(Result<std::string>)>;
  void request_status(const replica::Member& member, StatusFn done);

  // These three at any time.
  [[nodiscard]] bool is_removed() const { return removed_; }    // health::is_removed()
  [[nodiscard]] bool is_degraded() const { return degraded_; }  // as in catalog::Report
  [[nodiscard]] const health::DefaultDatabases& default_databases() const { return default_databases_; }

 private:
  struct Peer {
    health::Member member;
    std::shared_ptr<const health::DefaultDatabases::Users> users;
  };

  SteadyTime pass();
  health::Node read_own(const Collector::Scope& scope);
  void serve(const pb::health::Request& request, SteadyTime arrived, const cluster::PeerDoor::Responder& responder);
  void call(const replica::Member& member, bool fresh, const pb::health::Access& own_users, StatusFn done);
  void ask(const replica::Member& member, bool fresh, std::function<void()> done);
  void heard(const replica::Member& member, const Result<std::string>& response, const pb::health::Access& own_users);
  void measured(RaftId peer, std::chrono::nanoseconds call);
  void publish_users();
  [[nodiscard]] std::vector<replica::Member> others() const;
  [[nodiscard]] health::Cluster with_peers(std::shared_ptr<const health::Node> own) const;
  void check_stop(const std::shared_ptr<const health::Node>& before, SteadyTime until, const http::ReplyFn& reply);
  using Visit = std::function<void(Database&, const health::Database&)>;
  void for_each_open(const health::Cluster& cluster, const Visit& visit);  // with its status on this node
  void share_disk_space(const health::Cluster& cluster);
  void avoid_nodes_without_archive(const health::Cluster& cluster);
  void give_up_leadership();
  void log_changes(const health::Findings& findings);
  [[nodiscard]] SteadyTime now() const { return process_->clock.now(); }

  const Process* process_ = nullptr;
  Database* main_ = nullptr;
  Databases* databases_ = nullptr;
  std::optional<Collector> collector_;
  health::DefaultDatabases default_databases_;
  std::atomic<bool> degraded_{false}, distant_{false}, removed_{false}, stopping_{false};
  mutable std::mutex mutex_;  // guards the next two, which only the loop changes
  std::map<RaftId, Peer> peers_;
  std::map<RaftId, health::RoundTrips> round_trips_;

  // Of the loop.
  std::shared_ptr<const health::Node> own_;
  SteadyTime next_pass_, transfer_at_;
  std::set<RaftId> asking_;
  std::weak_ptr<void> giving_up_;           // exists until that attempt has ended
  std::map<std::string, int> passes_seen_;  // by the code of a finding
  Loop loop_{{.name = "health", .on_exception = Loop::OnException::Restart}, [this] { return pass() - now(); }};
};

}  // namespace rq::hosting
