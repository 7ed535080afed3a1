#include "ops/database_summary.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/histogram.h"
#include "base/json_writer.h"

namespace rq::ops {
namespace {

using Sample = std::optional<std::int64_t>;

using Copy = health::Copy;
using Counters = pb::health::Counters;
using Summary = const health::Database&;

template <auto kField>
Sample copy_value(Summary one) {
  return one.has_copy() ? Sample((one.copy().*kField)()) : std::nullopt;
}

template <auto kField>
Sample count(Summary one) {
  return one.has_copy() ? Sample((one.copy().counters().*kField)()) : std::nullopt;
}

Sample only_if(bool present, std::int64_t value) { return present ? Sample(value) : std::nullopt; }

// A restore would not find the other databases without their list.
std::string error_of(const health::Job& job) {
  return job.error().empty() && !job.catalog_error().empty() ? "catalog: " + job.catalog_error() : job.error();
}

Sample failing(bool enabled, const health::Job& job) { return only_if(enabled, error_of(job).empty() ? 0 : 1); }

Sample live_voters(Summary one) {
  const auto is_live = [&one](const std::string& id) { return std::ranges::count(one.down(), id) == 0; };
  return only_if(one.knows_down(), std::ranges::count_if(one.voters(), is_live));
}

Histogram::Snapshot request_times(const Counters& counters) {
  Histogram::Snapshot times;
  times.count = static_cast<std::uint64_t>(counters.requests());
  times.sum = static_cast<std::uint64_t>(counters.request_ns());
  std::ranges::copy(counters.request_buckets(), times.counts.begin());
  return times;
}

void put_job(JsonTree& tree, const health::Job& job) {
  tree["error"] = error_of(job);
  tree["catalog_error"] = job.error().empty() ? job.catalog_error() : "";
}

void put_copy(JsonTree& tree, const Copy& copy) {
  tree["is_leader"] = copy.leads();
  tree["quarantined"] = copy.quarantined();
  tree["applied_index"] = copy.applied_index();
  tree["lag_entries"] = copy.commit_index() - copy.applied_index();
  tree["apply_running_seconds"] = copy.apply_running_seconds();
  if (copy.has_backup()) put_job(tree["auto_backups"], copy.backup());
  if (copy.has_cdc()) tree["cdc"]["error"] = copy.cdc().error();
  if (!copy.has_history()) return;
  put_job(tree["history"], copy.history());
  tree["history"]["unrestorable_seconds"] = copy.archive().unrestorable_seconds();
  tree["history"]["missing_files"] = copy.archive().missing_files();
  tree["history"]["damage"] = copy.archive().damage();
  if (!copy.has_test_restore()) return;
  tree["history"]["verify"]["error"] = copy.test_restore().error();
  tree["history"]["verify"]["last_success_unix"] = copy.test_restore().last_success_unix();
  tree["history"]["verify"]["last_duration_ms"] = copy.test_restore().last_duration_ms();
}

}  // namespace

const std::vector<DatabaseFamily>& database_families() {
  static const std::vector<DatabaseFamily> kFamilies = {
      {"has_leader", false, "Whether this node knows a leader of the database.",
       [](Summary one) { return only_if(one.has_leader(), one.leader().empty() ? 0 : 1); }},
      {"voters", false, "Number of voters.", [](Summary one) { return Sample(one.voters_size()); }},
      {"live_voters", false, "Voters whose node is running and reachable.", live_voters},
      {"moving", false, "1 while the members differ from the nodes that should have a copy.",
       [](Summary one) { return Sample(one.moving()); }},
      {"bytes", false, "Size of the database.", [](Summary one) { return only_if(one.has_bytes(), one.bytes()); }},
      {"max_bytes", false, "Size quota; absent if there is none.",
       [](Summary one) { return only_if(one.max_bytes() != 0, one.max_bytes()); }},
      {"failed", false, "1 if this node's copy cannot be opened, has stopped, or is quarantined.",
       [](Summary one) { return only_if(one.has_error(), one.error().empty() ? 0 : 1); }},
      {"is_leader", false, "Whether this node is the leader.", copy_value<&Copy::leads>},
      {"applied_index", false, "Index of the last applied log entry.", copy_value<&Copy::applied_index>},
      {"lag_entries", false, "Committed entries not yet applied on this node.",
       [](Summary one) { return only_if(one.has_copy(), one.copy().commit_index() - one.copy().applied_index()); }},
      {"apply_running_seconds", false, "Whole seconds spent so far applying the current log entry.",
       copy_value<&Copy::apply_running_seconds>},
      {"log_bytes", false, "Size of the Raft log on disk.", copy_value<&Copy::log_bytes>},
      {"transactions_open", false, "Interactive transactions open on this node.", count<&Counters::transactions_open>},
      {"elections", true, "Elections started by this node.", count<&Counters::elections>},
      {"writes", true, "Writes proposed by this node.", count<&Counters::writes>},
      {"slow_queries", true, "Requests that took longer than -slow-query-log.", count<&Counters::slow_queries>},
      {"requests", true, "Completed SQL requests over HTTP.", count<&Counters::requests>},
      {"client_errors", true, "SQL requests with a 4xx status.", count<&Counters::client_errors>},
      {"server_errors", true, "SQL requests with a 5xx status.", count<&Counters::server_errors>},
      {"backup_failing", false, "1 while automatic backups fail on this node.",
       [](Summary one) { return failing(one.copy().has_backup(), one.copy().backup()); }},
      {"backup_last_success_time", false, "Unix time at which this node last knew the newest data to be backed up.",
       [](Summary one) { return only_if(one.copy().has_backup(), one.copy().backup().last_success_unix()); }},
      {"history_failing", false, "1 while archiving fails on this node.",
       [](Summary one) { return failing(one.copy().has_history(), one.copy().history()); }},
      {"history_unrestorable_seconds", false, "Leader: age of the oldest write that is not restorable yet.",
       [](Summary one) { return only_if(one.copy().has_history(), one.copy().archive().unrestorable_seconds()); }},
      {"history_missing_files", false, "Leader: files that the retained states need and the archive lacks.",
       [](Summary one) { return only_if(one.copy().has_history(), one.copy().archive().missing_files()); }},
      {"history_verify_failing", false, "Leader: 1 if the last test restore failed or was skipped.",
       [](Summary one) { return failing(one.copy().has_test_restore(), one.copy().test_restore()); }},
      {"history_verify_last_success_time", false, "Unix time at which a test restore last succeeded on this node.",
       [](Summary one) {
         return only_if(one.copy().has_test_restore(), one.copy().test_restore().last_success_unix());
       }},
      {"cdc_failing", false, "1 while this node fails to deliver changes.",
       [](Summary one) { return failing(one.copy().has_cdc(), one.copy().cdc()); }}};
  return kFamilies;
}

void put_database_metrics(Exposition& out, const health::Node& node, const Viewer& viewer) {
  if (node.databases_size() < 2) return;
  std::vector<const health::Database*> visible;
  for (const health::Database& database : node.databases())
    if (viewer.sees(database.name())) visible.push_back(&database);
  if (visible.empty()) return;
  if (viewer.sees_cluster()) {
    out.gauge("rqlite_databases", "Number of databases in the cluster, without main.",
              std::int64_t{node.databases_size() - 1});
    out.gauge("rqlite_databases_open", "Number of databases open on this node, without main.", node.open());
    out.gauge("rqlite_databases_open_max", "The value of -databases-open-max.", node.open_max());
  }
  out.gauge("rqlite_database_state", "State of the database in a label; the value is always 1.");
  for (const health::Database* const database : visible)
    out.sample(std::int64_t{1}, {{"database", database->name()}, {"state", database->state()}});
  for (const DatabaseFamily& family : database_families()) {
    const std::string name = "rqlite_database_" + std::string(family.name);
    bool first = true;
    for (const health::Database* const database : visible) {
      const Sample value = family.value(*database);
      if (!value) continue;
      if (std::exchange(first, false))
        family.counter ? out.counter(name + "_total", family.help) : out.gauge(name, family.help);
      out.sample(*value, {{"database", database->name()}});
    }
  }
  out.histogram("rqlite_database_request_seconds", "Latency of SQL requests over HTTP.");
  for (const health::Database* const database : visible)
    if (database->has_copy())
      out.coarse_times(request_times(database->copy().counters()), {{"database", database->name()}});
}

void put_history_metrics(Exposition& out, const health::Database& database) {
  const Copy& copy = database.copy();
  if (!copy.has_history()) return;
  for (const DatabaseFamily& family : database_families())
    if (const Sample value = family.value(database); value && family.name.starts_with("history_"))
      out.gauge("rqlite_" + std::string(family.name), family.help, *value);
  const pb::health::Archive& archive = copy.archive();
  out.gauge("rqlite_history_archived_index", "Leader: index of the last archived log entry.", archive.archived_index());
  out.gauge("rqlite_history_restorable_index", "Leader: index of the last restorable log entry.",
            archive.restorable_index());
  out.gauge("rqlite_history_segments", "Leader: log segments written since the timeline began.", archive.segments());
  out.gauge("rqlite_history_bases", "Leader: base backups that the timeline retains.", archive.bases());
  if (copy.has_test_restore())
    out.gauge("rqlite_history_verify_duration_seconds", "How long the last successful test restore took.",
              static_cast<double>(copy.test_restore().last_duration_ms()) / 1000);
}

void put_finding_metrics(Exposition& out, const health::Findings& findings) {
  using Level = health::Finding::Level;
  out.gauge("rqlite_findings", "Number of findings about the cluster, as this node sees it.");
  for (const Level level : {Level::Warning, Level::Bad})
    out.sample(std::int64_t{std::ranges::count(findings, level, &health::Finding::level)},
               {{"severity", health::severity_of(level)}});
  std::map<Labels, std::int64_t> counts;
  for (const health::Finding& finding : findings)
    ++counts[{{"severity", health::severity_of(finding.level)},
              {"code", finding.code},
              {"node", finding.node},
              {"database", finding.database}}];
  out.gauge("rqlite_finding", "The same by cause; GET /findings has the details and the remedies.");
  for (const auto& [labels, number] : counts) out.sample(number, labels);
}

void put_summary(JsonTree& tree, const health::Database& database) {
  tree["name"] = database.name();
  tree["id"] = database.id();
  tree["state"] = database.state();
  tree["nodes"].set_raw(json_strings(database.nodes()));
  tree["voters"].set_raw(json_strings(database.voters()));
  tree["moving"] = database.moving();
  tree["max_bytes"] = database.max_bytes();
  if (database.knows_down()) tree["down"].set_raw(json_strings(database.down()));
  if (database.has_leader()) tree["leader"] = database.leader();
  if (database.has_bytes()) tree["bytes"] = database.bytes();
  if (database.has_error()) tree["error"] = database.error();
  if (database.has_copy()) put_copy(tree["copy"], database.copy());
}

void put_summary(JsonTree& tree, const health::Node& node) {
  tree["count"] = node.databases_size() - 1;
  tree["count_max"] = node.count_max();
  tree["open"] = node.open();
  tree["open_max"] = node.open_max();
  tree["unlisted"].set_raw(json_strings(node.unlisted()));
  JsonTree& by_name = tree["by_name"];
  if (node.databases_size() < 2) return;
  for (const health::Database& database : node.databases()) put_summary(by_name[database.name()], database);
}

}  // namespace rq::ops
