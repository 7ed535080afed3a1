// A model: three Replicators over a simplified Raft log, with crashes, partitions and lost messages at every step.
#include "access/replicator.h"

#include <gtest/gtest.h>

#include <array>
#include <random>

#include "base/log.h"

namespace rq::access {
namespace {

using std::chrono::milliseconds;
constexpr auto kMaxAge = std::chrono::seconds(4);

struct World;

struct Member final : Group {
  void restart();
  [[nodiscard]] bool admits(const std::string& hash) const {
    const auth::ReplicatedUsers::Version version = users->current();
    const auto account = version.access->accounts.find("app");
    return account != version.access->accounts.end() &&
           std::ranges::count(account->second.tokens, hash, &auth::Token::hash) != 0;
  }
  void store(const Stored& next) {
    disk = next;
    if (disk.version != 0) users->follow(disk.version, *disk.value);
  }

  [[nodiscard]] std::set<NodeId> members() const override { return {"0", "1", "2"}; }
  [[nodiscard]] std::optional<NodeId> leader() const override;
  [[nodiscard]] bool leads() const override;
  [[nodiscard]] bool upgraded() const override { return true; }
  [[nodiscard]] bool is_new() const override { return false; }
  [[nodiscard]] Stored stored() const override { return disk; }
  void commit(Stored next, std::function<void(Result<>)> done) override;
  void send(const NodeId& node, Call call, std::chrono::nanoseconds timeout, Reply done) override;
  void authorize(const pb::Credentials& /*user*/, std::function<void(Result<pb::Author>)> done) override { done({}); }
  [[nodiscard]] std::shared_ptr<const auth::CredentialStore> file() const override {
    return std::make_shared<auth::CredentialStore>(
        *auth::CredentialStore::parse(R"([{"username":"app","password":"a"}])"));
  }
  void later(std::chrono::nanoseconds delay, std::function<void()> work);  // unless it crashes first

  World* world = nullptr;
  NodeId id;
  int restarts = 0;
  bool isolated = false, disk_full = false;
  Stored disk;
  std::unique_ptr<auth::ReplicatedUsers> users;
  std::unique_ptr<Replicator> replicator;
};

struct World final : Clock {
  explicit World(unsigned seed) : random(seed), limited(seed % 2 == 0) {
    for (std::size_t i = 0; i < members.size(); ++i) {
      members.at(i).world = this;
      members.at(i).id = std::to_string(i);
      members.at(i).restart();
    }
  }
  [[nodiscard]] SteadyTime now() const override { return time; }
  [[nodiscard]] WallTime wall() const override { return {}; }
  bool one_in(unsigned count) { return random() % count == 0; }
  Member& any() { return members.at(random() % members.size()); }
  milliseconds latency() { return milliseconds(random() % 100); }

  void step() {
    time += milliseconds(50);
    while (!events.empty() && events.begin()->first <= time) events.extract(events.begin()).mapped()();
    for (Member& member : members) {
      if (!member.isolated && !member.disk_full && one_in(4)) member.store(committed);
      member.replicator->pass();
    }
  }
  void disturb() {
    if (one_in(150)) any().restart();
    if (one_in(60)) any().isolated = one_in(3);
    if (one_in(60)) any().disk_full = one_in(3);
    if (!one_in(40)) return;
    leader = &any();
    leader->store(committed);
  }
  void issue() {
    Change change;
    change.set_kind(Change::CREATE_TOKEN);
    change.set_id(++changes);
    change.set_name("app");
    change.set_token_hash(auth::token_hash(std::to_string(changes)));
    any().replicator->change(change, {},
                             [this, hash = change.token_hash()](const Result<Replicator::Outcome>& outcome) {
                               if (outcome) issued.push_back(hash);
                               if (!outcome && outcome.error().effect == WriteEffect::None) revoked[hash] = {};
                             });
  }
  void revoke() {
    const std::string hash = issued.back();
    issued.pop_back();
    Change change;
    change.set_kind(Change::REVOKE_TOKEN);
    change.set_id(++changes);
    change.set_name(auth::Token{hash}.id());
    any().replicator->change(change, {}, [this, hash](const Result<Replicator::Outcome>& outcome) {
      if (outcome) revoked[hash] = outcome->pending;
      EXPECT_TRUE(outcome || outcome.error().code == Errc::Timeout) << outcome.error().text();
    });
  }
  // Returns how often a pending member admits a revoked token.
  [[nodiscard]] int check() const {
    int admitted = 0;
    for (const auto& [hash, pending] : revoked)
      for (const Member& member : members) {
        if (!member.admits(hash)) continue;
        ++admitted;
        EXPECT_TRUE(pending.contains(member.id));
        EXPECT_NE(member.users->freshness(), auth::Freshness::Current);
        EXPECT_FALSE(limited && member.users->freshness() == auth::Freshness::Unconfirmed);
      }
    return admitted;
  }

