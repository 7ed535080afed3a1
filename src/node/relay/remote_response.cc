#include "relay/remote_response.h"

#include <deque>

#include "base/spill.h"
#include "relay/endless_body.h"

namespace rq::relay {
namespace {

constexpr std::string_view kConnectionLost = "the connection to the node that serves the database was lost";

class RemoteBody final : public ByteSource {
 public:
  explicit RemoteBody(std::shared_ptr<Channel> channel) : channel_(std::move(channel)) {}

  // A heartbeat becomes an empty piece.
  void next(std::function<void(Result<Piece>)> done) override {
    channel_->read(nullptr, [done = std::move(done)](Result<wire::Reply> reply) {
      if (!reply) return done(fail(Errc::Closed, "relaying failed: " + reply.error().text()));
      if (reply->parts().empty()) return done(Piece());
      wire::Part& part = *reply->mutable_parts(0);
      done(Piece{.bytes = std::move(*part.mutable_data()), .last = part.last()});
    });
  }

 private:
  const std::shared_ptr<Channel> channel_;
};

class RemoteHandler final : public http::WebSocketHandler, public std::enable_shared_from_this<RemoteHandler> {
 public:
  RemoteHandler(std::shared_ptr<Channel> channel, std::shared_ptr<http::WebSocket> socket)
      : thread_(channel->thread()), channel_(std::move(channel)), socket_(std::move(socket)) {}

  void receive(std::string&& message, MemoryBudget::Reservation memory) override {
    received_any_ = true;
    outbox_bytes_ += message.size() + kMessageOverhead;
    outbox_.push_back({std::move(message), std::move(memory)});
    write();
  }
  // The server limits the size of a message until the client is authenticated, so the second one waits for that.
  [[nodiscard]] bool wants_message() const override {
    return outbox_bytes_ < kPartBytes && (authenticated_ || !received_any_);
  }
  [[nodiscard]] bool authenticated() const override { return authenticated_; }
  [[nodiscard]] bool busy() const override { return remote_busy_ || writing_ || storing_; }
  void drained() override { read(); }
  void tick() override {
    if (channel_ && channel_->broken()) socket_->abort(http::CloseCode::GoingAway, kConnectionLost);
  }
  void closed() override {
    channel_.reset();
    outbox_.clear();
  }

  void read() {
    if (!channel_ || reading_ || storing_ || socket_->congested()) return;
    reading_ = true;
    channel_->read(nullptr, if_alive(weak_from_this(), &RemoteHandler::take));
  }

 private:
  static constexpr std::size_t kMessageOverhead = 64;  // so that empty messages count too
  struct Message {
    std::string bytes;
    MemoryBudget::Reservation memory;
  };

  void write() {
    if (!channel_ || writing_ || outbox_.empty()) return;
    wire::Write call;
    for (std::size_t bytes = 0; bytes < kPartBytes && !outbox_.empty();) {
      const std::string& message = outbox_.front().bytes;
      wire::Part& part = *call.add_parts();
      part.set_data(message.substr(sent_, kPartBytes));
      bytes += part.data().size() + kMessageOverhead;
      sent_ += part.data().size();
      if (sent_ < message.size()) break;
      part.set_last(true);
      outbox_bytes_ -= std::exchange(sent_, 0) + kMessageOverhead;
      outbox_.pop_front();
    }
    writing_ = true;
    channel_->write(std::move(call), if_alive(weak_from_this(), &RemoteHandler::written));
  }

  // After a failure nothing more is written. The next read or ping finds the close frame, or fails too.
  void written(Result<wire::Reply> reply) {
    if (!channel_) return;
    if (!reply) return thread_.after(kHeartbeat, if_alive(weak_from_this(), &RemoteHandler::lose));
    writing_ = false;
    remote_busy_ = reply->busy();
    write();
    socket_->resume();
  }

  void lose() { socket_->close(http::CloseCode::GoingAway, kConnectionLost); }

  void take(Result<wire::Reply> reply) {
    reading_ = false;
    if (!channel_) return;
    if (!reply) return lose();
    reply_ = *std::move(reply);
    next_part_ = 0;
    authenticated_ = authenticated_ || reply_.authenticated();
    remote_busy_ = reply_.busy();
    forward();
  }

  // A message is sent when it is complete. A large one spills meanwhile.
  void forward() {
    storing_ = false;
    if (!channel_) return;
    if (std::exchange(large_complete_, false)) socket_->send(std::exchange(large_, {}));
    while (next_part_ < reply_.parts_size()) {
      wire::Part& part = *reply_.mutable_parts(next_part_++);
      if (part.last() && large_.empty()) {
        socket_->send(std::move(*part.mutable_data()));
        continue;
      }
      storing_ = true;
      large_complete_ = part.last();
      return post_spill_io([self = shared_from_this(), bytes = std::move(*part.mutable_data())] {
        (void)self->large_.store(bytes);  // the socket closes when it cannot read the rope
        self->thread_.post([self] { self->forward(); });
      });
    }
    const wire::Reply reply = std::exchange(reply_, {});
    if (!reply.has_close()) {
      socket_->resume();
      return read();
    }
    const auto code = static_cast<http::CloseCode>(reply.close().code());
    reply.close().abort() ? socket_->abort(code, reply.close().reason()) : socket_->close(code, reply.close().reason());
    channel_.reset();
  }

  const NetThread thread_;
  std::shared_ptr<Channel> channel_;  // null once the socket is closing
  const std::shared_ptr<http::WebSocket> socket_;
  bool received_any_ = false, authenticated_ = false, remote_busy_ = false;

  std::deque<Message> outbox_;
  std::size_t outbox_bytes_ = 0, sent_ = 0;  // sent_: of the first message
  bool writing_ = false;

  wire::Reply reply_;
  int next_part_ = 0;
  Rope large_;  // belongs to a spill thread while storing_
  bool reading_ = false, storing_ = false, large_complete_ = false;
};

}  // namespace

http::Response response_of(wire::ResponseHead&& head, std::shared_ptr<Channel> channel) {
  http::Response out{.status = static_cast<int>(head.status()),
                     .headers = std::move(*head.mutable_headers()),
                     .body = std::move(*head.mutable_body()),
                     .sized = head.sized()};
  if (head.has_total_bytes()) out.total_bytes = head.total_bytes();
  if (head.form() == wire::ResponseHead::WHOLE) return out;
  if (head.form() == wire::ResponseHead::WEBSOCKET) {
    // The handler becomes the only owner of the channel.
    const auto open = [held = std::make_shared<std::shared_ptr<Channel>>(std::move(channel))](auto socket) {
      auto handler = std::make_shared<RemoteHandler>(std::move(*held), std::move(socket));
      handler->read();
      return handler;
    };
    out.upgrade = std::make_shared<http::Upgrade>(http::Upgrade{head.subprotocol(), open});
    return out;
  }
  out.revoked = [weak = std::weak_ptr(channel)] {
    const std::shared_ptr<Channel> open = weak.lock();
    return open && open->broken();
  };
  const NetThread thread = channel->thread();
  auto body = std::make_shared<RemoteBody>(std::move(channel));
  if (head.form() == wire::ResponseHead::ENDLESS)
    out.rest = [thread, body](std::unique_ptr<http::Outlet> outlet) { write_outlet(thread, body, std::move(outlet)); };
  else
    out.more = std::move(body);
  return out;
}

}  // namespace rq::relay
