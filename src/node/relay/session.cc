#include "relay/session.h"

#include "relay/endless_body.h"

namespace rq::relay {

void Session::open(wire::Open& call, RaftId sender, Responder responder) {
  const auto exchange = std::make_shared<InnerExchange>(thread_, request_of(call.head()),
                                                        if_alive(weak_from_this(), &Session::take_response));
  exchange->request.mutable_rare().relay = sender;
  if (const Index since = call.since() != 0 || call.has_body() ? Index{call.since()} : applied_)
    exchange->request.mutable_rare().relayed = {.id = call.write_id(), .since = since, .resent = call.resent()};
  exchange_ = exchange;
  exchange->bind(service_);
  reader_ = std::move(responder);
  read_at_ = steady_now();
  sink_ = service_->open(exchange);
  if (exchange->responded()) return;
  if (!call.has_body()) {
    if (!sink_) unhandled_ = exchange;
    return reply(reader_);
  }
  if (!sink_) {
    exchange->request.body = std::move(*call.mutable_body());
    return service_->handle(exchange);
  }
  inbox_.emplace_back().set_data(std::move(*call.mutable_body()));
  inbox_.back().set_last(true);
  feed();
}

void Session::write(wire::Write& call, Responder responder) {
  if (writer_) return responder->reply(fail(Errc::Closed, "a relay session takes one write at a time"));
  called_at_ = steady_now();
  writer_ = std::move(responder);
  for (wire::Part& part : *call.mutable_parts()) inbox_.push_back(std::move(part));
  feed();
}

void Session::read(Responder responder) {
  if (reader_) return responder->reply(fail(Errc::Closed, "a relay session takes one read at a time"));
  called_at_ = read_at_ = steady_now();
  reader_ = std::move(responder);
  deliver();
}

void Session::ping(const Responder& responder) {
  called_at_ = steady_now();
  responder->reply(std::string());
}

void Session::reply(Responder& responder, wire::Reply reply) {
  if (socket_) socket_->describe(reply);
  reply.set_applied(applied_.value);
  std::exchange(responder, nullptr)->reply(reply.SerializeAsString());
}

void Session::advance() {
  feed();
  deliver();
}

// ---- from the client

bool Session::responded() const {
  const std::shared_ptr<InnerExchange> exchange = exchange_.lock();
  return !exchange || exchange->responded();
}

void Session::feed() {
  while (!inbox_.empty() && !sink_busy_ && !collecting_) {
    if (socket_ && !sink_ && !socket_->wants_message()) return;
    wire::Part part = std::move(inbox_.front());
    inbox_.pop_front();
    if (socket_ && !sink_ && part.last() && part.data().size() <= kUnreservedBytes) {
      socket_->receive(std::move(*part.mutable_data()), {});
      continue;
    }
    if (!socket_ && responded()) continue;
    if (!sink_ && (socket_ || unhandled_))
      sink_ = collect(thread_, if_alive(weak_from_this(), &Session::take_collected));
    if (!sink_) continue;
    sink_busy_ = true;
    const auto taken = [thread = thread_, then = if_alive(weak_from_this(), &Session::part_taken), last = part.last()] {
      thread.post([then, last] { then(last); });
    };
    part.data().empty() ? taken() : sink_->write(std::move(*part.mutable_data()), taken);
  }
  if (writer_ && inbox_.empty() && !sink_busy_) reply(writer_);
}

void Session::part_taken(bool last) {
  sink_busy_ = false;
  if (last && sink_ && (socket_ || !responded())) {
    collecting_ = socket_ || unhandled_;
    std::exchange(sink_, nullptr)->end();
  }
  feed();
}

void Session::take_collected(Result<Collected> collected) {
  collecting_ = false;
  if (socket_ && collected) {
    socket_->receive(std::move(collected->bytes), std::move(collected->memory));
  } else if (socket_) {
    const bool too_large = collected.error().code == Errc::TooLarge;
    socket_->close(too_large ? http::CloseCode::MessageTooBig : http::CloseCode::TryAgainLater,
                   collected.error().text());
  } else if (const std::shared_ptr<InnerExchange> exchange = std::exchange(unhandled_, nullptr)) {
    if (!collected) return service_->reject(exchange, collected.error());
    exchange->request.body = std::move(collected->bytes);
    exchange->memory = std::move(collected->memory);
    service_->handle(exchange);
  }
  feed();
}

// ---- to the client

void Session::take_response(http::Response&& response, const std::shared_ptr<http::Service>& /*service*/) {
  if (!ended_) return;
  has_response_ = true;
  sink_.reset();
  wire::ResponseHead& head = head_.emplace();
  head.set_status(static_cast<std::uint32_t>(response.status));
  head.set_headers(std::move(response.headers));
  head.set_body(std::move(response.body));
  if (response.total_bytes) head.set_total_bytes(*response.total_bytes);
  head.set_sized(response.sized);
  revoked_ = std::move(response.revoked);
  if (response.upgrade) {
    head.set_form(wire::ResponseHead::WEBSOCKET);
    head.set_subprotocol(response.upgrade->subprotocol);
    socket_ = std::make_shared<ServedSocket>(thread_, service_, if_alive(weak_from_this(), &Session::advance));
    socket_->start(*response.upgrade);
  } else if (response.rest) {
    head.set_form(wire::ResponseHead::ENDLESS);
    Result<std::shared_ptr<ByteSource>> source = read_outlet(thread_, response.rest, revoked_);
    if (!source) return end(source.error().text());
    source_ = *std::move(source);
    endless_ = true;
  } else if (response.more) {
    head.set_form(wire::ResponseHead::CHUNKS);
    source_ = std::move(response.more);
  }
  deliver();
}

void Session::deliver() {
  if (!reader_) return;
  if (source_ && revoked_ && revoked_()) return end("access was revoked");
  wire::Reply out;
  bool last = false;
  if (head_) {
    *out.mutable_head() = *std::exchange(head_, std::nullopt);
    last = !is_stream();
  } else if (socket_) {
    if (!socket_->fill(out)) return;
    last = out.has_close();
  } else if (piece_) {
    last = piece_->last;
    out.add_parts()->set_data(std::exchange(piece_, std::nullopt)->bytes);
    out.mutable_parts(0)->set_last(last);
  } else {
    if (source_ && !std::exchange(pulling_, true))
      source_->next(on_thread<Result<Piece>>(thread_, if_alive(weak_from_this(), &Session::take_piece)));
    return;
  }
  reply(reader_, std::move(out));
  if (last) end("the response is complete");
}

void Session::take_piece(Result<Piece> piece) {
  pulling_ = false;
  if (!piece) return end(piece.error().text());
  piece_ = *std::move(piece);
  deliver();
}

// ---- the end

void Session::tick() {
  if (!ended_) return;
  if (reader_ && reader_->canceled()) {
    // A client that has only shut down its sending side still waits for the response, so a request goes on.
    if (is_stream()) return end("the client is gone");
    if (const std::shared_ptr<InnerExchange> exchange = exchange_.lock()) exchange->set_client_gone();
  }
  if (steady_now() - called_at_ > kSessionTimeout) return end("the relaying node is gone");
  if (source_ && revoked_ && revoked_()) return end("access was revoked");
  if (socket_) {
    if (!socket_->tick()) return end("the WebSocket is closed");
    feed();
  } else if (service_ && service_->closed()) {
    // A response that is on its way here, or needs nothing more of the database, is still delivered.
    if (has_response_ ? source_ && !endless_ : !responded()) return end("the database was closed");
    if (has_response_) {
      revoked_ = nullptr;
      service_.reset();
    }
  }
  if (reader_ && steady_now() - read_at_ >= kHeartbeat) reply(reader_);
}

void Session::end(const std::string& why) {
  if (!ended_) return;
  for (const Responder& responder : {std::exchange(reader_, nullptr), std::exchange(writer_, nullptr)})
    if (responder) responder->reply(fail(Errc::Closed, why));
  if (const std::shared_ptr<InnerExchange> exchange = exchange_.lock(); exchange && !has_response_)
    exchange->set_client_gone();
  if (socket_) std::exchange(socket_, nullptr)->disconnect();
  inbox_.clear();
  sink_.reset();
  unhandled_.reset();
  source_.reset();
  revoked_ = nullptr;
  service_.reset();
  std::exchange(ended_, nullptr)();
}

}  // namespace rq::relay
