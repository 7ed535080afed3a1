// What people write into the files of -auto-backup and -auto-restore.
#include "archive/config.h"

#include <gtest/gtest.h>

namespace rq::archive {
namespace {

using namespace std::chrono_literals;

const char* nothing(const char*) { return nullptr; }

std::string s3(const std::string& keys, const std::string& sub = R"("bucket":"b","path":"dir/db.gz")") {
  return R"({"type":"s3","interval":"5m","sub":{)" + sub + "}" + (keys.empty() ? "" : "," + keys) + "}";
}

std::string refused(const std::string& json) {
  const Result<BackupConfig> config = parse_backup_config(json, nothing);
  return config ? "accepted" : config.error().text();
}

TEST(ArchiveConfig, ReadsAllKeys) {
  const auto environment = [](const char* name) { return std::string_view(name) == "KEY" ? "se\"cret" : nullptr; };
  const auto config = parse_backup_config(
      R"({"version":1,"type":"s3","interval":300000000000,"no_compress":true,"timestamp":true,"vacuum":true,"keep":7,
          "sub":{"endpoint":"minio:9000/","region":"r","access_key_id":"id","secret_access_key":"${KEY}","bucket":"b",
                 "path":"dir/db","force_path_style":true}})",
      environment);
  ASSERT_TRUE(config) << config.error().text();
  EXPECT_EQ(config->interval, 5min);
  EXPECT_FALSE(config->compress);
  EXPECT_TRUE(config->timestamp && config->vacuum);
  EXPECT_EQ(config->keep.files, 7u);
  EXPECT_EQ(config->target.name, "dir/db");
  EXPECT_EQ(config->target.options.at("endpoint"), "https://minio:9000");
  EXPECT_EQ(config->target.options.at("secret_access_key"), "se\"cret");
  EXPECT_EQ(config->target.options.at("force_path_style"), "true");
  EXPECT_EQ(config->target.shown("x"), "https://minio:9000/b/x");
  EXPECT_TRUE(config->remarks.empty());
}

TEST(ArchiveConfig, TakesOrdinaryForms) {
  const auto config = parse_backup_config(
      R"({"Type":"s3","Interval":"1d12h","timestamp":"true","keep":"30d","colour":"red",
          "sub":{"bucket":"b","path":"$NAME.gz","Region":null}})",
      nothing);
  ASSERT_TRUE(config) << config.error().text();
  EXPECT_EQ(config->interval, 36h);
  EXPECT_EQ(config->keep.age, std::chrono::days(30));
  EXPECT_EQ(config->target.shown(config->target.name), "s3://b/.gz");
  const auto remarks = [](const std::string& endpoint) {
    return parse_backup_config(s3("", R"("bucket":"b","path":"p","endpoint":")" + endpoint + "\""), nothing)->remarks;
  };
  EXPECT_EQ(remarks("http://minio:9000"),
            std::vector<std::string>{"the database is transferred via http://minio:9000 without encryption"});
  EXPECT_TRUE(remarks("http://127.0.0.1:9000").empty() && remarks("https://minio").empty());
  EXPECT_EQ(config->remarks, (std::vector<std::string>{"variable NAME is not set", "unknown key colour"}));
}

TEST(ArchiveConfig, TakesWhatEditorsSave) {
  const std::string json = s3(R"("keep":"30d","timestamp":true)");
  std::string utf16 = "\xFF\xFE";
  for (const char c : json) (utf16 += c) += '\0';
  for (const std::string& file : {"\xEF\xBB\xBF" + json, utf16, utf16.substr(2)}) {
    const auto config = parse_backup_config(file, nothing);
    ASSERT_TRUE(config) << config.error().text();
    EXPECT_EQ(config->target.name, "dir/db.gz");
    EXPECT_TRUE(parse_restore_config(file, nothing));
  }
  EXPECT_EQ(refused(s3("\"colour\":\"gr\xFCn\"")),
            "line 1, column 82: FC (hexadecimal) is not valid UTF-8. Save the file as UTF-8");
}

