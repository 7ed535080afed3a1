// What may run on a thread that must not be held up, as those of the network: a few 100 microseconds at most.
#pragma once

#include <engine.h>

#include <cstddef>
#include <cstdint>
#include <optional>

namespace rq::sql {

inline constexpr std::uint64_t kShortSteps = 4000;  // of SQLite: about 100 microseconds
// Longer texts take milliseconds to compile, which no budget stops.
inline constexpr std::size_t kShortBytes = 32u << 10;
inline constexpr std::size_t kShortResultBytes = 1U << 20;

// While it exists, a statement fails to compile once this thread has spent about `bytes` of memory on compiling, which
// takes about a millisecond per MiB. If exceeded(), discard what was found out and repeat the work in the read pool.
// Cached statements cost nothing, and tiny ones such as ROLLBACK always compile. At most one per thread at a time.
class ShortCompiles {
 public:
  static constexpr std::size_t kBytes = 1u << 20;
  explicit ShortCompiles(std::size_t bytes = kBytes) { rq_begin_short_compiles(static_cast<sqlite3_int64>(bytes)); }
  ~ShortCompiles() { rq_end_short_compiles(); }
  ShortCompiles(const ShortCompiles&) = delete;
  ShortCompiles& operator=(const ShortCompiles&) = delete;
  static bool exceeded() { return rq_short_compile_exceeded() != 0; }  // false on a thread that has none
};

// While it exists, it decides whether this thread reads pages that are not in the file cache. Refuse that only under a
// ShortCompiles, which such a page then exceeds. A file system without RWF_NOWAIT (preadv2) is always waited for.
class DiskWaits {
 public:
  enum class Are : std::uint8_t { Refused, Allowed };
  explicit DiskWaits(Are are) : before_(rq_allow_disk_waits(are == Are::Allowed ? 1 : 0)) {}
  ~DiskWaits() { rq_allow_disk_waits(before_); }
  DiskWaits(const DiskWaits&) = delete;
  DiskWaits& operator=(const DiskWaits&) = delete;

 private:
  const int before_;
};

// Whether this thread has refused such a page since construction. The same SQL may then be short the next time.
class RefusedPages {
 public:
  bool any() const { return rq_refused_pages() != before_; }

 private:
  const unsigned before_ = rq_refused_pages();
};

// The result of `work` under a ShortCompiles; nullopt if that was exceeded, or if `work` needed the disk.
template <class Work>
auto with_short_compiles(Work work) -> std::optional<decltype(work())> {
  const ShortCompiles limit;
  const DiskWaits waits(DiskWaits::Are::Refused);
  auto result = work();
  if (ShortCompiles::exceeded()) return std::nullopt;
  return result;
}

}  // namespace rq::sql
