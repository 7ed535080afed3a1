#include "base/log_output.h"

#include <gtest/gtest.h>

#include <cstdio>
#include <future>
#include <string>

namespace rq::log {
namespace {

// Writes the lines "0", "1" ... on another thread, while this one keeps stderr from accepting them.
bool returns_while_stderr_is_blocked(std::size_t lines) {
  ::flockfile(stderr);
  const std::future<void> written = std::async(std::launch::async, [lines] {
    const NonBlocking non_blocking;
    for (std::size_t i = 0; i < lines; ++i) output(Level::Warn, std::to_string(i) + "\n");
  });
  const bool returned = written.wait_for(std::chrono::seconds(30)) == std::future_status::ready;
  ::funlockfile(stderr);
  return returned;
}

TEST(LogOutput, QueuedLinesPrecedeLaterOnes) {
  testing::internal::CaptureStderr();
  EXPECT_TRUE(returns_while_stderr_is_blocked(3));
  output(Level::Info, "last\n");
  EXPECT_EQ(testing::internal::GetCapturedStderr(), "0\n1\n2\nlast\n");
}

TEST(LogOutput, AnErrorIsWrittenBeforeItReturns) {
  testing::internal::CaptureStderr();
  EXPECT_TRUE(returns_while_stderr_is_blocked(1));
  const NonBlocking non_blocking;
  output(Level::Error, "fatal\n");
  EXPECT_EQ(testing::internal::GetCapturedStderr(), "0\nfatal\n");
}

TEST(LogOutput, ReportsHowManyLinesWereDropped) {
  testing::internal::CaptureStderr();
  EXPECT_TRUE(returns_while_stderr_is_blocked(kQueuedLinesMax + 7));
  output(Level::Info, "last\n");
  const std::string text = testing::internal::GetCapturedStderr();
  EXPECT_NE(text.find("\n" + std::to_string(kQueuedLinesMax - 1) + "\n["), std::string::npos);
  EXPECT_TRUE(text.ends_with(" dropped 7 log lines because stderr was blocked\nlast\n")) << text;
}

}  // namespace
}  // namespace rq::log
