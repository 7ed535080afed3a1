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

Result<> check_has_write(const WriteSelection& selection, std::size_t writes) {
  const std::string entry = "entry " + std::to_string(selection.index.value);
  if (writes == 0) return fail(Errc::BadRequest, entry + " is not a write; take an index from `rqlited history log`");
  if (selection.request <= writes) return {};
  return fail(Errc::BadRequest, "-request must be at most " + std::to_string(writes) + " for " + entry);
}

// Replaces a file with the state before one proposal of the entry.
Result<> restore_within(const ReplayContext& context, const WriteSelection& selection, int position,
                        const std::string& path) {
  RQ_CHECK(context.disk.remove(path));
  RQ_TRY(const auto replay, Replay::at(context, selection.timeline, Index{selection.index.value - 1}));
  return replay->save_within_next(static_cast<std::size_t>(position), path);
}

Result<> restore_whole_entry(const ReplayContext& context, const WriteSelection& selection, WriteStates& states) {
  // One replay may continue to the present, so it needs the later view of a timeline that is still growing.
  const bool same_timeline = selection.present_timeline.id == selection.timeline.id;
  RQ_TRY(auto replay, Replay::at(context, same_timeline ? selection.present_timeline : selection.timeline,
                                 Index{selection.index.value - 1}));
  RQ_CHECK(replay->copy(states.before));
  RQ_TRY(const Cursor::Entry* const entry, replay->step());
  states.mark = entry->mark;
  RQ_TRY(states.writes, writes_of(*entry));
  RQ_CHECK(check_has_write(selection, states.writes.size()));
  RQ_CHECK(replay->copy(states.after));
  const std::vector<BaseName> bases = bases_for(selection.present_timeline, selection.present_index);
  if (same_timeline && selection.present_index >= selection.index && !bases.empty() &&
      bases.front().mark.index <= selection.index) {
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
    if (event.kind() == pb::HistoryEvent::LOAD && event.index() == selection.index.value)
      return fail(Errc::BadRequest, "at that entry " + describe(event) +
                                        "; to undo this, rewind to before:" + std::to_string(event.index()));
  WriteStates states{.before = context.dir + "/before.sqlite",
                     .after = context.dir + "/after.sqlite",
                     .present = context.dir + "/present.sqlite"};
  RQ_CHECK(restore_whole_entry(context, selection, states));
  if (selection.request == 0) return states;
  const int position = states.writes[selection.request - 1].position;
  if (selection.request > 1) RQ_CHECK(restore_within(context, selection, position, states.before));
  if (selection.request < states.writes.size())
    RQ_CHECK(restore_within(context, selection, position + 1, states.after));
  return states;
}

}  // namespace rq::history
