// The requests of an interactive transaction, as the node passes them to Transactions.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "base/types.h"
#include "command/command.pb.h"
#include "command/options.h"
#include "command/outcome.h"
#include "command/progress.h"
#include "command/transaction.h"

namespace rq::transaction {

// One request of a client in a transaction. The owner derives from it; kept alive until finished().
class TransactionCall {
 public:
  enum class Opens : std::uint8_t { None, Deferred, Immediate, ReadOnly, Concurrent };

  virtual ~TransactionCall() = default;
  // Exactly once, from any thread, must not block; `open` and `counters` are set by then. Errors: session/backend.h.
  virtual void finished(Result<command::Outcome>&& result) = 0;
  [[nodiscard]] virtual bool canceled() const { return false; }
  // Runs the work on the thread that will send the response, unless the server stops first. False: there is none.
  // NOLINTNEXTLINE(performance-unnecessary-value-param): overrides keep it
  virtual bool on_net_thread(std::function<void()> /*work*/) { return false; }

  pb::Request request;  // unchanged until finished()
  command::Ticket ticket;
  Opens opens = Opens::None;
  // A response was lost. If the transaction is open it ends here; the outcome is that of its COMMIT.
  bool asks = false;
  bool reads_here = false;  // short statements may run on the thread that calls run()
  RaftId via;               // the member that the client has sent it to; 0: unknown
  RaftId relay;             // the node without a copy that has passed it to `via`; 0: none
  std::string user;
  std::function<bool()> revoked;  // true once the caller has lost the access that this request needs; may be null
  std::chrono::milliseconds time_limit{0};  // of the user, for each statement; 0: none
  SteadyTime begun;
  command::Options options;
  command::Counters counters;  // in: with which it begins; out: after the last statement
  bool open = false;           // out: it continues with the next request
  command::Progress progress;  // out
};

// COMMIT (or END), and nothing else.
bool is_commit(const pb::Request& request);
bool is_rollback(const pb::Request& request);  // of the whole transaction, and nothing else
bool is_rollback(const pb::Statement& statement);
bool has_commit(const pb::Request& request);  // among its statements
// Whether only a session's settings precede a PRAGMA concurrent.
bool asks_for_concurrent(const pb::Request& request);
bool continues_after_end(std::string_view sql);  // a statement follows its COMMIT or ROLLBACK

// The error for a transaction that the log has not committed, from the outcome of its unit or of a question.
Error never_done(const command::Outcome& outcome);

}  // namespace rq::transaction
