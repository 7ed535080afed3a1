#include "sql/result_writer.h"

#include <engine.h>

#include <algorithm>
#include <utility>

#include "base/go_text.h"
#include "base/spill.h"
#include "base/strings.h"
#include "command/render.h"
#include "sql/additions.h"
#include "sql/code_names.h"
#include "sql/heap_meter.h"

namespace rq::sql {

// A statement's RowEncoder, and what it was made for.
struct ColumnPlan {
  const Encoder* encoder = nullptr;
  int reprepares = 0;  // a schema change makes SQLite recompile the statement
  bool qualified = false;
  std::unique_ptr<RowEncoder> rows;
};

namespace {

static_assert(kResultTooLarge == command::kResultTooLarge);
constexpr std::size_t kPieceBytes = 1u << 20;  // of rows, where a result may come in pieces

// Call it after the first step, which is when SQLite notices a schema change.
RowEncoder& row_encoder(Statement& statement, const Format& format) {
  const int reprepares = sqlite3_stmt_status(statement.handle(), SQLITE_STMTSTATUS_REPREPARE, 0);
  const bool qualified = (format.render & command::kQualifyColumns) != 0;
  std::shared_ptr<ColumnPlan>& plan = statement.plan();
  if (!plan || plan->encoder != format.encoder || plan->reprepares != reprepares || plan->qualified != qualified)
    plan = std::make_shared<ColumnPlan>(
        ColumnPlan{format.encoder, reprepares, qualified, format.encoder->rows(statement.handle(), format.render)});
  return *plan->rows;
}

Effect effect_of(const Statement& statement, const command::Counters& counters, const Format& format) {
  const int counts = rq_counts(statement.handle());
  Effect effect{.counters = counters};
  if ((counts & RQ_COUNTS_CHANGES) != 0) effect.affected = counters.changes;
  if (format.omits_insert_id)
    effect.counters.last_insert_rowid = 0;
  else if ((counts & RQ_INSERTS) != 0)
    effect.rowid = counters.last_insert_rowid;
  return effect;
}

std::uint32_t take_scanned(const Statement& statement, const Format& format) {
  if (!format.counts_scans || statement.handle() == nullptr) return 0;
  return static_cast<std::uint32_t>(sqlite3_stmt_status(statement.handle(), SQLITE_STMTSTATUS_FULLSCAN_STEP, 1));
}

bool is_error(int code) { return code != SQLITE_OK && code != SQLITE_ROW && code != SQLITE_DONE; }

std::unexpected<Error> step_failed(const Statement& statement, int code) {
  const std::string refusal = (code & 0xff) == SQLITE_NOMEM ? HeapMeter::refusal() : std::string();
  return fail(errc_of(code), refusal.empty() ? sqlite3_errmsg(sqlite3_db_handle(statement.handle())) : refusal);
}

// Moves Outcome::results to the end of Outcome::spilled.
Result<> move_to_rope(command::Outcome& outcome, const ResultLimits& limits) {
  Result<> stored;
  if (outcome.spilled.size() < limits.bytes_kept)
    stored = outcome.spilled.store(outcome.results);
  else
    outcome.spilled.add_lost(outcome.results.size(), {Errc::Internal, "the client is on another node"});
  outcome.results.clear();
  return stored;
}

// The size of Outcome::results at which it is a chunk, or exceeds the limit.
std::size_t flush_size(const command::Outcome& outcome, const ResultLimits& limits) {
  const std::size_t room = limits.bytes_max - std::min(limits.bytes_max, outcome.spilled.size());
  return std::min(spill_options().chunk_bytes, room + 1);
}

// How much of a large value is encoded at a time: whole groups of base64, and room for a UTF-8 sequence.
std::size_t slice_bytes() { return (std::min<std::size_t>(spill_options().chunk_bytes, 64U << 10) / 3 + 2) * 3; }

}  // namespace

RowOutput::RowOutput(command::Outcome& outcome, const ResultLimits& limits)
    : outcome_(outcome), limits_(limits), flush_at_(flush_size(outcome, limits)), slice_(slice_bytes()) {}

Result<> RowOutput::flush() {
  if (command::results_size(outcome_) > limits_.bytes_max) return fail(Errc::TooLarge, "result above 1 GiB");
  const Result<> stored = move_to_rope(outcome_, limits_);
  flush_at_ = flush_size(outcome_, limits_);
  if (stored || limits_.ignores_lack_of_room) return {};
  return fail(Errc::TooLarge,
              "the result does not fit in memory: " + stored.error().text() + "; select less data or free disk space");
}

Result<> RowOutput::json_string(std::string_view value) {
  std::string& out = outcome_.results;
  for (bool first = true;; first = false) {
    const std::size_t size = value.size() <= slice_ ? value.size() : character_boundary(value, slice_);
    const std::size_t quote = out.size();
    append_json_string(out, value.substr(0, size));
    if (!first) out.erase(quote, 1);
    value.remove_prefix(size);
    if (value.empty()) return {};
    out.pop_back();  // the closing quote
    RQ_CHECK(checkpoint());
  }
}

Result<> RowOutput::base64(std::string_view value) {
  for (; value.size() > slice_; value.remove_prefix(slice_)) {
    append_base64(outcome_.results, value.substr(0, slice_));
    RQ_CHECK(checkpoint());
  }
  append_base64(outcome_.results, value);
  return {};
}

Format format_of(const pb::Request& request, EncoderChoice encoders) {
  return {.encoder = encoders == nullptr ? &json_encoder() : &encoders(request.render()),
          .render = request.render(),
          .describes = request.has_session(),
          .advises = true,
          .counts_scans = !request.load()};
}

Failure last_failure(Connection& connection, bool compiling) {
  const int code = connection.last_code();
  if (!is_error(code)) return {.compiling = compiling};
  Failure failure{code, compiling, compiling ? sqlite3_error_offset(connection.handle()) : -1};
  if (failure.offset >= 0) failure.advice = connection.additions().advice();
  return failure;
}

std::size_t ResultWriter::begin_element() {
  if (command::results_size(outcome_) != 0) outcome_.results += ',';
  return command::results_size(outcome_);
}

// Returns the element's description, or null if the request needs none.
command::StatementResult* ResultWriter::end_element(std::size_t begin, const command::Tally& tally) {
  outcome_.tallies.push_back(tally);
  if (tally.failed) ++outcome_.failed;
  // Many small elements add up too. If they find no room, command::report_lost_results() fails the whole response.
  if (outcome_.results.size() >= spill_options().chunk_bytes) (void)move_to_rope(outcome_, format_.limits);
  if (!format_.describes) return nullptr;
  command::StatementResult& described = outcome_.statements.emplace_back();
  described.encoded = {begin, command::results_size(outcome_) - begin};
  return &described;
}

void ResultWriter::changes(const Statement& statement, const command::Counters& counters, const Stopwatch& watch) {
  const Effect effect = effect_of(statement, counters, format_);
  const std::size_t begin = begin_element();
  format_.encoder->changes(outcome_.results, format_.render, effect, watch);
  const auto rows = static_cast<std::uint64_t>(effect.affected);
  if (auto* const described = end_element(begin, {.scanned = take_scanned(statement, format_), .rows = rows})) {
    described->affected = effect.affected;
    described->rowid = effect.rowid;
  }
}

Result<> ResultWriter::rows(Statement& statement, const Stopwatch& watch, Unshown unshown) {
  int code = statement.step();
  if (is_error(code)) return step_failed(statement, code);
  if (sqlite3_column_count(statement.handle()) == 0) {
    nothing(watch);
    return {};
  }
  RQ_CHECK(write_rows(statement, code, watch, unshown));
  if (code == SQLITE_ROW) statement.reset();
  return {};
}

Result<bool> ResultWriter::piece(Statement& statement, int& code) {
  if (code == SQLITE_OK) code = statement.step();
  if (is_error(code)) return step_failed(statement, code);
  return write_rows(statement, code, {}, Unshown::Skipped);
}

// Continues after a step that returned `code`. Returns whether rows were left out; if they are skipped, the statement
// is positioned on the first of them.
Result<bool> ResultWriter::write_rows(Statement& statement, int& code, const Stopwatch& watch, Unshown unshown) {
  const auto size = [this] { return command::results_size(outcome_); };
  const auto undo = [this, mark = command::end_of(outcome_)](std::unexpected<Error> error) {
    size_at_failure_ = command::results_size(outcome_);
    command::truncate(outcome_, mark);
    return error;
  };
  const bool cursors = format_.encoder->has_cursors();
  const std::uint32_t max_rows = cursors && unshown == Unshown::Computed ? 0 : command::max_rows_of(format_.render);
  RowEncoder& encoder = row_encoder(statement, format_);
  const std::size_t begin = begin_element();
  command::Span columns = encoder.begin(outcome_.results, format_.render, code == SQLITE_ROW);
  columns.begin += outcome_.spilled.size();
  RowOutput output(outcome_, format_.limits);
  const std::size_t rows_begin = size();
  const std::size_t piece_end = cursors ? rows_begin + kPieceBytes : SIZE_MAX;
  std::uint64_t count = 0;
  for (; code == SQLITE_ROW; ++count, code = statement.step()) {
    if (max_rows != 0 && (count >= max_rows || size() >= piece_end)) break;
    if (const Result<> row = encoder.row(output); !row) return undo(fail(row.error()));
  }
  const auto all_rows = cursors && count != 0 ? command::Span{rows_begin, size() - rows_begin} : command::Span();
  const bool more = code == SQLITE_ROW;
  while (code == SQLITE_ROW && unshown == Unshown::Computed) code = statement.step();
  if (is_error(code)) return undo(step_failed(statement, code));
  sqlite3* const db = sqlite3_db_handle(statement.handle());
  const Effect effect = effect_of(statement, {sqlite3_last_insert_rowid(db), sqlite3_changes64(db)}, format_);
  encoder.end(outcome_.results, more, effect, watch);
  if (effect.affected != 0) count = static_cast<std::uint64_t>(effect.affected);
  if (auto* const described = end_element(begin, {.scanned = take_scanned(statement, format_), .rows = count})) {
    described->affected = effect.affected;
    described->rowid = effect.rowid;
    described->more = more;
    described->columns = columns;
    described->all_rows = all_rows;
  }
  return more;
}

void ResultWriter::nothing(const Stopwatch& watch) {
  const std::size_t begin = begin_element();
  format_.encoder->nothing(outcome_.results, format_.render, watch);
  end_element(begin, {});
}

void ResultWriter::error(const Error& error, Failed failed, const Failure& failure) {
  command::StatementError typed{failure.code,   failure.compiling, error.text(),
                                failure.offset, failure.line,      failure.took_effect};
  if (error.code == Errc::BadRequest || error.code == Errc::TooLarge) {  // not SQLite's: its last code is unrelated
    typed.code = error.code == Errc::BadRequest ? SQLITE_RANGE : kResultTooLarge;
    typed.compiling = false;
    typed.offset = -1;
  }
  if (format_.advises && !failure.advice.empty()) typed.message.append("; ").append(failure.advice);
  const std::size_t begin = begin_element();
  format_.encoder->error(outcome_.results, format_.render, typed, failed == Failed::Read);
  if (auto* const described = end_element(begin, {.failed = true, .too_long = failure.too_long}))
    described->error = std::move(typed);
}

void ResultWriter::description(const Statement& statement) {
  const std::size_t begin = begin_element();
  format_.encoder->description(outcome_.results, statement);
  end_element(begin, {});
}

}  // namespace rq::sql
