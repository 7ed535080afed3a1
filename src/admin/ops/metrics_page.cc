#include "ops/metrics_page.h"

#include <sqlite3.h>

#include <algorithm>
#include <chrono>
#include <vector>

#include "base/memory_budget.h"
#include "base/spill.h"
#include "base/this_process.h"
#include "ops/counters.h"
#include "ops/database_summary.h"
#include "ops/exposition.h"
#include "ops/findings_page.h"
#include "ops/status.h"
#include "store/node_state.h"

namespace rq::ops {
namespace {

double seconds(std::chrono::nanoseconds time) { return std::chrono::duration<double>(time).count(); }
std::string_view flag(bool value) { return value ? "true" : "false"; }

void put_process(Exposition& out, const MetricsSources& sources) {
  const std::string version = sources.node.identity().version;
  out.gauge("rqlite_build_info", "Build information in labels; the value is always 1.");
  out.sample(std::uint64_t{1},
             {{"version", version}, {"commit", sources.commit}, {"sqlite_version", sqlite3_libversion()}});
  out.gauge("process_start_time_seconds", "Start time of the process, in seconds since the Unix epoch.",
            seconds(sources.started.time_since_epoch()));
  out.counter("process_cpu_seconds_total", "User and system CPU time used.", seconds(cpu_time()));
  const Memory memory = memory_in_use();
  out.gauge("process_resident_memory_bytes", "Resident memory size.", memory.resident);
  out.gauge("process_virtual_memory_bytes", "Virtual memory size.", memory.address_space);
  const Descriptors files = descriptors();
  out.gauge("process_open_fds", "Open file descriptors.", files.open);
  out.gauge("process_max_fds", "Maximum number of open file descriptors.", files.limit);
}

void put_memory(Exposition& out) {
  const MemoryBudget::Stats stats = process_budget().stats();
  out.gauge("rqlite_memory_limit_bytes", "Memory limit of the process.", std::uint64_t{stats.limit});
  out.gauge("rqlite_memory_budget_bytes", "Memory budget for requests and results.", std::uint64_t{stats.capacity});
  out.gauge("rqlite_memory_reserved_bytes", "Memory reserved from the budget.");
  out.sample(std::uint64_t{stats.work}, {{"use", "work"}});
  out.sample(std::uint64_t{stats.buffers}, {{"use", "buffer"}});
  out.gauge("rqlite_memory_waiting_requests", "Requests waiting for memory.", std::uint64_t{stats.waiting});
  out.counter("rqlite_memory_waits_total", "Requests that had to wait for memory.", stats.waits);
  out.counter("rqlite_memory_refusals_total", "Requests rejected for lack of memory.", stats.refusals);
  const SpillUsage spilled = spill_usage();
  out.gauge("rqlite_spill_files", "Temporary files that hold large results.", std::uint64_t{spilled.files});
  out.gauge("rqlite_spill_bytes", "Total size of the temporary files that hold large results.",
            std::uint64_t{spilled.bytes});
}

void put_http(Exposition& out, const MetricsSources& sources) {
  out.histogram("rqlite_http_request_seconds", "Request latency, from arrival until the response is ready to be sent.");
  const auto labels_of = [](const http::EndpointStats& stats) {
    Labels labels{{"endpoint", stats.endpoint}};
    if (!stats.level.empty()) labels.emplace_back("level", stats.level);
    return labels;
  };
  // An endpoint appears with its first request: most of them are never asked.
  std::vector<const http::EndpointStats*> used;
  for (const auto& stats : sources.api.stats())
    if (stats->in_flight.load(std::memory_order_relaxed) > 0 || stats->seconds.snapshot().count > 0)
      used.push_back(stats.get());
  for (const http::EndpointStats* stats : used) out.times(stats->seconds, labels_of(*stats));
  out.counter("rqlite_http_requests_total", "Completed requests, by status code (other: any code not listed).");
  for (const http::EndpointStats* stats : used) {
    for (std::size_t i = 0; i < http::EndpointStats::kCodes.size(); ++i) {
      const std::uint64_t count = stats->codes[i].load(std::memory_order_relaxed);
      const int code = http::EndpointStats::kCodes[i];
      if (count == 0 && code != 200) continue;
      const std::string text = code == 0 ? "other" : std::to_string(code);
      Labels labels = labels_of(*stats);
      labels.emplace_back("code", text);
      out.sample(count, labels);
    }
  }
  out.gauge("rqlite_http_in_flight", "Requests in progress.");
  for (const http::EndpointStats* stats : used)
    out.sample(stats->in_flight.load(std::memory_order_relaxed), labels_of(*stats));
}

void put_node(Exposition& out, const MetricsSources& sources, const health::Node& node) {
  out.gauge("rqlite_http_connections", "Open client connections.", std::uint64_t{sources.server.connections()});
  out.gauge("rqlite_tls_cert_expiry_seconds",
            "Time until the first certificate in a port's chain expires; negative after expiry.");
  for (const pb::health::Certificate& certificate : node.certificates())
    if (certificate.error().empty())
      out.sample(certificate.not_after_unix() - node.wall_ms() / 1000, {{"port", certificate.port()}});
  if (node.disk().capacity() != 0)
    out.gauge("rqlite_disk_room_bytes", "What databases can grow by; negative while the reserve is in use.",
              node.disk().room());
}

void put_queue(Exposition& out, const http::WriteQueue& queue) {
  out.gauge("rqlite_queue_depth", "Queued writes (?queue) waiting to be committed.", std::uint64_t{queue.waiting()});
  out.gauge("rqlite_queue_capacity", "Capacity of the write queue.", std::uint64_t{queue.options().capacity});
}

void put_raft(Exposition& out, const MetricsSources& sources, const store::NodeState& state) {
  const replica::View& view = state.view;
  const store::RaftStatus& status = state.raft;
  const SteadyTime now = sources.node.clock().now();
  const bool leads = state.role() == store::NodeState::Role::Leader;
  out.gauge("rqlite_raft_state", "1 for this node's current Raft state, 0 for the others.");
  for (const std::string_view name : store::NodeState::kRoleNames)
    out.sample(std::uint64_t{name == state.role_name()}, {{"state", name}});
  out.gauge("rqlite_raft_is_leader", "Whether this node is the leader.", std::uint64_t{leads});
  out.gauge("rqlite_raft_has_leader", "Whether this node knows the current leader.",
            std::uint64_t{static_cast<bool>(view.leader)});
  out.gauge("rqlite_raft_is_voter", "Whether this node is a voter.",
            std::uint64_t{view.conf.is_voter(sources.node.identity().raft_id)});
  out.gauge("rqlite_raft_voters", "Number of voters in the cluster.", std::uint64_t{view.conf.voters.size()});
  out.gauge("rqlite_raft_members", "Number of nodes in the cluster, including non-voters.",
            std::uint64_t{view.record.members.all().size()});
  out.gauge("rqlite_raft_term", "Current Raft term.", view.term.value);
  out.gauge("rqlite_raft_commit_index", "Index of the last log entry known to be committed.", status.commit.value);
  out.gauge("rqlite_raft_applied_index", "Index of the last log entry applied to the database.", status.applied.value);
  out.gauge("rqlite_raft_last_log_index", "Index of the last log entry.", state.last_index().value);
  const std::uint64_t first = status.log_first.value;
  out.gauge("rqlite_raft_last_snapshot_index", "Index of the last entry removed by log compaction.",
            first > 0 ? first - 1 : 0);
  out.gauge("rqlite_raft_log_bytes", "Size of the Raft log on disk.", status.log_bytes);
  out.gauge("rqlite_raft_lag_entries", "Log entries known to be committed but not yet applied on this node.",
            status.lag());
  out.gauge("rqlite_raft_fsm_pending", "Committed entries waiting for the apply thread.",
            std::uint64_t{status.apply_pending});
  out.gauge("rqlite_raft_apply_running_seconds", "Time spent so far applying the current log entry; 0 when idle.",
            status.running ? seconds(status.running->elapsed) : 0.0);
  out.gauge("rqlite_raft_queued_bytes", "Leader: size of the writes waiting to be appended to the log or committed.",
            std::uint64_t{view.queued_bytes});
  if (const auto contact = status.leader_contact; contact && !leads)
    out.gauge("rqlite_raft_last_contact_seconds", "Follower: time since the last contact with the leader.",
              seconds(now - *contact));
  out.gauge("rqlite_raft_healthy", "0 if Raft or the apply thread has stopped on this node, otherwise 1.",
            std::uint64_t{!view.broken && !status.apply_error && !state.log_is_full});

  out.gauge("rqlite_raft_peer_lag_entries", "Leader: log entries not yet replicated to a peer.");
  const auto each_peer = [&](const auto& tell) {
    if (!leads) return;
    for (const raft::PeerStatus& peer : view.peers)
      if (const replica::Member* member = view.record.members.find(peer.id))
        tell(peer, Labels{{"peer", member->node_id}, {"voter", flag(!peer.learner)}});
  };
  each_peer([&](const raft::PeerStatus& peer, const Labels& labels) {
    out.sample(view.last_index.value - std::min(view.last_index, peer.match).value, labels);
  });
  out.gauge("rqlite_raft_peer_match_index", "Leader: index of the last entry known to be replicated to a peer.");
  each_peer([&](const raft::PeerStatus& peer, const Labels& labels) { out.sample(peer.match.value, labels); });
  out.gauge("rqlite_raft_peer_reachable", "Leader: whether a peer responded within the last election timeout.");
  each_peer([&](const raft::PeerStatus& peer, const Labels& labels) {
    out.sample(std::uint64_t{peer.recent_active}, labels);
  });
  out.gauge("rqlite_raft_peer_last_contact_seconds", "Leader: time since the last contact with a peer.");
  each_peer([&](const raft::PeerStatus& peer, const Labels& labels) {
    const auto heard = view.contacts.find(peer.id);
    if (heard != view.contacts.end()) out.sample(seconds(now - heard->second), labels);
  });
  out.gauge("rqlite_peer_connections", "RPC connections to other nodes.");
  for (const transport::Transport::PoolStats& pool : sources.node.transport().pool_stats())
    out.sample(std::int64_t{pool.open}, {{"addr", pool.addr}});
}

void put_stages(Exposition& out, const store::NodeState& state) {
  const replica::Stats& stats = state.raft_stats;
  out.histogram("rqlite_raft_queue_seconds",
                "Leader: time from the arrival of a write until it is batched into a log entry.");
  out.times(stats.queue);
  out.histogram("rqlite_raft_commit_seconds", "Leader: time from proposing a log entry until it is committed.");
  out.times(stats.commit);
  out.histogram("rqlite_raft_append_seconds", "Time to write a batch of entries to the Raft log.");
  out.times(stats.append);
  out.histogram("rqlite_raft_fsync_seconds", "Time to sync a batch of log entries to disk.");
  out.times(stats.fsync);
  out.histogram("rqlite_raft_apply_seconds", "Time to apply a log entry to the database.");
  out.times(stats.apply);
  out.histogram("rqlite_raft_read_index_seconds", "Time a linearizable read waits for a quorum to confirm the leader.");
  out.times(stats.read_index);
  out.counter("rqlite_raft_lease_reads_total", "Reads that the leader's lease confirmed, without a quorum round.",
              stats.lease_reads.value());
  out.counter("rqlite_raft_groups_total", "Log entries with batched writes proposed by this node.",
              stats.groups.value());
  out.counter("rqlite_raft_proposals_total", "Writes proposed by this node.", stats.proposals.value());
  out.counter("rqlite_raft_group_bytes_total", "Size of the batched writes proposed by this node.",
              stats.group_bytes.value());
  out.counter("rqlite_raft_entries_applied_total", "Log entries applied by this node.", stats.entries_applied.value());
  out.counter("rqlite_raft_elections_total", "Elections started by this node.", stats.elections.value());
  out.counter("rqlite_raft_proposals_expired_total", "Writes not appended to the log within -raft-apply-timeout.",
              stats.expired.value());
  out.histogram("rqlite_sql_read_seconds",
                "Execution time of read requests, by where they ran: network thread, read pool or Raft log.");
  out.times(state.read_times.inline_reads, {{"where", "net"}});
  out.times(state.read_times.pool_reads, {{"where", "pool"}});
  out.times(state.read_times.strong_reads, {{"where", "log"}});
  out.counter("rqlite_slow_queries_total", "Requests that took longer than -slow-query-log.", state.slow_requests);
}

void put_transactions(Exposition& out, const store::NodeState& state) {
  const transaction::Transactions::Stats& stats = state.transactions;
  out.gauge("rqlite_transactions_open", "Interactive transactions open on this node.",
            static_cast<std::uint64_t>(stats.open));
  out.counter("rqlite_transactions_total", "Finished interactive transactions, by outcome.");
  out.sample(stats.committed, {{"end", "committed"}});
  out.sample(stats.rolled_back, {{"end", "rolled_back"}});
  out.sample(stats.timed_out, {{"end", "timed_out"}});
  out.sample(stats.lost, {{"end", "lost"}});
  out.sample(stats.refused, {{"end", "refused"}});
  out.sample(stats.conflicts, {{"end", "conflict"}});
  out.counter("rqlite_transactions_fallbacks_total", "Concurrent transactions that became locking transactions.",
              stats.fallbacks);
  out.counter("rqlite_transactions_validated_total",
              "Concurrent transactions that were validated at COMMIT, with or without a conflict.",
              stats.committer.validated);
  out.counter("rqlite_transactions_batches_total", "Batches in which concurrent transactions were validated.",
              stats.committer.batches);
  out.counter("rqlite_transactions_busy_total",
              "Times an interactive transaction timed out waiting for the write lock.", stats.busy);
  out.counter("rqlite_transactions_moved_total",
              "Times an interactive transaction was transparently replayed on a newer snapshot.", stats.moved);
  out.counter("rqlite_exclusive_locks_total",
              "Requests for the exclusive lock of a database with row locks, by reason.");
  for (std::size_t reason = 0; reason < transaction::ExclusiveUses::kReasons.size(); ++reason)
    out.sample(state.exclusive_locks.at(reason), {{"reason", transaction::ExclusiveUses::kReasons.at(reason).name}});
  out.counter("rqlite_writes_held_back_total",
              "Writes that waited for an interactive transaction to release the write lock.",
              stats.gate.held_back_ever);
}

void put_database(Exposition& out, const store::NodeState& state) {
  const store::DatabaseFacts& facts = state.database;
  out.gauge("rqlite_db_bytes", "Database size: page count times page size.",
            std::int64_t{facts.page_count * facts.page_size});
  out.gauge("rqlite_db_file_bytes", "Size of the database file.", state.file_bytes);
  out.gauge("rqlite_db_wal_bytes", "Size of SQLite's WAL file.", state.wal_file_bytes);
  out.gauge("rqlite_db_freelist_pages", "Unused pages of the database.", std::int64_t{facts.freelist_count});
  const executor::Status& status = state.apply;
  out.gauge("rqlite_db_wal_used_bytes", "Size of the part of SQLite's WAL that is not yet checkpointed.",
            status.wal_bytes);
  out.counter("rqlite_db_checkpoints_total", "Checkpoints of SQLite's WAL.", status.checkpoints);
  out.gauge("rqlite_db_durable_index", "Index of the last log entry that is durable in the database file.",
            status.durable.value);
  // A sample is a float of 53 bits: the chain comes in two halves, each exact.
  out.gauge("rqlite_effect_chain",
            "Running hash of all writes up to rqlite_effect_chain_index; equal on all nodes at the same index.");
  out.sample(status.chain >> 32, {{"half", "high"}});
  out.sample(status.chain & 0xffffffffu, {{"half", "low"}});
  out.gauge("rqlite_effect_chain_index", "Index of the last log entry included in rqlite_effect_chain.",
            status.applied.value);
  out.gauge("rqlite_effect_quarantined",
            "1 if this node's database has diverged from the majority and is quarantined.",
            std::uint64_t{state.quarantine_reason.has_value()});
  out.gauge("rqlite_effect_scrub_index",
            "Log index of the latest or running full consistency check; 0 if there was none since startup.",
            state.scrub.index.value);
  const sql::ReadPool::Stats& pool = state.read_pool;
  out.gauge("rqlite_db_read_connections", "Open connections in the read pool.", std::uint64_t{pool.connections});
  out.gauge("rqlite_db_read_connections_busy", "Read connections in use.", std::uint64_t{pool.busy});
  out.gauge("rqlite_db_reads_waiting", "Reads waiting for a thread of the read pool.", std::uint64_t{pool.waiting});
  out.counter("rqlite_db_read_waits_total", "Reads that waited for a connection.", std::uint64_t{pool.waits});
}

void put_journal(Exposition& out, const database::Node& node) {
  const auto journal = node.journal();
  if (journal == nullptr) return;
  const auto held = journal->held();
  out.gauge("rqlite_journal_on", "Whether the cluster records row changes in the change log.", std::uint64_t{held.on});
  if (!held.on) return;
  out.gauge("rqlite_journal_bytes", "Size of the change log.", held.bytes);
  out.gauge("rqlite_journal_first_index", "Index of the oldest log entry in this node's change log.",
            held.after.next().value);
  out.gauge("rqlite_journal_newest_index", "Index of the newest log entry in this node's change log.",
            held.newest.value);
  out.gauge("rqlite_journal_delivered_index",
            "Index of the last log entry whose changes CDC has delivered (-cdc-config).", held.delivered.value);
  out.counter("rqlite_journal_dropped_total", "Log entries whose changes were dropped because the change log was full.",
              held.dropped);
}

void put_counters(Exposition& out, const Metrics& counters, bool with_process) {
  for (const auto& [map, members] : counters.maps())
    for (const auto& [key, counter] : members) {
      if (map == "process" && !with_process) continue;
      const std::string name = counter_name(map, key);
      const std::string help = "/debug/vars " + map + "." + key;
      if (only_grows(map, key))
        out.counter(name + "_total", help, counter.value());
      else
        out.gauge(name, help, counter.value());
    }
}

}  // namespace

std::string counter_name(std::string_view map, std::string_view key) {
  std::string name = "rqlite_vars_" + std::string(map) + "_" + std::string(key);
  std::ranges::replace(name, '.', '_');
  return name;
}

// rqlite v10's own rule for its metrics export.
bool only_grows(std::string_view map, std::string_view key) {
  if (key.find("duration") != std::string_view::npos || key.ends_with("_size") || key.ends_with("_ratio") ||
      key.starts_with("last_"))
    return false;
  if (map == "db.wal" && (key == "compact_frames_input" || key == "compact_frames_output")) return false;
  return !(map == "snapshot" && (key == "reap_snapshots" || key == "reap_wals"));
}

// The raft thread says how things are now; a worker makes the text.
void add_metrics_page(const MetricsSources& sources) {
  const auto serve = [sources](const std::shared_ptr<http::Exchange>& exchange, const Viewer& viewer) {
    const auto write = [sources, exchange, viewer](const std::optional<replica::View>& view) {
      const bool posted = sources.workers.post([sources, exchange, view, viewer] {
        refresh_counters(sources.counters, sources.node);
        sources.api.respond(*exchange, 200, "Content-Type: text/plain; version=0.0.4; charset=utf-8\r\n",
                            metrics_text(sources, view, viewer));
      });
      if (!posted) sources.api.respond_error(*exchange, 503, kTooMany);
    };
    store::Store* store = sources.node.store_if_open();
    if (store == nullptr) return write(std::nullopt);
    store->fresh_raft_view(write);
  };
  const auto answer = [&api = sources.api, serve](http::Call& call) {
    identify_viewer(api, call, [serve, exchange = call.exchange](const Viewer& viewer) { serve(exchange, viewer); });
  };
  sources.api.add({"/metrics", http::Match::Exact, {"GET"}, {"status"}, answer});
}

std::string metrics_text(const MetricsSources& sources, const std::optional<replica::View>& view,
                         const Viewer& viewer) {
  const bool is_main = sources.api.database() == kMainDatabase;
  Exposition out(is_main ? Labels() : Labels{{"database", sources.api.database()}});
  if (is_main) {
    put_process(out, sources);
    put_memory(out);
  }
  put_http(out, sources);
  const health::Cluster cluster = sources.cluster
                                      ? sources.cluster()
                                      : health::Cluster{.members = {{.status = std::make_shared<health::Node>()}}};
  if (is_main) put_node(out, sources, *cluster.self().status);
  put_queue(out, sources.api.queue());
  const store::Store* store = sources.node.store_if_open();
  out.gauge("rqlite_store_open", "Whether the store is open.", std::uint64_t{store != nullptr});
  if (store != nullptr && view) {
    out.gauge("rqlite_ready", "0 if /readyz fails for a reason on this node, or for lack of a leader.",
              std::uint64_t{!sources.node.unready()});
    const store::NodeState state = store->state(store::Detail::Full, view);
    put_raft(out, sources, state);
    put_stages(out, state);
    put_transactions(out, state);
    put_database(out, state);
    put_journal(out, sources.node);
    if (const health::Database* const own = cluster.self().database(sources.api.database()))
      put_history_metrics(out, *own);
  }
  if (is_main) {
    put_database_metrics(out, *cluster.self().status, viewer);
    put_finding_metrics(out, findings_for(diagnose(cluster), viewer, kMainDatabase));
  }
  put_counters(out, sources.counters, is_main);
  return out.take();
}

}  // namespace rq::ops
