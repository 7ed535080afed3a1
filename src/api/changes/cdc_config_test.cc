#include "changes/cdc_config.h"

#include <gtest/gtest.h>

#include "support/memory_disk.h"

namespace rq::changes {
namespace {

using namespace std::chrono_literals;

class CdcConfigTest : public ::testing::Test {
 protected:
  Result<CdcConfig> file(const std::string& text) {
    EXPECT_TRUE(io::write_file_atomically(disk_, "/cdc.json", text));
    return read_cdc_config("/cdc.json", disk_);
  }
  std::string error(const std::string& text) {
    const auto config = file(text);
    return config ? "none" : config.error().detail;
  }
  test::MemoryDisk disk_;
};

TEST_F(CdcConfigTest, ValuesThatNeedNoFile) {
  EXPECT_EQ(read_cdc_config("stdout", disk_)->to.kind, Destination::Kind::StandardOutput);
  const auto hook = read_cdc_config("HTTPS://hook.example:8443/a/b?token=1", disk_);
  ASSERT_TRUE(hook);
  EXPECT_EQ(hook->to.url.target, "/a/b?token=1");
  EXPECT_EQ(hook->to.shown, "https://hook.example:8443/a/b?...");
  EXPECT_EQ(hook->batch_max, 10u);
  EXPECT_EQ(hook->batch_delay, 200ms);
  EXPECT_EQ(hook->position_interval, 1s);
  EXPECT_EQ(hook->timeout, 5s);
  EXPECT_EQ(hook->retry.tries_max, 0u);
  EXPECT_EQ(read_cdc_config("file:changes.jsonl", disk_)->to.path, "changes.jsonl");
  EXPECT_EQ(read_cdc_config("file:///var/log/changes%20a.jsonl", disk_)->to.path, "/var/log/changes a.jsonl");
}

TEST_F(CdcConfigTest, CoversMainUnlessItListsDatabases) {
  const auto plain = file(R"({"endpoint":"stdout"})");
  EXPECT_TRUE(plain->covers("main") && !plain->covers("shop"));
  const auto listed = file(R"({"endpoint":"stdout","databases":["shop","tenant-*"]})");
  EXPECT_TRUE(listed->covers("shop") && listed->covers("tenant-1"));
  EXPECT_FALSE(listed->covers("main") || listed->covers("shop2"));
  EXPECT_EQ(listed->remarks.size(), 1u);
  for (const std::string wrong : {"[]", "\"shop\"", "[1]", "[\"Shop\"]", "[\"*-a\"]"})
    EXPECT_NE(error(R"({"endpoint":"stdout","databases":)" + wrong + "}").find("databases"), std::string::npos);
}

TEST_F(CdcConfigTest, DurationsAndPoliciesHaveTwoForms) {
  const auto go = file(
      R"({"endpoint":"stdout","max_batch_size":3,"max_batch_delay":50000000,"transmit_max_retries":null,
      "high_watermark_interval":500000000,"transmit_timeout":7000000000,"transmit_retry_policy":1,
      "transmit_min_backoff":2000000000,"transmit_max_backoff":9000000000,"table_filter":null,"tls":null})");
  const auto people = file(R"({"Endpoint":"StdOut","max_batch_size":3,"max_batch_delay":"50ms",
      "high_watermark_interval":"500ms","transmit_timeout":"7s","transmit_retry_policy":"ExponentialRetryPolicy",
      "transmit_min_backoff":"2s","transmit_max_backoff":"9s","table_filter":""})");
  for (const auto& config : {go, people}) {
    ASSERT_TRUE(config) << config.error().detail;
    EXPECT_EQ(config->batch_max, 3u);
    EXPECT_EQ(config->batch_delay, 50ms);
    EXPECT_EQ(config->position_interval, 500ms);
    EXPECT_EQ(config->timeout, 7s);
    EXPECT_FALSE(config->tables);
    EXPECT_EQ(config->remarks, std::vector<std::string>());
    EXPECT_EQ(config->retry.pause(1), 4s);  // already doubled
    EXPECT_EQ(config->retry.pause(2), 8s);
    EXPECT_EQ(config->retry.pause(100), 9s);
  }
  EXPECT_EQ(file(R"({"endpoint":"stdout","transmit_retry_policy":"LinearRetryPolicy"})")->retry.pause(100), 1s);
}

