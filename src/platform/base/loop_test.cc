#include "base/loop.h"

#include <gtest/gtest.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <latch>
#include <list>
#include <random>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "base/backoff.h"
#include "base/log_scope.h"
#include "base/test_scheduler.h"
#include "base/workers.h"

namespace rq {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class VirtualLoop : public testing::Test {
 protected:
  VirtualScheduler time_;
  int passes_ = 0;
  std::function<Pause()> pass_ = [] { return seconds(10); };
  Loop loop_{{"test", time_}, [this] { return ++passes_, pass_(); }};
};

TEST_F(VirtualLoop, PassesAfterEachWakeAndEachPause) {
  time_.advance(seconds(100));
  EXPECT_EQ(passes_, 0);
  loop_.wake();
  loop_.wake();
  time_.advance(seconds(9));
  EXPECT_EQ(passes_, 1);
  loop_.wake();  // replaces the timer
  time_.advance(seconds(9));
  EXPECT_EQ(passes_, 2);
  EXPECT_EQ(time_.pending(), 1U);
  time_.advance(seconds(1));
  EXPECT_EQ(passes_, 3);
}

TEST_F(VirtualLoop, ADelayedWakeOnlyShortensThePause) {
  loop_.wake_within(seconds(5));
  loop_.wake_within(seconds(7));
  time_.advance(seconds(5));
  EXPECT_EQ(passes_, 1);
  loop_.wake_within(seconds(2));
  time_.advance(seconds(2));
  EXPECT_EQ(passes_, 2);
  EXPECT_EQ(time_.pending(), 1U);
}

TEST_F(VirtualLoop, AWakeDuringAPassIsNotLost) {
  pass_ = [this] { return passes_ == 1 ? loop_.wake() : void(), Loop::kUntilWoken; };
  loop_.wake();
  time_.advance();
  EXPECT_EQ(passes_, 2);
  EXPECT_EQ(time_.pending(), 0U);
}

TEST_F(VirtualLoop, RunsPostedWorkInOrderBeforeThePassDespiteAnException) {
  std::vector<int> order;
  loop_.post([&] { order.push_back(passes_); });
  loop_.post([] { throw std::runtime_error("expected"); });
  loop_.post([&] { order.push_back(passes_ + 1); });
  pass_ = []() -> Pause { throw std::runtime_error("expected"); };
  time_.advance(milliseconds(150));
  EXPECT_EQ(order, (std::vector{0, 1}));
  EXPECT_EQ(passes_, 2);
}

TEST_F(VirtualLoop, StopDropsWhatHasNotBegun) {
  const auto token = std::make_shared<int>();
  loop_.post([token] { FAIL(); });
  loop_.stop();
  EXPECT_EQ(token.use_count(), 1);
  EXPECT_FALSE(loop_.post([] { FAIL(); }));
  loop_.wake();
  time_.advance(seconds(100));
  EXPECT_EQ(passes_, 0);
}

TEST(Loop, StopWaitsForThePass) {
  std::latch begun(1);
  bool ended = false;
  Loop loop({"test"}, [&] {
    begun.count_down();
    while (!loop.stopping()) std::this_thread::yield();
    for (int i = 0; i < 1000; ++i) std::this_thread::yield();  // time for a stop() that does not wait
    ended = true;
    return Pause::zero();
  });
  loop.wake();
  begun.wait();
  loop.stop();
  EXPECT_TRUE(ended);
}

TEST(Loop, BlockedLoopsDoNotDelayEachOther) {
  constexpr int kLoops = 40;
  std::latch all_running(kLoops + 1);
  std::list<Loop> loops;
  for (int i = 0; i < kLoops; ++i)
    loops.emplace_back(Loop::Options{"test"}, [&] { return all_running.arrive_and_wait(), Loop::kUntilWoken; })
        .wake_within(milliseconds(i % 2));
  all_running.arrive_and_wait();
  EXPECT_TRUE(all_running.try_wait());
}

TEST(Loop, TheThreadsOfABurstExit) {
  constexpr std::size_t kLoops = 20;
  std::vector<pid_t> threads(kLoops);
  std::latch all_running(kLoops + 1);
  std::list<Loop> loops;
  for (pid_t& thread : threads)
    loops
        .emplace_back(Loop::Options{"test"},
                      [&all_running, &thread] {
                        thread = ::gettid();
                        all_running.arrive_and_wait();
                        return Loop::kUntilWoken;
                      })
        .wake();
  all_running.arrive_and_wait();
  const auto exists = [](pid_t thread) {
    return ::access(("/proc/self/task/" + std::to_string(thread)).c_str(), F_OK) == 0;
  };
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes(1);
  while (std::ranges::any_of(threads, exists) && std::chrono::steady_clock::now() < deadline)
    std::this_thread::sleep_for(milliseconds(50));
  EXPECT_EQ(std::ranges::count_if(threads, exists), 0);
}

TEST(Loop, KeepsTheLogScopeButNotThePriorityOfWhoeverWakesIt) {
  const auto nice = [] { return getpriority(PRIO_PROCESS, static_cast<id_t>(gettid())); };
  std::promise<std::pair<std::string_view, int>> seen;
  const log::InScope entered(log::Scope::of("shop"));
  Loop normal({"normal"}, [&] {
    return seen.set_value({log::Scope::current().database(), nice()}), Loop::kUntilWoken;
  });
  Loop low({"low", low_priority_threads()}, [&] {
    EXPECT_GE(nice(), 10);
    normal.wake();
    return Loop::kUntilWoken;
  });
  low.wake();
  EXPECT_EQ(seen.get_future().get(), std::pair(std::string_view("shop"), nice()));
}

// The counter has no lock, so an overlap of two passes loses an increment, or is reported by ThreadSanitizer.
TEST(Loop, NeverOverlapsOrLosesWorkUnderContention) {
  constexpr int kThreads = 4, kPosts = 2000;
  int counter = 0;
  std::latch done(kThreads);
  Loop loop({"test"}, [] { return std::chrono::microseconds(50); });
  std::vector<std::jthread> threads;
  threads.reserve(kThreads);
  for (int i = 0; i < kThreads; ++i)
    threads.emplace_back([&, random = std::minstd_rand(static_cast<unsigned>(i + 1))]() mutable {
      for (int n = 0; n < kPosts; ++n) {
        loop.post([&counter] { ++counter; });
        loop.wake_within(std::chrono::microseconds(random() % 100));
        if (random() % 8 == 0) std::this_thread::yield();
      }
      loop.post([&done] { done.count_down(); });
    });
  done.wait();
  EXPECT_EQ(counter, kThreads * kPosts);
}

TEST(Workers, RunsAtMostItsNumberOfTasksAndFinishesAllBeforeItStops) {
  std::atomic<int> running = 0, finished = 0;
  std::latch three(3);
  Workers workers("test", 3);
  for (int i = 0; i < 100; ++i)
    workers.post([&, i] {
      EXPECT_LE(++running, 3);
      if (i < 3) three.arrive_and_wait();
      --running;
      ++finished;
    });
  workers.stop();
  EXPECT_EQ(finished, 100);
  EXPECT_FALSE(workers.post([] {}));
}

TEST(Backoff, DoublesUpToItsLimit) {
  Backoff backoff(seconds(1), seconds(5));
  for (const int expected : {1, 2, 4, 5, 5}) EXPECT_EQ(backoff.next(), seconds(expected));
  backoff.reset();
  EXPECT_EQ(backoff.next(), seconds(1));
  EXPECT_EQ(backoff.after(0), seconds(1));
  EXPECT_EQ(backoff.after(2), seconds(4));
  EXPECT_EQ(backoff.after(UINT64_MAX), seconds(5));
  Backoff endless(Pause::max() / 3, Pause::max());
  for (int i = 0; i < 4; ++i) EXPECT_GT(endless.next(), Pause::zero());
}

}  // namespace
}  // namespace rq
