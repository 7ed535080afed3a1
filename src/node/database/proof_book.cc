#include "database/proof_book.h"

#include <algorithm>
#include <ranges>
#include <set>

#include "base/go_text.h"
#include "base/log.h"

namespace rq::database {
namespace {

constexpr std::size_t kQuestionsMax = 16;  // under way; older ones are dropped
constexpr std::size_t kAgreedKept = 64;

}  // namespace

// ---- every node

void ProofBook::told(const Agreed& agreed) {
  for (const ProofValue& value : agreed.chains) agreed_[value.index.value] = value.report;
  while (agreed_.size() > kAgreedKept) agreed_.erase(agreed_.begin());
  if (agreed.scrub.index) agreed_scrub_ = agreed.scrub;
}

ProofBook::Finding ProofBook::check(std::uint64_t engine, const ChainAt& chain_at, const ProofValue& scrub) const {
  bool chain_agrees = false;
  for (const auto& [index, agreed] : agreed_) {
    const std::optional<std::uint64_t> own = chain_at(Index{index});
    if (!own || *own == 0 || agreed.value == 0 || agreed.engine != engine) continue;
    if (agreed.value != *own)
      return {.differs = "its effect chain differs from that of the majority, index=" + std::to_string(index) +
                         " chain=" + hex_text(*own) + " agreed=" + hex_text(agreed.value)};
    chain_agrees = true;
  }
  const bool comparable = scrub.report.value != 0 && scrub.index == agreed_scrub_.index &&
                          agreed_scrub_.report.engine == engine;
  if (!comparable) return {};
  if (scrub.report.value != agreed_scrub_.report.value)
    return {.differs = "a scrub found its database to differ from that of the majority, index=" +
                       std::to_string(scrub.index.value)};
  return {.proven = chain_agrees};
}

void ProofBook::forget_agreed() {
  agreed_.clear();
  agreed_scrub_ = {};
}

// ---- the leader

void ProofBook::set_leading(bool leads) {
  if (leads == std::exchange(leads_, leads)) return;
  questions_.clear();
  last_.clear();
  scrub_question_ = {};
  if (!leads) requested_scrub_ = {};  // a request can precede the first round of a new leader
  scrubbed_copies_.clear();
  gap_ = GapRules(timing_.propose_pause);
  planning_since_.reset();
  asking_since_.reset();
  chains_.contradiction.reset();
  databases_.contradiction.reset();
  if (!leads) trusted_until_ = {};
}

std::vector<Index> ProofBook::begin_round(Index newest, SteadyTime now) {
  if (!asking_since_) asking_since_ = now;
  if (newest && (questions_.empty() || questions_.back().index != newest))
    questions_.push_back({.index = newest, .asked = now});
  while (questions_.size() > kQuestionsMax) questions_.pop_front();
  std::vector<Index> indexes;
  for (const Question& question : questions_) indexes.push_back(question.index);
  return indexes;
}

void ProofBook::set_members(const std::vector<RaftId>& members) {
  std::erase_if(last_, [&](const auto& one) { return std::ranges::find(members, one.first) == members.end(); });
}

// What was found out about the member stays, unless it has another database now.
void ProofBook::heard(RaftId member, ProofAnswer answer, SteadyTime now) {
  if (!leads_) return;
  Last& last = last_[member];
  last.odd_database = last.odd_database && last.said.scrub.index == answer.scrub.index;
  last.heard = now;
  if (answer.scrub.index && answer.scrub.report.value == 0 && answer.scrub_done != last.said.scrub_done)
    last.scrub_moved = now;
  for (Question& question : questions_) {
    if (answer.quarantined)
      question.reports.erase(member);  // what it said before counts no more
    else
      for (const ProofValue& known : answer.known)
        if (question.index == known.index) question.reports[member] = known.report;
  }
  last.said = std::move(answer);
}

ProofCopies ProofBook::copies() const {
  ProofCopies out;
  for (const auto& [member, last] : last_)
    if (!last.said.copy_of.empty() && !last.said.quarantined) out[member] = last.said.copy_of;
  return out;
}

bool ProofBook::judge(const raft::ConfState& conf, SteadyTime now) {
  trust_self(now);
  const bool chains = judge_questions(conf, now), databases = judge_scrub(conf, now);
  return chains || databases;
}

bool ProofBook::judge_questions(const raft::ConfState& conf, SteadyTime now) {
  bool found = false;
  // Each chain goes on from the one before: agreement ends what there was of contradiction, and who agrees is healed.
  bool later_agreed = false;
  std::set<RaftId> healed;
  for (Question& question : questions_ | std::views::reverse) {
    ProofVerdict verdict = database::judge(conf, question.reports, copies());
    if (later_agreed) verdict.contradiction = false;
    question.contradiction = verdict.contradiction;
    question.settled = verdict.complete && (verdict.agreed || later_agreed);
    later_agreed |= verdict.agreed.has_value();
    if (verdict.agreed && !trusted(now)) {
      if (agreed_.emplace(question.index.value, *verdict.agreed).second)
        metrics_.counter("proof", "num_comparisons").add();
      for (const auto& [member, report] : question.reports)
        if (report == *verdict.agreed && healed.insert(member).second) last_[member].odd_chain = false;
    }
    std::erase_if(verdict.odd, [&](RaftId member) { return healed.contains(member); });
    found |= settle(chains_, question.index, verdict, now - question.asked > timing_.contradiction_after, trusted(now));
  }
  while (agreed_.size() > kAgreedKept) agreed_.erase(agreed_.begin());
  while (questions_.size() > 1 && questions_.front().settled) questions_.pop_front();
  return found;
}

bool ProofBook::judge_scrub(const raft::ConfState& conf, SteadyTime now) {
  Index newest;
  for (const auto& [member, last] : last_) newest = std::max(newest, last.said.scrub.index);
  if (!newest || newest < agreed_scrub_.index) return false;
  if (scrub_question_.index != newest) scrub_question_ = {.index = newest, .asked = now};
  bool busy = false;
  scrub_question_.reports.clear();
  for (const auto& [member, last] : last_) {
    const ProofValue& scrub = last.said.scrub;
    if (scrub.index != newest || last.said.quarantined) continue;
    if (scrub.report.value != 0) scrub_question_.reports[member] = last.said.comparable_scrub().report;
    busy |= last.said.scrubbing() && !last.said.in_gap();
  }
  if (busy) scrub_question_.asked = now;
  const ProofVerdict verdict = database::judge(conf, scrub_question_.reports, copies());
  if (verdict.agreed && !trusted(now) && agreed_scrub_.index != newest) {
    agreed_scrub_ = {newest, *verdict.agreed};
    metrics_.counter("proof", "num_scrubs").add();
  }
  return settle(databases_, newest, verdict, now - scrub_question_.asked > timing_.contradiction_after, trusted(now));
}

bool ProofBook::settle(Subject& subject, Index index, const ProofVerdict& verdict, bool old, bool trusted) {
  bool found = false;
  for (const RaftId member : verdict.odd) {
    if (std::exchange(last_[member].*subject.odd, true)) continue;
    log::error("proof", std::string(subject.what) + " differ between nodes (replica divergence), index=" +
                            std::to_string(index.value) + " member=" + hex_text(member.value) + " is in the minority");
    found = true;
  }
  if (verdict.agreed && subject.contradiction) {
    log::info("proof",
              std::string("the nodes agree again on the ") + subject.what + ", index=" + std::to_string(index.value));
    subject.contradiction.reset();
  }
  if (!verdict.contradiction || subject.contradiction || trusted || !(verdict.complete || old)) return found;
  subject.contradiction =
      std::string("replica divergence: the ") + subject.what + " of the nodes differ at index " +
      std::to_string(index.value) +
      " and none has a majority; writes are refused until you choose the node to keep with POST /db/proof?trust=NODE";
  metrics_.counter("proof", "num_contradictions").add();
  log::error("proof", *subject.contradiction);
  return found;
}

ProofBook::Agreed ProofBook::newest_agreed(std::size_t chains_max) const {
  Agreed out{.chains = {}, .scrub = agreed_scrub_};
  for (const auto& [index, report] : agreed_ | std::views::reverse | std::views::take(chains_max))
    out.chains.push_back({Index{index}, report});
  return out;
}

RaftId ProofBook::successor(const raft::ConfState& conf) const {
  const std::pair<const RaftId, Last>* best = nullptr;
  for (const auto& one : last_) {
    const auto& [member, last] = one;
    const bool fit = member != self_ && !last.odd() && !last.said.quarantined && conf.is_voter(member);
    if (fit && (best == nullptr || last.said.now.index > best->second.said.now.index)) best = &one;
  }
  return best == nullptr ? RaftId{} : best->first;
}

// ---- entries to propose

const GapPlan& ProofBook::plan_gap(const raft::ConfState& conf, SteadyTime now) {
  // A new leader cannot know yet that a voter does not respond.
  if (!planning_since_) planning_since_ = now;
  const bool all_heard = std::ranges::all_of(conf.voters, [this](RaftId id) { return last_.contains(id); });
  if (!all_heard && now - *planning_since_ < timing_.contradiction_after) return gap_.plan();
  GapFacts facts{.leader = self_, .members = {}, .joint = conf.joint(), .contradiction = alarm().has_value()};
  std::set<RaftId> ids(conf.voters.begin(), conf.voters.end());
  ids.insert(conf.learners.begin(), conf.learners.end());
  ids.insert(self_);
  const std::uint64_t engine = last_[self_].said.now.report.engine;
  const bool exact = std::ranges::all_of(last_, [engine](const auto& one) {
    return one.second.said.takes_orders || one.second.said.now.report.engine != engine;
  });
  for (const RaftId id : ids) {
    const auto last = last_.find(id);
    const ProofAnswer said = last == last_.end() ? ProofAnswer{} : last->second.said;
    facts.members.push_back({.id = id,
                             .voter = conf.is_voter(id),
                             .responds = said.now.index && now - last->second.heard <= timing_.silent_after,
                             .quarantined = said.quarantined,
                             .open = said.in_gap(),
                             .engine = said.now.report.engine,
                             .applied = said.now.index,
                             .scrub = {said.scrub.index, exact ? said.scrub_exact : said.scrub.report.value},
                             .scrub_failed = said.scrub_failed,
                             .takes_orders = said.takes_orders,
                             .check = said.check,
                             .copy = said.copy});
  }
  gap_.update(facts);
  return gap_.plan();
}

std::optional<pb::ProofMark> ProofBook::mark_due(std::optional<std::chrono::nanoseconds> age, SteadyTime now) {
  if (std::optional<pb::ProofMark> mark = gap_.mark_due(now)) {
    scrub_again_ = std::max(scrub_again_, now + timing_.propose_pause);
    return mark;
  }
  if (std::optional<pb::ProofMark> mark = written_over_due(now)) return mark;
  if (!scrub_due(age, now)) return std::nullopt;
  pb::ProofMark mark;
  mark.set_scrub(true);
  return mark;
}

std::optional<pb::ProofMark> ProofBook::written_over_due(SteadyTime now) {
  const auto equal_again = [this](const Question& question) {
    return question.contradiction && question.index <= scrub_question_.index &&
           written_over(question.reports, scrub_question_.reports);
  };
  if (now < begin_again_ || std::ranges::none_of(questions_, equal_again)) return std::nullopt;
  const std::uint64_t hash = scrub_question_.reports.begin()->second.value;
  if (hash == 0) return std::nullopt;  // they are in a gap by now
  begin_again_ = now + timing_.propose_pause;
  log::info("proof", "the write checksums differ, but a full comparison found the databases equal at index " +
                         std::to_string(scrub_question_.index.value) + "; resetting the checksums on all nodes");
  pb::ProofMark mark;
  mark.set_begin_chain(true);
  mark.set_scrub(true);  // whatever the chains don't cover is compared at that index
  mark.set_equal_index(scrub_question_.index.value);
  mark.set_equal_hash(hash);
  return mark;
}

bool ProofBook::requested_scrub_skipped(SteadyTime now) const {
  bool skipped = false;
  for (const auto& [member, last] : last_) {
    const ProofAnswer& said = last.said;
    if (!said.scrub.index || now - last.heard > timing_.silent_after) continue;
    if (said.scrubbing()) return false;  // it would skip the next one too
    skipped |= said.scrub.index < requested_scrub_ && requested_scrub_ <= said.now.index;
  }
  return skipped;
}

bool ProofBook::scrub_due(std::optional<std::chrono::nanoseconds> age, SteadyTime now) {
  const bool regular = timing_.scrub_interval.count() > 0;
  // Who is at one begins no other; the rest would be compared with nobody. On a large database that could go on for
  // ever.
  if (std::ranges::any_of(last_, [&](const auto& one) { return now - one.second.scrub_moved < timing_.silent_after; }))
    return false;
  // A new copy is compared soon: until then it doesn't count as a witness. Copies that close a gap share one scrub.
  const ProofCopies present = gap_.plan().progresses() ? ProofCopies{} : copies();
  const bool copied = regular && !present.empty() && (present != scrubbed_copies_ || now >= copy_scrub_again_);
  if (copied) {
    copy_scrub_again_ = now + timing_.copy_scrub_pause;
    scrubbed_copies_ = present;
  }
  const bool doubt = chains_.contradiction ||
                     std::ranges::any_of(last_, [](const auto& one) { return one.second.said.suspects; });
  const bool suspected = doubt && now >= suspicion_again_;
  if (suspected) suspicion_again_ = now + timing_.suspicion_pause;
  const bool requested = requested_scrub_skipped(now);
  if (requested) requested_scrub_ = {};
  const bool scheduled = regular && now >= scrub_again_ && (!age || *age >= timing_.scrub_interval);
  if (!copied && !suspected && !requested && !scheduled) return false;
  scrub_again_ = now + timing_.propose_pause;
  return true;
}

std::optional<std::uint32_t> ProofBook::apply_rules_due(const std::vector<RaftId>& members, std::uint32_t present,
                                                        SteadyTime now) {
  if (now < rules_again_ || members.empty()) return std::nullopt;
  std::uint32_t known_by_all = UINT32_MAX;
  for (const RaftId member : members) {
    const auto last = last_.find(member);
    if (last == last_.end() || now - last->second.heard > timing_.silent_after) return std::nullopt;
    known_by_all = std::min(known_by_all, last->second.said.knows_apply_rules);
  }
  if (known_by_all <= present) return std::nullopt;
  rules_again_ = now + timing_.propose_pause;
  return known_by_all;
}

// ---- the operator's word

void ProofBook::trust(SteadyTime now) {
  trusted_until_ = now + timing_.trust_for;
  gap_.trust_leader();
  forget_agreed();
  chains_.contradiction.reset();
  databases_.contradiction.reset();
}

bool ProofBook::is_silent(RaftId member, SteadyTime now) const {
  const auto last = last_.find(member);
  return now - (last != last_.end() ? last->second.heard : asking_since_.value_or(now)) >= timing_.silent_after;
}

bool ProofBook::awaits_comparison(RaftId member, SteadyTime now) const {
  if (!trusted(now) || member == self_) return false;
  const auto own = last_.find(self_), other = last_.find(member);
  if (own == last_.end() || other == last_.end()) return true;
  const ProofAnswer& said = other->second.said;
  if (said.known.empty()) return true;
  const auto agreed = agreed_.find(said.known.back().index.value);
  if (agreed == agreed_.end() || agreed->second != said.known.back().report) return true;
  const ProofValue& scrub = own->second.said.scrub;
  if (!scrub.index) return false;
  if (!said.scrub.index) return said.copy_of.empty() || said.copy_of.front() != self_;
  return scrub.index != said.scrub.index || scrub.report.value == 0 || scrub.report != said.scrub.report;
}

void ProofBook::trust_self(SteadyTime now) {
  const auto self = last_.find(self_);
  if (!trusted(now) || self == last_.end()) return;
  if (self->second.said.now.report.value != 0)
    agreed_[self->second.said.now.index.value] = self->second.said.now.report;
  if (self->second.said.comparable_scrub().report.value != 0) agreed_scrub_ = self->second.said.scrub;
}

}  // namespace rq::database
