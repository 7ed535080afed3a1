// Runs one request of an entry within the entry's transaction.
//
// What a request's statements would do alone, one after the other, each with a commit of its own (or, with
// `transaction` or a BEGIN of the user, together), is done here with savepoints, or without any where the statement's
// own atomicity is enough. Other requests of the entry feel nothing of it, except when SQLite rolls the whole
// transaction back (ON CONFLICT ROLLBACK, RAISE(ROLLBACK), a stopped write). Then the pieces that are undone by it are
// remembered, with what they answered, and the entry is run again from its beginning. Undone pieces are passed over and
// answer what they answered. A piece is one statement of one SQL string.
//
// A transaction over several requests runs here twice: each request in a private view (private_view.h), and then what
// lasted of it, as one request with `unit`, in the log.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/result.h"
#include "command/outcome.h"
#include "command/progress.h"
#include "executor/database_settings.h"
#include "executor/deferred_keys.h"
#include "executor/temporary.h"
#include "executor/unit_steps.h"
#include "executor/writer.h"
#include "sql/connection.h"
#include "sql/parameters.h"
#include "sql/result_writer.h"

namespace rq::executor {

class SupervisedRun;

// A piece that SQLite undid, and what it had answered.
struct UndonePiece {
  command::Outcome element;  // at most one
  bool failed = false;
  bool last = false;     // of its SQL string
  std::size_t next = 0;  // where the next piece of its string begins
  ledger::Registers after;
  std::string_view rest_stopped;  // as in RequestRun, after it
};
using UndonePieces = std::map<std::pair<std::uint32_t, std::uint32_t>, UndonePiece>;  // (proposal, piece)

// What all requests of one entry share.
struct EntryRun {
  Writer& writer;
  const Clock& clock;
  std::uint64_t steps_max;
  const sql::Cancellation* cancellation;
  sql::EncoderChoice encoders;
  SteadyTime deadline = SteadyTime::max();  // only of a dry run
  bool dry = false;
  // Of a private view: the transaction is under way before the request, and goes on behind it.
  UnitSteps* open = nullptr;
  bool omits_insert_id = false;  // as in sql::Format
  std::size_t result_bytes_max = sql::kResultMax;
  bool exceeded = false;  // out, in a view: a statement has reached steps_max or result_bytes_max
  UndonePieces undone_pieces;
  bool statistics = false;              // tables of ANALYZE were touched
  std::map<std::uint32_t, int> undone;  // proposal -> how often it lost the transaction
  // Virtual tables write when a savepoint or the transaction ends, and that may fail. Then the entry is run again with
  // an end behind each proposal: what fails there is refused, and nobody else.
  bool end_each_proposal = false;
  std::map<std::uint32_t, command::StatementError> refused;
  std::map<std::uint32_t, TemporaryRefusal> temporary_refusals;  // by proposal
  std::size_t stored_bytes_max = 0;  // OnceLimits::answer_bytes
  SupervisedRun* supervised = nullptr;    // null in a private view
  command::Progress* progress = nullptr;  // of the request that runs; null: nobody wants to know
};

class RequestRun {
 public:
  enum class End : std::uint8_t { Done, Lost };  // Lost: run the entry again

  // Discard: statements do the same, but outcome.results is not filled in, since nobody listens. Store: it is kept in
  // the database, so there are no times in it, and what would differ between nodes is refused. StoreOnly: the same on
  // a node without the client, which keeps no more of it than can be stored.
  enum class Answer : std::uint8_t { Discard, Render, Store, StoreOnly };
  RequestRun(EntryRun& entry, std::uint32_t proposal, const pb::Request& request, command::Outcome& outcome,
             Answer answer);
  // Errors are the device's (Writer::of_device) or Errc::Canceled: the entry is to be given up.
  Result<End> run();
  // Of a dry run: number of the statement that ran out of time.
  std::uint32_t timed_out() const { return timed_out_; }

 private:
  enum class Transaction : std::uint8_t { None, Whole, User };
  enum class Went : std::uint8_t { Well, Failed, Lost };
  struct Trail {  // a piece within a transaction that might still be rolled back
    std::uint32_t piece;
    command::Mark element_begin, element_end;
    std::size_t next;
    bool failed, last;
    ledger::Registers after;
  };
  struct Piece {
    sql::Statement statement;
    std::uint32_t marks = 0;
    bool reads = false;  // doesn't write the database (EXPLAIN of anything included)
    bool last = true;
    bool runs_sql() const { return (marks & sql::kMarkRunsSql) != 0; }
  };
  // The user's transaction as the answer has it: the texts since its beginning, or since the last one that failed.
  struct Unsettled {
    command::Mark begin;
    std::uint32_t texts = 0;
  };

