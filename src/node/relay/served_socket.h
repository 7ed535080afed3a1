// ServedSocket: a relayed WebSocket as its handler on the receiver sees it. It queues the handler's messages until the
// sender reads them.
//
// Threads: as http::WebSocket. Whoever holds it also holds the service.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>

#include "relay/net_threads.h"
#include "relay/protocol.h"

namespace rq::relay {

class ServedSocket final : public http::WebSocket, public std::enable_shared_from_this<ServedSocket> {
 public:
  // `changed` is posted when fill() or wants_message() may have something new.
  ServedSocket(NetThread thread, std::shared_ptr<http::Service> service, std::function<void()> changed)
      : service_(std::move(service)), thread_(thread), changed_(std::move(changed)) {}

  void start(const http::Upgrade& upgrade) { handler_ = upgrade.open(shared_from_this()); }
  [[nodiscard]] bool wants_message() const { return !handler_ || (!congested() && handler_->wants_message()); }
  void receive(std::string&& message, MemoryBudget::Reservation memory);  // ignored once the socket is closing
  // Moves queued messages, and then the close frame, to `reply`. False: there are none.
  bool fill(wire::Reply& reply);
  void describe(wire::Reply& reply) const;  // the state of the handler
  // False: the socket is closing, and the sender has not read the close frame in time.
  bool tick();
  void disconnect();

  // http::WebSocket
  void send(Rope&& message) override;
  [[nodiscard]] bool congested() const override;
  void resume() override { notify(); }
  void close(http::CloseCode code, std::string_view reason) override;
  void abort(http::CloseCode code, std::string_view reason) override;
  void post(std::function<void()> work) override;

 private:
  struct Outgoing {
    std::size_t size = 0;
    std::optional<Piece> ready;
    std::shared_ptr<ByteSource> rest;  // of a large message
  };
  void take(Result<Piece> piece);
  void notify();

  const std::shared_ptr<http::Service> service_;
  const NetThread thread_;
  const std::function<void()> changed_;
  std::shared_ptr<http::WebSocketHandler> handler_;  // null once the socket is closing
  std::deque<Outgoing> queue_;
  std::size_t queued_bytes_ = 0;
  std::optional<wire::CloseFrame> close_frame_;
  SteadyTime closing_since_;
  bool pulling_ = false, notifying_ = false;
};

}  // namespace rq::relay
