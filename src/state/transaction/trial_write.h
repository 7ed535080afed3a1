// TrialWrite: lets a single write pass transactions with row locks that use its tables
// (docs/design/0037-row-locks.md#single-writes).
//
// The write runs in a private view to find its locks. It then enters the log as it is, with a pb::Trial that makes it
// do the same there. No other write to its tables comes between the two, so it keeps its atomicity and isolation.
//
// Threads: any; it takes none while it waits. Crash behavior: that of the write.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "executor/row_recorder.h"
#include "transaction/row_locks.h"

namespace rq::transaction {

class TrialWrite : public std::enable_shared_from_this<TrialWrite> {
 public:
  struct Snapshot {
    executor::PrivateView& view;  // it has just begun
    Gate::Mark mark;
    Term term;
    executor::PrivateView::Context context;
    executor::PrivateView::Limits limits;
  };
  // Exactly one of `propose` and `give_up` is called. They must not block.
  struct Host {
    // Calls it once, on a thread that may run SQL. Null: there is no view.
    std::function<void(std::function<void(const Snapshot*)>)> with_view;
    std::function<void(const pb::Request&, Term, Gate::Pass)> propose;  // only in that term
    std::function<void()> give_up;                                      // the write must wait at the gate instead
    std::function<bool()> withdrawn = nullptr;                          // as for Gate::enter(); it then gives up
  };

  static bool is_possible(const pb::Request& request, const sql::TableUse& use);
  TrialWrite(Gate& gate, RowLocks& shared, pb::Request request, sql::TableUse use, Host host);
  void start();  // it then keeps itself alive

 private:
  void wait();
  void lock_tables();
  void run(const Snapshot& snapshot);
  Result<bool> record(const Snapshot& snapshot);
  void give_up();

  RowLocks& shared_;
  pb::Request request_;
  const sql::TableUse use_;
  const Host host_;
  const LockTable::Owner owner_;
  const std::shared_ptr<Gate::Turn> turn_;
  std::vector<RowLock> wanted_{kSharedDatabase};
  std::vector<executor::RowChoice> rowids_;
};

}  // namespace rq::transaction
