// The blocks of /status about this node, its cluster and its database.
#include <algorithm>
#include <filesystem>

#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/memory_budget.h"
#include "database/client_transfers.h"
#include "io/reserve_file.h"
#include "ops/status.h"
#include "store/node_state.h"

namespace rq::ops {
namespace {

std::string duration(std::chrono::nanoseconds value) { return go_duration_text(value); }

std::uint64_t directory_bytes(const std::string& dir) {
  std::uint64_t total = 0;
  std::error_code error;
  std::filesystem::recursive_directory_iterator entry(dir, std::filesystem::directory_options::skip_permission_denied,
                                                      error);
  const std::filesystem::recursive_directory_iterator end;
  for (; !error && entry != end; entry.increment(error)) {
    if (entry->path().filename() == io::ReserveFile::kName) continue;
    std::error_code ignored;
    if (entry->is_regular_file(ignored)) total += entry->file_size(ignored);
  }
  return total;
}

std::vector<std::string> names_of(const sql::ExtensionSet& set, const std::string& before = {}) {
  std::vector<std::string> names;
  for (const sql::ExtensionFile& file : set.files) names.push_back(before + file.name);
  return names;
}

std::string time_text(WallTime time) { return time == WallTime() ? "0001-01-01T00:00:00Z" : rfc3339_text(time); }

std::string nodes_list(const replica::View& view) {
  JsonArray out;
  for (const replica::Member& member : view.record.members.all()) {
    const char* const suffrage = view.conf.is_voter(member.raft_id) ? "voter" : "nonvoter";
    out.add(JsonObject().text("id", member.node_id).text("addr", member.raft_addr).text("suffrage", suffrage));
  }
  return out.json();
}

std::string configuration_text(const replica::View& view) {
  std::string out = "[";
  for (const replica::Member& member : view.record.members.all()) {
    if (out.size() > 1) out += ' ';
    out += std::string("{Suffrage:") + (view.conf.is_voter(member.raft_id) ? "Voter" : "Nonvoter") +
           " ID:" + member.node_id + " Address:" + member.raft_addr + "}";
  }
  return out + "]";
}

// Beyond rqlite v10: how far the leader's peers are.
std::string peers_list(const replica::View& view) {
  JsonArray out;
  for (const raft::PeerStatus& peer : view.peers) {
    const replica::Member* member = view.record.members.find(peer.id);
    out.add(JsonObject()
                .text("id", member == nullptr ? "" : member->node_id)
                .number("match_index", peer.match.value)
                .number("lag_entries", view.last_index.value - std::min(view.last_index.value, peer.match.value))
                .flag("learner", peer.learner)
                .flag("active", peer.recent_active));
  }
  return out.json();
}

void put_raft(JsonTree& tree, const config::Options& options, const database::Node& node,
              const store::NodeState& state) {
  const replica::View& view = state.view;
  const store::RaftStatus& progress = state.raft;
  const bool leads = view.role == raft::Role::Leader;
  tree["state"] = state.role_name();
  tree["term"] = view.term.value;
  tree["commit_index"] = progress.commit.value;
  tree["applied_index"] = progress.applied.value;
  tree["fsm_pending"] = static_cast<std::uint64_t>(progress.apply_pending);
  tree["last_log_index"] = state.last_index().value;
  tree["last_log_term"] = view.last_term.value;
  const store::Keeper::Facts& kept = state.snapshot;
  tree["last_snapshot_index"] = kept.index.value != 0 ? kept.index.value : state.apply.durable.value;
  tree["last_snapshot_term"] = kept.index.value != 0 ? kept.term.value : std::uint64_t{1};
  tree["latest_configuration"] = configuration_text(view);
  tree["latest_configuration_index"] = view.conf_index.value;
  const bool voter = view.conf.is_voter(node.identity().raft_id);
  tree["num_peers"] = static_cast<std::uint64_t>(view.conf.voters.size() - (voter ? 1 : 0));
  tree["voter"] = voter;
  tree["protocol_version"] = 3;
  tree["protocol_version_min"] = 0;
  tree["protocol_version_max"] = 3;
  tree["snapshot_version_min"] = 0;
  tree["snapshot_version_max"] = 1;
  tree["log_size"] = progress.log_bytes;
  // rqlite v10's log is a B-tree file with these internals; of ours there are the syncs and what they took.
  JsonTree& store_log = tree["bolt"];
  for (const char* name : {"FreePageN", "PendingPageN", "FreeAlloc", "FreelistInuse", "OpenTxN"}) store_log[name] = 0;
  const Histogram::Snapshot syncs = state.raft_stats.fsync.snapshot();
  store_log["TxN"] = syncs.count;
  for (const char* name : {"PageCount", "PageAlloc", "CursorCount", "NodeCount", "NodeDeref", "Rebalance",
                           "RebalanceTime", "Split", "Spill", "SpillTime"})
    store_log["TxStats"][name] = 0;
  store_log["TxStats"]["Write"] = state.raft_stats.append.snapshot().count;
  store_log["TxStats"]["WriteTime"] = syncs.sum;
  tree["log_size_friendly"] = friendly_size(progress.log_bytes);
  if (leads)
    tree["last_contact"] = 0;
  else if (const auto contact = progress.leader_contact)
    tree["last_contact"] = duration(node.clock().now() - *contact);
  else
    tree["last_contact"] = "never";
  tree["peers"].set_raw(leads ? peers_list(view) : "[]");
  tree["transport"]["command_commit_index"] = leads ? std::uint64_t{0} : progress.commit.value;
  tree["transport"]["leader_commit_index"] = leads ? std::uint64_t{0} : progress.commit.value;
  tree["transport"]["compress_snap"] = options.compress_snap_transport;
  JsonTree& config = tree["config"];
  config["LocalID"] = node.identity().node_id;
  config["HeartbeatTimeout"] = static_cast<std::int64_t>(options.raft_heartbeat_timeout.count());
  config["ElectionTimeout"] = static_cast<std::int64_t>(options.raft_election_timeout.count());
  config["LeaderLeaseTimeout"] = static_cast<std::int64_t>(options.raft_leader_lease_timeout.count());
  config["CommitTimeout"] = static_cast<std::int64_t>(options.raft_commit_timeout.count());
  config["SnapshotInterval"] = static_cast<std::int64_t>(options.raft_snap_int.count());
  config["SnapshotThreshold"] = options.raft_snap;
  config["MaxAppendEntries"] = 64;
  config["ShutdownOnRemove"] = options.raft_remove_shutdown;
  config["LogLevel"] = options.raft_log_level;
  config["NoSnapshotRestoreOnStart"] = false;
}

// Beyond rqlite v10: databases that clients are sending, while they do.
std::string uploads_list(const database::ClientTransfers& transfers) {
  JsonArray out;
  for (const database::ClientTransfers::Progress& upload : transfers.uploads())
    out.add(JsonObject().number("bytes", upload.bytes).text("state", upload.checking ? "checking" : "receiving"));
  return out.json();
}

// Beyond rqlite v10: whole databases that this node is fetching from others.
std::string fetches_list(const database::ImageExchange& images) {
  JsonArray out;
  for (const database::ImageExchange::Progress& fetch : images.progress())
    out.add(JsonObject()
                .number("bytes", fetch.bytes)
                .text("from", fetch.from)
                .number("received", fetch.received)
                .text("what", fetch.what));
  return out.json();
}

void put_integrity(JsonTree& tree, const store::NodeState& state) {
  tree["index"] = state.chain.first.value;
  tree["chain"] = hex_text(state.chain.second);
  tree["engine"] = hex_text(state.apply.engine);
  tree["state"] = state.quarantine_reason ? "quarantined" : "serving";
  if (state.quarantine_reason) tree["reason"] = *state.quarantine_reason;
  const store::Scrubber::State& scrub = state.scrub;
  if (scrub.index.value == 0) return;
  tree["scrub"]["index"] = scrub.index.value;
  tree["scrub"]["bytes"] = scrub.done;
  tree["scrub"]["total"] = scrub.total;
  tree["scrub"]["hash"] = hex_text(scrub.value);
}

// Beyond rqlite v10: those that clients hold open over several requests.
void put_transactions(JsonTree& tree, const transaction::Transactions::Stats& stats) {
  tree["open"] = std::uint64_t{stats.open};
  tree["reading"] = std::uint64_t{stats.reading};
  tree["oldest"] = go_duration_text(stats.oldest);
  tree["writing"] = stats.gate.taken;
  tree["waiting_to_write"] = std::uint64_t{stats.gate.waiting_turns};
  tree["writes_held_back"] = std::uint64_t{stats.gate.held_back};
  tree["committed"] = stats.committed;
  tree["rolled_back"] = stats.rolled_back;
  tree["timed_out"] = stats.timed_out;
  tree["lost"] = stats.lost;
  tree["busy"] = stats.busy;
  tree["moved"] = stats.moved;
  tree["refused"] = stats.refused;
  tree["conflicts"] = stats.conflicts;
  tree["fallbacks"] = stats.fallbacks;
  tree["waiting_to_commit"] = std::uint64_t{stats.committer.waiting};
  tree["validated"] = stats.committer.validated;
  tree["batches"] = stats.committer.batches;
  tree["row_locks"] = std::uint64_t{stats.row_locks.locks};
  tree["waiting_for_rows"] = std::uint64_t{stats.row_locks.waiting};
  tree["row_waits"] = stats.row_locks.waits;
  tree["deadlocks"] = stats.row_locks.deadlocks;
}

// Beyond rqlite v10: the entry that all later writes wait for.
void put_apply(JsonTree& tree, const std::optional<replica::RunningEntry>& entry) {
  constexpr auto kStalled = std::chrono::seconds(5);
  tree["stalled"] = entry && entry->elapsed >= kStalled;
  if (!entry || entry->elapsed.count() == 0) return;
  tree["index"] = entry->index.value;
  tree["statement"] = entry->statement;
  tree["elapsed"] = duration(std::chrono::floor<std::chrono::milliseconds>(entry->elapsed));
  tree["held"] = entry->held;
  tree["waiting"] = entry->waiting;
}

void put_memory(JsonTree& tree) {
  const MemoryBudget::Stats stats = process_budget().stats();
  tree["limit"] = std::uint64_t{stats.limit};
  tree["capacity"] = std::uint64_t{stats.capacity};
  tree["work"] = std::uint64_t{stats.work};
  tree["buffers"] = std::uint64_t{stats.buffers};
  tree["other"] = std::uint64_t{stats.other};
  tree["peak"] = std::uint64_t{stats.peak};
  tree["waiting"] = std::uint64_t{stats.waiting};
  tree["waits"] = stats.waits;
  tree["refusals"] = stats.refusals;
}

// Beyond rqlite v10: which changes this node holds (journal/journal.h).
void put_journal(JsonTree& tree, const database::Node& node) {
  const auto journal = node.journal();
  if (journal == nullptr) return;
  const auto held = journal->held();
  tree["on"] = held.on;
  if (!held.on) return;
  tree["first_index"] = held.after.next().value;
  tree["newest_index"] = held.newest.value;
  tree["delivered_index"] = held.delivered.value;
  tree["bytes"] = held.bytes;
  tree["dropped"] = held.dropped;
}

void put_store(JsonTree& tree, const config::Options& options, const database::Node& node, const store::Store& store,
               const store::NodeState& state) {
  const replica::View& view = state.view;
  const store::RaftStatus& progress = state.raft;
  const std::string& dir = store.data_dir();
  tree["addr"] = node.identity().raft_addr;
  tree["node_id"] = node.identity().node_id;
  tree["dir"] = dir;
  const std::uint64_t bytes = directory_bytes(dir);
  tree["dir_size"] = bytes;
  tree["dir_size_friendly"] = friendly_size(bytes);
  tree["apply_timeout"] = duration(options.raft_apply_timeout);
  tree["commit_timeout"] = duration(options.raft_commit_timeout);
  tree["election_timeout"] = duration(options.raft_election_timeout);
  tree["heartbeat_timeout"] = duration(options.raft_heartbeat_timeout);
  tree["snapshot_interval"] = duration(options.raft_snap_int);
  tree["reap_timeout"] = duration(options.raft_reap_node_timeout);
  tree["reap_read_only_timeout"] = duration(options.raft_reap_read_only_node_timeout);
  tree["snapshot_threshold"] = options.raft_snap;
  tree["trailing_logs"] = options.raft_snap + options.raft_snap / 4;
  tree["db_applied_index"] = progress.applied.value;
  tree["fsm_index"] = progress.applied.value;
  tree["fsm_term"] = progress.applied_term.value;
  tree["fsm_update_time"] = time_text(state.last_applied);
  tree["leader_appended_at_time"] = time_text(store.is_leader() ? WallTime() : state.last_appended);
  tree["strong_read_term"] = view.own_term_committed ? view.term.value : std::uint64_t{0};
  tree["ready"] = store.ready() && store.knows_leader();
  tree["no_freelist_sync"] = false;
  const auto leader = node.view().leader();
  tree["leader"]["addr"] = leader ? leader->member.raft_addr : std::string();
  tree["leader"]["node_id"] = leader ? leader->member.node_id : std::string();
  tree["nodes"].set_raw(nodes_list(view));
  tree["observer"]["observed"] = node.metrics().counter("store", "leader_changes_observed").value();
  tree["observer"]["dropped"] = node.metrics().counter("store", "leader_changes_dropped").value();
  tree["cdc"]["enabled"] = !options.cdc_config.empty();
  tree["cdc"]["registered"] = !options.cdc_config.empty();
  tree["db_conf"]["fk_constraints"] = state.database.foreign_keys;
  const sql::Extensions extensions = store.extensions();
  if (extensions->id != 0)
    tree["db_conf"]["extensions"].set_raw(json_strings(names_of(*extensions, extensions->folder + "/")));
  tree["request_marshaler"]["compression_batch"] = 512;
  tree["request_marshaler"]["compression_size"] = 4096;
  tree["request_marshaler"]["force_compression"] = false;
  tree["snapshot_cas"]["owner"].set_raw("null");
  // The database file is the snapshot: there is one, that of the durable index.
  const store::Keeper::Facts& kept = state.snapshot;
  tree["snapshot_store"]["dir"] = dir;
  tree["snapshot_store"]["dir_size"] = kept.index.value == 0 ? std::uint64_t{0} : state.file_bytes;
  tree["snapshot_store"]["snapshots"].set_raw(kept.index.value == 0 ? "[]"
                                                                    : "[\"" + std::to_string(kept.term.value) + "-" +
                                                                          std::to_string(kept.index.value) + "-" +
                                                                          std::to_string(unix_ms(kept.taken)) + "\"]");
  if (kept.next_vacuum) {
    if (kept.last_vacuum) tree["auto_vacuum"]["last_vacuum"] = rfc3339_text(*kept.last_vacuum);
    tree["auto_vacuum"]["next_vacuum_after"] = rfc3339_text(*kept.next_vacuum);
  }
  tree["open"];  // an empty object
  if (const auto transfers = node.transfers()) {
    if (const std::string uploads = uploads_list(*transfers); uploads != "[]") tree["load"].set_raw(uploads);
  }
  if (const auto images = node.images()) {
    if (const std::string fetches = fetches_list(*images); fetches != "[]") tree["fetches"].set_raw(fetches);
  }
  put_apply(tree["apply"], progress.running);
  put_integrity(tree["integrity"], state);
  put_transactions(tree["transactions"], state.transactions);
  if (progress.apply_error) tree["apply_error"] = progress.apply_error->text();
  if (view.broken) tree["raft_error"] = view.broken->text();
  put_raft(tree["raft"], options, node, state);
}

void put_pool(JsonTree& tree, int max_open, int open, int busy, std::int64_t waits) {
  tree["max_open_connections"] = max_open;
  tree["open_connections"] = open;
  tree["in_use"] = busy;
  tree["idle"] = open - busy;
  tree["wait_count"] = waits;
  for (const char* name : {"wait_duration", "max_idle_closed", "max_idle_time_closed", "max_lifetime_closed"})
    tree[name] = 0;
}

void put_sqlite(JsonTree& tree, const config::Options& options, const store::Store& store,
                const store::NodeState& state) {
  const store::DatabaseFacts& database = state.database;
  const std::string path = store.database_path();
  tree["version"] = database.version;
  tree["path"] = path;
  tree["size"] = state.file_bytes;
  tree["wal_size"] = state.wal_file_bytes;
  tree["db_size"] = database.page_count * database.page_size;
  tree["db_size_friendly"] = friendly_size(static_cast<std::uint64_t>(database.page_count * database.page_size));
  tree["last_modified"] = rfc3339_text(state.modified);
  tree["compile_options"].set_raw(json_strings(database.compile_options));
  tree["extensions"].set_raw(json_strings(names_of(*store.extensions())));
  JsonTree& memory = tree["mem_stats"];
  memory["cache_size"] = database.cache_size;
  memory["freelist_count"] = database.freelist_count;
  memory["hard_heap_limit"] = 0;
  memory["soft_heap_limit"] = 0;
  memory["max_page_count"] = database.max_page_count;
  memory["page_count"] = database.page_count;
  memory["page_size"] = database.page_size;
  for (const char* side : {"ro", "rw"}) {
    JsonTree& pragmas = tree["pragmas"][side];
    pragmas["busy_timeout"] = "5000";
    pragmas["foreign_keys"] = database.foreign_keys ? "1" : "0";
    pragmas["journal_mode"] = "wal";
    pragmas["synchronous"] = "0";
    pragmas["wal_autocheckpoint"] = side[1] == 'o' ? "1000" : "0";
    tree["transaction"][side] = false;
  }
  const std::string fk = database.foreign_keys ? "true" : "false";
  tree["ro_dsn"] = "file:" + path + "?_fk=" + fk + "&_journal=WAL&_query_only=true&_sync=0&mode=ro";
  tree["rw_dsn"] = "file:" + path + "?_fk=" + fk + "&_journal=WAL&_sync=0";
  const sql::ReadPool::Stats& pool = state.read_pool;
  put_pool(tree["conn_pool_stats"]["ro"], static_cast<int>(options.db_max_ro_conns), static_cast<int>(pool.connections),
           static_cast<int>(pool.busy), static_cast<std::int64_t>(pool.waits));
  put_pool(tree["conn_pool_stats"]["rw"], 1, 1, 0, 0);
}

void put_peers(JsonTree& tree, const database::Node& node) {
  for (const transport::Transport::PoolStats& pool : node.transport().pool_stats()) {
    JsonTree& connections = tree["conn_pool_stats"][pool.addr];
    connections["idle"] = pool.idle;
    connections["max_open_connections"] = pool.max_open;
    connections["open_connections"] = pool.open;
  }
  tree["local_node_addr"] = node.identity().raft_addr;
  tree["timeout"] = "30s";
}

}  // namespace

void put_node(JsonTree& tree, const config::Options& options, const database::Node& node) {
  put_peers(tree["http"]["cluster"], node);
  put_memory(tree["memory"]);
  const store::Store* store = node.store_if_open();
  if (store == nullptr) {
    tree["store"]["open"] = false;
    return;
  }
  tree["cluster"]["addr"] = node.identity().raft_addr;
  tree["cluster"]["api_addr"] = node.identity().api_addr;
  tree["cluster"]["https"] = node.identity().https ? "true" : "false";
  tree["extensions"]["dir"] = store->data_dir() + "/extensions";
  const sql::Extensions extensions = store->extensions();
  tree["extensions"]["names"].set_raw(json_strings(names_of(*extensions)));
  if (sql::own_extensions()->id != extensions->id)  // from when on all nodes were started with them
    tree["extensions"]["next"].set_raw(json_strings(names_of(*sql::own_extensions())));
  tree["mux"]["addr"] = options.raft_addr;
  tree["mux"]["handlers"].set_raw("\"\\u0001\\u0002\"");
  tree["mux"]["timeout"] = "30s";
  tree["mux"]["tls"] = options.node_cert.empty() ? "disabled" : "enabled";
  put_network(tree);
  put_journal(tree["journal"], node);
  const store::NodeState state = store->state(store::Detail::Full);
  put_store(tree["store"], options, node, *store, state);
  const auto transfers = node.transfers();
  if (const auto last = transfers ? transfers->last_backup() : std::nullopt)
    tree["last_backup_time"] = rfc3339_text(*last);
  put_sqlite(tree["store"]["sqlite3"], options, *store, state);
}

}  // namespace rq::ops
