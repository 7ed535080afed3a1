// For model_test.cc: hosting/host.cc and local_copy.cc, function by function. Each change of the disk is
// an event of its own, so that a crash can fall between any two.
#pragma once

#include "catalog/node_rules.h"
#include "catalog/test_calls.h"

namespace rq::catalog::model {

class Host {
 public:
  Host(Environment& env, const Replica& main, std::function<void()> wake)
      : env_(env), world_(env.world), main_(main), machine_(main.machine), disk_(env.disks.at(machine_.name)),
        wake_(std::move(wake)) {
    for (const auto& [id, directory] : disk_) load(id, slots_[id]);
  }

  void pass(const NodeFacts& facts) {
    std::erase_if(slots_, [this](const auto& one) {
      const Slot& slot = one.second;
      return !slot.working && !slot.calling && !slot.changing && !disk_.contains(one.first);
    });
    std::size_t fetching = 0;
    for (auto& [id, slot] : slots_) {
      if (!slot.working) slot.facts = facts_of(slot);
      fetching += is_fetching(facts, id, slot.facts) ? 1U : 0U;
      if (!slot.working && disk_.contains(id)) take_step(facts, id, slot);
    }
    for (const auto& [name, entry] : facts.catalog.databases) {
      if (slots_.contains(entry.id) || next_copy_step(facts, entry.id, nullptr, fetching) != CopyStep::Create) continue;
      slots_[entry.id].facts = {.recovery = entry.recovery, .learner = entry.learners.contains(facts.self)};
      work(entry.id, {create(entry), open(entry)});
      ++fetching;
    }
  }

  [[nodiscard]] std::map<DatabaseId, Copy> copies() const {
    std::map<DatabaseId, Copy> out;
    for (const auto& [id, slot] : slots_) out.emplace(id, slot.facts);
    return out;
  }
  [[nodiscard]] Replica* serving(const NodeFacts& facts, const Entry& entry, bool last_resort) const {
    const auto slot = slots_.find(entry.id);
    if (slot == slots_.end() || slot->second.working || !serves(facts, entry, slot->second.facts, last_resort))
      return nullptr;
    return slot->second.copy.replica.get();
  }

  void found(const NodeFacts& facts, DatabaseId id, const Reply& reply) {
    const Entry* const entry = facts.catalog.find(id);
    if (entry == nullptr || entry->state != State::Creating || entry->founder != facts.self || slots_.contains(id))
      return reply(fail(Errc::BadRequest));
    slots_[id];
    const Stage found{"found", [this](DatabaseId, Slot& slot) { make_only_voter(slot.copy); }};
    work(id, {create(*entry), found, open(*entry)},
         [reply](const Slot& slot) { reply(slot.error.empty() ? Result<Response>() : fail(Errc::Io)); });
  }

  void serve_applicant(const NodeFacts& facts, const Call& call, const Reply& reply) {
    const Entry* const entry = facts.catalog.find(call.database);
    const std::shared_ptr<Replica> replica = led(call.database);
    if (!replica || entry == nullptr) return reply(fail(Errc::NotLeader));
    const Copy& own = slots_.at(call.database).facts;
    const bool join = call.kind == Call::Kind::Join;
    const bool admitted = admits(*entry, own, call.sender, call.member.read_replica, call.recovery);
    const bool same_entry = entry->changed <= call.version && call.version <= facts.catalog.version;
    if (!same_entry || own.recovery != call.recovery || admitted != join) return reply(fail(Errc::Busy));
    const auto done = [reply, replica, join, id = call.member.id](const Result<>& result) {
      reply(result && (join || replica->record.find(id) == nullptr) ? Result<Response>() : fail(Errc::Busy));
    };
    join ? replica->join(call.sender, call.member, done) : replica->propose({.kind = LogEntry::Kind::Attach}, done);
  }

  void balance(DatabaseId id, const NodeId& to) {
    if (const std::shared_ptr<Replica> replica = led(id)) {
      world_.note(machine_.name, "spreads leaders", label(id));
      replica->transfer(to);
    }
  }

