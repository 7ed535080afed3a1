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
  Host(const Context& context, Calls& calls, Loop& loop) : context_(context), calls_(calls), loop_(loop) {}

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
  // A copy has three activities, which may overlap. The slot stays while any of them is in progress, so their callbacks
  // always find it.
  enum class Files : std::uint8_t {
    Idle,      // open, or closed with the end of its log unknown
    Working,   // a step is in progress, and `copy` must not be used
    Examined,  // the last step was a successful Close, so `facts` has the end of its log
  };
  enum class Application : std::uint8_t {  // to the group's leader, to join or to be released
    Idle,
    InFlight,
    Released,  // the leader has confirmed that it is no member, and the rules have wanted Release ever since
  };
  enum class Change : std::uint8_t {  // that it makes as the leader
    Idle,
    AwaitingBacklog,  // it leads, and the rules have wanted a responsive member to go ever since
    InFlight,
  };
  struct Slot {
    std::unique_ptr<StoredCopy> copy;  // never null
    catalog::Copy facts;               // as of the last pass; while Working, it is open and leads nothing

    Files files = Files::Idle;
    SteadyTime work_at;  // after a failed step, the only one before this time is a Close that the rules demand

    Application application = Application::Idle;
    SteadyTime call_at;        // no application is sent earlier
    std::size_t attempts = 0;  // applications that have failed since the last success

    Change change = Change::Idle;
    SteadyTime change_at;    // no change begins earlier
    Index awaited;           // while AwaitingBacklog: what the backlog must reach
    SteadyTime complain_at;  // while AwaitingBacklog: when the next warning is due

    bool warned_unlisted = false;  // the warning that the catalog does not list it has been logged; never reset

    [[nodiscard]] bool is_working() const { return files == Files::Working; }
    [[nodiscard]] bool is_busy() const {
      return is_working() || application == Application::InFlight || change == Change::InFlight;
    }
    void stop_awaiting_backlog() {
      if (change == Change::AwaitingBacklog) change = Change::Idle;
    }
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
