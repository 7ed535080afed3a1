#include "history/reader.h"

#include <algorithm>
#include <ranges>
#include <set>
#include <tuple>

#include "history/rules.h"

namespace rq::history {
namespace {

constexpr std::uint64_t kLostSegmentsMax = 3 * kPackSegments;  // at the end of a timeline that is still readable
constexpr std::int64_t kFutureToleranceMs = 60'000;
constexpr std::size_t kCandidatesMax = 5;

template <class Fits>
const BaseName* last_base(const Timeline& timeline, const Fits& fits) {
  for (const BaseName& base : std::views::reverse(timeline.bases))
    if (fits(base.mark)) return &base;
  return nullptr;
}

std::unexpected<Error> missing(const std::string& name) { return fail(Errc::Corrupt, name + " is missing"); }

}  // namespace

std::vector<ListedBase> bases_in(TimelineId id, const std::vector<archive::StoredFile>& files) {
  std::vector<ListedBase> bases;
  for (const archive::StoredFile& file : files) {
    const std::optional<BaseName> name = parse_base_file(id, file.name);
    if (name && file.name == name->manifest_file())
      bases.push_back({*name, file.modified,
                       std::ranges::binary_search(files, name->image_file(), {}, &archive::StoredFile::name)});
  }
  std::ranges::stable_sort(bases, {}, [](const ListedBase& base) { return base.name.mark.index; });
  const auto first = std::ranges::find_if(bases, &ListedBase::has_image);
  if (first != bases.end()) bases.erase(bases.begin(), first);
  return bases;
}

Result<std::string> Reader::file(const std::string& name) {
  std::string bytes;
  RQ_CHECK(storage_.read(name, [&](std::string_view chunk) -> Result<> {
    if (bytes.size() + chunk.size() > kFileBytesMax) return fail(Errc::Corrupt, name + " is damaged: it is too large");
    bytes += chunk;
    return {};
  }));
  return bytes;
}

Result<std::vector<TimelineId>> Reader::timeline_ids() {
  RQ_TRY(const std::vector<archive::StoredFile> files, storage_.list(std::string(kTimelinesDirectory)));
  std::vector<TimelineId> ids;
  for (const archive::StoredFile& file : files)
    if (const auto id = parse_id(std::string_view(file.name).substr(kTimelinesDirectory.size() + 1)))
      ids.push_back(*id);
  return ids;
}

Result<Catalog> Reader::catalog() {
  RQ_TRY(const std::vector<TimelineId> ids, timeline_ids());
  Catalog catalog;
  for (const TimelineId id : ids) {
    Result<Timeline> one = timeline(id);
    if (one)
      catalog.timelines.push_back(*std::move(one));
    else if (is_unreadable(one.error()))
      catalog.unreadable.push_back({id, one.error()});
    else if (one.error().code != Errc::NotFound)
      return fail(one.error());
  }
  // forget() removes the marker first, so what was read of a timeline that still has one is complete.
  RQ_TRY(const std::vector<TimelineId> left, ids.empty() ? ids : timeline_ids());
  const auto forgotten = [&left](const auto& one) { return std::ranges::find(left, one.id) == left.end(); };
  std::erase_if(catalog.timelines, forgotten);
  std::erase_if(catalog.unreadable, forgotten);
  std::ranges::sort(catalog.timelines, {}, [](const Timeline& timeline) {
    return std::tuple(timeline.tail.end.time_ms, timeline.tail.end.index, timeline.id);
  });
  return catalog;
}

// The last number for which there is evidence, even if its file is gone.
Result<std::optional<std::uint64_t>> Reader::last_segment(const Timeline& timeline) {
  std::optional<std::uint64_t> last;
  for (const BaseName& base : timeline.bases) last = std::max(last.value_or(0), base.segment);
  const std::uint64_t first_group = last.value_or(0) / kGroupSegments;
  for (std::uint64_t group = first_group;; ++group) {
    RQ_TRY(const std::vector<archive::StoredFile> files, storage_.list(group_directory(timeline.id, group)));
    for (const archive::StoredFile& file : files)
      if (const auto log = parse_log_file(timeline.id, file.name)) last = std::max(last.value_or(0), log->last());
    if (files.empty() && group > first_group) return last;
  }
}

Result<Timeline> Reader::timeline(TimelineId id) {
  Timeline timeline;
  timeline.id = id;
  RQ_TRY(const std::vector<archive::StoredFile> files, storage_.list(bases_directory(id)));
  for (const ListedBase& base : bases_in(id, files)) timeline.bases.push_back(base.name);
  RQ_TRY(const std::optional<std::uint64_t> last, last_segment(timeline));
  if (!last) {
    RQ_TRY(const std::optional<archive::StoredFile> marker, storage_.find(timeline_file(id)));
    if (marker) return missing(segment_file(id, 0));
    return fail(Errc::NotFound, "the archive has no timeline " + id_text(id));
  }
  Result<Segment> tail = segment(id, *last);
  if (!tail && tail.error().code != Errc::Corrupt) return fail(tail.error());
  if (!tail) timeline.lost_tail = tail.error().text();
  for (std::uint64_t lost = 1; !tail; ++lost) {
    if (lost > std::min(*last, kLostSegmentsMax)) return fail(Errc::Corrupt, timeline.lost_tail);
    tail = segment(id, *last - lost);
    if (!tail && !is_unreadable(tail.error())) return fail(tail.error());
  }
  timeline.predecessor = TimelineId{tail->content.predecessor()};
  timeline.cluster = tail->content.cluster();
  timeline.lineage = tail->content.lineage();
  timeline.sequence = tail->content.sequence();
  timeline.begin = Index{tail->content.begin_index()};
  timeline.restored_index = Index{tail->content.restored_index()};
  timeline.restored_chain = tail->content.restored_chain();
  timeline.forked_after = Index{tail->content.forked_after()};
  timeline.tail = Tail::of(*tail);
  RQ_CHECK(read_events(timeline));
  return timeline;
}

// Each segment names the last earlier one that has events, so the others need not be read.
Result<> Reader::read_events(Timeline& timeline) {
  const std::uint64_t first = timeline.bases.empty() ? 0 : timeline.bases.front().segment;
  for (std::uint64_t link = timeline.tail.events; link > first;) {
    const Result<Segment> found = segment(timeline.id, link - 1);
    if (!found && !is_unreadable(found.error())) return fail(found.error());
    if (!found) {
      timeline.lost_events = found.error().text();
      break;
    }
    const auto& events = found->content.events();
    timeline.events.insert(timeline.events.end(), events.rbegin(), events.rend());
    link = found->content.earlier_events();
  }
  std::ranges::reverse(timeline.events);
  return {};
}

Result<bool> Reader::read_pack(const std::string& name) {
  if (name == pack_name_) return true;
  pack_name_.clear();
  pack_ = {};
  const Result<std::string> bytes = file(name);
  if (!bytes) return bytes.error().code == Errc::NotFound ? Result<bool>(false) : fail(bytes.error());
  pack_ = decode_pack(*bytes, name);
  pack_name_ = name;
  return true;
}

// Packing frees the names of its segments, and a writer that was paused may use one again. So a segment's own file
// counts only if there is still no pack after it has been read.
Result<Segment> Reader::segment(TimelineId id, std::uint64_t number) {
  const std::string pack = pack_file(id, number), name = segment_file(id, number);
  const Result<std::string> own = pack == pack_name_ ? std::string() : file(name);
  if (!own && own.error().code != Errc::NotFound && !is_unreadable(own.error())) return fail(own.error());
  RQ_TRY(const bool packed, read_pack(pack));
  if (packed && !pack_) return fail(pack_.error());
  if (packed) return decode_segment(id, number, pack_->segments(static_cast<int>(number % kPackSegments)), pack);
  if (!own && own.error().code != Errc::NotFound) return fail(own.error());
  if (!own) {
    missing_segment_ = name;
    return missing(name);
  }
  return decode_segment(id, number, *own, name);
}

Result<Base> Reader::base(const BaseName& name) {
  const Result<std::string> bytes = file(name.manifest_file());
  if (!bytes) return bytes.error().code == Errc::NotFound ? missing(name.manifest_file()) : fail(bytes.error());
  return decode_base(name, *bytes);
}

Result<Mark> Reader::resolve(const Timeline& timeline, const Point& point,
                             std::optional<std::int64_t> complete_until_ms) {
  Mark mark = timeline.tail.end;
  if (point.kind == Point::Kind::Time) {
    RQ_TRY(mark, resolve_time(timeline, point, complete_until_ms));
  } else {
    const bool latest = point.kind == Point::Kind::Latest;
    const std::vector<BaseName> bases = bases_for(timeline, latest ? mark.index : point.index);
    if (bases.empty() || (latest && !timeline.lost_tail.empty())) return fail(not_restorable(timeline, point));
    if (!latest) {
      RQ_TRY(mark, search(timeline, bases.front(), point, Index(), std::nullopt));
    }
  }
  if (timeline.dispute && mark.index > timeline.dispute->after) return fail(timeline.dispute->error);
  return mark;
}

// When a clock is set back, nothing tells whether it was wrong before or after. So a time that it showed twice means no
// state, and neither does one whose last entry has such a time: that entry may really have been later.
Result<Mark> Reader::resolve_time(const Timeline& timeline, const Point& point,
                                  std::optional<std::int64_t> complete_until_ms) {
  const auto refuse_if_repeated = [&](const Mark& mark) -> Result<> {
    for (const pb::HistoryEvent& event : timeline.events)
      if (event.kind() == pb::HistoryEvent::CLOCK && Index{event.index()} <= mark.index &&
          event.time_ms() <= mark.time_ms && mark.time_ms < event.previous_ms())
        return fail(ambiguous(timeline, point,
                              "the leader's clock was set back from " + time_text(event.previous_ms()) + " to " +
                                  time_text(event.time_ms()) + " at index " + std::to_string(event.index())));
    return {};
  };
  const Mark& end = timeline.tail.end;
  RQ_CHECK(refuse_if_repeated({end.index, point.time_ms}));
  if (clock_ != nullptr && end.time_ms > unix_ms(clock_->wall()) + kFutureToleranceMs)
    return fail(ambiguous(timeline, point,
                          "the last entry is " + describe(end) + ", so the leader's clock is ahead of this machine's"));
  const BaseName* const base = last_base(timeline, [&](const Mark& mark) { return mark.time_ms <= point.time_ms; });
  if (base == nullptr) return fail(not_restorable(timeline, point));
  RQ_TRY(const Mark mark, search(timeline, *base, point, Index(), complete_until_ms));
  RQ_CHECK(refuse_if_repeated(mark));
  return mark;
}

// From `base` on. The times of entries up to `from` are not compared.
Result<Mark> Reader::search(const Timeline& timeline, const BaseName& base, const Point& point, Index from,
                            std::optional<std::int64_t> complete_until_ms) {
  const auto refuse = [&] { return fail(not_restorable(timeline, point)); };
  const bool by_time = point.kind == Point::Kind::Time;
  Mark reached = base.mark;
  for (Cursor cursor(*this, timeline, base.segment, Cursor::Purpose::Search); by_time || reached.index < point.index;) {
    RQ_TRY(const Cursor::Entry* const entry, cursor.next());
    if (entry == nullptr) {
      const std::int64_t until = std::max(reached.time_ms, complete_until_ms.value_or(reached.time_ms));
      if (!by_time || point.time_ms > until || !timeline.lost_tail.empty()) return refuse();
      break;
    }
    if (entry->mark.index <= reached.index) continue;
    if (by_time && entry->mark.index > from && entry->mark.time_ms > point.time_ms) break;
    if (entry->barrier() != nullptr) return refuse();
    reached = entry->mark;
  }
  return reached;
}

// Names what the time means in each of the last periods in which the clock only advanced.
Error Reader::ambiguous(const Timeline& timeline, const Point& point, const std::string& why) {
  std::vector<Mark> starts{{Index(), INT64_MIN}};
  for (const pb::HistoryEvent& event : timeline.events)
    if (event.kind() == pb::HistoryEvent::CLOCK) starts.push_back({Index{event.index()}, event.time_ms()});
  std::set<std::string> seen;
  std::string candidates;
  for (std::size_t i = starts.size() - std::min(starts.size(), kCandidatesMax); i < starts.size(); ++i) {
    const Mark& start = starts[i];
    const Index end = i + 1 < starts.size() ? starts[i + 1].index : Index{UINT64_MAX};
    const BaseName* const base = last_base(timeline, [&](const Mark& mark) {
      return mark.index < start.index || (mark.index < end && mark.time_ms <= point.time_ms);
    });
    if (base == nullptr || start.time_ms > point.time_ms) continue;
    const Result<Mark> mark = search(timeline, *base, point, start.index, point.time_ms);
    if (mark && seen.insert(describe(*mark)).second) candidates += "\n  " + describe(*mark);
  }
  return {Errc::BadRequest, describe(point) + " is ambiguous in timeline " + id_text(timeline.id) + ", because " + why +
                                "; choose the point by its index, which `rqlited history log` shows" +
                                (candidates.empty() ? "" : ". By the leader's clock it is:" + candidates)};
}

const pb::HistoryEvent* Cursor::Entry::barrier() const {
  for (const pb::HistoryEvent& event : segment->events())
    if (is_barrier(event) && Index{event.index()} == mark.index) return &event;
  return nullptr;
}

Result<> Cursor::next_segment() {
  const std::string previous = std::move(segment_.sha256);
  segment_ = {};
  position_ = 0;
  if (purpose_ == Purpose::Search && reader_.observer_)
    reader_.observer_(next_number_ - first_number_, last_number_ + 1 - first_number_);
  RQ_TRY(Segment segment, reader_.segment(id_, next_number_));
  const pb::HistorySegment& content = segment.content;
  if (entry_.mark.index && (content.previous() != previous || Index{content.first_index()} != entry_.mark.index.next()))
    return fail(Errc::Corrupt, segment_file(id_, next_number_) + " does not continue the segment before it");
  entry_.mark = {Index{content.first_index() - 1}, content.previous_ms()};
  segment_ = std::move(segment);
  ++next_number_;
  return {};
}

Result<const Cursor::Entry*> Cursor::next() {
  if (position_ == segment_.content.entries_size()) {
    if (next_number_ > last_number_) return nullptr;
    RQ_CHECK(next_segment());
  }
  entry_.segment = &segment_.content;
  entry_.stored = &segment_.content.entries(position_++);
  entry_.ends_segment = position_ == segment_.content.entries_size();
  RQ_TRY(entry_.group, replica::read_group(entry_.stored->payload()));
  entry_.mark.index = entry_.mark.index.next();
  if (!entry_.group.seed.empty()) entry_.mark.time_ms = entry_.group.wall_ms;
  return &entry_;
}

}  // namespace rq::history