 private:
  struct Slot {
    Directory copy;  // as it was last read or written
    Term last_term;
    Index last_index;
    std::string error;
    Copy facts;
    bool working = false, calling = false, changing = false, released = false, examined = false, has_failed = false;
    Ms work_at = 0, call_at = 0, change_at = 0;
    std::size_t attempts = 0;
  };
  struct Stage {
    const char* name;
    std::function<void(DatabaseId, Slot&)> run;
  };

  void take_step(const NodeFacts& facts, DatabaseId id, Slot& slot) {
    const Entry* const entry = facts.catalog.find(id);
    const CopyStep step = next_copy_step(facts, id, &slot.facts, 0);
    slot.released &= step == CopyStep::Release;
    if (entry != nullptr && slot.facts.leads) lead(facts, *entry, slot);
    if (step == CopyStep::Join || (step == CopyStep::Release && !slot.released))
      return ask_leader(facts, *entry, slot, step == CopyStep::Join);
    const bool examine = !slot.facts.open && !slot.examined && step == CopyStep::None && entry != nullptr &&
                         world_.now >= slot.work_at;
    if (step == CopyStep::Close || examine)
      return work(id, {close()}, [](Slot& closed) { closed.examined = closed.error.empty(); });
    if (world_.now < slot.work_at) return;
    if (step == CopyStep::Open) work(id, {open(*entry)});
    if (step == CopyStep::Recover) work(id, {note_recovery(*entry), open(*entry)});
    if (step == CopyStep::Trash) work(id, {shut_down(), discard("trash", &Invariants::trashed)});
    if (step == CopyStep::Release) work(id, {shut_down(), discard("delete", &Invariants::deleted)});
  }

  void ask_leader(const NodeFacts& facts, const Entry& entry, Slot& slot, bool join) {
    const std::vector<NodeId> nodes = nodes_to_ask(facts, entry);
    if (slot.calling || slot.facts.leads || nodes.empty() || world_.now < slot.call_at) return;
    slot.calling = true;
    const NodeId& node = nodes[slot.attempts % 2 == 0 ? 0 : (slot.attempts / 2) % nodes.size()];
    const Call call{.kind = join ? Call::Kind::Join : Call::Kind::Release,
                    .version = facts.catalog.version,
                    .database = entry.id,
                    .recovery = slot.facts.recovery,
                    .member = {slot.copy.replica->id, slot.copy.learner}};
    env_.send(main_, node, call, 3'000, [this, &slot, join](const Result<Response>& response) {
      slot.calling = false;
      slot.released = response && !join;
      slot.attempts = response ? 0 : slot.attempts + 1;
      slot.call_at = world_.now + (response || slot.attempts > 5 ? 500 : 10);
      world_.after(machine_, response ? 0 : 50, wake_);
    });
  }

  void lead(const NodeFacts& facts, const Entry& entry, Slot& slot) {
    const LeaderStep step = next_leader_step(facts, entry, slot.facts);
    if (step.kind == LeaderStep::Kind::None || slot.changing || world_.now < slot.change_at) return;
    slot.changing = true;
    const auto done = [this, &slot](const Result<>&) {
      slot.changing = false;
      slot.change_at = world_.now + 300;
    };
    Replica& replica = *slot.copy.replica;
    if (step.kind == LeaderStep::Kind::Remove) return replica.remove(step.node, done);
    if (step.kind == LeaderStep::Kind::SetQuota)
      return replica.propose({.kind = LogEntry::Kind::Quota, .max_bytes = entry.max_bytes}, done);
    replica.transfer(step.node);
    done({});
  }

  [[nodiscard]] std::shared_ptr<Replica> led(DatabaseId id) const {
    const auto slot = slots_.find(id);
    return slot == slots_.end() || slot->second.working || !slot->second.facts.leads ? nullptr
                                                                                     : slot->second.copy.replica;
  }

  void work(DatabaseId id, const std::vector<Stage>& stages, const std::function<void(Slot&)>& done = nullptr) {
    Slot& slot = slots_.at(id);
    slot.working = true;
    slot.examined = false;
    slot.facts = {.recovery = slot.facts.recovery, .learner = slot.facts.learner, .open = true, .error = slot.error};
    slot.error.clear();
    continue_work(id, stages, done);
  }
  void continue_work(DatabaseId id, std::vector<Stage> stages, const std::function<void(Slot&)>& done) {
    world_.after(machine_, world_.latency(), [=, this]() mutable {
      Slot& slot = slots_.at(id);
      world_.step(machine_, stages.front().name, label(id));
      stages.front().run(id, slot);
      stages.erase(stages.begin());
      if (!stages.empty()) return continue_work(id, stages, done);
      slot.working = false;
      slot.work_at = slot.error.empty() ? 0 : world_.now + 5'000;
      if (done) done(slot);
      wake_();
    });
  }

