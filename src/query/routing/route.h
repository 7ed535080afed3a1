// Route: decides where one request goes, whether it is sent again, and what its client is told if it fails
// (docs/design/0031-routing.md).
//
// It is a state machine without I/O. Each event returns the next state, and the owner does what that state says. The
// owners are database::Dispatcher, the relay, libSQL streams and the simulator.
//
// Threads: one at a time. Crash behavior: it stores nothing.
#pragma once

#include <chrono>
#include <cstdint>

#include "base/clock.h"
#include "base/error.h"

namespace rq::routing {

inline constexpr std::chrono::nanoseconds kWaitMax = std::chrono::seconds(5);  // for a leader
inline constexpr std::chrono::nanoseconds kPause = std::chrono::milliseconds(10);

// What a second copy of a request would do.
enum class Kind : std::uint8_t {
  Write,            // it would be applied again
  Read,             // nothing, like the first
  IdempotentWrite,  // it gets the result of the first
  Transaction,      // of an interactive one: it is never sent, but the log can tell how the transaction ended
};

// Some of this takes a scan of the SQL, so it is needed only after a failure.
struct Request {
  Kind kind = Kind::Write;
  SteadyTime begun;
  std::chrono::nanoseconds timeout = std::chrono::seconds(30);
  bool may_be_resent = false;   // the client may have sent it before, and that copy may have taken effect
  bool client_retries = false;  // on other nodes, which is quicker than waiting here
  bool client_gone = false;
  bool watched = false;     // Write: this node would see the last attempt in its own log
  bool may_commit = false;  // Transaction
  bool may_reopen = false;  // Transaction: it opens one whose ID the client does not know yet
};

// As the node sees it at the time of an event.
struct Cluster {
  enum class Leader : std::uint8_t { Unknown, Self, Other };
  SteadyTime now;
  Leader leader = Leader::Unknown;
  SteadyTime had_leader_at = SteadyTime::min();
  bool has_copy = true;  // of the database
  bool stopping = false;
};

// What a request needs, as far as the node can tell without running it.
enum class Need : std::uint8_t {
  ThisNode,      // which may still refuse it
  Leader,        // another node
  LeadersState,  // a short query that this follower can run
  AnotherNode,   // one with a copy of the database, or with the client's stream
};

// After each state: the events that can follow it.
enum class State : std::uint8_t {
  Waiting,            // pause for kPause, unless it is new: start()
  Reopening,          // the same, with a new transaction ID: start()
  Running,            // in this node's store: responded(), failed()
  ReadingAsFollower,  // follower_read.h: responded(), failed()
  Forwarded,          // to the leader: responded(), failed()
  Relayed,            // to the next node: responded(), failed(), tried_all_nodes()
  Resolving,          // find the forwarded write in this node's log: responded(), failed()
  Succeeded,          // deliver the response
  Failed,             // report error()
};

class Route {
 public:
  State start(Need need);
  // A refusal says nothing about earlier attempts.
  enum class Response : std::uint8_t { Outcome, Refusal };
  State responded(Response response = Response::Outcome);
  State failed(Error error, const Request& request, const Cluster& cluster);
  State tried_all_nodes(const Request& request, const Cluster& cluster);
  // In any state: there can be no further attempt. `why` itself had no effect.
  State give_up(Error why, const Request& request);

  // For a client that has lost a response of its transaction. Before start().
  void assume_doubt() { in_doubt_ = true; }

  [[nodiscard]] State state() const { return state_; }
  // An attempt may have taken effect. Later attempts in a transaction must then only ask for its outcome.
  [[nodiscard]] bool in_doubt() const { return in_doubt_; }
  [[nodiscard]] bool has_waited() const { return wait_until_ != SteadyTime::min(); }
  [[nodiscard]] const Error& error() const { return error_; }

 private:
  State relay_failed(Error error, const Request& request, const Cluster& cluster);
  State transaction_ended(Error how, const Request& request, const Cluster& cluster);
  State outcome_lost(Error error, const Request& request, const Cluster& cluster);
  State refused(Error error, const Request& request, const Cluster& cluster);
  State wait(Error last, const Request& request, const Cluster& cluster);
  void wait_from(SteadyTime time, const Request& request);
  State report(Error error);

  State state_ = State::Waiting;
  bool in_doubt_ = false;
  std::uint8_t reopened_ = 0;
  SteadyTime wait_until_ = SteadyTime::min();
  Error error_;
};

// Whether the leader, or the connection to it, went away during an attempt.
bool lost_leader(Errc code);

// Whether any copy of the request would be rejected in the same way.
bool blames_request(Errc code);

// The effect to report for a request that was not executed because of `why`.
WriteEffect effect_of_refusal(Errc why, const Request& request);

// For a client that has waited for a leader in vain.
Error after_waiting(Error last);

}  // namespace rq::routing
