// Workspace: the snapshot of one transaction, its private view, and the memory that they and its statements take.
//
// Threads: one at a time. Functions that begin or move a view run SQL.
// Crash behavior: nothing of it outlives the process.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/memory_budget.h"
#include "base/result.h"
#include "executor/private_view.h"
#include "sql/read_pool.h"
#include "transaction/ground.h"
#include "transaction/machine.h"
#include "transaction/row_transaction.h"

namespace rq::transaction {

inline constexpr std::size_t kShortRowLogBytes = 64U << 10;  // a network thread may apply so much to a new view

// Repeats the statements of `earlier` in `view`, which has just begun. Returns the conflict if a result differs.
Result<std::optional<Error>> repeat_statements(const Machine& machine, const executor::PrivateView& earlier,
                                               executor::PrivateView& view,
                                               const executor::PrivateView::Limits& limits);

class Workspace {
 public:
  Workspace(Ground& ground, const command::Counters& counters) : ground_(ground), begun_with_(counters) {}
  ~Workspace() { release(); }
  Workspace(const Workspace&) = delete;
  Workspace& operator=(const Workspace&) = delete;

  [[nodiscard]] const command::Counters& begun_with() const { return begun_with_; }
  [[nodiscard]] const std::shared_ptr<sql::PinnedRead>& reader() const { return reader_; }  // null: no snapshot yet
  [[nodiscard]] executor::PrivateView* view() const { return view_.get(); }                 // null: none yet
  [[nodiscard]] const Gate::Mark& mark() const { return mark_; }                            // of the view
  [[nodiscard]] Term term() const { return term_; }
  [[nodiscard]] pb::Request unit(const std::string& key) const { return view_->unit(term_, key); }
  [[nodiscard]] std::size_t statements() const { return view_ ? view_->texts() : 0; }

  bool reserve_connections(Mode mode);                  // their copies of the schema
  [[nodiscard]] bool can_pin_quickly(Mode mode) const;  // without parsing a large schema
  // With row locks, before it waits. False: release() it, so that others need no new connections (views.h).
  bool keep_view(const RowTransaction& rows);
  void set_reader(std::shared_ptr<sql::PinnedRead> reader) { reader_ = std::move(reader); }
  Result<> open_view(Mode mode);
  // A newer view replaces this one if all earlier statements have the same results in it. Otherwise it returns why.
  Result<std::optional<Error>> move_view(const Machine& machine, const executor::PrivateView::Limits& limits);
  // With row locks, in place of those two: a view of the present, with the transaction's changes.
  Result<> restore_view(RowTransaction& rows, const executor::PrivateView::Limits& limits);
  sql::TableUse tables_of(const pb::Request& statement);
  void measure_schema();  // only while the view has the committed schema

  enum class Room : std::uint8_t { Enough, OnlyWithoutTranscript, None };
  Room reserve_for(const pb::Statement& statement, const Machine& machine);
  Room reserve_for_rows(const pb::Statement& statement, const RowTransaction& rows);
  [[nodiscard]] Error lack_of_room(const pb::Statement& statement) const;

  void release_view();  // and its files, which may have filled the disk
  void release();       // all but the memory of the statements, which the commit still needs
  void release_statements() { statement_memory_.release(); }

 private:
  Result<> renew_view();
  Result<> begin(executor::PrivateView& view, sql::PinnedRead& reader) const;

  Ground& ground_;
  const command::Counters begun_with_;
  std::shared_ptr<sql::PinnedRead> reader_;
  Views::View view_;
  bool has_place_ = false;  // Views::take_place()
  Gate::Mark mark_;
  Term term_;  // of the last entry that was applied before the view's snapshot
  MemoryBudget::Reservation connection_memory_{process_budget(), MemoryBudget::Use::Transaction};
  MemoryBudget::Reservation statement_memory_{process_budget(), MemoryBudget::Use::Transaction};
};

}  // namespace rq::transaction
