// The rules of all nodes of an old cluster at work, with everything around them simulated: histories of real Raft with
// changes of members, then the upgrade with crashes between any two steps, lost, late and repeated messages, a disk
// that is lost for good, rqlite started again in between. Checked after each step: there are never two new clusters,
// and no acknowledged entry is missing. RQ_SIM_SEEDS=N tries more.
#include "upgrade/rules.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <random>
#include <set>

namespace rq::upgrade {
namespace {

using std::chrono::milliseconds;
using Entry = std::uint64_t;  // each a number of its own

class Dice final : public Rng {
 public:
  explicit Dice(std::uint64_t seed) : engine_(seed) {}
  std::uint64_t next() override { return engine_(); }
  std::size_t below(std::size_t n) { return engine_() % n; }
  bool chance(double p) { return static_cast<double>(engine_() >> 11) * 0x1p-53 < p; }
  template <class Range>
  auto any_of(const Range& range) {
    return *std::next(range.begin(), static_cast<std::ptrdiff_t>(below(range.size())));
  }

 private:
  std::mt19937_64 engine_;
};

// What the test plants to see that it finds mistakes.
enum class Mistake { None, CopyForgotten, IndexBeforeTerm };

using Voters = std::set<int>;

struct OldEntry {
  std::uint64_t term;
  Entry number;
  Voters voters;  // empty: no configuration
  bool operator==(const OldEntry&) const = default;
};
using Log = std::vector<OldEntry>;

Voters voters_of(const Log& log, const Voters& first) {
  for (auto entry = log.rbegin(); entry != log.rend(); ++entry)
    if (!entry->voters.empty()) return entry->voters;
  return first;
}

std::pair<std::uint64_t, std::size_t> place(const Log& log) { return {log.empty() ? 0 : log.back().term, log.size()}; }

bool starts_with(const Log& log, const Log& beginning) {
  return log.size() >= beginning.size() && std::equal(beginning.begin(), beginning.end(), log.begin());
}

// ---- the old cluster: one leader after the other, each in contact with some

class OldCluster {
 public:
  OldCluster(Dice& dice, int size) : logs(static_cast<std::size_t>(size) + 2), dice_(dice) {
    for (int i = 0; i < size; ++i) first.insert(i);
  }

  void reign(const std::set<int>& alive) {
    const int leader = dice_.any_of(alive);
    Log& log = at(leader);
    std::size_t grants = 0;
    const Voters electors = voters_of(log, first);
    for (const int i : electors)
      grants += alive.contains(i) && place(at(i)) <= place(log) && (i == leader || dice_.chance(.8)) ? 1 : 0;
    if (!electors.contains(leader) || 2 * grants <= electors.size()) return;
    ++term_;
    const double reach = std::array{0., .2, .6, .9}[dice_.below(4)];
    const std::size_t steps = reach > 0 ? 1 + dice_.below(4) : 3 + dice_.below(7);  // cut off: a long tail of its own
    std::size_t committed = 0;
    for (std::size_t step = 0; step < steps; ++step) {
      log.push_back({term_, ++serial_, change(log, leader, step > 0 ? committed : 0)});
      replicate(leader, alive, reach);
      const Voters voters = voters_of(log, first);
      const auto have = std::ranges::count_if(voters, [&](int i) { return starts_with(at(i), log); });
      if (2 * static_cast<std::size_t>(have) <= voters.size()) continue;
      committed = log.size();
      for (const OldEntry& entry : log) acknowledged.insert(entry.number);
    }
  }

  Log& at(int i) { return logs[static_cast<std::size_t>(i)]; }

  std::vector<Log> logs;
  Voters first;
  std::set<Entry> acknowledged;

