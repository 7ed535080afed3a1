#include "history/write_states.h"

#include <memory>

#include "history/rules.h"

namespace rq::history {
namespace {

Result<> warn_if_unproven(const ReplayContext& context, const Result<std::string>& doubt) {
  if (!doubt) return fail(doubt.error());
  if (!doubt->empty()) context.warn("the states that are compared are not proven: " + *doubt);
  return {};
}

class RunFinder {
 public:
  RunFinder(const ReplayContext& context, const WriteSelection& selection, Replay& replay, WriteStates& states)
      : context_(context), selection_(selection), replay_(replay), states_(states) {}

  Result<> run() {
    bool in_run = false;
    while (replay_.mark().index < selection_.last) {
      RQ_TRY(const Cursor::Entry* const entry, replay_.peek());
      RQ_TRY(const std::vector<Write> writes, writes_of(*entry));
      for (std::size_t i = 0; i < writes.size(); ++i) {
        if (selection_.selects(entry->mark, writes, i) == in_run) continue;
        in_run = !in_run;
        const int position = i == 0 ? 0 : writes[i].position;
        RQ_CHECK(in_run ? begin_run(position) : copy_before(position, states_.after));
      }
      RQ_CHECK(replay_.step());
      report_progress();
    }
    if (in_run) RQ_CHECK(replay_.copy(states_.after));
    return states_.runs > 1 ? add_run() : Result<>();
  }

 private:
  std::string before_run() const { return states_.runs == 1 ? states_.before : context_.dir + "/run.sqlite"; }

  void report_progress() const {
    const std::uint64_t start = selection_.first.value - 1;
    context_.progress({"replay", replay_.mark().index.value - start, selection_.last.value - start});
  }

  Result<> begin_run(int position) {
    if (states_.runs > 0) {
      RQ_CHECK(add_run());
      RQ_CHECK(context_.disk.remove(states_.after));
    }
    ++states_.runs;
    return copy_before(position, before_run());
  }

  Result<> add_run() {
    RQ_CHECK(selection_.add_run(before_run(), states_.after));
    report_progress();
    return states_.runs > 1 ? context_.disk.remove(before_run()) : Result<>();
  }

  Result<> copy_before(int position, const std::string& path) {
    return position == 0 ? replay_.copy(path) : replay_.copy_within_next(static_cast<std::size_t>(position), path);
  }

  const ReplayContext& context_;
  const WriteSelection& selection_;
  Replay& replay_;
  WriteStates& states_;
};

Result<> restore_states(const ReplayContext& context, const WriteSelection& selection, WriteStates& states) {
  // One replay may continue to the present, so it needs the later view of a timeline that is still growing.
  const bool same_timeline = selection.present_timeline.id == selection.timeline.id;
  RQ_TRY(auto replay, Replay::at(context, same_timeline ? selection.present_timeline : selection.timeline,
                                 Index{selection.first.value - 1}));
  RQ_CHECK(RunFinder(context, selection, *replay, states).run());
  if (states.runs == 0) return {};
  const std::vector<BaseName> bases = bases_for(selection.present_timeline, selection.present_index);
  if (same_timeline && selection.present_index >= selection.last && !bases.empty() &&
      bases.front().mark.index <= selection.last) {
    RQ_CHECK(replay->run_to(selection.present_index));
  } else {
    RQ_CHECK(warn_if_unproven(context, replay->prove()));
    replay.reset();  // they share the directory
    RQ_TRY(replay, Replay::at(context, selection.present_timeline, selection.present_index));
  }
  states.settings = replay->settings();
  return warn_if_unproven(context, replay->save(states.present));
}

}  // namespace

Result<WriteStates> restore_around(const ReplayContext& context, const WriteSelection& selection) {
  for (const pb::HistoryEvent& event : selection.timeline.events)
    if (event.kind() == pb::HistoryEvent::LOAD && event.index() >= selection.first.value &&
        event.index() <= selection.last.value)
      return fail(Errc::BadRequest, (selection.first == selection.last ? "at that entry " : "in that range ") +
                                        describe(event) +
                                        "; to undo this, rewind to before:" + std::to_string(event.index()));
  WriteStates states{.before = context.dir + "/before.sqlite",
                     .after = context.dir + "/after.sqlite",
                     .present = context.dir + "/present.sqlite"};
  RQ_CHECK(restore_states(context, selection, states));
  return states;
}

}  // namespace rq::history
