#include "base/memory_budget.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <map>
#include <random>
#include <thread>
#include <vector>

namespace rq {
namespace {

using Use = MemoryBudget::Use;
using Reservation = MemoryBudget::Reservation;

constexpr std::size_t kShare = 1200, kLimit = 28 * kShare, kCapacity = 14 * kShare;
constexpr std::size_t kSmall = kShare / 4, kLargest = 12 * kShare;
constexpr SteadyTime kNever = SteadyTime::max();

// A request that waits, and then keeps what it gets.
struct Request {
  Request(MemoryBudget& budget, std::size_t size, SteadyTime deadline = kNever) : bytes(size) {
    waiter = budget.wait(bytes, deadline, [this](Result<Reservation> result) {
      ++calls;
      if (result)
        held = *std::move(result);
      else
        error = result.error().code;
    });
  }
  bool granted() const { return calls == 1 && !error; }

  std::size_t bytes;
  int calls = 0;
  std::optional<Errc> error;
  Reservation held;
  MemoryBudget::Waiter waiter;
};

TEST(MemoryBudget, ServesLargeRequestsInOrderAndSmallOnesMeanwhile) {
  MemoryBudget budget(kLimit);
  Request first(budget, kLargest / 3);
  Request second(budget, kLargest);
  const Request third(budget, kLargest / 3);  // would fit
  const Request small(budget, kSmall);
  EXPECT_TRUE(first.granted() && small.granted());
  EXPECT_EQ(second.calls + third.calls, 0);
  first.held.release();
  EXPECT_TRUE(second.granted());
  EXPECT_EQ(third.calls, 0);
  second.held.release();
  EXPECT_TRUE(third.granted());
}

TEST(MemoryBudget, GivesMoreToASingleRequestThanToSeveral) {
  MemoryBudget budget(kLimit);
  Request first(budget, 5 * kShare);
  EXPECT_TRUE(Request(budget, 4 * kShare).granted());
  EXPECT_FALSE(Request(budget, 4 * kShare + 1).granted());
  EXPECT_TRUE(first.held.try_resize(kLargest));
  EXPECT_FALSE(first.held.try_grow(1));
}

TEST(MemoryBudget, LeavesMoreOfASmallLimitUnused) {
  EXPECT_EQ(MemoryBudget(512U << 20).stats().capacity, 448U << 20);
  EXPECT_EQ(MemoryBudget(196U << 20).stats().capacity, 140U << 20);
}

TEST(MemoryBudget, StatementsThatAlwaysOverlapDoNotStarveAWaiter) {
  MemoryBudget budget(kLimit);
  Reservation running(budget, Use::Work);
  ASSERT_TRUE(running.try_resize(kShare));
  const Request waiting(budget, kLargest);
  int overtakes = 0;
  for (; overtakes < 100; ++overtakes) {
    Reservation next(budget, Use::Work);
    if (!next.try_resize(kShare)) break;
    running = std::move(next);
  }
  EXPECT_EQ(overtakes, 8);
  running.release();
  EXPECT_TRUE(waiting.granted());
}

TEST(MemoryBudget, TellsBusyFromTooLarge) {
  MemoryBudget budget(kLimit);
  const SteadyTime deadline(std::chrono::seconds(10));
  const Request running(budget, kLargest / 3);
  const Request impossible(budget, kLargest + 1);
  const Request late(budget, kLargest, deadline);
  const Request next(budget, kLargest / 3);
  EXPECT_EQ(impossible.error, Errc::TooLarge);
  budget.expire(deadline - std::chrono::seconds(1));
  EXPECT_EQ(late.calls + next.calls, 0);
  budget.expire(deadline);
  EXPECT_EQ(late.error, Errc::Busy);
  EXPECT_TRUE(next.granted());
  EXPECT_EQ(budget.stats().refusals, 2U);
}

TEST(MemoryBudget, BuffersNeitherTakeNorNeedTheMemoryForWork) {
  MemoryBudget budget(kLimit);
  Reservation queued(budget, Use::Buffer);
  queued.force_resize(10 * kCapacity);
  EXPECT_TRUE(Request(budget, kLargest).granted());
  Reservation result(budget, Use::Buffer);
  EXPECT_FALSE(result.try_grow(1));
  queued.release();
  const Request running(budget, kLargest);
  EXPECT_TRUE(result.try_grow(kShare));
  EXPECT_FALSE(result.try_grow(1));
}

TEST(MemoryBudget, LargeRequestsWaitForWhatTheOtherUsesTakeBeyondOneShare) {
  for (const Use use : {Use::SmallRequest, Use::Allowance, Use::Transaction, Use::Writer}) {
    MemoryBudget budget(kLimit);
    Reservation other(budget, use);
    ASSERT_TRUE(other.try_resize(3 * kShare));
    EXPECT_TRUE(Request(budget, kLargest - 2 * kShare).granted());
    const Request largest(budget, kLargest);
    EXPECT_TRUE(Request(budget, kSmall).granted());
    EXPECT_EQ(largest.calls, 0);
    ASSERT_TRUE(other.try_resize(kShare));
    EXPECT_TRUE(largest.granted());
  }
}

// Clients that wait, try, grow, shrink, cancel and time out at random, and whose memory is summed up independently.
class Crowd {
 public:
  explicit Crowd(unsigned seed) : random_(seed) {}