 private:
  // One server comes or goes, when the change before is committed.
  Voters change(const Log& log, int leader, std::size_t committed) {
    const bool settled = committed > 0 && std::all_of(log.begin() + static_cast<std::ptrdiff_t>(committed), log.end(),
                                                      [](const OldEntry& e) { return e.voters.empty(); });
    if (!settled || !dice_.chance(.25)) return {};
    Voters voters = voters_of(log, first);
    int other = leader;
    while (other == leader) other = static_cast<int>(dice_.below(logs.size()));
    if (voters.erase(other) == 0) voters.insert(other);
    return voters.size() > 1 ? voters : Voters();
  }

  void replicate(int leader, const std::set<int>& alive, double reach) {
    const Log& log = at(leader);
    for (const int i : alive) {
      if (i == leader || !dice_.chance(reach)) continue;
      const Log sent(log.begin(),
                     log.end() - static_cast<std::ptrdiff_t>(dice_.below(std::min<std::size_t>(3, log.size() + 1))));
      if (!starts_with(at(i), sent)) at(i) = sent;
    }
  }

  Dice& dice_;
  std::uint64_t term_ = 0, serial_ = 0;
};

// ---- the upgrade

struct NewCluster {
  Claim claim;
  Log log;                         // that was imported
  std::set<int> used;              // whose places are taken
  std::uint64_t acknowledged = 0;  // new writes
};

struct Node {
  // disk
  std::optional<Claim> copy;
  Position copied_at;
  NewCluster* member = nullptr;
  int have = 0;  // new writes that it stores; -1: not even the database
  bool gone = false;
  // process
  std::unique_ptr<Rules> rules;
  std::optional<Claim> pulling;
  bool up() const { return rules || running; }
  bool running = false;  // as a member
};

struct Message {
  int from, to;
  std::shared_ptr<const Answer> of_sender;
  std::shared_ptr<const Claim> offer;  // null: none
  bool is_answer;
};

struct Plan {
  Mistake mistake = Mistake::None;
  bool lose_a_disk = false;
  bool rqlite_again = false;
};

struct End {
  bool one_cluster = false, by_hand = false;
  std::string broken;
};

class Upgrade {
 public:
  Upgrade(std::uint64_t seed, const Plan& plan) : plan_(plan), dice_(seed), old_(dice_, dice_.chance(.67) ? 3 : 5) {
    const std::size_t reigns = 1 + dice_.below(8);
    for (std::size_t i = 0; i < reigns; ++i) old_.reign(some(.7));
    nodes_.resize(old_.logs.size());
  }

  End run() {
    const std::size_t steps = 100 + dice_.below(500);
    for (std::size_t step = 0; step < steps && broken_.empty(); ++step) {
      now_ += milliseconds(dice_.below(80));
      disturb(static_cast<int>(dice_.below(nodes_.size())));
      for (std::size_t i = dice_.below(7); i > 0 && !post_.empty(); --i) deliver_one();
      if (post_.size() > 300) post_.erase(post_.begin(), post_.end() - 300);
      check();
    }
    calm_ = true;  // everybody runs, nothing is lost: does it come to an end?
    End end;
    end.one_cluster = settle();
    if (!end.one_cluster && !founded_ && broken_.empty()) {
      name_the_rest();
      end.one_cluster = end.by_hand = settle();
    }
    end.broken = broken_;
    return end;
  }

 private:
  static std::string name(int i) { return "n" + std::to_string(i); }
  static std::string addr(int i) { return "h" + std::to_string(i) + ":4002"; }
  static int number_of(const std::string& id) { return std::stoi(id.substr(1)); }
  Node& at(int i) { return nodes_[static_cast<std::size_t>(i)]; }

  std::set<int> some(double share) {
    std::set<int> alive;
    for (int i = 0; i < static_cast<int>(old_.logs.size()); ++i)
      if (dice_.chance(share)) alive.insert(i);
    return alive.empty() ? std::set{0} : alive;
  }

  Position position(int i) {
    const auto [term, index] = place(old_.at(i));
    if (plan_.mistake == Mistake::IndexBeforeTerm) return {Term{index}, Index{term}};
    return {Term{term}, Index{index}};
  }

