// A Storage whose calls block, like a directory on an NFS server that is down.
#include "archive/watched_storage.h"

#include <gtest/gtest.h>

#include <future>
#include <semaphore>
#include <stdexcept>
#include <thread>

#include "archive/test_storage.h"
#include "archive/test_storage_helpers.h"
#include "archive/text_source.h"

namespace rq::archive::testing {
namespace {

using namespace std::chrono_literals;

// Calls for the file "d/blocked" wait until they are released. The I/O thread may outlive a test, so it shares this.
struct BlockingFiles {
  MemoryFiles files = {{"d/blocked", {"content"}}};
  SystemClock clock;
  std::counting_semaphore<> entered{0};
  std::counting_semaphore<> released{0};
};

std::unique_ptr<Storage> open_blocking(const std::shared_ptr<BlockingFiles>& state, std::chrono::milliseconds timeout) {
  const MemoryStorage::Hook hook = [state](MemoryStorage::Call, const std::string& name) {
    if (name == "d/blocked") {
      state->entered.release();
      state->released.acquire();
    }
    return MemoryStorage::Fault();
  };
  const OpenStorage open = [state, hook](const std::function<void()>&) -> Result<std::unique_ptr<Storage>> {
    return std::unique_ptr<Storage>(std::make_unique<MemoryStorage>(state->files, state->clock, hook));
  };
  // Opening is subject to the timeout too, which a busy machine can exceed.
  for (;;)
    if (auto storage = open_watched_storage(open, "/nfs", timeout)) return *std::move(storage);
}

TEST(WatchedStorage, GivesUpOnABlockedCallAndWorksAgainAfterIt) {
  const auto state = std::make_shared<BlockingFiles>();
  const auto storage = open_blocking(state, 20ms);
  bool sink_called = false;
  const Result<> read = storage->read("d/blocked", [&sink_called](std::string_view) {
    sink_called = true;
    return Result<>();
  });
  EXPECT_EQ(error_text(read), "cannot access /nfs/d/blocked: timeout: no progress for 1 s");
  EXPECT_EQ(error_code(storage->create("d/a", "a")), Errc::Timeout);
  state->released.release();
  while (error_code(storage->list("d")) == Errc::Timeout) continue;
  EXPECT_FALSE(sink_called);
  EXPECT_FALSE(state->files.contains("d/a"));
}

TEST(WatchedStorage, ProgressRestartsTheTimeout) {
  const auto state = std::make_shared<BlockingFiles>();
  const OpenStorage open = [state](const std::function<void()>& on_progress) -> Result<std::unique_ptr<Storage>> {
    for (int step = 0; step < 150; ++step) {
      (void)state->released.try_acquire_for(10ms);
      on_progress();
    }
    return std::unique_ptr<Storage>(std::make_unique<MemoryStorage>(state->files, state->clock));
  };
  EXPECT_EQ(error_text(open_watched_storage(open, "/nfs", 1s)), "no error");
}

TEST(WatchedStorage, CancelAndDestructionDoNotWaitForABlockedCall) {
  const auto state = std::make_shared<BlockingFiles>();
  auto storage = open_blocking(state, 1h);
  auto creating = std::async(std::launch::async, [&storage] { return storage->create("d/blocked", "x"); });
  state->entered.acquire();
  storage->cancel();
  EXPECT_EQ(error_code(creating.get()), Errc::Canceled);
  storage.reset();
  state->released.release();
}

TEST(WatchedStorage, ACheckMayLookAtOtherFiles) {
  const auto state = std::make_shared<BlockingFiles>();
  const auto storage = open_blocking(state, 1h);
  const Storage::Check only_once = [&storage]() -> Result<> {
    RQ_TRY(const std::optional<StoredFile> file, storage->find("d/a"));
    return file ? fail(Errc::AlreadyExists) : Result<>();
  };
  TextSource first("first");
  TextSource second("second");
  EXPECT_TRUE(storage->put("d/a", {}, 9, first, only_once));
  EXPECT_EQ(error_code(storage->put("d/a", {}, 9, second, only_once)), Errc::AlreadyExists);
  EXPECT_EQ(read_all(*storage, "d/a"), "first");
}

TEST(WatchedStorage, ACheckThatBlocksAbortsTheWrite) {
  const auto state = std::make_shared<BlockingFiles>();
  const auto storage = open_blocking(state, 20ms);
  TextSource source("a");
  const Storage::Check blocked = [&storage] {
    return storage->head("d/blocked", {}).transform([](const StoredFile&) {});
  };
  EXPECT_EQ(error_code(storage->put("d/a", {}, 1, source, blocked)), Errc::Timeout);
  state->released.release();
  while (error_code(storage->list("d")) == Errc::Timeout) continue;
  EXPECT_FALSE(state->files.contains("d/a"));
}

TEST(WatchedStorage, ASinkRunsOnTheCallersThreadAndMayThrow) {
  const auto storage = open_blocking(std::make_shared<BlockingFiles>(), 1h);
  ASSERT_TRUE(storage->create("d/a", "a"));
  const Storage::Sink sink = [caller = std::this_thread::get_id()](std::string_view) -> Result<> {
    EXPECT_EQ(std::this_thread::get_id(), caller);
    throw std::runtime_error("of the sink");
  };
  EXPECT_THROW((void)storage->read("d/a", sink), std::runtime_error);
  EXPECT_EQ(read_all(*storage, "d/a"), "a");
}

}  // namespace
}  // namespace rq::archive::testing
