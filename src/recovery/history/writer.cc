// Invariants
//   1. A timeline is a gapless part of one committed log, and no file is overwritten.
//   2. timeline_ advances only after a new segment is known to be the one that readers will find.
#include "history/writer.h"

#include <algorithm>
#include <utility>

#include "archive/checksum.h"
#include "base/assert.h"
#include "base/log.h"
#include "history/continuity.h"
#include "history/maintenance.h"
#include "history/proposals.h"
#include "history/reader.h"
#include "history/rules.h"
#include "ledger/effect.h"
#include "replica/group.h"
#include "replica/hold_entry.h"

namespace rq::history {
namespace {

constexpr std::size_t kReadBytes = 1U << 20;
constexpr std::int64_t kClockToleranceMs = 1000;  // the clocks of successive leaders always differ a little

// A membership change may carry the cluster secret, and a replay does not need it.
std::string_view payload_of(const raft::Entry& entry) {
  return entry.type == raft::EntryType::Normal ? std::string_view(*entry.payload) : std::string_view();
}

// 0: the log no longer has the entry.
Term term_at(Log& log, Index index) {
  const Result<std::vector<raft::Entry>> entries = log.read(index, index, 0);
  return entries ? entries->front().term : Term();
}

// `visit` returns whether to continue.
template <class Visit>
Result<> for_each_entry(Log& log, Index first, Index last, const Visit& visit) {
  while (first <= last) {
    RQ_TRY(const std::vector<raft::Entry> entries, log.read(first, last, kReadBytes));
    for (const raft::Entry& entry : entries) {
      RQ_ASSERT(entry.index == first);
      first = first.next();
      RQ_TRY(const replica::GroupView group, replica::read_group(payload_of(entry)));
      RQ_TRY(const bool more, visit(entry, group));
      if (!more) return {};
    }
  }
  return {};
}

void add_events(pb::HistorySegment& segment, Index index, const replica::GroupView& group, bool skipped) {
  const auto add = [&](pb::HistoryEvent::Kind kind, const std::string& name = {}) {
    pb::HistoryEvent& event = *segment.add_events();
    event.set_kind(kind);
    event.set_index(index.value);
    event.set_time_ms(group.wall_ms);
    event.set_previous_ms(segment.seed_ms());
    event.set_name(name);
  };
  if (group.wall_ms + kClockToleranceMs < segment.seed_ms()) add(pb::HistoryEvent::CLOCK);
  if (skipped) return add(pb::HistoryEvent::SKIP);
  const pb::Proposal proposal = control_proposal(group);
  if (proposal.has_load_image()) add(pb::HistoryEvent::LOAD, proposal.load_image().name());
  if (proposal.proof().begin_chain()) add(pb::HistoryEvent::NEW_CHAIN);
  if (proposal.kind_case() == pb::Proposal::kExtensions) add(pb::HistoryEvent::EXTENSIONS);
}

}  // namespace

Result<bool> Writer::step() {
  if (!attached_) RQ_CHECK(attach());
  RQ_ASSERT(timeline_.has_value());
  attached_ = false;  // unless all of the following succeeds
  RQ_TRY(const Log::Position position, log_.position());
  if (timeline_->tail.end.index < position.applied) {
    // A leader in between may have begun a successor, which this timeline must not overtake.
    if (term_at(log_, position.applied) != term_) return true;
    RQ_CHECK(scan_outcomes(timeline_->tail.end.index, position.committed));
    RQ_CHECK(append(*timeline_, position.applied));
  }
  attached_ = true;
  return timeline_->tail.end.index < position.applied;
}

Result<> Writer::attach() {
  if (!probed_) RQ_CHECK(probe(storage_, rng_));
  probed_ = true;
  RQ_TRY(const Log::Position position, log_.position());
  for (term_ = term_at(log_, position.applied);;) {
    RQ_TRY(const Catalog catalog, Reader(storage_).catalog());
    // An earlier timeline may end within this log too, and must not be extended over the states of its successor.
    const auto is_further = [&](const Timeline& timeline) {
      return timeline.cluster == options_.cluster && timeline.tail.end.index > position.applied;
    };
    if (!position.leads && std::ranges::any_of(catalog.timelines, is_further)) return fail(Errc::NotLeader);
    listed_.clear();
    for (const Timeline& timeline : catalog.timelines) listed_.push_back(timeline.id);
    for (const Catalog::Unreadable& one : catalog.unreadable) listed_.push_back(one.id);
    RQ_TRY(bool found, continue_furthest(catalog, Evidence::Seed));
    if (found) return show_signs_of_life(catalog);
    // A node with the wrong key, or none, must not add files that the others cannot read.
    for (const Catalog::Unreadable& one : catalog.unreadable)
      if (one.why.code != Errc::Corrupt && catalog.timelines.empty()) return fail(one.why);
    // A successor may have archived entries that this node has yet to apply. The catalog was read before the marker
    // commits, so then all its entries of this log are applied here.
    RQ_TRY(const Index marker, log_.append_marker());
    // Another leader may have been in office while the catalog was being read, and have begun or continued a timeline.
    const Term earlier = std::exchange(term_, term_at(log_, marker));
    if (!term_) return fail(Errc::NotFound, "the log was compacted");
    if (term_ != earlier) continue;
    RQ_TRY(found, continue_furthest(catalog, Evidence::SeedOrChain));  // the marker gives later leaders a seed
    return found ? Result<>() : begin_timeline(catalog, marker);
  }
}

// An idle cluster looks like a lost one. So a copy that began a later timeline, as in a restore drill, would pass for
// its successor. One entry after the copy's first base makes the two overlap, and readers then ask which is meant.
Result<> Writer::show_signs_of_life(const Catalog& catalog) {
  RQ_ASSERT(timeline_.has_value());
  const TimelineId own = timeline_->id;
  rival_lacks_base_ = std::ranges::any_of(catalog.timelines, [&](const Timeline& other) {
    return other.id != own && other.sequence >= timeline_->sequence && other.bases.empty();
  });
  const Result<const Timeline*> latest = choose_timeline(catalog, Point());
  contested_ = !latest || (*latest)->id != own;
  Catalog of_this_log = catalog;
  std::erase_if(of_this_log.timelines, [this](const Timeline& other) { return other.cluster != options_.cluster; });
  const Result<const Timeline*> latest_own = choose_timeline(of_this_log, Point());
  contested_by_own_ = !latest_own || (*latest_own)->id != own;
  if (!latest || !contested_) return {};
  RQ_CHECK(log_.append_marker());  // which fails on a deposed leader
  log::warn("history", "another cluster has begun timeline " + id_text((*latest)->id) +
                           " in this archive, so a restore will ask for a timeline; this cluster's is " + id_text(own) +
                           ". If the other was a drill or a copy, see `rqlited history forget -h`");
  return {};
}

Result<bool> Writer::look_for_others() {
  RQ_ASSERT(timeline_.has_value());
  RQ_TRY(const std::vector<TimelineId> ids, Reader(storage_).timeline_ids());
  RQ_TRY(const std::optional<archive::StoredFile> next,
         storage_.find(segment_file(timeline_->id, timeline_->tail.number + 1)));
  const bool changed = !std::ranges::is_permutation(listed_, ids) || next || rival_lacks_base_;
  if (changed) refresh();
  return changed;
}

Result<bool> Writer::continue_furthest(const Catalog& catalog, Evidence evidence) {
  RQ_TRY(const Log::Position position, log_.position());
  const Timeline* furthest = nullptr;
  for (const Timeline& timeline : catalog.timelines) {
    if (furthest != nullptr && furthest->tail.end.index >= timeline.tail.end.index) continue;
    const Tail& tail = timeline.tail;
    if (!timeline.lost_tail.empty() || tail.end.index > position.applied) continue;
    const bool has_seed = tail.seed_index >= log_.first();
    if (!has_seed && evidence == Evidence::Seed) continue;
    RQ_TRY(const bool ours, has_seed ? continues_seed(tail) : continues_chain(timeline, position.applied));
    if (ours) furthest = &timeline;
  }
  if (furthest == nullptr) return false;
  timeline_ = *furthest;
  previous_end_ = end_before(catalog, *furthest);
  return true;
}

// Cluster ID, term and index do not identify an entry: copies of a data directory produce the same ones. A seed is
// random, so an equal seed means that the logs are equal up to there.
Result<bool> Writer::continues_seed(const Tail& tail) {
  bool equal = true;
  RQ_CHECK(for_each_entry(log_, tail.seed_index, tail.end.index,
                          [&](const raft::Entry& entry, const replica::GroupView& group) -> Result<bool> {
                            equal = group.seed == (entry.index == tail.seed_index ? tail.seed : "") &&
                                    (entry.index != tail.end.index || entry.term == tail.term);
                            return equal;
                          }));
  // With another chain the previous writer had diverged, and no replay could be proven beyond its entries.
  const std::uint64_t chain = log_.chain(tail.end.index);
  const bool comparable = tail.engine == options_.engine && chain != ledger::kUnknownChain &&
                          tail.chain != ledger::kUnknownChain;
  return equal && (!comparable || chain == tail.chain);
}

// The log of a node that received a snapshot begins after the last seed. An equal effect chain shows an equal database.
Result<bool> Writer::continues_chain(const Timeline& timeline, Index applied) {
  const Tail& tail = timeline.tail;
  const Index first = log_.first();
  if (tail.end.index.next() < first || timeline.cluster != options_.cluster || tail.engine != options_.engine ||
      tail.chain == ledger::kUnknownChain)
    return false;
  bool equal = true;
  std::uint64_t chain = log_.chain(tail.end.index);
  RQ_CHECK(for_each_entry(log_, first, applied,
                          [&](const raft::Entry& entry, const replica::GroupView& group) -> Result<bool> {
                            if (entry.index <= tail.end.index)
                              equal = group.seed.empty() && (entry.index < tail.end.index || entry.term == tail.term);
                            if (!equal || !group.seed.empty()) return false;
                            // Entries without a seed do not change it.
                            if (chain == ledger::kUnknownChain) chain = log_.chain(entry.index);
                            return true;
                          }));
  return equal && chain == tail.chain;
}

Result<const Timeline*> Writer::find_predecessor(const Catalog& catalog, Index last, Timeline& successor) {
  const Timeline* found = nullptr;
  for (const Timeline& timeline : catalog.timelines)
    if (timeline.cluster == options_.cluster && (found == nullptr || found->bases.empty() || !timeline.bases.empty()))
      found = &timeline;
  if (found != nullptr) {
    // This node has the entries after those that it archived, so the others in that timeline are not from its log.
    if (timeline_ && timeline_->id == found->id && timeline_->tail.end.index < found->tail.end.index &&
        timeline_->tail.seed_index >= log_.first())
      successor.forked_after = timeline_->tail.end.index;
    return found;
  }
  // A cluster that was restored, or deliberately started empty, begins with that load.
  RQ_TRY(const std::vector<raft::Entry> entries, log_.read(log_.first(), last, kReadBytes));
  for (const raft::Entry& entry : entries) {
    RQ_TRY(const replica::GroupView group, replica::read_group(payload_of(entry)));
    const std::string name = control_proposal(group).load_image().name();
    if (name.starts_with(kRebuildLoadPrefix) && !catalog.timelines.empty()) return &catalog.timelines.back();
    const std::optional<RestoreSource> source = parse_load_name(name);
    for (const Timeline& timeline : catalog.timelines) {
      if (!source || timeline.id != source->timeline) continue;
      successor.restored_index = source->index;
      successor.restored_chain = log_.chain(entry.index);
      return &timeline;
    }
  }
  return nullptr;
}

// Segment 0 has only the marker, so a failure before the timeline is listed leaves no user data behind.
Result<> Writer::begin_timeline(const Catalog& catalog, Index first) {
  Timeline timeline;
  RQ_TRY(const Timeline* const predecessor, find_predecessor(catalog, first, timeline));
  timeline.id = TimelineId{rng_.next() | 1};
  timeline.cluster = options_.cluster;
  timeline.lineage = predecessor != nullptr ? predecessor->lineage : options_.cluster;
  timeline.predecessor = predecessor != nullptr ? predecessor->id : TimelineId();
  for (const Timeline& other : catalog.timelines) timeline.sequence = std::max(timeline.sequence, other.sequence);
  ++timeline.sequence;
  timeline.begin = first;
  timeline.tail.end.index = Index{first.value - 1};
  RQ_CHECK(append(timeline, first));
  RQ_CHECK(storage_.create(timeline_file(timeline.id), "rqlite++ history\n"));
  const std::string began = "began timeline " + id_text(timeline.id) + " at index " + std::to_string(first.value);
  if (predecessor != nullptr && predecessor->cluster == options_.cluster) {
    log::warn("history", began + ", because timeline " + id_text(predecessor->id) + " ends at " +
                             describe(predecessor->tail.end) +
                             " and this node's log does not continue it; the states in between are not restorable");
  } else {
    log::info("history", began);
  }
  listed_.push_back(timeline.id);
  previous_end_ = end_before(catalog, timeline);
  timeline_ = std::move(timeline);
  return {};
}

// A release or a skip can be any number of entries after the entry that it concerns.
Result<> Writer::scan_outcomes(Index after, Index last) {
  if (after < scanned_after_ || after > scanned_to_) scanned_to_ = after;
  scanned_after_ = after;
  outcomes_.erase(outcomes_.begin(), outcomes_.upper_bound(after));
  return for_each_entry(log_, scanned_to_.next(), last,
                        [this](const raft::Entry& entry, const replica::GroupView& group) -> Result<bool> {
                          if (replica::is_hold_entry(entry)) {
                            RQ_TRY(replica::HoldEntry hold, replica::decode_hold_entry(*entry.payload));
                            if (hold.release) outcomes_[hold.index].stops = std::move(hold.stops);
                          } else if (const Index poison{control_proposal(group).skip_index()}) {
                            outcomes_[poison].skipped = true;
                          }
                          scanned_to_ = entry.index;
                          return true;
                        });
}

Result<pb::HistorySegment> Writer::build(const Timeline& timeline, Index last) {
  const Tail& tail = timeline.tail;
  pb::HistorySegment segment;
  segment.set_version(kFormatVersion);
  segment.set_timeline(timeline.id.value);
  segment.set_number(tail.sha256.empty() ? 0 : tail.number + 1);
  segment.set_previous(tail.sha256);
  segment.set_predecessor(timeline.predecessor.value);
  segment.set_lineage(timeline.lineage);
  segment.set_cluster(timeline.cluster);
  segment.set_sequence(timeline.sequence);
  segment.set_begin_index(timeline.begin.value);
  segment.set_restored_index(timeline.restored_index.value);
  segment.set_restored_chain(timeline.restored_chain);
  segment.set_forked_after(timeline.forked_after.value);
  segment.set_engine(options_.engine);
  segment.set_release(options_.release);
  segment.set_first_index(tail.end.index.value + 1);
  segment.set_previous_ms(tail.end.time_ms);
  segment.set_earlier_events(tail.events);
  segment.set_seed_index(tail.seed_index.value);
  segment.set_seed(tail.seed);
  segment.set_seed_ms(tail.end.time_ms);
  std::size_t bytes = 0;
  RQ_CHECK(for_each_entry(log_, tail.end.index.next(), last,
                          [&](const raft::Entry& entry, const replica::GroupView& group) -> Result<bool> {
                            pb::HistoryEntry& stored = *segment.add_entries();
                            stored.set_term(entry.term.value);
                            stored.set_chain(log_.chain(entry.index));
                            stored.set_payload(without_reads(payload_of(entry), group));
                            if (const auto outcome = outcomes_.find(entry.index); outcome != outcomes_.end()) {
                              for (const raft::Stop& stop : outcome->second.stops)
                                replica::fill(*stored.add_stops(), stop);
                              stored.set_skipped(outcome->second.skipped);
                            }
                            if (!group.seed.empty()) {
                              add_events(segment, entry.index, group, stored.skipped());
                              segment.set_seed_index(entry.index.value);
                              segment.set_seed(group.seed.data(), group.seed.size());
                              segment.set_seed_ms(group.wall_ms);
                            }
                            bytes += sizeof stored + stored.payload().size();
                            return bytes < options_.segment_bytes;
                          }));
  return segment;
}

Result<> Writer::append(Timeline& timeline, Index last) {
  Segment segment;
  RQ_TRY(segment.content, build(timeline, last));
  const std::uint64_t number = segment.content.number();
  const std::string name = segment_file(timeline.id, number), file = encode(segment.content);
  RQ_CHECK(storage_.create(name, file));
  RQ_TRY(const bool is_new, number == 0 ? Result<bool>(true) : name_was_new(timeline, number));
  if (!is_new) return fail(Errc::AlreadyExists, "timeline " + id_text(timeline.id) + " was changed by another process");
  segment.sha256 = archive::sha256_of(file);
  timeline.tail = Tail::of(segment);
  timeline.events.insert(timeline.events.end(), segment.content.events().begin(), segment.content.events().end());
  return {};
}

// A create also succeeds on a name that packing, retention or `forget` has freed. The first leaves a pack. The other
// two remove the manifest of every earlier base before they remove a segment, and that name is never used again.
Result<bool> Writer::name_was_new(const Timeline& timeline, std::uint64_t number) {
  RQ_TRY(const std::optional<archive::StoredFile> pack, storage_.find(pack_file(timeline.id, number)));
  if (pack) return false;
  if (timeline.bases.empty()) {
    RQ_TRY(const std::vector<archive::StoredFile> files, storage_.list(bases_directory(timeline.id)));
    for (const archive::StoredFile& file : files)
      if (const auto base = parse_base_file(timeline.id, file.name); base && base->segment > number) return false;
  }
  RQ_TRY(const std::optional<archive::StoredFile> anchor,
         storage_.find(timeline.bases.empty() ? timeline_file(timeline.id) : timeline.bases.back().manifest_file()));
  return anchor.has_value();
}

}  // namespace rq::history
