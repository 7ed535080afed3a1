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

// The result of `work` under a ShortCompiles; nullopt if that was exceeded.
template <class Work>
auto with_short_compiles(Work work) -> std::optional<decltype(work())> {
  const ShortCompiles limit;
  auto result = work();
  if (ShortCompiles::exceeded()) return std::nullopt;
  return result;
}

}  // namespace rq::sql
