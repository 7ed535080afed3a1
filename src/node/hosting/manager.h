// Manager: the databases of this node besides `main`. It runs a coordination::Agent on the real disk, network and Raft
// groups, holds what that publishes for requests, and shuts the databases down.
//
// Threads: any, unless stated. Life cycle: the constructor when `main` is connected, and before its store starts;
// start() when that is open; wind_down() before the HTTP server stops, and close() after it and before `main` closes.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "coordination/agent.h"
#include "hosting/databases.h"
#include "hosting/local_copies.h"
#include "hosting/main_member.h"

namespace rq::hosting {

class Manager final : public Databases {
 public:
  Manager(const Process& process, Database& main, http::Server& server, auth::Authority* users);
  ~Manager() override;

  Result<> start() { return agent_.start(); }
  void stop_changes();  // no copy opens, closes or moves any more; may be called twice
  void for_all_at_once(const std::function<void(Database&)>& step);  // after stop_changes()
  // Database::flush_queue(), step_down() and interrupt() of all at once. False: a flush was incomplete.
  bool wind_down(std::chrono::milliseconds flush_time);
  void close() { for_all_at_once(&Database::close); }
  void release_requests();

  struct Published : Snapshot {
    std::map<catalog::DatabaseId, std::weak_ptr<Database>> open;
    // Null unless it is open on this node.
    [[nodiscard]] std::shared_ptr<Database> find(catalog::DatabaseId id) const;
  };
  [[nodiscard]] std::shared_ptr<const Published> published() const;

  // For database::NodeOptions of `main`.
  void before_removal(const std::string& node_id, std::function<void(Result<>)> done);
  [[nodiscard]] std::string unready() const { return agent_.unready(); }
  void withdraw_removal();  // of this node, if it has begun; blocks for up to two seconds

  // Databases
  [[nodiscard]] std::shared_ptr<const Snapshot> snapshot() const override { return published(); }
  [[nodiscard]] std::vector<std::shared_ptr<Database>> open_here() const override;
  void refresh(std::function<void(Result<>)> done) override { agent_.refresh(std::move(done)); }
  void request(const catalog::Request& request, std::chrono::nanoseconds timeout,
               std::function<void(Result<Outcome>)> done) override;

 private:
  void publish(Snapshot snapshot, const coordination::Agent::OpenCopies& open);

  Database& main_;
  MainMember member_;
  DatabaseDirectory directory_;
  LocalCopies copies_;
  std::once_flag changes_stopped_;
  mutable std::mutex mutex_;  // guards published_
  std::shared_ptr<const Published> published_;
  coordination::Agent agent_;  // uses all of the above
};

}  // namespace rq::hosting
