// BaseTaker: takes a base of the leader's database, at a scrub entry so that the other nodes vouch for it.
//
// Writes continue meanwhile, but SQLite's WAL cannot be reset. Threads: one at a time; the calls block.
// Crash behavior: an image without a manifest is left behind, which retention removes.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "archive/storage.h"
#include "history/store_log.h"

namespace rq::history {

// The hash of the whole database that a majority of the voters had after a scrub entry.
struct AgreedScrub {
  Index index;
  std::uint64_t engine = 0, digest = 0;
};

struct Scrub {
  Index index;
  std::uint64_t bytes = 0;  // of the database
  SteadyTime began;
};
// Nothing: there is no verdict, for example because the nodes run different versions of SQLite. `pause` returns false
// if the node is stopping. Errors: Errc::NotLeader, Canceled.
Result<std::optional<AgreedScrub>> await_verdict(const store::Store& store, const Clock& clock, const Scrub& scrub,
                                                 const std::function<AgreedScrub()>& agreed_scrub,
                                                 const std::function<bool(std::chrono::nanoseconds)>& pause);

class BaseTaker {
 public:
  struct Options {
    std::string release;
    std::chrono::milliseconds keep{0};
    std::function<AgreedScrub()> agreed_scrub;
    std::function<void(std::uint64_t done, std::uint64_t total)> progress;  // in bytes
    std::function<bool(std::chrono::nanoseconds)> pause;                    // false: the node is stopping
  };
  BaseTaker(archive::Storage& storage, store::Store& store, const Clock& clock, Rng& rng,
            const std::atomic<bool>& stopping, Options options)
      : storage_(storage), store_(store), log_(store, stopping), clock_(clock), rng_(rng), stopping_(stopping),
        options_(std::move(options)) {}

  // Uploads the image, and returns the manifest that is to be published once the timeline contains its entry.
  // Errors: those of Storage; Errc::NotLeader; Errc::NoSpace: the WAL grew too large; Errc::Corrupt: the majority has
  // another database.
  Result<Base> take(const Timeline& timeline);

 private:
  class Image;
  Result<Base> describe(const Timeline& timeline, const raft::MachineSnapshot& pinned);
  Result<bool> await_majority(const Base& base, SteadyTime pinned_at);

  archive::Storage& storage_;
  store::Store& store_;
  StoreLog log_;
  const Clock& clock_;
  Rng& rng_;
  const std::atomic<bool>& stopping_;
  const Options options_;
};

}  // namespace rq::history
