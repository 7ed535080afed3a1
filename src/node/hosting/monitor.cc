#include "hosting/monitor.h"

#include <algorithm>
#include <array>

#include "base/log.h"
#include "base/strings.h"
#include "cluster/peer_call.h"
#include "cluster/replies.h"
#include "coordination/once.h"

namespace rq::hosting {
namespace {

constexpr auto kInterval = std::chrono::seconds(1);
constexpr auto kJoiningInterval = std::chrono::milliseconds(100);
constexpr auto kResponseTime = std::chrono::seconds(2);
constexpr auto kCatchUpTime = std::chrono::milliseconds(200);  // for a follower to get what was committed a moment ago
constexpr auto kTransferAgain = std::chrono::seconds(5);
constexpr auto kMicrosecond = std::chrono::microseconds(1);
constexpr int kPassesBeforeLog = 5;
// The causes of the other findings have log lines of their own.
constexpr auto kLoggedCodes = std::to_array<std::string_view>(
    {"removed", "disk_full", "disk_low", "disk_slow", "descriptors", "certificate", "users_differ", "auth_differs",
     "awaits_rebuild", "not_restored", "few_voters", "no_backups", "storage_missing", "storage_failing",
     "storage_not_shared"});

}  // namespace

void Monitor::start(const Process& process, Database& main, Databases& databases, auth::Authority* users) {
  process_ = &process;
  main_ = &main;
  databases_ = &databases;
  collector_.emplace(process, main, databases, users);
  main.node().door().add<pb::health::Request>(
      {.type = transport::CallType::Health,
       .serve = [this](pb::health::Request& request, const cluster::PeerDoor::Responder& responder) {
         loop_.post([this, request, arrived = now(), responder] { serve(request, arrived, responder); });
       }});
  main.node().set_stop_check([this](const http::ReplyFn& reply) {
    const coordination::Once<http::TextReply> once([reply](Result<http::TextReply> text) {
      reply(text ? *std::move(text) : cluster::text_reply(503, "[+]node ok\n[+]stop not ok: the node is stopping"));
    });
    loop_.post([this, once] {
      check_stop(std::make_shared<const health::Node>(read_own({})), now() + kCatchUpTime,
                 [once](http::TextReply&& text) { once(std::move(text)); });
    });
  });
  loop_.wake();
}

SteadyTime Monitor::pass() {
  if (now() < next_pass_) return next_pass_;
  own_ = std::make_shared<const health::Node>(read_own({}));
  collector_->follow_trends(*own_);
  const std::vector<replica::Member> members = others();
  {
    const std::lock_guard lock(mutex_);
    const auto has_left = [&members](const auto& peer) {
      return std::ranges::count(members, peer.first, &replica::Member::raft_id) == 0;
    };
    std::erase_if(peers_, has_left);
    std::erase_if(round_trips_, has_left);
  }
  publish_users();
  for (const replica::Member& member : members)
    if (asking_.insert(member.raft_id).second) ask(member, false, [this, id = member.raft_id] { asking_.erase(id); });
  const health::Cluster cluster = with_peers(own_);
  share_disk_space(cluster);
  avoid_nodes_without_archive(cluster);
  distant_ = health::is_distant(cluster);
  degraded_ = distant_ || health::is_poor_leader(*own_);
  // A distant node waits for one pass, so that the coordinator hears of it first and does not return a leadership.
  if ((own_->avoids_leading() || (distant_ && own_->distant()) || health::lacks_archive(*own_)) && !stopping_)
    give_up_leadership();
  const bool is_member = !main_->node().view().members().empty();
  if (is_member) log_changes(diagnose(cluster));
  return next_pass_ = now() + (is_member ? kInterval : kJoiningInterval);
}

health::Node Monitor::read_own(const Collector::Scope& scope) {
  health::Node node = collector_->read(scope);
  node.set_distant(distant_);
  const std::lock_guard lock(mutex_);
  for (const auto& [peer, round_trips] : round_trips_) *node.add_links() = round_trips.link();
  return node;
}

// ---- the exchange

void Monitor::serve(const pb::health::Request& request, SteadyTime arrived,
                    const cluster::PeerDoor::Responder& responder) {
  health::Node node = request.fresh() || !own_ ? read_own({.fresh_files = true}) : *own_;
  for (health::Database& database : *node.mutable_databases()) {
    if (!database.has_copy()) continue;
    database.mutable_copy()->clear_counters();
    if (stopping_) database.mutable_copy()->set_current(false);
  }
  // The sender compares these with its own values of this moment.
  collector_->read_disk(*node.mutable_disk());
  node.set_wall_ms(unix_ms(process_->clock.wall()));
  const std::shared_ptr<const pb::health::Access> users = collector_->users();
  node.mutable_access()->clear_expiring();
  node.mutable_access()->set_digest(users->digest());
  node.mutable_access()->set_admits_strangers(users->admits_strangers());
  if (users->digest() != request.users_digest()) *node.mutable_access()->mutable_users() = users->users();
  node.set_response_us((now() - arrived) / kMicrosecond);
  responder->reply(node.SerializeAsString());
}

void Monitor::call(const replica::Member& member, bool fresh, const pb::health::Access& own_users, StatusFn done) {
  pb::health::Request request;
  cluster::fill(*request.mutable_reader(), main_->node().view());
  request.set_fresh(fresh);
  request.set_users_digest(own_users.digest());
  main_->transport().call(member.raft_addr, transport::CallType::Health, request.SerializeAsString(),
                          now() + kResponseTime, std::move(done));
}

void Monitor::request_status(const replica::Member& member, StatusFn done) {
  call(member, /*fresh=*/false, *collector_->users(), std::move(done));
}

void Monitor::ask(const replica::Member& member, bool fresh, std::function<void()> done) {
  const std::shared_ptr<const pb::health::Access> users = collector_->users();
  call(member, fresh, *users, [=, this, sent = now(), done = std::move(done)](Result<std::string> response) {
    loop_.post([=, this, took = now() - sent, response = std::move(response)] {
      heard(member, response, *users);
      if (!fresh) measured(member.raft_id, took);
      done();
    });
  });
}

void Monitor::heard(const replica::Member& member, const Result<std::string>& response,
                    const pb::health::Access& own_users) {
  Peer peer{.member = {.id = member.node_id, .raft_addr = member.raft_addr}};
  if (health::Node node; response && node.ParseFromString(*response)) {
    peer.member.clock_offset_ms = node.wall_ms() - unix_ms(process_->clock.wall());
    const io::DiskBudget::State disk = process_->disk_budget.measure();
    if (disk.capacity != 0 && node.disk().capacity() != 0) peer.member.room_advantage = node.disk().room() - disk.room;
    peer.users = std::make_shared<const health::DefaultDatabases::Users>(
        node.access().digest() == own_users.digest() ? own_users : node.access());
    peer.member.status = std::make_shared<const health::Node>(std::move(node));
  } else if (response) {
    peer.member.error = "its response is unreadable";
  } else if (response.error().code != Errc::Unsupported) {
    peer.member.error = cluster::no_answer_text(response.error());
    peer.member.refuses = response.error().code == Errc::Unauthorized;
  }
  {
    const std::lock_guard lock(mutex_);
    peers_[member.raft_id] = std::move(peer);
  }
  removed_ = health::is_removed(with_peers(own_));
  publish_users();
}

void Monitor::measured(RaftId peer, std::chrono::nanoseconds call) {
  const std::lock_guard lock(mutex_);
  if (const std::shared_ptr<const health::Node>& status = peers_.at(peer).member.status)
    round_trips_[peer].add((call / kMicrosecond) - status->response_us(), *own_, *status);
}

void Monitor::publish_users() {
  health::DefaultDatabases::ByNode users;
  for (const auto& [raft_id, peer] : peers_)
    if (peer.users) users.emplace(peer.member.id, peer.users);
  default_databases_.set(std::move(users));
}

std::vector<replica::Member> Monitor::others() const {
  std::vector<replica::Member> members = main_->node().view().members();
  const database::Identity& self = main_->node().identity();
  std::erase_if(members, [&self](const replica::Member& member) {
    return member.raft_id == self.raft_id || member.node_id == self.node_id;
  });
  return members;
}

health::Cluster Monitor::with_peers(std::shared_ptr<const health::Node> own) const {
  const database::Identity& self = main_->node().identity();
  health::Cluster cluster{.now = process_->clock.wall(),
                          .members = {{.id = self.node_id, .raft_addr = self.raft_addr, .status = std::move(own)}}};
  const std::vector<replica::Member> members = others();
  const std::lock_guard lock(mutex_);
  for (const replica::Member& member : members) {
    const auto peer = peers_.find(member.raft_id);
    health::Member& added = cluster.members.emplace_back(peer != peers_.end() ? peer->second.member : health::Member());
    added.id = member.node_id;
    added.raft_addr = member.raft_addr;
    added.votes = !member.read_replica;
  }
  return cluster;
}

// ---- for requests

health::Cluster Monitor::recent(std::string_view only) {
  return with_peers(std::make_shared<const health::Node>(read_own({.requests = true, .only = only})));
}

void Monitor::survey(std::function<void(const Result<health::Cluster>&)> done) {
  loop_.post([this, once = coordination::Once<health::Cluster>(std::move(done))] {
    const std::vector<replica::Member> members = others();
    const auto finish = [this, once, waiting = std::make_shared<std::size_t>(members.size() + 1)] {
      if (--*waiting == 0) once(with_peers(std::make_shared<const health::Node>(read_own({.fresh_files = true}))));
    };
    for (const replica::Member& member : members) ask(member, true, finish);
    finish();
  });
}

void Monitor::check_stop(const std::shared_ptr<const health::Node>& before, SteadyTime until,
                         const http::ReplyFn& reply) {
  survey([=, this](const Result<health::Cluster>& cluster) {
    if (!cluster) return;  // the last copy of `reply` responds
    const health::Names names = needing_self(*cluster, *before);
    if (names.empty()) return reply(cluster::text_reply(200, "[+]node ok\n[+]stop ok"));
    if (now() < until && needing_self(*cluster, {}).empty()) return check_stop(before, until, reply);
    reply(cluster::text_reply(
        503,
        "[+]node ok\n[+]stop not ok: without this node, these databases have no current quorum: " + joined(names)));
  });
}

// ---- consequences

void Monitor::for_each_open(const health::Cluster& cluster, const Visit& visit) {
  const auto visit_if_open = [&](Database& database) {
    const health::Database* const status = cluster.self().database(database.info().name);
    if (status == nullptr) return;
    database.if_open([&] {
      const log::InScope entered(database.log_scope());
      visit(database, *status);
    });
  };
  visit_if_open(*main_);
  for (const std::shared_ptr<Database>& database : databases_->open_here()) visit_if_open(*database);
}

void Monitor::share_disk_space(const health::Cluster& cluster) {
  const bool may_transfer = now() >= transfer_at_;
  for_each_open(cluster, [&](Database& database, const health::Database& status) {
    database.store()->disk_share()->set_quorum_advantage(quorum_advantage(cluster, status));
    const std::string successor = may_transfer ? roomier_leader(cluster, status) : "";
    if (successor.empty()) return;
    transfer_at_ = now() + kTransferAgain;
    log::warn("health", "transferring the leadership to node " + successor + ", because this node's disk is full");
    database.node().step_down(successor, /*wait=*/false, {}, [](http::TextReply&&) {});
  });
}

// If all nodes are stopping, such a leader would acknowledge writes that nobody archives.
void Monitor::avoid_nodes_without_archive(const health::Cluster& cluster) {
  std::set<std::string> ids;
  for (const health::Member& member : cluster.members)
    if (member.status && health::lacks_archive(*member.status) && !health::lacks_archive(*own_)) ids.insert(member.id);
  for_each_open(cluster, [&ids](Database& database, const health::Database&) { database.avoid_successors(ids); });
}

// The statuses must be fresh: the former leader may have transferred its leadership because it is shutting down.
void Monitor::give_up_leadership() {
  if (!giving_up_.expired() || !health::leads_any(*own_)) return;
  const auto attempt = std::make_shared<bool>();
  giving_up_ = attempt;
  survey([this, attempt, before = own_](const Result<health::Cluster>& cluster) {
    if (!cluster) return;
    for_each_open(*cluster, [&](Database& database, const health::Database& status) {
      const std::string successor = better_leader(*cluster, status, *before);
      if (successor.empty()) return;
      const char* const reason = before->avoids_leading()         ? "of -raft-avoid-leader"
                                 : health::lacks_archive(*before) ? "this node lacks the history archive"
                                                                  : "this node is far from a quorum";
      log::info("health", "transferring the leadership to node " + successor + ", because " + reason);
      database.node().step_down(successor, /*wait=*/true, {}, [attempt](http::TextReply&&) {});
    });
  });
}

void Monitor::log_changes(const health::Findings& findings) {
  std::map<std::string, int> seen;
  for (const health::Finding& finding : findings) {
    const bool is_of_another = !finding.node.empty() && finding.node != own_->id();
    if (finding.level == health::Finding::Level::Ok || is_of_another ||
        std::ranges::count(kLoggedCodes, finding.code) == 0)
      continue;
    const int passes = seen[finding.code] = std::min(passes_seen_[finding.code], kPassesBeforeLog) + 1;
    if (passes == kPassesBeforeLog) log::warn("health", finding.text + "; " + finding.advice);
  }
  for (const auto& [code, passes] : passes_seen_)
    if (passes >= kPassesBeforeLog && !seen.contains(code)) log::info("health", "the finding " + code + " has cleared");
  passes_seen_ = std::move(seen);
}

}  // namespace rq::hosting
