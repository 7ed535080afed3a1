// Node: this server in its cluster. It gives SQL requests to its Dispatcher, passes Raft's messages on, and
// holds the parts that do the rest: each says in its own header what it does.
//
// Threads: public functions from any thread unless said otherwise. The loop `cluster`: parked requests, and whatever
// the parts look after now and then. Lifetime: made before the store is open (HTTP answers "store not open" until
// open() was called); the transport must have stopped before it ends.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "auth/authority.h"
#include "base/clock.h"
#include "base/loop.h"
#include "base/metrics.h"
#include "cluster/founding_calls.h"
#include "cluster/handover.h"
#include "cluster/membership.h"
#include "cluster/peer_door.h"
#include "cluster/reaper.h"
#include "database/image_exchange.h"
#include "database/message_counts.h"
#include "database/proof.h"
#include "database/readiness.h"
#include "database/result_relay.h"
#include "http/backend.h"
#include "journal/journal.h"
#include "store/store.h"
#include "transaction/transactions.h"
#include "transport/transport.h"

namespace rq::database {

class ClientTransfers;

struct Identity {
  std::string node_id;
  RaftId raft_id;
  std::string raft_addr;  // advertised
  std::string api_addr;   // advertised, host:port
  bool https = false;
  bool read_replica = false;
  std::string version = "10";
};

struct NodeOptions {
  cluster::ReapLimits reap;
  // -raft-heartbeat-timeout: who was heard within it is there
  std::chrono::nanoseconds contact = std::chrono::seconds(1);
  bool shut_down_when_removed = false;
  bool foreign_keys = false;   // -fk: the cluster is to enforce them
  bool wants_changes = false;  // this node has a use for them: the cluster is to capture what changes
  ImageOptions images;
  ProofOptions proof;
  // As whom this node announces itself where users must say who they are (-join-as); may be null.
  std::function<session::Credentials()> credentials;
  // These two may be null. cluster::MemberOperations::BeforeRemoval; and what else /readyz waits for, empty if nothing.
  std::function<void(const std::string&, std::function<void(Result<>)>)> before_removal;
  std::function<std::string()> unready;
  cluster::Backlog backlog;  // may be null
};

class Node final : public http::Backend, public replica::Replica::Events {
 public:
  // `on_net_thread(i, work)` runs work on the HTTP server's net thread i.
  using NetPoster = std::function<void(unsigned, std::function<void()>)>;

  Node(Identity identity, transport::Transport& transport, auth::Authority* authority, Clock& clock, Metrics& metrics);
  ~Node() override;

  void set_net_poster(NetPoster poster) { net_poster_ = std::move(poster); }  // before the HTTP server takes requests
  // Called on the raft thread when the membership record or the leader has changed. Before the store starts.
  void set_observer(std::function<void()> observer) { observer_ = std::move(observer); }
  // Responds to /readyz?stop. Before the HTTP server takes requests.
  void set_stop_check(std::function<void(http::ReplyFn)> check) { stop_check_ = std::move(check); }
  transport::Transport::Handlers handlers();                                  // for the transport; call once
  // The store is started; from now on requests are served. Once.
  void open(store::Store& store, const NodeOptions& options);
  void cancel_waits() { membership_.stop_waits(); }  // a stop signal: View::wait_until() ends
  void announce_stop();                              // /readyz fails from now on
  // As Draining::await().
  void await_transactions(SteadyTime opened_by, SteadyTime deadline, transaction::Transactions::Leftovers leftovers);
  void hurry_backlog();                     // cluster::MemberOperations
  void await_backlog(SteadyTime deadline);  // of a leader that is about to stop; before stop_parking()
  void stop_parking() { parking_ = false; }  // a stop has begun: who waits for a leader is told that there is none
  // Runs `retry` after a short pause. Drops it instead if the node stops, or has had no leader for routing::kWaitMax.
  void park(std::function<void()> retry);
  // As cluster::Departure::leave(); before close().
  Result<> leave(const session::Credentials& credentials, std::chrono::nanoseconds moves_max);
  void close();  // before the store stops; parked requests fail. Twice is fine

