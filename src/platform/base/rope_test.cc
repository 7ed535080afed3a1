#include "base/rope.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <future>
#include <random>

#include "base/byte_source.h"
#include "base/go_text.h"
#include "base/json_indenter.h"
#include "base/memory_budget.h"
#include "base/spill.h"

namespace rq {
namespace {

constexpr std::uint64_t kWholeDisk = std::uint64_t{1} << 60;

Result<std::string> drain(ByteSource& source) {
  for (std::string all;;) {
    std::promise<Result<Piece>> next;
    source.next([&next](Result<Piece> piece) { next.set_value(std::move(piece)); });
    RQ_TRY(const Piece piece, next.get_future().get());
    all += piece.bytes;
    if (piece.last) return all;
  }
}

// While it exists, the memory budget has no room for results.
MemoryBudget::Reservation exhaust_budget() {
  MemoryBudget::Reservation all(process_budget(), MemoryBudget::Use::Buffer);
  all.force_resize(process_budget().stats().capacity);
  return all;
}

class Ropes : public ::testing::Test {
 protected:
  void SetUp() override { std::filesystem::create_directory(directory_); }
  void TearDown() override {
    configure_spills({});
    EXPECT_EQ(spill_usage().files, 0U);
    EXPECT_EQ(spill_usage().bytes, 0U);
    EXPECT_EQ(process_budget().stats().buffers, 0U);
    std::filesystem::remove_all(directory_);
  }
  // Chunks of 10 bytes, of which three stay in memory.
  void configure(std::uint64_t reserve) const { configure_spills({directory_, 10, 30, 1, reserve}); }
  const std::string& directory() const { return directory_; }

  static Result<> store_chunks(Rope& rope, int count) {
    for (int i = 0; i < count; ++i) RQ_CHECK(rope.store("0123456789"));
    return {};
  }

 private:
  const std::string directory_ = ::testing::TempDir() + "ropes-" + std::to_string(::getpid());
};

// A rope, and the string that it must equal.
struct Modeled {
  Rope rope;
  std::string text;
};

void change(std::mt19937_64& rng, Modeled& one, const Modeled& other) {
  std::string bytes(rng() % 8 == 0 ? rng() % 40'000 : rng() % 50, '\0');
  for (char& c : bytes) c = static_cast<char>(rng());
  const std::size_t begin = rng() % (other.text.size() + 1);
  const std::size_t size = rng() % (other.text.size() - begin + 1);
  switch (one.text.size() > 600'000 ? 4 : rng() % 6) {
    case 0:
      one.rope.append(bytes);
      one.text += bytes;
      break;
    case 1:
      EXPECT_TRUE(one.rope.store(bytes));
      one.text += bytes;
      break;
    case 2:
      one.rope.append(other.rope, begin, size);
      one.text.append(other.text, begin, size);
      break;
    case 3:
      EXPECT_TRUE(one.rope.store(other.rope));
      one.text += other.text;
      break;
    case 4:
      one.text.resize(rng() % (one.text.size() + 1));
      one.rope.truncate(one.text.size());
      break;
    default:
      one = other;
  }
}

TEST_F(Ropes, BehaveLikeStrings) {
  int spilled = 0;
  for (std::uint64_t seed = 0; seed < 40; ++seed) {
    std::mt19937_64 rng(seed);
    configure_spills({directory(), 1 + rng() % 200, rng() % 2 * 50'000, rng() % 100, 0});
    std::array<Modeled, 3> ropes;
    for (int step = 0; step < 100; ++step) {
      const std::size_t i = rng() % 3;
      change(rng, ropes.at(i), ropes.at((i + 1 + rng() % 2) % 3));
      for (const auto& [rope, text] : ropes) ASSERT_TRUE(rope.read(0, rope.size()) == text) << seed << " " << step;
    }
    for (const auto& [rope, text] : ropes) ASSERT_TRUE(drain(*rope.source()) == text) << seed;
    spilled += ropes[0].rope.in_memory() ? 0 : 1;
  }
  EXPECT_GT(spilled, 10);
}

TEST_F(Ropes, SpillIntoAFileWithoutAName) {
  configure(0);
  Rope rope;
  ASSERT_TRUE(store_chunks(rope, 10));
  EXPECT_EQ(rope.memory_bytes(), 30U);
  EXPECT_EQ(process_budget().stats().buffers, 30U);
  EXPECT_EQ(spill_usage().bytes, 70U);
  EXPECT_TRUE(std::filesystem::is_empty(directory()));
  rope.truncate(25);
  wait_for_spill_io();
  EXPECT_EQ(spill_usage().files, 0U);
}

TEST_F(Ropes, SpillEarlierWhenMemoryIsShort) {
  configure(0);
  const MemoryBudget::Reservation others = exhaust_budget();
  Rope rope;
  ASSERT_TRUE(store_chunks(rope, 10));
  EXPECT_EQ(rope.memory_bytes(), 10U);
}

TEST_F(Ropes, ManyResultsShareOneFile) {
  configure_spills({directory(), 10, 1000, 1, 0});
  const MemoryBudget::Reservation others = exhaust_budget();
  Rope all;
  for (int i = 0; i < 50; ++i) {
    Rope one;
    ASSERT_TRUE(store_chunks(one, 5));
    ASSERT_TRUE(all.store(one));
  }
  wait_for_spill_io();
  EXPECT_EQ(spill_usage().files, 1U);
}

TEST_F(Ropes, WithoutDiskSpaceUseTheBudgetAndThenLoseBytes) {
  configure(kWholeDisk);
  Rope rope;
  ASSERT_TRUE(store_chunks(rope, 10));
  EXPECT_TRUE(rope.in_memory());
  {
    const MemoryBudget::Reservation others = exhaust_budget();
    EXPECT_EQ(store_chunks(rope, 1).error().code, Errc::NoSpace);
  }
  EXPECT_FALSE(store_chunks(rope, 1));
  EXPECT_EQ(rope.size(), 120U);
  EXPECT_EQ(spill_usage().bytes, 0U);
  EXPECT_FALSE(rope.intact());
  EXPECT_FALSE(drain(*rope.source()));
  EXPECT_FALSE(Rope().store(rope));
  EXPECT_EQ(rope.read(95, 5), "56789");
  rope.truncate(100);
  EXPECT_TRUE(store_chunks(rope, 1));
  EXPECT_TRUE(rope.intact());
}

TEST_F(Ropes, AreEvictedOnlyWhenTheDiskRunsShort) {
  configure(0);
  Rope rope;
  ASSERT_TRUE(store_chunks(rope, 10));
  evict_spills();
  configure(kWholeDisk);
  EXPECT_TRUE(drain(*rope.source()));
  evict_spills();
  configure(0);
  EXPECT_EQ(spill_usage().bytes, 0U);
  EXPECT_TRUE(store_chunks(rope, 20));  // must not make the hole readable
  EXPECT_EQ(drain(*rope.source()).error().code, Errc::NoSpace);
}

TEST(JsonIndenter, ChunksMayEndAnywhere) {
  const std::string_view compact = R"({"a\\":[[],{},[{"\"[,:":1}],"\\\""],"b":[]})";
  const std::string_view expected = R"({
    "a\\": [
        [],
        {},
        [
            {
                "\"[,:": 1
            }
        ],
        "\\\""
    ],
    "b": []
})";
  for (std::size_t at = 0; at <= compact.size(); ++at) {
    JsonIndenter indent;
    std::string out;
    indent(compact.substr(0, at), out);
    indent(compact.substr(at), out);
    EXPECT_EQ(out, expected) << at;
  }
}

}  // namespace
}  // namespace rq