  Voters voters(int i) { return named_.empty() ? voters_of(old_.at(i), old_.first) : named_; }

  void start(int i) {
    Node& node = at(i);
    if (node.member != nullptr) {
      node.running = true;
      return;
    }
    Directory directory{.self = {.node_id = name(i), .raft_addr = addr(i)},
                        .at = position(i),
                        .servers = {},
                        .named = !named_.empty(),
                        .copy = node.copy,
                        .copied_at = node.copied_at};
    for (const int voter : voters(i)) directory.servers.push_back({name(voter), addr(voter), true});
    node.rules = std::make_unique<Rules>(std::move(directory), dice_.next(), dice_);
    if (node.rules->copy_is_void()) node.copy.reset();
  }

  void crash(int i) {
    Node& node = at(i);
    node.rules.reset();
    node.pulling.reset();
    node.running = false;
    if (plan_.mistake == Mistake::CopyForgotten && node.member == nullptr) node.copy.reset();
  }

  void disturb(int i) {
    Node& node = at(i);
    const double dice = dice_.chance(.5) ? 1 : static_cast<double>(dice_.below(1000)) / 1000;
    if (node.gone) return;
    if (!node.up()) {
      if (dice < (node.member != nullptr ? .02 : .15)) start(i);
    } else if (dice < .06) {
      crash(i);
    } else if (dice < .07 && plan_.lose_a_disk && !lost_) {
      crash(i);
      node.gone = lost_ = true;
    } else if (dice < .074 && plan_.rqlite_again) {
      go_back();
    } else {
      tick(i);
    }
  }

  // The operator gives up for today: rqlite runs again on the old files, then the upgrade is tried again.
  void go_back() {
    if (!lived_.empty()) return;
    went_back_ = true;
    std::set<int> can;
    for (int i = 0; i < static_cast<int>(nodes_.size()); ++i) {
      crash(i);
      if (at(i).member == nullptr && !at(i).gone && dice_.chance(.8)) can.insert(i);
    }
    post_.clear();
    for (int i = 0; i < 3 && !can.empty(); ++i) old_.reign(can);
  }

  void name_the_rest() {
    int newest = -1;
    for (int i = 0; i < static_cast<int>(nodes_.size()); ++i)
      if (!at(i).gone && (newest < 0 || place(old_.at(i)) > place(old_.at(newest)))) newest = i;
    Voters rest{newest};  // also when it had been removed by an entry that nobody else has
    for (const int i : voters(newest))
      if (!at(i).gone) rest.insert(i);
    named_ = rest;
    for (int i = 0; i < static_cast<int>(nodes_.size()); ++i) crash(i);
    post_.clear();
  }

  Answer answer(int i) {
    Node& node = at(i);
    if (node.rules) return node.rules->answer(now_);
    Answer answer{.kind = Answer::Kind::Member,
                  .node_id = name(i),
                  .raft_addr = addr(i),
                  .process = static_cast<std::uint64_t>(i) + 1,
                  .at = node.have < 0 ? Position() : node.member->claim.at,
                  .cluster_id = node.member->claim.cluster_id,
                  .works = node.have > 0,
                  .members = {}};
    if (node.have < 0) return answer;
    answer.members = node.member->claim.members;
    for (replica::Member& member : answer.members)
      if (node.member->used.contains(number_of(member.node_id))) member.api_addr = "used";
    return answer;
  }

  void send(Message message) {
    if (calm_ || dice_.chance(.85)) post_.push_back(std::move(message));
  }

  void tick(int i) {
    Node& node = at(i);
    if (!node.rules) return;
    const Claim* const carried = node.rules->carried(now_);
    const auto offer = carried != nullptr ? std::make_shared<const Claim>(*carried) : nullptr;
    const auto self = std::make_shared<const Answer>(answer(i));
    for (int j = 0; j < static_cast<int>(nodes_.size()); ++j)
      if (j != i) send({i, j, self, offer, /*is_answer=*/false});
    act(i, node.rules->next(now_));
  }

