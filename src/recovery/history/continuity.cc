#include "history/continuity.h"

#include <algorithm>

namespace rq::history {
namespace {

constexpr std::int64_t kUsualGapMs = 10'000;

// The cluster from which this one was restored, or after which it was started anew.
std::optional<std::uint64_t> source_cluster(const Catalog& catalog, std::uint64_t cluster) {
  for (const Timeline& timeline : catalog.timelines) {
    if (timeline.cluster != cluster) continue;
    const auto source = std::ranges::find(catalog.timelines, timeline.predecessor, &Timeline::id);
    if (source != catalog.timelines.end() && source->cluster != cluster) return source->cluster;
  }
  return std::nullopt;
}

std::int64_t end_of_cluster(const Catalog& catalog, std::uint64_t cluster) {
  std::int64_t end_ms = 0;
  for (const Timeline& timeline : catalog.timelines)
    if (timeline.cluster == cluster) end_ms = std::max({end_ms, timeline.tail.end.time_ms, timeline.active_until_ms});
  return end_ms;
}

}  // namespace

std::vector<const Timeline*> abandoned_timelines(const Catalog& catalog, std::uint64_t cluster) {
  const auto own = std::ranges::find(catalog.timelines, cluster, &Timeline::cluster);
  const bool has_own = own != catalog.timelines.end();
  if (has_own && own->lineage != cluster) return {};  // it was restored
  std::vector<const Timeline*> found;
  for (const Timeline& other : catalog.timelines) {
    if (other.bases.empty() || other.lineage == cluster || (has_own && other.sequence >= own->sequence)) continue;
    std::erase_if(found, [&other](const Timeline* earlier) { return earlier->lineage == other.lineage; });
    found.push_back(&other);
  }
  return found;
}

std::optional<Mark> end_before(const Catalog& catalog, const Timeline& timeline) {
  std::optional<Mark> end;
  for (const Timeline& other : catalog.timelines) {
    if (other.cluster != timeline.cluster || other.sequence >= timeline.sequence) continue;
    if (const std::vector<Range> all = ranges(other); !all.empty()) end = all.back().to;
  }
  return end;
}

std::optional<Range> last_gap(Timeline timeline, std::optional<Mark> before) {
  timeline.damage.clear();  // those states were archived
  const std::vector<Range> all = ranges(timeline);
  for (std::size_t i = all.size(); i > 1; --i) {
    const Range gap{all[i - 2].to, all[i - 1].from};
    const auto barrier = std::ranges::find(timeline.events, gap.from.index.value + 1, &pb::HistoryEvent::index);
    if (barrier != timeline.events.end() && gap.to.time_ms - barrier->time_ms() > kUsualGapMs) return gap;
  }
  if (!before || all.empty() || before->index.next() >= all.front().from.index) return std::nullopt;
  return Range{*before, all.front().from};
}

std::vector<std::uint64_t> line_of_clusters(const Catalog& catalog, const Timeline& timeline) {
  std::vector<std::uint64_t> line{timeline.cluster};
  const auto has = [&line](std::uint64_t cluster) { return std::ranges::count(line, cluster) != 0; };
  for (auto source = source_cluster(catalog, line.front()); source && !has(*source);
       source = source_cluster(catalog, *source))
    line.insert(line.begin(), *source);
  // In the order of their beginning, so that a successor precedes its own drills.
  std::vector<Timeline> all = catalog.timelines;
  std::ranges::sort(all, {}, &Timeline::sequence);
  for (const Timeline& later : all) {
    const std::optional<std::uint64_t> source = source_cluster(catalog, later.cluster);
    const Mark start = later.bases.empty() ? later.tail.end : later.bases.front().mark;
    const bool is_first = std::ranges::find(all, later.cluster, &Timeline::cluster)->id == later.id;
    if (is_first && source && has(*source) && !has(later.cluster) &&
        start.time_ms >= end_of_cluster(catalog, line.back()))
      line.push_back(later.cluster);
  }
  return line;
}

}  // namespace rq::history
