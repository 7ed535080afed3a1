// Manager: connects this node to the catalog of databases. It follows the catalog, runs the host and the coordinator on
// the loop, reports to the coordinator, and publishes what requests need to find their database.
//
// Threads: any, unless stated. Life cycle: the constructor when `main` is connected, and before its store starts;
// start() when that is open; wind_down() before the HTTP server stops, and close() after it and before `main` closes.
#pragma once

#include <atomic>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "hosting/coordinator.h"
#include "hosting/databases.h"
#include "hosting/host.h"

namespace rq::hosting {

class Manager final : public Databases {
 public:
  Manager(const Process& process, Database& main, http::Server& server, auth::Authority* users);
  ~Manager() override { loop_.stop(); }

  Result<> start();
  bool wind_down(std::chrono::milliseconds flush_time);  // as Host::wind_down()
  void close() { host_.close(); }
  void release_requests() { host_.release_requests(); }

  struct Published : Snapshot {
    std::map<catalog::DatabaseId, std::weak_ptr<Database>> open;
    // Null unless it is open on this node.
    [[nodiscard]] std::shared_ptr<Database> find(catalog::DatabaseId id) const;
  };
  [[nodiscard]] std::shared_ptr<const Published> published() const;

  // For database::NodeOptions of `main`.
  void before_removal(const std::string& node_id, std::function<void(Result<>)> done);
  [[nodiscard]] std::string unready() const;
  void withdraw_removal();  // of this node, if it has begun; blocks for up to two seconds

  // Databases
  [[nodiscard]] std::shared_ptr<const Snapshot> snapshot() const override { return published(); }
  [[nodiscard]] std::vector<std::shared_ptr<Database>> open_here() const override;
  void refresh(std::function<void(Result<>)> done) override;
  void request(const catalog::Request& request, std::chrono::nanoseconds timeout,
               std::function<void(Result<Outcome>)> done) override;

 private:
  // A call to the coordinator, which is retried while it certainly has had no effect.
  struct Errand {
    Calls::Call call;
    SteadyTime deadline, retry_until, retry_at;
    Calls::Reply reply;
  };

  SteadyTime pass();
  void serve(const Calls::Call& call, const catalog::NodeId& sender, const Calls::Reply& reply);
  void authorize(const Calls::Call& call, const catalog::NodeId& sender, const Calls::Reply& reply);
  void follow_main();
  void adopt(std::string_view bytes);
  void adopt(const Calls::Response& response);
  void run(Errand errand);
  void begin_refresh();
  void report();
  void publish();
  [[nodiscard]] std::string missing(const Published& state) const;
  [[nodiscard]] catalog::NodeFacts facts() const { return {*catalog_, status_.get(), calls_.self()}; }
  [[nodiscard]] SteadyTime now() const { return process_.clock.now(); }

  const Process& process_;
  Database& main_;
  auth::Authority* const users_;  // may be null
  DatabaseDirectory directory_;
  Loop loop_;
  Calls calls_;
  Host host_;
  Coordinator coordinator_;
  std::atomic<bool> started_{false}, ready_{false};  // ready_: it has had all its databases once

  // Of the loop.
  std::shared_ptr<const catalog::Catalog> catalog_ = std::make_shared<const catalog::Catalog>();
  std::shared_ptr<const catalog::Status> status_;
  std::optional<Error> unreadable_;  // why a version after catalog_ could not be decoded
  std::uint64_t followed_ = 0;       // the version in the record of `main` that was read last
  catalog::Report reported_;         // without sizes
  catalog::NodeId reported_to_;
  bool reporting_ = false, refreshing_ = false;
  bool placed_ = false;  // the coordinator has seen this node, and has nothing more to place on it
  SteadyTime report_at_, hurry_until_, settled_at_, status_at_;
  std::list<Errand> retries_;
  std::vector<Once<void>> refreshes_;
  std::vector<std::function<void()>> after_publishing_;

  mutable std::mutex mutex_;  // guards the two below
  std::shared_ptr<const Published> published_;
  std::string missing_;
};

}  // namespace rq::hosting
