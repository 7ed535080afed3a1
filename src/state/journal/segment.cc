#include "journal/segment.h"

#include <bit>
#include <cstring>

#include "base/crc32c.h"

namespace rq::journal {
namespace {

static_assert(std::endian::native == std::endian::little, "fields are stored as they lie in memory");

constexpr char kMagic[8] = {'R', 'Q', 'J', 'O', 'U', 'R', 'N', 'L'};

template <class T, std::size_t size>
void put(std::array<char, size>& out, std::size_t at, T value) {
  std::memcpy(out.data() + at, &value, sizeof value);
}
template <class T>
T get(std::string_view in, std::size_t at) {
  T value;
  std::memcpy(&value, in.data() + at, sizeof value);
  return value;
}
template <std::size_t size>
std::string_view text(const std::array<char, size>& bytes) {
  return {bytes.data(), bytes.size()};
}

// Delivered::split is stored as the highest bit of the index.
constexpr std::uint64_t kSplitBit = std::uint64_t{1} << 63;
std::uint64_t stored_index(const Delivered& delivered) {
  return delivered.index.value | (delivered.split ? kSplitBit : 0);
}
Delivered delivered_of(std::uint64_t index, std::uint32_t history) {
  return {Index{index & ~kSplitBit}, history, (index & kSplitBit) != 0};
}

}  // namespace

std::array<char, kSegmentHeaderBytes> encode(const SegmentHeader& header) {
  std::array<char, kSegmentHeaderBytes> out{};
  put(out, 4, kFormatVersion);
  std::memcpy(out.data() + 8, kMagic, sizeof kMagic);
  put(out, 16, header.after.value);
  put(out, 24, header.previous.value);
  put(out, 32, stored_index(header.delivered));
  put(out, 40, header.missing.value);
  put(out, 48, header.chain);
  put(out, 52, header.delivered.history);
  put(out, 0, crc32c(text(out).substr(4)));
  return out;
}

Result<SegmentHeader> decode_segment_header(std::string_view bytes, std::uint32_t& chain_after) {
  if (bytes.size() < kSegmentHeaderBytes || std::memcmp(bytes.data() + 8, kMagic, sizeof kMagic) != 0)
    return fail(Errc::Corrupt, "not a change log file");
  bytes = bytes.substr(0, kSegmentHeaderBytes);
  chain_after = get<std::uint32_t>(bytes, 0);
  if (chain_after != crc32c(bytes.substr(4)))
    return fail(Errc::Corrupt, "a change log file has a wrong header checksum");
  if (get<std::uint32_t>(bytes, 4) != kFormatVersion)
    return fail(Errc::Unsupported, "the change log was written by a newer version; upgrade rqlited");
  return SegmentHeader{.after = Index{get<std::uint64_t>(bytes, 16)},
                       .previous = Index{get<std::uint64_t>(bytes, 24)},
                       .chain = get<std::uint32_t>(bytes, 48),
                       .delivered = delivered_of(get<std::uint64_t>(bytes, 32), get<std::uint32_t>(bytes, 52)),
                       .missing = Index{get<std::uint64_t>(bytes, 40)}};
}

std::array<char, kDeliveredBytes> encode(const Delivered& delivered) {
  std::array<char, kDeliveredBytes> out;
  put(out, 0, stored_index(delivered));
  put(out, 8, delivered.history);
  return out;
}

Delivered decode_delivered(std::string_view bytes) {
  if (bytes.size() != kDeliveredBytes) return {};
  return delivered_of(get<std::uint64_t>(bytes, 0), get<std::uint32_t>(bytes, 8));
}

std::array<char, kPieceHeaderBytes> encode(PieceHeader& header, std::string_view payload, std::uint32_t chain) {
  std::array<char, kPieceHeaderBytes> out{};
  header.bytes = static_cast<std::uint32_t>(payload.size());
  put(out, 4, header.bytes);
  put(out, 8, header.index.value);
  put(out, 16, header.wall_ms);
  put(out, 24, header.number);
  put(out, 28, header.flags);
  header.checksum = crc32c(payload, crc32c(text(out).substr(4), chain));
  put(out, 0, header.checksum);
  return out;
}

PieceHeader decode_piece_header(std::string_view bytes) {
  return {get<std::uint32_t>(bytes, 0), get<std::uint32_t>(bytes, 4),  Index{get<std::uint64_t>(bytes, 8)},
          get<std::int64_t>(bytes, 16), get<std::uint32_t>(bytes, 24), get<std::uint32_t>(bytes, 28)};
}

bool is_whole(std::string_view header, std::string_view payload, std::uint32_t chain) {
  return get<std::uint32_t>(header, 0) == crc32c(payload, crc32c(header.substr(4, kPieceHeaderBytes - 4), chain));
}

}  // namespace rq::journal