  void act(int i, const Rules::Step& step) {
    using What = Rules::Step::What;
    Node& node = at(i);
    if (step.what != What::Pull) node.pulling.reset();
    switch (step.what) {
      case What::Wait:
        return;
      case What::Import:
        if (dice_.chance(.5)) node.rules->imported(1, 1);
        return;
      case What::Keep:
        logs_[step.claim.cluster_id] = old_.at(i);
        return copy(i, step.claim);
      case What::Pull: {
        const Node& source = at(number_of(step.from.node_id));
        if (!node.pulling) node.rules->discarded();
        node.pulling = step.claim;
        if (source.rules && source.copy && source.copy->cluster_id == step.claim.cluster_id && dice_.chance(.4))
          copy(i, step.claim);
        return;
      }
      case What::Start:
        enter(i, step.claim.cluster_id, 0);
        return;
      case What::Enter:
        enter(i, step.claim.cluster_id, -1);
        return;
    }
  }

  void copy(int i, const Claim& claim) {
    Node& node = at(i);
    if (!node.rules->begin_copy(now_, claim)) return;
    if (!calm_ && dice_.chance(.1)) return crash(i);
    node.copy = claim;
    node.copied_at = position(i);
    if (!calm_ && dice_.chance(.15)) return crash(i);
    node.rules->copied();
  }

  void enter(int i, std::uint64_t cluster_id, int have) {
    Node& node = at(i);
    auto& cluster = clusters_[cluster_id];
    if (!cluster)
      cluster = std::make_unique<NewCluster>(NewCluster{.claim = *node.copy, .log = logs_[cluster_id], .used = {}});
    node.member = cluster.get();
    node.have = have;
    node.copy.reset();
    node.rules.reset();
    cluster->used.insert(i);
    node.running = calm_ || dice_.chance(.6);
  }

  void deliver_one() {
    const std::size_t which = dice_.below(post_.size());
    const Message message = post_[which];
    if (calm_ || !dice_.chance(.1)) post_.erase(post_.begin() + static_cast<std::ptrdiff_t>(which));  // some twice
    Node& node = at(message.to);
    if (!node.up()) return;
    if (node.rules) node.rules->heard(now_, *message.of_sender);
    if (message.is_answer) return;
    if (node.rules && message.offer) node.rules->offered(now_, *message.offer);
    send({message.to, message.from, std::make_shared<const Answer>(answer(message.to)), nullptr, /*is_answer=*/true});
    if (node.copy && !calm_ && dice_.chance(.15)) crash(message.to);  // right after it told what it had promised
  }

  void check() {
    std::set<NewCluster*> placed;
    for (const Node& node : nodes_)
      if (node.member != nullptr) placed.insert(node.member);
    founded_ = founded_ || !placed.empty();
    ever_.insert(placed.begin(), placed.end());
    if (ever_.size() > 1 && !went_back_) broken_ = "two clusters were founded";
    for (NewCluster* cluster : placed) let_it_work(*cluster);
    if (lived_.size() > 1) broken_ = "two clusters work";
  }

  // A majority that runs elects the fullest of its logs, writes, and feeds the others.
  void let_it_work(NewCluster& cluster) {
    std::vector<Node*> up;
    for (const replica::Member& member : cluster.claim.members)
      if (Node& node = at(number_of(member.node_id)); node.running && node.member == &cluster) up.push_back(&node);
    std::ranges::sort(up, std::greater(), &Node::have);
    if (2 * up.size() <= cluster.claim.voters() || up.front()->have < 0) return;
    lived_.insert(&cluster);
    if (cluster.acknowledged == 0) {
      std::set<Entry> entries;
      for (const OldEntry& entry : cluster.log) entries.insert(entry.number);
      if (!std::ranges::includes(entries, old_.acknowledged)) broken_ = "acknowledged entries are missing";
    }
    if (up.front()->have < static_cast<int>(cluster.acknowledged)) broken_ = "writes of the new cluster are missing";
    ++cluster.acknowledged;
    const std::size_t majority = cluster.claim.voters() / 2 + 1;
    for (std::size_t i = 0; i < majority; ++i) up[i]->have = static_cast<int>(cluster.acknowledged);
  }

