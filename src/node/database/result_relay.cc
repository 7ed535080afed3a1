#include "database/result_relay.h"

#include <algorithm>
#include <utility>

#include "base/spill.h"

namespace rq::database {
namespace {

using transport::CallType;

constexpr std::uint64_t kChunkMax = 512U << 10;
constexpr std::uint64_t kChunkMin = 16U << 10;
// Both nodes hold a few copies of each chunk in transit, so the fetches of this process share this many bytes.
constexpr std::uint64_t kInTransit = 4U << 20;
constexpr auto kChunkTimeout = std::chrono::seconds(10);
// A change of the leader cancels all calls to the old one, which may well be able to deliver the rest.
constexpr int kRetriesMax = 3;

std::atomic<std::uint64_t> fetches{0};  // in this process

std::uint64_t chunk_size() { return std::clamp(kInTransit / (fetches + 1), kChunkMin, kChunkMax); }

// A rope keeps all of its first chunk in memory, and a buffer of the size of its largest one.
Result<> store_in_slices(Rope& rope, std::string_view bytes) {
  while (!bytes.empty()) {
    const std::string_view slice = bytes.substr(0, spill_options().chunk_bytes);
    RQ_CHECK(rope.store(slice));
    bytes.remove_prefix(slice.size());
  }
  return {};
}

}  // namespace

struct ResultRelay::Fetch {
  Fetch() { ++fetches; }
  ~Fetch() { --fetches; }
  Fetch(const Fetch&) = delete;
  Fetch& operator=(const Fetch&) = delete;

  std::string addr;
  pb::HeldResult held;
  std::function<bool()> canceled;
  std::function<void(Result<Rope>)> done;
  Rope bytes;
  int retries = 0;
};

ResultRelay::ResultRelay(transport::Transport& transport, cluster::PeerDoor& door, const Clock& clock)
    : transport_(transport), clock_(clock) {
  door.add<pb::ReadResultRequest>({.type = CallType::ReadResult,
                                   .counter = nullptr,
                                   .may = nullptr,
                                   .serve = [this](pb::ReadResultRequest& message,
                                                   const cluster::PeerDoor::Responder& to) { serve(message, to); }});
}

pb::HeldResult ResultRelay::hold(Rope bytes) {
  pb::HeldResult held;
  held.set_size(bytes.size());
  const std::lock_guard lock(mutex_);
  held.set_id(rng_.next());
  held_[held.id()] = {std::make_shared<const Rope>(std::move(bytes)), clock_.now()};
  return held;
}

void ResultRelay::serve(const pb::ReadResultRequest& message, const cluster::PeerDoor::Responder& responder) {
  std::shared_ptr<const Rope> bytes;
  {
    const std::lock_guard lock(mutex_);
    if (const auto held = held_.find(message.id()); held != held_.end()) {
      bytes = held->second.bytes;
      held->second.used = clock_.now();
      if (message.size() == 0) held_.erase(held);
    }
  }
  if (message.size() == 0) return responder->reply(std::string());
  if (!bytes) return responder->reply(fail(Errc::NotFound, "the node that ran the request no longer has its result"));
  if (message.size() > kChunkMax || message.offset() > bytes->size() ||
      message.size() > bytes->size() - message.offset())
    return responder->reply(fail(Errc::BadRequest, "the requested range is not within the result"));
  post_spill_io([bytes, message, responder] { responder->reply(bytes->read(message.offset(), message.size())); });
}

void ResultRelay::tidy() {
  const SteadyTime now = clock_.now();
  const std::lock_guard lock(mutex_);
  std::erase_if(held_, [now](const auto& entry) { return now - entry.second.used > kIdle; });
}

void ResultRelay::stop() {
  stopped_ = true;
  wait_for_spill_io();
}

void ResultRelay::fetch(std::string addr, const pb::HeldResult& held, std::function<bool()> canceled,
                        std::function<void(Result<Rope>)> done) {
  const auto fetch = std::make_shared<Fetch>();
  fetch->addr = std::move(addr);
  fetch->held = held;
  fetch->canceled = std::move(canceled);
  fetch->done = std::move(done);
  request_next(fetch);
}

void ResultRelay::request_next(const std::shared_ptr<Fetch>& fetch) {
  if (stopped_) return fetch->done(fail(Errc::NotOpen));
  if (fetch->bytes.size() >= fetch->held.size()) return finish(*fetch, {});
  if (fetch->canceled && fetch->canceled()) return finish(*fetch, fail(Errc::Canceled));
  pb::ReadResultRequest message;
  message.set_id(fetch->held.id());
  message.set_offset(fetch->bytes.size());
  message.set_size(std::min(chunk_size(), fetch->held.size() - message.offset()));
  transport_.call(fetch->addr, CallType::ReadResult, message.SerializeAsString(), clock_.now() + kChunkTimeout,
                  [this, fetch, size = message.size()](Result<std::string> chunk) {
                    if (stopped_) return fetch->done(fail(Errc::NotOpen));
                    if (chunk && chunk->size() != size) chunk = fail(Errc::Corrupt, "a chunk has the wrong size");
                    post_spill_io([this, fetch, chunk = std::move(chunk)] { received(fetch, chunk); });
                  });
}

void ResultRelay::received(const std::shared_ptr<Fetch>& fetch, const Result<std::string>& chunk) {
  if (chunk) {
    if (const Result<> stored = store_in_slices(fetch->bytes, *chunk); !stored) return finish(*fetch, stored);
  } else {
    const bool interrupted = chunk.error().code == Errc::Canceled || chunk.error().code == Errc::Closed;
    if (!interrupted || ++fetch->retries > kRetriesMax) return finish(*fetch, fail(chunk.error()));
  }
  request_next(fetch);
}

void ResultRelay::finish(Fetch& fetch, const Result<>& result) {
  pb::ReadResultRequest release;
  release.set_id(fetch.held.id());
  transport_.call(fetch.addr, CallType::ReadResult, release.SerializeAsString(), clock_.now() + kChunkTimeout,
                  [](const Result<std::string>& /*if it fails, the result expires*/) {});
  fetch.done(result ? Result<Rope>(std::move(fetch.bytes)) : fail(result.error()));
}

}  // namespace rq::database
