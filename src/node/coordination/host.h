// Host: this node's copies of the databases besides `main`. It carries out catalog/node_rules.h with steps on the disk,
// RPCs and membership changes, and decides when to retry them.
//
// Threads: the loop.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "catalog/node_rules.h"
#include "coordination/calls.h"

namespace rq::coordination {

class Host {
 public:
  Host(const Context& context, Calls& calls, Loop& loop)
      : context_(context), calls_(calls), loop_(loop) {}

  Result<bool> load();  // finds the copies; false: there are none. Before the loop runs
  void pass(const catalog::NodeFacts& facts);

  // As of the last pass. A copy that is opening or closing counts as open.
  [[nodiscard]] std::map<catalog::DatabaseId, catalog::Copy> copies() const;
  [[nodiscard]] std::map<catalog::DatabaseId, OpenCopy*> open_copies() const;
  [[nodiscard]] std::vector<StoredCopy*> stored_copies() const;  // also those with a step in progress

  void found(const catalog::NodeFacts& facts, catalog::DatabaseId id, const Calls::Reply& reply);
  void serve_applicant(const catalog::NodeFacts& facts, const Calls::Call& call, const catalog::NodeId& sender,
                       const Calls::Reply& reply);
  void balance(catalog::DatabaseId id, const catalog::NodeId& to);  // transfers the leadership if that disturbs nobody

 private:
  struct Slot {
    std::unique_ptr<StoredCopy> copy;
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
  // `entry`: null if the catalog has none.
  void work(catalog::DatabaseId id, const catalog::Entry* entry, StoredCopy::Step step, Done done = nullptr);
  void take_step(const catalog::NodeFacts& facts, catalog::DatabaseId id, Slot& slot);
  void ask_leader(const catalog::NodeFacts& facts, const catalog::Entry& entry, Slot& slot, bool join);
  void lead(const catalog::NodeFacts& facts, const catalog::Entry& entry, Slot& slot);
  bool awaits_backlog(const OpenCopy& copy, Slot& slot);
  [[nodiscard]] OpenCopy* led(catalog::DatabaseId id) const;  // null unless this node leads it
  [[nodiscard]] SteadyTime now() const { return context_.clock.now(); }

  const Context& context_;
  Calls& calls_;
  Loop& loop_;
  std::map<catalog::DatabaseId, Slot> slots_;
  SteadyTime trash_emptied_at_;
};

}  // namespace rq::coordination
