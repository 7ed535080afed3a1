#include "ops/database_summary.h"

#include <algorithm>

#include "base/go_text.h"

namespace rq::ops {
namespace {

using Sample = std::optional<std::int64_t>;

template <auto kField>
Sample copy_value(const DatabaseSummary& database) {
  return database.copy ? Sample(*database.copy.*kField) : std::nullopt;
}

Sample not_empty(const std::optional<std::string>& text) { return text ? Sample(!text->empty()) : std::nullopt; }

template <auto kError>
Sample copy_fails(const DatabaseSummary& database) {
  return database.copy ? not_empty(*database.copy.*kError) : std::nullopt;
}

template <auto kError, auto kField>
Sample value_if_enabled(const DatabaseSummary& database) {
  return copy_fails<kError>(database) ? copy_value<kField>(database) : std::nullopt;
}

Sample live_voters(const DatabaseSummary& database) {
  if (!database.down) return std::nullopt;
  return std::ranges::count_if(database.voters, [&](const std::string& id) { return !database.down->contains(id); });
}

std::string name_array(const std::set<std::string>& names) {
  std::string out = "[";
  for (const std::string& name : names) append_json_string(out.append(out.size() > 1 ? "," : ""), name);
  return out + "]";
}

void put_copy(JsonTree& tree, const CopySummary& copy) {
  tree["is_leader"] = copy.leads;
  tree["quarantined"] = copy.quarantined;
  tree["applied_index"] = copy.applied_index;
  tree["lag_entries"] = copy.lag_entries;
  tree["apply_running_seconds"] = copy.apply_running_seconds;
  if (copy.backup_error) tree["auto_backups"]["error"] = *copy.backup_error;
  if (copy.backup_error) tree["auto_backups"]["catalog_error"] = copy.backup_catalog_error;
  if (copy.cdc_error) tree["cdc"]["error"] = *copy.cdc_error;
  if (!copy.history_error) return;
  tree["history"]["error"] = *copy.history_error;
  tree["history"]["catalog_error"] = copy.history_catalog_error;
  tree["history"]["unrestorable_seconds"] = copy.unrestorable_seconds;
  tree["history"]["missing_files"] = copy.missing_files;
  tree["history"]["damage"] = copy.history_damage;
  if (!copy.verify_error) return;
  tree["history"]["verify"]["error"] = *copy.verify_error;
  tree["history"]["verify"]["last_success_unix"] = copy.verify_success_time;
  tree["history"]["verify"]["last_duration_ms"] = copy.verify_duration_ms;
}

}  // namespace

const std::vector<DatabaseFamily>& database_families() {
  using Summary = const DatabaseSummary&;
  static const std::vector<DatabaseFamily> kFamilies = {
      {"has_leader", false, "Whether this node knows a leader of the database.",
       [](Summary one) { return not_empty(one.leader); }},
      {"voters", false, "Number of voters.", [](Summary one) { return Sample(std::ssize(one.voters)); }},
      {"live_voters", false, "Voters whose node is running and reachable.", live_voters},
      {"moving", false, "1 while the members differ from the nodes that should have a copy.",
       [](Summary one) { return Sample(one.moving); }},
      {"bytes", false, "Size of the database.", [](Summary one) { return one.bytes; }},
      {"max_bytes", false, "Size quota; absent if there is none.",
       [](Summary one) { return one.max_bytes == 0 ? std::nullopt : Sample(one.max_bytes); }},
      {"failed", false, "1 if this node's copy cannot be opened, has stopped, or is quarantined.",
       [](Summary one) { return not_empty(one.error); }},
      {"is_leader", false, "Whether this node is the leader.", copy_value<&CopySummary::leads>},
      {"applied_index", false, "Index of the last applied log entry.", copy_value<&CopySummary::applied_index>},
      {"lag_entries", false, "Committed entries not yet applied on this node.", copy_value<&CopySummary::lag_entries>},
      {"apply_running_seconds", false, "Whole seconds spent so far applying the current log entry.",
       copy_value<&CopySummary::apply_running_seconds>},
      {"log_bytes", false, "Size of the Raft log on disk.", copy_value<&CopySummary::log_bytes>},
      {"transactions_open", false, "Interactive transactions open on this node.",
       copy_value<&CopySummary::transactions_open>},
      {"elections", true, "Elections started by this node.", copy_value<&CopySummary::elections>},
      {"writes", true, "Writes proposed by this node.", copy_value<&CopySummary::writes>},
      {"slow_queries", true, "Requests that took longer than -slow-query-log.", copy_value<&CopySummary::slow_queries>},
      {"requests", true, "Completed SQL requests over HTTP.",
       [](Summary one) { return one.copy ? Sample(one.copy->request_times.count) : std::nullopt; }},
      {"client_errors", true, "SQL requests with a 4xx status.", copy_value<&CopySummary::client_errors>},
      {"server_errors", true, "SQL requests with a 5xx status.", copy_value<&CopySummary::server_errors>},
      {"backup_failing", false, "1 while automatic backups fail on this node.", copy_fails<&CopySummary::backup_error>},
      {"backup_last_success_time", false, "Unix time at which this node last knew the newest data to be backed up.",
       value_if_enabled<&CopySummary::backup_error, &CopySummary::backup_success_time>},
      {"history_failing", false, "1 while archiving fails on this node.", copy_fails<&CopySummary::history_error>},
      {"history_unrestorable_seconds", false, "Leader: age of the oldest write that is not restorable yet.",
       value_if_enabled<&CopySummary::history_error, &CopySummary::unrestorable_seconds>},
      {"history_missing_files", false, "Leader: files that the retained states need and the archive lacks.",
       value_if_enabled<&CopySummary::history_error, &CopySummary::missing_files>},
      {"history_verify_failing", false, "Leader: 1 if the last test restore failed or was skipped.",
       copy_fails<&CopySummary::verify_error>},
      {"history_verify_last_success_time", false, "Unix time at which a test restore last succeeded on this node.",
       value_if_enabled<&CopySummary::verify_error, &CopySummary::verify_success_time>},
      {"cdc_failing", false, "1 while this node fails to deliver changes.", copy_fails<&CopySummary::cdc_error>}};
  return kFamilies;
}

void put_database_metrics(Exposition& out, const ClusterSummary& cluster, bool with_totals) {
  if (cluster.databases.empty()) return;
  if (with_totals) {
    out.gauge("rqlite_databases", "Number of databases in the cluster, without main.", cluster.count);
    out.gauge("rqlite_databases_open", "Number of databases open on this node, without main.", cluster.open);
    out.gauge("rqlite_databases_open_max", "The value of -databases-open-max.", cluster.open_max);
  }
  out.gauge("rqlite_database_state", "State of the database in a label; the value is always 1.");
  for (const DatabaseSummary& database : cluster.databases)
    out.sample(std::int64_t{1}, {{"database", database.name}, {"state", database.state}});
  for (const DatabaseFamily& family : database_families()) {
    const std::string name = "rqlite_database_" + std::string(family.name);
    bool first = true;
    for (const DatabaseSummary& database : cluster.databases) {
      const Sample value = family.value(database);
      if (!value) continue;
      if (std::exchange(first, false))
        family.counter ? out.counter(name + "_total", family.help) : out.gauge(name, family.help);
      out.sample(*value, {{"database", database.name}});
    }
  }
  out.histogram("rqlite_database_request_seconds", "Latency of SQL requests over HTTP.");
  for (const DatabaseSummary& database : cluster.databases)
    if (database.copy) out.coarse_times(database.copy->request_times, {{"database", database.name}});
}

void put_summary(JsonTree& tree, const DatabaseSummary& database) {
  tree["name"] = database.name;
  tree["id"] = database.id;
  tree["state"] = database.state;
  tree["nodes"].set_raw(name_array(database.nodes));
  tree["voters"].set_raw(name_array(database.voters));
  tree["moving"] = database.moving;
  tree["max_bytes"] = database.max_bytes;
  if (database.down) tree["down"].set_raw(name_array(*database.down));
  if (database.leader) tree["leader"] = *database.leader;
  if (database.bytes) tree["bytes"] = *database.bytes;
  if (database.error) tree["error"] = *database.error;
  if (database.copy) put_copy(tree["copy"], *database.copy);
}

void put_summary(JsonTree& tree, const ClusterSummary& cluster) {
  tree["count"] = cluster.count;
  tree["count_max"] = cluster.count_max;
  tree["open"] = cluster.open;
  tree["open_max"] = cluster.open_max;
  tree["unlisted"].set_raw(name_array(cluster.unlisted));
  JsonTree& by_name = tree["by_name"];
  for (const DatabaseSummary& database : cluster.databases) put_summary(by_name[database.name], database);
}

}  // namespace rq::ops
