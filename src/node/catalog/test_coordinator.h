// For model_test.cc: hosting/coordinator.cc, function by function.
#pragma once

#include <list>

#include "catalog/coordinator_rules.h"
#include "catalog/placement_rules.h"
#include "catalog/test_calls.h"

namespace rq::catalog::model {

class Coordinator {
 public:
  using Done = std::function<void(const Result<>&)>;

  Coordinator(Environment& env, Replica& main, std::function<void()> wake)
      : env_(env), world_(env.world), main_(main), wake_(std::move(wake)) {}

  void request(const Request& request, Done done) {
    if (!leads()) return done(fail(Errc::NotLeader));
    waiters_.push_back({request, world_.now + 25'000, std::move(done)});
    wake_();
  }

  void serve_report(const CatalogPtr& catalog, const Call& call, const Reply& reply) {
    if (!leads()) return reply(fail(Errc::NotLeader));
    Report& known = observed_.reports[call.sender];
    if (known != call.report) {
      known = call.report;
      world_.step(main_.machine, "report", "of " + call.sender + " v" + std::to_string(known.version));
      wake_();
    }
    reported_[call.sender] = world_.now;
    observe(*catalog);
    Response response{catalog, std::make_shared<const Status>(status_of(*catalog, observed_))};
    for (const auto& [id, copy] : call.report.copies)
      if (copy.leads) response.transfers.insert(transfers_.extract(id));
    reply(response);
  }

  void pass(const Catalog& catalog) {
    if (!leads()) return;
    observe(catalog);
    if (!committing_ && observed_.settled) change_catalog(catalog);
    std::erase_if(waiters_, [&](const Waiter& waiter) { return finish(catalog, waiter); });
    if (!observed_.settled) return;
    remove_nodes(catalog);
    if (world_.now < spread_at_) return;
    spread_at_ = world_.now + 3'000;
    transfers_ = spread_leaders(catalog, observed_);
  }

 private:
  static constexpr Ms kReportValid = 3'000;
  enum class Stage : std::uint8_t { Queued, Committing, Granted };
  struct Waiter {
    Request request;
    Ms deadline = 0;
    Done done;
    Stage stage = Stage::Queued;
    DatabaseId id;
  };

  bool leads() {
    const std::uint64_t term = main_.leads() ? main_.term : 0;
    if (term == std::exchange(term_, term)) return term != 0;
    for (const Waiter& waiter : std::exchange(waiters_, {})) {
      if (waiter.stage != Stage::Queued) world_.note(main_.machine.name, "unknown outcome");
      waiter.done(fail(Errc::LeadershipLost));
    }
    observed_ = {};
    seen_.clear();
    transfers_.clear();
    collecting_since_ = world_.now;
    return term != 0;
  }

  void observe(const Catalog& catalog) {
    Nodes connected;
    observed_.cluster_id = main_.cluster;
    observed_.members.clear();
    for (const auto& [node, member] : main_.record.members) {
      observed_.members[node] = {member.id, !member.read_replica};
      const auto peer = env_.replicas.running.find(member.id);
      if (peer != env_.replicas.running.end() && World::connected(main_.machine, peer->second->machine))
        connected.insert(node);
    }
    std::erase_if(observed_.reports, [&](const auto& one) {
      return !connected.contains(one.first) || world_.now - reported_[one.first] > kReportValid;
    });
    observed_.settled |= observed_.reports.size() == connected.size() || world_.now - collecting_since_ > kReportValid;
    observed_.unchanged.clear();
    for (const auto& [name, entry] : catalog.databases) {
      auto& [changed, since] = seen_[entry.id];
      if (std::exchange(changed, entry.changed) != entry.changed) since = world_.now;
      observed_.unchanged[entry.id] = std::chrono::milliseconds(world_.now - since);
    }
  }

  bool finish(const Catalog& catalog, const Waiter& waiter) {
    const Result<bool> done = waiter.stage == Stage::Granted ? is_done(catalog, observed_, waiter.request, waiter.id)
                                                             : Result<bool>(false);
    if (done && !*done && world_.now < waiter.deadline) return false;
    waiter.done(!done ? fail(done.error()) : *done ? Result<>() : fail(Errc::Timeout));
    return true;
  }

  void change_catalog(const Catalog& catalog) {
    Catalog next = catalog;
    for (const DatabaseId id : std::exchange(unfounded_, {}))
      if (const Entry* const entry = catalog.find(id); entry != nullptr && entry->state == State::Creating)
        forget(next, id);
    next = next != catalog ? numbered(catalog, std::move(next)) : next_catalog(catalog, observed_, world_.rng.next());
    if (next.version != catalog.version) return commit(catalog, next);
    for (auto waiter = waiters_.begin(); waiter != waiters_.end();) {
      if (waiter->stage != Stage::Queued) {
        ++waiter;
        continue;
      }
      const Request& request = waiter->request;
      const Result<Catalog> decided = decide(catalog, observed_, request, {DatabaseId{world_.rng.next() | 1}});
      if (!decided) {
        waiter->done(fail(decided.error()));
        waiter = waiters_.erase(waiter);
        continue;
      }
      const Entry* const entry = (request.kind == Request::Kind::Create ? *decided : catalog).find(request.name);
      waiter->id = entry != nullptr ? entry->id : DatabaseId{};
      env_.invariants.granted(request, waiter->id);
      waiter->stage = decided->version != catalog.version ? Stage::Committing : Stage::Granted;
      if (waiter->stage == Stage::Committing) return commit(catalog, *decided);
    }
  }

  void commit(const Catalog& before, const Catalog& next) {
    if (next.version != main_.record.catalog->version + 1) return committed(before, next, fail(Errc::Busy));
    committing_ = true;
    // A deposed coordinator decides by a catalog that is no longer in force, and commits nothing.
    if (before.version == env_.invariants.catalog().version) env_.invariants.proposed(before, next, observed_);
    world_.step(main_.machine, "proposes", "v" + std::to_string(next.version));
    const auto value = std::make_shared<const Catalog>(next);
    main_.propose({.kind = LogEntry::Kind::Attach, .catalog = value}, [this, before, value](const Result<>& result) {
      committed(before, *value, result && main_.record.catalog != value ? fail(Errc::Busy) : result);
      wake_();
    });
  }
  void committed(const Catalog& before, const Catalog& next, const Result<>& result) {
    committing_ = false;
    if (const auto waiter = std::ranges::find(waiters_, Stage::Committing, &Waiter::stage); waiter != waiters_.end()) {
      waiter->stage = result ? Stage::Granted : Stage::Queued;
      if (!result && result.error().code != Errc::Busy) {
        waiter->done(result);
        waiters_.erase(waiter);
      }
    }
    for (const auto& [name, entry] : next.databases) {
      if (!result || before.find(entry.id) != nullptr) continue;
      const Call call{
          .kind = Call::Kind::Found, .catalog = std::make_shared<const Catalog>(next), .database = entry.id};
      env_.send(main_, entry.founder, call, 30'000, [this, id = entry.id](const Result<Response>& response) {
        if (!response) unfounded_.insert(id);
      });
    }
  }

  void remove_nodes(const Catalog& catalog) {
    for (const auto& [node, raft_id] : catalog.leaving) {
      const auto member = observed_.members.find(node);
      if (world_.now < remove_at_ || member == observed_.members.end() || member->second.raft_id != raft_id ||
          !has_left(catalog, observed_, node))
        continue;
      remove_at_ = world_.now + 2'000;
      world_.step(main_.machine, "lets go", node);
      if (catalog.version == env_.invariants.catalog().version) env_.invariants.lets_go(node);
      main_.remove(node);
    }
  }

  Environment& env_;
  World& world_;
  Replica& main_;
  const std::function<void()> wake_;
  std::uint64_t term_ = 0;
  Ms collecting_since_ = 0, spread_at_ = 0, remove_at_ = 0;
  Observed observed_;
  std::map<NodeId, Ms> reported_;
  std::map<DatabaseId, std::pair<std::uint64_t, Ms>> seen_;
  std::map<DatabaseId, NodeId> transfers_;
  std::set<DatabaseId> unfounded_;
  std::list<Waiter> waiters_;
  bool committing_ = false;
};

}  // namespace rq::catalog::model
