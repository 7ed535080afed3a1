#include "setup/backup_location.h"

#include <gtest/gtest.h>

namespace rq::setup {
namespace {

// The type and the keys, or the error.
std::string keys_of(std::string_view text, const StorageKeys& variables = {}, const StorageKeys& stored = {}) {
  const auto variable = [&](const char* name) {
    return variables.contains(name) ? variables.at(name).c_str() : nullptr;
  };
  Result<BackupLocation> location = parse_backup_location(text);
  if (!location) return location.error().text();
  if (const auto completed = complete_location(*location, variable, stored); !completed)
    return completed.error().text();
  std::string out = location->type;
  for (const auto& [key, value] : location->sub) out.append(" ").append(key).append("=").append(value);
  return out;
}

TEST(BackupLocation, GivesADirectoryOneSpelling) {
  for (const char* const text : {"/mnt/a b", "/mnt//a b/", "//mnt/./x/../a b//", "file:///mnt/a%20b/", "FILE:/mnt/a b",
                                 "file://localhost/mnt/a b", " /mnt/a b\r"})
    EXPECT_EQ(keys_of(text), "file dir=/mnt/a b") << text;
  EXPECT_EQ(keys_of("/mnt/a:b?c"), "file dir=/mnt/a:b?c");
}

TEST(BackupLocation, ReadsEachStore) {
  EXPECT_EQ(keys_of("S3://b/p/q/?region=r"), "s3 bucket=b path=p/q region=r");
  EXPECT_EQ(keys_of("s3://b?endpoint=http%3A//h:9000"),
            "s3 bucket=b endpoint=http://h:9000 force_path_style=true path=history region=us-east-1");
  EXPECT_EQ(keys_of("s3://b/p?endpoint=h&force_path_style=false&region=auto"),
            "s3 bucket=b endpoint=h force_path_style=false path=p region=auto");
  EXPECT_EQ(keys_of("gs://b/p", {{"GOOGLE_APPLICATION_CREDENTIALS", "k.json"}}),
            "gcs bucket=b credentials_path=k.json name=p");
  EXPECT_EQ(keys_of("azure://a/c/", {{"AZURE_STORAGE_ACCOUNT_KEY", "k"}}),
            "azure access_key=k account=a container=c name=history");
}

TEST(BackupLocation, PrefersTheLocationThenTheEnvironmentThenTheStoredKeys) {
  const StorageKeys stored = {{"region", "old"}, {"access_key_id", "i"}, {"secret_access_key", "s"}, {"path", "x"}};
  const std::string kept = "s3 access_key_id=i bucket=b path=p region=";
  EXPECT_EQ(keys_of("s3://b/p", {{"AWS_REGION", ""}}, stored), kept + "old secret_access_key=s");
  EXPECT_EQ(keys_of("s3://b/p", {{"AWS_DEFAULT_REGION", "d"}}, stored), kept + "d secret_access_key=s");
  EXPECT_EQ(keys_of("s3://b/p?region=r", {{"AWS_REGION", "e"}}, stored), kept + "r secret_access_key=s");
  EXPECT_EQ(keys_of("s3://b/p", {{"AWS_ACCESS_KEY_ID", "j"}, {"AWS_SECRET_ACCESS_KEY", "t"}}, stored),
            "s3 access_key_id=j bucket=b path=p region=old secret_access_key=t");
}

TEST(BackupLocation, NamesEachMistakeWithoutASecret) {
  const auto expect = [](const std::string& error, const char* cause) {
    EXPECT_NE(error.find(cause), std::string::npos) << error;
    EXPECT_EQ(error.find("hunter2"), std::string::npos) << error;
  };
  for (const char* const text : {"backups", "./b", "~/b", "s3//b/p", "file://mnt/b"}) expect(keys_of(text), "absolute");
  for (const char* const text : {"s3:/b", "ss3://b", "nas:/export"}) expect(keys_of(text), "unknown kind");
  for (const char* const text : {"s3://", "s3:///p", "s3://h:9000/b", "s3://id:hunter2@b"})
    expect(keys_of(text), "name of the bucket");
  for (const char* const text : {"s3://b?regoin=r", "s3://b?region=", "s3://b?region=a&region=b", "gs://b?region=r",
                                 "s3://b?force_path_style=1", "s3://b?secret_access_key=hunter2"})
    expect(keys_of(text), "the parameters are");
  for (const char* const text :
       {"s3://b?endpoint=htp://h", "s3://b?endpoint=h?region=r", "gs://b?endpoint=a:hunter2@h"})
    expect(keys_of(text), "write the endpoint");
  expect(keys_of("https://h/b"), "?endpoint=URL");
  expect(keys_of("azure://a"), "name of the container");
  expect(keys_of("s3://b/p"), "?region=");
  StorageKeys variables = {{"AWS_REGION", "r"}, {"AWS_SECRET_ACCESS_KEY", "hunter2"}};
  expect(keys_of("s3://b/p", variables, {{"access_key_id", "stored"}}), "set both");
  variables.insert({{"AWS_ACCESS_KEY_ID", "i"}, {"AWS_SESSION_TOKEN", "hunter2"}});
  expect(keys_of("s3://b/p", variables), "expire");
}

TEST(BackupLocation, KnowsWhatTheServiceCannotSee) {
  for (const char* const path : {"/tmp", "/home/me/b", "/var/tmp/b"}) EXPECT_TRUE(is_hidden_from_service(path)) << path;
  for (const char* const path : {"/homes/b", "/mnt/tmp"}) EXPECT_FALSE(is_hidden_from_service(path)) << path;
}

}  // namespace
}  // namespace rq::setup
