// history restore, find and verify: the subcommands that replay the archive in this process.
#include <algorithm>
#include <cstdio>
#include <filesystem>

#include "app/rqlited/history/command.h"
#include "app/rqlited/history/write_text.h"
#include "base/go_text.h"
#include "base/json_writer.h"
#include "history/search.h"
#include "history/verify.h"
#include "restore/history_json.h"
#include "restore/history_source.h"
#include "restore/saved_settings.h"

namespace rq::app {
namespace {

using history::Mark;
using history::Point;
using history::Timeline;

// A bound of a search. Unlike a point to restore, a time that is not restorable moves to the nearest one inside.
enum class Bound : std::uint8_t { From, To };
Result<Mark> resolve_bound(history::Reader& reader, const Timeline& timeline, const Point& point, Bound bound) {
  Result<Mark> mark = reader.resolve(timeline, point);
  if (mark || mark.error().code != Errc::NotFound || point.kind == Point::Kind::Index) return mark;
  const std::vector<Mark> nearest = history::nearest(timeline, point);
  if (nearest.empty()) return mark;
  return bound == Bound::From ? nearest.back() : nearest.front();
}

Result<std::string> results_json(command::Outcome outcome) {
  RQ_CHECK(command::gather_results(outcome));
  std::string json = "\"results\":[" + outcome.results + "]";
  return outcome.error.empty() ? json : json + ",\"error\":" + json_string(outcome.error);
}

Result<> print_found(HistoryCommand& command, const history::Found& found) {
  std::string text = describe(found.mark);
  if (found.barrier)
    text += "\n  " + history::describe(*found.barrier) + "; writes that followed it may also be the cause";
  std::vector<std::string> requests;
  for (std::size_t i = 0; i < found.writes.size(); ++i) {
    const history::Write& write = found.writes[i];
    RQ_TRY(const std::string results, results_json(found.results[static_cast<std::size_t>(write.position)]));
    requests.push_back("{" + history::json_members(write) + "," + results + "}");
    for (const std::string& line : full_lines(write)) text += "\n  " + line + comments_on(found.writes, i);
    if (!write.request.has_unit()) text += "\n    {" + history::printable(results) + "}";
  }
  const std::string before = restore::point_before(found.mark.index);
  if (!command.flags.json) return command.print(text + "\nThe state before this entry is the point " + before);
  JsonTree tree;
  restore::put_mark(tree, found.mark);
  tree["before"] = before;
  tree["requests"].set_raw(restore::json_array(requests, std::identity()));
  if (found.barrier) tree["event"] = history::kind_of(*found.barrier);
  if (!found.error.empty()) tree["query_error"] = found.error;
  return command.print(restore::json_of(tree));
}

std::string verified_line(const Timeline& timeline, const history::Verified& verified, bool json) {
  using Verdict = history::Verified::Verdict;
  const std::string verdict = verified.verdict == Verdict::Ok         ? "ok"
                              : verified.verdict == Verdict::Unproven ? "unproven"
                              : verified.verdict == Verdict::NoBase   ? "no_base"
                                                                      : "failed";
  if (!json)
    return "timeline " + id_text(timeline.id) + ", " + describe(verified.from) + " to " + describe(verified.to) + ": " +
           verdict + (verified.detail.empty() ? "" : ": " + verified.detail);
  JsonTree tree;
  tree["timeline"] = id_text(timeline.id);
  restore::put_mark(tree["from"], verified.from);
  restore::put_mark(tree["to"], verified.to);
  tree["result"] = verdict;
  tree["detail"] = verified.detail;
  if (verified.digest != 0) tree["hash"] = hex_text(verified.digest);
  return restore::json_of(tree);
}

// The index at which to begin verifying. Nothing: the whole timeline is before the point.
std::optional<Index> verify_from(const Timeline& timeline, const Point& point) {
  if (point.kind == Point::Kind::Index) return point.index;
  if (point.kind == Point::Kind::Latest) return timeline.tail.end.index;
  if (point.time_ms > timeline.tail.end.time_ms) return std::nullopt;
  Index index;
  for (const history::BaseName& base : timeline.bases)
    if (base.mark.time_ms <= point.time_ms) index = base.mark.index;
  return index;
}

// An index is not resolved first, because a missing segment must be a finding, not an error.
Result<int> verify_point(HistoryCommand& command, const Point& point) {
  if (command.flags.from) return fail(Errc::BadRequest, "-at cannot be combined with -from");
  if (command.flags.json) command.report_progress_as_json();
  RQ_TRY(const Timeline timeline, command.timeline_for(point));
  Mark mark{point.index};
  if (point.kind != Point::Kind::Index) {
    RQ_TRY(mark, command.reader.resolve(timeline, point));
  }
  RQ_TRY(const history::ReplayContext context, command.replay_context());
  RQ_TRY(const history::Verified verified, history::verify_state(context, timeline, mark.index));
  RQ_CHECK(command.print(verified_line(timeline, verified, command.flags.json)));
  return verified.verdict == history::Verified::Verdict::Failed ? 1 : 0;
}

}  // namespace

Result<int> history_restore(HistoryCommand& command) {
  const HistoryFlags& flags = command.flags;
  if (flags.json) command.report_progress_as_json();
  RQ_TRY(const std::filesystem::path path, command.output_path());
  RQ_TRY(const history::ReplayContext context, command.replay_context(path.parent_path().string()));
  RQ_TRY(const restore::Located located, command.locate(flags.at.value_or(Point())));
  const auto& [timeline, mark] = located;
  RQ_TRY(const std::unique_ptr<history::Replay> replay, history::Replay::at(context, timeline, mark.index));
  const std::string settings = restore::settings_label(replay->settings()), file = context.dir + "/restored.sqlite";
  if (!replay->base().agreed)
    command.warn("no majority of the nodes confirmed the base at " + describe(replay->base().name.mark));
  RQ_TRY(const std::string doubt, replay->save(file));
  RQ_CHECK(command.publish(file, path));
  JsonTree tree;
  restore::put_mark(tree, mark);
  tree["timeline"] = id_text(timeline.id);
  tree["proven"] = doubt.empty();
  tree["reason"] = doubt;
  tree["settings"] = settings;
  tree["file"] = flags.output;
  RQ_CHECK(command.print(flags.json ? restore::json_of(tree)
                                    : "restored " + describe(mark) + " of timeline " + id_text(timeline.id) + " to " +
                                          flags.output + ": " + (doubt.empty() ? "proven" : "not proven: " + doubt)));
  return 0;
}

Result<int> history_find(HistoryCommand& command) {
  const HistoryFlags& flags = command.flags;
  const Point start = flags.from.value_or(Point());
  RQ_TRY(const Timeline timeline, command.timeline_for(start));
  RQ_TRY(const Mark from, resolve_bound(command.reader, timeline, start, Bound::From));
  RQ_TRY(const Mark to, resolve_bound(command.reader, timeline, flags.to.value_or(Point()), Bound::To));
  if (from.index > to.index) return fail(Errc::BadRequest, "-from is after -to");
  RQ_TRY(const history::ReplayContext context, command.replay_context());
  RQ_TRY(const std::optional<history::Found> found,
         history::find(context, timeline, {from.index, to.index, flags.when, flags.each_entry}));
  if (!found)
    return fail(Errc::NotFound, "the query was never true from " + describe(from) + " to " + describe(to) +
                                    " of timeline " + id_text(timeline.id) +
                                    (flags.each_entry ? "" : "; if it was true only briefly, use -each-entry"));
  RQ_CHECK(print_found(command, *found));
  if (found->error.empty()) return 0;
  return fail(Errc::Sql, "the query did not become true, but fails after that entry: " + found->error);
}

Result<int> history_verify(HistoryCommand& command) {
  const HistoryFlags& flags = command.flags;
  if (flags.at) return verify_point(command, *flags.at);
  RQ_TRY(history::Catalog catalog, command.catalog());
  if (flags.from && !flags.timeline && flags.from->kind != Point::Kind::Time) {
    RQ_TRY(const Timeline* const chosen, history::choose_timeline(catalog, *flags.from));
    catalog.timelines = {*chosen};
  }
  if (catalog.timelines.empty() && catalog.unreadable.empty()) return fail(Errc::NotFound, "the archive is empty");
  for (const auto& [id, why] : catalog.unreadable)
    command.warn("cannot read timeline " + id_text(id) + ": " + why.text());
  bool failed = !catalog.unreadable.empty();
  RQ_TRY(const history::ReplayContext context, command.replay_context());
  for (const Timeline& timeline : catalog.timelines) {
    const bool last = &timeline == &catalog.timelines.back();
    const std::optional<Index> from = flags.from ? verify_from(timeline, *flags.from) : Index();
    if (!from && !last) continue;
    Result<> printed;
    RQ_CHECK(history::verify(context, timeline, from.value_or(timeline.tail.end.index), [&](const auto& verified) {
      // Once a later timeline exists, nothing can supply a missing base, and nothing recent depends on it.
      using Verdict = history::Verified::Verdict;
      failed |= verified.verdict == Verdict::Failed || (last && verified.verdict == Verdict::NoBase);
      if (printed) printed = command.print(verified_line(timeline, verified, flags.json));
      (void)std::fflush(stdout);
    }));
    RQ_CHECK(printed);
  }
  return failed ? fail(Errc::Corrupt, "some states of the archive are not restorable") : Result<int>(0);
}

}  // namespace rq::app
