#include "base/json_reader.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace rq {
namespace {

TEST(JsonReader, DistinguishesMissingNullAndWrongType) {
  const JsonDocument document(R"({"null":null,"text":"1","list":[]})");
  EXPECT_FALSE(document["absent"]);
  EXPECT_FALSE(document["absent"].is_null());
  EXPECT_FALSE(document["text"]["a"]["b"]);
  EXPECT_FALSE(document["list"].front());
  EXPECT_TRUE(document["null"]);
  EXPECT_TRUE(document["null"].is_null());
  EXPECT_FALSE(document["null"].as<bool>());
  EXPECT_FALSE(document["text"].as<std::int64_t>());
  EXPECT_EQ(document["list"].text(), "");
  EXPECT_TRUE(document["list"].fields().empty());
  EXPECT_TRUE(document.elements().empty());
}

TEST(JsonReader, IntegersMustFitTheirType) {
  const JsonDocument document("[-1,4294967296,18446744073709551615,1.0]");
  const std::vector<JsonValue> numbers = document.elements();
  EXPECT_EQ(numbers[0].as<std::int32_t>(), -1);
  EXPECT_FALSE(numbers[0].as<std::uint64_t>());
  EXPECT_FALSE(numbers[1].as<std::uint32_t>());
  EXPECT_EQ(numbers[1].as<double>(), 4294967296.0);
  EXPECT_EQ(numbers[2].as<std::uint64_t>(), UINT64_MAX);
  EXPECT_FALSE(numbers[2].as<std::int64_t>());
  EXPECT_FALSE(numbers[3].as<std::int64_t>());
}

TEST(JsonReader, FindsTheFirstFieldWithTheExactName) {
  const JsonDocument document(R"({"A":0,"a\u0000":1,"a":2,"a":3})");
  EXPECT_EQ(document["a"].as<std::int32_t>(), 2);
  EXPECT_EQ(document.size(), 4U);
  EXPECT_EQ(document.fields().back().value.as<std::int32_t>(), 3);
}

TEST(JsonReader, TextIncludesEmbeddedNul) {
  const JsonDocument document(R"("a\u0000b")");
  EXPECT_EQ(document.text(), std::string("a\0b", 3));
  EXPECT_STREQ(document.c_str(), "a");
}

TEST(JsonReader, RequiredRemembersAFailure) {
  const JsonDocument document(R"({"a":false})");
  bool valid = true;
  EXPECT_FALSE(document["a"].required<bool>(valid));
  EXPECT_TRUE(valid);
  EXPECT_EQ(document["a"].required<std::string>(valid), "");
  EXPECT_FALSE(document["a"].required<bool>(valid));
  EXPECT_FALSE(valid);
}

TEST(JsonReader, SyntaxErrorLeavesNoValue) {
  const JsonDocument document(R"({"a":1} x)");
  EXPECT_FALSE(document);
  ASSERT_TRUE(document.error());
  EXPECT_EQ(document.error()->offset, 8U);
  EXPECT_EQ(document.error()->go_reason, "invalid character 'x' after top-level value");
  EXPECT_EQ(JsonDocument("]", JsonDocument::Parser::Recursive).error()->reason, "Invalid value.");
  EXPECT_TRUE(JsonDocument(std::string_view()).error());
}

TEST(JsonReader, CanStopAfterTheFirstValue) {
  EXPECT_EQ(JsonDocument(R"({ "a": [1] } x)", JsonDocument::Parser::FirstValue).json(), R"({"a":[1]})");
}

TEST(JsonReader, DeepNestingUsesNoStack) {
  EXPECT_TRUE(JsonDocument(std::string(500'000, '[') + std::string(500'000, ']')).is_array());
}

TEST(JsonReader, ValuesSurviveAMoveOfTheDocument) {
  JsonDocument document;
  JsonValue value;
  {
    JsonDocument original(R"(["a"])");
    value = original.front();
    document = std::move(original);
  }
  EXPECT_EQ(value.text(), "a");
  EXPECT_EQ(document.go_mismatch("value of type int"), "json: cannot unmarshal array into Go value of type int");
}

}  // namespace
}  // namespace rq
