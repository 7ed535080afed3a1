// Session: one relayed request on the receiver. It does for the database's http::Service what a connection of the HTTP
// server does, with the sender's calls in place of a socket.
//
// Once it has been opened it fails calls only with Errc::Closed, because the request may have had an effect.
// Threads: its net thread.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "relay/collector.h"
#include "relay/copy.h"
#include "relay/inner_exchange.h"
#include "relay/protocol.h"
#include "relay/served_socket.h"
#include "transport/transport.h"

namespace rq::relay {

using Responder = std::shared_ptr<transport::Responder>;

class Session final : public std::enable_shared_from_this<Session> {
 public:
  // `ended` is called once, when the session holds nothing of the service any more.
  Session(NetThread thread, Copy copy, std::function<void()> ended)
      : service_(std::move(copy.service)), applied_(copy.applied), thread_(thread), ended_(std::move(ended)) {}

  // The caller holds a reference during each of these.
  void open(wire::Open& call, RaftId sender, Responder responder);
  void write(wire::Write& call, Responder responder);
  void read(Responder responder);
  void ping(const Responder& responder);
  void tick();  // several times per second
  void end(const std::string& why);

  [[nodiscard]] bool is_stream() const { return source_ || socket_; }

 private:
  void take_response(http::Response&& response, const std::shared_ptr<http::Service>& service);
  void take_piece(Result<Piece> piece);
  void take_collected(Result<Collected> collected);
  void part_taken(bool last);
  void advance();
  void feed();
  void deliver();
  void reply(Responder& responder, wire::Reply reply = {});
  [[nodiscard]] bool responded() const;

  std::shared_ptr<http::Service> service_;  // outlives the members below
  const Index applied_;
  const NetThread thread_;
  std::function<void()> ended_;  // null once it has been called
  Responder reader_, writer_;    // the calls that wait for a reply
  SteadyTime called_at_ = steady_now(), read_at_;

  // The request.
  std::weak_ptr<InnerExchange> exchange_;
  std::shared_ptr<InnerExchange> unhandled_;  // while its body is collected
  std::deque<wire::Part> inbox_;
  std::shared_ptr<http::BodySink> sink_;  // of the body, or of a large WebSocket message
  bool sink_busy_ = false, collecting_ = false;

  // The response.
  bool has_response_ = false;
  std::optional<wire::ResponseHead> head_;  // until it is sent
  std::shared_ptr<ByteSource> source_;
  bool endless_ = false, pulling_ = false;
  std::optional<Piece> piece_;
  std::function<bool()> revoked_;
  std::shared_ptr<ServedSocket> socket_;
};

}  // namespace rq::relay
