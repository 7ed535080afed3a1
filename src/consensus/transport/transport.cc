// Invariants
//   1. Everything but Link::send() runs on the peer thread.
//   2. A call's `done` is called once: it is in calls_ until then, and whoever takes it out calls it.
//   3. on_peer_dead(id) follows the delivery of all messages that had come from id.
//   4. After close() nothing that was posted, dialed or timed touches this object, which may be gone.
#include "transport/transport.h"

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#include <boost/asio/post.hpp>
#pragma GCC diagnostic pop

#include <algorithm>
#include <atomic>
#include <map>
#include <mutex>
#include <set>

#include "base/assert.h"
#include "base/backoff.h"
#include "base/log_scope.h"
#include "transport/port.h"

namespace rq::transport {
namespace {

constexpr auto kRetryFirst = Milliseconds(20);
constexpr auto kRetryMax = Milliseconds(500);
// Behind an outage TCP waits about as long again before it tries; a new connection is there at once. So the old ones
// end early.
constexpr auto kRaftSilence = std::chrono::seconds(5);
constexpr auto kRaftConnectTimeout = Milliseconds(5000);
constexpr int kCallLinksMax = 8;
constexpr std::size_t kCallLinkBusy = 256 * 1024;
constexpr auto kProbeEvery = Milliseconds(500), kProbeTime = Milliseconds(1500);
constexpr auto kRedialAfter = std::chrono::seconds(1);  // TCP doubles its own pauses
constexpr auto kLongCall = Milliseconds(50);
constexpr auto kCallerLook = Milliseconds(100);        // at whether the answer to a call is still waited for
constexpr auto kIdleCloseAsking = std::chrono::seconds(45);
constexpr std::uint32_t kRaftStream = 1, kBypassStream = 2;
constexpr auto kStalledAfter = std::chrono::seconds(1);  // without a byte on a Raft link, its bypass is ignored

bool may_overtake(raft::MessageType type) {
  using enum raft::MessageType;
  return type == Heartbeat || type == HeartbeatResponse || type == RequestVote || type == RequestVoteResponse ||
         type == RequestPreVote || type == RequestPreVoteResponse;
}

bool leads(raft::MessageType type) {
  return type == raft::MessageType::Append || type == raft::MessageType::Heartbeat ||
         type == raft::MessageType::Snapshot;
}

bool is_for_leader(CallType type) {
  return type == CallType::Sql || type == CallType::Transaction || type == CallType::Barrier ||
         type == CallType::ReadRound;
}

class TransportImpl final : public Transport, public Endpoint {
 public:
  // `main`: null for that database itself.
  TransportImpl(std::shared_ptr<Port> port, TransportImpl* main, std::uint64_t database, RaftId self, Metrics& metrics)
      : port_(std::move(port)), main_(main != nullptr ? *main : *this), options_(port_->options()), database_(database),
        self_(self), metrics_(metrics), context_(port_->context()) {}
  ~TransportImpl() override { stop(); }

  const std::shared_ptr<Port>& port() const { return port_; }
  void start(Handlers handlers) override;
  void stop() override;
  void set_cluster_id(std::uint64_t id) override;
  void set_peer_key(std::uint64_t key) override;
  void set_peers(std::vector<std::pair<RaftId, std::string>> peers) override;
  void send(std::vector<raft::Message>&& messages) override;
  void call(const std::string& addr, CallType type, std::string payload, Patience patience,
            std::function<void(Result<std::string>)> done) override;
  void cancel_calls(const std::string& addr, When when) override;
  std::string heard_at(RaftId peer) const override;
  std::vector<PoolStats> pool_stats() const override;

 private:
  struct Peer {  // whom we send raft messages to
    RaftId id;
    std::string addr;
    std::string table_addr;      // as the member table says; empty: not in it
    std::string heard_addr;      // where it says it is, while it has connections to us
    std::shared_ptr<Link> link;  // established
    bool dialing = false;
    bool told_dead = false;
    Backoff retry{kRetryFirst, kRetryMax};
    std::unique_ptr<Timer> timer;
    SteadyTime unreachable_told;
    SteadyTime bypass_dialed = SteadyTime::min();
    std::uint64_t generation = 0;
    std::uint64_t presented_key = 0;  // in its last hello
    std::uint64_t sent_key = 0;       // in our last hello on `link`
  };
  struct Pool {  // connections for calls to one address
    std::vector<std::shared_ptr<Link>> links;
    int dialing = 0;
    std::vector<std::uint32_t> waiting;  // calls for the connection being dialled
    bool ended = false;                  // one of them has, since the last dial
    bool probing = false;
    SteadyTime dialed_at;
  };
  struct Call {
    TransportImpl* caller;  // it ends the call before it goes
    std::string addr;
    CallType type;
    std::string payload;  // kept while it may have to be sent again
    Patience patience;
    std::function<void(Result<std::string>)> done;
    std::shared_ptr<Link> link;  // sent on
    bool retried = false;
    SteadyTime begun;
    SteadyTime probe_at = SteadyTime::max();
  };
  struct State {          // outlives this object
    bool closed = false;  // peer thread
    std::atomic<int> posted_calls{0};
  };

