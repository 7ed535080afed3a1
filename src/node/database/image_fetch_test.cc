// Images over links that are slow, lossy, or cut off: a source that answers in order, at a given pace.
#include "database/image_fetch.h"

#include <gtest/gtest.h>

#include <condition_variable>
#include <deque>
#include <future>

#include "base/digest.h"
#include "cluster/cluster.pb.h"
#include "cluster/test_peers.h"
#include "database/image_server.h"
#include "support/memory_disk.h"

namespace rq::database {
namespace {

using namespace std::chrono_literals;

// What was asked for goes over the link one after the other, also when nobody waits for it any more.
class SlowLink final : public cluster::CallsOnly {
 public:
  SlowLink(const std::string& image, std::chrono::milliseconds per_piece)
      : image_(image), per_piece_(per_piece), thread_([this] { run(); }) {}
  ~SlowLink() override {
    {
      const std::lock_guard lock(mutex_);
      over_ = true;
    }
    changed_.notify_all();
    thread_.join();
  }
  void call(const std::string&, transport::CallType, std::string payload, transport::Patience patience,
            std::function<void(Result<std::string>)> done) override {
    pb::ReadImageRequest request;
    ASSERT_TRUE(request.ParseFromString(payload));
    if (request.offset() >= broken_from.load()) return done(fail(Errc::Unreachable, "gone"));
    const std::lock_guard lock(mutex_);
    if (lowest_.empty()) lowest_.push_back(request.offset());
    calls_.push_back({request.offset(), patience.deadline, std::move(done), false});
    changed_.notify_all();
  }
  std::optional<std::uint64_t> first_offset() {
    const std::lock_guard lock(mutex_);
    return lowest_.empty() ? std::nullopt : std::optional(lowest_.front());
  }
  std::atomic<std::uint64_t> broken_from{UINT64_MAX};

 private:
  struct Call {
    std::uint64_t offset;
    SteadyTime deadline;
    std::function<void(Result<std::string>)> done;
    bool told;
  };
  void run() {
    std::unique_lock lock(mutex_);
    SteadyTime free = SystemClock().now() + per_piece_;
    while (!over_) {
      changed_.wait_for(lock, 1ms);
      const SteadyTime now = SystemClock().now();
      std::vector<std::pair<std::function<void(Result<std::string>)>, Result<std::string>>> told;
      for (Call& call : calls_)
        if (!call.told && now >= call.deadline)
          call.told = true, told.emplace_back(std::move(call.done), fail(Errc::Timeout, "i/o timeout"));
      if (calls_.empty()) free = now + per_piece_;
      if (!calls_.empty() && now >= free) {
        free = now + per_piece_;
        if (!calls_.front().told) told.emplace_back(std::move(calls_.front().done), piece(calls_.front().offset));
        calls_.pop_front();
      }
      lock.unlock();
      for (auto& [done, result] : told) done(std::move(result));
      lock.lock();
    }
  }
  std::string piece(std::uint64_t offset) const {
    const std::string bytes = image_.substr(offset, kImagePieceBytes);
    pb::ReadImageResponse response;
    response.set_data(bytes);
    response.set_checksum(piece_checksum(bytes, offset));
    return response.SerializeAsString();
  }

  const std::string& image_;
  const std::chrono::milliseconds per_piece_;
  std::mutex mutex_;  // guards all below
  std::condition_variable changed_;
  std::deque<Call> calls_;
  std::vector<std::uint64_t> lowest_;
  bool over_ = false;
  std::thread thread_;
};

class ImageFetchTest : public ::testing::Test {
 protected:
  ImageFetchTest() {
    rq::test::SeededRng rng(1);
    for (std::size_t i = 0; i < 12 * kImagePieceBytes + 77; i += 8) {
      const std::uint64_t word = rng.next();
      image.append(reinterpret_cast<const char*>(&word), 8);
    }
    Digest digest;
    digest.add(image);
    source.digest = digest.value();
    source.bytes = image.size();
    EXPECT_TRUE(disk.make_dirs("/staging"));
  }
  Result<> fetch(SlowLink& link, ImageFetchOptions options) {
    std::promise<Result<>> result;
    ImageFetch fetch(link, disk, clock, options, source, "/staging/image",
                     [&](Result<> done) { result.set_value(std::move(done)); });
    return result.get_future().get();
  }

  std::string image;
  ImageSource source{.addr = "source", .image_id = 5, .identity = "this one"};
  rq::test::MemoryDisk disk;
  SystemClock clock;
};

// Eight pieces together take longer than one may: old answers would block the link for ever.
TEST_F(ImageFetchTest, ASlowLinkIsNotAskedForMoreThanItCarries) {
  SlowLink link(image, 50ms);
  ASSERT_TRUE(fetch(link, {.patience = 300ms, .piece_time = 300ms}));
  EXPECT_EQ(disk.contents("/staging/image"), image);
  EXPECT_FALSE(*disk.exists("/staging/image.part"));
  EXPECT_FALSE(*disk.exists("/staging/image.part-note"));
}

TEST_F(ImageFetchTest, GoesOnWhereTheLastTryEnded) {
  {
    SlowLink link(image, 1ms);
    link.broken_from = 5 * kImagePieceBytes;
    EXPECT_EQ(fetch(link, {.patience = 100ms}).error().code, Errc::Timeout);
  }
  {
    SlowLink link(image, 1ms);
    ASSERT_TRUE(fetch(link, {}));
    EXPECT_EQ(link.first_offset(), 5 * kImagePieceBytes);
    EXPECT_EQ(disk.contents("/staging/image"), image);
  }
}

TEST_F(ImageFetchTest, APartOfAnotherImageIsNotContinued) {
  {
    SlowLink link(image, 1ms);
    link.broken_from = 5 * kImagePieceBytes;
    EXPECT_FALSE(fetch(link, {.patience = 100ms}));
  }
  source.identity = "another one";
  SlowLink link(image, 1ms);
  ASSERT_TRUE(fetch(link, {}));
  EXPECT_EQ(link.first_offset(), 0u);
  EXPECT_EQ(disk.contents("/staging/image"), image);
}

TEST_F(ImageFetchTest, WhatIsNotWhatWasPromisedIsThrownAway) {
  source.digest = std::string(16, 'x');
  SlowLink link(image, 1ms);
  EXPECT_EQ(fetch(link, {}).error().code, Errc::Corrupt);
  EXPECT_FALSE(*disk.exists("/staging/image"));
  EXPECT_FALSE(*disk.exists("/staging/image.part-note"));  // begun anew next time
}

}  // namespace
}  // namespace rq::database
