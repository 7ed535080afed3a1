#include "setup/templates.h"

#include <gtest/gtest.h>

namespace rq::setup {
namespace {

TEST(Templates, ReplaceOnlyTheLinesOfTheGivenKeys) {
  EXPECT_EQ(with_values("# join = 0\r\n  join=[\"a:1\"]\r\njoin-as = \"x\"", {{"join", "[]"}}),
            "# join = 0\r\n  join= []\r\njoin-as = \"x\"\n");
}

TEST(Templates, RefuseAKeyThatIsMissingRepeatedOrOnSeveralLines) {
  for (const char* const file : {"", "join = 1\n[other]\njoin = 2", "join = [\n\"a:1\"]"})
    EXPECT_FALSE(with_values(file, {{"join", "[]"}})) << file;
}

TEST(Templates, KeepADirectoryOneValueOfTheUnit) {
  EXPECT_EQ(service_settings("/mnt/my archive"), "[Service]\nReadWritePaths=\"-/mnt/my archive\"\n");
  for (const char* const directory : {"archive", "/a\nUser=root", "/a\" \"/", "/%h"})
    EXPECT_FALSE(service_settings(directory)) << directory;
}

}  // namespace
}  // namespace rq::setup
