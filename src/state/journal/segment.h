// One file of the journal: a header, then pieces one behind the other (docs/formats/journal.md).
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/types.h"
#include "io/disk.h"

namespace rq::journal {

inline constexpr std::uint32_t kFormatVersion = 1;
inline constexpr std::size_t kSegmentHeaderBytes = 64;
inline constexpr std::size_t kPieceHeaderBytes = 32;

// All changes up to an index have reached whoever they are sent to.
struct Delivered {
  Index index;                // 0: nothing is known
  std::uint32_t history = 0;  // of the log, in which it is that index (replica/membership.h)
  bool split = false;         // the next entry is being sent in parts; only under apply rules 5 or later
  bool operator==(const Delivered&) const = default;
};
inline constexpr std::size_t kDeliveredBytes = 12;
std::array<char, kDeliveredBytes> encode(const Delivered& delivered);
Delivered decode_delivered(std::string_view bytes);  // of another length: nothing is known

struct SegmentHeader {
  Index after;          // of the record before the first one
  Index previous;       // `after` of the segment before this one; the own: there is none
  std::uint32_t chain;  // checksum of the last piece before this segment
  Delivered delivered;  // as of `after`
  Index missing;        // newest entry whose record the journal doesn't hold; 0: it began with an empty database
  bool operator==(const SegmentHeader&) const = default;
};
std::array<char, kSegmentHeaderBytes> encode(const SegmentHeader& header);
// Errc::Corrupt; Errc::Unsupported: of a later version. `chain_after`: what the first piece goes on from.
Result<SegmentHeader> decode_segment_header(std::string_view bytes, std::uint32_t& chain_after);

namespace flag {
inline constexpr std::uint32_t kLast = 1;  // of its record
inline constexpr std::uint32_t kSchemaChanged = 2;
inline constexpr std::uint32_t kDelivered = 4;  // the payload is a Delivered
inline constexpr std::uint32_t kReset = 8;      // the payload is a text
inline constexpr std::uint32_t kNotKept = 16;   // the record was too large
}  // namespace flag

struct PieceHeader {
  std::uint32_t checksum = 0;  // over all since the segment's header, this piece included
  std::uint32_t bytes = 0;     // of the payload
  Index index;
  std::int64_t wall_ms = 0;
  std::uint32_t number = 0;
  std::uint32_t flags = 0;
};
// Sets the checksum, too.
std::array<char, kPieceHeaderBytes> encode(PieceHeader& header, std::string_view payload, std::uint32_t chain);
PieceHeader decode_piece_header(std::string_view bytes);
bool is_whole(std::string_view header, std::string_view payload, std::uint32_t chain);

struct Segment {
  std::unique_ptr<io::File> file;
  std::string path;
  Index after, previous;
  std::uint32_t chain = 0;    // what the first piece goes on from
  std::uint64_t bytes = 0;    // of the file, as far as it counts
  std::uint64_t visible = 0;  // readers go no further
  bool sealed = false;        // the next segment goes on
};

}  // namespace rq::journal
