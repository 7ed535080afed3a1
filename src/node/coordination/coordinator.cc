#include "coordination/coordinator.h"

#include "base/go_text.h"
#include "base/log.h"
#include "base/strings.h"
#include "catalog/coordinator_rules.h"
#include "catalog/placement_rules.h"

namespace rq::coordination {
namespace {

using catalog::Catalog;
using Kind = catalog::Request::Kind;

constexpr auto kReportValid = std::chrono::seconds(3);
constexpr auto kSpreadEvery = std::chrono::seconds(3);  // long enough for the last transfers to have been reported
constexpr auto kRemoveAgain = std::chrono::seconds(2);
constexpr auto kCommitAgain = std::chrono::milliseconds(100);
constexpr auto kFoundAgain = std::chrono::milliseconds(100);
constexpr auto kElectionWait = std::chrono::seconds(3);
constexpr auto kFoundingTime = std::chrono::seconds(30);

void log_changes(const Catalog& before, const Catalog& next) {
  for (const auto& [name, entry] : before.databases)
    if (next.find(entry.id) == nullptr)
      log::info("databases", (entry.state == catalog::State::Creating ? "abandoned the creation of database "
                                                                      : "dropped database ") +
                                 name);
  for (const auto& [name, entry] : next.databases) {
    const catalog::Entry* const old = before.find(entry.id);
    if (old != nullptr && old->state == entry.state && old->voters == entry.voters && old->learners == entry.learners)
      continue;
    const bool trouble = entry.state == catalog::State::Recovering || entry.state == catalog::State::Lost;
    log::write(trouble ? log::Level::Warn : log::Level::Info, "databases",
               "database " + name + " is " + std::string(name_of(entry.state)) + ", id=" + hex_text(entry.id.value) +
                   " voters=[" + joined(entry.voters) + "]" +
                   (entry.learners.empty() ? "" : " learners=[" + joined(entry.learners) + "]"));
  }
}

}  // namespace

bool Coordinator::leads() {
  const Term term = main_.leading_term();
  if (term == std::exchange(term_, term)) return static_cast<bool>(term);
  // The sender retries after NotLeader. A repeated drop could meet a new database of that name.
  for (const Waiter& waiter : std::exchange(waiters_, {}))
    waiter.reply(fail(waiter.request.kind == Kind::Drop && waiter.stage != Waiter::Stage::Queued ? Errc::LeadershipLost
                                                                                                 : Errc::NotLeader));
  observed_ = {};
  seen_.clear();
  transfers_.clear();
  collecting_since_ = now();
  return static_cast<bool>(term);
}

void Coordinator::observe(const Catalog& catalog) {
  if (catalog.version == 0) collecting_since_ = now();  // nobody reports yet
  catalog::Nodes connected;
  observed_.cluster_id = main_.cluster_id();
  observed_.members.clear();
  for (const MainGroup::Member& member : main_.members()) {
    observed_.members[member.node] = {member.raft_id, member.voter};
    if (member.connected) connected.insert(member.node);
  }
  std::erase_if(observed_.reports, [&](const auto& one) {
    return !connected.contains(one.first) || now() - reported_[one.first] > kReportValid;
  });
  observed_.settled |= observed_.reports.size() == connected.size() || now() - collecting_since_ > kReportValid;
  std::erase_if(seen_, [&](const auto& one) { return catalog.find(one.first) == nullptr; });
  observed_.unchanged.clear();
  for (const auto& [name, entry] : catalog.databases) {
    Seen& seen = seen_[entry.id];
    if (std::exchange(seen.changed, entry.changed) != entry.changed) seen.since = now();
    observed_.unchanged[entry.id] = std::chrono::duration_cast<std::chrono::milliseconds>(now() - seen.since);
  }
}

void Coordinator::note_leaderless(const Catalog& catalog) {
  const catalog::Status status = status_of(catalog, observed_);
  for (const auto& [name, entry] : catalog.databases) {
    Seen& seen = seen_.at(entry.id);
    const bool leaderless = entry.state == catalog::State::Ready && status.group(entry.id) == nullptr;
    seen.leaderless_since = leaderless ? std::optional(seen.leaderless_since.value_or(now())) : std::nullopt;
  }
}

Calls::Response Coordinator::response(const Catalog& catalog, std::uint64_t version) const {
  Calls::Response out;
  out.set_version(catalog.version);
  if (version < catalog.version) out.set_catalog(encode(catalog));
  catalog::fill(*out.mutable_status(), status_of(catalog, observed_));
  return out;
}

void Coordinator::serve(const Catalog& catalog, const Calls::Call& call, const catalog::NodeId& sender,
                        const Calls::Reply& reply) {
  if (!leads()) return reply(fail(Errc::NotLeader));
  if (call.has_request()) {
    Result<catalog::Request> request = catalog::from(call.request());
    if (!request) return reply(fail(request.error()));
    waiters_.push_back(
        {*std::move(request), call.version(), now() + std::chrono::milliseconds(call.timeout_ms()), reply});
    return;
  }
  if (call.has_stopping()) observed_.reports.erase(sender);
  if (call.has_report()) {
    observed_.reports[sender] = catalog::from(call.report());
    reported_[sender] = now();
  }
  observe(catalog);
  Calls::Response out = response(catalog, call.version());
  out.set_awaited(call.starting() && is_awaited(catalog, observed_, sender));
  for (const pb::catalog::Copy& copy : call.report().copies()) {
    const auto transfer = copy.leads() != 0 ? transfers_.find(catalog::DatabaseId{copy.id()}) : transfers_.end();
    if (transfer == transfers_.end()) continue;
    Calls::Response::Transfer& told = *out.add_transfers();
    told.set_database(copy.id());
    told.set_node(transfer->second);
    transfers_.erase(transfer);
  }
  reply(std::move(out));
}

void Coordinator::pass(const Catalog& catalog) {
  if (!leads()) return;
  observe(catalog);
  note_leaderless(catalog);
  repeat_refused_foundings(catalog);
  if (!committing_ && now() >= commit_at_) change_catalog(catalog);
  std::erase_if(waiters_, [&](const Waiter& waiter) { return finish(catalog, waiter); });
  if (!observed_.settled) return;
  remove_nodes(catalog);
  if (now() < spread_at_) return;
  spread_at_ = now() + kSpreadEvery;
  transfers_ = spread_leaders(catalog, observed_);
}

// True: it has its response.
bool Coordinator::finish(const Catalog& catalog, const Waiter& waiter) {
  const bool late = now() >= waiter.deadline;
  if (waiter.stage != Waiter::Stage::Granted) {
    if (late)
      waiter.reply(
          fail(Errc::Timeout, "timeout waiting for the catalog of databases to change; the outcome is unknown"));
    return late;
  }
  Result<bool> done = is_done(catalog, observed_, waiter.request, waiter.id);
  if (const auto why = unfounded_.find(waiter.id); !done && why != unfounded_.end())
    done = fail(Errc::Busy, "database " + waiter.request.name + " could not be created: " + why->second);
  if (!done) return waiter.reply(fail(done.error())), true;
  if (!*done && !late) return false;
  if (waiter.request.kind == Kind::RemoveNode) remove_at_ = now() + kRemoveAgain;  // the sender does it
  Calls::Response out = response(catalog, waiter.version);
  out.set_changed(waiter.changed);
  out.set_pending(!*done);
  waiter.reply(std::move(out));
  return true;
}

Result<Catalog> Coordinator::decide(const Catalog& catalog, const catalog::Request& request) {
  if (catalog.version == 0 && request.kind != Kind::Create)
    return fail(Errc::NotFound, "no such database: " + request.name);
  if (!main_.supports_databases())
    return fail(Errc::Busy, "databases cannot be created until all nodes of the cluster have been upgraded");
  // An empty database could take the name of one that is yet to be restored.
  if (request.kind == Kind::Create && !request.restore && main_.awaits_restore())
    return fail(Errc::Busy, "databases cannot be created while the cluster is being restored");
  // The nodes begin to report when there is a catalog.
  if (catalog.version == 0) return Catalog{.version = 1, .cluster_id = observed_.cluster_id};
  return catalog::decide(
      catalog, observed_, request,
      {catalog::DatabaseId{context_.rng.next() | 1}, unix_ms(context_.clock.wall()), context_.options.foreign_keys});
}

// These requests treat a database without a leader as failed, but a healthy one also has none during a transfer.
bool Coordinator::awaits_election(const Catalog& catalog, const catalog::Request& request) const {
  const bool of_all = request.kind == Kind::RemoveNode;
  if (!of_all && request.kind != Kind::Recover && (request.kind != Kind::Drop || request.force)) return false;
  return std::ranges::any_of(catalog.databases, [&](const auto& one) {
    const std::optional<SteadyTime> since = seen_.at(one.second.id).leaderless_since;
    return (of_all || one.first == request.name) && since && now() - *since < kElectionWait;
  });
}

void Coordinator::change_catalog(const Catalog& catalog) {
  if (catalog.version != 0 && !observed_.settled) return;
  Catalog next = catalog;
  for (const auto& [id, why] : unfounded_)
    if (const catalog::Entry* const entry = catalog.find(id);
        entry != nullptr && entry->state == catalog::State::Creating)
      forget(next, id);
  next = next != catalog ? numbered(catalog, std::move(next)) : next_catalog(catalog, observed_, context_.rng.next());
  if (next.version != catalog.version) return commit(catalog, next);
  if (waiters_.empty()) unfounded_.clear();
  for (auto waiter = waiters_.begin(); waiter != waiters_.end();) {
    if (waiter->stage != Waiter::Stage::Queued || awaits_election(catalog, waiter->request)) {
      ++waiter;
      continue;
    }
    const Result<Catalog> decided = decide(catalog, waiter->request);
    if (!decided) {
      waiter->reply(fail(decided.error()));
      waiter = waiters_.erase(waiter);
      continue;
    }
    if (catalog.version == 0) return commit(catalog, *decided);
    const catalog::Entry* const entry =
        (waiter->request.kind == Kind::Create ? *decided : catalog).find(waiter->request.name);
    waiter->id = entry != nullptr ? entry->id : catalog::DatabaseId{};
    waiter->changed = decided->version != catalog.version;
    waiter->stage = waiter->changed ? Waiter::Stage::Committing : Waiter::Stage::Granted;
    if (waiter->changed) return commit(catalog, *decided);
  }
}

void Coordinator::commit(const Catalog& before, const Catalog& next) {
  committing_ = true;
  main_.commit(
      {next.version, std::make_shared<const std::string>(encode(next))},
      [this, before, next](const Result<>& result) { loop_.post([=, this] { committed(before, next, result); }); });
}

void Coordinator::committed(const Catalog& before, const Catalog& next, const Result<>& result) {
  committing_ = false;
  const auto waiter = std::ranges::find(waiters_, Waiter::Stage::Committing, &Waiter::stage);
  if (result) {
    log_changes(before, next);
    if (waiter != waiters_.end()) waiter->stage = Waiter::Stage::Granted;
    for (const auto& [name, entry] : next.databases)
      if (before.find(entry.id) == nullptr) found(next, entry);
    return;
  }
  commit_at_ = now() + kCommitAgain;
  if (waiter == waiters_.end()) return;
  const Errc code = result.error().code;
  if (code == Errc::Busy || code == Errc::TransferInProgress) {
    waiter->stage = Waiter::Stage::Queued;
    return;
  }
  waiter->reply(fail(result.error()));
  waiters_.erase(waiter);
}

void Coordinator::found(const Catalog& catalog, const catalog::Entry& entry) {
  Calls::Call call;
  call.set_found(entry.id.value);
  call.set_catalog(encode(catalog));
  calls_.send(entry.founder, std::move(call), kFoundingTime,
              [this, id = entry.id, node = entry.founder](const Result<Calls::Response>& response) {
                if (response) return;
                if (const Error& error = response.error();
                    error.code == Errc::NotReady && error.effect == WriteEffect::None)
                  found_again_at_[id] = now() + kFoundAgain;
                else
                  unfounded_[id] = "node " + node + ": " + error.text();
              });
}

// A node refuses all calls while only one of the two has applied the cluster secret.
void Coordinator::repeat_refused_foundings(const Catalog& catalog) {
  for (const auto& [id, due] : std::exchange(found_again_at_, {})) {
    const catalog::Entry* const entry = catalog.find(id);
    if (entry == nullptr || entry->state != catalog::State::Creating) continue;
    if (now() < due)
      found_again_at_[id] = due;
    else
      found(catalog, *entry);
  }
}

// For removals whose request has timed out, or was made at an earlier leader.
void Coordinator::remove_nodes(const Catalog& catalog) {
  for (const auto& [node, raft_id] : catalog.leaving) {
    const auto member = observed_.members.find(node);
    if (now() < remove_at_ || member == observed_.members.end() || member->second.raft_id != raft_id ||
        !has_left(catalog, observed_, node))
      continue;
    remove_at_ = now() + kRemoveAgain;
    main_.remove_member(node, [node](const Result<>& removed) {
      if (removed) log::info("databases", "removed node " + node + ", whose databases have moved");
    });
  }
}

}  // namespace rq::coordination
