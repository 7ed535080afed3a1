#include "history/search.h"

#include <algorithm>

#include "base/assert.h"
#include "executor/settings.h"
#include "history/proposals.h"
#include "history/rules.h"
#include "sql/reader.h"

namespace rq::history {
namespace {

struct Test {
  bool changed = false;  // the query is no longer false
  std::string error;
};

// The query on the database of one replay.
class Condition final : private sql::Cancellation {
 public:
  Condition(const ReplayContext& context, Replay& replay, const std::string& query)
      : context_(context), replay_(replay), query_(query) {}

  Result<Test> test() {
    const Result<bool> holds = evaluate();
    if (holds) return Test{.changed = *holds, .error = {}};
    if (holds.error().code != Errc::Sql) return fail(holds.error());
    return Test{.changed = true, .error = holds.error().text()};
  }

 private:
  bool canceled() const override { return context_.canceled.load(std::memory_order_relaxed); }

  Result<> connect() {
    RQ_TRY(const std::string path, replay_.database());
    if (reader_ && executor::same_settings(settings_, replay_.settings())) return {};
    reader_.reset();
    settings_ = replay_.settings();
    shared_.set(executor::connection_settings(settings_));
    RQ_TRY(reader_, sql::Reader::open({.path = path, .clock = &context_.clock, .settings = &shared_}));
    return {};
  }

  Result<bool> evaluate() {
    RQ_CHECK(connect());
    sql::Connection& connection = reader_->connection();
    RQ_TRY(sql::Statement statement, connection.prepare(query_));
    RQ_TRY(const sql::Statement rest, connection.prepare(statement.tail()));
    if (statement.empty() || !rest.empty() || !statement.read_only() || sqlite3_column_count(statement.handle()) != 1)
      return fail(Errc::Sql, "it must be one SELECT that returns one column");
    connection.arm({.cancellation = this});
    Result<bool> holds = value_of(connection, statement);
    connection.disarm();
    return holds;
  }

  static Result<bool> value_of(sql::Connection& connection, sql::Statement& statement) {
    constexpr const char* kAdvice = "; use a comparison, or SELECT EXISTS(...)";
    int code = statement.step();
    bool holds = false;
    if (code == SQLITE_ROW) {
      const int type = sqlite3_column_type(statement.handle(), 0);
      if (type == SQLITE_TEXT || type == SQLITE_BLOB)
        return fail(Errc::Sql, std::string("its value is not a number") + kAdvice);
      holds = sqlite3_column_double(statement.handle(), 0) != 0;
      code = statement.step();
    }
    if (code == SQLITE_ROW) return fail(Errc::Sql, std::string("it returns more than one row") + kAdvice);
    if (code != SQLITE_DONE) return fail(connection.error(code));
    return holds;
  }

  const ReplayContext& context_;
  Replay& replay_;
  const std::string& query_;
  ledger::Registers settings_;
  sql::SharedSettings shared_;
  std::unique_ptr<sql::Reader> reader_;
};

// The outcome of one pass over a range. Without `found`, the query changed after one of the entries of `again`.
struct Pass {
  std::optional<Found> found;
  std::optional<Search> again;
};

Result<Pass> found_at_start(const Timeline& timeline, const Mark& start, const Test& test, Index from) {
  if (start.index == from) {
    return fail(Errc::BadRequest, test.error.empty()
                                      ? "the query is already true at " + describe(start) + "; start earlier"
                                      : "the query fails at " + describe(start) + ": " + test.error);
  }
  const auto barrier = std::ranges::find_if(timeline.events.rbegin(), timeline.events.rend(), [&](const auto& event) {
    return is_barrier(event) && Index{event.index()} <= start.index;
  });
  if (barrier == timeline.events.rend())
    return fail(Errc::Corrupt, "the query changes before " + describe(start) + ", where the archive is incomplete");
  Pass pass;
  pass.found = {.mark = {Index{barrier->index()}, barrier->time_ms()}, .barrier = *barrier, .error = test.error};
  return pass;
}

// `from`: where the whole search began.
Result<Pass> search_range(const ReplayContext& context, const Timeline& timeline, const Search& search, Index from) {
  RQ_TRY(const std::unique_ptr<Replay> replay, Replay::at(context, timeline, search.from));
  Condition condition(context, *replay, search.query);
  RQ_TRY(Test test, condition.test());
  if (test.changed) return found_at_start(timeline, replay->mark(), test, from);
  Pass pass;
  Index tested = search.from;
  std::vector<command::Outcome> results;
  for (bool wrote = false; !pass.found && replay->mark().index < search.to;) {
    RQ_TRY(const Cursor::Entry* const entry, replay->step(search.each_entry ? &results : nullptr));
    context.progress({"replay", entry->mark.index.value - search.from.value, search.to.value - search.from.value});
    wrote |= std::ranges::any_of(entry->group.proposals, is_write);
    if (!wrote || !(search.each_entry || entry->ends_segment || entry->mark.index == search.to)) continue;
    RQ_TRY(test, condition.test());
    if (test.changed && !search.each_entry) {
      pass.again = {.from = tested, .to = entry->mark.index, .query = search.query, .each_entry = true};
      return pass;
    }
    if (test.changed) {
      RQ_TRY(std::vector<Write> writes, writes_of(*entry));
      pass.found = {.mark = entry->mark, .writes = std::move(writes), .results = results, .error = test.error};
    }
    tested = entry->mark.index;
    wrote = false;
  }
  RQ_TRY(const std::string doubt, replay->prove());
  if (!doubt.empty()) context.warn("the states that were searched are not proven: " + doubt);
  return pass;
}

}  // namespace

Result<std::optional<Found>> find(const ReplayContext& context, const Timeline& timeline, const Search& search) {
  RQ_ASSERT(!bases_for(timeline, search.from).empty());
  for (const Range& range : ranges(timeline)) {
    Search part = search;
    part.from = std::max(search.from, range.from.index);
    part.to = std::min(search.to, range.to.index);
    if (part.from > part.to) continue;
    RQ_TRY(Pass pass, search_range(context, timeline, part, search.from));
    if (const std::optional<Search> again = pass.again) {
      RQ_TRY(pass, search_range(context, timeline, *again, again->from));
      if (!pass.found) return fail(Errc::BadRequest, "the query returns different values for the same state");
    }
    if (pass.found) return pass.found;
  }
  return std::optional<Found>();
}

}  // namespace rq::history
