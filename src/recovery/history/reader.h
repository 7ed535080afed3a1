// Reader: reads a history archive while others write, pack and expire it. Cursor: the entries of one timeline in order.
//
// Threads: one at a time; all calls block on the storage. Memory: one pack and one segment.
// Errors: those of archive::Storage and of format.h. A file that must exist and does not is Errc::Corrupt.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "archive/storage.h"
#include "history/timeline.h"
#include "replica/group.h"

namespace rq::history {

// The error concerns the content of a file, so repeating the call would not help.
inline bool is_unreadable(const Error& error) {
  return error.code == Errc::Corrupt || error.code == Errc::Unsupported || error.code == Errc::Unauthorized;
}

struct ListedBase {
  BaseName name;
  WallTime published;  // by the store's clock
  bool has_image = false;
};
// The bases in a listing of bases_directory(), by index. It omits the manifests before the first base with an image,
// because a delayed publish() can create one after retention has removed its image and its log.
std::vector<ListedBase> bases_in(TimelineId id, const std::vector<archive::StoredFile>& files);

class Reader {
 public:
  // With a clock, it notices entries from the future.
  explicit Reader(archive::Storage& storage, const Clock* clock = nullptr) : storage_(storage), clock_(clock) {}
  archive::Storage& storage() { return storage_; }
  // Called before each segment that resolve() or a searching Cursor reads. It may stop before `total`.
  using Observer = std::function<void(std::uint64_t done, std::uint64_t total)>;
  void observe_searches(Observer observer) { observer_ = std::move(observer); }

  Result<std::vector<TimelineId>> timeline_ids();
  Result<Catalog> catalog();
  Result<Timeline> timeline(TimelineId id);  // Errc::NotFound: the archive has no such timeline
  Result<Segment> segment(TimelineId id, std::uint64_t number);
  Result<Base> base(const BaseName& name);
  Result<std::string> file(const std::string& name);  // Errc::NotFound: it does not exist
  // The last segment file that segment() has reported as missing since the previous call; empty: none.
  std::string take_missing_segment() { return std::exchange(missing_segment_, {}); }

  // The state that a point means. A time after the last entry is accepted up to `complete_until_ms`, if the caller
  // knows that nothing was written until then. Errc::NotFound: it is not restorable (rules.h). Errc::BadRequest: it is
  // ambiguous, because of a wrong clock or a dispute; the detail names the candidates.
  Result<Mark> resolve(const Timeline& timeline, const Point& point,
                       std::optional<std::int64_t> complete_until_ms = {});

 private:
  friend class Cursor;

  Result<std::optional<std::uint64_t>> last_segment(const Timeline& timeline);
  Result<> read_events(Timeline& timeline);
  Result<Mark> resolve_time(const Timeline& timeline, const Point& point,
                            std::optional<std::int64_t> complete_until_ms);
  Result<Mark> search(const Timeline& timeline, const BaseName& base, const Point& point, Index from,
                      std::optional<std::int64_t> complete_until_ms);
  Error ambiguous(const Timeline& timeline, const Point& point, const std::string& why);
  Result<bool> read_pack(const std::string& name);

  archive::Storage& storage_;
  const Clock* const clock_;
  Observer observer_;
  std::string missing_segment_;
  std::string pack_name_;  // of the cached pack
  Result<pb::HistoryPack> pack_;
};

class Cursor {
 public:
  struct Entry {
    Mark mark;
    const pb::HistorySegment* segment = nullptr;  // these are valid until the next call
    const pb::HistoryEntry* stored = nullptr;
    replica::GroupView group;  // without a seed if the entry is not a group of proposals
    bool ends_segment = false;

    const pb::HistoryEvent* barrier() const;  // null if a replay can cross the entry
  };

  enum class Purpose : std::uint8_t { Replay, Search };  // a replay reports its own progress

  // Begins at the first entry of segment `first` and ends with the timeline's tail.
  Cursor(Reader& reader, const Timeline& timeline, std::uint64_t first, Purpose purpose = Purpose::Replay)
      : reader_(reader), id_(timeline.id), purpose_(purpose), first_number_(first), last_number_(timeline.tail.number),
        next_number_(first) {}
  // Null at the end. Verifies that each segment continues the one before it.
  Result<const Entry*> next();

 private:
  Result<> next_segment();

  Reader& reader_;
  const TimelineId id_;
  const Purpose purpose_;
  const std::uint64_t first_number_, last_number_;
  std::uint64_t next_number_;
  Segment segment_;
  int position_ = 0;  // of the next entry in segment_
  Entry entry_;
};

}  // namespace rq::history
