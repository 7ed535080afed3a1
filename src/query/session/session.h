// Session: runs a client's statements as one SQLite connection would, whatever the protocol
// (docs/develop/transactions.md).
//
// It turns statements into requests to the node (plan.h) and keeps the connection's State up to date with the replies.
//
// Threads: a session is used by one thread at a time. Its calls either finish at once, or return Progress::Waiting and
// call `resume` on the client's net thread, possibly before they return. `resume` must keep the session, the
// statements and their texts alive.
// Crashes: the session holds nothing durable; an open transaction ends by its timeout.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/meeting.h"
#include "base/rope.h"
#include "session/backend.h"
#include "session/plan.h"
#include "session/script.h"
#include "session/state.h"

namespace rq::session {

// Who runs the statements, and how.
struct Client {
  pb::Request::Kind permission = pb::Request::REQUEST;  // widest_kind()
  Routing routing;
  pb::Request::Level level = pb::Request::WEAK;  // of reads outside of a transaction
  command::Options options;                      // `term` is that of `transaction_secret`
  std::chrono::nanoseconds db_timeout{0};
  // False: the client cannot learn that a statement rolled its transaction back, so that counts as an abort.
  bool sees_autocommit = true;
  // The client may have sent these statements before, with the same state, and so have committed its transaction.
  bool may_resend = false;
  bool ends_later = false;         // a later call for the same request ends the transaction
  std::string transaction_secret;  // SqlTransaction::secret of the first interactive transaction that is opened
  std::uint32_t edition = 0;       // pb::Session::edition, except for stale reads
  Index since;                     // pb::Session::since
  // Makes a write outside of a transaction idempotent. May be null; only for one statement, or is_one_batch().
  std::function<pb::Once(const pb::Request&)> once_of;
  unsigned net_thread = 0;
  std::function<void(std::function<void()>)> on_net_thread;
  std::function<bool()> gone;  // may be null
  // Describes the body that a leader of an older version returns. May be null if Backend::supports_sessions().
  std::function<command::Outcome(std::string_view body)> read_legacy;
};

// What became of one statement.
struct Outcome {
  std::optional<Error> failure;     // the node did not run it, or Error::effect says otherwise
  command::StatementResult result;  // otherwise
  // What the spans in `result` refer to: all results of the session, so read it only between the session's calls. Null
  // if the session answered by itself: no rows, or result.error.
  std::shared_ptr<const Rope> bytes;

  [[nodiscard]] bool failed() const { return failure || result.error; }
  // Of one that failed. An error of SQLite's counts as None, although OR FAIL keeps the rows before it.
  [[nodiscard]] WriteEffect effect() const {
    if (failure) return failure->effect;
    return result.error && result.error->took_effect ? WriteEffect::Committed : WriteEffect::None;
  }
};

// Turns the outcome into an error if its bytes were lost (Session::lost_results()).
void report_if_lost(Outcome& outcome);

// The code that clients get for Outcome::failure. SQLITE_BUSY: nothing was done, and the client may retry.
std::string_view code_name(const Error& failure);

struct Report {
  std::vector<Outcome> outcomes;  // of the statements that were attempted: the first ones, in order
  bool rolled_back = false;       // a transaction was rolled back, and not by a ROLLBACK among the statements
  // The node reported that the transaction is gone, or that it may have been committed.
  std::optional<Error> lost;
  std::uint64_t raft_index = 0;          // of the last write
  std::optional<Error> before_rollback;  // why a rollback found no open transaction
};

enum class OnError : std::uint8_t {
  Stop,      // later statements are not run; the transaction stays as SQLite leaves it
  Rollback,  // the same, and a transaction that these statements began is rolled back
  Continue,  // unless the node is unavailable
};

class Session {
 public:
  enum class Progress : std::uint8_t { Finished, Waiting };
  using Resume = std::function<void()>;

  Session(Backend& backend, Client client, State state);

