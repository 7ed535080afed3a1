#include "http/replay_context.h"

#include <gtest/gtest.h>

#include <string>

namespace rq::http {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t kWallMs = 1'800'000'000'000;
constexpr WallTime kThen{std::chrono::milliseconds(kWallMs)};

pb::Request request_of(const std::string& sql) {
  pb::Request request;
  request.add_statements()->set_sql(sql);
  return request;
}

class ReplayContextTest : public ::testing::Test {
 protected:
  [[nodiscard]] bool continues(ReplayContext replay, const std::string& given, WallTime now = kThen) const {
    replay.adopt(given, now);
    EXPECT_EQ(replay.seed() == original.seed(), replay.wall_ms() == kWallMs);
    return replay.wall_ms() != 0;
  }

  const ReplayContext original{1, "ann", request_of("a"), 5};
  const ReplayContext same{1, "ann", request_of("a"), 6};
  const std::string text = original.text(kWallMs);
};

TEST_F(ReplayContextTest, IsValidOnlyForItsClusterUserAndStatements) {
  EXPECT_TRUE(continues(same, text));
  EXPECT_FALSE(continues({2, "ann", request_of("a"), 6}, text));
  EXPECT_FALSE(continues({1, "bob", request_of("a"), 6}, text));
  EXPECT_FALSE(continues({1, "ann", request_of("b"), 6}, text));
}

TEST_F(ReplayContextTest, SignsItsRowChoices) {
  const std::string signed_text = original.text(kWallMs, "some choices");
  EXPECT_FALSE(continues(same, signed_text.substr(0, signed_text.size() - 3)));
  ReplayContext replay = same;
  replay.adopt(signed_text, kThen);
  EXPECT_EQ(replay.row_choices(), "some choices");
  EXPECT_EQ(original.text(kWallMs, std::string(10'000, 'x')), text);
}

TEST_F(ReplayContextTest, Expires) {
  EXPECT_TRUE(continues(same, text, kThen + 15min));
  EXPECT_FALSE(continues(same, text, kThen + 15min + 1ms));
}

TEST_F(ReplayContextTest, AChangedOrShortenedTextIsIgnored) {
  for (std::size_t at = 0; at + 1 < text.size(); ++at) {  // the last character has unused bits
    std::string changed = text;
    changed[at] = text[at] == 'A' ? 'B' : 'A';
    EXPECT_FALSE(continues(same, changed)) << at;
    EXPECT_FALSE(continues(same, text.substr(0, at))) << at;
  }
}

}  // namespace
}  // namespace rq::http
