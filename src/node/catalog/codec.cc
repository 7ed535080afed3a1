#include "catalog/codec.h"

#include "base/database_name.h"

namespace rq::catalog {
namespace {

constexpr std::uint32_t kFormat = 1;

using Texts = google::protobuf::RepeatedPtrField<std::string>;
void put(Texts* out, const Nodes& nodes) { out->Add(nodes.begin(), nodes.end()); }
Nodes nodes_of(const Texts& in) { return {in.begin(), in.end()}; }

void fill_entry(pb::catalog::Entry& out, const Entry& entry) {
  out.set_id(entry.id.value);
  out.set_name(entry.name);
  out.set_state(static_cast<std::uint32_t>(entry.state));
  out.set_changed(entry.changed);
  out.set_created_ms(entry.created_ms);
  out.set_foreign_keys(entry.foreign_keys);
  out.set_restore(entry.restore);
  out.set_restore_from(entry.restore_from);
  out.set_max_bytes(entry.max_bytes);
  out.set_replicas(entry.replicas);
  out.set_pinned(entry.pinned);
  put(out.mutable_voters(), entry.voters);
  put(out.mutable_learners(), entry.learners);
  out.set_founder(entry.founder);
  out.set_recovery(entry.recovery);
  out.set_check_quorum(entry.check_quorum);
}

Entry entry_of(const pb::catalog::Entry& in) {
  return {.id = DatabaseId{in.id()},
          .name = in.name(),
          .state = static_cast<State>(in.state()),
          .changed = in.changed(),
          .created_ms = in.created_ms(),
          .foreign_keys = in.foreign_keys(),
          .restore = in.restore(),
          .restore_from = in.restore_from(),
          .max_bytes = in.max_bytes(),
          .replicas = in.replicas(),
          .pinned = in.pinned(),
          .voters = nodes_of(in.voters()),
          .learners = nodes_of(in.learners()),
          .founder = in.founder(),
          .recovery = in.recovery(),
          .check_quorum = in.check_quorum()};
}

}  // namespace

std::string encode(const Catalog& catalog) {
  pb::catalog::Catalog out;
  out.set_format(kFormat);
  out.set_version(catalog.version);
  out.set_cluster_id(catalog.cluster_id);
  for (const auto& [name, entry] : catalog.databases) fill_entry(*out.add_databases(), entry);
  for (const DatabaseId id : catalog.dropped) out.add_dropped(id.value);
  for (const auto& [node, raft_id] : catalog.leaving) {
    pb::catalog::Catalog::Leaving& leaving = *out.add_leaving();
    leaving.set_node(node);
    leaving.set_raft_id(raft_id.value);
  }
  return out.SerializeAsString();
}

Result<Catalog> decode_catalog(std::string_view bytes) {
  const Error damaged{Errc::Corrupt, "the catalog of databases is damaged"};
  pb::catalog::Catalog in;
  if (!in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || in.format() == 0) return fail(damaged);
  if (in.format() > kFormat) return fail(Errc::Unsupported, "the catalog of databases was written by a later release");
  Catalog catalog{.version = in.version(), .cluster_id = in.cluster_id()};
  for (const pb::catalog::Entry& entry : in.databases()) {
    const bool valid = entry.id() != 0 && is_database_name(entry.name()) &&
                       entry.state() <= static_cast<std::uint32_t>(State::Dropping);
    if (!valid || !catalog.databases.emplace(entry.name(), entry_of(entry)).second) return fail(damaged);
  }
  for (const std::uint64_t id : in.dropped()) catalog.dropped.push_back(DatabaseId{id});
  for (const auto& leaving : in.leaving()) catalog.leaving[leaving.node()] = RaftId{leaving.raft_id()};
  return catalog;
}

void fill(pb::catalog::Report& out, const Report& report) {
  out.set_node(report.node);
  out.set_version(report.version);
  out.set_hosts(report.hosts);
  out.set_capacity(report.capacity);
  out.set_degraded(report.degraded);
  for (const auto& [id, copy] : report.copies) {
    pb::catalog::Copy& one = *out.add_copies();
    one.set_id(id.value);
    one.set_recovery(copy.recovery);
    one.set_learner(copy.learner);
    one.set_open(copy.open);
    one.set_error(copy.error);
    one.set_complete(copy.complete);
    put(one.mutable_voters(), copy.voters);
    put(one.mutable_learners(), copy.learners);
    one.set_last_term(copy.last_term.value);
    one.set_last_index(copy.last_index.value);
    one.set_leads(copy.leads.value);
    one.set_bytes(copy.bytes);
    one.set_max_bytes(copy.max_bytes);
    one.set_relocated(copy.relocated.value);
  }
}

Report from(const pb::catalog::Report& in) {
  Report report{.node = in.node(),
                .version = in.version(),
                .hosts = in.hosts(),
                .capacity = in.capacity(),
                .degraded = in.degraded()};
  for (const pb::catalog::Copy& one : in.copies())
    report.copies[DatabaseId{one.id()}] = {.recovery = one.recovery(),
                                           .learner = one.learner(),
                                           .open = one.open(),
                                           .error = one.error(),
                                           .complete = one.complete(),
                                           .voters = nodes_of(one.voters()),
                                           .learners = nodes_of(one.learners()),
                                           .last_term = Term{one.last_term()},
                                           .last_index = Index{one.last_index()},
                                           .leads = Term{one.leads()},
                                           .bytes = one.bytes(),
                                           .max_bytes = one.max_bytes(),
                                           .relocated = RaftId{one.relocated()}};
  return report;
}

void fill(pb::catalog::Status& out, const Status& status) {
  put(out.mutable_members(), status.members);
  put(out.mutable_live(), status.live);
  out.set_settled(status.settled);
  for (const DatabaseId id : status.stranded) out.add_stranded(id.value);
  for (const auto& [raft_id, node] : status.relocated) {
    pb::catalog::Status::Relocated& one = *out.add_relocated();
    one.set_raft_id(raft_id.value);
    one.set_node(node);
  }
  for (const auto& [id, group] : status.groups) {
    pb::catalog::Group& one = *out.add_groups();
    one.set_id(id.value);
    one.set_leader(group.leader);
    put(one.mutable_voters(), group.voters);
    put(one.mutable_learners(), group.learners);
    one.set_bytes(group.bytes);
    one.set_max_bytes(group.max_bytes);
  }
}

Status from(const pb::catalog::Status& in) {
  Status status{.members = nodes_of(in.members()), .live = nodes_of(in.live()), .settled = in.settled()};
  for (const pb::catalog::Group& one : in.groups())
    status.groups[DatabaseId{one.id()}] = {one.leader(), nodes_of(one.voters()), nodes_of(one.learners()), one.bytes(),
                                           one.max_bytes()};
  for (const std::uint64_t id : in.stranded()) status.stranded.insert(DatabaseId{id});
  for (const auto& one : in.relocated()) status.relocated[RaftId{one.raft_id()}] = one.node();
  return status;
}

void fill(pb::catalog::Request& out, const Request& request) {
  out.set_kind(static_cast<std::uint32_t>(request.kind));
  out.set_name(request.name);
  if (request.foreign_keys) out.set_foreign_keys(*request.foreign_keys);
  if (request.max_bytes) out.set_max_bytes(*request.max_bytes);
  if (request.replicas) out.set_replicas(*request.replicas);
  put(out.mutable_nodes(), request.nodes);
  out.set_restore(request.restore);
  out.set_restore_from(request.restore_from);
  out.set_force(request.force);
  if (!request.user) return;
  out.mutable_user()->set_username(request.user->name);
  out.mutable_user()->set_password(request.user->password);
}

Result<Request> from(const pb::catalog::Request& in) {
  if (in.kind() > static_cast<std::uint32_t>(Request::Kind::KeepNode))
    return fail(Errc::Unsupported, "the leader runs an older version that does not know this request");
  Request request{.kind = static_cast<Request::Kind>(in.kind()),
                  .name = in.name(),
                  .nodes = nodes_of(in.nodes()),
                  .restore = in.restore(),
                  .restore_from = in.restore_from(),
                  .force = in.force()};
  if (in.has_foreign_keys()) request.foreign_keys = in.foreign_keys();
  if (in.has_max_bytes()) request.max_bytes = in.max_bytes();
  if (in.has_replicas()) request.replicas = in.replicas();
  return request;
}

}  // namespace rq::catalog
