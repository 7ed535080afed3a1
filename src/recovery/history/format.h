// The names and contents of the files in a history archive (docs/formats/history.md). Pure.
//
// Errors of the decoders: Errc::Corrupt (damaged, or not the file that its name says), Errc::Unsupported (written by a
// newer version). The detail names the file.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "history/history.pb.h"
#include "history/point.h"
#include "ledger/ledger.h"

namespace rq::history {

using TimelineId = Strong<struct TimelineTag>;  // random; 0: none

inline constexpr std::uint32_t kFormatVersion = 1;
inline constexpr std::uint64_t kPackSegments = 100;
inline constexpr std::uint64_t kGroupSegments = 10'000;  // in one directory
inline constexpr std::size_t kFileBytesMax = 1U << 30;   // of a segment or pack, also uncompressed
inline constexpr std::string_view kTimelinesDirectory = "timelines", kProbesDirectory = "probes";

std::string id_text(TimelineId id);
std::optional<TimelineId> parse_id(std::string_view text);

std::string timeline_file(TimelineId id);
std::string group_directory(TimelineId id, std::uint64_t group);
std::string segment_file(TimelineId id, std::uint64_t number);
std::string pack_file(TimelineId id, std::uint64_t number);  // the pack that contains this segment
std::string bases_directory(TimelineId id);

// What a file in a group directory contains.
struct LogFile {
  std::uint64_t first = 0;
  bool pack = false;
  std::uint64_t last() const { return pack ? first + kPackSegments - 1 : first; }
};
std::optional<LogFile> parse_log_file(TimelineId id, std::string_view name);

struct BaseName {
  TimelineId timeline;
  Mark mark;
  std::uint64_t segment = 0;  // no entry from `mark` on is in an earlier one
  std::uint64_t random = 0;

  std::string image_file() const;
  std::string manifest_file() const;
  bool operator==(const BaseName&) const = default;
};
std::optional<BaseName> parse_base_file(TimelineId id, std::string_view name);  // of either file

// The manifest of a base: a whole database as of one entry.
struct Base {
  BaseName name;
  ledger::Position position;
  std::string seed;  // of that entry
  std::uint64_t bytes = 0;
  std::string sha256;        // of the uncompressed file
  std::uint64_t digest = 0;  // executor::ImageDigest
  std::string release;
  std::string extensions;  // their file names, for messages
  std::chrono::milliseconds keep{0};
  bool agreed = false;  // a majority of the voters had the same digest
};
std::string encode(const Base& base);
Result<Base> decode_base(const BaseName& name, std::string_view file);

struct Segment {
  pb::HistorySegment content;
  std::string sha256;  // of its file

  Index last() const { return Index{content.first_index() + static_cast<std::uint64_t>(content.entries_size()) - 1}; }
};
// No replay crosses such an entry: the archive lacks the file of a load, and a process has one set of extensions.
inline bool is_barrier(const pb::HistoryEvent& event) {
  return event.kind() == pb::HistoryEvent::LOAD || event.kind() == pb::HistoryEvent::EXTENSIONS;
}
std::string encode(const pb::HistorySegment& segment);
// `source`: the file that the bytes came from.
Result<Segment> decode_segment(TimelineId id, std::uint64_t number, std::string_view bytes, const std::string& source);
Result<pb::HistoryPack> decode_pack(std::string_view file, const std::string& name);

// A restore enters the log as a load, whose name records where the database came from.
struct RestoreSource {
  TimelineId timeline;
  Index index;
};
std::string load_name(const RestoreSource& source, std::uint64_t random);
std::optional<RestoreSource> parse_load_name(std::string_view name);
// Of the load with which an operator starts a cluster empty or from a backup, although the archive has data.
inline constexpr std::string_view kRebuildLoadPrefix = "load-rebuild-";

}  // namespace rq::history