TEST(ArchiveConfig, NamesWhatIsWrong) {
  EXPECT_EQ(refused(s3(R"("version":2)")), "invalid version");
  EXPECT_EQ(refused(s3(R"("keep":3)")), "keep requires \"timestamp\": true; without it there is only one backup file");
  EXPECT_EQ(refused(s3(R"("keep":0,"timestamp":true)")),
            "keep must be a number of files, at least 1, or an age such as \"30d\"");
  EXPECT_EQ(refused(s3(R"("vacuum":1)")), "vacuum must be true or false");
  EXPECT_EQ(refused(s3("", R"("bucket":"b")")), "sub.path is missing");
  EXPECT_EQ(refused(s3("", R"("path":"p")")), "sub.bucket is missing");
  EXPECT_EQ(refused(R"({"type":"s3","interval":"5 minutes","sub":{}})"),
            "interval: invalid duration \"5 minutes\"; use a value such as \"90s\", \"5m\", \"24h\" or \"30d\"");
  EXPECT_EQ(refused(R"({"type":"s3","interval":"-5m","sub":{}})"), "invalid interval");
  EXPECT_EQ(refused(R"({"type":"s3","interval":"5m"})"), "unexpected end of JSON input: sub is missing");
  EXPECT_EQ(refused(R"({"type":"s3",})"), "Missing a name for object member. At byte 13");
  EXPECT_EQ(refused(R"({"type":"file","interval":"5m","sub":{"dir":"/d","name":"../b"}})"),
            "invalid file parameter: ../b (must be a simple filename without path separators)");
}

TEST(ArchiveConfig, TakesSubdirectoriesFromANameButStaysInTheDirectory) {
  const auto place = [](const std::string& name) {
    const auto config =
        parse_backup_config(R"({"type":"file","interval":"5m","sub":{"dir":"/d/","name":")" + name + "\"}}", nothing);
    return config ? config->target.shown(config->target.name) : "refused";
  };
  EXPECT_EQ(place("shop/daily/db.gz"), "dir:/d/shop/daily, file:db.gz");
  for (const char* const name : {"/etc/db", "a/../../db", "a/..", "a/", "a/METADATA.json"})
    EXPECT_EQ(place(name), "refused") << name;
}

TEST(ArchiveConfig, GivesAPathOneSpelling) {
  const auto name = [](const std::string& path) {
    const auto config = parse_backup_config(s3("", R"("bucket":"b","path":")" + path + "\""), nothing);
    return config ? config->target.name : config.error().text();
  };
  for (const char* path : {"a/db", "/a/db", "//a//db", "./a/./db"}) EXPECT_EQ(name(path), "a/db");
  EXPECT_EQ(name("/a//"), "a/");
  for (const char* path : {"/", "a/../db", "s3://b/db"}) EXPECT_TRUE(name(path).starts_with("invalid path ")) << path;
}

TEST(ArchiveConfig, RestoresByNameOrTheLatest) {
  const auto config = parse_restore_config(
      R"({"type":"gcs","timeout":"1h","continue_on_failure":true,"restore":"latest","sub":{"bucket":"b","name":"n"}})",
      nothing);
  ASSERT_TRUE(config) << config.error().text();
  EXPECT_EQ(config->timeout, 1h);
  EXPECT_TRUE(config->continue_on_failure && config->latest);
  EXPECT_EQ(config->target.shown("n"), "gs://b/n");
  const auto of_backups = parse_restore_config(s3(R"("restore":"latest","keep":3,"timestamp":true)"), nothing);
  ASSERT_TRUE(of_backups) << of_backups.error().text();
  EXPECT_TRUE(of_backups->latest && of_backups->remarks.empty());
  const auto plain = parse_restore_config(R"({"type":"file","sub":{"dir":"/d","name":"n"}})", nothing);
  ASSERT_TRUE(plain) << plain.error().text();
  EXPECT_EQ(plain->timeout, 30s);
  EXPECT_FALSE(plain->latest);
  const auto wrong = parse_restore_config(R"({"type":"file","restore":"newest","sub":{"dir":"/d","name":"n"}})",
                                          nothing);
  EXPECT_EQ(wrong.error().text(), "restore must be \"latest\", or left out");
}

}  // namespace
}  // namespace rq::archive
