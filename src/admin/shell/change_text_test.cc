#include "shell/change_text.h"

#include <gtest/gtest.h>

namespace rq::shell {
namespace {

std::string shown(const std::string& element) { return change_text(*Json::parse(element), "12:00:00"); }

TEST(ChangeTextTest, HasALineForEachRow) {
  EXPECT_EQ(shown(R"({"index":7,"events":[
              {"op":"INSERT","table":"t","new_row_id":1,"after":{"a":null,"b":1.5,"c":"x"}},
              {"op":"UPDATE","table":"t","new_row_id":1,"old_row_id":1,
               "before":{"a":null,"b":1.5},"after":{"a":"1","b":1.5}},
              {"op":"UPDATE","table":"t","new_row_id":2,"old_row_id":1,"before":{"a":1},"after":{"a":1}},
              {"op":"DELETE","table":"t","old_row_id":2,"before":{"a":1}}]})"),
            "12:00:00 INSERT t #1: a=NULL, b=1.5, c='x'\n"
            "12:00:00 UPDATE t #1: a=NULL -> '1'\n"
            "12:00:00 UPDATE t #1 -> #2: same values\n"
            "12:00:00 DELETE t #2: a=1\n");
}

TEST(ChangeTextTest, NamesRowsWithoutIdsByTheirColumns) {
  EXPECT_EQ(shown(R"({"events":[{"op":"UPDATE","table":"w","before":{"k":"a","v":1},"after":{"k":"a","v":2}}]})"),
            "12:00:00 UPDATE w: k='a', v=1 -> 2\n");
}

TEST(ChangeTextTest, KeepsTheTerminalWell) {
  const std::string text = shown(R"({"events":[{"op":"INSERT","table":"t","after":{"a":"\u001b[2J\n)" +
                                 std::string(100, 'x') + R"("}}]})");
  EXPECT_EQ(text, "12:00:00 INSERT t: a='?[2J\\n" + std::string(55, 'x') + "...'\n");
}

TEST(ChangeTextTest, TellsWhatIsNoRow) {
  EXPECT_EQ(shown(R"({"reset":"loaded","schema":true,"events":[]})"),
            "12:00:00 some changes are not available on this node: loaded\n12:00:00 the schema was changed\n");
  EXPECT_EQ(shown(R"({"id":"7","events":[]})"), "");
}

}  // namespace
}  // namespace rq::shell
