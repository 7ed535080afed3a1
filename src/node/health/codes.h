// The codes of findings, with their severities and causes. tests/docs/docs_test.py --write-tables copies this table to
// docs/reference/findings.md, so its links are relative to that page. Programs depend on the codes. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/assert.h"
#include "health/findings.h"

namespace rq::health {

namespace codes {

enum class Severity : std::uint8_t { Critical, Either, Warning };
using enum Severity;

struct Row {
  std::string_view code;
  Severity severity;
  std::string_view cause;
};

inline constexpr auto kTable = std::to_array<Row>({
    {"removed", Critical,
     "Most other voters do not know this node as a member, and no leader does. It is then the only finding"},
    {"disk_full", Critical, "Databases can grow by less than half of the [reserve](limits.md#disk)"},
    {"users_file", Critical, "The users file cannot be loaded, so the node could not be restarted"},
    {"auth_differs", Critical, "Only some nodes run with `-auth`"},
    {"no_cluster", Critical, "The node has not joined a cluster yet"},
    {"no_quorum", Critical, "Too few voters of a database are reachable and have a copy"},
    {"blocked", Critical,
     "One write has [blocked all others](../operate/troubleshooting.md#writes-hang-or-time-out) for 5 seconds"},
    {"copy_failed", Critical, "A node cannot open its copy, write its log, or apply an entry"},
    {"quarantined", Critical, "A copy is corrupt or has diverged, and is being resynchronized"},
    {"diverged", Critical,
     "No majority of the copies agrees, so [writes fail](../operate/recovery.md#resolve-replica-divergence)"},
    {"recovering", Critical, "A database is recovering from quorum loss"},
    {"lost", Critical, "No node has a copy of a database"},
    {"restore_failing", Critical, "The restore of a new database fails, and is being retried"},
    {"awaits_rebuild", Critical,
     "An [empty cluster](../operate/recovery.md#empty-clusters) serves no data until you restore it or choose to "
     "start empty"},
    {"not_restored", Critical,
     "The cluster has started empty, although an earlier one left an archive or backups. With `-production`, their "
     "volume was mounted too late"},
    {"storage_missing", Critical,
     "A node that can lead lacks the [shared storage](backups.md#shared-storage) of the archive or the backups, "
     "usually because of a missing mount"},
    {"backup_failing", Critical, "The last automatic backup failed"},
    {"queue_waits", Critical, "A node's [queued writes](../guarantees.md#queued-writes) do not fit on the disks"},
    {"cdc_failing", Critical, "Changes cannot be delivered"},
    {"catalog_unsaved", Critical,
     "The list of databases or the users cannot be saved beside the backups or the history"},
    {"history_failing", Critical,
     "Archiving fails, or the leader runs without `-history` although another node has it"},
    {"descriptors", Either,
     "Five eighths of the [limit on open files](limits.md#requests-and-connections) are in use; critical at 95%"},
    {"certificate", Either,
     "A certificate or one of its CAs expires within 21 days; critical if it has expired or cannot be read"},
    {"quota", Either, "A database uses 90% of its quota; critical at 100%"},
    {"storage_not_shared", Either,
     "The nodes have different storages, and none is known to be the right one; critical with `-production`"},
    {"test_restore", Either,
     "With `-history-verify-int`, none has succeeded yet; critical if the last one failed or was skipped"},
    {"unreachable", Warning, "A member does not respond"},
    {"not_ready", Warning,
     "A node's [`/readyz`](status.md#readyz) fails, although it has a leader or its disk has failed"},
    {"clock", Warning, "A node's clock differs by more than 3 seconds"},
    {"disk_low", Warning, "Databases can grow by less than 1 GiB and less than a tenth of the disk"},
    {"disk_slow", Warning, "Syncs of the Raft logs keep taking half a second or more"},
    {"memory", Warning, "A request was refused for lack of [memory](limits.md#memory) within the last 10 seconds"},
    {"open_access", Warning, "A node accepts writes from the network without a password or a client certificate"},
    {"token_expiring", Warning,
     "A token is within 21 days of its expiry, and in the last third of its life. It has been used in that period, or"
     " its user has no secret that lasts longer"},
    {"token_expired", Warning,
     "A token that was used in that period has expired. The finding ends when you revoke the token, or after seven "
     "days"},
    {"users_differ", Warning,
     "The nodes' users files differ in their users, passwords, permissions or default databases. Two hashes of one "
     "password count as different"},
    {"unlisted", Warning, "A node has the directory of a database that the catalog does not list"},
    {"databases_limit", Warning, "A node or the cluster has 90% of its maximum number of databases"},
    {"no_leader", Warning, "Enough voters are reachable, but they have not elected a leader"},
    {"no_redundancy", Warning, "A voter is missing, and one more failure would cost the quorum"},
    {"few_voters", Warning,
     "The cluster has fewer voters than the highest `-bootstrap-expect` of its nodes, or a database fewer than its "
     "`replicas`"},
    {"even_voters", Warning, "The cluster has two or four voters"},
    {"leader_distant", Warning,
     "Another voter is [much closer to a quorum](../guarantees.md#distant-nodes) than the leader"},
    {"lock_holder", Warning,
     "In the last minute, writers waited for a transaction that had "
     "[held its locks](../operate/monitoring.md#explain-a-slow-period) for 1.5 seconds"},
    {"row_locks_unused", Warning,
     "Row locks are on, but a transaction has found that the [schema prevents them](locking.md#what-stays-serial)"},
    {"changing", Warning, "A database is being created or dropped"},
    {"move_stuck", Warning, "A database is moving from or to a node that is down"},
    {"no_backups", Warning, "With `-production`, a voter has neither `-history` nor `-auto-backup`"},
    {"storage_failing", Warning, "A node cannot write to the backup storage, or others cannot read its files"},
    {"history_lags", Warning, "A write has not been restorable for the archive's `interval` plus one minute"},
    {"history_damaged", Warning, "Files are missing or corrupt, so some past states are not restorable"},
    {"history_gap", Warning,
     "Within the last day, some states were never archived: a leader had to begin a new timeline, or the base after a"
     " load came over 10 seconds late"},
    {"history_contested", Warning, "Another cluster has written to the archive, so a restore must name the timeline"},
    {"history_differs", Warning, "Nodes differ in whether they archive, or in their destination, encryption or `keep`"},
});

consteval Severity severity_of(std::string_view code) {
  std::size_t row = 0;
  while (kTable.at(row).code != code) ++row;
  return kTable.at(row).severity;
}

// A code whose level depends on the case. No other code compiles.
struct Varying {
  consteval Varying(const char* code) : name(code) { RQ_ASSERT(severity_of(code) == Either); }
  const char* name;
};

}  // namespace codes

// A code, and the level that the table gives it. A code that is not in the table does not compile.
struct Code {
  using Level = Finding::Level;
  consteval Code(const char* code)
      : Code(code, codes::severity_of(code) == codes::Critical ? Level::Bad : Level::Warning) {}
  static Code passed(const char* check) { return {check, Level::Ok}; }
  static Code critical(codes::Varying code) { return {code.name, Level::Bad}; }
  static Code critical_if(bool is_so, codes::Varying code) { return {code.name, is_so ? Level::Bad : Level::Warning}; }

  const char* name;
  Level level;

 private:
  constexpr Code(const char* code, Level its_level) : name(code), level(its_level) {}
};

inline Finding finding_of(Code code, std::string area, std::string text, std::string advice, std::string node = {}) {
  return {code.level, std::move(area), std::move(text), std::move(advice), false, code.name, std::move(node)};
}

}  // namespace rq::health