TEST_F(CdcConfigTest, TheFilterIsFoundAnywhereInTheName) {
  const auto config = file(R"({"endpoint":"stdout","table_filter":"^(orders|lines)$|_log"})");
  ASSERT_TRUE(config);
  EXPECT_TRUE(config->tables("orders"));
  EXPECT_TRUE(config->tables("a_log_b"));
  EXPECT_FALSE(config->tables("orders2"));
}

TEST_F(CdcConfigTest, SaysWhatIsWrong) {
  EXPECT_EQ(error("{}"), "failed to create sink: cdc: unsupported scheme \"\"");
  EXPECT_EQ(error(R"({"endpoint":"ftp://x/"})"), "failed to create sink: cdc: unsupported scheme \"ftp\"");
  EXPECT_EQ(error(R"({"endpoint":"stdout","table_filter":"("})"),
            "failed to create CDC config: invalid regexp \"(\": missing ): (");
  EXPECT_EQ(error(R"({"endpoint":"stdout","max_batch_size":0})"),
            "failed to create CDC config: max_batch_size must be an integer from 1 to 100000");
  EXPECT_EQ(error(R"({"endpoint":"stdout","transmit_retry_policy":2})"),
            "failed to create CDC config: transmit_retry_policy must be 0 or \"LinearRetryPolicy\", 1 or "
            "\"ExponentialRetryPolicy\"");
  EXPECT_TRUE(error(R"({"endpoint":"stdout","format":"cloudevents"})")
                  .starts_with("failed to create CDC config: service_id is missing: "));
  EXPECT_TRUE(error(R"({"endpoint":"stdout",)").starts_with("failed to create CDC config: "));
  EXPECT_TRUE(read_cdc_config("/none.json", disk_).error().detail.starts_with("failed to create CDC config: "));
  EXPECT_TRUE(error(R"({"endpoint":"file://changes"})")
                  .ends_with("use file:changes for a relative path, or file:///... for an absolute path"));
}

TEST_F(CdcConfigTest, NamesWhatIsHardlyMeant) {
  const auto config = file(
      R"({"endpoint":"stdout","max_batch_dely":1,"max_batch_delay":250,"tls":{"ca":"x"},"signature":"short"})");
  ASSERT_TRUE(config);
  EXPECT_EQ(config->remarks.size(), 5u);
  EXPECT_EQ(config->remarks[0], "unknown key tls.ca");
  EXPECT_EQ(config->remarks[2], "max_batch_delay is 250 nanoseconds; use \"250ms\" if you meant milliseconds");
  EXPECT_EQ(config->remarks[3], "unknown key max_batch_dely");
}

TEST_F(CdcConfigTest, APasswordIsSentAndNeverShown) {
  const auto config = read_cdc_config("https://joe:s%2Fcret@hook.example/x", disk_);
  ASSERT_TRUE(config);
  EXPECT_EQ(config->to.authorization, "Basic am9lOnMvY3JldA==");  // joe:s/cret
  EXPECT_EQ(config->to.shown, "https://hook.example:443/x");
  const auto wrong = read_cdc_config("https://joe:s/cret@hook.example/x", disk_);
  ASSERT_FALSE(wrong);
  EXPECT_EQ(wrong.error().detail.find("joe"), std::string::npos);
}

// Who speaks CloudEvents gets several in one request only when they ask for it.
TEST_F(CdcConfigTest, CloudEventsComeAlone) {
  EXPECT_EQ(file(R"({"endpoint":"stdout","service_id":"a","format":"cloudevents"})")->batch_max, 1u);
  EXPECT_EQ(file(R"({"endpoint":"stdout","service_id":"a","format":"cloudevents","max_batch_size":5})")->batch_max, 5u);
}

}  // namespace
}  // namespace rq::changes
