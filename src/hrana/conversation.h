// Conversation: the requests of one HTTP call on one stream, run one after the other by the node (session::Backend).
//
// A stream is what a client takes for a connection of its own: texts that it stored, PRAGMAs that it set, the counters
// of last_insert_rowid() and its like, the transaction that is open. Outside of a transaction it holds nothing of the
// server. A transaction that is whole in one batch becomes one request with pb::Request::transaction; any other one is
// kept open by the backend (session::SqlTransaction).
//
// Threads: start() on a net thread; `done` is called once, on any, also before start() returns. One conversation at a
// time has a stream. Keeps itself alive.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/meeting.h"
#include "hrana/protocol.h"
#include "hrana/results.h"
#include "hrana/steps.h"
#include "session/backend.h"

namespace rq::hrana {

struct Setting {
  std::string name;  // lower case
  std::string sql;   // PRAGMA name=value
};

struct Stream {
  std::map<std::int32_t, std::string> texts;
  std::vector<Setting> settings;
  session::SqlTransaction transaction;  // its ticket is empty while none is open; counters: those of the stream
  // A statement has rolled the transaction back (ON CONFLICT ROLLBACK), and the client of version 2 can't notice: until
  // it ends the transaction too nothing runs.
  bool undone = false;

  void set(const sql::StatementFacts& pragma);
};
inline constexpr std::size_t kTextsMax = 1000, kTextBytesMax = 1u << 20;  // of one stream, each

// With one request: as long as the most patient clients wait.
inline constexpr auto kPatience = std::chrono::minutes(5);

// Who asks, and what he may do.
struct Caller {
  session::Credentials credentials;
  pb::Request::Kind kind = pb::Request::REQUEST;  // QUERY: may only read; EXECUTE: gets no rows
  unsigned net_thread = 0;
  std::function<void(std::function<void()>)> on_net_thread;  // runs it there: that is where the backend is called
  std::function<bool()> gone;
  int version = 3;  // of the protocol
  bool takes_pieces = false;  // of the rows of a single read: see Conversation::Ended::rest
};

// Why the node didn't run something, as clients read it.
std::string json_of(const Error& error);

// What a request came to. Execute, Batch: one outcome for each step; others: one.
struct Answer {
  Request::Type type;
  std::vector<Outcome> outcomes;
};

// A piece of a script that runs as one text. With `opens` a transaction is opened for it, and stays open.
struct ScriptPart {
  std::string_view sql;
  std::optional<sql::Begin> opens;
};

class Conversation : public std::enable_shared_from_this<Conversation> {
 public:
  struct Ended {
    Stream stream;
    bool closed = false;  // the client has closed it
    std::vector<Answer> answers;
    // The transaction is gone without an answer that the client could understand in any other way than as the end of
    // the stream: TransactionTimeout, TransactionLost; LeadershipLost: the outcome of its COMMIT is open, ask again.
    std::optional<Error> lost;
    // The only step is a read with more rows than one piece has; its outcome is nothing. It is to be run again, row by
    // row (cursor.h).
    std::optional<pb::Request> rest;
  };
  using Done = std::function<void(Ended&&)>;

  static void start(session::Backend& backend, Caller caller, Stream&& stream, std::vector<Request>&& requests,
                    Done done);

 private:
  class Call;
  using Next = void (Conversation::*)(session::SqlReply&&);
  enum class Turn : std::uint8_t { GoOn, Wait };

  Conversation(session::Backend& backend, Caller caller, Stream&& stream, std::vector<Request>&& requests, Done done);
  void go_on();
  Turn advance();
  Turn run_step();
  Turn run_outside(const Text& text);
  Turn refuse_as_undone();
  Turn run_pragma(const Text& text);
  Turn run_alone(const Text& text);
  pb::Request alone(const Text& text);
  Turn begin(const Text& text);
  Turn run_whole(std::size_t commit);
  Turn run_inside(std::string ticket);
  Turn run_script();
  Turn run_part();
  Turn describe();
  Turn close();
  void store_sql();
  void begin_request();

  Turn ask(pb::Request&& request, std::string ticket, Next next);
  void answered(session::SqlReply&& reply);
  void take(session::SqlReply&& reply) { (this->*next_)(std::move(reply)); }

  void alone_done(session::SqlReply&& reply);
  void whole_done(session::SqlReply&& reply);
  void inside_done(session::SqlReply&& reply);
  void part_done(session::SqlReply&& reply);
  void described(session::SqlReply&& reply);
  void closed(session::SqlReply&& reply);
  bool transaction_goes_on(const session::SqlReply& reply);

  pb::Request new_request() const;
  int add_settings(pb::Request& request, bool writes) const;
  void add_step(pb::Request& request, std::size_t step) const;
  std::string_view text_of(const Sql& sql) const;
  void well(std::string json = std::string(kNoResult));
  void failed(std::string error);
  void put(std::string element);

  Request& current() { return requests_[at_]; }
  std::vector<Outcome>& outcomes() { return ended_.answers.back().outcomes; }
  Stream& stream() { return ended_.stream; }
  const Stream& stream() const { return ended_.stream; }
  bool in_transaction() const { return !stream().transaction.ticket.empty(); }

  session::Backend& backend_;
  const Caller caller_;
  std::vector<Request> requests_;
  Done done_;
  Ended ended_;
  std::size_t at_ = 0;             // the request under way
  bool begun_ = false;             // it has its answer
  std::vector<Text> texts_;        // of its steps, or its one text
  std::vector<ScriptPart> parts_;  // of its script: those that are left, the next one last
  // The call under way.
  std::size_t settings_ = 0;  // so many of its statements are ours, and come first
  std::size_t commit_ = 0;    // of a whole transaction: the step of its COMMIT
  bool opens_ = false;        // a transaction
  Next next_ = nullptr;
  Meeting meeting_;
  session::SqlReply reply_;
};

}  // namespace rq::hrana