  // ---- LocalCopy

  void make_only_voter(const Directory& directory) {
    Replica& replica = *directory.replica;
    replica.recovery = directory.recovery;
    replica.reconfigure(world_.rng.next(), {{machine_.name, {.id = RaftId{world_.rng.next()}, .voter = true}}});
    env_.invariants.founded(replica);
  }
  // At most once for a copy in the life of a process: a copy that stays unreadable is not modelled.
  bool fails(Slot& slot) {
    if (!world_.mishap(5) || std::exchange(slot.has_failed, true)) return false;
    slot.error = "too many open files";
    return true;
  }
  void load(DatabaseId id, Slot& slot) {
    Directory& directory = disk_.at(id);
    if (std::exchange(directory.recovering, false)) make_only_voter(directory);
    slot.copy = directory;
    slot.last_term = {};
    slot.last_index = {};
  }
  Stage create(const Entry& entry) {
    return {"create", [this, entry](DatabaseId id, Slot& slot) {
              const auto replica = std::make_shared<Replica>(env_.replicas, machine_, id);
              replica->recovery = entry.recovery;
              replica->stalled_until = world_.now + (world_.mishap(20) ? world_.between(0, 5'000) : 0);
              slot.copy = disk_[id] = {replica, entry.recovery, entry.learners.contains(machine_.name)};
            }};
  }
  Stage open(const Entry& entry) {
    return {"open", [this, recovery = entry.recovery](DatabaseId id, Slot& slot) {
              load(id, slot);
              if (!fails(slot) && slot.copy.recovery == recovery) slot.copy.replica->start(wake_);
            }};
  }
  Stage note_recovery(const Entry& entry) {
    return {"recover", [this, recovery = entry.recovery](DatabaseId id, Slot& slot) {
              disk_.at(id) = {.replica = slot.copy.replica, .recovery = recovery, .recovering = true};
            }};
  }
  static Stage shut_down() {
    return {"shut down", [](DatabaseId, Slot& slot) { slot.copy.replica->stop(); }};
  }
  Stage close() {
    return {"close", [this](DatabaseId id, Slot& slot) {
              slot.copy.replica->stop();
              load(id, slot);
              if (fails(slot)) return;
              const Log& log = slot.copy.replica->log;
              slot.last_term = Term{log.empty() ? 0 : log.back()->term};
              slot.last_index = Index{log.size()};
            }};
  }
  Stage discard(const char* name, void (Invariants::*check)(DatabaseId, const Directory&)) {
    return {name, [this, check](DatabaseId id, Slot&) {
              (env_.invariants.*check)(id, disk_.at(id));
              disk_.erase(id);
            }};
  }

  static Copy facts_of(const Slot& slot) {
    const Replica& replica = *slot.copy.replica;
    Copy copy{.recovery = slot.copy.recovery, .learner = slot.copy.learner, .open = replica.running()};
    copy.error = slot.error;
    if (!copy.open) {
      copy.last_term = slot.last_term;
      copy.last_index = slot.last_index;
      return copy;
    }
    for (const auto& [node, member] : replica.record.members) {
      (member.voter ? copy.voters : copy.learners).insert(node);
      if (member.read_replica) copy.read_replicas.insert(node);
      copy.admitted |= member.id == replica.id;
      if (replica.leads() && replica.reach(member.id) == nullptr) copy.silent.insert(node);
    }
    if (replica.leads()) copy.leads = Term{replica.term};
    copy.complete = copy.learner ? copy.admitted : replica.record.votes(replica.id);
    copy.max_bytes = replica.record.max_bytes;
    return copy;
  }

  Environment& env_;
  World& world_;
  const Replica& main_;
  const Machine& machine_;
  Disk& disk_;
  const std::function<void()> wake_;
  std::map<DatabaseId, Slot> slots_;
};

}  // namespace rq::catalog::model
