// The file of -history.
#include <gmock/gmock.h>

#include "archive/config.h"
#include "archive/test_storage_helpers.h"

namespace rq::archive::testing {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

Result<HistoryConfig> parse_history(const std::string& json) {
  return parse_history_config(json, [](std::string_view name) -> const char* {
    if (name == "EMPTY") return "";
    return name == "ENV" ? "prod" : nullptr;
  });
}

Result<HistoryConfig> with_sub(const std::string& type, const std::string& sub) {
  return parse_history(R"({"type":")" + type + R"(","sub":{)" + sub + "}}");
}

Result<HistoryConfig> with_keys(const std::string& keys) {
  return parse_history(R"({"type":"file","sub":{"dir":"/d"},)" + keys + "}");
}

TEST(HistoryConfig, ReadsAllKeysAndHasDefaults) {
  const HistoryConfig all = with_keys(R"("version":1,"Interval":"10ms","keep":"1d12h","key_file":"/$ENV.key")").value();
  EXPECT_EQ(all.interval, 10ms);
  EXPECT_EQ(all.keep, 36h);
  EXPECT_EQ(all.key_file, "/prod.key");
  const HistoryConfig least = with_keys(R"("key_file":null)").value();
  EXPECT_EQ(least.interval, 1s);
  EXPECT_EQ(least.keep, std::chrono::days(30));
  EXPECT_EQ(least.key_file, "");
}

TEST(HistoryConfig, GivesALocationOneSpelling) {
  EXPECT_EQ(with_sub("file", R"("dir":"/mnt/h//")").value().location(), "/mnt/h");
  EXPECT_EQ(with_sub("file", R"("dir":"/","name":"/a//$ENV/")").value().location(), "/a/prod");
  EXPECT_EQ(with_sub("s3", R"("bucket":"b","path":"/a/./b/")").value().location(), "s3://b/a/b");
  EXPECT_EQ(with_sub("gcs", R"("bucket":"b","name":"h")").value().location(), "gs://b/h");
  EXPECT_EQ(with_sub("azure", R"("account":"a","container":"c","name":"h")").value().location(), "azure://a/c/h");
  for (const std::string path : {"/", "a/../b", "s3://b/h", "a\\nb"})
    EXPECT_THAT(error_text(with_sub("s3", R"("bucket":"b","path":")" + path + "\"")), StartsWith("sub.path must be"));
  EXPECT_THAT(error_text(with_sub("file", R"("dir":"/d","name":"..")")), StartsWith("sub.name must be"));
  EXPECT_THAT(error_text(with_sub("file", R"("dir":"d")")), StartsWith("sub.dir must be an absolute path"));
  EXPECT_THAT(error_text(with_sub("S3", "")), StartsWith("type must be"));
}

TEST(HistoryConfig, RefusesUnknownAndDuplicateKeys) {
  EXPECT_EQ(error_text(with_keys(R"("keyfile":"/k")")),
            "unknown key keyfile; the valid keys are version, type, sub, interval, keep, key_file, shared");
  EXPECT_THAT(error_text(with_keys(R"("timestamp":true)")), StartsWith("unknown key timestamp"));
  EXPECT_THAT(error_text(with_sub("file", R"("dir":"/d","key_file":"/k")")), StartsWith("unknown key sub.key_file"));
  EXPECT_THAT(error_text(with_sub("s3", R"("bucket":"b","name":"h")")), StartsWith("unknown key sub.name"));
  EXPECT_EQ(error_text(with_keys(R"("keep":"30d","Keep":"1s")")), "duplicate key Keep");
}

TEST(HistoryConfig, NamesTheCauseOfInvalidJson) {
  EXPECT_EQ(error_text(with_keys(R"("version":$V)")), "invalid JSON: Invalid value. At byte 44; variable V is not set");
}

TEST(HistoryConfig, DurationsNeedAUnitAndHaveLimits) {
  for (const std::string value : {"30", "30000000000", R"("30")", R"("")", R"("999ms")", R"("-1d")", R"("99999d")"})
    EXPECT_THAT(error_text(with_keys(R"("keep":)" + value)), StartsWith("keep must be a duration with a unit"));
  for (const std::string value : {"1000000000", R"("9ms")", R"("61m")", "true"})
    EXPECT_THAT(error_text(with_keys(R"("interval":)" + value)), StartsWith("interval must be a duration"));
  EXPECT_TRUE(with_keys(R"("interval":"1h","keep":"1s")"));
}

TEST(HistoryConfig, AVariableWithoutAValueCannotMoveOrDecryptTheArchive) {
  EXPECT_EQ(error_text(with_keys(R"("key_file":"$KEY")")),
            "key_file uses the variable KEY, which is not set or is empty");
  EXPECT_THAT(error_text(with_sub("file", R"("dir":"/d/${EMPTY}")")), StartsWith("sub.dir uses the variable EMPTY"));
  EXPECT_THAT(error_text(with_sub("s3", R"("bucket":"b","path":"$ENV/$APP")")), HasSubstr("variable APP"));
  const auto credentials = with_sub("s3", R"("bucket":"b","path":"h","access_key_id":"$ID")");
  EXPECT_THAT(credentials.value().remarks, ::testing::ElementsAre("variable ID is not set"));
}

TEST(HistoryConfig, TheKeyFileIsAnAbsolutePath) {
  for (const std::string value : {"", "history.key", "~/history.key", "AGE-SECRET-KEY-1QQQ"}) {
    const std::string text = error_text(with_keys(R"("key_file":")" + value + "\""));
    EXPECT_THAT(text, StartsWith("key_file must be an absolute path"));
    EXPECT_THAT(text, Not(HasSubstr("QQQ")));
  }
}

}  // namespace
}  // namespace rq::archive::testing