  void step() {
    ++now_;
    const std::size_t action = draw(10);
    if (action < 3) {
      const SteadyTime deadline = draw(4) == 0 ? time(now_ + draw(50)) : kNever;
      requests_.emplace(now_ + kLifetime, std::make_unique<Request>(budget, size(), deadline));
    } else if (action < 7) {
      Reservation reservation(budget, draw(4) == 0 ? Use::Buffer : Use::Work);
      if (reservation.try_resize(size())) tried_.emplace(now_ + draw(kLifetime), std::move(reservation));
    } else if (action < 9 && !tried_.empty()) {
      (void)std::next(tried_.begin(), static_cast<std::ptrdiff_t>(draw(tried_.size())))->second.try_resize(size());
    }
    budget.expire(time(now_));
    tried_.erase(tried_.begin(), tried_.upper_bound(now_));
    requests_.erase(requests_.begin(), requests_.upper_bound(now_));
  }

  std::size_t held() const {
    std::size_t sum = 0;
    for (const auto& [end, reservation] : tried_) sum += reservation.bytes();
    for (const auto& [end, request] : requests_) {
      EXPECT_LE(request->calls, 1);
      sum += request->granted() ? request->bytes : 0;
    }
    return sum;
  }

  void leave() {
    tried_.clear();
    while (!requests_.empty()) requests_.erase(requests_.begin());
  }

  std::size_t size() { return 1 + draw(draw(3) == 0 ? kLargest + 100 : kSmall); }

  static constexpr std::size_t kLifetime = 60;  // steps
  MemoryBudget budget{kLimit};

 private:
  static SteadyTime time(std::size_t step) { return SteadyTime(std::chrono::seconds(step)); }
  std::size_t draw(std::size_t below) { return random_() % below; }

  std::mt19937 random_;
  std::size_t now_ = 0;
  std::multimap<std::size_t, std::unique_ptr<Request>> requests_;  // by the step at which they end or give up
  std::multimap<std::size_t, Reservation> tried_;
};

// One patient request at a time must get its memory, although the crowd never stops asking.
TEST(MemoryBudget, IsNeverExceededStarvesNobodyAndGetsEverythingBack) {
  // Those ahead of it give up, it is overtaken at most 8 times, and the last of those ends.
  constexpr std::size_t kLongestWait = 11 * Crowd::kLifetime;
  for (unsigned seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(seed);
    Crowd crowd(seed);
    for (int round = 0; round < 40; ++round) {
      const Request patient(crowd.budget, round % 2 == 0 ? kLargest : std::min(crowd.size(), kLargest));
      for (std::size_t waited = 0; waited < 20 || !patient.granted(); ++waited) {
        ASSERT_LT(waited, kLongestWait) << patient.bytes;
        crowd.step();
        const std::size_t held = crowd.held() + patient.held.bytes();
        const MemoryBudget::Stats stats = crowd.budget.stats();
        ASSERT_LE(held, kCapacity);
        ASSERT_EQ(stats.work + stats.buffers, held);
      }
    }
    crowd.leave();
    const MemoryBudget::Stats stats = crowd.budget.stats();
    EXPECT_EQ(stats.work + stats.buffers + stats.waiting, 0U);
    EXPECT_GT(stats.peak, kLargest);
    EXPECT_GT(stats.waits, 0U);
  }
}

TEST(MemoryBudget, WakesEveryThreadThatWaits) {
  MemoryBudget budget(kLimit);
  std::atomic<std::size_t> held = 0;
  const auto work = [&](unsigned seed) {
    std::mt19937 random(seed);
    for (int i = 0; i < 500; ++i) {
      const std::size_t bytes = 1 + random() % (i % 2 == 0 ? kSmall : kLargest);
      const auto granted = std::make_shared<std::promise<Result<Reservation>>>();
      std::future<Result<Reservation>> future = granted->get_future();
      const MemoryBudget::Waiter waiter = budget.wait(
          bytes, kNever, [granted](Result<Reservation> result) { granted->set_value(std::move(result)); });
      const Result<Reservation> reservation = future.get();
      EXPECT_LE(held += bytes, kCapacity);
      std::this_thread::yield();
      held -= bytes;
    }
  };
  {
    std::vector<std::jthread> threads;
    threads.reserve(6);
    for (unsigned seed = 0; seed < 6; ++seed) threads.emplace_back(work, seed);
  }
  EXPECT_EQ(budget.stats().work, 0U);
}

}  // namespace
}  // namespace rq
