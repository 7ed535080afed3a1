#include "base/audit_log.h"

#include <gtest/gtest.h>

namespace rq::log {
namespace {

TEST(AuditLimits, AFloodIsBoundedAndCountedAndHidesNothingElse) {
  using Lines = std::vector<std::string>;
  const std::chrono::minutes now(7);
  AuditLimits limits;
  std::size_t written = 0;
  for (int i = 0; i < 1000; ++i) written += limits.admit(now, Audited::Denial, "eve", "same").size();
  EXPECT_EQ(written, AuditLimits::kRepeatsMax + 1);
  for (int i = 0; i < 1000; ++i) written += limits.admit(now, Audited::Denial, "eve", std::to_string(i)).size();
  EXPECT_EQ(written, AuditLimits::kLinesMax + 1);
  EXPECT_EQ(limits.admit(now, Audited::Denial, "ana", "x"), Lines{"x"});
  EXPECT_EQ(limits.admit(now, Audited::Download, "eve", "x"), Lines{"x"});
  for (int i = 0; i < 1000; ++i) ASSERT_EQ(limits.admit(now, Audited::Change, "eve", "x"), Lines{"x"});
  EXPECT_EQ(limits.admit(now * 2, Audited::Denial, "eve", "same"),
            (Lines{R"(omitted 1800 lines, user="eve")", "same"}));
}

}  // namespace
}  // namespace rq::log
