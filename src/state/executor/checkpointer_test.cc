#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <vector>

#include "executor/test_rig.h"

namespace rq::executor {
namespace {

// Records how much the database file grows during each checkpoint of the apply thread.
class InlineCheckpoints final : public Readers {
 public:
  explicit InlineCheckpoints(test::Rig& rig) : rig_(rig) {}
  void close() override {}
  void open() override {}
  bool drain(std::chrono::milliseconds /*within*/) override {
    before_ = size();
    return true;
  }
  void admit() override { moved_.push_back(size() - before_); }
  [[nodiscard]] const std::vector<std::size_t>& moved() const { return moved_; }

 private:
  std::size_t size() { return rig_.disk().contents("/data/db.sqlite").size(); }

  test::Rig& rig_;
  std::size_t before_ = 0;
  std::vector<std::size_t> moved_;
};

// Writes and readers wait for what the apply thread moves itself.
TEST(Checkpoints, MostOfEveryWalIsMovedInTheBackground) {
  test::Rig rig;
  InlineCheckpoints checkpoints(rig);
  rig.options().readers = &checkpoints;
  rig.options().checkpoint_inline = false;
  rig.options().wal_bytes_soft = 3U << 20U;
  rig.options().wal_bytes_hard = UINT64_MAX;
  rig.open();
  rig.run(test::execute({"CREATE TABLE t(v)"}));
  while (checkpoints.moved().size() < 3 && !HasFailure()) {
    rig.run(test::execute({"INSERT INTO t VALUES(zeroblob(20000))"}));
    rig.executor().idle();
    rig.clock().advance(std::chrono::seconds(10));
  }
  rig.close();
  EXPECT_LT(std::ranges::max(checkpoints.moved()), 2U << 20U);
}

}  // namespace
}  // namespace rq::executor
