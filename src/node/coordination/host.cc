#include "coordination/host.h"

#include "base/assert.h"
#include "base/log.h"

namespace rq::coordination {
namespace {

using catalog::CopyStep;
using catalog::DatabaseId;
using Step = StoredCopy::Step;

constexpr auto kAfterFailedStep = std::chrono::seconds(5);
constexpr std::chrono::seconds kEmptyTrashEvery{600}, kEmptyTrashSoon{1};
constexpr auto kAskSoon = std::chrono::milliseconds(10), kAskLater = std::chrono::milliseconds(500);
constexpr auto kChangeAgain = std::chrono::milliseconds(300);
constexpr std::chrono::seconds kFirstComplaint{5}, kComplainEvery{60};
constexpr auto kApplicantWaits = std::chrono::seconds(3);  // for a leader that may be frozen

}  // namespace

Host::Slot& Host::add(DatabaseId id) {
  Slot& slot = slots_[id];
  slot.copy = context_.copies.add(id);
  return slot;
}

Result<bool> Host::load() {
  RQ_TRY(CopyStore::Copies copies, context_.copies.load());
  for (auto& [id, copy] : copies) slots_[id].copy = std::move(copy);
  return !copies.empty();
}

void Host::work(DatabaseId id, const catalog::Entry* entry, Step step, Done done) {
  Slot& slot = slots_.at(id);
  RQ_ASSERT(!slot.is_working());
  slot.files = Files::Working;
  slot.facts = {.recovery = slot.facts.recovery,
                .learner = slot.facts.learner,
                .open = true,
                .error = slot.facts.error,
                .damaged = slot.facts.damaged};
  const log::InScope entered(log::Scope::of(entry != nullptr ? entry->name : slot.copy->name()));
  slot.copy->begin(step, entry != nullptr ? *entry : catalog::Entry(),
                   [this, id, step, done = std::move(done)](const Result<>& outcome) {
                     loop_.post([this, id, step, outcome, done] {
                       Slot& finished = slots_.at(id);
                       finished.files = step == Step::Close && outcome ? Files::Examined : Files::Idle;
                       finished.work_at = outcome ? SteadyTime() : now() + kAfterFailedStep;
                       if (done) done(outcome);
                     });
                   });
}

void Host::pass(const catalog::NodeFacts& facts) {
  std::erase_if(slots_, [this](const auto& one) {
    const Slot& slot = one.second;
    return !slot.is_busy() && !slot.copy->exists() && now() >= slot.work_at;
  });
  std::size_t fetching = 0;
  for (auto& [id, slot] : slots_) {
    if (!slot.is_working()) {
      slot.copy->follow_addresses(facts.status);
      slot.facts = slot.copy->facts();
    }
    // The store rounds the quota, and the rules compare it with the one that was requested.
    if (const catalog::Entry* const entry = facts.catalog.find(id);
        entry != nullptr && context_.copies.effective_quota(entry->max_bytes) == slot.facts.max_bytes)
      slot.facts.max_bytes = entry->max_bytes;
    fetching += catalog::is_fetching(facts, id, slot.facts) ? 1U : 0U;
    if (!slot.is_working() && slot.copy->exists()) take_step(facts, id, slot);
  }
  for (const auto& [name, entry] : facts.catalog.databases) {
    if (slots_.contains(entry.id) || catalog::next_copy_step(facts, entry.id, nullptr, fetching) != CopyStep::Create)
      continue;
    add(entry.id).facts = {.recovery = entry.recovery, .learner = entry.learners.contains(facts.self)};
    work(entry.id, &entry, Step::Create);
    ++fetching;
  }
  const bool disk_is_short = context_.copies.disk_is_short();
  if (now() < trash_emptied_at_ + (disk_is_short ? kEmptyTrashSoon : kEmptyTrashEvery) &&
      trash_emptied_at_ != SteadyTime())
    return;
  trash_emptied_at_ = now();
  context_.copies.begin_emptying_trash(disk_is_short);
}

void Host::take_step(const catalog::NodeFacts& facts, DatabaseId id, Slot& slot) {
  const catalog::Entry* const entry = facts.catalog.find(id);
  const CopyStep step = catalog::next_copy_step(facts, id, &slot.facts, 0);
  if (entry == nullptr && step == CopyStep::None && facts.status != nullptr &&
      !std::exchange(slot.warned_unlisted, true))
    log::warn(
        "databases",
        "the catalog does not list the database in " + slot.copy->dir() +
            "; it stays closed. Load its db.sqlite into a new database if you need it, then remove the directory");
  if (slot.application == Application::Released && step != CopyStep::Release) slot.application = Application::Idle;
  if (!slot.facts.leads) slot.stop_awaiting_backlog();
  if (entry != nullptr && slot.facts.leads) lead(facts, *entry, slot);
  if (step == CopyStep::Join || (step == CopyStep::Release && slot.application != Application::Released))
    return ask_leader(facts, *entry, slot, step == CopyStep::Join);
  // A recovery compares the ends of the logs, so it must not take a copy for empty that was only never looked at.
  const bool examine = !slot.facts.open && slot.files != Files::Examined && step == CopyStep::None &&
                       entry != nullptr && now() >= slot.work_at;
  if (step == CopyStep::Close || examine) return work(id, entry, Step::Close);
  if (now() < slot.work_at) return;
  if (step == CopyStep::Open) work(id, entry, Step::Open);
  if (step == CopyStep::Recover) work(id, entry, Step::Recover);
  if (step == CopyStep::Trash) work(id, entry, Step::Trash);
  if (step == CopyStep::Release) work(id, entry, Step::Delete);
}

void Host::ask_leader(const catalog::NodeFacts& facts, const catalog::Entry& entry, Slot& slot, bool join) {
  const std::vector<catalog::NodeId> nodes = catalog::nodes_to_ask(facts, entry);
  if (slot.application == Application::InFlight || slot.facts.leads || nodes.empty() || now() < slot.call_at) return;
  Calls::Call call;
  call.set_version(facts.catalog.version);
  pb::catalog::Applicant& applicant = join ? *call.mutable_join() : *call.mutable_release();
  applicant.set_database(entry.id.value);
  applicant.set_recovery(slot.facts.recovery);
  *applicant.mutable_member() = slot.copy->applicant();
  slot.application = Application::InFlight;
  // Every other attempt goes to the most promising node.
  const catalog::NodeId& node = nodes[slot.attempts % 2 == 0 ? 0 : (slot.attempts / 2) % nodes.size()];
  calls_.send(node, std::move(call), kApplicantWaits,
              [this, id = entry.id, join](const Result<Calls::Response>& response) {
                Slot& asked = slots_.at(id);
                asked.application = response && !join ? Application::Released : Application::Idle;
                asked.attempts = response ? 0 : asked.attempts + 1;
                asked.call_at = now() + (response || asked.attempts > 50 ? kAskLater : kAskSoon);
              });
}

void Host::lead(const catalog::NodeFacts& facts, const catalog::Entry& entry, Slot& slot) {
  using Kind = catalog::LeaderStep::Kind;
  const catalog::LeaderStep step = catalog::next_leader_step(facts, entry, slot.facts);
  // A member that does not respond has nothing to give.
  const bool departs = step.kind == Kind::Transfer ||
                       (step.kind == Kind::Remove && !slot.facts.silent.contains(step.node));
  if (!departs) slot.stop_awaiting_backlog();
  if (step.kind == Kind::None || slot.change == Change::InFlight || now() < slot.change_at) return;
  OpenCopy& copy = *slot.copy->if_open();
  const log::InScope entered(copy.log_scope());
  if (departs && awaits_backlog(copy, slot)) return;
  slot.change = Change::InFlight;
  const auto ended = [this, id = entry.id] {
    loop_.post([this, id] {
      slots_.at(id).change = Change::Idle;
      slots_.at(id).change_at = now() + kChangeAgain;
    });
  };
  if (step.kind == Kind::Transfer) return copy.transfer_leadership(step.node, ended);
  if (step.kind == Kind::SetQuota) return copy.set_quota(entry.max_bytes, ended);
  log::info("databases", "removing node " + step.node + ", which should no longer have a copy");
  copy.remove_member(step.node, [ended](const Result<>& /*removed*/) { ended(); });
}

// A move is not urgent, so it waits for as long as the archive or the receiver of changes needs.
bool Host::awaits_backlog(const OpenCopy& copy, Slot& slot) {
  if (slot.change != Change::AwaitingBacklog || !slot.awaited) {
    slot.change = Change::AwaitingBacklog;
    slot.awaited = copy.applied();
    slot.complain_at = now() + kFirstComplaint;
  }
  const std::string backlog = copy.backlog(slot.awaited);
  if (backlog.empty()) {
    slot.change = Change::Idle;
  } else if (now() >= slot.complain_at) {
    slot.complain_at = now() + kComplainEvery;
    log::warn("databases", "the move of this database is waiting, because " + backlog);
  }
  return !backlog.empty();
}

OpenCopy* Host::led(DatabaseId id) const {
  const auto slot = slots_.find(id);
  return slot == slots_.end() || slot->second.is_working() || !slot->second.facts.leads ? nullptr
                                                                                        : slot->second.copy->if_open();
}

void Host::found(const catalog::NodeFacts& facts, DatabaseId id, const Calls::Reply& reply) {
  const catalog::Entry* const entry = facts.catalog.find(id);
  if (entry == nullptr || entry->state != catalog::State::Creating || entry->founder != facts.self ||
      slots_.contains(id))
    return reply(fail(Errc::BadRequest, "the database is not to be founded on this node"));
  add(id);
  work(id, entry, Step::Found,
       [reply](const Result<>& outcome) { reply(outcome ? Result<Calls::Response>() : fail(outcome.error())); });
}

void Host::serve_applicant(const catalog::NodeFacts& facts, const Calls::Call& call, const catalog::NodeId& sender,
                           const Calls::Reply& reply) {
  const pb::catalog::Applicant& applicant = call.has_join() ? call.join() : call.release();
  const DatabaseId id{applicant.database()};
  const catalog::Entry* const entry = facts.catalog.find(id);
  OpenCopy* const copy = led(id);
  if (copy == nullptr || entry == nullptr) return reply(fail(Errc::NotLeader));
  const pb::Member& member = applicant.member();
  if (member.raft_id() == 0 || member.node_id() != sender)
    return reply(fail(Errc::BadRequest, "malformed RPC request"));
  const catalog::Copy& own = slots_.at(id).facts;
  const bool admitted = catalog::admits(*entry, own, sender, member.read_replica(), applicant.recovery());
  // A late request of a copy that has been deleted since would replace its successor.
  const bool same_entry = entry->changed <= call.version() && call.version() <= facts.catalog.version;
  if (!same_entry || own.recovery != applicant.recovery() || admitted != call.has_join())
    return reply(fail(Errc::Busy, "the two nodes have different versions of the catalog"));
  if (call.has_join())
    return copy->add_member(
        member, [reply](const Result<>& joined) { reply(joined ? Result<Calls::Response>() : fail(joined.error())); });
  // The empty change commits after any that may still add the copy.
  copy->check_membership(RaftId{member.raft_id()}, [reply](const Result<bool>& is_member) {
    if (!is_member) return reply(fail(is_member.error()));
    reply(*is_member ? fail(Errc::Busy, "the copy is still a member") : Result<Calls::Response>());
  });
}

void Host::balance(DatabaseId id, const catalog::NodeId& to) {
  OpenCopy* const copy = led(id);
  if (copy == nullptr || !copy->is_easy_to_transfer(to)) return;
  const log::InScope entered(copy->log_scope());
  log::info("databases", "transferring the leadership to node " + to + ", which leads fewer databases");
  copy->transfer_leadership(to, nullptr);
}

std::map<DatabaseId, catalog::Copy> Host::copies() const {
  std::map<DatabaseId, catalog::Copy> out;
  for (const auto& [id, slot] : slots_) out.emplace(id, slot.facts);
  return out;
}

std::map<DatabaseId, OpenCopy*> Host::open_copies() const {
  std::map<DatabaseId, OpenCopy*> out;
  for (const auto& [id, slot] : slots_)
    if (OpenCopy* const copy = slot.is_working() ? nullptr : slot.copy->if_open()) out.emplace(id, copy);
  return out;
}

std::vector<StoredCopy*> Host::stored_copies() const {
  std::vector<StoredCopy*> out;
  out.reserve(slots_.size());
  for (const auto& [id, slot] : slots_) out.push_back(slot.copy.get());
  return out;
}

}  // namespace rq::coordination
