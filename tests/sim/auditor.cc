#include "sim/auditor.h"

#include <algorithm>

#include "database/gap_messages.h"

namespace rq::sim {
namespace {

constexpr Instant kInterval = milliseconds(200), kHandOverPause = milliseconds(1000);
constexpr std::size_t kAgreedTold = 8;

using Step = database::GapPlan::Step;

}  // namespace

void Auditor::begin() {
  world_.after(kInterval, [this] { tick(); });
}

void Auditor::demand() {
  demanded_ = true;
  proven_ = false;
  demanded_at_ = shared_.checks.last_committed();
}

std::vector<Node*> Auditor::members() const {
  std::vector<Node*> out;
  for (const auto& node : shared_.nodes)
    if (node->member_wanted) out.push_back(node.get());
  return out;
}

void Auditor::tick() {
  world_.after(kInterval, [this] { tick(); });
  for (const auto& node : shared_.nodes) {
    if (!node->up()) continue;
    node->book().set_leading(node->leads());
    if (node->leads()) lead(*node);
    check(*node);
  }
  if (Node* leader = shared_.leader()) {
    operate(*leader);
    conclude(*leader);
  }
}

// ---- the leader

void Auditor::lead(Node& leader) {
  database::ProofBook& book = leader.book();
  std::vector<RaftId> ids;
  for (const replica::Member& member : leader.driver().record().members.all()) ids.push_back(member.raft_id);
  book.set_members(ids);
  const std::vector<Index> indexes = book.begin_round(leader.chain_newest(), leader.clock().now());
  book.heard(leader.raft_id(), answer_of(leader, indexes), leader.clock().now());
  judge(leader);
  close_gap(leader);
  for (const auto& node : shared_.nodes)
    if (node.get() != &leader && std::ranges::find(ids, node->raft_id()) != ids.end()) ask(leader, *node, indexes);
  propose_when_due(leader);
}

void Auditor::judge(Node& leader) {
  if (leader.book().judge(leader.driver().conf(), leader.clock().now())) check(leader);
  if (leader.book().alarm() && shared_.settings.upgrade.count() > 0 && !shared_.database_rotted)
    world_.violated("an upgrade made " + leader.name() + " refuse writes: " + *leader.book().alarm());
}

void Auditor::close_gap(Node& leader) {
  const database::GapPlan plan = leader.book().plan_gap(leader.driver().conf(), leader.clock().now());
  const std::pair step(plan.step, plan.member);
  if (plan.step != Step::None && std::exchange(step_noted_, step) != step)
    world_.note(leader.name() + ": " + database::describe(plan, leader.driver().record().members.all()));
  if (plan.step == Step::Blocked && !shared_.database_rotted && !shared_.check_unreadable)
    world_.violated("no file is corrupt, and none is accepted as the baseline");
  if (plan.member == leader.raft_id()) obey(leader, plan);
  if (plan.step == Step::Transfer) hand_over(leader, plan.member, "its file is not the baseline");
  if (shared_.is(Mutant::CloseGapAtOnce) || shared_.is(Mutant::IgnoreGap)) close_gap_unchecked(leader);
}

// For two mutants: as soon as all voters have the same engine.
void Auditor::close_gap_unchecked(Node& leader) {
  bool open = false;
  for (const Node* node : members()) {
    if (!leader.driver().conf().is_voter(node->raft_id())) continue;
    if (!node->up() || node->engine() != leader.engine()) return;
    open |= node->in_gap();
  }
  if (!open) return;
  pb::Proposal proposal;
  proposal.mutable_proof()->set_begin_chain(true);
  proposal.mutable_proof()->set_scrub(true);
  leader.propose(proposal);
}

void Auditor::obey(Node& member, const database::GapPlan& plan) {
  if (plan.step == Step::Check) member.begin_check(plan.check_number);
  if (plan.step != Step::Copy) return;
  trusted_ |= plan.order.trusted;
  member.begin_copy(plan.order);
}

database::ProofAnswer Auditor::answer_of(const Node& node, const std::vector<Index>& indexes) const {
  database::ProofAnswer answer = node.proof_answer(indexes);
  if (shared_.is(Mutant::IgnoreGap) && answer.in_gap()) answer.now.report.value = 1;
  return answer;
}

void Auditor::ask(Node& leader, Node& member, const std::vector<Index>& indexes) {
  const auto life = leader.life();
  shared_.network.send(leader.slot(), member.slot(),
                       [=, this, &leader, &member, asks = leader.raft_id(), id = member.raft_id(),
                        agreed = leader.book().newest_agreed(kAgreedTold), plan = leader.book().gap_plan()] {
                         if (!member.up() || member.raft_id() != id) return;
                         if (member.driver().leader() == asks && plan.member == id) obey(member, plan);
                         shared_.network.send(member.slot(), leader.slot(),
                                              [=, this, &leader, answer = answer_of(member, indexes)] {
                                                if (!leader.up() || leader.life() != life) return;
                                                leader.book().heard(id, answer, leader.clock().now());
                                                judge(leader);
                                              });
                         if (member.driver().leader() != asks)
                           return;  // what somebody else takes for agreed is no news
                         member.book().told(agreed);
                         check(member);
                       });
}

void Auditor::propose_when_due(Node& leader) {
  const std::optional<pb::ProofMark> mark = leader.book().mark_due(std::nullopt, leader.clock().now());
  if (!mark) return;
  if (mark->begin_chain()) world_.note(leader.name() + " proposes to restart the effect chains");
  pb::Proposal proposal;
  *proposal.mutable_proof() = *mark;
  leader.propose(proposal);
}

// ---- every node

void Auditor::check(Node& node) {
  if (node.quarantined()) return;
  const std::uint64_t engine = node.engine_fingerprint();
  const auto chain_at = [&](Index index) {
    const auto found = node.chains().find(index);
    return found == node.chains().end() ? std::nullopt : std::optional(found->second);
  };
  const database::ProofBook::Finding found = node.book().check(engine, chain_at,
                                                               answer_of(node, {}).comparable_scrub());
  if (found.proven) node.proven();
  if (found.differs) differs(node, *found.differs);
}

void Auditor::differs(Node& node, const std::string& why) {
  const bool judged = shared_.is(Mutant::None) || shared_.is(Mutant::IgnoreGap);
  if (!node.rotten_database() && !trusted_ && judged && !node.unconfirmed())
    world_.violated(node.name() + " is taken for odd and is sound: " + why);
  if (!node.leads()) {
    node.book().forget_agreed();
    return node.quarantine(why);
  }
  hand_over(node, node.book().successor(node.driver().conf()), why);
}

void Auditor::hand_over(Node& node, RaftId to, const std::string& why) {
  if (world_.now() < hand_over_again_[&node]) return;
  hand_over_again_[&node] = world_.now() + kHandOverPause;
  world_.note(node.name() + " hands over: " + why);
  node.input([&node, to] { node.driver().transfer(to, node.clock().now() + kHandOverPause, [](const Result<>&) {}); });
}

// ---- the operator

// The leader first: a rotten one whose pages are well-formed can't be told.
Node* Auditor::worth_trust(Node& leader) const {
  const auto sound = [&](Node& node) {
    return node.up() && !node.quarantined() && leader.driver().conf().is_voter(node.raft_id()) &&
           node.column("PRAGMA quick_check") == std::vector<std::string>{"ok"};
  };
  if (sound(leader)) return &leader;
  const auto other = std::ranges::find_if(shared_.nodes, [&](const auto& node) { return sound(*node); });
  return other == shared_.nodes.end() ? nullptr : other->get();
}

void Auditor::operate(Node& leader) {
  if (!leader.book().alarm()) return;
  if (to_trust_ == nullptr || !to_trust_->up() || to_trust_->quarantined()) {
    to_trust_ = worth_trust(leader);
    if (to_trust_ == nullptr) return;
    world_.note(*leader.book().alarm());
    world_.note("the operator trusts " + to_trust_->name());
  }
  if (to_trust_ != &leader) {
    const RaftId to = to_trust_->raft_id();
    return leader.input(
        [&leader, to] { leader.driver().transfer(to, leader.clock().now() + kHandOverPause, [](const Result<>&) {}); });
  }
  trusted_ = true;
  // whatever that one has they will have
  for (Node* node : members()) node->set_rotten(shared_.checks.last_committed());
  leader.book().trust(leader.clock().now());
  to_trust_ = nullptr;
}

// A scrub that found all equal: what rotted somewhere is healed, written over, or everybody's by now.
void Auditor::conclude(Node& leader) {
  const Index scrubbed = leader.book().scrub_index();
  const database::ProofReports& reports = leader.book().scrub_reports();
  const auto own = reports.find(leader.raft_id());
  const auto chain = leader.chains().find(scrubbed);
  if (own == reports.end() || chain == leader.chains().end() || chain->second == 0) return;
  const bool all = std::ranges::all_of(members(), [&](const Node* node) {
    const auto report = reports.find(node->raft_id());
    const auto theirs = node->chains().find(scrubbed);
    return node->up() && !node->quarantined() && report != reports.end() && report->second == own->second &&
           theirs != node->chains().end() && theirs->second == chain->second &&
           (!node->rotten_database() || node->rotten_since() < scrubbed);
  });
  if (!all) return;
  proven_ |= scrubbed > demanded_at_;
  for (Node* node : members()) node->set_sound(scrubbed);
}

}  // namespace rq::sim
