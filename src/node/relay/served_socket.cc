#include "relay/served_socket.h"

namespace rq::relay {

void ServedSocket::receive(std::string&& message, MemoryBudget::Reservation memory) {
  if (const auto handler = handler_) handler->receive(std::move(message), std::move(memory));
}

bool ServedSocket::congested() const { return queued_bytes_ >= kPartBytes; }

void ServedSocket::send(Rope&& message) {
  if (close_frame_) return;
  Outgoing& outgoing = queue_.emplace_back(Outgoing{.size = message.size()});
  queued_bytes_ += outgoing.size;
  if (message.is_small())
    outgoing.ready = {.bytes = std::move(message).to_string(), .last = true};
  else
    outgoing.rest = message.source();
  notify();
}

bool ServedSocket::fill(wire::Reply& reply) {
  const bool was_congested = congested();
  for (std::size_t bytes = 0; bytes < kPartBytes && !queue_.empty() && queue_.front().ready;) {
    Piece piece = *std::exchange(queue_.front().ready, std::nullopt);
    bytes += piece.bytes.size();
    wire::Part& part = *reply.add_parts();
    part.set_data(std::move(piece.bytes));
    part.set_last(piece.last);
    if (!piece.last) break;
    queued_bytes_ -= queue_.front().size;
    queue_.pop_front();
  }
  if (!queue_.empty() && !queue_.front().ready && !std::exchange(pulling_, true))
    queue_.front().rest->next(on_thread<Result<Piece>>(thread_, if_alive(weak_from_this(), &ServedSocket::take)));
  if (queue_.empty() && close_frame_) *reply.mutable_close() = *close_frame_;
  if (const auto handler = handler_; handler && was_congested && !congested()) {
    handler->drained();
    notify();
  }
  return reply.parts_size() > 0 || reply.has_close();
}

void ServedSocket::take(Result<Piece> piece) {
  pulling_ = false;
  if (queue_.empty()) return;  // aborted
  if (piece) {
    queue_.front().ready = *std::move(piece);
  } else {
    queue_.clear();
    close(http::CloseCode::InternalError, "a response was cut off: " + piece.error().text());
  }
  notify();
}

void ServedSocket::describe(wire::Reply& reply) const {
  reply.set_authenticated(handler_ && handler_->authenticated());
  reply.set_busy(!queue_.empty() || (handler_ && handler_->busy()));
}

bool ServedSocket::tick() {
  if (service_->closed()) close(http::CloseCode::GoingAway, "the database was dropped or has moved to another node");
  if (const auto handler = handler_) handler->tick();
  return !close_frame_ || steady_now() - closing_since_ < kHeartbeat;
}

void ServedSocket::close(http::CloseCode code, std::string_view reason) {
  if (close_frame_) return;
  close_frame_.emplace().set_code(static_cast<std::uint32_t>(code));
  close_frame_->set_reason(std::string(reason));
  closing_since_ = steady_now();
  if (handler_) post([handler = std::exchange(handler_, nullptr)] { handler->closed(); });
  notify();
}

void ServedSocket::abort(http::CloseCode code, std::string_view reason) {
  close(code, reason);
  close_frame_->set_abort(true);
  queue_.clear();
}

void ServedSocket::disconnect() { abort(http::CloseCode::GoingAway, {}); }

void ServedSocket::post(std::function<void()> work) {
  thread_.post([held = std::pair(service_, std::move(work))] { held.second(); });
}

void ServedSocket::notify() {
  if (std::exchange(notifying_, true)) return;
  thread_.post([self = shared_from_this()] {
    self->notifying_ = false;
    self->changed_();
  });
}

}  // namespace rq::relay
