#include "ops/history_check.h"

#include <gtest/gtest.h>

#include <string>

namespace rq::ops {
namespace {

std::string archiving_status(const std::string& interval, int lag, const std::string& keep = "720h0m0s") {
  return R"({"destination":"s3://b/p","encrypted":false,"error":"","interval":")" + interval + R"(","keep":")" + keep +
         R"(","unrestorable_seconds":)" + std::to_string(lag) + "}";
}

TEST(HistoryCheck, ToleratesAMinuteMoreThanTheInterval) {
  const auto last_finding = [](const std::string& status) { return check_history({{"n1", true, status}}, {}).back(); };
  EXPECT_EQ(last_finding(archiving_status("1s", 61)).level, Finding::Level::Ok);
  EXPECT_EQ(last_finding(archiving_status("1s", 62)).level, Finding::Level::Warning);
  EXPECT_EQ(last_finding(archiving_status("1s", 62)).text, "the oldest write that is not restorable is 1m2s old");
  EXPECT_EQ(last_finding(archiving_status("1h0m0s", 3000)).level, Finding::Level::Ok);
}

TEST(HistoryCheck, ComparesTheRetentionButNotTheInterval) {
  const auto level = [](const std::string& other) {
    return check_history({{"n1", true, archiving_status("1s", 0)}, {"n2", false, other}}, {}).front().level;
  };
  EXPECT_EQ(level(archiving_status("10s", 0)), Finding::Level::Ok);
  EXPECT_EQ(level(archiving_status("1s", 0, "1h0m0s")), Finding::Level::Warning);
}

TEST(HistoryCheck, AForwarded404MeansThatTheLeaderDoesNotArchive) {
  const auto findings = check_history({{"n1", false, archiving_status("1s", 0)}, {"n2", true, {}}},
                                      web::Response{.status = 404});
  EXPECT_EQ(findings.back().level, Finding::Level::Bad);
}

}  // namespace
}  // namespace rq::ops
