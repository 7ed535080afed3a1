// How the model of the history archive (model_test.cc) restores a point. A number stands for the database.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "history/base_file.h"
#include "history/reader.h"
#include "history/test_truth.h"

namespace rq::history::model {

inline raft::Stops stops_of(const pb::HistoryEntry& stored) {
  raft::Stops stops;
  for (const pb::Hold::Stop& stop : stored.stops()) stops.push_back(replica::decode_stop(stop).value());
  return stops;
}

struct Restored {
  TimelineId timeline;
  Mark mark;
  std::uint64_t state = 0;
};

// As in replay.cc, but without the comparison of chains, which the archive may lack.
inline Result<Restored> restore(Reader& reader, const Timeline& timeline, const Point& point) {
  RQ_TRY(const Mark mark, reader.resolve(timeline, point));
  const std::vector<BaseName> bases = bases_for(timeline, mark.index);
  if (bases.empty()) return fail(Errc::Internal, "the point resolves, but has no base");
  RQ_TRY(const Base base, reader.base(bases.front()));
  std::string image;
  RQ_CHECK(download_image(reader.storage(), base, [&](std::string_view chunk) {
    image += chunk;
    return Result<>();
  }));
  Restored restored{timeline.id, base.name.mark, std::stoull(image)};
  for (Cursor cursor(reader, timeline, base.name.segment); restored.mark.index < mark.index;) {
    RQ_TRY(const Cursor::Entry* const entry, cursor.next());
    if (entry == nullptr || entry->mark.index > restored.mark.index.next())
      return fail(Errc::Corrupt, "the log does not continue the base");
    if (entry->mark.index <= restored.mark.index) continue;
    if (entry->barrier() != nullptr) return fail(Errc::NotFound, "a load is in the way");
    restored.mark = entry->mark;
    restored.state = state_after(restored.state, entry->stored->payload(), stops_of(*entry->stored),
                                 entry->stored->skipped());
  }
  restored.mark = mark;
  return restored;
}

inline Result<Restored> restore(archive::Storage& storage, TimelineId id, const Point& point) {
  Reader reader(storage);
  if (id) {
    RQ_TRY(const Timeline timeline, reader.timeline(id));
    return restore(reader, timeline, point);
  }
  RQ_TRY(const Catalog catalog, reader.catalog());
  RQ_TRY(const Timeline* const timeline, choose_timeline(catalog, point));
  return restore(reader, *timeline, point);
}

}  // namespace rq::history::model
