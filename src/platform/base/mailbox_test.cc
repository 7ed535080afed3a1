#include "base/mailbox.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <thread>

namespace rq {
namespace {

TEST(Mailbox, GivesEverythingThatWaitsAtOnce) {
  Mailbox<int> box;
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(box.post(int(i)));
  std::vector<int> out;
  EXPECT_TRUE(box.take(out));
  EXPECT_EQ(out, (std::vector<int>{0, 1, 2}));
}

TEST(Mailbox, RefusesWhenFullAndLeavesTheValue) {
  Mailbox<std::string> box(1);
  std::string first = "a", second = "b";
  EXPECT_TRUE(box.post(std::move(first)));
  EXPECT_FALSE(box.post(std::move(second)));
  EXPECT_EQ(second, "b");
}

TEST(Mailbox, WaitsNoLongerThanTheDeadline) {
  Mailbox<int> box;
  std::vector<int> out;
  EXPECT_TRUE(box.take(out, std::chrono::steady_clock::now() + std::chrono::milliseconds(5)));
  EXPECT_TRUE(out.empty());
}

TEST(Mailbox, GivesWhatIsLeftAfterClosingThenEnds) {
  Mailbox<int> box;
  box.post(1);
  box.close();
  EXPECT_FALSE(box.post(2));
  std::vector<int> out;
  EXPECT_TRUE(box.take(out));
  EXPECT_EQ(out.size(), 1u);
  EXPECT_FALSE(box.take(out));
}

TEST(Mailbox, LosesNothingBetweenManyWriters) {
  Mailbox<int> box;
  constexpr int kWriters = 4, kEach = 5000;
  std::vector<std::thread> writers;
  for (int w = 0; w < kWriters; ++w)
    writers.emplace_back([&box] {
      for (int i = 0; i < kEach; ++i) box.post(int(i));
    });
  int got = 0;
  std::vector<int> out;
  while (got < kWriters * kEach && box.take(out)) got += static_cast<int>(out.size());
  for (std::thread& writer : writers) writer.join();
  EXPECT_EQ(got, kWriters * kEach);
}

// Its reader sleeps on until the thread that posted wakes it; mail of others wakes it at once.
TEST(Mailbox, AThreadMayWakeTheReaderLater) {
  struct Waker final : LateWaker {
    void wake_later(Sleeper& sleeper) override {
      waiting = &sleeper;
      ++asked;
    }
    Sleeper* waiting = nullptr;
    int asked = 0;
  } waker;
  Mailbox<int> mailbox;
  EXPECT_TRUE(mailbox.post_soon(0));  // no such thread: as post()
  late_waker = &waker;
  EXPECT_TRUE(mailbox.post_soon(1));
  EXPECT_EQ(waker.asked, 0);  // nobody sleeps
  std::vector<int> got;
  EXPECT_TRUE(mailbox.take(got));
  std::atomic<int> read{0};
  std::thread reader([&] {
    for (std::vector<int> some; mailbox.take(some);) read += static_cast<int>(some.size());
  });
  int posted = 0;
  while (waker.asked == 0) {  // until it was found asleep
    EXPECT_TRUE(mailbox.post_soon(1));
    ++posted;
    while (waker.asked == 0 && read < posted) std::this_thread::yield();
  }
  EXPECT_TRUE(mailbox.post_soon(1));
  EXPECT_EQ(waker.asked, 2);
  EXPECT_LT(read, ++posted);
  waker.waiting->wake();
  while (read < posted) std::this_thread::yield();
  std::thread([&] { EXPECT_TRUE(mailbox.post_soon(1)); }).join();
  while (read <= posted) std::this_thread::yield();
  late_waker = nullptr;
  mailbox.close();
  EXPECT_FALSE(mailbox.post_soon(1));
  reader.join();
}

// Values are writer * kEach + a rising number. The reader and its substitutes share state that has no lock.
TEST(Mailbox, SubstitutesAndTheReaderTakeTurnsAndKeepTheOrder) {
  static constexpr int kWriters = 3, kEach = 5000;
  struct Consumer final : Mailbox<int>::Substitute {
    bool accepts(const std::vector<int>& values) override {
      return std::ranges::none_of(values, [](int value) { return value % 10 == 0; });
    }
    bool handle(std::vector<int>& values) noexcept override {
      EXPECT_TRUE(accepts(values));
      substituted += static_cast<int>(values.size());
      consume(values);
      return values.front() % 7 == 0;
    }
    void consume(const std::vector<int>& values) {
      EXPECT_FALSE(busy.exchange(true));
      for (const int value : values) EXPECT_EQ(value % kEach, next.at(static_cast<std::size_t>(value / kEach))++);
      std::this_thread::yield();
      consumed += static_cast<int>(values.size());
      busy = false;
    }
    std::array<int, kWriters> next{};
    int substituted = 0;
    std::atomic<int> consumed{0};
    std::atomic<bool> busy{false};
  } consumer;
  Mailbox<int> box(consumer);
  // Some deadlines pass while a substitute works. With the others, a lost wake-up would hang the test.
  std::thread reader([&] {
    std::vector<int> values;
    for (int round = 0;; ++round) {
      const auto patience = round % 2 == 0 ? std::chrono::microseconds(20) : std::chrono::hours(1);
      if (!box.take(values, std::chrono::steady_clock::now() + patience)) return;
      consumer.consume(values);
    }
  });
  std::vector<std::thread> writers;
  for (int writer = 0; writer < kWriters; ++writer)
    writers.emplace_back([&, writer] {
      for (int i = 0; i < kEach; ++i) {
        const int before = consumer.consumed;
        EXPECT_TRUE(i % 5 == 1 ? box.post(writer * kEach + i) : box.post_or_handle(writer * kEach + i));
        while (consumer.consumed == before) std::this_thread::sleep_for(std::chrono::microseconds(1));
      }
    });
  for (std::thread& writer : writers) writer.join();
  while (consumer.consumed < kWriters * kEach) std::this_thread::yield();
  box.close();
  reader.join();
  EXPECT_GT(consumer.substituted, 0);
}

}  // namespace
}  // namespace rq
