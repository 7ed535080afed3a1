// Channel: the sender's end of one session. It keeps the session alive, and closes it when it is destroyed.
//
// At most one read and one write are in progress. Each `done` is called once, on the net thread, also when the channel
// is gone by then. Threads: its net thread; the destructor on any.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "relay/net_threads.h"
#include "relay/protocol.h"
#include "transport/transport.h"

namespace rq::relay {

// Sends a call to a node; the empty address is this one. `done` may be called on any thread.
using SendCall = std::function<void(const std::string& address, wire::Call call, transport::Patience patience,
                                    std::function<void(Result<std::string>)> done)>;

class Channel final : public std::enable_shared_from_this<Channel> {
 public:
  using Done = std::function<void(Result<wire::Reply>)>;
  using Canceled = std::function<bool()>;  // the client is gone; called on any thread

  Channel(NetThread thread, const SendCall& send, std::string address, std::uint64_t session)
      : thread_(thread), send_(send), address_(std::move(address)), session_(session) {}
  ~Channel();
  Channel(const Channel&) = delete;
  Channel& operator=(const Channel&) = delete;

  // The replies to open() and read() are empty if nothing has happened within kHeartbeat.
  void open(wire::Open call, Canceled canceled, Done done);
  void read(Canceled canceled, Done done);
  void write(wire::Write call, Done done);

  [[nodiscard]] NetThread thread() const { return thread_; }
  // The session was lost while nobody was reading.
  [[nodiscard]] bool broken() const { return broken_; }

 private:
  void call(wire::Call message, transport::Patience patience, Done done);
  void note(const wire::Reply& reply);
  void keep_alive();

  const NetThread thread_;
  const SendCall& send_;
  const std::string address_;
  const std::uint64_t session_;
  bool exists_ = false;  // the receiver may have the session
  bool reading_ = false, pinging_ = false, broken_ = false, is_socket_ = false;
};

}  // namespace rq::relay
