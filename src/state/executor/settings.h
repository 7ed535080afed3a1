// The PRAGMA table: what each PRAGMA is on the writer (docs/reference/pragmas.md), and the replicated settings.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "command/options.h"
#include "ledger/ledger.h"
#include "sql/shared_settings.h"
#include "sql/tuning.h"

namespace rq::executor {

enum class Reading : std::uint8_t {
  Same,   // shows data or replicated settings, or an action on data: equal on all nodes
  Local,  // shows something of this node: may be answered, never stored (refused within statements)
  Refused,
};
enum class Writing : std::uint8_t {
  Selects,   // the value only chooses what is shown
  Data,      // changes the database like any statement
  Setting,   // replicated: kept in the registers, applied by the executor, survives restarts
  Request,   // defer_foreign_keys: until the end of the transaction
  Optimize,  // run in a form that depends on nothing but data
  Refused,
};
struct PragmaRule {
  std::string_view name;
  Reading reading = Reading::Same;
  Writing writing = Writing::Selects;
};
// Unknown PRAGMAs do nothing in SQLite; their rule is the default one.
PragmaRule pragma_rule(std::string_view name);
// Whether all statements of the text assign a Setting or defer_foreign_keys.
bool has_only_settings(std::string_view sql);

inline constexpr std::string_view kForeignKeys = "foreign_keys";
inline constexpr std::string_view kCaseSensitiveLike = "case_sensitive_like";
bool foreign_keys(const ledger::Registers& registers);
bool case_sensitive_like(const ledger::Registers& registers);
void set_foreign_keys(ledger::Registers& registers, bool on);
inline bool same_settings(const ledger::Registers& a, const ledger::Registers& b) {
  return a.settings == b.settings && a.analysis_limit == b.analysis_limit && a.max_page_count == b.max_page_count &&
         a.extensions == b.extensions;
}

// The apply rules: what an entry does to data and registers. They are part of the replicated state, so that an entry
// does the same on every member whatever its version, also when it is replayed by a later one. A new cluster begins
// with the newest; an older one goes over to them by an entry (pb::Proposal.apply_rules) that its leader makes once
// every member knows them.
//   1: as at 646ad61.
//   2: settings within a script end with it; PRAGMAs that only tune a connection are taken; math functions computed in
//   software;
//      a text that fails ends the transaction that it would have ended itself; a limit to what a statement may take to
//      compile.
//   3: changes can be captured (pb::Proposal.journal); requests with pb::Request.once are done once.
//   4: transactions over several requests (pb::Request.unit).
//   5: the journal omits shadow tables and lists the tables that DDL changed (capture.h); pb::JournalMark.split; a
//      cluster that is bootstrapped at this level has a `history` from the start (docs/develop/changes.md).
//   6: pb::Request.session; the functions and statements of docs/develop/sql.md; functions may run SQL; entries can be
// held,
//      and their statements stopped (raft/supervisor.h); the memory for compiling a statement is limited.
//   7: pb::Unit.previous.
//   8: pb::Proposal.quota; the cluster may have named databases.
//   9: a VACUUM among other statements is deferred; pb::Request.keep_rowids; pb::Statement.packed_parameters.
//  10: a stopped statement ends the user's transaction; a table rebuild must not change child rows (rebuild.h).
//  11: a write that does not fit on the disks is stopped; idempotency records do not count toward the quota.
//  12: hash and statistics functions; idempotent requests of sessions; pb::Unit.canceled; pb::SqlRequest.term;
//      loads are counted.
//  13: the idempotency record of a transaction has its last_insert_rowid().
//  14: pb::Session.since; loaded idempotency records do not count as expired; leaders honor pb::Request.relay_id.
//  15: pb::Unit.parts; temporary tables and triggers; the exact check of rebuilds; ALTER COLUMN of only a type name.
//  16: lists of tables omit sqlite_rq_once; all members keep MembershipRecord::access.
//  17: conditional loads; all members accept membership changes above 64 KiB.
//  18: pb::GroupEntry.held; pb::Unit.Step.reloads_schema; the sessions of all members know READ COMMITTED.
//  19: sql::dialect_functions().
//  20: PRAGMA row_locks; pb::Unit.Step.is_row_change; pb::Request.trial.
//  21: pb::Request.erases_responses.
//  22: PRAGMA edition; pb::Request.may_set_edition; pb::Session.edition; ANALYZE beside extensions.
//  23: a row change fires no trigger, and can be one of an FTS5 table.
//  24: every new leader waits for the read lease of its predecessor.
inline constexpr std::uint32_t kNewestApplyRules = 24;
std::uint32_t apply_rules(const ledger::Registers& registers);
void set_apply_rules(ledger::Registers& registers, std::uint32_t level);

inline constexpr std::uint32_t kCapturingRules = 3;  // the first level with entries that switch it
// Whether the journal has what entries change (capture.h): of all members or of none.
void set_captured(ledger::Registers& registers, bool on);
using ledger::is_captured;

inline constexpr std::uint32_t kScopedSettings = 2;  // the first level where a setting ends with its script
inline constexpr std::uint32_t kDoneOnce = 3;        // the first that knows sqlite_rq_once
inline constexpr std::uint32_t kTransactions = 4;    // the first that knows pb::Request.unit
inline constexpr std::uint32_t kExactCapture = 5;    // the first whose journal accounts for DDL
inline constexpr std::uint32_t kSessions = 6;        // the first that knows pb::Request.session

// The first where a response is stored as "done" also if its rows could not be encoded after they had become too long.
inline constexpr std::uint32_t kBoundedResponses = 6;
inline constexpr std::uint32_t kCompileMemoryLimit = 6;  // the first that limits the memory for compiling
inline constexpr std::uint32_t kStoppableWrites = 6;     // the first whose log may contain holds and releases
inline constexpr std::uint32_t kChainedUnits = 7;        // the first that knows pb::Unit.previous
inline constexpr std::uint32_t kDatabases = 8;           // the first with named databases and pb::Proposal.quota
inline constexpr std::uint32_t kDeferredVacuum = 9;      // the first where VACUUM need not be alone in its request
inline constexpr std::uint32_t kPackedParameters = 9;    // the first that knows pb::Statement.packed_parameters
inline constexpr std::uint32_t kStopEndsTransaction = 10;  // the first where no statement runs after such a stop
inline constexpr std::uint32_t kGuardedRebuilds = 10;      // the first with rebuild.h
inline constexpr std::uint32_t kDiskStops = 11;            // the first that knows raft::Stop::Reason::Disk
inline constexpr std::uint32_t kRecordsBeyondQuota = 11;   // the first where sqlite_rq_once extends the quota
inline constexpr std::uint32_t kHashesAndStatistics = 12;  // the first with these functions
inline constexpr std::uint32_t kIdempotentSessions = 12;   // the first that stores the outcome of a session's request
inline constexpr std::uint32_t kRecordedCancels = 12;      // the first that knows pb::Unit.canceled
inline constexpr std::uint32_t kWritesBoundToTerm = 12;    // the first whose leaders all honor pb::SqlRequest.term
inline constexpr std::uint32_t kCountedLoads = 12;         // the first with load_count()
inline constexpr std::uint32_t kRecordedRowids = 13;       // the first that records the rowid of a pb::Unit
inline constexpr std::uint32_t kRequestAges = 14;          // the first that knows pb::Session.since
inline constexpr std::uint32_t kRelayedWrites = 14;        // the first whose members all have relayed_writes.h
inline constexpr std::uint32_t kExactRebuildCheck = 15;    // the first that refuses only a rebuild that loses rows
inline constexpr std::uint32_t kTemporaryObjects = 15;     // the first with temporary tables and triggers
inline constexpr std::uint32_t kUnitParts = 15;            // the first that knows pb::Unit.parts
inline constexpr std::uint32_t kLinearLoads = 15;          // the first whose loads count violations at the commit
inline constexpr std::uint32_t kTypeOnlyAlter = 15;        // the first whose ALTER COLUMN skips a needless check
inline constexpr std::uint32_t kHiddenRecords = 16;        // the first whose lists of tables omit sqlite_rq_once
inline constexpr std::uint32_t kReplicatedUsers = 16;      // the first whose members all know auth/access.h
inline constexpr std::uint32_t kConditionalLoads = 17;     // the first whose loads can require an unchanged state
inline constexpr std::uint32_t kLargeAttachments = 17;     // the first whose members all accept them above 64 KiB
inline constexpr std::uint32_t kHeldEntries = 18;          // the first whose entries can be logged as held
inline constexpr std::uint32_t kSchemaReloads = 18;        // the first that knows pb::Unit.Step.reloads_schema
inline constexpr std::uint32_t kDialectFunctions = 19;     // the first with sql::dialect_functions()
inline constexpr std::uint32_t kRowLocks = 20;             // the first with PRAGMA row_locks
inline constexpr std::uint32_t kErasedResponses = 21;      // the first that knows pb::Request.erases_responses
inline constexpr std::uint32_t kEditions = 22;             // the first with PRAGMA edition
inline constexpr std::uint32_t kRowTriggers = 23;          // the first with row locks beside triggers and FTS5
inline constexpr std::uint32_t kReadLeases = 24;           // the first whose members all know replica/read_lease.h

// The database's edition decides foreign_keys and row_locks, unless they are explicit: set for the whole database, by a
// PRAGMA or when it was created.
std::uint32_t edition(const ledger::Registers& registers);
void set_edition(ledger::Registers& registers, std::uint32_t edition);
inline bool has_table_locks(const ledger::Registers& registers) { return edition(registers) >= 2; }
inline bool permits_lease(const ledger::Registers& registers, command::Lease wanted) {
  return apply_rules(registers) >= kReadLeases &&
         (wanted == command::Lease::Yes || (wanted == command::Lease::FromEdition2 && edition(registers) >= 2));
}
enum class EditionDefault : std::uint8_t { ForeignKeys, RowLocks };
bool is_explicit(const ledger::Registers& registers, EditionDefault setting);
void make_explicit(ledger::Registers& registers, EditionDefault setting);  // does nothing before kEditions

// Unlike the other settings, it is the database's whichever request sets it.
bool row_locks(const ledger::Registers& registers);
void set_row_locks(ledger::Registers& registers, bool on);  // explicitly
std::optional<bool> row_locks_value(std::string_view value);  // nullopt: it is not a truth value

// How often an image has replaced the database, as by a load or a rewind, modulo kLoadCounts.
inline constexpr std::uint32_t kLoadCounts = 64;
std::uint32_t load_count(const ledger::Registers& registers);
void count_load(ledger::Registers& registers);

// The size in bytes beyond which the database does not grow; 0: no limit. Only pb::Proposal.quota changes it. It is
// independent of PRAGMA max_page_count, and the lower of the two limits applies.
std::uint64_t quota(const ledger::Registers& registers);
void set_quota(ledger::Registers& registers, std::uint64_t bytes);
// What quota() returns after set_quota(bytes): a multiple of 4 KiB, rounded down, from 4 KiB to just below 16 TiB.
std::uint64_t effective_quota(std::uint64_t bytes);

// For connections that only read.
sql::ConnectionSettings connection_settings(const ledger::Registers& registers);

// Takes `PRAGMA name = value` of a Setting over into the registers. Values that SQLite would ignore change nothing.
void take_setting(ledger::Registers& registers, std::string_view name, std::string_view value);
// Calls `apply(text)` with a PRAGMA for each setting that differs between the two, but for case_sensitive_like
// (foreign_keys too).
template <class Apply>
void for_each_difference(const ledger::Registers& from, const ledger::Registers& to, Apply apply);

// Implementation of the template: the PRAGMA that brings setting `number` of `to` about; none when both agree.
std::optional<std::string> difference(const ledger::Registers& from, const ledger::Registers& to, std::size_t number);
std::size_t settings_count();

template <class Apply>
void for_each_difference(const ledger::Registers& from, const ledger::Registers& to, Apply apply) {
  for (std::size_t number = 0; number < settings_count(); ++number) {
    if (auto text = difference(from, to, number)) apply(*text);
  }
}

}  // namespace rq::executor
