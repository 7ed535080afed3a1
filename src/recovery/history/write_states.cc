#include "history/write_states.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "history/rules.h"

namespace rq::history {
namespace {

Result<> warn_if_unproven(const ReplayContext& context, const Result<std::string>& doubt) {
  if (!doubt) return fail(doubt.error());
  if (!doubt->empty()) context.warn("the states that are compared are not proven: " + *doubt);
  return {};
}

struct Position {
  Index index;                // of the last entry that is applied completely
  std::size_t proposals = 0;  // of the next one
};

// The start and the end of each run, in turn.
Result<std::vector<Position>> find_boundaries(const ReplayContext& context, const WriteSelection& selection,
                                              const BaseName& base) {
  std::vector<Position> boundaries;
  const auto in_run = [&] { return boundaries.size() % 2 == 1; };
  Cursor cursor(context.reader, selection.timeline, base.segment);
  for (Index index; index < selection.last;) {
    if (context.canceled) return fail(Errc::Canceled);
    RQ_TRY(const Cursor::Entry* const entry, cursor.next());
    if (entry == nullptr) return fail(not_restorable(selection.timeline, Point::at(selection.last)));
    index = entry->mark.index;
    if (index < selection.first) continue;
    RQ_TRY(const std::vector<Write> writes, writes_of(*entry));
    for (std::size_t i = 0; i < writes.size() && index <= selection.last; ++i)
      if (selection.selects(entry->mark, writes, i) != in_run())
        boundaries.push_back({Index{index.value - 1}, i == 0 ? 0 : static_cast<std::size_t>(writes[i].position)});
  }
  if (in_run()) boundaries.push_back({selection.last});
  return boundaries;
}

struct SwitchedObserver final : sql::RowObserver {
  void changing(const Change& change) override {
    if (target != nullptr) target->changing(change);
  }
  void repeated(std::string_view original_sql) override {
    if (target != nullptr) target->repeated(original_sql);
  }
  sql::RowObserver* target = nullptr;
};

// Visits the boundaries. It copies only the two outermost states, so a further run costs no more than its changes.
class RunWalker {
 public:
  RunWalker(const ReplayContext& context, const WriteSelection& selection, Replay& replay)
      : context_(context), selection_(selection), replay_(replay) {
    context_.dir += "/fork";
  }

  Result<> walk(const std::vector<Position>& boundaries, const WriteStates& states, SwitchedObserver& observer) {
    RQ_CHECK(advance_to({boundaries.front().index}));
    if (std::ranges::any_of(boundaries, [](const Position& one) { return one.proposals > 0; })) {
      RQ_TRY(fork_, replay_.fork(context_));
    }
    observer.target = fork_ ? nullptr : context_.row_observer;
    Replay& source = fork_ ? *fork_ : replay_;
    for (std::size_t i = 0; i < boundaries.size(); ++i) {
      RQ_CHECK(advance_to(boundaries[i]));
      const bool is_start = i % 2 == 0, is_outermost = i == 0 || i + 1 == boundaries.size();
      const std::string& copy = is_start ? states.before : states.after;
      if (is_outermost) RQ_CHECK(source.copy(copy));
      RQ_TRY(const std::string state, is_outermost ? copy : source.database());
      RQ_CHECK(selection_.reached({is_start, states.runs, state}));
    }
    if (fork_) RQ_CHECK(end_fork());
    observer.target = context_.row_observer;
    return {};
  }

 private:
  Result<> advance_to(Position goal) {
    const std::uint64_t start = selection_.first.value - 1;
    while (replay_.mark().index < goal.index) {
      RQ_TRY(const Cursor::Entry* const entry, replay_.step());
      if (fork_) RQ_CHECK(fork_->apply_part(*entry, std::exchange(applied_, 0), entry->group.proposals.size()));
      context_.progress({"replay", replay_.mark().index.value - start, selection_.last.value - start});
    }
    if (goal.proposals == 0) return {};
    RQ_TRY(const Cursor::Entry* const entry, replay_.peek());
    return fork_->apply_part(*entry, std::exchange(applied_, goal.proposals), goal.proposals);
  }

  Result<> end_fork() {
    if (applied_ > 0) RQ_CHECK(advance_to({replay_.mark().index.next()}));
    RQ_TRY(const std::string forked, fork_->database());
    RQ_TRY(const std::string proven, replay_.database());
    RQ_CHECK(selection_.check_same_rows(forked, proven));
    return fork_->discard();
  }

  ReplayContext context_;  // of the fork
  const WriteSelection& selection_;
  Replay& replay_;
  std::unique_ptr<Replay> fork_;
  std::size_t applied_ = 0;  // proposals of the replay's next entry that the fork has applied
};

// Only the context's observer needs the entries before a later base, so a failure leaves a gap. Returns whether so.
Result<bool> replay_up_to_base(const ReplayContext& context, Replay& replay, Index base) {
  const Result<> replayed = replay.run_to(std::max(base, replay.mark().index));
  if (replayed) return false;
  if (replayed.error().code == Errc::Canceled) return fail(replayed.error());
  context.warn("not all later writes can be replayed: " + replayed.error().text());
  return true;
}

Result<> restore_states(const ReplayContext& context, const WriteSelection& selection, WriteStates& states) {
  SwitchedObserver observer;
  ReplayContext switched = context;
  switched.row_observer = &observer;
  // One replay may continue to the present, so it needs the later view of a timeline that is still growing.
  const bool same_timeline = selection.present_timeline.id == selection.timeline.id;
  RQ_TRY(auto replay, Replay::at(switched, same_timeline ? selection.present_timeline : selection.timeline,
                                 Index{selection.first.value - 1}));
  RQ_TRY(const std::vector<Position> boundaries, find_boundaries(context, selection, replay->base().name));
  states.runs = boundaries.size() / 2;
  if (states.runs == 0) return {};
  RQ_CHECK(RunWalker(context, selection, *replay).walk(boundaries, states, observer));
  const std::vector<BaseName> bases = bases_for(selection.present_timeline, selection.present_index);
  const bool continues = same_timeline && selection.present_index >= selection.last && !bases.empty();
  if (continues && bases.front().mark.index <= replay->mark().index) {
    RQ_CHECK(replay->run_to(selection.present_index));
  } else {
    RQ_CHECK(warn_if_unproven(context, replay->prove()));
    RQ_TRY(states.has_gap, continues ? replay_up_to_base(context, *replay, bases.front().mark.index) : true);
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
      return fail(
          Errc::BadRequest,
          (selection.first == selection.last ? "at that entry " : "in that range ") + describe(event) +
              "; to undo this, rewind to before:" + std::to_string(event.index()) +
              (selection.first == selection.last ? "" : ". To undo other writes, exclude it with -from or -to"));
  WriteStates states{.before = context.dir + "/before.sqlite",
                     .after = context.dir + "/after.sqlite",
                     .present = context.dir + "/present.sqlite"};
  RQ_CHECK(restore_states(context, selection, states));
  return states;
}

}  // namespace rq::history
