// Scripts: where their statements end, what each does to a session, and where transactions begin and end. Pure.
//
// Classification reads the text only. A statement that SQLite will reject may get any kind that sends it to SQLite,
// which then reports the error.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/memory_budget.h"
#include "base/result.h"
#include "command/command.pb.h"
#include "session/locking_clause.h"
#include "sql/statement_facts.h"

namespace rq::session {

enum class Kind : std::uint8_t {
  Read,     // needs only the permission `query`, and can be retried
  Write,    // anything that is none of the others
  Setting,  // a PRAGMA that changes how this connection runs statements
  Tuning,   // a PRAGMA for caches, journals and locks: accepted, without effect
  Begin,
  Commit,
  Rollback,
  Savepoint,
  Release,
  RollbackTo,
};

using Parameters = google::protobuf::RepeatedPtrField<pb::Parameter>;

// One statement. It points into the text that it was found in.
struct Statement {
  sql::StatementFacts facts;
  Kind kind = Kind::Write;
  Locking locking = Locking::None;
  std::string savepoint;                   // of Savepoint, Release and RollbackTo
  const Parameters* parameters = nullptr;  // null: none
  std::string_view packed_parameters;      // in their place
  // PRAGMA foreign_keys at the start of a transaction applies to that transaction, although SQLite would ignore it.
  // For clients that send BEGIN themselves, so that their user cannot put anything before it.
  bool may_switch_foreign_keys = false;
};

Statement classify(const sql::StatementFacts& facts);

// The statements of a script, without empty ones.
std::vector<Statement> split(std::string_view script);

// Adds what the statements of split() and their outcomes need beyond the request_cost() of the text. `memory` is of
// Use::Transaction. Errors: those of MemoryBudget::refuse().
Result<> reserve_for_script(std::string_view script, MemoryBudget::Reservation& memory);

// The value of a PRAGMA that sets a timeout; nullopt: it is not valid.
std::optional<std::uint32_t> milliseconds_of(const Statement& pragma);

// Whether the word, given in lower case, occurs anywhere in the statement.
bool mentions(const Statement& statement, std::string_view word);

// Whether a setting can change the result of a query. Other settings are not sent along with queries.
bool affects_queries(std::string_view setting);

// Whether a connection is in a transaction, following the statements that succeeded.
class Nesting {
 public:
  Nesting() = default;
  // An open transaction. `savepoints`: as savepoints() returned them.
  explicit Nesting(std::vector<std::string> savepoints) : open_(true), savepoints_(std::move(savepoints)) {}

  [[nodiscard]] bool open() const { return open_; }
  // The open savepoints, outermost first, if SAVEPOINT began the transaction. Otherwise empty.
  [[nodiscard]] const std::vector<std::string>& savepoints() const { return savepoints_; }

  // COMMIT, or RELEASE of the savepoint that began the transaction.
  [[nodiscard]] bool commits(const Statement& statement) const;
  [[nodiscard]] bool ends(const Statement& statement) const {
    return commits(statement) || (open_ && statement.kind == Kind::Rollback);
  }
  void apply(const Statement& statement);

 private:
  // The number of savepoints up to and including the innermost one of this name; 0 if there is none.
  [[nodiscard]] std::size_t depth_of(std::string_view name) const;

  bool open_ = false;
  std::vector<std::string> savepoints_;
};

// Like split(), but consecutive INSERTs without RETURNING inside a transaction become one statement, so that a dump
// needs no memory for each row. For a caller that wants no result for each, and rolls back after an error.
// `nesting` is advanced to the end of the script.
std::vector<Statement> split_merging_inserts(std::string_view script, Nesting& nesting);

}  // namespace rq::session
