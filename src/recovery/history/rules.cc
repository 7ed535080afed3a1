#include "history/rules.h"

#include <algorithm>
#include <array>
#include <ranges>

#include "base/assert.h"
#include "ledger/effect.h"

namespace rq::history {
namespace {

constexpr std::chrono::milliseconds kBaseEvery = std::chrono::hours(24);
constexpr auto kAgreeAgain = std::chrono::hours(1);
constexpr auto kReplayTimeMax = std::chrono::minutes(5);
constexpr int kUploadFactor = 10;  // bases that are not urgent take at most about a tenth of the time
constexpr const char* kTimelineOptions = " (-timeline, -history-timeline, or the parameter timeline)";

// The last state that a replay from this base reaches; none if the base itself is lost.
std::optional<Mark> reach_of(const Timeline& timeline, const BaseName& base) {
  const auto barrier = std::ranges::find_if(timeline.events, [&](const pb::HistoryEvent& event) {
    return is_barrier(event) && Index{event.index()} > base.mark.index;
  });
  Mark reach = barrier != timeline.events.end() ? Mark{Index{barrier->index() - 1}, barrier->previous_ms()}
                                                : timeline.tail.end;
  for (const Damage& damage : timeline.damage) {
    if (damage.base != base) continue;
    if (!damage.reach) return std::nullopt;
    if (damage.reach->index < reach.index) reach = *damage.reach;
  }
  return reach.index > base.mark.index ? reach : base.mark;
}

bool is_after(const Mark& mark, const Point& point) {
  return point.kind == Point::Kind::Index ? mark.index > point.index
                                          : point.kind == Point::Kind::Time && mark.time_ms > point.time_ms;
}

Mark start_of(const Timeline& timeline) {
  return timeline.bases.empty() ? timeline.tail.end : timeline.bases.front().mark;
}

std::string cause_of(const Timeline& timeline, const Point& point) {
  if (timeline.bases.empty()) return "the timeline has no base yet";
  if (is_after(start_of(timeline), point)) return "it is before the oldest base";
  const Mark& end = timeline.tail.end;
  const bool beyond = point.kind == Point::Kind::Index  ? point.index > end.index
                      : point.kind == Point::Kind::Time ? point.time_ms > end.time_ms
                                                        : !timeline.lost_tail.empty();
  if (!beyond) {
    const auto events = std::views::reverse(timeline.events);
    const auto barrier = std::ranges::find_if(events, [&](const pb::HistoryEvent& event) {
      return is_barrier(event) && !is_after({Index{event.index()}, event.time_ms()}, point);
    });
    if (barrier != events.end() && barrier->kind() == pb::HistoryEvent::EXTENSIONS)
      return "the SQLite extensions changed, and no base with the new ones precedes it";
    return "the database was replaced by a load or restore, and no base of the new one precedes it";
  }
  if (!timeline.lost_tail.empty()) return timeline.lost_tail;
  return "it is after the last archived entry, which the point `latest` selects";
}

std::unexpected<Error> must_choose(const std::string& why, std::span<const Timeline* const> timelines) {
  std::string text = why + "; choose a timeline by its ID" + kTimelineOptions + ":";
  for (const Timeline* const timeline : timelines) {
    text += "\n  " + id_text(timeline->id) + "  " + describe(start_of(*timeline)) + " to " +
            describe(timeline->tail.end) + (timeline->bases.empty() ? ", no base" : "");
    if (timeline->active_until_ms > timeline->tail.end.time_ms)
      text += ", other databases to " + time_text(timeline->active_until_ms);
    if (timeline->restored_index) text += ", restored from " + id_text(timeline->predecessor);
  }
  return fail(Errc::BadRequest, text);
}

}  // namespace

std::vector<Range> ranges(const Timeline& timeline) {
  std::vector<Range> out;
  for (const BaseName& base : timeline.bases) {
    const std::optional<Mark> reach = reach_of(timeline, base);
    if (!reach) continue;
    if (out.empty() || !out.back().contains(base.mark.index))
      out.push_back({base.mark, *reach});
    else if (reach->index > out.back().to.index)
      out.back().to = *reach;
  }
  return out;
}

std::vector<BaseName> bases_for(const Timeline& timeline, Index index) {
  std::vector<BaseName> out;
  for (const BaseName& base : std::views::reverse(timeline.bases))
    if (const auto reach = reach_of(timeline, base); reach && Range{base.mark, *reach}.contains(index))
      out.push_back(base);
  return out;
}

const Damage* damage_of_last_base(const Timeline& timeline) {
  if (timeline.bases.empty()) return nullptr;
  const auto found = std::ranges::find(timeline.damage, timeline.bases.back(), &Damage::base);
  return found == timeline.damage.end() ? nullptr : &*found;
}

std::vector<Mark> nearest(const Timeline& timeline, const Point& point) {
  const std::vector<Range> all = ranges(timeline);
  const auto later = std::ranges::find_if(all, [&](const Range& range) { return is_after(range.from, point); });
  std::vector<Mark> out;
  if (later != all.begin()) out.push_back(std::prev(later)->to);
  if (later != all.end()) out.push_back(later->from);
  return out;
}

Error not_restorable(const Timeline& timeline, const Point& point) {
  std::string text = describe(point) + " is not restorable in timeline " + id_text(timeline.id) + ": " +
                     cause_of(timeline, point);
  const std::vector<Mark> marks = nearest(timeline, point);
  if (marks.size() == 1) text += "; the nearest restorable point is " + describe(marks[0]);
  if (marks.size() == 2)
    text += "; the nearest restorable points are " + describe(marks[0]) + " and " + describe(marks[1]);
  if (timeline.predecessor && (timeline.bases.empty() || is_after(start_of(timeline), point)))
    text += "; earlier states may be in timeline " + id_text(timeline.predecessor);
  return {Errc::NotFound, text};
}

Result<const Timeline*> choose_timeline(const Catalog& catalog, const Point& point) {
  if (!catalog.unreadable.empty()) {
    const Catalog::Unreadable& first = catalog.unreadable.front();
    const std::string why = "cannot read timeline " + id_text(first.id) + ": " + first.why.text();
    std::vector<const Timeline*> readable(catalog.timelines.size());
    std::ranges::transform(catalog.timelines, readable.begin(), [](const Timeline& timeline) { return &timeline; });
    return fail(first.why.code, readable.empty() ? why : must_choose(why, readable).error().detail);
  }
  if (catalog.timelines.empty()) return fail(Errc::NotFound, "the archive is empty");
  // A timeline without a base matters only if it may be the last one: then the states before it are not the latest.
  std::vector<const Timeline*> line;
  for (auto timeline = catalog.timelines.begin(); timeline != catalog.timelines.end(); ++timeline) {
    const auto follows = [&](const Timeline& later) { return later.sequence >= timeline->sequence; };
    if (!timeline->bases.empty() || std::none_of(std::next(timeline), catalog.timelines.end(), follows))
      line.push_back(&*timeline);
  }
  std::int64_t active_until_ms = INT64_MIN;
  for (std::size_t i = 1; i < line.size(); ++i) {
    const bool same_cluster = line[i]->cluster == line[i - 1]->cluster;
    if (!same_cluster) active_until_ms = std::max(active_until_ms, line[i - 1]->active_until_ms);
    if (line[i]->lineage != line[0]->lineage) return must_choose("the archive contains unrelated databases", line);
    if (start_of(*line[i]).time_ms < std::max(line[i - 1]->tail.end.time_ms, active_until_ms))
      return must_choose("the timelines of the archive overlap in time", line);
    if (line[i]->sequence < line[i - 1]->sequence)
      return must_choose("a timeline ends before one that began earlier", line);
  }
  if (point.kind == Point::Kind::Index) {
    // The user may mean a timeline in which the index is no longer restorable.
    std::vector<const Timeline*> covering;
    for (const Timeline& timeline : catalog.timelines)
      if (timeline.begin <= point.index && point.index <= timeline.tail.end.index) covering.push_back(&timeline);
    if (covering.size() > 1) return must_choose("several timelines have had " + describe(point), covering);
    if (covering.size() == 1) return covering.front();
  }
  for (const Timeline* const timeline : std::views::reverse(line))
    if (!is_after(start_of(*timeline), point)) return timeline;
  return line.front();
}

Result<Timeline> select_timeline(const Catalog& catalog, const Point& point) {
  RQ_TRY(const Timeline* const chosen, choose_timeline(catalog, point));
  Timeline selected = *chosen;
  for (const Timeline& later : catalog.timelines) {
    if (later.predecessor != chosen->id || later.cluster != chosen->cluster) continue;
    const Index shared = later.forked_after ? later.forked_after : Index{later.begin.value - 1};
    if (shared >= (selected.dispute ? selected.dispute->after : chosen->tail.end.index)) continue;
    const std::string why = "two copies of the cluster continued differently after index " +
                            std::to_string(shared.value);
    selected.dispute = {shared, must_choose(why, std::array{chosen, &later}).error()};
  }
  return selected;
}

bool is_unchanged_since_restore(const Timeline& timeline) {
  return timeline.bases.empty() && timeline.lost_tail.empty() && timeline.restored_index &&
         timeline.restored_chain != ledger::kUnknownChain && timeline.tail.chain == timeline.restored_chain;
}

std::string base_due(const Timeline& timeline, const BaseFacts& facts) {
  if (timeline.bases.empty()) return "the timeline has none";
  if (const Damage* const damage = damage_of_last_base(timeline)) return damage->why;
  if (!facts.newest) return "the last one is damaged";
  const Base& base = *facts.newest;
  RQ_ASSERT(base.name == timeline.bases.back());
  for (const pb::HistoryEvent& event : timeline.events)
    if (event.kind() != pb::HistoryEvent::CLOCK && Index{event.index()} > base.name.mark.index)
      return "a replay cannot cross or prove entry " + std::to_string(event.index());
  if (base.position.engine != facts.engine) return "SQLite was upgraded";
  if (base.keep != facts.keep) return "keep was changed";
  // A base from the future, after a jump of the clock, must not delay the next one.
  const std::chrono::milliseconds age(std::abs(facts.now_ms - base.name.mark.time_ms));
  if (!base.agreed && age >= kAgreeAgain && age >= kUploadFactor * facts.upload_time)
    return "no majority confirmed the last one";
  const bool changed = timeline.tail.chain == ledger::kUnknownChain ? timeline.tail.end.index > base.name.mark.index
                                                                    : timeline.tail.chain != base.position.chain;
  if (changed && age >= std::min(kBaseEvery, facts.keep)) return "it is scheduled";
  if (facts.apply_time > kReplayTimeMax && facts.apply_time > kUploadFactor * facts.upload_time)
    return "a replay would take long";
  return {};
}

std::size_t expired_bases(std::span<const BaseAge> bases, std::chrono::milliseconds keep) {
  std::size_t expired = 0;
  for (std::size_t i = 0; i < bases.size(); ++i) {
    const BaseAge& base = bases[i];
    // After a young base, another can look old only through a wrong clock. But a base from the far future must not
    // suspend retention until then.
    if (std::chrono::abs(base.by_our_clock) <= keep || std::chrono::abs(base.by_store_clock) <= keep) break;
    if (base.usable && base.exceeds(keep)) expired = i;
  }
  return expired;
}

}  // namespace rq::history