  // `format`: pb::Request::render.
  Progress run(std::span<const Statement> statements, std::uint32_t format, OnError on_error, Resume resume);
  // Compiles the statement. Its outcome describes its parameters and columns.
  Progress describe(const Statement& statement, std::uint32_t format, Resume resume);
  // Asks the node whether the open transaction is still there; if not, the state says why.
  Progress check(Resume resume);
  // Before run(): the statements of interactive transactions get this time, unless it is 0, and random values that
  // depend only on this seed. wall_ms() then returns the time that they had, or 0 if none ran.
  void set_context(std::string seed, std::int64_t wall_ms) { seed_ = std::move(seed), wall_ms_ = wall_ms; }
  [[nodiscard]] std::int64_t wall_ms() const { return wall_ms_; }
  // The same for pb::RowChoices.
  void repeat_row_choices(std::string choices) { replayed_choices_ = std::move(choices); }
  [[nodiscard]] const std::string& row_choices() const { return row_choices_; }
  // Rolls back the open transaction, if there is one.
  Progress close(Resume resume);
  // Of the call that finished last.
  Report take_report() { return std::exchange(report_, {}); }
  // Neither memory nor disk had room for some results, which may be those of earlier calls.
  [[nodiscard]] bool lost_results() const { return lost_results_; }

  // The request for a query that needs nothing but a read-only transaction, so that its rows can be fetched in parts.
  [[nodiscard]] std::optional<pb::Request> streamable(const Statement& statement, std::uint32_t format) const;

  [[nodiscard]] const Client& client() const { return client_; }
  [[nodiscard]] State& state() { return state_; }
  [[nodiscard]] const State& state() const { return state_; }

 private:
  class Call;
  enum class Task : std::uint8_t { Run, Describe, Check, Close };
  enum class Keep : std::uint8_t { InMemory, MayBlock };

  Progress start(Task task, std::span<const Statement> statements, std::uint32_t format, OnError on_error,
                 Resume resume);
  Progress proceed();
  [[nodiscard]] std::optional<Step> next_step();
  [[nodiscard]] Situation situation() const;
  [[nodiscard]] pb::Request request_of(Step& step, std::uint32_t format) const;
  Progress send();
  void identify(SqlCall& call);
  void received(SqlReply&& reply);
  void keep_results(Keep keep);
  void reply_ready();

  void answer_locally();
  void take_reply();
  void take_failure(const Error& error);
  void take_autocommit(std::vector<Outcome>&& outcomes, const std::optional<command::Counters>& counters);
  void take_whole(std::vector<Outcome>&& outcomes, const std::optional<command::Counters>& counters);
  void take_interactive(std::vector<Outcome>&& outcomes, std::string ticket);
  void record(Outcome&& outcome);
  void count(const std::optional<command::Counters>& counters, std::size_t first);
  void take_conflict(const Error& error);
  void lose(const Error& error);
  void take_doubt(const Error& error);
  void take_earlier_commit();
  [[nodiscard]] bool may_have_ended_before() const;
  void abort(std::string reason);

  [[nodiscard]] std::span<const Statement> rest() const { return statements_.subspan(report_.outcomes.size()); }

  Backend& backend_;
  const Client client_;
  State state_;
  std::string unused_secret_;  // Client::transaction_secret
  std::string resent_ticket_;  // Client::may_resend: until the node has shown that this transaction is still open
  bool used_relay_id_ = false;
  std::string seed_, replayed_choices_, row_choices_;
  std::int64_t wall_ms_ = 0;

  // The results of all requests. In one rope, many of them need no more memory or files than a single large one.
  std::shared_ptr<Rope> results_;
  std::size_t appended_ = 0;  // bytes, since Rope::store() last had the chance to spill
  bool lost_results_ = false;

  // The call in progress.
  Task task_ = Task::Run;
  std::span<const Statement> statements_;
  std::uint32_t format_ = 0;
  OnError on_error_ = OnError::Stop;
  Resume resume_;
  Report report_;
  bool stopped_ = false;       // no more statements are run
  bool began_ = false;         // one of the statements began the open transaction
  bool rolls_back_ = false;    // the open transaction is to be rolled back at the end
  Retry retry_ = Retry::None;  // of the next statement

  // The request in progress.
  Step step_;
  Meeting meeting_;
  SqlReply reply_;
};

}  // namespace rq::session
