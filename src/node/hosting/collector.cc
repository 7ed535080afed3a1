#include "hosting/collector.h"

#include <algorithm>
#include <array>
#include <map>

#include "access/expiry_rules.h"
#include "auth/sha256.h"
#include "base/go_text.h"
#include "base/memory_budget.h"
#include "base/this_process.h"
#include "store/node_state.h"

namespace rq::hosting {
namespace {

constexpr auto kFilesValid = std::chrono::seconds(10);
constexpr auto kTrendLasts = std::chrono::seconds(10);
constexpr std::int64_t kSlowSyncMs = 500;
constexpr int kSlowSamples = 3;  // in a row
constexpr std::array<std::string_view, 9> kSqlRoutes = {"/db/execute",  "/db/query",    "/db/request",
                                                        "/db/session",  "/v1/execute",  "/v1/batch",
                                                        "/v2/pipeline", "/v3/pipeline", "/v3/cursor"};

std::int64_t as_signed(std::uint64_t value) {
  return static_cast<std::int64_t>(std::min<std::uint64_t>(value, INT64_MAX));
}

void put(google::protobuf::RepeatedPtrField<std::string>* out, const catalog::Nodes& nodes) {
  out->Assign(nodes.begin(), nodes.end());
}

catalog::Nodes voters_in(const replica::MemberTable& members, const raft::ConfState& conf) {
  catalog::Nodes voters;
  for (const replica::Member& member : members.all())
    if (conf.is_voter(member.raft_id)) voters.insert(member.node_id);
  return voters;
}

void add_requests(pb::health::Counters& out, const http::EndpointStats& route) {
  const Histogram::Snapshot times = route.seconds.snapshot();
  out.set_requests(out.requests() + as_signed(times.count));
  out.set_request_ns(out.request_ns() + as_signed(times.sum));
  out.mutable_request_buckets()->Resize(static_cast<int>(times.counts.size()), 0);
  std::ranges::transform(times.counts, out.request_buckets(), out.mutable_request_buckets()->begin(),
                         [](std::uint64_t more, std::int64_t sum) { return sum + as_signed(more); });
  for (std::size_t i = 0; i < route.codes.size(); ++i) {
    const int code = http::EndpointStats::kCodes[i];
    // The codes that these routes return and that have no counter of their own are 409 and 422.
    if (code >= 500)
      out.set_server_errors(out.server_errors() + as_signed(route.codes[i]));
    else if (code >= 400 || code == 0)
      out.set_client_errors(out.client_errors() + as_signed(route.codes[i]));
  }
}

void read_counters(pb::health::Counters& out, const Database& database, const store::NodeState& state,
                   bool with_requests) {
  const Histogram::Snapshot syncs = state.raft_stats.fsync.snapshot();
  out.set_elections(state.raft_stats.elections.value());
  out.set_writes(state.raft_stats.proposals.value());
  out.set_slow_queries(state.slow_requests);
  out.set_transactions_open(as_signed(state.transactions.open));
  out.set_syncs(as_signed(syncs.count));
  out.set_sync_ns(as_signed(syncs.sum));
  for (const auto& route : database.api().stats())
    if (with_requests && std::ranges::find(kSqlRoutes, route->endpoint) != kSqlRoutes.end()) add_requests(out, *route);
}

void read_tokens(pb::health::Access& out, const auth::ReplicatedUsers& users, std::int64_t now_ms) {
  for (const access::ExpiringToken& token : access::expiring_tokens(*users.current().access, users.uses(), now_ms)) {
    pb::health::Access::Token& one = *out.add_expiring();
    one.set_user(token.user);
    one.set_id(token.id);
    one.set_expires_ms(token.expires_ms);
  }
}

void read_copy(health::Copy& out, const Database& database, const store::NodeState& state) {
  const store::RaftStatus& status = state.raft;
  const replica::View& view = state.view;
  if (const std::optional<cluster::View::Leader> leader = database.node().view().leader()) {
    out.set_leader(leader->member.node_id);
    out.set_leads(leader->self);
  }
  out.set_quarantined(state.quarantine_reason.has_value());
  if (state.divergence) out.set_divergence(state.divergence->text());
  if (state.log_is_full) out.set_error("the Raft log cannot grow");
  if (view.broken) out.set_error(view.broken->text());
  if (status.apply_error) out.set_error(status.apply_error->text());
  out.set_out_of_space(state.log_is_full || (status.apply_error && status.apply_error->code == Errc::NoSpace &&
                                             status.apply_error->cause != Cause::NoDescriptors));
  out.set_row_lock_obstacle(database.store()->transactions().row_lock_obstacle());
  // The status permission of the cluster shows the schema of no other database.
  if (!database.info().is_main() && !out.row_lock_obstacle().empty())
    out.set_row_lock_obstacle("an object that the leader's log names");
  out.set_queue_waits(database.api().queue().waits_for_space());
  out.set_current(out.error().empty() && database.node().is_current());
  catalog::Nodes voters = voters_in(view.record.members, view.conf);
  // The group may still list the copy that this one replaces.
  if (!view.conf.is_voter(database.node().identity().raft_id)) voters.erase(database.node().identity().node_id);
  put(out.mutable_voters(), voters);
  out.set_last_index(as_signed(state.last_index().value));
  out.set_commit_index(as_signed(status.commit.value));
  out.set_applied_index(as_signed(status.applied.value));
  if (status.running) {
    out.set_apply_running_seconds(std::chrono::floor<std::chrono::seconds>(status.running->elapsed).count());
    // The status permission of the cluster shows the SQL of no other database.
    if (database.info().is_main()) out.set_running_statement(status.running->statement);
  }
  out.set_bytes(as_signed(state.apply.database_bytes));
  out.set_record_bytes(as_signed(state.apply.record_bytes));
  out.set_log_bytes(as_signed(status.log_bytes));
  for (const auto& part : database.parts()) part->put_health(out);
}

void add_copy(health::Database& out, const Database& database, bool with_requests) {
  database.if_open([&] {
    const store::NodeState state = database.store()->state(store::Detail::Memory);
    read_copy(*out.mutable_copy(), database, state);
    read_counters(*out.mutable_copy()->mutable_counters(), database, state, with_requests);
  });
  if (!out.has_copy()) return;
  const health::Copy& copy = out.copy();
  // A copy that is joining or leaving knows less than the coordinator does.
  if (!copy.leader().empty() || !out.moving()) out.set_leader(copy.leader());
  if (copy.bytes() > 0 && (!out.moving() || copy.leads() || !out.has_bytes())) out.set_bytes(copy.bytes());
  if (out.error().empty()) out.set_error(copy.quarantined() ? "quarantined" : copy.error());
}

// `status`: null if it is unknown or may be out of date.
void add_entry(health::Database& out, const catalog::Entry& entry, const catalog::Status* status) {
  out.set_name(entry.name);
  out.set_id(hex_text(entry.id.value));
  out.set_state(std::string(name_of(entry.state)));
  out.set_max_bytes(as_signed(entry.max_bytes));
  out.set_replicas(entry.replicas);
  catalog::Nodes nodes = entry.voters;
  nodes.insert(entry.learners.begin(), entry.learners.end());
  put(out.mutable_nodes(), nodes);
  const catalog::Group* const group = status != nullptr ? status->group(entry.id) : nullptr;
  const catalog::Nodes& voters = group != nullptr ? group->voters : entry.voters;
  put(out.mutable_voters(), voters);
  if (status == nullptr) return;
  out.set_leader(group != nullptr ? group->leader : "");
  if (group != nullptr) {
    out.set_moving(group->voters != entry.voters || group->learners != entry.learners);
    out.set_bytes(as_signed(group->bytes));
  }
  nodes.insert(voters.begin(), voters.end());
  std::erase_if(nodes, [status](const catalog::NodeId& node) { return status->live.contains(node); });
  out.set_knows_down(true);
  put(out.mutable_down(), nodes);
}

catalog::Entry entry_of_main(const cluster::View& view) {
  catalog::Entry entry{.name = std::string(kMainDatabase), .state = catalog::State::Ready};
  const raft::ConfState conf = view.conf();
  for (const replica::Member& member : view.members())
    (conf.is_voter(member.raft_id) ? entry.voters : entry.learners).insert(member.node_id);
  return entry;
}

// Equal for files that differ only in their layout, or in the password that -join-as needs beside a hash.
pb::health::Access access_of(const auth::CredentialStore& users) {
  pb::health::Access out;
  out.set_admits_strangers(users.everybody() != nullptr);
  std::string all;
  for (const auto& [name, user] : users.users()) {
    pb::health::Access::User& one = *out.add_users();
    one.set_name(name);
    one.set_database(user.database == kMainDatabase ? "" : user.database);
    append_json_string(all += '\n', name);
    append_json_string(all, one.database());
    for (const auth::Password& password : user.passwords)
      append_json_string(all += 'p', password.hash.empty() ? password.text : password.hash);
    for (const std::string& permission : user.permissions) append_json_string(all, permission);
  }
  const auth::Digest digest = auth::sha256({all});
  out.set_digest(digest.data(), digest.size());
  return out;
}

}  // namespace

health::Node Collector::read(const Scope& scope) {
  const SteadyTime now = process_.clock.now();
  std::unique_lock lock(mutex_);
  if (scope.fresh_files || now >= files_until_) {
    lock.unlock();
    health::Node files = process_.program.describe_files();
    lock.lock();
    files_ = std::move(files);
    files_until_ = now + kFilesValid;
  }
  health::Node out = files_;
  out.set_short_of_memory(now < short_of_memory_until_);
  lock.unlock();
  out.set_wall_ms(unix_ms(process_.clock.wall()));
  if (const auto obstacle = main_.node().unready(); obstacle && !obstacle->is_missing_leader)
    out.set_unready(obstacle->reason);
  read_disk(*out.mutable_disk());
  out.set_avoids_leading(process_.options.raft_avoid_leader);
  out.set_intended_voters(process_.options.bootstrap_expect);
  out.set_production(process_.options.production);
  const Descriptors files = descriptors();
  out.set_descriptors(as_signed(files.open));
  out.set_descriptors_max(as_signed(files.limit));
  out.mutable_access()->set_digest(users()->digest());
  if (users_ != nullptr) read_tokens(*out.mutable_access(), users_->replicated(), out.wall_ms());
  read_databases(out, scope);
  return out;
}

void Collector::read_disk(pb::health::Disk& out) const {
  const io::DiskBudget::State disk = process_.disk_budget.measure();
  out.set_capacity(disk.capacity);
  out.set_free(disk.free);
  out.set_reserve(disk.reserve);
  out.set_room(disk.room);
  const std::lock_guard lock(mutex_);
  out.set_slow_sync_ms(slow_samples_ >= kSlowSamples && process_.clock.now() < slow_until_ ? slow_sync_ms_ : 0);
}

std::shared_ptr<const pb::health::Access> Collector::users() {
  const std::shared_ptr<const auth::CredentialStore> now = users_ != nullptr ? users_->file() : nullptr;
  const std::lock_guard lock(mutex_);
  if (access_ && now == listed_users_) return access_;
  pb::health::Access access;
  access.set_admits_strangers(true);
  listed_users_ = now;
  return access_ = std::make_shared<const pb::health::Access>(now ? access_of(*now) : access);
}

void Collector::read_databases(health::Node& out, const Scope& scope) const {
  const std::shared_ptr<const Databases::Snapshot> state = databases_.snapshot();
  const catalog::Catalog& all = *state->catalog;
  out.set_count_max(as_signed(catalog::kDatabasesMax));
  out.set_open_max(process_.options.databases_open_max);
  for (const auto& [id, copy] : state->copies)
    if (all.find(id) == nullptr && !all.was_dropped(id)) out.add_unlisted(hex_text(id.value));
  std::map<catalog::DatabaseId, std::shared_ptr<Database>> open;
  for (std::shared_ptr<Database>& database : databases_.open_here())
    open.emplace(database->info().id, std::move(database));
  out.set_open(std::ssize(open));
  // Without a leader of `main` there is no coordinator, and its last status only gets older.
  const bool known = main_.node().view().has_leader() && state->status && state->status->settled;
  const catalog::Status* const status = known ? state->status.get() : nullptr;
  add_entry(*out.add_databases(), entry_of_main(main_.node().view()), status);
  add_copy(*out.mutable_databases(0), main_, scope.requests);
  for (const auto& [name, entry] : all.databases) {
    if (!scope.only.empty() && name != scope.only) continue;
    health::Database& one = *out.add_databases();
    add_entry(one, entry, status);
    if (const auto copy = state->copies.find(entry.id); copy != state->copies.end()) one.set_error(copy->second.error);
    if (const auto database = open.find(entry.id); database != open.end())
      add_copy(one, *database->second, scope.requests);
  }
}

void Collector::follow_trends(const health::Node& node) {
  std::int64_t syncs = 0, sync_ns = 0;
  for (const health::Database& database : node.databases()) {
    syncs += database.copy().counters().syncs();
    sync_ns += database.copy().counters().sync_ns();
  }
  const std::uint64_t refusals = process_budget().stats().refusals;
  const SteadyTime until = process_.clock.now() + kTrendLasts;
  const std::lock_guard lock(mutex_);
  if (std::exchange(memory_refusals_, refusals) != refusals) short_of_memory_until_ = until;
  const std::int64_t count = syncs - std::exchange(syncs_, syncs), time = sync_ns - std::exchange(sync_ns_, sync_ns);
  if (count <= 0) return;  // none, or a database has closed
  slow_sync_ms_ = time / count / 1'000'000;
  slow_samples_ = slow_sync_ms_ >= kSlowSyncMs ? slow_samples_ + 1 : 0;
  slow_until_ = until;
}

}  // namespace rq::hosting
