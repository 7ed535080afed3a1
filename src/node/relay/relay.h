// Relay: lets a node serve a database of which it has no copy, by passing HTTP requests to a node that has one
// (docs/formats/relay.md). Each node is both a sender and a receiver.
//
// A routing::Route decides whether a request is sent to the next node. Bodies and WebSocket messages move one chunk at
// a time, so the slower side sets the pace.
//
// Threads: send() and upload() on the exchange's net thread. Life cycle: construct it before the HTTP server starts;
// wind_down() before the databases stop; stop() after the server has stopped and before the databases close. It must
// outlive the server, the transport's work and the databases' exchanges. Crash behavior: it stores nothing.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cluster/peer_door.h"
#include "http/server.h"
#include "relay/copy.h"
#include "relay/net_threads.h"

namespace rq::relay {

struct Failure {
  bool outcome_unknown = false;  // otherwise nothing was executed
  std::string cause;
};

// Where a request goes. The functions are called on its net thread.
struct Destination {
  std::uint64_t database = 0;
  // For each round: the Raft addresses to try, in order; the empty one is this node. nullopt: give up.
  std::function<std::optional<std::vector<std::string>>()> nodes;
  std::function<void(http::Exchange& exchange, const Failure& failure)> fail;  // responds
};

class Relay {
 public:
  // Of the database `main`.
  struct Peers {
    cluster::PeerDoor& door;
    const cluster::View& view;
    transport::Transport& transport;
  };

  Relay(const Peers& peers, http::Server& server, Rng& rng, Find find);
  ~Relay();
  Relay(const Relay&) = delete;
  Relay& operator=(const Relay&) = delete;

  void send(std::shared_ptr<http::Exchange> exchange, Destination destination);  // with its whole body
  // For Service::open(), if is_upload().
  std::shared_ptr<http::BodySink> upload(std::shared_ptr<http::Exchange> exchange, Destination destination);

  void wind_down();  // refuses the requests of other nodes, and waits briefly for the running ones
  void stop();

  [[nodiscard]] NetThread thread(unsigned number) const { return net_threads_[number]; }

 private:
  struct Parts;
  class Forwarded;
  class Upload;

  NetThreads net_threads_;
  const std::unique_ptr<Parts> parts_;
};

}  // namespace rq::relay
