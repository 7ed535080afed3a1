#include "replica/log_outline.h"

#include <algorithm>

namespace rq::replica {
namespace {

constexpr std::size_t kTermsMax = 256;

}  // namespace

bool LogOutline::contains(LogPoint entry) const {
  if (entry.index > last.index) return false;
  for (const LogPoint& start : term_starts)
    if (start.index <= entry.index) return start.term == entry.term;
  return term_starts.empty() || entry.term <= term_starts.back().term;
}

LogOutline outline_of(const wal::Log& log, Index commit) {
  const auto point = [&](Index index) { return LogPoint{log.term_of(index).value_or(Term{}), index}; };
  const Index base{std::max<std::uint64_t>(log.first().value, 1) - 1};  // of the snapshot; 0: the log is empty
  const Index last = std::max(log.last(), base);
  LogOutline out{.last = point(last), .committed = point(std::clamp(commit, base, last))};
  for (LogPoint end = out.last; end.term && out.term_starts.size() < kTermsMax;) {
    std::uint64_t low = base.value;  // terms never decrease, so a binary search finds where this one starts
    std::uint64_t high = end.index.value;
    while (low < high) {
      const std::uint64_t middle = low + (high - low) / 2;
      if (point(Index{middle}).term < end.term)
        low = middle + 1;
      else
        high = middle;
    }
    out.term_starts.push_back({end.term, Index{low}});
    if (low == base.value) break;
    end = point(Index{low - 1});
  }
  return out;
}

}  // namespace rq::replica
