#include "relay/relay.h"

#include "base/backoff.h"
#include "base/contain.h"
#include "cluster/peer_call.h"
#include "relay/receiver.h"
#include "relay/recent_replies.h"
#include "relay/remote_response.h"
#include "relay/retry_rules.h"

namespace rq::relay {
namespace {

constexpr auto kFirstPause = std::chrono::milliseconds(10), kLongestPause = std::chrono::milliseconds(200);
// A copy that has not caught up serves only after this time, in which a leadership transfer usually completes.
constexpr auto kLastResortAfter = std::chrono::milliseconds(300);

class OwnResponder final : public transport::Responder {
 public:
  OwnResponder(std::function<bool()> canceled, std::function<void(Result<std::string>)> done)
      : canceled_(std::move(canceled)), done_(std::move(done)) {}
  ~OwnResponder() override {
    if (done_) (void)contained("relay", [this] { done_(fail(Errc::Closed, "node is stopping")); });
  }
  OwnResponder(const OwnResponder&) = delete;
  OwnResponder& operator=(const OwnResponder&) = delete;

  void reply(Result<std::string> payload) override { std::exchange(done_, nullptr)(std::move(payload)); }
  [[nodiscard]] std::string peer() const override { return "this node"; }
  [[nodiscard]] bool canceled() const override { return canceled_ && canceled_(); }

 private:
  const std::function<bool()> canceled_;
  std::function<void(Result<std::string>)> done_;
};

}  // namespace

struct Relay::Parts {
  Receiver receiver;
  SendCall send;
  std::atomic<std::uint64_t> next_session;  // starts at random, so that the IDs of different nodes do not collide
  RecentReplies recent;
};

// One request, until the head of its response has arrived. Its calls and timers own it.
class Relay::Forwarded final : public std::enable_shared_from_this<Forwarded> {
 public:
  Forwarded(Relay& relay, std::shared_ptr<http::Exchange> exchange, Destination destination, bool streamed)
      : parts_(*relay.parts_), thread_(relay.thread(exchange->net_thread)), exchange_(std::move(exchange)),
        destination_(std::move(destination)), streamed_(streamed) {}

  void begin_round() {
    if (!exchange_) return;
    std::optional<std::vector<std::string>> nodes = destination_.nodes();
    if (!nodes) return give_up();
    nodes_ = *std::move(nodes);
    parts_.recent.put_unreachable_last(nodes_, steady_now());
    route_.start(routing::Need::AnotherNode);
    next_node_ = 0;
    last_resort_ = steady_now() - begun_ >= kLastResortAfter;
    try_next_node();
  }

  // Of a streamed body.
  void add(std::string&& piece, std::function<void()> taken) {
    if (!exchange_) return taken();
    piece_ = std::move(piece);
    taken_ = std::move(taken);
    write();
  }
  void end_body() {
    body_ended_ = true;
    write();
  }
  void abandon() {
    exchange_.reset();
    channel_.reset();
  }
  [[nodiscard]] NetThread thread() const { return thread_; }

 private:
  void try_next_node() {
    if (next_node_ < nodes_.size()) return open(nodes_[next_node_++]);
    const routing::Request request{.begun = begun_, .client_gone = exchange_->client_gone()};
    if (route_.tried_all_nodes(request, cluster()) == routing::State::Failed) return give_up();
    thread_.after(pauses_.next(), [self = shared_from_this()] { self->begin_round(); });
  }

  void open(const std::string& address) {
    wire::Open call;
    call.set_database(destination_.database);
    call.set_last_resort(last_resort_);
    fill(*call.mutable_head(), exchange_->request);
    call.set_write_id(write_id_);
    call.set_since(since_.value);
    call.set_resent(route_.in_doubt());
    // A write waits for the receiver's index, without which it could not be sent again.
    sent_all_ = !streamed_ && exchange_->request.body.size() <= kUnreservedBytes &&
                (since_ || !needs_write_id(exchange_->request));
    if (sent_all_) call.set_body(exchange_->request.body);
    accepted_ = writing_ = false;
    sent_ = 0;
    channel_ = std::make_shared<Channel>(thread_, parts_.send, address, parts_.next_session++);
    channel_->open(std::move(call), client_gone(), in_this_attempt(&Forwarded::take));
  }

  [[nodiscard]] Channel::Canceled client_gone() const {
    return [weak = std::weak_ptr(exchange_)] {
      const std::shared_ptr<http::Exchange> exchange = weak.lock();
      return !exchange || exchange->client_gone();
    };
  }

  Channel::Done in_this_attempt(void (Forwarded::*method)(Result<wire::Reply>)) {
    return [self = shared_from_this(), channel = std::weak_ptr(channel_), method](Result<wire::Reply> reply) {
      if (self->channel_ && self->channel_ == channel.lock()) (self.get()->*method)(std::move(reply));
    };
  }

  void take(Result<wire::Reply> reply) {
    if (!reply) return attempt_failed(reply.error());
    parts_.recent.replied(destination_.database, Index{reply->applied()}, begun_);
    if (reply->has_head()) return respond(std::move(*reply->mutable_head()));
    if (!since_ && !sent_all_) since_ = Index{reply->applied()};
    accepted_ = true;
    channel_->read(client_gone(), in_this_attempt(&Forwarded::take));
    write();
  }

  void write() {
    if (!channel_ || !accepted_ || writing_ || sent_all_ || (streamed_ && !taken_ && !body_ended_)) return;
    wire::Write call;
    wire::Part& part = *call.add_parts();
    part.set_data(streamed_ ? std::exchange(piece_, {}) : exchange_->request.body.substr(sent_, kPartBytes));
    sent_ += part.data().size();
    sent_all_ = streamed_ ? body_ended_ : sent_ == exchange_->request.body.size();
    part.set_last(sent_all_);
    writing_ = true;
    channel_->write(std::move(call), in_this_attempt(&Forwarded::written));
  }

