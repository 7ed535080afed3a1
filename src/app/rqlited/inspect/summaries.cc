#include "app/rqlited/inspect/summaries.h"

#include <rapidjson/document.h>

#include <algorithm>
#include <array>
#include <map>

#include "app/rqlited/database.h"
#include "app/rqlited/databases.h"
#include "base/go_text.h"
#include "transaction/transactions.h"

namespace rq::app {
namespace {

constexpr std::array<std::string_view, 9> kSqlRoutes = {"/db/execute",  "/db/query",    "/db/request",
                                                        "/db/session",  "/v1/execute",  "/v1/batch",
                                                        "/v2/pipeline", "/v3/pipeline", "/v3/cursor"};

std::int64_t as_signed(std::uint64_t value) {
  return static_cast<std::int64_t>(std::min<std::uint64_t>(value, INT64_MAX));
}

void add_requests(ops::CopySummary& copy, const http::EndpointStats& route) {
  const Histogram::Snapshot times = route.seconds.snapshot();
  copy.request_times.count += times.count;
  copy.request_times.sum += times.sum;
  for (std::size_t i = 0; i < times.counts.size(); ++i) copy.request_times.counts[i] += times.counts[i];
  for (std::size_t i = 0; i < route.codes.size(); ++i) {
    const int code = http::EndpointStats::kCodes[i];
    // The codes that these routes return and that have no counter of their own are 409 and 422.
    if (code >= 400 || code == 0) (code >= 500 ? copy.server_errors : copy.client_errors) += as_signed(route.codes[i]);
  }
}

rapidjson::Document value_at(const JsonTree& tree, std::string_view key) {
  std::string json = "null";
  if (const JsonTree* const value = tree.find(key)) value->write(json.erase());
  rapidjson::Document document;
  document.Parse(json.data(), json.size());
  return document;
}

// From the blocks that the other parts write into /status.
void add_jobs(ops::CopySummary& copy, const Surroundings& around) {
  JsonTree status;
  around.module_status(status);
  const auto text = [&status](std::string_view key) {
    const rapidjson::Document value = value_at(status, key);
    return value.IsString() ? std::optional<std::string>(value.GetString()) : std::nullopt;
  };
  // `main` also saves the list of databases, without which a restore would not find the others.
  const auto error_of = [&text](const std::string& block, std::string& of_catalog) {
    const std::optional<std::string> own = text(block + ".error");
    if (own && own->empty()) of_catalog = text(block + ".catalog.error").value_or("");
    return of_catalog.empty() ? own : "catalog: " + of_catalog;
  };
  copy.backup_error = error_of("auto_backups", copy.backup_catalog_error);
  copy.history_error = error_of("history", copy.history_catalog_error);
  copy.cdc_error = text("cdc.error");
  copy.history_damage = text("history.damage").value_or("");
  copy.verify_error = text("history.verify.error");
  const auto number = [&status](std::string_view key) {
    const rapidjson::Document value = value_at(status, key);
    return value.IsInt64() ? value.GetInt64() : 0;
  };
  copy.unrestorable_seconds = number("history.unrestorable_seconds");
  copy.missing_files = number("history.missing_files");
  copy.verify_success_time = number("history.verify.last_success_unix");
  copy.verify_duration_ms = number("history.verify.last_duration_ms");
  copy.backup_success_time = around.metrics.counter("uploader", "last_success_time").value();
}

void add_copy(ops::DatabaseSummary& database, std::optional<ops::CopySummary> copy) {
  if (!copy) return;
  // A copy that is joining or leaving knows less than the coordinator does.
  if (!copy->leader.empty() || !database.moving) database.leader = copy->leader;
  if (copy->bytes > 0 && (!database.moving || copy->leads || !database.bytes)) database.bytes = copy->bytes;
  if (database.error.value_or("").empty()) database.error = copy->quarantined ? "quarantined" : copy->error;
  database.copy = std::move(copy);
}

// `status`: null if it is unknown or may be out of date.
void add_down(ops::DatabaseSummary& database, const catalog::Status* status) {
  if (status == nullptr) return;
  database.down.emplace();
  for (const catalog::Nodes* nodes : {&database.nodes, &database.voters})
    for (const catalog::NodeId& node : *nodes)
      if (!status->live.contains(node)) database.down->insert(node);
}

ops::DatabaseSummary from_catalog(const catalog::Entry& entry, const Databases::Snapshot& state,
                                  const catalog::Status* status) {
  ops::DatabaseSummary database{.name = entry.name,
                                .id = hex_text(entry.id.value),
                                .state = std::string(name_of(entry.state)),
                                .nodes = entry.voters,
                                .voters = entry.voters,
                                .max_bytes = as_signed(entry.max_bytes)};
  database.nodes.insert(entry.learners.begin(), entry.learners.end());
  if (status != nullptr) database.leader.emplace();
  if (const catalog::Group* const group = status != nullptr ? status->group(entry.id) : nullptr) {
    database.leader = group->leader;
    database.voters = group->voters;
    database.moving = group->voters != entry.voters || group->learners != entry.learners;
    database.bytes = as_signed(group->bytes);
  }
  if (const auto copy = state.copies.find(entry.id); copy != state.copies.end()) database.error = copy->second.error;
  add_down(database, status);
  return database;
}

ops::DatabaseSummary from_members(const cluster::View& view, const catalog::Status* status) {
  ops::DatabaseSummary database{.name = std::string(kMainDatabase), .id = hex_text(0), .state = "ready"};
  const raft::ConfState conf = view.conf();
  for (const replica::Member& member : view.members()) {
    database.nodes.insert(member.node_id);
    if (conf.is_voter(member.raft_id)) database.voters.insert(member.node_id);
  }
  add_down(database, status);
  return database;
}

const catalog::Status* settled_status(const Databases::Snapshot& state) {
  return state.status && state.status->settled ? state.status.get() : nullptr;
}

std::optional<ops::CopySummary> read_probe_of(const Database& database) {
  for (const auto& part : database.parts())
    if (const auto* const probe = dynamic_cast<const CopyProbe*>(part.get())) return probe->read_copy();
  return std::nullopt;
}

}  // namespace

void CopyProbe::attach(const Surroundings& around) {
  const std::lock_guard lock(mutex_);
  attached_.emplace(around);
}

void CopyProbe::detach() {
  const std::lock_guard lock(mutex_);
  attached_.reset();
}

std::optional<ops::CopySummary> CopyProbe::read_copy() const {
  const std::lock_guard lock(mutex_);
  const store::Store* const store = attached_ ? attached_->node.store_if_open() : nullptr;
  if (store == nullptr) return std::nullopt;
  const store::RaftStatus status = store->raft_status();
  ops::CopySummary copy{.quarantined = store->integrity().quarantined(),
                        .bytes = as_signed(store->database_bytes()),
                        .log_bytes = as_signed(status.log_bytes),
                        .applied_index = as_signed(status.applied.value),
                        .lag_entries = as_signed(status.lag()),
                        .elections = store->raft_stats().elections.value(),
                        .writes = store->raft_stats().proposals.value(),
                        .slow_queries = store->slow_requests(),
                        .transactions_open = as_signed(store->transactions().stats().open)};
  if (const std::optional<cluster::View::Leader> leader = attached_->node.view().leader()) {
    copy.leader = leader->member.node_id;
    copy.leads = leader->self;
  }
  if (const std::optional<Error> error = store->raft_view().broken) copy.error = error->text();
  if (status.apply_error) copy.error = status.apply_error->text();
  if (status.running)
    copy.apply_running_seconds = std::chrono::floor<std::chrono::seconds>(status.running->elapsed).count();
  for (const auto& route : attached_->api.stats())
    if (std::ranges::find(kSqlRoutes, route->endpoint) != kSqlRoutes.end()) add_requests(copy, *route);
  add_jobs(copy, *attached_);
  return copy;
}

ops::DatabaseSummary summarize_database(const Surroundings& around, const CopyProbe& probe) {
  const std::shared_ptr<const Databases::Snapshot> state = around.databases.snapshot();
  const catalog::Entry dropped{
      .id = around.database.id, .name = around.database.name, .state = catalog::State::Dropping};
  const catalog::Entry* const entry = state->catalog->find(around.database.id);
  ops::DatabaseSummary database = from_catalog(entry != nullptr ? *entry : dropped, *state, settled_status(*state));
  add_copy(database, probe.read_copy());
  return database;
}

ops::ClusterSummary summarize_cluster(const Surroundings& around, const CopyProbe& probe) {
  const std::shared_ptr<const Databases::Snapshot> state = around.databases.snapshot();
  const catalog::Catalog& all = *state->catalog;
  ops::ClusterSummary summary{.count = std::ssize(all.databases),
                              .count_max = as_signed(catalog::kDatabasesMax),
                              .open_max = static_cast<std::int64_t>(around.options.databases_open_max)};
  for (const auto& [id, copy] : state->copies)
    if (all.find(id) == nullptr && !all.was_dropped(id)) summary.unlisted.insert(hex_text(id.value));
  if (all.databases.empty()) return summary;

  std::map<catalog::DatabaseId, std::optional<ops::CopySummary>> copies;
  for (const std::shared_ptr<Database>& database : around.databases.open_here())
    copies.emplace(database->info().id, read_probe_of(*database));
  summary.open = std::ssize(copies);
  // Without a leader of `main` there is no coordinator, and its last status only gets older.
  const catalog::Status* const status = around.node.view().has_leader() ? settled_status(*state) : nullptr;
  add_copy(summary.databases.emplace_back(from_members(around.node.view(), status)), probe.read_copy());
  for (const auto& [name, entry] : all.databases)
    add_copy(summary.databases.emplace_back(from_catalog(entry, *state, status)), std::move(copies[entry.id]));
  return summary;
}

}  // namespace rq::app
