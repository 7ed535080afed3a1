// WebSocket: a client connection after the upgrade (RFC 6455), as the protocol on top sees it. Text messages only.
//
// The connection stays on its net thread and counts toward the server's limits (Limits). The server pings a silent
// client and disconnects one that stays silent, stalls within a message or does not read. When the server stops, it
// reads no more messages, waits for the handler to finish its requests, and closes with CloseCode::GoingAway.
//
// Memory: large messages of either direction are kept in ropes, which spill, and count against the memory budget.
//
// Threads: everything is called on the connection's net thread, except WebSocket::post(). No WebSocket method calls the
// handler back before it returns.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/memory_budget.h"
#include "base/rope.h"

namespace rq::http {

enum class CloseCode : std::uint16_t {
  GoingAway = 1001,
  ProtocolError = 1002,
  UnsupportedData = 1003,
  PolicyViolation = 1008,
  MessageTooBig = 1009,
  InternalError = 1011,
  TryAgainLater = 1013,
};

class WebSocket {
 public:
  virtual ~WebSocket() = default;
  // Queues a message. Does nothing once the socket is closing. A large one is sent in fragments as the client reads
  // them. If the rope cannot be read, the socket closes with CloseCode::InternalError instead of the final fragment.
  virtual void send(Rope&& message) = 0;
  void send(std::string&& message) { send(Rope(std::move(message))); }
  // The client reads more slowly than messages are queued. WebSocketHandler::drained() reports the end of that.
  virtual bool congested() const = 0;
  // Continues reading, after WebSocketHandler::wants_message() has become true again.
  virtual void resume() = 0;
  // Sends the queued messages and a close frame. The client has about a second to read them.
  virtual void close(CloseCode code, std::string_view reason) = 0;
  // Like close(), but sends nothing more of the queued messages.
  virtual void abort(CloseCode code, std::string_view reason) = 0;
  // Runs `work` on the net thread later, also after the socket has closed. Any thread.
  virtual void post(std::function<void()> work) = 0;
};

class WebSocketHandler {
 public:
  virtual ~WebSocketHandler() = default;
  // `memory`: the request_cost() of a large message, to be kept until the request has run.
  virtual void receive(std::string&& message, MemoryBudget::Reservation memory) = 0;
  // False: the socket is not read, so that TCP flow control slows the client down.
  virtual bool wants_message() const = 0;
  // Until then messages must be small, Limits::header_time applies, and the server may close the socket to make room.
  virtual bool authenticated() const = 0;
  // A response is outstanding.
  virtual bool busy() const = 0;
  virtual void drained() = 0;
  // Called about twice a second.
  virtual void tick() = 0;
  // The last call: no more messages are received or sent. The server then releases the handler.
  virtual void closed() = 0;
};

// Accepts a request for a WebSocket (Response::upgrade).
struct Upgrade {
  std::string subprotocol;  // empty: none was offered
  // Called once the handshake has succeeded. The handler may keep the socket for as long as it likes.
  std::function<std::shared_ptr<WebSocketHandler>(std::shared_ptr<WebSocket>)> open;
};

}  // namespace rq::http
