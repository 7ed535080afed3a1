#include "base/strings.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <vector>

namespace rq {
namespace {

TEST(Strings, TrimsOnlyTheGivenCharacters) {
  EXPECT_EQ(trimmed(" \t\n\v\f\ra b \t\n\v\f\r"), "a b");
  EXPECT_EQ(trimmed(" \ta\t ", " "), "\ta\t");
  EXPECT_EQ(trimmed("  "), "");
  EXPECT_EQ(trimmed({}), "");
  EXPECT_EQ(trimmed(std::string_view("\0 ", 2)).size(), 1U);
}

TEST(Strings, JoinSkipsOnlyLeadingEmptyStrings) {
  EXPECT_EQ(joined(std::vector<std::string>()), "");
  EXPECT_EQ(joined(std::vector<std::string>{"a", "b"}), "a, b");
  EXPECT_EQ(joined(std::vector<std::string_view>{"", "a", "", "b"}, "/"), "a//b");
}

TEST(Strings, NumberIsTheWholeStringAndFits) {
  EXPECT_EQ(to_number<std::uint16_t>("065535"), 65535);
  EXPECT_EQ(to_number<int>("-7"), -7);
  EXPECT_EQ(to_number<std::uint64_t>("ffffffffFFFFFFFF", 16), UINT64_MAX);
  EXPECT_EQ(to_number<double>("1.5e3"), 1500.0);
  EXPECT_FALSE(to_number<double>("1e999"));
  for (const char* text : {"", "65536", "-1", "+1", " 1", "1 ", "1.0", "0x1"})
    EXPECT_FALSE(to_number<std::uint16_t>(text)) << text;
}

TEST(Strings, PercentDecodesOnce) {
  EXPECT_EQ(percent_decode("a%2fb%2F%2541+%ff").value(), "a/b/%41+\xff");
  EXPECT_EQ(percent_decode("a+%2B", {.plus_is_space = true}).value(), "a +");
  EXPECT_EQ(percent_decode("%00").value(), std::string(1, '\0'));
}

TEST(Strings, InvalidPercentEscapeIsRefusedOrKept) {
  for (const std::string text : {"%", "%4", "%4g", "%-1", "%+1", "%%4"}) {
    EXPECT_EQ(percent_decode("a" + text).error().detail, "invalid URL escape \"" + text + "\"");
    EXPECT_EQ(percent_decode(text, {.keep_invalid = true}).value(), text);
  }
  EXPECT_EQ(percent_decode("%%41", {.keep_invalid = true}).value(), "%A");
}

TEST(Strings, ListItemsAreTrimmedAndNeverEmpty) {
  EXPECT_EQ(list_items(" a b ,, ,\tc,", " "), (std::vector<std::string_view>{"a b", "\tc"}));
  EXPECT_TRUE(list_items("", " ").empty());
}

TEST(Strings, ACharacterIsNotSplit) {
  EXPECT_EQ(character_boundary("ab\xe2\x82\xac!", 4), 2U);
  EXPECT_EQ(character_boundary("ab\xe2\x82\xac!", 5), 5U);
  EXPECT_EQ(character_boundary("\x80\x80\x80\x80\x80", 4), 4U);
}

}  // namespace
}  // namespace rq
