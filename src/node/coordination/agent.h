// Agent: connects this node to the catalog of databases. It follows the catalog, runs the host and the coordinator on
// its loop, reports to the coordinator, and publishes what requests need to find their database. It reaches the disk,
// the network and Raft only through context.h, so model_test.cc can run whole clusters of agents in virtual time.
//
// Threads: any, unless stated. Life cycle: start() when `main` is open; stop(); the destructor when no callback that it
// has passed to its context can run any more.
// Crash behavior: it keeps nothing but the copies.
#pragma once

#include <atomic>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "catalog/service.h"
#include "coordination/coordinator.h"
#include "coordination/host.h"

namespace rq::coordination {

class Agent {
 public:
  using Snapshot = catalog::Service::Snapshot;
  using Outcome = catalog::Service::Outcome;
  using OpenCopies = std::map<catalog::DatabaseId, OpenCopy*>;
  // Called by the constructor, and on the loop in each pass. The pointers are valid during the call.
  using Publish = std::function<void(Snapshot snapshot, const OpenCopies& open)>;
  static constexpr std::chrono::seconds kRemovalTime{25};  // for a node's databases to move; below a request's timeout

  Agent(Context context, Publish publish);
  ~Agent() { stop(); }
  Agent(const Agent&) = delete;
  Agent& operator=(const Agent&) = delete;

  Result<> start();  // errors: those of CopyStore::load()
  void stop();       // fails the requests that wait here, while their callers still exist
  // These two after stop().
  void announce_shutdown();  // so that no leadership is transferred back to this node
  [[nodiscard]] std::vector<StoredCopy*> stored_copies() const { return host_.stored_copies(); }

  // An RPC whose sender is a member of `main`.
  void receive(Calls::Call call, const catalog::NodeId& sender, const Calls::Reply& reply) {
    calls_.receive(std::move(call), sender, reply);
  }
  // The members or the leader have changed.
  void main_changed();
  void copy_changed() { loop_.wake(); }

  // As in catalog::Service, but Errc::NotLeader may be left after the last retry.
  void refresh(std::function<void(Result<>)> done);
  void request(const catalog::Request& request, std::chrono::nanoseconds timeout,
               std::function<void(Result<Outcome>)> done);

  [[nodiscard]] std::string unready() const;  // what the first readiness of this process waits for; empty: nothing
  // What this node decides by while it is the coordinator. On the loop.
  [[nodiscard]] const catalog::Observed& observed() const { return coordinator_.observed(); }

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
  [[nodiscard]] std::string missing(const Snapshot& state, const OpenCopies& open) const;
  [[nodiscard]] catalog::NodeFacts facts() const { return {*catalog_, status_.get(), main_.self()}; }
  [[nodiscard]] SteadyTime now() const { return context_.clock.now(); }

  const Context context_;
  const MainGroup& main_;
  const Publish publish_;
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

  mutable std::mutex mutex_;  // guards missing_
  std::string missing_;
};

}  // namespace rq::coordination
