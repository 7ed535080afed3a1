#include "base/expand.h"

#include <gtest/gtest.h>

#include <map>

namespace rq {
namespace {

const std::map<std::string, std::string> kVariables = {{"A", "one"},         {"A_1", "two"},          {"EMPTY", ""},
                                                       {"PORT", "8500"},     {"QUOTED", "a\"b\\c\n"}, {"1", "first"},
                                                       {"WRITTEN", "a\\nb"}, {"HALF", "a\\u12"}};

Expanded expand(std::string_view json) {
  return expand_variables(json, [](const char* name) {
    const auto found = kVariables.find(name);
    return found == kVariables.end() ? nullptr : found->second.c_str();
  });
}

TEST(Expand, TakesNamesAsAShellDoes) {
  EXPECT_EQ(expand(R"("$A-${A}b$A_1.")").json, R"("one-onebtwo.")");
  EXPECT_EQ(expand("$10").json, "first0");
  EXPECT_EQ(expand("$EMPTY|").json, "|");
  EXPECT_EQ(expand("").json, "");
}

TEST(Expand, LeavesOtherDollarsAlone) {
  for (const char* text : {"$", "a$", R"({"a":"b$"})", "$.a", R"({"a":"${A"})", "${A\n}"}) {
    EXPECT_EQ(expand(text).json, text);
    EXPECT_TRUE(expand(text).unset.empty()) << text;
  }
}

TEST(Expand, NamesWhatIsNotSet) {
  const Expanded out = expand(R"({"a":"$NONE${EMPTY}","b":"x$$y${}"})");
  EXPECT_EQ(out.json, R"({"a":"","b":"xy"})");
  EXPECT_EQ(out.unset, (std::vector<std::string>{"NONE", "$", ""}));
}

TEST(Expand, AValueCannotEndItsString) {
  EXPECT_EQ(expand(R"({"a":"$QUOTED"})").json, R"({"a":"a\"b\\c\u000a"})");
  EXPECT_EQ(expand(R"({"a\"$QUOTED":1})").json, R"({"a\"a\"b\\c\u000a":1})");
  EXPECT_EQ(expand(R"({"a":"$HALF"})").json, R"({"a":"a\\u12"})");
}

TEST(Expand, AValueThatIsEscapedAlreadyStays) { EXPECT_EQ(expand(R"("$WRITTEN")").json, R"("a\nb")"); }

TEST(Expand, OutsideOfStringsAValueIsJson) {
  EXPECT_EQ(expand(R"({"port":$PORT,"b":$QUOTED})").json, "{\"port\":8500,\"b\":a\"b\\c\n}");
}

}  // namespace
}  // namespace rq