  // For whatever runs later on the peer thread.
  template <class Work>
  auto while_open(Work work) const {
    return [state = state_, work = std::move(work)](auto&&... arguments) mutable {
      if (!state->closed) work(std::forward<decltype(arguments)>(arguments)...);
    };
  }
  void close();
  void dial(const std::string& addr, Milliseconds timeout, Dialed done);
  bool accept_raft(const std::shared_ptr<Link>& link, const Hello& hello) override;
  void serve_call(CallType type, std::string payload, std::shared_ptr<Responder> responder) override {
    handlers_.on_call(type, std::move(payload), std::move(responder));
  }
  bool is_a_copy(const Hello& hello);
  void serve_raft(const std::shared_ptr<Link>& link, const Hello& hello);
  void answer_at(RaftId from, const std::string& addr, std::uint64_t key);
  void sweep(SteadyTime now) override;

  bool move_to(Peer& peer, const std::string& addr);
  void dial_peer(Peer& peer);
  void peer_dialed(RaftId id, std::uint64_t generation, const DialError& error, std::shared_ptr<Link> link);
  void retry_later(Peer& peer);
  std::uint64_t cluster_to_name() const {
    const std::uint64_t own = cluster_id_.load();
    return own != 0 ? own : invited_to_;
  }
  bool accepts(std::uint64_t key) const {
    const std::uint64_t own = peer_key_.load();
    return own == 0 || key == own;
  }
  std::uint64_t key_for(const Peer& peer) const;
  std::string hello_for(const Peer& peer) const;
  void send_hello(Peer& peer);
  void update_hello(Peer& peer);
  void raft_link_ended(RaftId id);
  void unreachable(RaftId id);
  bool send_on(Link& link, const raft::Message& message);
  void overtake(const raft::Message& message);
  void dial_bypass(RaftId id, const std::string& addr, const std::weak_ptr<Link>& of);
  bool is_stalled(RaftId from, const Link* bypass) const;

  void add_call(Call&& call);
  std::vector<std::uint32_t> calls_of(const TransportImpl& caller) const;
  void begin_call(std::uint32_t id);
  void send_call(std::uint32_t id, const std::shared_ptr<Link>& link);
  void watch(const Call& call, SteadyTime now);
  void check_calls();
  void probe_receiver(const std::string& addr);
  void finish_call(std::uint32_t id, Result<std::string> result);
  void check_caller(std::uint32_t id);
  void check_oldest_callers();
  void tell_abandoned(std::uint32_t id);
  void abandon_call(std::uint32_t id, Error why);
  void call_dialed(const std::string& addr, const DialError& error, std::shared_ptr<Link> link);
  void call_link_ended(const std::string& addr, const std::shared_ptr<Link>& link, const std::string& why);

