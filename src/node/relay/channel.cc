#include "relay/channel.h"

#include "base/contain.h"
#include "cluster/peer_call.h"

namespace rq::relay {
namespace {

constexpr auto kBusyPause = std::chrono::milliseconds(50);
// A write waits for as long as the service takes no more input. Reads and pings detect a dead node meanwhile.
constexpr auto kWriteTimeout = std::chrono::hours(24);

}  // namespace

Channel::~Channel() {
  if (!exists_ || thread_.stopped()) return;
  (void)contained("relay", [this] {
    wire::Call message;
    message.set_session(session_);
    message.set_close(true);
    send_(address_, std::move(message), {.deadline = steady_now() + kCallTimeout}, [](const auto&) {});
  });
}

void Channel::open(wire::Open call, Canceled canceled, Done done) {
  wire::Call message;
  *message.mutable_open() = std::move(call);
  exists_ = reading_ = true;
  this->call(std::move(message), {steady_now() + kCallTimeout, std::move(canceled)}, std::move(done));
}

void Channel::read(Canceled canceled, Done done) {
  wire::Call message;
  message.set_read(true);
  reading_ = true;
  call(std::move(message), {steady_now() + kCallTimeout, std::move(canceled)}, std::move(done));
}

void Channel::write(wire::Write call, Done done) {
  wire::Call message;
  *message.mutable_write() = std::move(call);
  this->call(std::move(message), {.deadline = steady_now() + kWriteTimeout}, std::move(done));
}

// A call that the transport has refused as busy has not reached the session, and is sent again.
void Channel::call(wire::Call message, transport::Patience patience, Done done) {
  message.set_session(session_);
  const bool opens = message.has_open(), reads = opens || message.has_read();
  const auto again = opens ? nullptr : std::make_shared<const wire::Call>(message);
  auto replied = [weak = weak_from_this(), again, reads, patience,
                  done = std::move(done)](const Result<std::string>& bytes) {
    const std::shared_ptr<Channel> self = weak.lock();
    if (!self) return done(fail(Errc::Canceled));
    if (!bytes && bytes.error().code == Errc::Busy && again && steady_now() < patience.deadline)
      return self->thread_.after(kBusyPause, [weak, again, patience, done] {
        const std::shared_ptr<Channel> channel = weak.lock();
        channel ? channel->call(*again, patience, done) : done(fail(Errc::Canceled));
      });
    Result<wire::Reply> reply = cluster::parse_response<wire::Reply>(bytes);
    if (reads) self->reading_ = false;
    if (reads && reply) self->note(*reply);
    if (!again && !reply && reply.error().effect == WriteEffect::None) self->exists_ = false;
    done(std::move(reply));
  };
  send_(address_, std::move(message), std::move(patience), on_thread<Result<std::string>>(thread_, std::move(replied)));
}

void Channel::note(const wire::Reply& reply) {
  is_socket_ = is_socket_ || reply.head().form() == wire::ResponseHead::WEBSOCKET;
  const bool whole = reply.has_head() && reply.head().form() == wire::ResponseHead::WHOLE;
  const bool last_chunk = !is_socket_ && reply.parts_size() > 0 && reply.parts().rbegin()->last();
  if (whole || last_chunk || reply.has_close()) exists_ = false;
  if (exists_ && !std::exchange(pinging_, true))
    thread_.after(kHeartbeat, if_alive(weak_from_this(), &Channel::keep_alive));
}

void Channel::keep_alive() {
  if (!exists_) return;
  if (reading_) return thread_.after(kHeartbeat, if_alive(weak_from_this(), &Channel::keep_alive));
  wire::Call message;
  message.set_ping(true);
  call(std::move(message), {.deadline = steady_now() + kCallTimeout},
       [weak = weak_from_this()](const Result<wire::Reply>& reply) {
         const std::shared_ptr<Channel> self = weak.lock();
         if (!self) return;
         // A later read may have completed the session before the ping arrived.
         self->broken_ = !reply && self->exists_ && !self->reading_;
         if (!self->broken_) self->thread_.after(kHeartbeat, if_alive(weak, &Channel::keep_alive));
       });
}

}  // namespace rq::relay
