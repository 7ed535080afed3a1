#include "history/format.h"

#include <gtest/gtest.h>

#include <functional>

#include "archive/checksum.h"
#include "archive/test_storage.h"
#include "archive/test_storage_helpers.h"
#include "history/base_file.h"
#include "history/test_entries.h"

namespace rq::history {
namespace {

using archive::testing::error_code;

constexpr TimelineId kId{0x00ab'cdef'0123'4567};
const BaseName kBaseName{.timeline = kId, .mark = {Index{8812}, fixture::kStartMs}, .segment = 12, .random = 0xfeed};

pb::HistorySegment sample_segment(std::uint64_t number) {
  pb::HistorySegment segment;
  segment.set_version(kFormatVersion);
  segment.set_timeline(kId.value);
  segment.set_number(number);
  segment.set_first_index(10 + number);
  segment.set_seed_index(10 + number);
  segment.set_seed(std::string(16, 's'));
  segment.add_entries()->set_payload("payload payload payload");
  return segment;
}

Base sample_base() {
  return {.name = kBaseName,
          .position = {.index = Index{8812}, .term = Term{3}, .chain = 77, .registers = {.settings = 1}, .engine = 5},
          .seed = std::string(16, '\xf0'),
          .bytes = 4096,
          .sha256 = archive::sha256_of("image"),
          .digest = 0xfedc'ba98'7654'3210,
          .release = "v1.2.3",
          .extensions = "a.so, \"b\".so",
          .keep = std::chrono::hours(720),
          .agreed = true};
}

std::string all_fields(const Base& base) {
  return base.seed + std::to_string(base.bytes) + base.sha256 + std::to_string(base.digest) + base.release +
         base.extensions + std::to_string(base.keep.count()) + encode(base);
}

// `decode` returns the content of a file.
void expect_error_or_same(const std::string& file,
                          const std::function<Result<std::string>(const std::string&)>& decode) {
  const std::string content = decode(file).value();
  const auto check = [&](const std::string& damaged, const std::string& what) {
    const Result<std::string> decoded = decode(damaged);
    if (decoded)
      EXPECT_TRUE(*decoded == content) << what;
    else
      EXPECT_TRUE(decoded.error().code == Errc::Corrupt || decoded.error().code == Errc::Unsupported) << what;
  };
  for (std::size_t at = 0; at < file.size() && !::testing::Test::HasFailure(); ++at) {
    check(file.substr(0, at), "truncated at " + std::to_string(at));
    for (int bit = 0; bit < 8; ++bit) {
      std::string flipped = file;
      flipped[at] = static_cast<char>(flipped[at] ^ 1 << bit);
      check(flipped, "byte " + std::to_string(at) + ", bit " + std::to_string(bit));
    }
  }
}

TEST(HistoryFormat, NamesAreThoseOfTheSpecification) {
  EXPECT_EQ(timeline_file(kId), "timelines/00abcdef01234567");
  EXPECT_EQ(segment_file(kId, 12345), "00abcdef01234567/log/000001/0000012345");
  EXPECT_EQ(pack_file(kId, 12345), "00abcdef01234567/log/000001/0000012300.pack");
  const std::string stem = "00abcdef01234567/base/000000008812-12-1772323200000-000000000000feed";
  EXPECT_EQ(kBaseName.image_file(), stem + ".sqlite.zst");
  EXPECT_EQ(kBaseName.manifest_file(), stem + ".json");
  EXPECT_EQ(load_name({kId, Index{9}}, 1), "load-history-00abcdef01234567-9-0000000000000001");
}

TEST(HistoryFormat, ParsesOnlyTheNamesThatItWrites) {
  EXPECT_EQ(parse_id(id_text(kId)), kId);
  for (const char* const text : {"", "abcdef01234567", "00ABCDEF01234567", "0000000000000000", "00abcdef01234567 "})
    EXPECT_FALSE(parse_id(text)) << text;
  EXPECT_EQ(parse_log_file(kId, segment_file(kId, 12345)).value_or(LogFile()).last(), 12345U);
  EXPECT_EQ(parse_log_file(kId, pack_file(kId, 12345)).value_or(LogFile()).last(), 12399U);
  for (const std::string& name : {segment_file(kId, 5) + ".tmp", segment_file(kId, 5) + ".pack",
                                  group_directory(kId, 1) + "/0000000005", segment_file(TimelineId{1}, 5)})
    EXPECT_FALSE(parse_log_file(kId, name)) << name;
  BaseName before_1970 = kBaseName;
  before_1970.mark.time_ms = -5;
  for (const BaseName& name : {kBaseName, before_1970}) {
    EXPECT_EQ(parse_base_file(kId, name.image_file()), name);
    EXPECT_EQ(parse_base_file(kId, name.manifest_file()), name);
    EXPECT_FALSE(parse_base_file(kId, name.manifest_file() + "~"));
  }
  const RestoreSource source = parse_load_name(load_name({kId, Index{9}}, 1)).value_or(RestoreSource());
  EXPECT_EQ(source.timeline, kId);
  EXPECT_EQ(source.index, Index{9});
  EXPECT_FALSE(parse_load_name("load-0000000000000001"));
}

TEST(HistoryFormat, ADamagedSegmentIsRefused) {
  const std::string file = encode(sample_segment(3));
  const auto decode = [](const std::string& bytes) -> Result<std::string> {
    RQ_TRY(const Segment segment, decode_segment(kId, 3, bytes, "file"));
    return segment.content.SerializeAsString();
  };
  EXPECT_EQ(decode(file).value(), sample_segment(3).SerializeAsString());
  expect_error_or_same(file, decode);
  EXPECT_EQ(error_code(decode(file + "x")), Errc::Corrupt);
  EXPECT_EQ(error_code(decode_segment(kId, 4, file, "file")), Errc::Corrupt);
  EXPECT_EQ(error_code(decode_segment(TimelineId{1}, 3, file, "file")), Errc::Corrupt);
  pb::HistorySegment empty = sample_segment(3), newer = sample_segment(3);
  empty.clear_entries();
  newer.set_version(kFormatVersion + 1);
  EXPECT_EQ(error_code(decode(encode(empty))), Errc::Corrupt);
  EXPECT_EQ(error_code(decode(encode(newer))), Errc::Unsupported);
}

TEST(HistoryFormat, ADamagedPackGivesNoOtherSegment) {
  pb::HistoryPack pack;
  for (std::uint64_t number = 0; number < kPackSegments; ++number)
    pack.add_segments(number == 50 ? encode(sample_segment(number)) : "x");
  expect_error_or_same(pack.SerializeAsString(), [](const std::string& bytes) -> Result<std::string> {
    RQ_TRY(const pb::HistoryPack decoded, decode_pack(bytes, "file"));
    RQ_TRY(const Segment segment, decode_segment(kId, 50, decoded.segments(50), "file"));
    return segment.content.SerializeAsString();
  });
}

TEST(HistoryFormat, ADamagedManifestIsRefused) {
  const std::string file = encode(sample_base());
  const Base base = decode_base(kBaseName, file).value();
  EXPECT_EQ(all_fields(base), all_fields(sample_base()));
  EXPECT_EQ(base.position, sample_base().position);
  // The other fields are compared with the image and the log when they are used, or only appear in messages.
  expect_error_or_same(file, [](const std::string& bytes) -> Result<std::string> {
    RQ_TRY(const Base decoded, decode_base(kBaseName, bytes));
    return encode(
        Base{.name = decoded.name, .position = decoded.position, .keep = decoded.keep, .agreed = decoded.agreed});
  });
  BaseName other = kBaseName;
  ++other.random;
  EXPECT_EQ(error_code(decode_base(other, file)), Errc::Corrupt);
  EXPECT_EQ(error_code(decode_base(kBaseName, R"({"version":2})")), Errc::Unsupported);
}

class HistoryImage : public ::testing::Test {
 protected:
  void upload(const std::string& image) {
    base_.bytes = image.size();
    archive::testing::ChunkedSource source(image);
    ASSERT_TRUE(upload_image(storage_, base_, source));
  }
  Result<std::string> download() {
    std::string image;
    RQ_CHECK(download_image(storage_, base_, [&image](std::string_view chunk) {
      image += chunk;
      return Result<>();
    }));
    return image;
  }

  archive::testing::MemoryFiles files_;
  fixture::ManualClock clock_;
  archive::testing::MemoryStorage storage_{files_, clock_};
  Base base_ = sample_base();
};

TEST_F(HistoryImage, SurvivesAtTheBoundariesOfItsBuffers) {
  for (const std::size_t size :
       {std::size_t{0}, backup::kPieceBytes - 1, backup::kPieceBytes, 3 * backup::kPieceBytes}) {
    for (const std::string& image : {archive::testing::seeded_bytes(size), std::string(size, '\0')}) {
      upload(image);
      EXPECT_TRUE(download().value_or("error") == image) << size;
    }
  }
}

TEST_F(HistoryImage, IsRefusedIfDamagedSwappedOrMissing) {
  upload("another database");
  const std::string other = files_.at(kBaseName.image_file()).bytes;
  upload("some database, some database");
  const auto decode = [this](const std::string& bytes) {
    files_[kBaseName.image_file()].bytes = bytes;
    return download();
  };
  expect_error_or_same(std::string(files_.at(kBaseName.image_file()).bytes), decode);
  EXPECT_EQ(error_code(decode(other)), Errc::Corrupt);
  files_.clear();
  EXPECT_EQ(error_code(download()), Errc::Corrupt);
}

}  // namespace
}  // namespace rq::history
