// The decisions of point-in-time recovery: what can be restored, from which timeline, when a base is due, and what
// retention removes (docs/design/0022-point-in-time-recovery.md). Pure.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "history/timeline.h"

namespace rq::history {

struct Range {
  Mark from, to;
  bool contains(Index index) const { return from.index <= index && index <= to.index; }
  bool operator==(const Range&) const = default;
};

// The restorable states, in order. A range begins at a base, and ends before a barrier or damage, or with the timeline.
std::vector<Range> ranges(const Timeline& timeline);
// The bases from which a replay reaches the index, nearest first. Empty: it is not restorable.
std::vector<BaseName> bases_for(const Timeline& timeline, Index index);
// Null if there is none. Otherwise later writes may not be restorable until there is a new base.
const Damage* damage_of_last_base(const Timeline& timeline);
// The restorable states immediately before and after a point that is not restorable, where there are any.
std::vector<Mark> nearest(const Timeline& timeline, const Point& point);
// Errc::NotFound, with a detail that gives the cause and the nearest points.
Error not_restorable(const Timeline& timeline, const Point& point);

// The timeline that a point means if the user names none. Errc::NotFound: the archive is empty; Errc::BadRequest: the
// user must choose, and the detail lists the timelines; or the error of one that is unreadable.
Result<const Timeline*> choose_timeline(const Catalog& catalog, const Point& point);
// The same timeline, with the `dispute` that its successors show.
Result<Timeline> select_timeline(const Catalog& catalog, const Point& point);
// It has no base yet, but its last state is the entry `restored_index` of its predecessor.
bool is_unchanged_since_restore(const Timeline& timeline);

struct BaseFacts {
  std::optional<Base> newest;  // the manifest of the timeline's last base; none if that is damaged
  std::uint64_t engine = 0;    // of the leader
  std::chrono::milliseconds keep{0};
  std::int64_t now_ms = 0;
  std::chrono::nanoseconds apply_time{0};   // that a replay from the last base would take
  std::chrono::nanoseconds upload_time{0};  // that the last base took
};
// Why a base should be taken now; empty: none is due.
std::string base_due(const Timeline& timeline, const BaseFacts& facts);

struct BaseAge {
  std::chrono::milliseconds by_our_clock{0}, by_store_clock{0};
  bool usable = false;  // its manifest is intact and agreed, and its image exists

  bool exceeds(std::chrono::milliseconds keep) const { return by_our_clock > keep && by_store_clock > keep; }
};
// How many of a timeline's bases, oldest first, retention removes together with the log before the next one.
std::size_t expired_bases(std::span<const BaseAge> bases, std::chrono::milliseconds keep);

}  // namespace rq::history
