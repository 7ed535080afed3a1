#include "ops/fatal_signals.h"

#include <gtest/gtest.h>
#include <sys/resource.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <future>
#include <thread>

#include "base/log.h"
#include "base/thread_name.h"

namespace rq::ops {
namespace {

[[gnu::noinline]] void raise_segfault() {
  (void)std::raise(SIGSEGV);
  std::_Exit(0);
}

[[gnu::noinline]] int overflow_stack(int depth) {
  std::array<volatile char, 512> frame{};
  return depth < 0 ? 0 : overflow_stack(depth + 1) + frame[static_cast<std::size_t>(depth) % frame.size()];
}

void raise_segfault_while_logging() {
  std::promise<void> started;
  const std::jthread logger([&started] {
    for (started.set_value();; std::this_thread::sleep_for(std::chrono::microseconds(50))) log::info("other", "line");
  });
  started.get_future().wait();
  raise_segfault();
}

void crash_on_thread(void (*crash)()) {
  const rlimit no_core{};
  ::setrlimit(RLIMIT_CORE, &no_core);
  (void)std::signal(SIGSEGV, SIG_DFL);  // instead of a sanitizer's handler
  report_fatal_signals();
  std::thread([crash] {
    const stack_t none{.ss_flags = SS_DISABLE};
    ::sigaltstack(&none, nullptr);  // a sanitizer's stack is too small for the report
    name_this_thread("doomed");
    crash();
  }).join();
}

class FatalSignals : public testing::Test {
  void SetUp() override { GTEST_FLAG_SET(death_test_style, "threadsafe"); }
};

TEST_F(FatalSignals, ReportsSignalThreadAndFunction) {
  EXPECT_EXIT(crash_on_thread(raise_segfault), testing::KilledBySignal(SIGSEGV),
              "fatal signal SIGSEGV in thread doomed\nstack offsets: 0x.*raise_segfault");
}

TEST_F(FatalSignals, OtherThreadsDoNotLogIntoTheReport) {
  EXPECT_EXIT(crash_on_thread(raise_segfault_while_logging), testing::KilledBySignal(SIGSEGV),
              "in thread doomed\nstack offsets: [^\n]*\n(    [^\n]*\n)+$");
}

TEST_F(FatalSignals, ReportsAbort) {
  EXPECT_EXIT(crash_on_thread(std::abort), testing::KilledBySignal(SIGABRT), "fatal signal SIGABRT.*abort");
}

TEST_F(FatalSignals, ReportsStackOverflow) {
  EXPECT_EXIT(crash_on_thread([] { std::_Exit(overflow_stack(0)); }), testing::KilledBySignal(SIGSEGV),
              "in thread doomed, fault address 0x.*overflow_stack");
}

}  // namespace
}  // namespace rq::ops
