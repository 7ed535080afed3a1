#include "command/outcome.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/go_text.h"
#include "base/spill.h"

namespace rq::command {
namespace {

constexpr std::string_view kBodyStart = "{\"results\":[";

void count(Outcome& outcome, const Tally& tally) {
  outcome.tallies.push_back(tally);
  if (tally.failed) ++outcome.failed;
}

// Appends a range of the results of `from` to those of `outcome`.
void append_bytes(Outcome& outcome, const Outcome& from, std::size_t begin, std::size_t end) {
  const std::size_t spilled = from.spilled.size();
  if (begin < spilled) {
    Rope range;
    range.append(from.spilled, begin, std::min(end, spilled) - begin);
    if (results_size(outcome) == 0) {
      outcome.spilled = std::move(range);
    } else {
      (void)outcome.spilled.store(std::exchange(outcome.results, {}));  // report_lost_results() notices a failure
      (void)outcome.spilled.store(range);
    }
    begin = spilled;
  }
  if (begin < end) outcome.results.append(from.results, begin - spilled, end - begin);
  if (outcome.results.size() >= spill_options().chunk_bytes)
    (void)outcome.spilled.store(std::exchange(outcome.results, {}));
}

// What follows the elements of "results".
void append_body_end(std::string& out, const Outcome& outcome, std::uint32_t render,
                     std::optional<std::int64_t> sequence_number) {
  out += ']';
  if (!outcome.error.empty()) {
    out += ",\"error\":";
    append_json_string(out, outcome.error);
  }
  if (!outcome.warning.empty()) {
    out += ",\"warning\":";
    append_json_string(out, outcome.warning);
  }
  if ((render & kTimings) != 0 && outcome.elapsed.count() > 0) {
    out += ",\"time\":";
    append_json_double(out, std::chrono::duration<double>(outcome.elapsed).count());
  }
  if (sequence_number) out += ",\"sequence_number\":" + std::to_string(*sequence_number);
  if ((render & kRaftIndex) != 0 && outcome.raft_index != 0)
    out += ",\"raft_index\":" + std::to_string(outcome.raft_index);
  out += '}';
}

}  // namespace

Rope take_results(Outcome& outcome) {
  if (outcome.spilled.empty()) return Rope(std::exchange(outcome.results, {}));
  Rope all = std::exchange(outcome.spilled, {});
  all.append(std::exchange(outcome.results, {}));
  return all;
}

Result<> gather_results(Outcome& outcome) {
  if (outcome.spilled.empty()) return {};
  const Rope all = take_results(outcome);
  RQ_TRY(outcome.results, all.read(0, all.size()));
  return {};
}

void replace_lost_results(Outcome& outcome, const Error& why) {
  const std::string message = "the request was executed, but its results could not be delivered: " + why.text();
  (void)take_results(outcome);
  if (outcome.statements.empty() && outcome.error.empty()) {
    outcome.error = message;
    outcome.error_effect = WriteEffect::Committed;
  }
  for (StatementResult& statement : outcome.statements) {
    statement.encoded = statement.columns = statement.all_rows = {};
    statement.more = false;
    if (!statement.error) statement.error = {.code = kResultTooLarge, .message = message, .took_effect = true};
  }
}

void report_lost_results(Outcome& outcome) {
  if (const Result<> intact = outcome.spilled.intact(); !intact) replace_lost_results(outcome, intact.error());
}

void truncate(Outcome& outcome, Mark mark) {
  if (mark.bytes < outcome.spilled.size()) outcome.spilled.truncate(mark.bytes);
  outcome.results.resize(mark.bytes - outcome.spilled.size());
  for (Tallies& tallies = outcome.tallies; tallies.size() > mark.elements; tallies.pop_back())
    if (tallies[tallies.size() - 1].failed) --outcome.failed;
  if (outcome.statements.size() > mark.elements) outcome.statements.resize(mark.elements);
}

void append(Outcome& outcome, const Outcome& from) { append(outcome, from, {}, end_of(from)); }

void append(Outcome& outcome, const Outcome& from, Mark begin, Mark end) {
  if (begin.bytes == end.bytes) return;
  const std::size_t source = begin.bytes == 0 ? 0 : begin.bytes + 1;  // after the comma
  if (results_size(outcome) != 0) outcome.results += ',';
  const std::size_t target = results_size(outcome);
  append_bytes(outcome, from, source, end.bytes);
  const auto relocate = [&](Span& span) {
    if (span.size != 0) span.begin = span.begin - source + target;
  };
  for (std::size_t i = begin.elements; i < end.elements; ++i) {
    count(outcome, from.tallies[i]);
    if (from.statements.empty()) continue;
    StatementResult& statement = outcome.statements.emplace_back(from.statements[i]);
    relocate(statement.encoded);
    relocate(statement.columns);
    relocate(statement.all_rows);
  }
}

void add_description(Outcome& outcome, StatementResult&& statement) {
  count(outcome, {.failed = statement.error.has_value(), .rows = static_cast<std::uint64_t>(statement.affected)});
  outcome.statements.push_back(std::move(statement));
}

std::string render_body(const Outcome& outcome, std::uint32_t render, std::optional<std::int64_t> sequence_number) {
  RQ_ASSERT(outcome.spilled.empty());
  std::string out;
  out.reserve(outcome.results.size() + outcome.error.size() + 64);
  out += kBodyStart;
  if (outcome.error.empty()) out += outcome.results;
  append_body_end(out, outcome, render, sequence_number);
  return (render & kPretty) != 0 ? pretty_json(out) : out;
}

Rope render_compact_body(Outcome&& outcome, std::uint32_t render) {
  Rope body;
  body.append(kBodyStart);
  if (outcome.error.empty()) body.append(take_results(outcome));
  std::string end;
  append_body_end(end, outcome, render, std::nullopt);
  body.append(end);
  return body;
}

}  // namespace rq::command