  const std::shared_ptr<Port> port_;
  TransportImpl& main_;
  const Options& options_;
  const std::uint64_t database_;
  const RaftId self_;
  Metrics& metrics_;
  net::io_context& context_;
  const log::Scope scope_ = log::Scope::current();
  const std::shared_ptr<State> state_ = std::make_shared<State>();
  Handlers handlers_;
  std::atomic<std::uint64_t> cluster_id_{0};
  std::atomic<std::uint64_t> peer_key_{0};
  std::uint64_t invited_to_ = 0;  // while we belong to none: the cluster of who named our raft id last
  std::map<RaftId, std::set<std::shared_ptr<Link>>> incoming_;  // raft links from each peer
  std::vector<raft::Message> received_;                         // of the read under way
  std::map<std::string, Pool> pools_;
  std::map<std::uint32_t, Call> calls_;
  std::optional<Timer> call_timer_{context_};  // until close()
  SteadyTime check_at_ = SteadyTime::max();    // when it expires
  std::uint32_t next_call_ = 0;
  mutable std::mutex mutex_;      // guards peers_ and stats_
  std::map<RaftId, Peer> peers_;  // the table's, and those that said hello and aren't in it yet (empty table_addr)
  std::set<RaftId> former_;       // were in the table, and were removed
  bool members_known_ = false;
  std::map<std::string, PoolStats> stats_;
};

void TransportImpl::start(Handlers handlers) {
  handlers_ = {.on_messages = log::in_scope(scope_, std::move(handlers.on_messages)),
               .on_peer_dead = log::in_scope(scope_, std::move(handlers.on_peer_dead)),
               .on_unreachable = handlers.on_unreachable,
               .on_call = log::in_scope(scope_, std::move(handlers.on_call))};
  net::post(context_, while_open([this] { port_->attach(database_, *this); }));
  if (database_ == 0) port_->start();
}

void TransportImpl::stop() {
  port_->run([this] { close(); });
  if (database_ == 0) return port_->stop();
  while (state_->posted_calls != 0 && port_->running()) port_->run([] {});
}

void TransportImpl::close() {
  if (std::exchange(state_->closed, true)) return;
  port_->detach(database_);
  call_timer_.reset();
  for (const auto& [id, links] : std::exchange(incoming_, {}))
    for (const auto& link : links) {
      port_->forget(link);
      link->close();
    }
  for (auto& [addr, pool] : pools_)
    for (const auto& link : pool.links) link->close();
  pools_.clear();
  {
    const std::lock_guard lock(mutex_);
    for (auto& [id, peer] : peers_)
      if (peer.link) peer.link->close();
    peers_.clear();
  }
  while (!calls_.empty()) finish_call(calls_.begin()->first, fail(Errc::Closed, "node is stopping"));
  for (const std::uint32_t id : main_.calls_of(*this)) main_.abandon_call(id, {Errc::Closed, "node is stopping"});
}

void TransportImpl::dial(const std::string& addr, Milliseconds timeout, Dialed done) {
  port_->dial(addr, timeout,
              [state = state_, done = std::move(done)](const DialError& error, std::shared_ptr<Link> link) {
                if (!state->closed) return done(error, std::move(link));
                if (link) link->close();
              });
}

// ---- connections of other members

bool TransportImpl::accept_raft(const std::shared_ptr<Link>& link, const Hello& hello) {
  const log::InScope entered(scope_);
  const std::uint64_t cluster = cluster_id_.load();
  // A node that belongs to no cluster yet takes messages of whoever names its raft id: it has asked to be let in.
  if ((cluster != 0 && hello.cluster_id != cluster) || !hello.from) {
    port_->refuse(
        link, "the connection is meant for another cluster or node; check that the Raft address has not been reused");
    return false;
  }
  if (hello.to != self_) {
    port_->refuse(
        link,
        "the connection is meant for the previous member at this address; this is expected until a leader has "
        "replaced it with the new node, but if most voters have lost their data, see docs/operate/recovery.md");
    return false;
  }
  if (!accepts(hello.peer_key)) {
    port_->refuse(link, hello.peer_key != 0
                            ? "wrong cluster secret: the two nodes have data of different clusters"
                            : "no cluster secret was presented; this is normal while a node catches up, "
                              "but a node that runs an older version must be upgraded");
    return false;
  }
  if (is_a_copy(hello)) {
    port_->refuse(
        link,
        "this member is still connected from " + heard_at(hello.from) +
            "; if its data directory was copied, stop the copy; if the node has moved, this resolves automatically");
    return false;
  }
  serve_raft(link, hello);
  return true;
}

// Two processes with one raft id would vote and acknowledge as one member. The one that the member table means is
// heard, else the one that was there first. A member that moved is heard as soon as its old connections have ended.
bool TransportImpl::is_a_copy(const Hello& hello) {
  const std::lock_guard lock(mutex_);
  const auto peer = peers_.find(hello.from);
  if (peer == peers_.end() || peer->second.heard_addr.empty() || hello.from_addr.empty() ||
      peer->second.heard_addr == hello.from_addr)
    return false;
  if (peer->second.table_addr != hello.from_addr) return true;
  for (const auto& link : std::exchange(incoming_[hello.from], {})) {
    port_->forget(link);
    link->close();
  }
  return false;  // serve_raft() puts its link there
}

void TransportImpl::serve_raft(const std::shared_ptr<Link>& link, const Hello& hello) {
  const RaftId from = hello.from;
  // A founder that restarts before the first election knows nothing any more, and the others need its vote.
  if (cluster_id_.load() == 0) invited_to_ = hello.cluster_id;
  incoming_[from].insert(link);
  link->end_when_silent(kRaftSilence);
  std::weak_ptr<Link> weak = link;
  link->on_end = [this, weak, from](const error_code&, const std::string&) {
    const auto ended = weak.lock();
    port_->forget(ended);
    if (const auto links = incoming_.find(from);
        links != incoming_.end() && links->second.erase(ended) != 0 && links->second.empty()) {
      incoming_.erase(links);
      const std::lock_guard lock(mutex_);
      if (const auto peer = peers_.find(from); peer != peers_.end()) peer->second.heard_addr.clear();
    }
    raft_link_ended(from);
  };
  const std::lock_guard lock(mutex_);
  const bool former = former_.contains(from);
  link->next_on_frame = [this, from, remote = link->remote(), removed = former, addr = hello.from_addr,
                         key = hello.peer_key, self = link.get()](MessageFrame&& frame) mutable {
    if (frame.type == FrameType::Hello) {  // the peer has learned the key since it connected
      const Result<Hello> again = decode_hello(frame.payload);
      if (!again || !accepts(again->peer_key)) return false;
      key = again->peer_key;
      const std::lock_guard guard(mutex_);
      answer_at(from, removed ? std::string() : addr, key);
      return true;
    }
    if (frame.type != FrameType::Raft) return false;
    if (!accepts(key)) return true;  // dropped: a member sends its second hello shortly, and Raft retries
    if (frame.stream == kBypassStream && is_stalled(from, self)) return true;
    Result<raft::Message> message = decode_message(frame.payload);
    if (!message || message->from != from) {
      port_->complain(remote,
                      message ? "received a Raft message with a wrong sender or recipient" : message.error().text());
      return false;
    }
    // Who leads was let in again since: the entry that says so can't be had without answering.
    if (removed && leads(message->type)) {
      removed = false;
      const std::lock_guard guard(mutex_);
      former_.erase(from);
      answer_at(from, addr, key);
    }
    received_.push_back(*std::move(message));
    return true;
  };
  link->on_batch_end = [this] {
    if (received_.empty()) return;
    handlers_.on_messages(std::move(received_));
    received_ = {};
  };
  answer_at(from, former ? std::string() : hello.from_addr, hello.peer_key);
}

// With mutex_ held. A node that is being let in knows no members yet, or the founders only, and must be able to answer.
// So must one whose table is old: who says where it is has moved, or is new, and the entry that says so can't be had
// without answering.
void TransportImpl::answer_at(RaftId from, const std::string& addr, std::uint64_t key) {
  if (!addr.empty()) {
    Peer& peer = peers_[from];
    peer.id = from;
    peer.heard_addr = addr;
    move_to(peer, addr);
  }
  // The peer is alive: if we have no connection to it, now is the time.
  if (const auto peer = peers_.find(from); peer != peers_.end()) {
    peer->second.told_dead = false;
    peer->second.retry.reset();
    peer->second.presented_key = key;
    update_hello(peer->second);
    if (!peer->second.link && !peer->second.dialing) dial_peer(peer->second);
  }
}

// The calling side is the first to end an idle connection: a request must not meet one that is being closed.
void TransportImpl::sweep(SteadyTime now) {
  std::set<const Link*> asking;
  for (const auto& [id, call] : calls_) asking.insert(call.link.get());
  for (auto& [addr, pool] : pools_) {
    std::erase_if(pool.links, [&](const std::shared_ptr<Link>& link) {
      if (asking.contains(link.get()) || now - link->last_used < kIdleCloseAsking) return false;
      link->close();
      const std::lock_guard lock(mutex_);
      --stats_[addr].open;
      return true;
    });
  }
}

// ---- raft messages

void TransportImpl::set_cluster_id(std::uint64_t id) {
  if (cluster_id_.exchange(id) == id || id == 0) return;
  net::post(context_, while_open([this] {
              const std::lock_guard lock(mutex_);
              for (auto& [peer_id, peer] : peers_)
                if (!peer.link && !peer.dialing) dial_peer(peer);
            }));
}

void TransportImpl::set_peer_key(std::uint64_t key) {
  if (peer_key_.exchange(key) == key) return;
  net::post(context_, while_open([this] {
              const std::lock_guard lock(mutex_);
              for (auto& [id, peer] : peers_) update_hello(peer);
            }));
}

// The key is disclosed only to addresses in the member table. Any other address gets back what it presented itself.
std::uint64_t TransportImpl::key_for(const Peer& peer) const {
  const std::uint64_t own = peer_key_.load();
  return own != 0 && peer.addr == peer.table_addr ? own : peer.presented_key;
}

std::string TransportImpl::hello_for(const Peer& peer) const {
  std::string bytes;
  append_frames(bytes, FrameType::Hello, 0,
                encode(Hello{Channel::Raft, cluster_to_name(), self_, peer.id, options_.advertised_addr, peer.sent_key,
                             database_}));
  return bytes;
}

void TransportImpl::send_hello(Peer& peer) {
  peer.sent_key = key_for(peer);
  peer.link->send(hello_for(peer), kMessageMax);
  if (peer.link->bypass) peer.link->bypass->send(hello_for(peer), kMessageMax);
}

void TransportImpl::update_hello(Peer& peer) {
  if (const std::uint64_t key = key_for(peer); peer.link && key != 0 && key != peer.sent_key) send_hello(peer);
}

void TransportImpl::set_peers(std::vector<std::pair<RaftId, std::string>> peers) {
  net::post(context_, while_open([this, peers = std::move(peers)] {
              const std::lock_guard lock(mutex_);
              if (peers.empty() && !members_known_) return;  // belongs to no cluster yet: keeps whom it was let in by
              members_known_ = true;
              std::set<RaftId> wanted;
              for (const auto& [id, addr] : peers) {
                wanted.insert(id);
                Peer& peer = peers_[id];
                if (former_.erase(id) != 0 && incoming_.contains(id))
                  peer.heard_addr = addr;  // it connected before it rejoined
                if (std::exchange(peer.table_addr, addr) == addr) continue;
                peer.id = id;
                if (move_to(peer, addr)) dial_peer(peer);
                update_hello(peer);
              }
              std::erase_if(peers_, [&](auto& item) {
                const bool guest = item.second.table_addr.empty();
                if (wanted.contains(item.first) || (guest && incoming_.contains(item.first))) return false;
                if (!guest) former_.insert(item.first);
                if (item.second.link) item.second.link->close();
                return true;
              });
            }));
}

// True: it is somewhere else than we thought; what we had there is gone.
bool TransportImpl::move_to(Peer& peer, const std::string& addr) {
  if (peer.addr == addr) return false;
  if (peer.link) peer.link->close();
  peer.addr = addr;
  peer.link.reset();
  peer.told_dead = false;
  peer.retry.reset();
  ++peer.generation;
  peer.dialing = false;
  return true;
}

// Without the cluster's id (the store isn't open yet) a member would refuse us: set_cluster_id() makes up for it.
void TransportImpl::dial_peer(Peer& peer) {
  if (cluster_to_name() == 0) return;
  peer.dialing = true;
  dial(peer.addr, std::min(kRaftConnectTimeout, options_.connect_timeout),
       [this, id = peer.id, generation = peer.generation](const DialError& error, std::shared_ptr<Link> link) {
         peer_dialed(id, generation, error, std::move(link));
       });
}

void TransportImpl::peer_dialed(RaftId id, std::uint64_t generation, const DialError& error,
                                std::shared_ptr<Link> link) {
  bool dead = false;
  {
    const std::lock_guard lock(mutex_);
    const auto found = peers_.find(id);
    if (found == peers_.end() || found->second.generation != generation) {
      if (link) link->close();
      return;
    }
    Peer& peer = found->second;
    peer.dialing = false;
    if (!link) {
      dead = error.code == net::error::connection_refused && !incoming_.contains(id) &&
             !std::exchange(peer.told_dead, true);
      retry_later(peer);
    } else {
      peer.told_dead = false;
      link->on_frame = [this, addr = peer.addr](MessageFrame&& frame) {
        if (frame.type == FrameType::Refused) port_->tell_refused(addr, frame.payload);
        return frame.type != FrameType::Refused;
      };
      std::weak_ptr<Link> weak = link;
      link->on_end = [this, id, weak, born = std::chrono::steady_clock::now()](const error_code&, const std::string&) {
        {
          const std::lock_guard guard(mutex_);
          const auto here = peers_.find(id);
          if (here == peers_.end() || here->second.link != weak.lock()) return;
          here->second.link.reset();
          // One that was refused or ended at once is not redialled in a hurry.
          if (std::chrono::steady_clock::now() - born > kRetryMax)
            here->second.retry.reset();
          else if (!here->second.dialing)
            return retry_later(here->second);
        }
        raft_link_ended(id);
      };
      if (!options_.tls_client) link->start();  // else it was for the handshake
      link->end_when_silent(kRaftSilence);
      peer.link = std::move(link);
      send_hello(peer);
    }
  }
  if (dead) handlers_.on_peer_dead(id);
}

void TransportImpl::retry_later(Peer& peer) {
  if (!peer.timer) peer.timer = std::make_unique<Timer>(context_);
  peer.timer->expires_after(peer.retry.next());
  peer.timer->async_wait(while_open([this, id = peer.id](const error_code& error) {
    if (error) return;
    const std::lock_guard lock(mutex_);
    const auto found = peers_.find(id);
    if (found != peers_.end() && !found->second.link && !found->second.dialing) dial_peer(found->second);
  }));
}

// If that was the last one, a redial tells whether the process is gone. One of the peer's may outlive ours, or only
// seem to: ours is made again in any case.
void TransportImpl::raft_link_ended(RaftId id) {
  {
    const std::lock_guard lock(mutex_);
    const auto found = peers_.find(id);
    const bool heard = incoming_.contains(id);
    if (found == peers_.end() || (heard && found->second.link)) return;
    Peer& peer = found->second;
    bool young = false;
    if (peer.link) {
      // Our own connection may not have seen its end yet; a new dial asks the port itself.
      young = std::chrono::steady_clock::now() - peer.link->born < kRetryMax;
      peer.link->close();
      peer.link.reset();
    }
    if (!heard && peer.table_addr.empty() && members_known_) {
      peers_.erase(found);  // it says hello again when it has something to say
      return;
    }
    // The other side may do the same because of it: not in step, for ever.
    if (!peer.dialing) young ? retry_later(peer) : dial_peer(peer);
  }
  unreachable(id);  // what was on its way to it is lost
}

bool TransportImpl::send_on(Link& link, const raft::Message& message) {
  const auto is_large = [](const raft::Entry& entry) { return entry.payload->size() > kFramePayloadMax; };
  if (std::ranges::any_of(message.entries, is_large))
    return link.send(LargeMessage(FrameType::Raft, kRaftStream, encode_parts(message)), options_.raft_queue_bytes_max);
  std::string bytes;
  const std::string payload = encode(message);
  bytes.reserve(payload.size() + (payload.size() / kFramePayloadMax + 1) * kFrameHeaderBytes);
  append_frames(bytes, FrameType::Raft, kRaftStream, payload);
  return link.send(std::move(bytes), options_.raft_queue_bytes_max);
}

void TransportImpl::send(std::vector<raft::Message>&& messages) {
  std::shared_ptr<Link> link;
  RaftId to;
  for (const raft::Message& message : messages) {
    if (message.to != to || !link) {
      const std::lock_guard lock(mutex_);
      const auto peer = peers_.find(message.to);
      to = message.to;
      link = peer == peers_.end() ? nullptr : peer->second.link;
    }
    if (link && (message.congested || (may_overtake(message.type) && link->queued() != 0))) overtake(message);
    if (!link || !send_on(*link, message)) unreachable(message.to);
  }
}

// Sends a copy on the bypass, which the first congestion of a link opens (docs/design/0032-slow-networks.md).
void TransportImpl::overtake(const raft::Message& message) {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(message.to);
  if (found == peers_.end() || !found->second.link) return;
  Peer& peer = found->second;
  if (!peer.link->bypass) {
    const SteadyTime now = std::chrono::steady_clock::now();
    if (now < peer.bypass_dialed + kRedialAfter) return;
    peer.bypass_dialed = now;
    net::post(context_, while_open([this, id = peer.id, addr = peer.addr, of = std::weak_ptr(peer.link)] {
                dial_bypass(id, addr, of);
              }));
  } else if (may_overtake(message.type)) {
    std::string bytes;
    append_frames(bytes, FrameType::Raft, kBypassStream, encode(message));
    peer.link->bypass->send(std::move(bytes), kFramePayloadMax);
  }
}

void TransportImpl::dial_bypass(RaftId id, const std::string& addr, const std::weak_ptr<Link>& of) {
  dial(addr, kRaftConnectTimeout, [this, id, of](const DialError&, std::shared_ptr<Link> bypass) {
    if (!bypass) return;
    const std::lock_guard lock(mutex_);
    const auto peer = peers_.find(id);
    const std::shared_ptr<Link> link = of.lock();
    if (!link || peer == peers_.end() || peer->second.link != link || link->bypass) return bypass->close();
    bypass->on_end = [this, of](const error_code&, const std::string&) {
      const std::lock_guard guard(mutex_);
      if (const std::shared_ptr<Link> bypassed = of.lock()) bypassed->bypass.reset();
    };
    if (!options_.tls_client) bypass->start();  // else it was for the handshake
    bypass->end_when_silent(kRaftSilence);
    bypass->send(hello_for(peer->second), kMessageMax);
    link->bypass = std::move(bypass);
  });
}

// A leader whose entries do not arrive must be replaced, even if its heartbeats do.
bool TransportImpl::is_stalled(RaftId from, const Link* bypass) const {
  const SteadyTime since = std::chrono::steady_clock::now() - kStalledAfter;
  const auto links = incoming_.find(from);
  return links == incoming_.end() || std::ranges::none_of(links->second, [&](const std::shared_ptr<Link>& link) {
           return link.get() != bypass && link->last_used > since;
         });
}

void TransportImpl::unreachable(RaftId id) {
  {
    const std::lock_guard lock(mutex_);
    const auto peer = peers_.find(id);
    if (peer == peers_.end()) return;
    const SteadyTime now = std::chrono::steady_clock::now();
    if (now - peer->second.unreachable_told < Milliseconds(100)) return;
    peer->second.unreachable_told = now;
  }
  net::post(context_, while_open([this, id] {
              if (handlers_.on_unreachable) handlers_.on_unreachable(id);
            }));
}

// ---- calls: the asking side

void TransportImpl::call(const std::string& addr, CallType type, std::string payload, Patience patience,
                         std::function<void(Result<std::string>)> done) {
  ++state_->posted_calls;
  net::post(context_, [this, state = state_, addr, type, payload = std::move(payload), patience = std::move(patience),
                       done = std::move(done)]() mutable {
    --state->posted_calls;
    if (state->closed) return done(fail_without_effect(Errc::Closed, "node is stopping"));
    if (type == CallType::ReadRound || type == CallType::Sql || type == CallType::Transaction) check_oldest_callers();
    TransportImpl& carrier = type == CallType::ReadRound ? main_ : *this;
    carrier.add_call({.caller = this,
                      .addr = addr,
                      .type = type,
                      .payload = std::move(payload),
                      .patience = std::move(patience),
                      .done = std::move(done)});
  });
}

void TransportImpl::add_call(Call&& call) {
  std::uint32_t id = ++next_call_;
  while (id == 0 || calls_.contains(id)) id = ++next_call_;
  const SteadyTime now = call.begun = std::chrono::steady_clock::now();
  // No election tells us that the receiver of these has stopped responding.
  call.patience.probes |= call.type == CallType::Hrana || call.type == CallType::Relay;
  if (call.patience.probes && call.patience.canceled) call.probe_at = now + kProbeEvery;
  watch(calls_.emplace(id, std::move(call)).first->second, now);
  begin_call(id);
}

std::vector<std::uint32_t> TransportImpl::calls_of(const TransportImpl& caller) const {
  std::vector<std::uint32_t> ids;
  for (const auto& [id, call] : calls_)
    if (call.caller == &caller) ids.push_back(id);
  return ids;
}

// One timer serves all calls, because nearly all of them end long before anything is due.
void TransportImpl::watch(const Call& call, SteadyTime now) {
  SteadyTime due = call.patience.deadline;
  if (call.patience.canceled) due = std::min(due, now + kCallerLook);
  if (due >= check_at_) return;
  call_timer_->expires_at(check_at_ = due);
  call_timer_->async_wait(while_open([this](const error_code& error) {
    if (!error) check_calls();
  }));
}

void TransportImpl::check_calls() {
  check_at_ = SteadyTime::max();
  const SteadyTime now = std::chrono::steady_clock::now();
  std::vector<std::uint32_t> ids;  // ending a call changes calls_
  for (const auto& [id, call] : calls_) ids.push_back(id);
  for (const std::uint32_t id : ids) {
    const auto found = calls_.find(id);
    if (found == calls_.end()) continue;
    Call& call = found->second;
    if (now >= call.patience.deadline) {
      abandon_call(id, {Errc::Timeout, "i/o timeout"});
      continue;
    }
    check_caller(id);
    if (now >= call.probe_at) probe_receiver(call.addr);
    watch(call, now);
  }
}

void TransportImpl::check_caller(std::uint32_t id) {
  Call& call = calls_.at(id);
  if (!call.link || !call.patience.canceled || !call.patience.canceled()) return;
  call.patience.canceled = nullptr;
  tell_abandoned(id);
}

// A client that gives up a long write may query immediately. The leader must then know that it has left.
void TransportImpl::check_oldest_callers() {
  constexpr int kCheckedMax = 64;
  const SteadyTime long_ago = std::chrono::steady_clock::now() - kLongCall;
  auto call = calls_.begin();
  for (int checked = 0; checked < kCheckedMax && call != calls_.end() && call->second.begun < long_ago; ++checked) {
    const std::uint32_t id = call->first;
    check_caller(id);
    call = calls_.upper_bound(id);
  }
}

// Ends the calls with Patience::probes if their receiver does not respond to another one in time.
void TransportImpl::probe_receiver(const std::string& addr) {
  if (std::exchange(pools_[addr].probing, true)) return;
  const SteadyTime sent = std::chrono::steady_clock::now();
  const auto responded = [this, state = state_, addr](const Result<std::string>& response) {
    if (state->closed) return;
    pools_[addr].probing = false;
    const bool silent = !response && response.error().code == Errc::Timeout;
    std::vector<std::uint32_t> ended;
    for (auto& [id, call] : calls_) {
      if (call.addr != addr || call.probe_at == SteadyTime::max()) continue;
      call.probe_at = std::chrono::steady_clock::now() + kProbeEvery;
      if (silent) ended.push_back(id);
    }
    for (const std::uint32_t id : ended) abandon_call(id, {Errc::Unreachable, "i/o timeout"});
  };
  call(addr, CallType::NodeMeta, {}, Patience{.deadline = sent + kProbeTime}, responded);
}

void TransportImpl::begin_call(std::uint32_t id) {
  Call& call = calls_.at(id);
  Pool& pool = pools_[call.addr];
  for (const auto& link : pool.links)
    if (link->queued() < kCallLinkBusy) return send_call(id, link);
  if (static_cast<int>(pool.links.size()) + pool.dialing >= kCallLinksMax && !pool.links.empty()) {
    const auto least = std::ranges::min_element(pool.links, {}, [](const auto& link) { return link->queued(); });
    return send_call(id, *least);
  }
  pool.waiting.push_back(id);
  const SteadyTime now = std::chrono::steady_clock::now();
  if (pool.dialing > 0 && now < pool.dialed_at + kRedialAfter) return;
  pool.dialed_at = now;
  ++pool.dialing;
  if (std::exchange(pool.ended, false)) metrics_.counter("cluster", "num_client_force_new_conn").add();
  dial(call.addr, options_.connect_timeout,
       [this, addr = call.addr](const DialError& error, std::shared_ptr<Link> link) {
         call_dialed(addr, error, std::move(link));
       });
}

void TransportImpl::call_dialed(const std::string& addr, const DialError& error, std::shared_ptr<Link> link) {
  Pool& pool = pools_[addr];
  --pool.dialing;
  const std::vector<std::uint32_t> waiting = std::exchange(pool.waiting, {});
  if (!link) {
    const Cause cause = error.code == net::error::connection_refused ? Cause::ConnectionRefused : Cause::Unspecified;
    for (const std::uint32_t id : waiting)
      finish_call(id, fail({.code = Errc::Unreachable, .detail = error.text, .cause = cause}));
    return;
  }
  std::weak_ptr<Link> weak = link;
  link->reader.set_limit(kMessageMax);
  link->on_frame = [this](MessageFrame&& frame) {
    if (frame.type != FrameType::Response) return false;
    finish_call(frame.stream, decode_response(frame.payload));
    return true;
  };
  link->on_end = [this, addr, weak](const error_code&, const std::string& why) {
    if (auto ended = weak.lock()) call_link_ended(addr, ended, why);
  };
  if (!options_.tls_client) link->start();  // else it was for the handshake
  link->end_when_silent(kRaftSilence);
  std::string hello;
  append_frames(hello, FrameType::Hello, 0, encode(Hello{Channel::Call, 0, self_, {}, {}, 0, database_}));
  link->send(std::move(hello), kMessageMax);
  pool.links.push_back(link);
  {
    const std::lock_guard lock(mutex_);
    stats_[addr] = {addr, 0, static_cast<int>(pool.links.size()), 64};
  }
  for (const std::uint32_t id : waiting)
    if (calls_.contains(id)) send_call(id, link);
}

void TransportImpl::send_call(std::uint32_t id, const std::shared_ptr<Link>& link) {
  Call& call = calls_.at(id);
  const auto left =
      std::chrono::duration_cast<Milliseconds>(call.patience.deadline - std::chrono::steady_clock::now()).count();
  if (left <= 0) return finish_call(id, fail(Errc::Timeout, "i/o timeout"));
  const bool keep = call.type == CallType::NodeMeta;  // may be sent again on a fresh connection
  const bool is_own = call.caller == this;
  CallRequest request{call.type, static_cast<std::uint64_t>(left), keep ? call.payload : std::move(call.payload),
                      is_own ? 0 : call.caller->database_};
  call.link = link;
  const bool more_may_follow = !is_own || state_->posted_calls != 0;
  if (!send_request(*link, id, std::move(request), more_may_follow ? Link::When::Soon : Link::When::Now))
    finish_call(id, fail_without_effect(Errc::Busy, "too many requests are queued for " + call.addr));
}

void TransportImpl::call_link_ended(const std::string& addr, const std::shared_ptr<Link>& link,
                                    const std::string& why) {
  std::erase(pools_[addr].links, link);
  if (link->heard) pools_[addr].ended = true;  // a process that is exiting can still accept the replacement
  {
    const std::lock_guard lock(mutex_);
    stats_[addr] = {addr, 0, static_cast<int>(pools_[addr].links.size()), 64};
  }
  std::vector<std::uint32_t> affected;
  for (const auto& [id, call] : calls_)
    if (call.link == link) affected.push_back(id);
  const std::string text = "read tcp " + link->local() + "->" + link->remote() + ": " + why;
  // A server that refuses our certificate says so after we have sent: nothing of it was looked at.
  const bool refused = !link->heard && link->tls_end() == TlsEnd::PeerAlert;
  for (const std::uint32_t id : affected) {
    Call& call = calls_.at(id);
    if (call.type == CallType::NodeMeta && !refused && !std::exchange(call.retried, true)) {
      call.link.reset();
      begin_call(id);
    } else {
      finish_call(id, refused ? fail_without_effect(Errc::Unreachable, why) : fail(Errc::Closed, text));
    }
  }
}

void TransportImpl::finish_call(std::uint32_t id, Result<std::string> result) {
  const auto found = calls_.find(id);
  if (found == calls_.end()) return;  // too late: timed out or canceled
  if (!result && !found->second.link) result.error().effect = WriteEffect::None;  // it was never sent
  auto done = std::move(found->second.done);
  const log::InScope entered(found->second.caller->scope_);
  calls_.erase(found);
  done(std::move(result));
}

// Versions that don't know this answer so, on a stream that nobody listens to any more.
void TransportImpl::tell_abandoned(std::uint32_t id) {
  const std::shared_ptr<Link> link = calls_.at(id).link;
  if (!link) return;  // not sent yet
  send_request(*link, id, {CallType::Abandon, 1, {}}, Link::When::Now);
}

void TransportImpl::abandon_call(std::uint32_t id, Error why) {
  tell_abandoned(id);
  finish_call(id, fail(std::move(why)));
}

void TransportImpl::cancel_calls(const std::string& addr, When when) {
  net::post(context_, while_open([this, addr, when] {
              const auto cancel_in = [&](TransportImpl& carrier) {
                for (const std::uint32_t id : carrier.calls_of(*this)) {
                  Call& call = carrier.calls_.at(id);
                  if (call.addr != addr || !is_for_leader(call.type)) continue;
                  if (when == When::IfSilent)
                    call.probe_at = std::min(call.probe_at, std::chrono::steady_clock::now() + kProbeEvery);
                  else
                    carrier.abandon_call(id, {Errc::Canceled, "leadership changed"});
                }
              };
              cancel_in(*this);
              if (this != &main_) cancel_in(main_);
            }));
}

std::string TransportImpl::heard_at(RaftId id) const {
  const std::lock_guard lock(mutex_);
  const auto peer = peers_.find(id);
  return peer == peers_.end() ? std::string() : peer->second.heard_addr;
}

std::vector<Transport::PoolStats> TransportImpl::pool_stats() const {
  const std::lock_guard lock(mutex_);
  std::vector<PoolStats> out;
  for (const auto& [addr, stats] : stats_)
    if (stats.open > 0) out.push_back(stats);
  return out;
}

}  // namespace

Result<std::unique_ptr<Transport>> Transport::listen(const Options& options, Metrics& metrics) {
  auto port = std::make_shared<Port>(options, metrics);
  RQ_CHECK(port->bind());
  return std::unique_ptr<Transport>(
      std::make_unique<TransportImpl>(std::move(port), nullptr, 0, options.self, metrics));
}

std::unique_ptr<Transport> Transport::for_database(Transport& main, std::uint64_t database, RaftId self,
                                                   Metrics& metrics) {
  RQ_ASSERT(database != 0);
  auto& carrier = dynamic_cast<TransportImpl&>(main);
  return std::make_unique<TransportImpl>(carrier.port(), &carrier, database, self, metrics);
}

}  // namespace rq::transport
