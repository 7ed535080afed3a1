#include "store/scrubber.h"

#include <gtest/gtest.h>

#include <future>
#include <string>

namespace rq::store {
namespace {

// A database of one empty page. release() waits for the test.
class OnePage final : public raft::StateMachine {
 public:
  [[nodiscard]] Index applied_index() const override { return Index{1}; }
  Result<> apply(const raft::Group& /*group*/) override { return {}; }
  Result<> skip(Index /*index*/, Term /*term*/) override { return {}; }
  Result<raft::MachineSnapshot> snapshot() override {
    return raft::MachineSnapshot{.index = Index{1}, .id = 1, .bytes = kPageBytes};
  }
  Result<std::string> read_image(std::uint64_t /*id*/, std::uint64_t offset, std::size_t size) override {
    std::string page(kPageBytes, '\0');
    page[kPageSizeAt] = kPageBytes >> 8;
    return page.substr(offset, size);
  }
  void release(std::uint64_t /*id*/) override {
    releasing.set_value();
    released.get_future().wait();
  }
  void disown_snapshots() override {}
  Result<> restore(const raft::MachineSnapshot& /*snapshot*/, const std::string& /*image*/) override { return {}; }

  std::promise<void> releasing, released;

 private:
  static constexpr std::size_t kPageBytes = 512, kPageSizeAt = 16;
};

TEST(Scrubber, ReportsItsHashOnlyWhenTheNextScrubCanBegin) {
  OnePage machine;
  const SystemClock clock;
  Scrubber scrubber(machine, clock, 1U << 30);
  scrubber.start();
  scrubber.begin(Index{1});
  machine.releasing.get_future().wait();
  EXPECT_TRUE(scrubber.busy());
  EXPECT_EQ(scrubber.newest().value, 0U);
  EXPECT_EQ(scrubber.newest().exact, 0U);
  machine.released.set_value();
  scrubber.stop();
  EXPECT_EQ(scrubber.newest().error, "");
  EXPECT_NE(scrubber.newest().value, 0U);
}

}  // namespace
}  // namespace rq::store
