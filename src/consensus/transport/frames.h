// Frames: {u32 length, u32 CRC32C, u8 type, u8 flags, u16 0, u32 stream} and the payload, little endian; the checksum
// covers everything behind it. A message longer than a frame is several frames of one stream, all but the last with
// kMore. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/memory_budget.h"
#include "base/result.h"

namespace rq::transport {

inline constexpr std::size_t kFrameHeaderBytes = 16;
inline constexpr std::size_t kFramePayloadMax = 1u << 20;
inline constexpr std::size_t kMessageMax = 512u << 20;
inline constexpr std::size_t kHelloMax = 4096;
inline constexpr std::uint8_t kMore = 1;

// The User-Agent of the HTTP request with which a starting node checks its -join addresses. A Raft port closes such a
// connection without a warning.
inline constexpr std::string_view kJoinProbeAgent = "rqlited-join-probe";

enum class FrameType : std::uint8_t { Hello = 1, Refused = 3, Raft = 10, Request = 20, Response = 21 };

struct MessageFrame {
  FrameType type = FrameType::Hello;
  std::uint32_t stream = 0;
  std::string payload;
  MemoryBudget::Reservation memory = {};  // see FrameReader::charge_to()
  std::size_t dropped = 0;                // not 0: the size of a payload that the budget had no room for
};

// Appends `payload` as one or more frames.
void append_frames(std::string& out, FrameType type, std::uint32_t stream, std::string_view payload);

using Parts = std::vector<std::shared_ptr<const std::string>>;  // of one payload, in order

// A message that is turned into frames one at a time, so that its parts are not copied as a whole for each peer.
class LargeMessage {
 public:
  LargeMessage(FrameType type, std::uint32_t stream, Parts parts);
  std::size_t left() const { return left_; }  // bytes of the payload
  std::string next_frame();

 private:
  FrameType type_;
  std::uint32_t stream_;
  Parts parts_;
  std::size_t part_ = 0, offset_ = 0, left_ = 0;
};

// Bytes in, whole messages out. After an error it is not used any more.
class FrameReader {
 public:
  // Until the hello was accepted messages are at most kHelloMax.
  void set_limit(std::size_t message_max) { message_max_ = message_max; }
  // From now on a large message reserves its request_cost() as it arrives, or is dropped.
  void charge_to(MemoryBudget& budget) { budget_ = &budget; }
  // Takes bytes off the front of `in` and gives the next message; nullopt: more bytes are needed. Errc::Corrupt,
  // TooLarge.
  Result<std::optional<MessageFrame>> next(std::string_view& in);
  std::size_t held() const { return partial_.size() + streams_bytes_; }  // bytes of what is not whole yet

 private:
  void append(MessageFrame& message, std::string_view payload);

  std::size_t message_max_ = kHelloMax;
  MemoryBudget* budget_ = nullptr;
  std::string partial_;                            // a frame that is not whole yet
  std::map<std::uint32_t, MessageFrame> streams_;  // messages of which frames are missing
  std::size_t streams_bytes_ = 0;
};

}  // namespace rq::transport
