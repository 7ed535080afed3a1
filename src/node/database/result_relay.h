// ResultRelay: moves a large result from the node that produced it to the node with the client.
//
// The producer holds the result and responds with a pb::HeldResult. The other node fetches it one chunk at a time into
// a Rope of its own, which spills like any other, and responds to its client only when it has all of it. So a producer
// that dies midway causes an error rather than a truncated response, and a slow client costs the producer nothing.
// A held result is dropped when it has been fetched, or when nobody has read from it for kIdle. Its random ID is the
// permission to read it.
//
// Threads: any. No function blocks, except for stop().
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "base/clock.h"
#include "base/rope.h"
#include "cluster/peer_door.h"

namespace rq::database {

class ResultRelay {
 public:
  static constexpr auto kIdle = std::chrono::seconds(20);

  ResultRelay(transport::Transport& transport, cluster::PeerDoor& door, const Clock& clock);

  pb::HeldResult hold(Rope bytes);
  // Fetches what the node at `addr` holds. `done` is called once, on any thread. Errors: those of Transport::call();
  // Errc::NotFound if the result was dropped; Errc::NoSpace or Errc::Io for a spill file of either node; Errc::Canceled
  // once `canceled` returns true.
  void fetch(std::string addr, const pb::HeldResult& held, std::function<bool()> canceled,
             std::function<void(Result<Rope>)> done);

  void tidy();  // periodically: drops idle results
  void stop();  // waits for disk I/O in progress; fetches fail from now on

 private:
  struct Held {
    std::shared_ptr<const Rope> bytes;
    SteadyTime used;
  };
  struct Fetch;

  void serve(const pb::ReadResultRequest& message, const cluster::PeerDoor::Responder& responder);
  void request_next(const std::shared_ptr<Fetch>& fetch);
  void received(const std::shared_ptr<Fetch>& fetch, const Result<std::string>& chunk);
  void finish(Fetch& fetch, const Result<>& result);

  transport::Transport& transport_;
  const Clock& clock_;
  std::atomic<bool> stopped_{false};
  std::mutex mutex_;  // guards all below
  SystemRng rng_;
  std::map<std::uint64_t, Held> held_;
};

}  // namespace rq::database
