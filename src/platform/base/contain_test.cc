#include "base/contain.h"

#include <gtest/gtest.h>

#include <unistd.h>

#include <csignal>
#include <new>
#include <stdexcept>

namespace rq {
namespace {

TEST(Contained, CountsWhatIsThrownAndGoesOn) {
  const std::int64_t before = exceptions_noted();
  EXPECT_TRUE(contained("here", [] {}));
  EXPECT_FALSE(contained("here", [] { throw std::length_error("field value too large"); }));
  EXPECT_FALSE(contained("here", [] { throw std::bad_alloc(); }));
  EXPECT_FALSE(contained("here", [] { throw 5; }));
  EXPECT_EQ(exceptions_noted(), before + 3);
}

TEST(Contained, ALoopBeginsAgainUntilItReturns) {
  int rounds = 0;
  keep_running("here", [&] {
    if (++rounds < 3) throw std::runtime_error("again");
  });
  EXPECT_EQ(rounds, 3);
}

TEST(ContainedDeathTest, StateThatMayBeHalfChangedEndsLikeACrash) {
  run_or_crash("here", [] {});
  EXPECT_EXIT(run_or_crash("writer", [] { throw std::bad_alloc(); }), ::testing::KilledBySignal(SIGABRT),
              "writer.*bad_alloc.*\n.*as after a crash");
  const auto replaced = [] {
    set_crash_handler([] { ::_exit(7); });
    run_or_crash("writer", [] { throw std::bad_alloc(); });
  };
  EXPECT_EXIT(replaced(), ::testing::ExitedWithCode(7), "as after a crash");
}

}  // namespace
}  // namespace rq
