// The SQL interface of a node: what a front end asks, and what it gets back. database::Node implements it.
//
// Threads: Backend::sql() is called on a net thread and does not block. SqlCall::done() is called exactly once, from
// any thread, possibly before sql() returns.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/result.h"
#include "base/types.h"
#include "command/command.pb.h"
#include "command/options.h"
#include "command/outcome.h"
#include "command/transaction.h"
#include "routing/route.h"
#include "session/request_times.h"

namespace rq::session {

struct Credentials {
  std::string username, password;  // both empty: none given
  std::string address = {};        // of the client, for the audit log
};

// Where and how an operation may be carried out for its client.
struct Routing {
  std::chrono::nanoseconds timeout = std::chrono::seconds(30);  // total, of the exchange with the leader
  std::int64_t retries = 0;
  bool redirect = false;  // don't forward: answer Errc::NotLeader with `redirect_to`
  Credentials credentials;
  RaftId relay;  // the node without a copy that has passed the request to this one; 0: none
  command::RelayedWrite relayed;
};

// A transaction that stays open over several requests. All of its statements see one state of the database and their
// own changes; COMMIT makes them last on all nodes, or fails and nothing is done.
//
// In a request:
//   - `ticket` is empty: no transaction. BEGIN ... COMMIT work within the request alone.
//   - `ticket` is kBegin (or kDeferred, the same), kImmediate, kExclusive (the same) or kReadOnly: one is opened, with
//     `counters` at its beginning, and the request's statements run in it. There may be none. BEGIN isn't among them.
//     kImmediate waits until it may write, 5 s at most; kReadOnly never waits for anybody, and writes in it fail. The
//     others wait at their first write. kConcurrent opens one that writes without waiting and may conflict at COMMIT
//     (docs/design/0021-concurrent-transactions.md).
//   - else it is what a reply said; `counters` isn't looked at.
// The statements run one after the other; an error doesn't stop those behind it (pb::Request::transaction: it does).
// COMMIT, END and ROLLBACK end it; statements behind them in the same request are refused, not run outside of it. A
// ticket holds for one request at a time; on any node, but for the user who opened it only. pb::Request::level and the
// like don't count: it sees all that was acknowledged before it was opened.
//
// In a reply: `ticket` is what the next request sends, while the transaction is open; it stays the same. Empty: it has
// ended, by COMMIT, ROLLBACK or an error that undoes all (ON CONFLICT ROLLBACK). `counters` are those behind the last
// statement, also when it has ended: who goes on with the connection's own last_insert_rowid() needs them.
//
// SqlReply::failure. Its effect is that of the transaction:
//   - TransactionTimeout (it was open for too long, and others waited or its time was over), TransactionLost (any other
//     reason): it is over. `detail` says why, for people. TransactionConflict: the same, for a concurrent transaction
//     whose results another write has changed. The effect is None, unless an earlier request committed it (Committed)
//     or the log has forgotten that (Unknown).
//   - Any other code with the effect Unknown: this request, or an earlier copy of it, may have committed it. COMMIT
//     with the same ticket, and nothing else, asks again, on any node, and is answered as the first would have been.
//   - Any other code with the effect None: the request was not executed; what was open is open. BadRequest: the ticket
//     is none; Busy: another request with it is under way, or too much is; Unsupported: not before all nodes run this
//     version.
using SqlTransaction = command::Transaction;

// How a SQL request ended. `failure` says why it did not run; without one, `outcome` or `rendered` counts.
struct SqlReply {
  command::Outcome outcome;      // to be rendered; also a large result from elsewhere (command::take_results())
  std::string rendered;          // ran elsewhere: the body as the leader rendered it (of `outcome`: only the flags)
  std::optional<Error> failure;  // did not run: LeaderNotFound -> 503, Unauthorized -> 401, NotLeader -> 301 ...
  std::string served_by;         // X-RQLITE-SERVED-BY; empty: header absent
  std::string redirect_to;       // with NotLeader: scheme://host:port of the leader's API
  SqlTransaction transaction;    // of a request with one
  bool rendered_error = false;   // `rendered` has a top-level error
};

// For a request that has run on the node `served_by`.
inline SqlReply reply_with(command::Outcome&& outcome, const std::string& served_by) {
  command::report_lost_results(outcome);
  SqlReply reply{.outcome = std::move(outcome)};
  if (reply.outcome.error.empty()) reply.served_by = served_by;
  return reply;
}

// One SQL request under way. A front end derives from it; the backend keeps it alive until done() was called.
class SqlCall {
 public:
  virtual ~SqlCall() = default;
  virtual void done(SqlReply&& reply) = 0;
  // The client is gone: running reads are interrupted and the answer is dropped. Set by the net thread.
  virtual bool canceled() const = 0;
  // What a backend calls instead of done(). A statement of an interactive transaction counts as a read, and its COMMIT
  // as a write.
  void finish(SqlReply&& reply) {
    if (times != nullptr && pb::Request::Level_IsValid(request.level())) {
      const bool wrote = request.kind() == pb::Request::EXECUTE ||
                         (request.kind() == pb::Request::REQUEST && reply.outcome.raft_index != 0 &&
                          !request.read_only());
      (wrote ? times->writes : times->reads[request.level()]).record(times->clock.now() - begun);
    }
    done(std::move(reply));
  }

  pb::Request request;
  Routing routing;
  command::Options options;
  SqlTransaction transaction;
  unsigned net_thread = 0;     // number of the calling net thread, for inline reads
  bool may_be_resent = false;  // routing::Request
  bool asks = false;           // a COMMIT that only reports the outcome: if the transaction is open, it is rolled back

  // These belong to the backend.
  RequestTimes* times = nullptr;
  SteadyTime begun;
  rq::routing::Route route;
  std::optional<command::Ticket> ticket;  // of the transaction that it opens or continues
};

class Backend {
 public:
  virtual ~Backend() = default;
  // Calls call->done() once. When too many requests are waiting, the failure is Errc::Busy.
  virtual void sql(std::shared_ptr<SqlCall> call) = 0;
  // Whether all members honor pb::Request::session. False during a rolling upgrade from apply rules 5 or earlier.
  virtual bool supports_sessions() const = 0;
  virtual bool has_row_locks() const { return false; }  // PRAGMA row_locks, as far as this node has applied the log
  virtual bool may_read(const Credentials& /*user*/) { return false; }  // at least one table
};

}  // namespace rq::session
