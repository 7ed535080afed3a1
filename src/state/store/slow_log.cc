#include "store/slow_log.h"

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

#include "base/go_text.h"
#include "base/log.h"
#include "sql/without_values.h"

namespace rq::store {
namespace {

constexpr std::size_t kStatementMax = 1000;  // characters of each that are told
constexpr std::size_t kStatementsTold = 5;

std::string_view kind_of(const pb::Request& request) {
  switch (request.kind()) {
    case pb::Request::EXECUTE:
      return "execute";
    case pb::Request::QUERY:
      return "query";
    default:
      return "request";
  }
}

std::string_view level_of(const pb::Request& request) {
  switch (request.level()) {
    case pb::Request::NONE:
      return "none";
    case pb::Request::LINEARIZABLE:
      return "linearizable";
    case pb::Request::STRONG:
      return "strong";
    case pb::Request::AUTO:
      return "auto";
    default:
      return "weak";
  }
}

std::string in_quotes(std::string_view text) {
  std::string out = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') out += '\\';
    out += static_cast<unsigned char>(c) < 0x20 ? ' ' : c;
  }
  return out + "\"";
}

struct Slow {
  std::string sql;
  command::Progress::Cost cost;
};

// The slowest first.
std::vector<Slow> slowest_of(const pb::Request& request, const command::Progress& progress) {
  std::vector<int> positions(static_cast<std::size_t>(request.statements_size()));
  std::iota(positions.begin(), positions.end(), 0);
  std::ranges::stable_sort(positions, std::ranges::greater(), [&](int i) { return progress.cost(i).time; });
  positions.resize(std::min(positions.size(), kStatementsTold));
  std::vector<Slow> out;
  for (const int i : positions) out.push_back({request.statements(i).sql(), progress.cost(i)});
  return out;
}

}  // namespace

SlowLog::SlowLog(std::chrono::nanoseconds threshold, const Clock& clock, Explain explain, Later explain_later)
    : threshold_(threshold), clock_(clock), explain_(std::move(explain)), explain_later_(std::move(explain_later)) {}

bool SlowLog::may_tell(std::uint64_t& left_out) {
  const SteadyTime now = clock_.now();
  const std::lock_guard lock(mutex_);
  if (now - window_began_ >= kWindow) {
    window_began_ = now;
    lines_ = 0;
  }
  if (lines_ >= kLinesMax) return ++left_out_, false;
  ++lines_;
  left_out = std::exchange(left_out_, 0);
  return true;
}

void SlowLog::tell(const pb::Request& request, const command::Progress& progress, std::chrono::nanoseconds time,
                   std::string_view where) {
  count_.fetch_add(1, std::memory_order_relaxed);
  std::uint64_t left_out = 0;
  if (!may_tell(left_out)) return;
  std::string head = "request was slow, took=" + go_duration_text(time) + " kind=" + std::string(kind_of(request));
  if (request.kind() != pb::Request::EXECUTE) head += " level=" + std::string(level_of(request));
  head += " where=" + std::string(where) + " statements=" + std::to_string(request.statements_size());
  if (left_out > 0) head += " not_told=" + std::to_string(left_out);
  const auto write = [head, slowest = slowest_of(request, progress)](const Explain& explain) {
    std::string line = head;
    for (const auto& [sql, cost] : slowest) {
      const Explained explained = explain ? explain(sql) : Explained{sql::without_values(sql, kStatementMax), {}};
      line += " sql=" + in_quotes(explained.text);
      if (!explained.plan.empty()) line += " plan=" + in_quotes(explained.plan);
      if (cost.ran) line += " ran=" + go_duration_text(cost.time);
    }
    log::warn("slow", line);
  };
  if (!explain_later_([this, write] { write(explain_); })) write(nullptr);
}

}  // namespace rq::store
