#include "command/outcome.h"

#include "base/go_text.h"

namespace rq::command {
namespace {

void count(Outcome& outcome, const Tally& tally) {
  outcome.tallies.push_back(tally);
  if (tally.failed) ++outcome.failed;
}

}  // namespace

void truncate(Outcome& outcome, Mark mark) {
  outcome.results.resize(mark.bytes);
  for (Tallies& tallies = outcome.tallies; tallies.size() > mark.elements; tallies.pop_back())
    if (tallies[tallies.size() - 1].failed) --outcome.failed;
  if (outcome.statements.size() > mark.elements) outcome.statements.resize(mark.elements);
}

void append(Outcome& outcome, const Outcome& from) { append(outcome, from, {}, end_of(from)); }

void append(Outcome& outcome, const Outcome& from, Mark begin, Mark end) {
  if (begin.bytes == end.bytes) return;
  const std::size_t source = begin.bytes == 0 ? 0 : begin.bytes + 1;  // after the comma
  if (!outcome.results.empty()) outcome.results += ',';
  const std::size_t target = outcome.results.size();
  outcome.results.append(from.results, source, end.bytes - source);
  const auto relocate = [&](Span& span) {
    if (span.size != 0) span.begin = span.begin - source + target;
  };
  for (std::size_t i = begin.elements; i < end.elements; ++i) {
    count(outcome, from.tallies[i]);
    if (from.statements.empty()) continue;
    StatementResult& statement = outcome.statements.emplace_back(from.statements[i]);
    relocate(statement.encoded);
    relocate(statement.columns);
    for (Span& row : statement.rows) relocate(row);
  }
}

void add_description(Outcome& outcome, StatementResult&& statement) {
  count(outcome, {.failed = statement.error.has_value(), .rows = static_cast<std::uint64_t>(statement.affected)});
  outcome.statements.push_back(std::move(statement));
}

std::string render_body(const Outcome& outcome, std::uint32_t render, std::optional<std::int64_t> sequence_number) {
  std::string out;
  out.reserve(outcome.results.size() + outcome.error.size() + 64);
  out += "{\"results\":[";
  if (outcome.error.empty()) out += outcome.results;
  out += ']';
  if (!outcome.error.empty()) {
    out += ",\"error\":";
    append_json_string(out, outcome.error);
  }
  if ((render & kTimings) != 0 && outcome.elapsed.count() > 0) {
    out += ",\"time\":";
    append_json_double(out, std::chrono::duration<double>(outcome.elapsed).count());
  }
  if (sequence_number) out += ",\"sequence_number\":" + std::to_string(*sequence_number);
  if ((render & kRaftIndex) != 0 && outcome.raft_index != 0)
    out += ",\"raft_index\":" + std::to_string(outcome.raft_index);
  out += '}';
  return (render & kPretty) != 0 ? pretty_json(out) : out;
}

}  // namespace rq::command
