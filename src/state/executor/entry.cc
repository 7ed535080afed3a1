// What one entry does in its transaction (sql_executor.h).

#include <algorithm>
#include <map>

#include "base/assert.h"
#include "base/log.h"
#include "command/counters.h"
#include "command/unit.h"
#include "executor/once_record.h"
#include "executor/schema_check.h"
#include "executor/row_hooks.h"
#include "executor/settings.h"
#include "executor/sql_executor.h"
#include "ledger/effect.h"

namespace rq::executor {
namespace {

constexpr std::size_t kRefusedMax = 16;  // proposals whose end fails: each runs the entry once more
// statements of a request that roll back the transaction: each runs the entry once more
constexpr int kUndoneMax = 1000;
constexpr const char* kResponseNotStored =
    "the response is too large to be stored for an Idempotency-Key, so the statement was rolled back; run it in a "
    "transaction";

bool erases_responses(const pb::Proposal* proposal) { return proposal->request().erases_responses(); }

}  // namespace

Result<> SqlExecutor::run_entry(const raft::Group& group, Work todo, SupervisedRun& supervised) {
  Position next = position_;
  next.index = group.index;
  next.term = group.term;
  if (!supervised.stops().empty()) ++next.stopped_entries;
  set_context(group.wall_ms, group.seed);
  if (todo == Work::Load) return run_load(next, group.wall_ms);
  RQ_CHECK(measure_records());
  const Writer::Draws draws(*writer_);
  const Capture::Entry captured(writer_->capture());
  return todo == Work::Vacuum ? run_vacuum(group, next) : run_transaction(group, next, supervised);
}

EntryRun SqlExecutor::entry_run(SupervisedRun& supervised) {
  EntryRun run{*writer_, *options_.clock, options_.steps_max, &supervised, options_.encoders};
  run.supervised = &supervised;
  run.stored_bytes_max = options_.once.answer_bytes;
  return run;
}

bool SqlExecutor::listens(const raft::Group& group, std::size_t proposal) const {
  return !group.waiters.empty() && group.waiters[proposal] != nullptr;
}

Result<> SqlExecutor::run_transaction(const raft::Group& group, Position& next, SupervisedRun& supervised) {
  EntryRun run = entry_run(supervised);
  shim_->take_error();  // of a checkpoint since the last entry: no matter of this one
  once_refused_.clear();
  for (;;) {
    if (supervised.canceled()) return give_up(position_, {Errc::Canceled, {}});
    journal_.open_record(group.index, group.wall_ms);
    if (auto begun = begin_once(group); !begun) return give_up(position_, begun.error());
    if (auto begun = writer_->begin(); !begun) return give_up(position_, begun.error());
    begin_space_checks();
    auto whole = run_requests(group, run);
    if (whole && *whole) whole = write_once();
    if (whole && *whole) {
      if (auto device = shim_->take_error()) return give_up(position_, *device);  // SQLite may have swallowed it
      if (auto released = await_release(group.index, supervised); !released)
        return give_up(position_, released.error());
      const Result<> done = commit(next);
      if (done) break;
      whole = fail(done.error());
    }
    if (!whole && (Writer::of_device(whole.error()) || whole.error().code == Errc::Canceled))
      return give_up(position_, whole.error());
    if (!whole && (std::exchange(run.end_each_proposal, true) || proposals_.size() == 1)) {
      if (auto released = await_release(group.index, supervised); !released)
        return give_up(position_, released.error());
      return refuse_group(group, next, whole.error());
    }
    // SQLite rolled back all of it: run again without the pieces that brought it about.
    writer_->rollback();
    writer_->restore(position_.registers);
  }
  if (run.statistics) writer_->reload_schema();
  // it may have written anything into the schema
  if (std::ranges::any_of(proposals_, [](const auto* p) { return p->request().load(); })) once_.reset();
  if (std::ranges::any_of(proposals_, erases_responses)) once_.reset();
  return {};
}

// The transaction stays open meanwhile. Errc::Canceled: it must not commit.
Result<> SqlExecutor::await_release(Index index, SupervisedRun& supervised) {
  using Verdict = raft::Supervisor::Verdict;
  Verdict verdict = supervised.finish();
  if (verdict == Verdict::Wait) {
    RQ_CHECK(attempt_->withdraw(index));  // a crash while it waits is not the entry's fault
    // The leader's copy of this entry may be waiting for a suspect of another database, which in turn waits for ours.
    retry_.reset();
    for (; verdict == Verdict::Wait; verdict = supervised.finish()) supervised.wait();
    // A run that was released cannot be abandoned any more.
    if (verdict == Verdict::Commit) {
      RQ_CHECK(await_retry(index, interruption_));
      RQ_CHECK(attempt_->begin(index));
    }
  }
  return verdict == Verdict::Commit ? Result<>() : fail(Errc::Canceled);
}

// --- requests that are done once

bool SqlExecutor::done_once(const pb::Proposal& proposal) const {
  return proposal.has_request() && proposal.request().has_once() && apply_rules(position_.registers) >= kDoneOnce;
}

// If the table is unusable, once_ stays null.
Result<> SqlExecutor::open_once() {
  if (once_) return {};
  Result<std::unique_ptr<OnceTable>> opened = OnceTable::open(*writer_, options_.once);
  if (!opened && Writer::of_device(opened.error())) return fail(opened.error());
  if (opened)
    once_ = *std::move(opened);
  else
    once_refused_ = opened.error().text();
  return {};
}

Result<> SqlExecutor::begin_once(const raft::Group& group) {
  if (std::ranges::any_of(proposals_, [this](const auto* p) { return done_once(*p) || erases_responses(p); }))
    RQ_CHECK(open_once());
  if (!once_) return {};
  once_->begin(group.index, group.wall_ms);
  for (const pb::Proposal* const proposal : proposals_)
    if (done_once(*proposal)) once_->expect(proposal->request().once());
  return {};
}

// False: there is no room for it. Then the entry is run again without the requests that it is about.
Result<bool> SqlExecutor::write_once() {
  if (!once_) return true;
  const Result<> written = once_->write();
  if (written) return true;
  if (Writer::of_device(written.error())) return fail(written.error());
  once_refused_ = written.error().text();
  return false;
}

// False: the transaction is gone.
Result<bool> SqlExecutor::run_requests(const raft::Group& group, EntryRun& run) {
  for (std::size_t i = 0; i < proposals_.size(); ++i) {
    command::Outcome& outcome = outcomes_[i];
    outcome = {.raft_index = group.index.value, .error_effect = WriteEffect::None};  // a refusal undoes the request
    if (!runs(*proposals_[i]) || run.supervised->is_postponed(static_cast<std::uint32_t>(i))) continue;
    const bool once = done_once(*proposals_[i]);
    if (once && once_) {
      RQ_TRY(std::optional<command::Outcome> known, once_->find(proposals_[i]->request().once()));
      if (known) {
        outcome = *std::move(known);
        continue;
      }
    }
    if (once && !once_refused_.empty()) {
      outcome.error = once_refused_;
      continue;
    }
    const pb::Request& request = proposals_[i]->request();
    if (once && spans_load(request, position_.registers)) {
      outcome.error = command::kReplaced;
      continue;
    }
    if (once && request.session().since() != 0 && apply_rules(position_.registers) >= kRequestAges &&
        !once_->reaches_back_to(Index{request.session().since()})) {
      outcome.error = command::kExpired;
      continue;
    }
    if (request.erases_responses() && once_ && apply_rules(position_.registers) >= kErasedResponses)
      RQ_CHECK(once_->erase_responses());
    space_.in_request = space_.room.has_value();
    RQ_TRY(const bool whole, run_request(group, run, i));
    space_.in_request = false;
    if (!whole) return false;
    // A retry could not get the response, so the request must not take effect.
    if (once && stores_session(request, position_.registers) && once_->is_too_long(outcome)) {
      run.refused[static_cast<std::uint32_t>(i)] = {.code = command::kResultTooLarge, .message = kResponseNotStored};
      return false;
    }
    RQ_CHECK(check_space(*run.supervised));
    if (once) once_->add(request, outcome);
  }
  return true;
}

Result<bool> SqlExecutor::run_request(const raft::Group& group, EntryRun& run, std::size_t place) {
  command::Outcome& outcome = outcomes_[place];
  const auto number = static_cast<std::uint32_t>(place);
  if (const auto undone = run.undone.find(number); undone != run.undone.end() && undone->second > kUndoneMax) {
    outcome.error = "more than " + std::to_string(kUndoneMax) +
                    " statements of the request rolled back the transaction: nothing of it was done";
    outcome.error_code = SQLITE_ABORT;
    return true;
  }
  if (const auto refused = run.refused.find(number); refused != run.refused.end()) {
    outcome.error = refused->second.message;
    outcome.error_code = refused->second.code;
    return true;
  }
  const pb::Request& request = proposals_[place]->request();
  run.progress = listens(group, place) ? static_cast<SqlWaiter&>(*group.waiters[place]).reports_to() : nullptr;
  const bool timed = (request.render() & command::kTimings) != 0;
  const SteadyTime start = timed ? options_.clock->now() : SteadyTime();
  using Answer = RequestRun::Answer;
  const bool stored = done_once(*proposals_[place]) && request.once().batch() == 0;
  const Answer answer = listens(group, place) ? (stored ? Answer::Store : Answer::Render)
                                              : (stored ? Answer::StoreOnly : Answer::Discard);
  const bool unit = request.has_unit() && apply_rules(position_.registers) >= kTransactions;
  std::optional<TrialRowids> trial;
  if (request.has_trial()) {
    trial.emplace(writer_->connection(), request.trial());
    set_context(request.trial().wall_ms(), request.trial().seed());
  }
  Result<RequestRun::End> end = request.load() ? run_load_text(run, number, request, outcome, answer)
                                : unit         ? run_unit(group, run, place)
                                               : RequestRun(run, number, request, outcome, answer).run();
  if (trial) set_context(group.wall_ms, group.seed);
  trial.reset();
  if (end && *end == RequestRun::End::Lost) {
    // in the view nothing rolled it back
    if (unit) run.refused[number] = {.code = SQLITE_BUSY, .message = command::kRefused};
    return ++run.undone[number], false;
  }
  if (const Result<> ended = end && run.end_each_proposal ? end_proposal() : Result<>(); !ended)
    end = fail(ended.error());
  if (!end && run.end_each_proposal && run.refused.size() < kRefusedMax && !Writer::of_device(end.error()) &&
      end.error().code != Errc::Canceled) {
    run.refused[number] = {.code = sql::last_failure(writer_->connection(), false).code, .message = end.error().text()};
    return false;
  }
  RQ_CHECK(end);
  if (timed) outcome.elapsed = options_.clock->now() - start;
  return true;
}

void SqlExecutor::set_context(std::int64_t wall_ms, std::string_view seed) {
  shim_->set_time(wall_ms);
  writer_->random().set_seed(seed);
}

// Clients that are between two transactions must reconnect too, so the latest count would be too low.
void SqlExecutor::note_replayable(const pb::Unit& unit) {
  constexpr auto kMaximumLasts = std::chrono::seconds(10);
  const SteadyTime now = options_.clock->now();
  replayable_unit_at_.store(now, std::memory_order_relaxed);
  if (unit.open_transactions() < open_transactions() && now < open_transactions_at_ + kMaximumLasts) return;
  open_transactions_.store(unit.open_transactions(), std::memory_order_relaxed);
  open_transactions_at_ = now;
}

// A transaction over several requests, which has run in a private view, or the question what became of it. Within a
// term the leader alone decides what precedes an entry; an entry of another term may have others before it.
Result<RequestRun::End> SqlExecutor::run_unit(const raft::Group& group, EntryRun& run, std::size_t place) {
  command::Outcome& outcome = outcomes_[place];
  const pb::Request& request = proposals_[place]->request();
  const pb::Unit& unit = request.unit();
  if (unit.replayable()) note_replayable(unit);
  if (unit.term() != group.term.value || !request.transaction() || unit.steps_size() != request.statements_size()) {
    const bool forgotten = unit.term() == 0 && once_ && !once_->reaches_back_to(Index{unit.since()});
    const bool canceled = unit.canceled() && apply_rules(position_.registers) >= kRecordedCancels;
    outcome.error = canceled ? command::kWasCanceled : forgotten ? command::kForgotten : command::kNeverDone;
    return RequestRun::End::Done;
  }
  if (!unit.previous().empty() && apply_rules(position_.registers) >= kChainedUnits) {
    RQ_TRY(const std::optional<command::Outcome> previous,
           once_ ? once_->find(once_of_unit(unit.previous())) : std::nullopt);
    if (!previous || command::fate_of(*previous) != command::Fate::Done) {
      outcome.error = command::kNeverDone;
      return RequestRun::End::Done;
    }
  }
  const auto number = static_cast<std::uint32_t>(place);
  if (const raft::Stop* stop = run.supervised->stop_in(number)) {
    outcome.error = stopped_text(stop->reason);
    outcome.error_code = stopped_code(stop->reason);
    return RequestRun::End::Done;
  }
  const ledger::Registers before = writer_->registers();
  const Result<RequestRun::End> end = RequestRun(run, number, request, outcome, RequestRun::Answer::Discard).run();
  // For a session that has lost the response to its COMMIT: a concurrent transaction had no final rowid until then.
  if (end && outcome.error.empty() && apply_rules(before) >= kRecordedRowids)
    outcome.results = changes_text(writer_->last_insert_rowid(), writer_->changes());
  set_context(group.wall_ms, group.seed);
  writer_->set_counters(before.last_insert_rowid, before.changes, before.total_changes);
  if (command::fate_of(outcome) == command::Fate::Refused) {
    units_refused_.fetch_add(1, std::memory_order_relaxed);
    log::warn("executor", "rejected a transaction because the database changed after it ran, index=" +
                              std::to_string(group.index.value));
  }
  return end;
}

// Whoever has something to write at the end of a transaction does it now.
Result<> SqlExecutor::end_proposal() {
  RQ_CHECK(writer_->savepoint(0));
  return writer_->release(0);
}

// Settings that the text makes (every dump begins with PRAGMA foreign_keys=OFF) end with it.
Result<RequestRun::End> SqlExecutor::run_load_text(EntryRun& run, std::uint32_t number, const pb::Request& request,
                                                   command::Outcome& outcome, RequestRun::Answer answer) {
  const ledger::Registers before = writer_->registers();
  writer_->connection().clear_cache();  // a PRAGMA writable_schema acts when it is compiled
  const bool edits = edits_schema(request);
  if (edits) writer_->capture().begin_schema_edit();
  Result<RequestRun::End> end = [&] {
    const Guard::Loading loading(writer_->guard());
    return RequestRun(run, number, request, outcome, answer).run();
  }();
  writer_->capture().end_schema_edit();
  writer_->connection().clear_cache();
  ledger::Registers after = writer_->registers();
  after.settings = before.settings;
  after.analysis_limit = before.analysis_limit;
  after.max_page_count = before.max_page_count;
  writer_->restore(after);
  writer_->reload_schema();  // also switches writable_schema off
  if (!end) return end;
  // What the text wrote into the schema by itself must be one: else nothing could be read any more, on no node.
  if (const auto read = writer_->connection().number("SELECT count(*) FROM sqlite_schema"); !read) {
    shim_->take_error();
    return fail(Errc::Sql, "the text leaves a schema that can't be read: " + read.error().text());
  }
  if (apply_rules(before) >= 2 && edits) RQ_CHECK(check_schema(*writer_));
  return end;
}

Result<> SqlExecutor::commit(Position& next) {
  next.registers = writer_->registers();
  const bool schema_changed = writer_->schema_changed();
  if (schema_changed) journal_.note_schema_change();
  shim_->arm(next);
  const auto done = writer_->commit();
  const bool wrote = shim_->disarm();
  if (!done) return done;
  if (!wrote) RQ_CHECK(write_record());  // an UPDATE may have left all as it was
  if (wrote) next.chain = shim_->chain();
  // Virtual tables write at commit (FTS5 flushes its terms), and SQLite counts it: behind the registers.
  writer_->set_counters(next.registers.last_insert_rowid, next.registers.changes, next.registers.total_changes);
  advance_to(next, wrote);
  if (once_) once_->committed();
  if (schema_changed) writer_->reload_schema();
  return {};
}

// Something that is only found out at commit, the same on all nodes, and nobody's in particular.
Result<> SqlExecutor::refuse_group(const raft::Group& group, Position& next, const Error& error) {
  const int code = sql::last_failure(writer_->connection(), false).code;
  writer_->rollback();
  writer_->restore(position_.registers);
  writer_->reload_schema();
  for (command::Outcome& outcome : outcomes_) {
    command::truncate(outcome, {});
    outcome.error = error.text();
    outcome.error_code = code;
    outcome.error_effect = WriteEffect::None;
    outcome.counters.reset();
  }
  next.registers = position_.registers;
  if (once_ && std::ranges::any_of(proposals_, [this](const auto* p) { return done_once(*p); })) {
    const Result<> remembered = remember_refusal(group, next);
    if (remembered || Writer::of_device(remembered.error())) return remembered;
    writer_->rollback();
    writer_->restore(position_.registers);
  }
  RQ_CHECK(record_nothing(group.index, group.wall_ms));
  advance_to(next, false);
  return {};
}

// A late copy of what failed must not succeed.
Result<> SqlExecutor::remember_refusal(const raft::Group& group, Position& next) {
  const auto written = [&]() -> Result<> {
    journal_.open_record(group.index, group.wall_ms);
    once_->begin(group.index, group.wall_ms);
    RQ_CHECK(writer_->begin());
    for (std::size_t i = 0; i < proposals_.size(); ++i) {
      if (!done_once(*proposals_[i])) continue;
      const pb::Once& once = proposals_[i]->request().once();
      RQ_TRY(std::optional<command::Outcome> known, once_->find(once));
      if (known)
        outcomes_[i] = *std::move(known);
      else
        once_->add(proposals_[i]->request(), outcomes_[i]);
    }
    RQ_CHECK(once_->write());
    return commit(next);
  }();
  if (!written && Writer::of_device(written.error())) return give_up(position_, written.error());
  return written;
}

Result<> SqlExecutor::run_vacuum(const raft::Group& group, Position& next) {
  const pb::Request& request = proposals_[0]->request();
  command::Outcome& outcome = outcomes_[0];
  outcome = {};
  outcome.raft_index = group.index.value;
  const sql::Stopwatch watch = sql::Stopwatch::started(*options_.clock, request.render());
  sql::Connection& connection = writer_->connection();
  if (apply_rules(position_.registers) >= kDatabases) {
    if (auto limited = writer_->limit_size(); !limited) return give_up(position_, limited.error());
  }
  journal_.open_record(group.index, group.wall_ms);
  auto statement = writer_->prepare(request.statements(0).sql(), sql::Connection::Reuse::Fresh);
  Result<> done;
  sql::Failure failure;
  if (statement) {
    const Guard::Vacuuming vacuuming(writer_->guard());
    connection.arm({SteadyTime::max(), options_.steps_max, &interruption_});
    shim_->arm(next);
    // Else those of tables without a key would be others, and nobody would hear of it.
    if (writer_->capture().on() || request.keep_rowids()) rq_keep_row_ids(connection.handle(), 1);
    const int code = statement->step();
    rq_keep_row_ids(connection.handle(), 0);
    connection.disarm();
    failure.code = code;
    if ((code & 0xff) == SQLITE_AUTH) {
      done = fail(Errc::Sql, "not authorized");  // VACUUM INTO; SQLite words it otherwise here
    } else if (code != SQLITE_DONE) {
      done = fail(writer_->classify(code, connection.error(code)));
    }
    statement->reset();
  } else {
    failure = sql::last_failure(connection, true);
    done = fail(writer_->classify(connection.last_code(), statement.error()));
  }
  const bool wrote = shim_->disarm();
  if (done && wrote) next.chain = shim_->chain();
  if (done || !wrote)
    writer_->set_counters(position_.registers.last_insert_rowid, position_.registers.changes,
                          position_.registers.total_changes);
  if (!done && (Writer::of_device(done.error()) || interruption_.canceled())) {
    RQ_ASSERT(!writer_->in_transaction());
    return give_up(position_, interruption_.canceled() ? Error{Errc::Canceled, ""} : done.error());
  }
  if (!done || !wrote) RQ_CHECK(record_nothing(group.index, group.wall_ms));
  advance_to(next, done.has_value() && wrote);
  if (done) writer_->reload_schema();  // it has another version
  if (!listens(group, 0)) return {};
  if (request.has_session() && apply_rules(position_.registers) >= kSessions)
    outcome.counters = command::counters_in(request.session().counters());
  sql::ResultWriter results(outcome, sql::format_of(request, options_.encoders));
  if (done)
    results.changes(*statement, outcome.counters.value_or(counters_of(*writer_)), watch);
  else
    results.error(done.error(), sql::ResultWriter::Failed::Other, failure);
  outcome.elapsed = std::chrono::nanoseconds(static_cast<std::int64_t>(watch.running() ? watch.seconds() * 1e9 : 0));
  return {};
}

// Nothing of the entry took effect; it may be tried again.
Result<> SqlExecutor::give_up(const Position& before, Error error) {
  shim_->disarm();
  writer_->rollback();
  writer_->restore(before.registers);
  writer_->reload_schema();
  if (error.code == Errc::NoSpace) shim_->trim_wal();  // else the disk stays full while the entry waits for space
  shim_->take_error();
  return fail(std::move(error));
}

}  // namespace rq::executor
