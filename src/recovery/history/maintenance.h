// Maintenance of a history archive: packs, retention, and the removal of a timeline.
//
// Each function may be interrupted at any point, repeated, and run by several processes at the same time. Only
// forget() removes the newest restorable point of a timeline.
// Threads: all calls block on the storage. Errors: those of archive::Storage and Reader.
#pragma once

#include <chrono>
#include <cstdint>

#include "archive/storage.h"
#include "base/clock.h"
#include "history/timeline.h"

namespace rq::history {

// Creates a file twice, and returns the time by the store's clock. Errc::Unsupported: the store ignores or refuses
// create-if-absent, so two writers could overwrite each other. A store that refuses to remove the file keeps it.
Result<WallTime> probe(archive::Storage& storage, Rng& rng);

struct PackOptions {
  // Segments that are larger than this together stay as they are: a request for each costs little in comparison.
  std::uint64_t bytes_max = 16U << 20;
  // Packed segments are removed if their pack was created before this time, by the store's clock.
  WallTime remove_before;
};
// Packs the complete runs of segments from number `from` on. Returns the `from` of the next call.
Result<std::uint64_t> pack(archive::Storage& storage, const Timeline& timeline, std::uint64_t from,
                           const PackOptions& options);

struct ExpireOptions {
  WallTime now, store_now;
  std::chrono::milliseconds keep_min{0};  // applies if it is longer than the `keep` of the timeline's last base
};
// The store is protected against deletion, by its permissions or by a retention policy.
inline constexpr Errc kRemovalRefused = Errc::NotReady;
// Removes what retention no longer keeps (rules.h). Returns the number of bases removed. Also kRemovalRefused.
Result<std::size_t> expire(archive::Storage& storage, TimelineId id, const ExpireOptions& options);

// Removes a timeline, even if it is unreadable. Errc::Busy: it has a file that was written after `idle_since`, by the
// store's clock; Errc::NotFound. After an interruption the timeline is not listed, but a second call finishes the job.
Result<> forget(archive::Storage& storage, TimelineId id, WallTime idle_since);

}  // namespace rq::history