  void written(Result<wire::Reply> reply) {
    // The receiver may have responded before the end of the body, so the read that is in progress goes first.
    if (!reply)
      return thread_.after(kHeartbeat,
                           [then = in_this_attempt(&Forwarded::take), reply = std::move(reply)] { then(reply); });
    writing_ = false;
    if (taken_) std::exchange(taken_, nullptr)();
    write();
  }

  void attempt_failed(Error error) {
    channel_.reset();
    if (error.code == Errc::Unreachable) parts_.recent.unreachable(nodes_.at(next_node_ - 1), steady_now());
    if (!route_.in_doubt()) cause_ = error.code == Errc::NotReady ? "no copy is ready" : error.text();
    // Once the request was accepted, an error concerns a later call.
    error.effect = !sent_all_ ? WriteEffect::None : accepted_ ? WriteEffect::Unknown : error.effect;
    routing::Request request{.begun = begun_};
    if (error.effect != WriteEffect::None) request.kind = kind_of(exchange_->request, static_cast<bool>(since_));
    const routing::State next = route_.failed(std::move(error), request, cluster());
    if (next == routing::State::Failed || (streamed_ && sent_ > 0)) return give_up();  // those bytes are gone
    if (!route_.in_doubt()) since_ = {};  // the next node may have started since then
    try_next_node();
  }

  static routing::Cluster cluster() { return {.now = steady_now(), .has_copy = false}; }

  void respond(wire::ResponseHead&& head) {
    using Response = routing::Route::Response;
    const routing::State next = route_.responded(head.status() == 200 ? Response::Outcome : Response::Refusal);
    if (next == routing::State::Failed) return give_up();
    finish()->respond(response_of(std::move(head), std::move(channel_)));
  }

  void give_up() {
    channel_.reset();
    destination_.fail(*finish(), {.outcome_unknown = route_.in_doubt(), .cause = cause_});
  }

  std::shared_ptr<http::Exchange> finish() {
    if (taken_) thread_.post(std::exchange(taken_, nullptr));
    return std::exchange(exchange_, nullptr);
  }

  Parts& parts_;
  const NetThread thread_;
  std::shared_ptr<http::Exchange> exchange_;  // null once it has its response, or is abandoned
  const Destination destination_;
  const bool streamed_;
  const SteadyTime begun_ = steady_now();
  const std::uint64_t write_id_ = parts_.next_session++;  // command::RelayedWrite, like the next
  Index since_ = parts_.recent.applied(destination_.database, begun_);
  routing::Route route_;
  std::string cause_ = "no node has a copy";

  // The current round.
  std::vector<std::string> nodes_;
  std::size_t next_node_ = 0;
  bool last_resort_ = false;
  Backoff pauses_{kFirstPause, kLongestPause};

  // The current attempt.
  std::shared_ptr<Channel> channel_;
  std::size_t sent_ = 0;
  bool accepted_ = false, writing_ = false, sent_all_ = false;

  // A streamed body.
  std::string piece_;
  std::function<void()> taken_;
  bool body_ended_ = false;
};

class Relay::Upload final : public http::BodySink {
 public:
  explicit Upload(std::shared_ptr<Forwarded> request) : request_(std::move(request)) {}
  ~Upload() override {
    if (request_)
      (void)contained("relay", [this] { request_->thread().post([request = request_] { request->abandon(); }); });
  }
  Upload(const Upload&) = delete;
  Upload& operator=(const Upload&) = delete;

  void write(std::string&& piece, std::function<void()> taken) override {
    request_->add(std::move(piece), std::move(taken));
  }
  void end() override { std::exchange(request_, nullptr)->end_body(); }

 private:
  std::shared_ptr<Forwarded> request_;
};

Relay::Relay(const Peers& peers, http::Server& server, Rng& rng, Find find)
    : net_threads_(server), parts_(new Parts{.receiver{net_threads_, std::move(find)}, .next_session{rng.next()}}) {
  parts_->send = [this, peers](const std::string& address, wire::Call call, transport::Patience patience,
                               std::function<void(Result<std::string>)> done) {
    if (address.empty())
      return parts_->receiver.receive(std::move(call),
                                      std::make_shared<OwnResponder>(std::move(patience.canceled), std::move(done)));
    cluster::fill(*call.mutable_reader(), peers.view);
    peers.transport.call(address, transport::CallType::Relay, call.SerializeAsString(), std::move(patience),
                         std::move(done));
  };
  peers.door.add<wire::Call>({.type = transport::CallType::Relay,
                              .counter = cluster::counted("num_relay_req"),
                              .serve = [this](wire::Call& call, Responder responder) {
                                parts_->receiver.receive(std::move(call), std::move(responder));
                              }});
}

Relay::~Relay() = default;

void Relay::send(std::shared_ptr<http::Exchange> exchange, Destination destination) {
  std::make_shared<Forwarded>(*this, std::move(exchange), std::move(destination), /*streamed=*/false)->begin_round();
}

std::shared_ptr<http::BodySink> Relay::upload(std::shared_ptr<http::Exchange> exchange, Destination destination) {
  auto request = std::make_shared<Forwarded>(*this, std::move(exchange), std::move(destination), /*streamed=*/true);
  request->begin_round();
  return std::make_shared<Upload>(std::move(request));
}

void Relay::wind_down() { parts_->receiver.wind_down(); }

void Relay::stop() {
  net_threads_.stop();
  parts_->receiver.stop();
}

}  // namespace rq::relay
