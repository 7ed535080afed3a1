// What one seed draws (swarm testing): sizes, timings, which faults and how often. No two seeds stress the same things.
#pragma once

#include <string>

#include "replica/driver.h"
#include "sim/world.h"

namespace rq::sim {

// Seeds below it have only the faults that the simulator knew when they were judged first: what they found can be
// replayed.
inline constexpr std::uint64_t kSecondGeneration = 1u << 20;
inline constexpr std::uint64_t kThirdGeneration = 1u << 23;    // and outages of disks
inline constexpr std::uint64_t kFourthGeneration = 1u << 24;   // and clients whose writes are done once
inline constexpr std::uint64_t kFifthGeneration = 1u << 25;    // and queues; such writes have an end
inline constexpr std::uint64_t kSixthGeneration = 1u << 26;    // and changes that are captured
inline constexpr std::uint64_t kSeventhGeneration = 1u << 27;  // and transactions that clients hold open
inline constexpr std::uint64_t kEighthGeneration = 1u << 28;   // and changes that are delivered
// Only the seeds of this range upgrade SQLite, so that the higher ones in seeds.txt keep their runs.
inline constexpr std::uint64_t kUpgradeSeeds = 1u << 29, kUpgradeSeedsEnd = 1u << 30;
// Likewise for long writes that are held and stopped.
inline constexpr std::uint64_t kHoldSeeds = 1u << 30, kHoldSeedsEnd = 1u << 31;
// Likewise for the timing of named databases.
inline constexpr std::uint64_t kNamedSeeds = std::uint64_t{1} << 31, kNamedSeedsEnd = std::uint64_t{1} << 32;
inline constexpr std::uint64_t kNinthGeneration = 20'812'000'000;  // and requests of sessions
inline constexpr std::uint64_t kTenthGeneration = 20'812'500'000;  // and concurrent transactions
inline constexpr std::uint64_t kThinLinkSeeds = std::uint64_t{1} << 40;
inline constexpr std::uint64_t kRowLockSeeds = std::uint64_t{1} << 48;  // edition 2, without thin links
inline constexpr std::uint64_t kLeaseSeeds = std::uint64_t{1} << 49;    // frequent leader changes beside lease reads
// Where each range begins, and where the last one ends.
inline constexpr std::uint64_t kSeedRanges[] = {
    1, kSecondGeneration, kThirdGeneration, kFourthGeneration, kFifthGeneration, kSixthGeneration, kSeventhGeneration,
    kEighthGeneration, kUpgradeSeeds, kHoldSeeds, kNamedSeeds, kNamedSeedsEnd, kNinthGeneration, kTenthGeneration,
    kThinLinkSeeds, kRowLockSeeds, kLeaseSeeds, std::uint64_t{1} << 50};

struct Settings {
  // the cluster
  unsigned voters = 3, read_replicas = 0;
  unsigned nodes_max = 6;  // members that may be added
  replica::Timing timing;
  replica::Limits limits;
  raft::Options engine;
  std::uint64_t segment_bytes_first = 64 << 10, segment_bytes_max = 256 << 10;
  std::uint64_t wal_bytes_soft = 64 << 10, wal_bytes_hard = 1 << 20;
  std::uint64_t snapshot_entries = 0;  // a snapshot each so many entries; 0: none
  std::uint64_t trailing_entries = 64;
  std::uint64_t log_bytes_max = 1 << 20;
  std::size_t piece_bytes = 16 << 10;  // of an image under way
  Instant piece_delay{1000};
  std::uint64_t journal_bytes = 1u << 30;
  std::size_t apply_queue_entries = 1000;  // beyond it entries are read from the log again
  bool wire_codec = false;                 // messages become bytes and back

  // how long things take
  Instant net_delay{500}, disk_delay{1000}, apply_delay{200};
  Instant link_time_per_kib{0};  // of entries; 0: links have no limit
  Instant storm = seconds(8), calm = seconds(60);

  // the work
  unsigned clients = 4, keys = 2, accounts = 4;
  Instant think{20'000};
  bool noise = false;   // random SQL beside it
  bool once = false;    // writes with a key, sent again and again
  bool queues = false;  // batches of queued writes; and all writes with a key are sent until they are answered
  bool sessions = false;  // requests with pb::Request::session
  bool cold = false;    // a table that is written and whose content nobody judges: what rots is there

  // Faults: mean times between two of a kind; 0: none.
  Instant crash{0}, crash_in_call{0}, partition{0}, slow_disk{0}, full_disk{0}, io_error{0}, clock_jump{0}, pause{0},
      slow_apply{0}, transfer{0}, false_death{0}, membership{0}, wipe{0}, rot{0}, snapshot_cut{0};
  Instant rot_database{0}, misdirected{0}, poison{0};  // second generation
  Instant outage{0};                                   // third generation: of any disks, for a while
  bool capture = false;                                // sixth generation: from the beginning
  Instant capture_switch{0}, rot_journal{0};           // switched on and off by entries
  bool transactions = false;                           // seventh generation
  Instant turn = seconds(5);                           // limits of the gate
  bool delivery = false;                               // eighth generation: changes go to a receiver
  bool delivery_snapshot = false;                      // which gets the present rows first
  std::size_t delivery_batch = 10;
  Instant delivery_interval = seconds(1);  // between two positions in the log
  Instant upgrade{0};                      // a node restarts with another version of SQLite
  Instant check_delay{0};                  // of an integrity check
  Instant long_writes{0};                  // mean time between two of them
  bool concurrent = false;                 // tenth generation: concurrent transactions
  Instant committer_delay{0};              // before the committer's thread runs a batch
  unsigned refuse_unit_one_in = 0;         // the log refuses a single unit of a batch; 0: never
  bool unchained_units = false;            // the cluster is bootstrapped with apply rules that lack pb::Unit::previous
  bool row_locks = false;                  // edition 2, with FTS5 and migrations
  bool stresses_leases = false;            // other seeds only ask for a lease in some of their queries
  bool old_release = false;                // every other node has a release without leases
  // no other faults than outages and crashes: then it is timed how soon the cluster serves again
  bool disks_only = false;
  unsigned drop_permille = 0, duplicate_permille = 0, straggle_permille = 0;  // of messages
  unsigned drift_permille = 0;  // clocks run so much faster or slower, at most

  bool per_node = false;  // sizes differ between the nodes

  static Settings draw(std::uint64_t seed);
  Settings of_node(std::uint64_t seed, unsigned slot) const;
  std::string text() const;
};

}  // namespace rq::sim