  std::mt19937 random;
  const bool limited;  // by -access-max-age
  bool loses_messages = true;
  SteadyTime time;
  std::multimap<SteadyTime, std::function<void()>> events;
  std::array<Member, 3> members;
  Member* leader = members.data();
  Group::Stored committed;
  std::uint64_t changes = 0;
  std::vector<std::string> issued;
  std::map<std::string, std::set<NodeId>> revoked;  // or reported as never issued; with the pending members
};

void Member::restart() {
  ++restarts;
  users = std::make_unique<auth::ReplicatedUsers>([] {});
  replicator = std::make_unique<Replicator>(Replicator::Options{.max_age = kMaxAge * (world->limited ? 1 : 0)}, *this,
                                            users.get(), *world);
  store(disk);
}

std::optional<NodeId> Member::leader() const { return isolated ? std::nullopt : std::optional(world->leader->id); }

bool Member::leads() const { return world->leader == this && !isolated; }

void Member::later(std::chrono::nanoseconds delay, std::function<void()> work) {
  world->events.emplace(world->time + delay, [this, life = restarts, work = std::move(work)] {
    if (restarts == life) work();
  });
}

// An entry of a deposed leader may still be committed by the next one.
void Member::commit(Stored next, std::function<void(Result<>)> done) {
  later(world->latency(), [this, next = std::move(next), done = std::move(done)] {
    if (next.version <= world->committed.version) return done(fail(Errc::Busy));
    if (leads() || world->one_in(2)) world->leader->store(world->committed = next);
    done(leads() ? Result<>() : fail(Errc::LeadershipLost));
  });
}

void Member::send(const NodeId& node, Call call, std::chrono::nanoseconds timeout, Reply done) {
  Member& other = world->members.at(std::stoul(node));
  const auto lost = [this, &other] {
    return isolated || other.isolated || (world->loses_messages && world->one_in(8));
  };
  const auto once = [this, life = restarts,
                     shared = std::make_shared<Reply>(std::move(done))](const Result<Response>& response) {
    if (*shared && restarts == life) std::exchange(*shared, nullptr)(response);
  };
  later(timeout, [once] { once(fail(Errc::Timeout)); });
  if (lost()) return;
  other.later(world->latency(), [this, &other, call = std::move(call), lost, once] {
    other.replicator->receive(call, [this, lost, once](const Result<Response>& response) {
      if (!lost()) later(world->latency(), [once, response] { once(response); });
    });
  });
}

TEST(AccessModel, ARevokedTokenWorksOnlyOnPendingNodes) {
  log::set_level(log::Level::Warn);
  int admitted = 0;
  for (unsigned seed = 1; seed <= 60 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    World world(seed);
    for (int step = 0; step < 2000 && !HasFailure(); ++step) {
      world.disturb();
      if (world.one_in(60)) world.issue();
      if (world.one_in(60) && !world.issued.empty()) world.revoke();
      world.step();
      admitted += world.check();
    }
    world.loses_messages = false;
    for (Member& member : world.members) member.isolated = false;  // full disks stay full
    for (int step = 0; step < 400; ++step) world.step();
    EXPECT_EQ(world.check(), 0);
    for (const Member& member : world.members) {
      EXPECT_EQ(member.users->freshness(), auth::Freshness::Current);
      for (const std::string& hash : world.issued) EXPECT_TRUE(member.admits(hash));
    }
  }
  EXPECT_GT(admitted, 0) << "the faults never left a node pending";
}

}  // namespace
}  // namespace rq::access
