#include "executor/row_log.h"

#include <map>
#include <utility>

#include "base/assert.h"
#include "command/counters.h"
#include "executor/unit_steps.h"
#include "sql/parameters.h"

namespace rq::executor {

void RowLog::add_setting(pb::Request setting) {
  RQ_ASSERT(changes_.empty() && savepoints_.empty());
  settings_.push_back(std::move(setting));
}

void RowLog::add(PrivateView& view, const pb::Statement& original, Recording lasting) {
  counters_ = view.counters();
  for (pb::Statement& statement : lasting.changes) changes_.push_back({.statement = std::move(statement)});
  if (!lasting.changes.empty()) {
    *changes_.back().step.mutable_original() = original;
    command::put(*counters_, *changes_.back().step.mutable_after());
    bytes_ += original.ByteSizeLong();
  }
  for (KeyCheck& check : lasting.checks)
    if (check.key->is_deferred) checks_.push_back(std::move(check));
  bytes_ += lasting.bytes;
  const std::vector<std::string>& names = view.steps().names;
  RQ_ASSERT(names.size() <= savepoints_.size() + 1);
  if (names.size() > savepoints_.size()) savepoints_.push_back({names.back(), changes_.size(), checks_.size(), bytes_});
  savepoints_.resize(names.size());
}

void RowLog::roll_back_to(std::size_t savepoint) {
  const Savepoint& then = savepoints_.at(savepoint);
  changes_.resize(then.changes);
  checks_.resize(then.checks);
  bytes_ = then.bytes;
}

// A key that the transaction has checked cannot change, because its tables are locked. Any other one can.
void RowLog::follow(const RowSchema& next) {
  std::map<const RowSchema::ForeignKey*, const RowSchema::ForeignKey*> keys{{nullptr, nullptr}};
  for (KeyCheck& check : checks_) {
    if (!keys.contains(check.key)) keys[check.key] = next.same_as(*check.key);
    check.key = keys[check.key];
  }
}

// `depth`: of a savepoint, after which FTS5 has written its segment as it will in the log (RequestRun). 0: none.
Result<> RowLog::apply(Writer& writer, const Change& change, std::size_t depth) {
  const RowHooks hooks(writer.connection(), {.mode = RQ_ROWS_APPLY});
  sql::ParameterFeed feed(change.statement, sql::Missing::Error);
  RQ_TRY(sql::Statement statement, writer.prepare(change.statement.sql()));
  RQ_CHECK(feed.bind(statement));
  const bool flushes = depth != 0 && rq_writes_virtual_tables(statement.handle()) != 0;
  if (flushes) RQ_CHECK(writer.savepoint(depth));
  const int code = statement.step();
  if (code != SQLITE_DONE) return fail(writer.classify(code, writer.connection().error(code)));
  if (writer.changes() != 1) return fail(Errc::Internal, "another write has changed a locked row");
  return flushes ? writer.release(depth) : Result<>();
}

Result<> RowLog::restore(PrivateView& view, Purpose purpose, const PrivateView::Limits& limits) const {
  for (const pb::Request& setting : settings_) RQ_CHECK(view.run(setting, {}, limits, /*setting=*/true));
  Writer& writer = view.writer();
  UnitSteps& steps = view.steps();
  std::size_t next = 0;
  const auto apply_until = [&](std::size_t end) -> Result<> {
    for (; next < end; ++next) {
      RQ_CHECK(apply(writer, changes_[next], purpose == Purpose::Exclusive ? steps.names.size() + 1 : 0));
      if (purpose == Purpose::Exclusive) steps.add_row_change(writer, changes_[next].statement, changes_[next].step);
    }
    return {};
  };
  for (const Savepoint& savepoint : savepoints_) {
    RQ_CHECK(apply_until(savepoint.changes));
    steps.savepoint(steps.names.size());
    steps.names.push_back(savepoint.name);
    RQ_CHECK(writer.savepoint(steps.names.size()));
    steps.dropped.savepoint(steps.names.size());
  }
  RQ_CHECK(apply_until(changes_.size()));
  if (counters_) writer.set_counters(counters_->last_insert_rowid, counters_->changes, counters_->total_changes);
  if (purpose == Purpose::Exclusive) view.drop_transcript();
  return {};
}

void RowLog::replace_steps(PrivateView& view) const {
  view.steps().keep_only_settings();
  for (const Change& change : changes_) view.steps().add_row_change(view.writer(), change.statement, change.step);
}

}  // namespace rq::executor
