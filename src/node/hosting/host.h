// Host: this node's copies of the databases besides `main`. It carries out catalog/node_rules.h: the steps that wait
// for the disk on the threads `open-N`, and the others as RPCs and membership changes.
//
// Threads: the loop; the last three functions when that has stopped.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "base/workers.h"
#include "catalog/node_rules.h"
#include "hosting/calls.h"
#include "hosting/local_copy.h"

namespace rq::hosting {

class Host {
 public:
  Host(LocalCopy::Context context, Calls& calls, Loop& loop)
      : context_(std::move(context)), calls_(calls), loop_(loop) {}

  Result<bool> load();  // finds the copies; false: there are none. Before the loop runs
  void pass(const catalog::NodeFacts& facts);

  // As of the last pass. A copy that is opening or closing counts as open.
  [[nodiscard]] std::map<catalog::DatabaseId, catalog::Copy> copies() const;
  [[nodiscard]] std::map<catalog::DatabaseId, std::weak_ptr<Database>> databases() const;  // Database::pin()

  void found(const catalog::NodeFacts& facts, catalog::DatabaseId id, const Calls::Reply& reply);
  void serve_applicant(const catalog::NodeFacts& facts, const Calls::Call& call, const catalog::NodeId& sender,
                       const Calls::Reply& reply);
  void balance(catalog::DatabaseId id, const catalog::NodeId& to);  // transfers the leadership if that disturbs nobody

  // Database::flush_queue(), step_down() and interrupt() of all at once. False: a flush was incomplete.
  bool wind_down(std::chrono::milliseconds flush_time);
  void close();
  void release_requests();

 private:
  struct Slot {
    std::unique_ptr<LocalCopy> copy;
    catalog::Copy facts;
    bool working = false;   // a worker has `copy`
    bool calling = false;   // a request to join or to be released is in flight
    bool changing = false;  // a change that it makes as the leader
    bool released = false;  // the group has confirmed that it is no member
    bool examined = false;  // it has been closed since it was last opened, so `facts` has the end of its log
    bool unlisted = false;  // the operator has been told
    SteadyTime work_at, call_at, change_at;  // not before
    std::size_t attempts = 0;
    Index awaited;           // what the leader's backlog must reach before a member goes; 0: nothing is awaited
    SteadyTime complain_at;  // about that
  };

  Slot& add(catalog::DatabaseId id);
  void work(catalog::DatabaseId id, const std::string& name, std::function<Result<>(LocalCopy&)> step,
            std::function<void(const Result<>&)> done = nullptr);
  void take_step(const catalog::NodeFacts& facts, catalog::DatabaseId id, Slot& slot);
  void ask_leader(const catalog::NodeFacts& facts, const catalog::Entry& entry, Slot& slot, bool join);
  void lead(const catalog::NodeFacts& facts, const catalog::Entry& entry, Slot& slot);
  bool awaits_backlog(Database& database, Slot& slot);
  [[nodiscard]] Database* led(catalog::DatabaseId id) const;  // null unless this node leads it
  void for_all_at_once(const std::function<void(Database&)>& step);
  [[nodiscard]] SteadyTime now() const { return context_.process.clock.now(); }

  const LocalCopy::Context context_;
  Calls& calls_;
  Loop& loop_;
  std::map<catalog::DatabaseId, Slot> slots_;
  SteadyTime trash_emptied_at_;
  Workers workers_{"open", 8};
};

}  // namespace rq::hosting
