#include "transaction/slots.h"

#include <gtest/gtest.h>

#include <string>

namespace rq::transaction {
namespace {

TEST(Slots, WaitersGetThemInOrderAndAreWokenOnce) {
  Slots slots(1);
  const std::string owners = "abcd";
  std::string woken;
  const auto take = [&](std::size_t one) { return slots.take(&owners[one], "", [&, one] { woken += owners[one]; }); };
  EXPECT_TRUE(take(0) && take(0));
  EXPECT_FALSE(take(1) || take(2) || take(3));
  slots.release(&owners[2]);
  EXPECT_EQ(woken, "c");
  EXPECT_FALSE(slots.take(&owners[2], ""));
  slots.release(owners.data());
  slots.release(owners.data());
  EXPECT_EQ(woken, "cb");
  EXPECT_TRUE(slots.take(&owners[1], ""));
  EXPECT_FALSE(slots.take(&owners[3], ""));
  slots.release(&owners[1]);
  EXPECT_EQ(woken, "cbd");
}

TEST(Slots, AUserWithinItsShareOvertakesOneBeyondIt) {
  Slots slots(2);
  const std::string owners = "aaabb";  // by their users
  std::string woken;
  const auto take = [&](std::size_t one) {
    return slots.take(&owners[one], {owners[one]}, [&, one] { woken += owners[one]; });
  };
  EXPECT_TRUE(take(0) && take(1) && !take(2) && take(3) && !take(4));
  slots.release(&owners[3]);
  slots.release(&owners[1]);
  EXPECT_EQ(woken, "b");
  slots.release(&owners[4]);
  EXPECT_EQ(woken, "ba");
}

}  // namespace
}  // namespace rq::transaction
