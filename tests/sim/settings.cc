#include "sim/settings.h"

#include <algorithm>

namespace rq::sim {
namespace {

template <class T>
T pick(test::SeededRng& rng, std::initializer_list<T> choices) {
  return choices.begin()[rng.below(choices.size())];
}

void draw_sizes(Settings& s, test::SeededRng& rng) {
  s.limits.group_requests = pick<std::size_t>(rng, {1, 2, 8, 64, 1024});
  s.limits.group_bytes = pick<std::size_t>(rng, {300, 4096, 1u << 20});
  s.limits.queue_requests = pick<std::size_t>(rng, {4, 1000});
  s.engine.max_message_bytes = pick<std::size_t>(rng, {200, 2000, 1u << 20});
  s.engine.max_inflight_messages = pick<std::size_t>(rng, {2, 16, 256});
  s.engine.max_uncommitted_bytes = std::max(s.engine.max_message_bytes + 1, pick<std::size_t>(rng, {2000, 64u << 20}));
  s.engine.max_committed_bytes_per_ready = pick<std::size_t>(rng, {500, 4u << 20});
  s.engine.cache_bytes = pick<std::size_t>(rng, {500, 5000, 8u << 20});
  s.segment_bytes_first = pick<std::uint64_t>(rng, {8 << 10, 16 << 10, 64 << 10});
  s.segment_bytes_max = s.segment_bytes_first * pick<std::uint64_t>(rng, {1, 4});
  s.wal_bytes_soft = pick<std::uint64_t>(rng, {16 << 10, 64 << 10, 4 << 20});
  s.wal_bytes_hard = s.wal_bytes_soft * pick<std::uint64_t>(rng, {2, 16});
  s.snapshot_entries = pick<std::uint64_t>(rng, {0, 20, 20, 100});
  s.trailing_entries = pick<std::uint64_t>(rng, {0, 0, 5, 64});
  s.log_bytes_max = pick<std::uint64_t>(rng, {64 << 10, 1 << 20});
  s.piece_bytes = pick<std::size_t>(rng, {4 << 10, 16 << 10, 1 << 20});
  s.piece_delay = Instant(pick(rng, {1000, 20'000, 100'000}));
  s.apply_queue_entries = pick<std::size_t>(rng, {3, 1000});
}

void draw_long_writes(Settings& s, test::SeededRng& rng) {
  s.long_writes = milliseconds(pick(rng, {2000, 3000}));
  s.limits.hold_after = milliseconds(pick(rng, {20, 100, 250}));
  s.limits.write_timeout = milliseconds(pick(rng, {0, 100, 400}));
  if (s.limits.group_requests == 8) s.limits.large_bytes = 0;  // every write is logged as held
  s.storm = seconds(25);
  s.think = milliseconds(60);
  s.sessions = true;
  s.disks_only = false;
  s.poison = Instant{0};
  // The protocol is tested by what happens to leaders and links during a hold, and that needs a cluster that works.
  for (Instant* mean : {&s.crash, &s.crash_in_call, &s.full_disk, &s.io_error, &s.outage, &s.rot_database})
    *mean *= pick(rng, {0, 0, 1, 3});
  for (Instant* mean : {&s.partition, &s.transfer, &s.false_death, &s.pause}) *mean *= pick(rng, {0, 1, 3});
  s.membership = milliseconds(pick(rng, {0, 0, 1500}));
}

void draw_concurrent_transactions(Settings& s, test::SeededRng& rng) {
  s.concurrent = true;
  s.committer_delay = std::max<Instant>(s.think, milliseconds(10)) / pick(rng, {1, 1, 4, 100});
  s.refuse_unit_one_in = pick(rng, {0u, 5u, 20u});
  s.unchained_units = rng.below(5) == 0;
}

void draw_named_database(Settings& s, test::SeededRng& rng) {
  s.timing = {.idle_ticks = 4};
  s.storm = seconds(30);
  s.think = milliseconds(pick(rng, {100, 10'000, 10'000}));  // a group is idle after a second without an entry
  s.disks_only = false;
  for (Instant* mean : {&s.crash, &s.crash_in_call, &s.partition, &s.full_disk, &s.io_error, &s.pause, &s.transfer,
                        &s.false_death, &s.poison, &s.outage, &s.capture_switch})
    *mean *= pick(rng, {0, 3, 8});
  s.membership = milliseconds(pick(rng, {0, 2000, 6000}));
}

// A lease can only be wrong in the few milliseconds between a successor's first commit and its own end.
void draw_leases(Settings& s, test::SeededRng& rng) {
  s.stresses_leases = true;
  s.old_release = rng.below(6) == 0;
  s.voters = pick(rng, {3u, 3u, 3u, 5u});
  s.net_delay = s.disk_delay = Instant(200);
  s.think = milliseconds(6);
  s.clients = 6;
  s.keys = 1;
  s.noise = false;
  s.false_death = milliseconds(250);
  s.transfer = milliseconds(pick(rng, {0, 150, 500}));
  s.drift_permille = 100;
  s.storm = seconds(5);
  s.crash_in_call = s.slow_disk = s.full_disk = s.io_error = s.wipe = s.rot = s.partition = Instant{0};
}

}  // namespace

Settings Settings::draw(std::uint64_t seed) {
  test::SeededRng rng(seed ^ 0x5e771465);
  Settings s;
  s.voters = pick(rng, {1u, 3u, 3u, 3u, 3u, 5u, 5u});
  s.read_replicas = rng.below(4) == 0 ? 1 : 0;
  s.timing.tick = milliseconds(pick(rng, {10, 20, 50}));
  s.timing.election_ticks = static_cast<int>(pick(rng, {10, 10, 20}));
  s.timing.heartbeat_ticks = static_cast<int>(pick(rng, {1, 2, 3}));
  s.timing.leader_lease = s.timing.tick * s.timing.election_ticks * static_cast<int>(pick(rng, {1, 1, 2})) / 2;
  draw_sizes(s, rng);
  s.wire_codec = rng.below(4) == 0;

  s.net_delay = Instant(pick(rng, {200, 1000, 5000}));
  s.disk_delay = Instant(pick(rng, {200, 2000, 10'000}));
  s.apply_delay = Instant(pick(rng, {50, 500}));
  s.clients = static_cast<unsigned>(2 + rng.below(5));
  s.keys = static_cast<unsigned>(1 + rng.below(3));
  s.accounts = static_cast<unsigned>(2 + rng.below(4));
  s.think = Instant(pick(rng, {2000, 20'000, 60'000}));
  s.noise = rng.below(3) == 0;

  const auto fault = [&](Instant& mean, std::uint64_t one_in, std::initializer_list<int> means_ms) {
    const int ms = pick(rng, means_ms);
    if (rng.below(one_in) == 0) mean = milliseconds(ms);
  };
  fault(s.crash, 2, {400, 1000, 3000});
  fault(s.crash_in_call, 2, {400, 1000, 3000});
  fault(s.partition, 2, {500, 1500, 3000});
  fault(s.slow_disk, 3, {1000, 3000});
  fault(s.full_disk, 4, {1500, 4000});
  fault(s.io_error, 4, {1500, 4000});
  fault(s.clock_jump, 3, {500, 2000});
  fault(s.pause, 3, {500, 2000});
  fault(s.slow_apply, 3, {1000, 3000});
  fault(s.transfer, 3, {300, 1000, 3000});
  fault(s.false_death, 3, {300, 1500});
  fault(s.membership, 3, {500, 1500});
  fault(s.wipe, 4, {2000, 4000});
  fault(s.rot, 4, {1500, 3000});
  Instant retired{0};  // keeps the draws of old seeds
  fault(retired, 8, {3000});
  fault(s.snapshot_cut, 3, {500, 2000});
  if (rng.below(2) == 0) s.drop_permille = static_cast<unsigned>(pick(rng, {5, 20, 100}));
  if (rng.below(2) == 0) s.duplicate_permille = static_cast<unsigned>(pick(rng, {5, 50}));
  if (rng.below(2) == 0) s.straggle_permille = static_cast<unsigned>(pick(rng, {5, 50}));
  if (rng.below(3) == 0) s.drift_permille = static_cast<unsigned>(pick(rng, {5, 50}));
  if (seed >= kLeaseSeeds) draw_leases(s, rng);
  if (seed < kSecondGeneration || seed >= kLeaseSeeds) return s;
  fault(s.rot_database, 2, {1500, 3000});
  fault(s.misdirected, 4, {1500, 3000});
  fault(s.poison, 4, {1500, 3000});
  s.cold = true;
  s.per_node = rng.below(2) == 0;
  if (seed < kThirdGeneration) return s;
  fault(s.outage, 1, {500, 1500, 4000});
  s.disks_only = rng.below(2) == 0;
  if (s.disks_only) {
    s.partition = s.slow_disk = s.full_disk = s.clock_jump = s.pause = s.slow_apply = s.transfer = s.false_death =
        s.membership = s.wipe = s.rot = s.snapshot_cut = Instant{0};
    s.rot_database = s.misdirected = s.poison = Instant{0};
    s.drop_permille = s.duplicate_permille = s.straggle_permille = 0;
  }
  s.once = seed >= kFourthGeneration;
  s.queues = seed >= kFifthGeneration;
  if (seed < kSixthGeneration) return s;
  s.capture = rng.below(4) != 0;
  fault(s.capture_switch, s.capture ? 2 : 1, {300, 1000, 3000});
  fault(s.rot_journal, 4, {1000, 3000});
  s.journal_bytes = pick<std::uint64_t>(rng, {1u << 30, 1u << 30, 300u << 10});
  if (seed < kSeventhGeneration) return s;
  s.transactions = true;
  s.turn = milliseconds(pick(rng, {300, 1000, 5000}));
  if (seed < kEighthGeneration) return s;
  s.delivery = true;
  s.delivery_snapshot = rng.below(3) == 0;
  s.delivery_batch = pick<std::size_t>(rng, {1, 3, 10});
  s.delivery_interval = milliseconds(pick(rng, {100, 300, 1000}));
  s.sessions = seed >= kNinthGeneration;
  if (seed >= kTenthGeneration) draw_concurrent_transactions(s, rng);
  if (seed >= kRowLockSeeds) {
    s.row_locks = true;
    s.unchained_units = false;
  } else if (seed >= kThinLinkSeeds) {
    s.link_time_per_kib = Instant(pick(rng, {80, 800, 8000}));  // 100 to 1 Mbit/s
    s.net_delay = milliseconds(pick(rng, {1, 5, 20}));
    s.disks_only = false;
  }
  if (seed >= kHoldSeeds && seed < kHoldSeedsEnd) draw_long_writes(s, rng);
  if (seed >= kNamedSeeds && seed < kNamedSeedsEnd) draw_named_database(s, rng);
  if (seed < kUpgradeSeeds || seed >= kUpgradeSeedsEnd) return s;
  fault(s.upgrade, 1, {200, 600, 1500});
  s.check_delay = milliseconds(pick(rng, {10, 300, 2000}));
  // The procedure needs all voters for some seconds. With fewer faults and more time, they strike in the middle of it.
  s.storm = seconds(20);
  s.think = std::max<Instant>(s.think, milliseconds(20));
  for (Instant* mean :
       {&s.crash, &s.crash_in_call, &s.partition, &s.full_disk, &s.io_error, &s.pause, &s.poison, &s.outage})
    *mean *= pick(rng, {0, 0, 2, 5});
  s.disks_only = false;
  s.transactions = rng.below(4) == 0;
  return s;
}

// What a node has for itself; the cluster's timings are all nodes'.
Settings Settings::of_node(std::uint64_t seed, unsigned slot) const {
  Settings s = *this;
  if (!per_node) return s;
  test::SeededRng rng(seed * 31 + slot);
  draw_sizes(s, rng);
  return s;
}

std::string Settings::text() const {
  std::string out = std::to_string(voters) + " voters, " + std::to_string(read_replicas) + " read replicas, " +
                    std::to_string(clients) + " clients; faults:";
  const std::pair<const char*, Instant> faults[] = {{"crash", crash},
                                                    {"crash-in-call", crash_in_call},
                                                    {"partition", partition},
                                                    {"slow-disk", slow_disk},
                                                    {"full-disk", full_disk},
                                                    {"io-error", io_error},
                                                    {"clock-jump", clock_jump},
                                                    {"pause", pause},
                                                    {"slow-apply", slow_apply},
                                                    {"transfer", transfer},
                                                    {"false-death", false_death},
                                                    {"membership", membership},
                                                    {"wipe", wipe},
                                                    {"rot", rot},
                                                    {"snapshot-cut", snapshot_cut},
                                                    {"rot-database", rot_database},
                                                    {"misdirected", misdirected},
                                                    {"poison", poison},
                                                    {"outage", outage},
                                                    {"capture-switch", capture_switch},
                                                    {"rot-journal", rot_journal},
                                                    {"upgrade", upgrade},
                                                    {"long-writes", long_writes}};
  for (const auto& [name, mean] : faults)
    if (mean.count() > 0) out += " " + std::string(name);
  if (drop_permille) out += " drop";
  if (duplicate_permille) out += " duplicate";
  if (straggle_permille) out += " straggle";
  if (drift_permille) out += " drift";
  if (per_node) out += "; sizes by node";
  if (disks_only) out += "; it is timed";
  if (once) out += "; writes with keys";
  if (queues) out += " and queues";
  if (capture) out += "; changes are captured";
  if (delivery) out += delivery_snapshot ? " and delivered behind the present rows" : " and delivered";
  if (sessions) out += "; sessions";
  if (transactions) out += "; transactions with a turn of " + std::to_string(turn.count() / 1000) + " ms";
  if (concurrent) out += unchained_units ? ", also concurrent ones in batches of one" : ", also concurrent ones";
  if (row_locks) out += "; row locks";
  if (stresses_leases) out += old_release ? "; leases beside an older release" : "; leases";
  return out;
}

}  // namespace rq::sim
