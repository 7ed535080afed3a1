#include "catalog/request_rules.h"

#include "base/database_name.h"
#include "base/json_writer.h"
#include "base/strings.h"
#include "catalog/coordinator_rules.h"
#include "catalog/placement_rules.h"

namespace rq::catalog {
namespace {

constexpr std::uint64_t kQuotaMin = std::uint64_t{64} * 1024;

std::unexpected<Error> conflict(std::string why) { return fail(Errc::AlreadyExists, std::move(why)); }

Result<> check_named_nodes(const Catalog& catalog, const Observed& observed, const Entry& entry, const Nodes& nodes) {
  for (const NodeId& node : nodes) {
    if (!observed.members.contains(node)) return fail(Errc::BadRequest, "no such node: " + node);
    if (entry.voters.contains(node)) continue;
    if (catalog.leaving.contains(node)) return conflict("node " + node + " is being removed");
    if (!observed.reports.contains(node)) return fail(Errc::Busy, "node " + node + " is unreachable");
    if (!may_vote(observed, node))
      return fail(Errc::BadRequest, "node " + node + " is a read replica; start it with -database-host");
    if (!entry.wants(node) && !has_room(catalog, observed, node))
      return conflict("node " + node + " has reached its limit of databases (-databases-open-max)");
  }
  return {};
}

Result<> check_everywhere(const Catalog& catalog, const Observed& observed, const Entry& entry) {
  for (const auto& [node, member] : observed.members)
    if (!entry.wants(node) && !catalog.leaving.contains(node) && !has_room(catalog, observed, node))
      return conflict("node " + node + " has reached its limit of " + std::to_string(catalog.count_on(node)) +
                      " databases (-databases-open-max); drop one, or add nodes and set \"replicas\"");
  return {};
}

// A node that is down may get a copy later, so it counts. The others must make up a quorum now.
Result<> check_replicas(const Catalog& catalog, const Observed& observed, const Entry& entry) {
  std::size_t possible = entry.voters.size(), full = 0;
  for (const auto& [node, member] : observed.members) {
    if (entry.voters.contains(node) || catalog.leaving.contains(node) || !may_vote(observed, node)) continue;
    ++(has_room(catalog, observed, node) ? possible : full);
  }
  const std::string wanted = std::to_string(entry.replicas) + " replicas were requested, but only ";
  if (possible < entry.replicas && full == 0)
    return fail(Errc::BadRequest, wanted + std::to_string(possible) + " nodes can hold one");
  if (possible < entry.replicas)
    return conflict(wanted + std::to_string(possible) +
                    " nodes are below their limit of databases (-databases-open-max)");
  if (2 * entry.voters.size() <= entry.replicas)
    return fail(Errc::Busy,
                wanted + std::to_string(entry.voters.size()) + " of the nodes that can hold one are reachable");
  return {};
}

Result<> set_options(const Catalog& catalog, const Observed& observed, const Request& request, Entry& entry) {
  entry.max_bytes = request.max_bytes.value_or(entry.max_bytes);
  if (entry.max_bytes != 0 && entry.max_bytes < kQuotaMin)
    return fail(Errc::BadRequest, "max_bytes must be at least " + std::to_string(kQuotaMin) + ", or 0 for no quota");
  if (!request.nodes.empty()) {
    if (request.replicas && *request.replicas != request.nodes.size())
      return fail(Errc::BadRequest, R"("replicas" differs from the number of "nodes"; give only one of them)");
    RQ_CHECK(check_named_nodes(catalog, observed, entry, request.nodes));
    entry.replicas = static_cast<std::uint32_t>(request.nodes.size());
    entry.pinned = true;
    entry.voters = request.nodes;
    entry.learners.clear();
    return {};
  }
  if (!request.replicas && request.kind == Request::Kind::Alter) return {};
  entry.replicas = request.replicas.value_or(0);
  entry.pinned = false;
  if (entry.replicas == 0) RQ_CHECK(check_everywhere(catalog, observed, entry));
  place(catalog, observed, entry);
  // A restored cluster may still be growing; place() adds the missing replicas as nodes join.
  return entry.replicas == 0 || request.restore ? Result<>() : check_replicas(catalog, observed, entry);
}

bool has_options(const Entry& entry, const Request& request) {
  const bool placed = request.nodes.empty() ? request.replicas.value_or(entry.replicas) == entry.replicas
                                            : request.nodes == entry.voters;
  return placed && request.foreign_keys.value_or(entry.foreign_keys) == entry.foreign_keys &&
         request.max_bytes.value_or(entry.max_bytes) == entry.max_bytes;
}

Result<> create(Catalog& catalog, const Observed& observed, const Request& request, const Fresh& fresh) {
  if (const Entry* const exists = catalog.find(request.name)) {
    if (exists->state == State::Dropping) return fail(Errc::Busy, "database " + request.name + " is being dropped");
    if (exists->state == State::Lost)
      return conflict("database " + request.name + " exists and is lost; drop it first");
    if (has_options(*exists, request)) return {};
    return conflict("database " + request.name + " already exists with other options; PATCH changes them");
  }
  if (catalog.databases.size() >= kDatabasesMax)
    return conflict("the cluster has reached its limit of " + std::to_string(kDatabasesMax) + " databases");
  Entry entry{.id = fresh.id,
              .name = request.name,
              .created_ms = fresh.now_ms,
              .foreign_keys = request.foreign_keys.value_or(fresh.foreign_keys),
              .restore = request.restore,
              .restore_from = request.restore_from};
  RQ_CHECK(set_options(catalog, observed, request, entry));
  const Status status = status_of(catalog, observed);
  if (!is_majority(status.live, entry.voters))
    return fail(Errc::Busy, "too few of the nodes " + joined(entry.voters) + " are reachable");
  entry.founder = first_leader(catalog, status, entry);
  catalog.databases[request.name] = std::move(entry);
  return {};
}

Result<> alter(Catalog& catalog, const Observed& observed, const Request& request, Entry& entry) {
  if (request.foreign_keys)
    return fail(Errc::BadRequest, "\"foreign_keys\" applies only at creation; run PRAGMA foreign_keys in the database");
  if (entry.state != State::Ready || entry.check_quorum)
    return conflict("database " + entry.name + " is " +
                    std::string(entry.check_quorum ? "recovering" : name_of(entry.state)));
  Entry altered = entry;
  RQ_CHECK(set_options(catalog, observed, request, altered));
  entry = std::move(altered);
  return {};
}

Result<> drop(Catalog& catalog, const Group* group, bool force, Entry& entry) {
  if (force || entry.state == State::Creating || entry.state == State::Lost)
    return forget(catalog, entry.id), Result<>();
  if (entry.state == State::Dropping) return {};
  if (group == nullptr)
    return conflict("database " + entry.name +
                    " has no leader, so its unreachable nodes might still accept writes; "
                    "retry, or add ?force to drop it anyway");
  entry.state = State::Dropping;
  // The nodes that must close it: the present voters, and during a move the future ones.
  entry.learners = entry.voters == group->voters ? Nodes() : entry.voters;
  entry.voters = group->voters;
  return {};
}

// Whether the founder of a recovered group is still at work, so that a repeated request must not interrupt it.
bool is_founding(const Observed& observed, const Status& status, const Entry& entry) {
  const auto report = observed.reports.find(entry.founder);
  if (report == observed.reports.end()) return false;
  const auto copy = report->second.copies.find(entry.id);
  const auto unchanged = observed.unchanged.find(entry.id);
  return status.group(entry.id) != nullptr || unchanged == observed.unchanged.end() || unchanged->second < kPatience ||
         (copy != report->second.copies.end() && copy->second.error.empty() && copy->second.recovery < entry.recovery);
}

Result<> recover(const Observed& observed, const Status& status, Entry& entry) {
  if (entry.state == State::Creating || entry.state == State::Dropping)
    return conflict("database " + entry.name + " is " + std::string(name_of(entry.state)));
  if (entry.state == State::Ready && status.group(entry.id) != nullptr && !has_newer_copy(observed, entry))
    return conflict("database " + entry.name + " has a leader and needs no recovery");
  if (entry.state == State::Recovering && is_founding(observed, status, entry)) return {};
  begin_recovery(entry);
  entry.check_quorum = false;  // the operator gives up on the nodes that are down
  const auto is_down = [&status](const NodeId& node) { return !status.live.contains(node); };
  std::erase_if(entry.voters, is_down);
  std::erase_if(entry.learners, is_down);
  return {};
}

Result<> remove_node(Catalog& catalog, const Observed& observed, const NodeId& node) {
  const auto member = observed.members.find(node);
  if (member == observed.members.end() || catalog.leaving.contains(node)) return {};
  const Status status = status_of(catalog, observed);
  Nodes voters, stuck;
  for (const auto& [other, role] : observed.members)
    if (role.voter && other != node && !catalog.leaving.contains(other)) voters.insert(other);
  if (voters.empty()) return fail(Errc::BadRequest, "cannot remove the only voter");
  if (!is_majority(status.live, voters))
    return fail(Errc::BadRequest,
                "without " + node +
                    " the reachable voters would not form a quorum; restart or remove the unreachable voters first");
  catalog.leaving[node] = member->second.raft_id;
  for (const auto& [name, entry] : catalog.databases) {
    // The recovery may be waiting for this node's copy, and only POST recover gives that up.
    if (entry.state == State::Recovering && entry.founder.empty() && !status.live.contains(node)) stuck.insert(name);
    if (entry.state == State::Lost || entry.state == State::Dropping || !entry.voters.contains(node)) continue;
    Entry moved = entry;
    place(catalog, observed, moved);
    if (status.group(entry.id) == nullptr || moved.wants(node) || !is_majority(status.live, moved.voters))
      stuck.insert(name);
  }
  if (stuck.empty()) return {};
  return conflict("cannot remove " + node + ": these databases have no leader, or would lose their quorum: " +
                  joined(stuck) + ". Restart their nodes, add a node, or recover or drop them");
}

Result<> carry_out(Catalog& catalog, const Observed& observed, const Request& request, const Fresh& fresh) {
  if (request.kind == Request::Kind::RemoveNode) return remove_node(catalog, observed, request.name);
  if (request.kind == Request::Kind::KeepNode) return catalog.leaving.erase(request.name), Result<>();
  RQ_CHECK(check_name(request.name));
  if (request.kind == Request::Kind::Create) return create(catalog, observed, request, fresh);
  const auto found = catalog.databases.find(request.name);
  if (found == catalog.databases.end()) return fail(Errc::NotFound, "no such database: " + request.name);
  Entry& entry = found->second;
  if (request.kind == Request::Kind::Alter) return alter(catalog, observed, request, entry);
  const Status status = status_of(catalog, observed);
  return request.kind == Request::Kind::Drop ? drop(catalog, status.group(entry.id), request.force, entry)
                                             : recover(observed, status, entry);
}

}  // namespace

Result<> check_name(std::string_view name) {
  if (!is_database_name(name))
    return fail(Errc::BadRequest, "invalid database name " + json_string(name.substr(0, 100)) +
                                      ": use up to 63 lower-case letters, digits and hyphens, beginning with a letter");
  if (name == kMainDatabase) return fail(Errc::BadRequest, "the database main cannot be created, changed or dropped");
  if (is_reserved_database_name(name))
    return fail(Errc::BadRequest,
                "the name " + std::string(name) + " is reserved, because libSQL clients use it in URLs or headers");
  return {};
}

Result<Catalog> decide(const Catalog& catalog, const Observed& observed, const Request& request, const Fresh& fresh) {
  Catalog next = catalog;
  note_cluster(next, observed);
  RQ_CHECK(carry_out(next, observed, request, fresh));
  return numbered(catalog, std::move(next));
}

Result<bool> is_done(const Catalog& catalog, const Observed& observed, const Request& request, DatabaseId id) {
  if (request.kind == Request::Kind::RemoveNode) return has_left(catalog, observed, request.name);
  if (request.kind == Request::Kind::KeepNode) return true;
  const Entry* const entry = catalog.find(id);
  if (request.kind == Request::Kind::Drop) return entry == nullptr;
  if (entry == nullptr && request.kind == Request::Kind::Create)
    return fail(Errc::Busy,
                "database " + request.name +
                    " could not be created, or was dropped meanwhile; see the logs of its nodes, and retry");
  if (entry == nullptr) return fail(Errc::NotFound, "no such database: " + request.name);
  if (entry->state == State::Lost)
    return conflict("no reachable node has a copy of database " + request.name + "; it is lost");
  if (request.kind != Request::Kind::Alter || !request.max_bytes) return entry->state == State::Ready;
  const Status status = status_of(catalog, observed);
  const Group* const group = status.group(id);
  return group != nullptr && group->max_bytes == entry->max_bytes;
}

}  // namespace rq::catalog
