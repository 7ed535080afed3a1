// Conversation: Hrana requests on one stream, translated into calls of its session (session/session.h), one after the
// other. A stream is what a client takes for a connection: the session's state, and the SQL texts that it stored.
//
// Threads: start() on a net thread; `done` is called once, on any, also before start() returns. One conversation at a
// time has a stream. Keeps itself alive.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/memory_budget.h"
#include "base/rope.h"
#include "hrana/protocol.h"
#include "hrana/results.h"
#include "hrana/steps.h"
#include "hrana/stored_sql.h"
#include "session/session.h"

namespace rq::hrana {

struct Stream {
  StoredSql texts;
  session::State session;
};

// With one request: as long as the most patient clients wait.
inline constexpr auto kPatience = std::chrono::minutes(5);

// The node that a client is connected to. Older nodes leave a field at 0.
struct EntryNode {
  RaftId id;  // as a member of `main`, if a proxy has chosen it
  std::chrono::milliseconds uptime{0};
};

// Who asks, and what he may do.
struct Caller {
  session::Credentials credentials;
  pb::Request::Kind kind = pb::Request::REQUEST;  // QUERY: may only read; EXECUTE: gets no rows
  unsigned net_thread = 0;
  std::function<void(std::function<void()>)> on_net_thread;  // runs it there: that is where the backend is called
  std::function<bool()> gone;
  int version = 3;  // of the protocol
  bool takes_pieces = false;  // of the rows of a single read: see Conversation::Ended::rest
  bool may_resend = false;    // session::Client
  bool ends_later = false;    // session::Client
  EntryNode entry;
  RaftId relay;  // session::Routing, like the next
  command::RelayedWrite relayed;
};

// Why the node didn't run something, as clients read it.
std::string json_of(const Error& error);

// Makes `memory` cover a request that has `bytes` of SQL with its stored texts. Returns the error object if it cannot.
std::optional<std::string> reserve_for_stored_sql(MemoryBudget::Reservation& memory, std::size_t bytes);

// What a request came to. Execute, Batch: one outcome for each step; others: one.
struct Answer {
  Request::Type type;
  std::vector<Outcome> outcomes;
};

// The error object of a request that failed, or null. A batch has the errors of its steps in its result.
const std::string* error_of(const Answer& answer);
// Of a request that did not fail: {"type":..,"result":..}, or the value of "result" alone.
void append_response(Rope& out, const Answer& answer);
void append_result(Rope& out, const Answer& answer);

class Conversation : public std::enable_shared_from_this<Conversation> {
 public:
  struct Ended {
    Stream stream;
    bool closed = false;  // the client has closed it
    std::vector<Answer> answers;
    // session::Report::lost. Later requests were not run, and the stream refuses statements until its client ends the
    // transaction.
    std::optional<Error> lost;
    // The only step is a read with more rows than one piece has; its outcome is nothing. It is to be run again, row by
    // row (cursor.h).
    std::optional<pb::Request> rest;
  };
  using Done = std::function<void(Ended&&)>;

  static void start(session::Backend& backend, Caller caller, Stream&& stream, std::vector<Request>&& requests,
                    Done done);

 private:
  using Progress = session::Session::Progress;

  Conversation(session::Backend& backend, Caller caller, Stream&& stream, std::vector<Request>&& requests, Done done);
  void go_on();
  void begin_request();
  Progress advance();
  Progress run_steps();
  Progress run_script();
  Progress describe();
  Progress store_sql();

  session::Session::Resume resume();
  Progress called(Progress progress);
  void take_report();
  void report_lost_results();

  Text examined(const Sql& sql) const;
  Progress well(std::string json = {});
  Progress failed(std::string error);

  Request& current() { return requests_[at_]; }
  std::vector<Outcome>& outcomes() { return ended_.answers.back().outcomes; }
  Stream& stream() { return ended_.stream; }
  const Stream& stream() const { return ended_.stream; }

  const bool takes_pieces_;
  const bool resent_by_relay_;
  MemoryBudget::Reservation script_memory_{process_budget(), MemoryBudget::Use::Transaction};
  session::Session session_;
  std::vector<Request> requests_;
  Done done_;
  Ended ended_;
  std::size_t at_ = 0;                          // the request in progress
  bool begun_ = false;                          // it has its answer
  std::vector<Text> texts_;                     // of its steps
  MemoryBudget::Reservation memory_;            // for the stored SQL that it uses
  Chain chain_;                                 // the steps that the session is running
  std::vector<session::Statement> statements_;  // what the session is running
};

}  // namespace rq::hrana
