// LocalActivity: reports what runs on this node and what has run, and cancels a statement or transaction of it.
//
// An ID is PROCESS-rNUMBER for a request, PROCESS-wNUMBER for the request on the apply thread, or PROCESS-tKEY for a
// transaction. PROCESS is drawn at each start, so no ID of before a restart matches. If a request has several
// statements, .POSITION follows; without it, the ID stands for whichever of them runs. kKEY stands for the request with
// that cancel_key, and belongs to the leader.
//
// Threads: all functions from any.
#pragma once

#include <string>
#include <string_view>

#include "activity/console.pb.h"
#include "base/result.h"
#include "store/store.h"

namespace rq::activity {

class LocalActivity {
 public:
  explicit LocalActivity(Rng& rng);

  // Fills in what the request wants. It compiles SQL, so it may block, but never for the apply thread or the read pool.
  void report(store::Store& store, const pb::LookRequest& request, pb::LookResponse& out) const;
  // Blocks for up to 5 seconds, until a write can no longer commit. An ID of another process leaves `out`
  // as it is.
  void cancel(store::Store& store, std::string_view id, pb::LookResponse& out) const;

 private:
  void put_running(store::Store& store, const sql::Redactor& redact, pb::LookResponse& out) const;
  void put_transactions(store::Store& store, const sql::Redactor& redact, pb::LookResponse& out) const;

  const std::string prefix_;  // of the IDs of this process
};

}  // namespace rq::activity