  cluster::View& view() { return membership_; }
  const cluster::View& view() const { return membership_; }
  replica::MembershipRecord record() const { return membership_.record(); }
  void attach(replica::Attachments next, replica::ConfDone done);  // as replica::Driver::attach()
  cluster::PeerDoor& door() { return door_; }  // where parts add what they answer to other nodes
  ResultRelay& relay() { return relay_; }
  cluster::FoundingCalls& founding_calls() { return founding_calls_; }
  store::Store* store_if_open() const;
  const ImageExchange* images() const;       // null: the store isn't open
  const ClientTransfers* transfers() const;  // null: the store isn't open
  ProofValue poll_agreed_scrub();            // proof.h; index 0 while the store is not open
  // Changes, from wherever there are any (journal_exchange.h). Null: the store isn't open.
  journal::Journal* journal() const;
  std::optional<Obstacle> unready() const;  // why /readyz fails without asking the leader
  bool is_current() const;                  // as !unready(), but only about this database's copy
  const session::RequestTimes& request_times() const { return request_times_; }
  // What was agreed on takes a new start of the process: the caller's matter.
  bool wants_new_start() const;
  // Why this node serves little or nothing until its process is replaced; /readyz says it.
  void set_disk_failure(std::string why);
  // What a recovery with peers.json is waiting for, reported by /readyz; empty: nothing.
  void set_recovery_obstacle(std::string why);
  // This node requests no votes while its log ends before `floor` (recovery_rules.h). Call before the store starts.
  void set_election_floor(replica::LogPoint floor) { election_floor_ = floor; }

  const Identity& identity() const { return identity_; }
  const transport::Transport& transport() const { return transport_; }
  transport::Transport& transport() { return transport_; }
  const MessageCounts& sent() const { return sent_; }
  Clock& clock() const { return clock_; }
  Metrics& metrics() const { return metrics_; }

  // http::Backend
  void sql(std::shared_ptr<session::SqlCall> call) override;
  bool supports_sessions() const override;
  bool has_row_locks() const override;
  bool may_read(const session::Credentials& user) override;
  bool supports_packed_parameters() const override;
  bool enforces_foreign_keys() const override;
  bool has_leader() const override;
  void nodes(const http::NodesQuery& query, http::ReplyFn reply) override;
  void leader(bool pretty, std::chrono::nanoseconds timeout, http::ReplyFn reply) override;
  void step_down(std::string node_id, bool wait, const session::Routing& routing, http::ReplyFn reply) override;
  void remove_node(std::string node_id, const session::Routing& routing, http::ReplyFn reply) override;
  void snapshot(std::uint64_t trailing, http::ReplyFn reply) override;
  void reap(http::ReplyFn reply) override;
  void ready(const http::ReadyQuery& query, http::ReplyFn reply) override;
  void backup(const http::BackupQuery& query, const session::Routing& routing,
              std::function<void(http::BackupReply&&)> done) override;
  Result<std::string> leader_url() const override;
  Result<std::shared_ptr<http::UploadWriter>> begin_upload(const http::UploadOptions& options) override;
  Result<> may_boot() const override;
  void load_image(const pb::LoadImage& image, std::uint64_t if_version, const session::Routing& routing,
                  std::function<void(Result<Index> result, std::string served_by)> done) override;
  void proof(const http::ProofQuery& query, const session::Routing& routing, http::ReplyFn reply) override;

  // Replica::Events (raft thread; state_wanted(): apply thread)
  void send(std::vector<raft::Message>&& messages) override;
  void membership_changed(const replica::MembershipRecord& record, const raft::ConfState& conf) override;
  void role_changed(const raft::Status& status) override;
  void state_wanted(Index at_least) override;

 private:
  struct Parts;  // all that works on the store

  Parts* parts_if_open() const { return open_.load(std::memory_order_acquire); }
  std::optional<Obstacle> obstacle() const;
  void try_later(std::function<void()> work);
  bool on_net_thread(unsigned thread, std::function<void()> work) const;  // false: there is none
  routing::Cluster cluster_for_routing() const;
  void note_election(raft::Role role);
  bool had_leader_within(std::chrono::nanoseconds time) const { return clock_.now() < had_leader_at_.load() + time; }
  void wake();
  Pause pass();
  void receive(std::vector<raft::Message>&& messages);

  const Identity identity_;
  transport::Transport& transport_;
  Clock& clock_;
  Metrics& metrics_;
  NetPoster net_poster_;
  std::atomic<SteadyTime> had_leader_at_{SteadyTime::min()};  // when it last lost one, or restarted in a cluster
  raft::Role role_ = raft::Role::Follower;                    // of the raft thread
  std::atomic<bool> leaving_{false}, parking_{true};
  std::function<void()> observer_;        // may be null
  std::function<std::string()> unready_;  // from open() on
  std::function<void(http::ReplyFn)> stop_check_;
  session::RequestTimes request_times_{clock_};
  MessageCounts sent_;
  replica::LogPoint election_floor_;
  cluster::Membership membership_;
  cluster::PeerDoor door_;
  cluster::FoundingCalls founding_calls_;
  ResultRelay relay_;
  std::unique_ptr<Parts> parts_;       // until the end: late answers may refer to them
  std::atomic<Parts*> open_{nullptr};  // parts_ while the store is open

  mutable std::mutex mutex_;  // guards all below
  std::vector<std::function<void()>> waiting_for_leader_;
  std::string disk_failure_;  // empty: none
  std::string recovery_obstacle_;
  bool stopping_ = false;
  Loop loop_{{"cluster"}, [this] { return pass(); }};
};

}  // namespace rq::database
