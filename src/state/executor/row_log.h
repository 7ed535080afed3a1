// RowLog: all that a transaction with row locks has done: its settings, savepoints and row changes. It needs no
// snapshot, and can bring any new private view to the transaction's state (docs/design/0037-row-locks.md).
//
// Threads: one at a time. Crash behavior: it stores nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "executor/private_view.h"
#include "executor/row_recorder.h"

namespace rq::executor {

class RowLog {
 public:
  // After each statement that counts, with the view in which it ran. `lasting`: what remains of its effect.
  void add_setting(pb::Request setting);
  void add(PrivateView& view, const pb::Statement& original, Recording lasting);
  void roll_back_to(std::size_t savepoint);  // before add()
  void follow(const RowSchema& next);        // while the previous one still exists

  enum class Purpose : std::uint8_t {
    RowLocks,
    Exclusive,  // the view gets the unit's steps too, and continues without this log
  };
  // The view has just begun. It fails if a row is not as the transaction found it, or the database is full.
  Result<> restore(PrivateView& view, Purpose purpose, const PrivateView::Limits& limits) const;
  void replace_steps(PrivateView& view) const;  // so that its unit has the row changes instead of the statements

  [[nodiscard]] std::span<const KeyCheck> deferred_checks() const { return checks_; }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }  // as in Recording

 private:
  struct Change {
    pb::Statement statement;
    pb::Unit::Step step;
  };
  struct Savepoint {
    std::string name;
    std::size_t changes = 0, checks = 0, bytes = 0;
  };
  static Result<> apply(Writer& writer, const Change& change, std::size_t depth);

  std::vector<pb::Request> settings_;
  std::vector<Change> changes_;
  std::vector<KeyCheck> checks_;
  std::vector<Savepoint> savepoints_;
  std::optional<sql::Counters> counters_;
  std::size_t bytes_ = 0;
};

}  // namespace rq::executor
