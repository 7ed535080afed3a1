#include "base/json_writer.h"

#include <gtest/gtest.h>

#include <vector>

namespace rq {
namespace {

TEST(JsonWriter, KeepsTheOrderOfFields) {
  EXPECT_EQ(JsonObject().number("z", -1).number("y", UINT64_MAX).flag("x", true).raw("a", "null").json(),
            R"({"z":-1,"y":18446744073709551615,"x":true,"a":null})");
}

TEST(JsonWriter, EscapesNamesAndValuesLikeGo) {
  EXPECT_EQ(JsonObject().text("\"", "<\n").json(), R"({"\"":"\u003c\n"})");
}

TEST(JsonWriter, OmitsEmptyValuesOnRequest) {
  EXPECT_EQ(JsonObject().text_if_any("a", "").number_if_any("b", 0).json(), "{}");
  EXPECT_EQ(JsonObject().text_if_any("a", "x").number_if_any("b", 1).json(), R"({"a":"x","b":1})");
}

TEST(JsonWriter, SeparatesElements) {
  JsonArray array;
  EXPECT_EQ(array.json(), "[]");
  array.add(JsonObject());
  array.raw("1");
  EXPECT_EQ(array.json(), "[{},1]");
  EXPECT_EQ(json_strings(std::vector<std::string>{"", "a"}), R"(["","a"])");
}

}  // namespace
}  // namespace rq
