#include "database/gap_rules.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/assert.h"

namespace rq::database {
namespace {

using Step = GapPlan::Step;
using Check = store::CheckReport::State;
using Members = std::vector<const GapMember*>;

GapPlan step_of(Step step, RaftId member = {}, std::string reason = {}) {
  GapPlan plan;
  plan.step = step;
  plan.member = member;
  plan.reason = std::move(reason);
  return plan;
}

const GapMember& leader_of(const GapFacts& facts) {
  const auto leader = std::ranges::find(facts.members, facts.leader, &GapMember::id);
  RQ_ASSERT(leader != facts.members.end());
  return *leader;
}

// The members whose files must become equal now. Empty: there is no gap that can be closed.
Members involved_in(const GapFacts& facts) {
  const bool voter_open = std::ranges::any_of(facts.members, [](const GapMember& m) { return m.voter && m.open; });
  const std::uint64_t engine = leader_of(facts).engine;
  Members involved;
  for (const GapMember& m : facts.members)
    if (m.voter || (!voter_open && m.open && m.responds && !m.quarantined && m.engine == engine))
      involved.push_back(&m);
  if (std::ranges::none_of(involved, &GapMember::open)) involved.clear();
  return involved;
}

std::optional<GapPlan> wait_for_members(const GapFacts& facts, const Members& involved) {
  if (facts.joint) return step_of(Step::Wait, {}, "a membership change is in progress");
  const std::uint64_t engine = leader_of(facts).engine;
  for (const GapMember* m : involved) {
    if (m->copy.copying && m->responds) return step_of(Step::Copying, m->id);
    if (!m->responds) return step_of(Step::Wait, m->id, "it does not respond; start it or remove it");
    if (m->engine != engine)
      return step_of(Step::Wait, m->id, "it does not run the same version of SQLite as the leader");
    if (m->quarantined) return step_of(Step::Wait, m->id, "it is quarantined");
  }
  return std::nullopt;
}

bool is_copy(const GapMember& m, Index scrub) { return m.scrub.index != scrub && m.copy.copied.index == scrub; }

// A copy counts as the file that it was made from. 0: the member could not read its file.
std::uint64_t hash_of(const GapMember& m, Index scrub) { return is_copy(m, scrub) ? m.copy.copied.hash : m.scrub.hash; }

GapPlan scrub_after(Index newest) {
  GapPlan plan = step_of(Step::Scrub);
  plan.scrub.index = newest;
  return plan;
}

std::optional<GapPlan> wait_for_scrub(const Members& involved, Index scrub) {
  for (const GapMember* m : involved) {
    if (is_scrubbing(m->scrub, m->scrub_failed) || m->applied < scrub) return step_of(Step::Scrubbing, m->id);
  }
  const auto has_it = [scrub](const GapMember* m) { return m->scrub.index == scrub || is_copy(*m, scrub); };
  if (scrub && std::ranges::all_of(involved, has_it)) return std::nullopt;
  return scrub_after(scrub);
}

std::size_t voters_with(const Members& involved, Index scrub, std::uint64_t hash) {
  return static_cast<std::size_t>(
      std::ranges::count_if(involved, [&](const GapMember* m) { return m->voter && hash_of(*m, scrub) == hash; }));
}

// The best voter that has not failed its integrity check. Null: there is none.
const GapMember* choose_baseline(const GapFacts& facts, const Members& involved, Index scrub, Index check_number) {
  const auto voters = static_cast<std::size_t>(std::ranges::count_if(involved, &GapMember::voter));
  const auto check = [&](const GapMember& m) { return m.check.number >= check_number ? m.check.state : Check::None; };
  const auto holders = [&](const GapMember& m) { return voters_with(involved, scrub, hash_of(m, scrub)); };
  // A check that has started outranks the leader, so that a leader change does not start another one.
  const auto rank = [&](const GapMember* m) {
    return std::tuple(holders(*m), m->takes_orders, check(*m) == Check::Passed, check(*m) == Check::Running,
                      m->id == facts.leader, m->id);
  };
  Members candidates;
  for (const GapMember* m : involved) {
    if (!m->voter || hash_of(*m, scrub) == 0 || check(*m) == Check::Failed) continue;
    // An older version cannot be checked. Its file is accepted on the terms of that version: a majority has it.
    const auto failed_on_it = [&](const GapMember* other) {
      return check(*other) == Check::Failed && hash_of(*other, scrub) == hash_of(*m, scrub);
    };
    if (m->takes_orders || (2 * holders(*m) > voters && std::ranges::none_of(involved, failed_on_it)))
      candidates.push_back(m);
  }
  return candidates.empty() ? nullptr : std::ranges::max(candidates, {}, rank);
}

}  // namespace

void GapRules::update(const GapFacts& facts) { plan_ = decide(facts); }

GapPlan GapRules::decide(const GapFacts& facts) {
  const Members involved = involved_in(facts);
  if (involved.empty()) {
    *this = GapRules(propose_pause_);
    return {};
  }
  if (std::optional<GapPlan> wait = wait_for_members(facts, involved)) return *std::move(wait);
  Index scrub;
  for (const GapMember* m : involved) scrub = std::max(scrub, m->scrub.index);
  if (std::optional<GapPlan> wait = wait_for_scrub(involved, scrub)) return *std::move(wait);

  const std::uint64_t hash = hash_of(*involved.front(), scrub);
  if (hash == 0 || std::ranges::any_of(involved, [&](const GapMember* m) { return hash_of(*m, scrub) != hash; }))
    return make_equal(facts, involved, scrub);
  if (std::ranges::any_of(involved, [scrub](const GapMember* m) { return is_copy(*m, scrub); }))
    return scrub_after(scrub);
  GapPlan plan = step_of(Step::Close);
  plan.scrub = {scrub, hash};
  return plan;
}

GapPlan GapRules::make_equal(const GapFacts& facts, const Members& involved, Index scrub) {
  const GapMember& leader = leader_of(facts);
  if (trusted_ && hash_of(leader, scrub) != 0) return copy(leader, leader, involved, scrub);
  if (facts.contradiction) return step_of(Step::Wait, {}, "the replica divergence must be resolved first");
  // After all checks have failed, the next scrub repeats them: the operator may have repaired the database.
  if (!check_number_ || (blocked_at_ && scrub > blocked_at_)) check_number_ = scrub;
  const GapMember* baseline = choose_baseline(facts, involved, scrub, check_number_);
  blocked_at_ = baseline == nullptr ? scrub : Index{};
  if (baseline == nullptr)
    return step_of(Step::Blocked, {},
                   "no voter's database passed the integrity check after the upgrade of SQLite. Writes continue, but "
                   "the nodes are not compared. Repair the database and POST /db/proof?scrub, or choose a node with "
                   "POST /db/proof?trust=NODE");
  const bool passed = baseline->check.number >= check_number_ && baseline->check.state == Check::Passed;
  if (passed || !baseline->takes_orders) return copy(leader, *baseline, involved, scrub);
  GapPlan plan = step_of(Step::Check, baseline->id);
  plan.check_number = check_number_;
  return plan;
}

GapPlan GapRules::copy(const GapMember& leader, const GapMember& baseline, const Members& involved, Index scrub) {
  const std::uint64_t hash = hash_of(baseline, scrub);
  if (hash_of(leader, scrub) != hash) return step_of(Step::Transfer, baseline.id);
  Members others;
  std::ranges::copy_if(involved, std::back_inserter(others),
                       [&](const GapMember* m) { return hash_of(*m, scrub) != hash; });
  RQ_ASSERT(!others.empty());
  const GapMember* next = std::ranges::max(
      others, {}, [this](const GapMember* m) { return std::tuple(m->copy.error.empty(), m->id == ordered_, m->id); });
  if (!next->copy.error.empty())
    return step_of(Step::Wait, next->id, "its copy failed and will be retried: " + next->copy.error);
  if (is_copy(*next, scrub)) return scrub_after(scrub);  // of an earlier baseline; an order needs a scrub of its own
  ordered_ = next->id;
  GapPlan plan = step_of(Step::Copy, next->id);
  plan.order = {.source = baseline.id, .scrub = {scrub, hash}, .trusted = trusted_};
  return plan;
}

std::optional<pb::ProofMark> GapRules::mark_due(SteadyTime now) {
  if (plan_.step != Step::Scrub && plan_.step != Step::Close) return std::nullopt;
  const auto proposal = std::pair(plan_.step, plan_.scrub.index);
  if (proposal == proposed_ && now < propose_again_) return std::nullopt;
  proposed_ = proposal;
  propose_again_ = now + propose_pause_;
  pb::ProofMark mark;
  mark.set_scrub(true);  // with Close: the first one that counts again, and confirms the copies
  if (plan_.step == Step::Scrub) return mark;
  mark.set_begin_chain(true);
  mark.set_closes_gap(true);
  mark.set_equal_index(plan_.scrub.index.value);
  mark.set_equal_hash(plan_.scrub.hash);
  return mark;
}

}  // namespace rq::database
