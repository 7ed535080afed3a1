#include "history/verify.h"

#include <algorithm>

#include "history/inventory.h"
#include "history/rules.h"

namespace rq::history {
namespace {

// Reads the entries that no replay has reached, up to the next base.
Result<> read_log(const ReplayContext& context, const Timeline& timeline, const BaseName& base, Index last) {
  Cursor cursor(context.reader, timeline, base.segment);
  for (;;) {
    if (context.canceled) return fail(Errc::Canceled);
    RQ_TRY(const Cursor::Entry* const entry, cursor.next());
    if (entry == nullptr || entry->mark.index >= last) return {};
  }
}

// `next`: the base at `last`, or null.
Result<> replay_and_compare(const ReplayContext& context, const Timeline& timeline, const BaseName& base, Index last,
                            const BaseName* next) {
  RQ_TRY(const std::unique_ptr<Replay> replay, Replay::from(context, timeline, base));
  RQ_CHECK(replay->run_to(last));
  if (next == nullptr) {
    RQ_CHECK(replay->prove());
    return {};
  }
  RQ_TRY(const Base expected, context.reader.base(*next));
  if (expected.position.engine != replay->base().position.engine)
    return fail(Errc::Unproven, "the next base was written by another version of SQLite");
  RQ_TRY(const std::uint64_t digest, replay->digest());
  if (digest == expected.digest) return {};
  return fail(Errc::Corrupt, "the replay gives another database than " + next->image_file());
}

}  // namespace

Result<> verify(const ReplayContext& context, const Timeline& timeline, Index from,
                const std::function<void(const Verified&)>& report) {
  using Verdict = Verified::Verdict;
  const std::vector<Range> all = ranges(timeline);
  // No replay misses the image of the oldest base, because without it that base is not listed.
  std::vector<std::string> missing;
  if (!all.empty() && from <= all.front().from.index) {
    RQ_TRY(const Inventory files, inventory(context.reader.storage(), timeline));
    missing = files.first_missing;
  }
  for (std::size_t i = 0; i < timeline.bases.size(); ++i) {
    const BaseName& base = timeline.bases[i];
    const BaseName* const next = i + 1 < timeline.bases.size() ? &timeline.bases[i + 1] : nullptr;
    if (next != nullptr && next->mark.index <= from) continue;
    const Range& range = *std::ranges::find_if(all, [&](const Range& one) { return one.contains(base.mark.index); });
    const bool reaches_next = next != nullptr && range.contains(next->mark.index);
    Verified verified{.from = base.mark, .to = reaches_next ? next->mark : range.to, .detail = {}};
    context.reader.take_missing_segment();
    Result<> done = replay_and_compare(context, timeline, base, verified.to.index, reaches_next ? next : nullptr);
    if (!done && done.error().code == Errc::Unproven) {
      verified.verdict = Verdict::Unproven;
      verified.detail = done.error().detail;
      done = {};
    }
    if (done && (verified.verdict == Verdict::Unproven || range.to != timeline.tail.end))
      done = read_log(context, timeline, base, next != nullptr ? next->mark.index : timeline.tail.end.index);
    if (!done && !is_unreadable(done.error()) && done.error().code != Errc::NotFound) return done;
    if (!done) {
      RQ_TRY(const std::optional<archive::StoredFile> manifest, context.reader.storage().find(base.manifest_file()));
      if (!manifest) {
        context.warn("the base at " + describe(base.mark) + " expired while it was being verified");
        continue;
      }
    }
    if (!done) {
      verified = {verified.from, verified.to, Verdict::Failed, done.error().text()};
      // The file at which this check stopped is not reported again. A replay reads the manifest, the image, the log.
      const std::string segment = context.reader.take_missing_segment();
      if (!segment.empty() || context.reader.base(base))
        std::erase(missing, segment.empty() ? base.image_file() : segment);
    }
    report(verified);
  }
  for (const std::string& name : missing)
    report({all.front().from, all.back().to, Verdict::Failed, name + " is missing"});
  const Mark& end = timeline.tail.end;
  if (!timeline.lost_tail.empty()) report({end, end, Verdict::Failed, timeline.lost_tail});
  if (all.empty() || all.back().to.index < end.index)
    report({end, end, Verdict::NoBase, not_restorable(timeline, Point()).text()});
  return {};
}

Result<Verified> verify_state(const ReplayContext& context, const Timeline& timeline, Index index) {
  const std::vector<BaseName> bases = bases_for(timeline, index);
  if (bases.empty()) return fail(not_restorable(timeline, Point::at(index)));
  Verified verified{.from = bases.front().mark, .to = {index, bases.front().mark.time_ms}, .detail = {}};
  const Result<> done = [&]() -> Result<> {
    RQ_TRY(const std::unique_ptr<Replay> replay, Replay::from(context, timeline, bases.front()));
    RQ_CHECK(replay->run_to(index));
    verified.to = replay->mark();
    RQ_TRY(verified.digest, replay->digest());
    RQ_CHECK(replay->prove());
    return {};
  }();
  if (done) return verified;
  if (done.error().code != Errc::Unproven && done.error().code != Errc::Corrupt) return fail(done.error());
  verified.verdict = done.error().code == Errc::Unproven ? Verified::Verdict::Unproven : Verified::Verdict::Failed;
  verified.detail = done.error().detail;
  return verified;
}

}  // namespace rq::history
