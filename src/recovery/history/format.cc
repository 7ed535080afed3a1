#include "history/format.h"

#include <zstd.h>

#include <algorithm>
#include <charconv>
#include <memory>

#include "archive/checksum.h"
#include "base/assert.h"
#include "base/go_text.h"
#include "base/json_reader.h"
#include "base/json_tree.h"

namespace rq::history {
namespace {

constexpr std::string_view kPackSuffix = ".pack", kImageSuffix = ".sqlite.zst", kManifestSuffix = ".json";
constexpr std::string_view kRestorePrefix = "load-history-";
constexpr std::size_t kSeedBytes = 16;

std::string padded(std::uint64_t number, std::size_t digits) {
  const std::string text = std::to_string(number);
  return std::string(digits - std::min(digits, text.size()), '0') + text;
}

// Removes a number and the character after it. The parsers accept a name only if they would write it the same way, so
// this need not report errors.
template <class Number = std::uint64_t>
Number take_number(std::string_view& text, int base = 10) {
  Number value = 0;
  const char* const end = std::from_chars(text.data(), text.data() + text.size(), value, base).ptr;
  text.remove_prefix(std::min(static_cast<std::size_t>(end - text.data()) + 1, text.size()));
  return value;
}

std::string_view last_element(std::string_view name) { return name.substr(name.rfind('/') + 1); }

std::string stem_of(const BaseName& name) {
  return bases_directory(name.timeline) + "/" + padded(name.mark.index.value, 12) + "-" + std::to_string(name.segment) +
         "-" + std::to_string(name.mark.time_ms) + "-" + hex_text(name.random);
}

std::unexpected<Error> damaged(const std::string& file, const std::string& why) {
  return fail(Errc::Corrupt, file + " is damaged: " + why);
}

std::unexpected<Error> newer(const std::string& file) {
  return fail(Errc::Unsupported, file + " was written by a newer version; upgrade rqlited");
}

std::string base64_of(std::string_view bytes) {
  std::string text;
  append_base64(text, bytes);
  return text;
}

// Covers the fields that nothing else verifies, and on which retention depends.
std::string checksum_of(const Base& base) {
  return archive::sha256_of(stem_of(base.name) + " " + std::to_string(base.keep.count()) +
                            (base.agreed ? " true" : " false"));
}

Result<std::string> decompress(std::string_view bytes, const std::string& source) {
  const std::uint64_t size = ZSTD_getFrameContentSize(bytes.data(), bytes.size());
  if (size > kFileBytesMax) return damaged(source, "it is not a zstd frame of a valid size");
  std::string plain(size, '\0');
  const std::size_t got = ZSTD_decompress(plain.data(), plain.size(), bytes.data(), bytes.size());
  if (ZSTD_isError(got) != 0) return damaged(source, ZSTD_getErrorName(got));
  return plain;
}

}  // namespace

std::string id_text(TimelineId id) { return hex_text(id.value); }

std::optional<TimelineId> parse_id(std::string_view text) {
  std::string_view rest = text;
  const TimelineId id{take_number(rest, 16)};
  return id && id_text(id) == text ? std::optional(id) : std::nullopt;
}

std::string timeline_file(TimelineId id) { return std::string(kTimelinesDirectory) + "/" + id_text(id); }

std::string group_directory(TimelineId id, std::uint64_t group) { return id_text(id) + "/log/" + padded(group, 6); }

std::string segment_file(TimelineId id, std::uint64_t number) {
  return group_directory(id, number / kGroupSegments) + "/" + padded(number, 10);
}

std::string pack_file(TimelineId id, std::uint64_t number) {
  return segment_file(id, number - number % kPackSegments) + std::string(kPackSuffix);
}

std::string bases_directory(TimelineId id) { return id_text(id) + "/base"; }

std::optional<LogFile> parse_log_file(TimelineId id, std::string_view name) {
  std::string_view rest = last_element(name);
  const LogFile file{.first = take_number(rest), .pack = name.ends_with(kPackSuffix)};
  if (name != (file.pack ? pack_file(id, file.first) : segment_file(id, file.first))) return std::nullopt;
  return file;
}

std::string BaseName::image_file() const { return stem_of(*this) + std::string(kImageSuffix); }

std::string BaseName::manifest_file() const { return stem_of(*this) + std::string(kManifestSuffix); }

std::optional<BaseName> parse_base_file(TimelineId id, std::string_view name) {
  std::string_view rest = last_element(name);
  BaseName base{.timeline = id, .mark = {.index = Index{take_number(rest)}}};
  base.segment = take_number(rest);
  base.mark.time_ms = take_number<std::int64_t>(rest);
  base.random = take_number(rest, 16);
  return name == base.image_file() || name == base.manifest_file() ? std::optional(base) : std::nullopt;
}

std::string encode(const Base& base) {
  const auto line = ledger::encode({ledger::Line::Kind::Epoch, {}, {}, base.position});
  JsonTree tree;
  tree["version"] = std::uint64_t{kFormatVersion};
  tree["name"] = stem_of(base.name);
  tree["position"] = base64_of({line.data(), line.size()});
  tree["seed"] = base64_of(base.seed);
  tree["bytes"] = base.bytes;
  tree["sha256"] = base.sha256;
  tree["digest"] = hex_text(base.digest);
  tree["release"] = base.release;
  tree["extensions"] = base.extensions;
  tree["keep_ms"] = std::int64_t{base.keep.count()};
  tree["agreed"] = base.agreed;
  tree["checksum"] = checksum_of(base);
  std::string json;
  tree.write(json);
  return pretty_json(json) + "\n";
}

Result<Base> decode_base(const BaseName& name, std::string_view file) {
  const std::string source = name.manifest_file();
  const JsonDocument document(file);
  if (!document.is_object()) return damaged(source, "it is not a JSON object");
  bool valid = true;
  const auto text = [&](const char* key) { return document[key].required<std::string>(valid); };
  const auto number = [&](const char* key) -> std::uint64_t {
    const std::int64_t value = document[key].as<std::int64_t>().value_or(-1);
    valid &= value >= 0;
    return valid ? static_cast<std::uint64_t>(value) : 0;
  };
  if (number("version") > kFormatVersion) return newer(source);
  const std::string digest = text("digest");
  std::string_view digits = digest;
  Base base{.name = name,
            .position = {},
            .seed = decode_base64(text("seed")).value_or(""),
            .bytes = number("bytes"),
            .sha256 = text("sha256"),
            .digest = take_number(digits, 16),
            .release = text("release"),
            .extensions = text("extensions"),
            .keep = std::chrono::milliseconds(number("keep_ms")),
            .agreed = document["agreed"].required<bool>(valid)};
  const Result<ledger::Line> line = ledger::decode(decode_base64(text("position")).value_or(""));
  if (!line && line.error().code == Errc::Unsupported) return newer(source);
  if (!valid || !line || base.seed.size() != kSeedBytes) return damaged(source, "a field is missing or invalid");
  base.position = line->position;
  if (text("name") != stem_of(name) || base.position.index != name.mark.index)
    return damaged(source, "it describes another base");
  if (text("checksum") != checksum_of(base)) return damaged(source, "its checksum does not match");
  return base;
}

std::string encode(const pb::HistorySegment& segment) {
  const std::string plain = segment.SerializeAsString();
  const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context(ZSTD_createCCtx(), ZSTD_freeCCtx);
  RQ_ASSERT(context != nullptr);
  ZSTD_CCtx_setParameter(context.get(), ZSTD_c_compressionLevel, 1);
  ZSTD_CCtx_setParameter(context.get(), ZSTD_c_checksumFlag, 1);
  std::string file(ZSTD_compressBound(plain.size()), '\0');
  const std::size_t size = ZSTD_compress2(context.get(), file.data(), file.size(), plain.data(), plain.size());
  RQ_ASSERT(ZSTD_isError(size) == 0);
  file.resize(size);
  return file;
}

Result<Segment> decode_segment(TimelineId id, std::uint64_t number, std::string_view bytes, const std::string& source) {
  RQ_TRY(const std::string plain, decompress(bytes, source));
  Segment segment{.content = {}, .sha256 = archive::sha256_of(bytes)};
  const pb::HistorySegment& content = segment.content;
  if (!segment.content.ParseFromString(plain)) return damaged(source, "it cannot be decoded");
  if (content.version() > kFormatVersion) return newer(source);
  if (content.timeline() != id.value || content.number() != number)
    return damaged(source, "it contains another segment");
  if (content.entries().empty() || content.first_index() == 0 || segment.last().value < content.first_index() ||
      content.seed_index() > segment.last().value || content.seed().size() != kSeedBytes ||
      content.earlier_events() > number)
    return damaged(source, "its fields contradict each other");
  return segment;
}

Result<pb::HistoryPack> decode_pack(std::string_view file, const std::string& name) {
  pb::HistoryPack pack;
  if (!pack.ParseFromArray(file.data(), static_cast<int>(file.size())) ||
      static_cast<std::uint64_t>(pack.segments_size()) != kPackSegments)
    return damaged(name, "it is not a complete pack");
  return pack;
}

std::string load_name(const RestoreSource& source, std::uint64_t random) {
  return std::string(kRestorePrefix) + id_text(source.timeline) + "-" + std::to_string(source.index.value) + "-" +
         hex_text(random);
}

std::optional<RestoreSource> parse_load_name(std::string_view name) {
  std::string_view rest = name.substr(std::min(kRestorePrefix.size(), name.size()));
  const RestoreSource source{.timeline = TimelineId{take_number(rest, 16)}, .index = Index{take_number(rest)}};
  return name == load_name(source, take_number(rest, 16)) ? std::optional(source) : std::nullopt;
}

}  // namespace rq::history
