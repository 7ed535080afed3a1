// What rqlite++ adds to the forms of results. They travel in pb::Request::render, beside the bits of rqlite's own
// parameters (command::Render in outcome.h); nodes of older versions pass over what they don't know.
#pragma once

#include <algorithm>
#include <cstdint>

namespace rq::command {

// Values as they are stored, each type in a form of its own (docs/reference/http.md#exact-values).
inline constexpr std::uint32_t kExact = 1u << 6;

// Statement results as libSQL clients read them, and errors with codes (hrana/encoder.h). Only asked for while all
// members know it: the client can't read anything else.
inline constexpr std::uint32_t kHrana = 1u << 7;

// Without an insert ID, libSQL drivers report that of an earlier INSERT.
constexpr bool needs_insert_id(std::uint32_t render) { return (render & kHrana) != 0; }

// From bit 8 on: how many rows of each result are shown at most. 0: all. With kHrana: of those that are read outside of
// the log, and 1 MiB of them; StatementResult::more says whether others follow.
inline constexpr std::uint32_t kMaxRowsShift = 8;
inline constexpr std::int64_t kMaxRowsMost = (std::int64_t{1} << (32 - kMaxRowsShift)) - 1;
constexpr std::uint32_t render_max_rows(std::int64_t rows) {
  return static_cast<std::uint32_t>(std::clamp<std::int64_t>(rows, 0, kMaxRowsMost)) << kMaxRowsShift;
}
constexpr std::uint32_t max_rows_of(std::uint32_t render) { return render >> kMaxRowsShift; }
constexpr std::uint32_t with_all_rows(std::uint32_t render) { return render & ((1u << kMaxRowsShift) - 1); }

// Of these alone, for answers that are kept and must be the same on all nodes.
constexpr std::uint32_t without_additions(std::uint32_t render) { return render & (kExact - 1); }

}  // namespace rq::command
