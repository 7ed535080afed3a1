#include "history/rules.h"

#include <gtest/gtest.h>

#include "history/continuity.h"

namespace rq::history {
namespace {

using namespace std::chrono_literals;

// Entry N has the time N seconds.
Mark mark_at(std::uint64_t index) { return {Index{index}, static_cast<std::int64_t>(index) * 1000}; }

Timeline timeline_of(std::uint64_t id, const std::vector<std::uint64_t>& bases, std::uint64_t end) {
  Timeline timeline{.id = TimelineId{id}, .sequence = id, .begin = Index{bases.empty() ? end : bases.front()}};
  for (const std::uint64_t index : bases) timeline.bases.push_back({timeline.id, mark_at(index)});
  timeline.tail.end = mark_at(end);
  return timeline;
}

void add_event(Timeline& timeline, pb::HistoryEvent::Kind kind, std::uint64_t index) {
  pb::HistoryEvent& event = timeline.events.emplace_back();
  event.set_kind(kind);
  event.set_index(index);
  event.set_previous_ms(mark_at(index - 1).time_ms);
}

// The ID of the timeline, or the error up to its first semicolon.
std::string chosen(std::vector<Timeline> timelines, const Point& point = {}) {
  const Catalog catalog{.timelines = std::move(timelines)};
  const Result<const Timeline*> timeline = choose_timeline(catalog, point);
  if (timeline) return std::to_string((*timeline)->id.value);
  return timeline.error().detail.substr(0, timeline.error().detail.find(';'));
}

// The only timeline of cluster `id`.
Timeline cluster_of(std::uint64_t id, std::uint64_t begin, std::uint64_t end, const Timeline* source = nullptr) {
  Timeline timeline = timeline_of(id, {begin}, end);
  timeline.cluster = timeline.lineage = id;
  if (source == nullptr) return timeline;
  timeline.lineage = source->lineage;
  timeline.predecessor = source->id;
  timeline.restored_index = source->begin;
  return timeline;
}

TEST(HistoryContinuity, OnlyAClusterThatStartedEmptyAbandonsTimelines) {
  const Timeline first = cluster_of(1, 10, 20);
  const Catalog catalog{.timelines = {first, cluster_of(2, 30, 40, &first), cluster_of(3, 50, 60)}};
  EXPECT_TRUE(abandoned_timelines(catalog, 1).empty());
  EXPECT_TRUE(abandoned_timelines(catalog, 2).empty());
  EXPECT_EQ(abandoned_timelines(catalog, 3), std::vector{&catalog.timelines[1]});
  EXPECT_EQ(abandoned_timelines(catalog, 4), (std::vector{&catalog.timelines[1], &catalog.timelines[2]}));
}

TEST(HistoryContinuity, NeitherADrillNorAnUnrelatedClusterIsASuccessor) {
  const Timeline first = cluster_of(1, 10, 20), second = cluster_of(3, 30, 40, &first);
  const Catalog catalog{.timelines = {first, second, cluster_of(4, 50, 60), cluster_of(5, 70, 80, &first),
                                      cluster_of(2, 15, 90, &first)}};
  for (const Timeline& restored : {first, second})
    EXPECT_EQ(line_of_clusters(catalog, restored), (std::vector<std::uint64_t>{1, 3, 5}));
}

TEST(HistoryContinuity, FindsStatesThatWereNeverArchived) {
  Timeline timeline = timeline_of(3, {55, 90}, 99);
  const Catalog catalog{.timelines = {timeline_of(1, {10}, 20), timeline_of(2, {}, 40), timeline}};
  EXPECT_EQ(last_gap(timeline, end_before(catalog, timeline)), (Range{mark_at(20), mark_at(55)}));
  EXPECT_EQ(last_gap(timeline, mark_at(54)), std::nullopt);
  add_event(timeline, pb::HistoryEvent::LOAD, 70);
  timeline.events.back().set_time_ms(70'000);
  EXPECT_EQ(last_gap(timeline, {}), (Range{mark_at(69), mark_at(90)}));
  timeline.events.back().set_time_ms(89'000);
  EXPECT_EQ(last_gap(timeline, {}), std::nullopt);
}

TEST(HistoryRules, ALoadEndsARange) {
  Timeline timeline = timeline_of(1, {10, 20, 40}, 50);
  add_event(timeline, pb::HistoryEvent::SKIP, 15);
  add_event(timeline, pb::HistoryEvent::LOAD, 30);
  EXPECT_EQ(ranges(timeline), (std::vector<Range>{{mark_at(10), mark_at(29)}, {mark_at(40), mark_at(50)}}));
  EXPECT_EQ(bases_for(timeline, Index{29}), (std::vector{timeline.bases[1], timeline.bases[0]}));
  EXPECT_EQ(bases_for(timeline, Index{40}), std::vector{timeline.bases[2]});
  for (const std::uint64_t index : {9U, 30U, 39U, 51U}) EXPECT_TRUE(bases_for(timeline, Index{index}).empty()) << index;
  EXPECT_EQ(nearest(timeline, Point::at(Index{30})), (std::vector{mark_at(29), mark_at(40)}));
  EXPECT_EQ(nearest(timeline, Point::at_time(0)), std::vector{mark_at(10)});
  EXPECT_EQ(nearest(timeline, Point::at(Index{51})), std::vector{mark_at(50)});
}

TEST(HistoryRules, ChoosesATimelineOnlyIfThereIsNoDoubt) {
  const Timeline first = timeline_of(1, {10}, 20), second = timeline_of(2, {30}, 40);
  EXPECT_EQ(chosen({}), "the archive is empty");
  EXPECT_EQ(chosen({first, second}), "2");
  EXPECT_EQ(chosen({first, second}, Point::at(Index{15})), "1");
  EXPECT_EQ(chosen({first, second}, Point::at_time(29'999)), "1");
  EXPECT_EQ(chosen({first, timeline_of(2, {}, 25)}), "2");
  EXPECT_EQ(chosen({first, timeline_of(2, {}, 25), timeline_of(3, {22}, 40)}), "3");
  EXPECT_EQ(chosen({first, timeline_of(2, {19}, 40)}), "the timelines of the archive overlap in time");
  EXPECT_EQ(chosen({timeline_of(2, {}, 5), first}), "a timeline ends before one that began earlier");
  Timeline unrelated = second, restarted = second;
  unrelated.lineage = 9;
  EXPECT_EQ(chosen({first, unrelated}), "the archive contains unrelated databases");
  restarted.begin = Index{3};
  EXPECT_EQ(chosen({first, restarted}, Point::at(Index{15})), "several timelines have had index 15");
  const Catalog damaged{.timelines = {first}, .unreadable = {{TimelineId{2}, {Errc::Corrupt, "damaged"}}}};
  EXPECT_FALSE(choose_timeline(damaged, Point()));
}

TEST(HistoryRules, ACopyDoesNotPassForAClusterThatWasStillActive) {
  Timeline production = timeline_of(1, {10}, 20), drill = timeline_of(2, {30}, 40);
  drill.cluster = 2;
  production.active_until_ms = 30'000;
  EXPECT_EQ(chosen({production, drill}), "2");
  production.active_until_ms = 30'001;
  EXPECT_EQ(chosen({production, drill}), "the timelines of the archive overlap in time");
}

TEST(HistoryRules, WhatACloneAddedToATimelineIsDisputed) {
  const Timeline first = timeline_of(1, {10}, 20);
  Timeline second = timeline_of(2, {30}, 40);
  second.predecessor = first.id;
  const auto disputed_after = [&] {
    const Timeline selected = select_timeline({.timelines = {first, second}}, Point::at_time(15'000)).value();
    return selected.dispute ? selected.dispute->after.value : 0;
  };
  EXPECT_EQ(disputed_after(), 0U);
  second.begin = Index{18};
  EXPECT_EQ(disputed_after(), 17U);
  second.forked_after = Index{12};
  EXPECT_EQ(disputed_after(), 12U);
}

class HistoryBaseDue : public ::testing::Test {
 protected:
  HistoryBaseDue() {
    timeline_.tail.chain = base().position.chain = 5;
    base().name = timeline_.bases.back();
  }
  Base& base() { return facts_.newest.value(); }  // NOLINT(bugprone-unchecked-optional-access)
  std::string due_after(std::chrono::milliseconds age) {
    facts_.now_ms = timeline_.bases.back().mark.time_ms + age.count();
    return base_due(timeline_, facts_);
  }

  Timeline timeline_ = timeline_of(1, {10}, 20);
  BaseFacts facts_{.newest = Base{.keep = 720h, .agreed = true}, .keep = 720h};
};

TEST_F(HistoryBaseDue, DailyIfTheDataChanged) {
  EXPECT_EQ(due_after(1000h), "");
  timeline_.tail.chain = 6;
  EXPECT_EQ(due_after(24h - 1ms), "");
  EXPECT_EQ(due_after(24h), "it is scheduled");
  EXPECT_EQ(due_after(-24h), "it is scheduled");
  facts_.keep = base().keep = 1h;
  EXPECT_EQ(due_after(1h), "it is scheduled");
  timeline_.tail.chain = base().position.chain = 0;
  EXPECT_EQ(due_after(1h), "it is scheduled");
}

TEST_F(HistoryBaseDue, ImmediatelyAfterAnEventThatAReplayCannotCross) {
  add_event(timeline_, pb::HistoryEvent::LOAD, 9);
  add_event(timeline_, pb::HistoryEvent::CLOCK, 11);
  EXPECT_EQ(due_after(0h), "");
  add_event(timeline_, pb::HistoryEvent::LOAD, 12);
  EXPECT_EQ(due_after(0h), "a replay cannot cross or prove entry 12");
}

TEST_F(HistoryBaseDue, ImmediatelyIfTheLastOneIsUnsuitable) {
  facts_.keep = 1h;
  EXPECT_EQ(due_after(0h), "keep was changed");
  facts_.engine = 2;
  EXPECT_EQ(due_after(0h), "SQLite was upgraded");
  facts_.newest.reset();
  EXPECT_EQ(due_after(0h), "the last one is damaged");
  EXPECT_EQ(base_due(timeline_of(1, {}, 20), facts_), "the timeline has none");
}

TEST_F(HistoryBaseDue, LessOftenIfAnUploadTakesLong) {
  facts_.apply_time = 5min;
  EXPECT_EQ(due_after(0h), "");
  facts_.apply_time = 6min;
  EXPECT_EQ(due_after(0h), "a replay would take long");
  facts_.upload_time = 1min;
  base().agreed = false;
  EXPECT_EQ(due_after(59min), "");
  EXPECT_EQ(due_after(1h), "no majority confirmed the last one");
  facts_.upload_time = 7min;
  EXPECT_EQ(due_after(1h), "");
}

TEST(HistoryRules, RetentionNeedsAUsableBaseThatIsOldByBothClocks) {
  const auto expired = [](const std::vector<BaseAge>& bases) { return expired_bases(bases, 10h); };
  const BaseAge old{11h, 11h, true};
  EXPECT_EQ(expired({old}), 0U);
  EXPECT_EQ(expired({old, old, old, {1h, 1h, true}}), 2U);
  EXPECT_EQ(expired({old, old, {11h, 11h, false}}), 1U);
  EXPECT_EQ(expired({old, {10h, 11h, true}, old}), 0U);
  EXPECT_EQ(expired({old, {11h, 10h, true}, old}), 0U);
  EXPECT_EQ(expired({old, {-1000h, 11h, true}}), 0U);
  EXPECT_EQ(expired({old, {-1000h, 11h, true}, old}), 2U);
}

}  // namespace
}  // namespace rq::history