  Result<Went> run_parts();
  Result<Went> run_statements(const pb::Request& list, bool stops_at_error);
  Result<Went> run_text(const std::string& text);
  Result<Went> run_setting();
  Result<std::optional<Went>> run_as_read(const std::string& text, sql::ParameterFeed& feed);
  Result<Went> run_pieces(const std::string& text, sql::ParameterFeed& feed);
  Result<Went> run_piece(const std::string& text, std::string_view rest, sql::ParameterFeed& feed, std::size_t& next);
  Result<Piece> prepare(std::string_view rest);
  Result<> execute(Piece& piece);
  Result<> execute_with_functions(Piece& piece);
  Result<> execute_alone(Piece& piece);
  Result<> execute_in_savepoint(Piece& piece);
  void begin_random(std::uint32_t piece);
  Result<Went> run_step(const std::string& text, const pb::Unit::Step& step);
  void remember(const Piece& piece, std::string_view rest, const sql::ParameterFeed& feed, int first_place,
                bool failed);
  Result<> step(Piece& piece);
  Result<> step_guarding_children(Piece& piece);
  Result<> step_statement(Piece& piece);
  bool guards_children() const;
  Result<> note_write(const Piece& piece);
  Result<bool> refuse_lossy_rebuild();
  Result<> as_violation(const Result<>& checked);
  Result<> check_before_commit();
  void stop_transaction(std::string_view error);
  Result<> step_rows(Piece& piece);
  Result<> control(const Guard::Control& control);
  Result<> to_savepoint(const std::string& name, bool roll_back);
  Result<> set(const Guard::Pragma& pragma, bool last);
  void show_setting(std::string_view name);
  Result<> set_for_database(const Guard::Pragma& pragma, bool last);
  bool alone(bool last) const;
  Result<> begin_user_transaction();
  Result<> end_user_transaction(bool keep);
  Result<> finish(bool failed);
  void tell_left_open();
  Result<> check_last_commit();
  Result<> admit_temporary();
  Result<End> end_temporary();
  Result<> end_failed_block(std::string_view rest);
  bool answer_if_stopped(const std::string& text);
  Result<> timed_out_element(const std::string& text);
  void answer(const Piece& piece);
  void answer_error(const Error& error, bool read);
  Result<> describe(const std::string& text);
  bool answers(const Piece& piece) const;
  void drop_element();
  Went replay(const UndonePiece& piece);
  Went lost();
  void leave_trail(std::uint32_t piece, command::Mark element_begin, std::size_t next, bool failed, bool last);
  Result<> judge(int code);
  std::unexpected<Error> sql_error(std::string_view text, int code = SQLITE_ERROR);
  std::unexpected<Error> foreign_key_error();
  bool is_query() const { return request_.kind() == pb::Request::QUERY; }
  bool is_execute() const { return request_.kind() == pb::Request::EXECUTE; }

  EntryRun& entry_;
  Writer& writer_;
  const std::uint32_t proposal_;
  const pb::Request& request_;
  command::Outcome& outcome_;
  const bool render_;
  const bool stored_;   // the answer is kept in the database
  const bool session_;  // it has pb::Request::session, and the apply rules know that
  const sql::Format format_;
  sql::ResultWriter results_;
  const bool unit_;        // what a private view did is done again
  UnitSteps* const open_;  // this is a private view
  Transaction transaction_ = Transaction::None;
  bool by_savepoint_ = false;       // the user's transaction was opened by SAVEPOINT: its RELEASE commits
  std::vector<std::string> names_;  // of the user's savepoints; names_[i] is at depth i + 1
  std::vector<Trail> trail_;
  DroppedParents dropped_;
  DroppedTables dropped_tables_;
  DeferredKeys deferred_keys_;
  DatabaseSettings database_settings_;
  bool wrote_alone_ = false;  // a statement that writes was begun outside a transaction, or one was committed
  const pb::Statement* statement_ = nullptr;
  std::uint32_t number_ = 0;  // of the statement, from 1
  std::uint32_t piece_ = 0;   // of the request, from 0
  std::uint32_t piece_of_text_ = 0;
  std::uint32_t timed_out_ = 0;
  std::string_view rest_stopped_;  // the error of all remaining statements; empty: they run
  command::Mark text_begin_;    // where the element of the text under way goes
  bool text_reads_ = false;     // it begins with a statement that reads, such as BEGIN: /db/request shows rows
  bool text_begins_ = false;    // it has opened the user's transaction
  Unsettled unsettled_;
  bool answered_ = false;       // the text has its element: rows
  bool wrote_ = false;          // the piece under way has written it
  bool change_begun_ = false;   // a statement that writes was begun
  bool settings_kept_ = false;  // the request is a setting and nothing else: it is the cluster's from now on
  bool left_some_ = false;      // the last step() failed, and a part of what it did may be there still
  bool reads_now_ = false;      // the statement that was stepped last doesn't write
  bool lasts_ = false;          // the piece under way has done something that a unit has to do again
  sql::Failure failure_;        // of the piece under way, if it fails
  sql::Stopwatch watch_;
  struct TemporaryUse {  // since the first statement that creates a temporary object
    bool failed = false;
    std::string last_error;  // empty if the statement rolled back the entry's transaction
  };
  std::optional<TemporaryUse> temporary_;
};

}  // namespace rq::executor