  bool settle() {
    for (int round = 0; round < 400 && broken_.empty() && !ended(); ++round) {
      now_ += milliseconds(250);
      for (int i = 0; i < static_cast<int>(nodes_.size()); ++i) {
        if (!at(i).gone && !at(i).up()) start(i);
        tick(i);
        while (!post_.empty()) deliver_one();
        check();
      }
    }
    return ended();
  }

  // All voters that are left are in the one cluster that works.
  bool ended() {
    return std::ranges::any_of(lived_, [&](NewCluster* cluster) {
      return std::ranges::all_of(cluster->claim.members, [&](const replica::Member& member) {
        const Node& node = at(number_of(member.node_id));
        return node.gone || node.member == cluster;
      });
    });
  }

  const Plan plan_;
  Dice dice_;
  OldCluster old_;
  std::vector<Node> nodes_;
  std::vector<Message> post_;
  std::map<std::uint64_t, Log> logs_;  // by claim
  std::map<std::uint64_t, std::unique_ptr<NewCluster>> clusters_;
  std::set<NewCluster*> ever_, lived_;
  Voters named_;
  SteadyTime now_{std::chrono::hours(1)};
  bool calm_ = false, lost_ = false, went_back_ = false, founded_ = false;
  std::string broken_;
};

struct Tally {
  int one_cluster = 0, by_hand = 0, waits = 0, broken = 0;
  std::string first;  // what broke, and its seed
};

int seeds(int usual) {
  const char* const wanted = std::getenv("RQ_SIM_SEEDS");
  return wanted == nullptr ? usual : std::atoi(wanted);
}

Tally many(int runs, const Plan& plan) {
  Tally tally;
  for (int seed = 1; seed <= runs; ++seed) {
    const End end = Upgrade(static_cast<std::uint64_t>(seed), plan).run();
    if (!end.broken.empty() && tally.broken++ == 0) tally.first = end.broken + ", seed " + std::to_string(seed);
    if (end.broken.empty()) ++(!end.one_cluster ? tally.waits : end.by_hand ? tally.by_hand : tally.one_cluster);
  }
  std::printf("%d runs: %d one cluster, %d after peers.json, %d wait, %d broken %s\n", runs, tally.one_cluster,
              tally.by_hand, tally.waits, tally.broken, tally.first.c_str());
  return tally;
}

TEST(UpgradeRules, ComeToOneClusterWithAllDataWhateverCrashes) {
  const Tally tally = many(seeds(1500), {});
  EXPECT_EQ(tally.broken, 0) << tally.first;
  EXPECT_EQ(tally.waits, 0);
}

TEST(UpgradeRules, LoseNothingWithADisk) {
  const int runs = seeds(1000);
  const Tally tally = many(runs, {.lose_a_disk = true});
  EXPECT_EQ(tally.broken, 0) << tally.first;
  EXPECT_LT(tally.waits, runs / 20);  // safe, but those that are left can't decide
}

TEST(UpgradeRules, LoseNothingWhenRqliteRunsAgainInBetween) {
  const int runs = seeds(1000);
  const Tally tally = many(runs, {.rqlite_again = true});
  EXPECT_EQ(tally.broken, 0) << tally.first;
  EXPECT_LT(tally.waits, runs / 20);
}

TEST(UpgradeRules, PlantedMistakesAreFound) {
  EXPECT_GT(many(seeds(3000), {.mistake = Mistake::CopyForgotten}).broken, 0);
  EXPECT_GT(many(seeds(1000), {.mistake = Mistake::IndexBeforeTerm}).broken, 0);
}

}  // namespace
}  // namespace rq::upgrade
