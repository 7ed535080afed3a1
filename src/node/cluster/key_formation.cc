#include "cluster/key_formation.h"

#include "base/go_text.h"
#include "base/log.h"
#include "cluster/founding_file.h"

namespace rq::cluster {
namespace {

using discovery::LeaderKey;
using discovery::LeaderNote;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr auto kAnswer = seconds(5);  // of the store
constexpr milliseconds kPause(1000);
constexpr std::uint64_t kJitter = 500;     // ms: nodes that were started together don't ask together
constexpr auto kStaleAfter = seconds(15);  // elections are over long before
constexpr auto kSayAgain = seconds(30);
constexpr const char* kComponent = "disco";

}  // namespace

net::Patience KeyFormation::patience() const {
  return {.deadline = clock_.now() + kAnswer, .canceled = [this] { return view_.stopping(); }};
}

Result<> KeyFormation::run() {
  log::info(kComponent, "no preexisting nodes, registering with discovery service");
  const auto in_cluster = [this] { return view_.has_leader() && view_.conf().contains(view_.self().raft_id); };
  while (!view_.stopping()) {
    RQ_TRY(const Turn done, in_cluster() ? Result<Turn>(Turn::Member) : turn());
    if (done == Turn::Member) return remove_founding(disk_, data_dir_);
    if (done == Turn::Wait)
      (void)view_.wait_until(clock_.now() + kPause + milliseconds(rng_.next() % kJitter), in_cluster);
  }
  return fail(Errc::Canceled, "failed to join cluster: join operation canceled");
}

Result<KeyFormation::Turn> KeyFormation::turn() {
  const Result<std::optional<LeaderKey::Found>> key = key_.read(patience());
  if (!key) {
    if (key.error().code == Errc::Corrupt)
      say("key " + key_.name() + " does not name a leader (" + key.error().detail +
          "); if nothing else uses the key, remove it: " + key_.removal_command());
    else if (key.error().code != Errc::Canceled)
      say("failed to get leader: " + key.error().text());
    return Turn::Wait;
  }
  if (!*key) return create();
  const LeaderNote& leader = (*key)->note;
  RQ_TRY(const std::optional<Founding> promise, read_founding(disk_, data_dir_));
  if (promise && promise->cluster_id == leader.cluster_id && !view_.self().read_replica) {
    log::info("rqlited", "node registered as leader using discovery service");
    RQ_CHECK(actions_.found(promise->cluster_id));
    return Turn::Member;
  }
  return join(leader);
}

Result<KeyFormation::Turn> KeyFormation::create() {
  const replica::Member& self = view_.self();
  if (self.read_replica) {
    say("waiting for a cluster: there is no key " + key_.name() + " yet, and a read replica cannot bootstrap one");
    return Turn::Wait;
  }
  RQ_TRY(std::optional<Founding> promise, read_founding(disk_, data_dir_));
  if (!promise) {
    promise = Founding{.cluster_id = rng_.next() | 1,
                       .founder = self.raft_id,
                       .members = {{self.raft_id, self.node_id, self.raft_addr}}};
    RQ_CHECK(write_founding(disk_, data_dir_, *promise));
  }
  const Result<bool> created = key_.create({.node_id = self.node_id,
                                            .api_url = self.api_url(),
                                            .raft_addr = self.raft_addr,
                                            .cluster_id = promise->cluster_id},
                                           patience());
  if (created) return Turn::Again;
  if (created.error().code != Errc::Canceled) say("failed to initialize as Leader: " + created.error().text());
  return Turn::Wait;
}

Result<KeyFormation::Turn> KeyFormation::join(const LeaderNote& leader) {
  const SteadyTime now = clock_.now();
  const bool names_self = leader.raft_addr == view_.self().raft_addr;
  if (leader != tried_) {
    tried_ = leader;
    silent_since_ = say_stale_at_ = now;
    if (!names_self) log::info("rqlited", "discovery service returned " + leader.raft_addr + " as join address");
  }
  if (names_self) {
    say("key " + key_.name() +
        " names this node, which has no data any more: waiting for its cluster to elect another leader");
    say_stale(leader, "without data");
    return Turn::Wait;
  }
  const Result<> joined = actions_.join(leader.raft_addr);
  if (joined) {
    log::info("rqlited", "successfully joined cluster at " + leader.raft_addr);
    return Turn::Member;
  }
  if (joined.error().code == Errc::Canceled) return Turn::Wait;
  say("failed to join cluster at " + leader.raft_addr + ": " + joined.error().text() +
      (joined.error().code == Errc::Unauthorized ? " (check that -join-as names a user with permission to join)" : ""));
  // whoever refuses isn't silent
  if (joined.error().code == Errc::BadRequest || joined.error().code == Errc::Unauthorized)
    silent_since_ = clock_.now();
  say_stale(leader, "silent");
  return Turn::Wait;
}

// A key that nobody looks after keeps new nodes waiting for ever.
void KeyFormation::say_stale(const LeaderNote& leader, const std::string& why) {
  const SteadyTime now = clock_.now();
  if (now - silent_since_ < kStaleAfter || now < say_stale_at_) return;
  say_stale_at_ = now + kSayAgain;
  log::warn(kComponent, "key " + key_.name() + " names " + leader.node_id + " at " + leader.raft_addr + ", " + why +
                            " for " + go_duration_text(std::chrono::duration_cast<seconds>(now - silent_since_)) +
                            "; if that cluster is gone for good: " + key_.removal_command());
}

// What stays the same is said now and then.
void KeyFormation::say(const std::string& text) {
  const SteadyTime now = clock_.now();
  if (text == said_ && now - said_at_ < kSayAgain) return;
  said_ = text;
  said_at_ = now;
  log::warn(kComponent, text);
}

}  // namespace rq::cluster
