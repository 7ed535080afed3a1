// history undo: restores the states around the writes, and reports what undo::reverse() makes of them.
#include <algorithm>
#include <filesystem>
#include <map>
#include <set>

#include "app/rqlited/history/command.h"
#include "app/rqlited/history/write_text.h"
#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/memory_budget.h"
#include "config/validate.h"
#include "executor/settings.h"
#include "history/write_list.h"
#include "history/write_states.h"
#include "restore/history_json.h"
#include "undo/range.h"

namespace rq::app {
namespace {

constexpr std::size_t kListedMax = 20;  // requests, and conflicts or warnings of each table

// Selects the requests that the flags mean, and describes them.
class UndoneRequests {
 public:
  explicit UndoneRequests(const HistoryFlags& flags)
      : list(flags.filter, flags.limit == 0 ? kListedMax : flags.limit), flags_(flags),
        is_range_(flags.from || (flags.ids && flags.ids->first != flags.ids->last)),
        pattern_(flags.match.empty() ? "" : "(?i)" + flags.match) {}

  bool select(const history::Mark& mark, const std::vector<history::Write>& writes, std::size_t which) {
    const pb::Request& request = writes[which].request;
    if (flags_.ids && !is_range_ && flags_.ids->first.request == 0 && writes.size() > 1) {
      ambiguous_ = writes.size();
      return false;
    }
    if (!is_range_ || !flags_.ids || flags_.ids->contains({mark.index, which + 1})) ++seen;
    if ((flags_.request != 0 && flags_.request != which + 1) ||
        (flags_.ids && !flags_.ids->contains({mark.index, which + 1})) || !request_matches(request, pattern_) ||
        !flags_.filter.selects(request))
      return false;
    list.add(mark, writes, which);
    if (++selected == 1) first = mark;
    last = mark;
    // The batches of a range must not hide a different request that is selected by accident.
    std::string kind = is_range_ ? request.author().user() : std::to_string(which);
    for (const pb::Statement& statement : request.statements()) kind += statement.sql();
    if (kinds_.insert(std::hash<std::string>()(kind)).second && kinds_.size() <= kListedMax)
      for (const std::string& line : brief_lines(writes[which], pattern_))
        lines_ += "\n  " + line + comments_on(writes, which);
    return true;
  }

  std::string why_none() const {
    if (ambiguous_ != 0) {
      const std::string index = flags_.ids->first.text();
      return "entry " + index + " holds " + std::to_string(ambiguous_) +
             " requests, possibly of other clients; choose one from " + index + ".1 to " + index + "." +
             std::to_string(ambiguous_) + ", as the list of writes shows them";
    }
    if (flags_.ids)
      return is_range_ ? "the range has no such write"
                       : "there is no such write with the ID " + flags_.ids->first.text();
    if (flags_.from) return "the range has no such write; `rqlited history log` takes the same flags";
    const std::string entry = "entry " + std::to_string(flags_.index);
    if (seen == 0) return entry + " is not a write; take an index from `rqlited history log`";
    return "-request must be at most " + std::to_string(seen) + " for " + entry;
  }

  std::string entries() const { return describe(first) + (first.index == last.index ? "" : " to " + describe(last)); }

  std::string text() const {
    std::string text = entries() + lines_;
    if (is_range_)
      return text + (kinds_.size() > kListedMax ? "\n  ..." : "") +
             "\nRequests in the range: " + std::to_string(selected) + " to undo, " + std::to_string(seen - selected) +
             " to keep. Repeated SQL is listed once.";
    if (seen == 1) return text;
    return text + "\nThis log entry holds " + std::to_string(seen) + " requests, possibly of other clients. " +
           (selected > 1 ? "ALL are undone, unless you choose one with -request N." : "The others are kept.");
  }

  bool is_range() const { return is_range_; }

  history::Mark first, last;  // of the selected requests
  std::uint64_t seen = 0, selected = 0;
  history::WriteList list;

 private:
  const HistoryFlags& flags_;
  const bool is_range_;
  std::size_t ambiguous_ = 0;  // the requests in the entry that an ID names without one of them
  const RE2 pattern_;
  std::set<std::size_t> kinds_;
  std::string lines_;
};

std::string tables_text(const std::vector<undo::TableSummary>& tables) {
  std::vector<std::vector<std::string>> rows{{"table", "inserted", "updated", "deleted", "conflicts"}};
  for (const undo::TableSummary& table : tables)
    rows.push_back({history::printable(table.name), std::to_string(table.inserted), std::to_string(table.updated),
                    std::to_string(table.deleted), std::to_string(table.conflicts)});
  std::size_t width = 0;
  for (const auto& row : rows) width = std::max(width, row[0].size());
  std::string text;
  for (const auto& row : rows) {
    text += row[0] + std::string(width - row[0].size(), ' ');
    for (std::size_t i = 1; i < row.size(); ++i) text += std::string(11 - std::min(row[i].size(), 10UL), ' ') + row[i];
    text += '\n';
  }
  return text;
}

bool suspects_keys(const undo::Report& report) {
  return std::ranges::any_of(report.conflicts,
                             [](const auto& one) { return one.reason.ends_with(undo::kMayBeReplaced); });
}

std::string report_text(const undo::Report& report, const history::Mark& present) {
  std::string text = report.tables.empty() ? "" : tables_text(report.tables);
  const auto add = [&text](const std::string& line) { text += history::printable(line) + "\n"; };
  for (const std::string& change : report.other_changes) add("The write " + change + ".");
  const auto add_rows = [&](const std::string& kind, const std::vector<undo::Conflict>& rows) {
    for (const undo::TableSummary& table : report.tables) {
      std::size_t count = 0;
      for (const undo::Conflict& one : rows)
        if (one.table == table.name && ++count <= kListedMax)
          add(kind + table.name + " (" + one.row + "): " + one.reason);
      if (count > kListedMax)
        add(kind + std::to_string(count - kListedMax) + " more rows of " + table.name + "; -json lists all");
    }
  };
  add_rows("conflict: ", report.conflicts);
  add_rows("warning: ", report.warnings);
  if (suspects_keys(report)) add(std::string("note: ") + undo::kTrustKeysAdvice);
  for (const std::string& note : report.notes) add("note: " + note);
  return text + "Checked against the later writes up to " + describe(present) + ".";
}

// `limit`: of each table; 0: none.
std::string rows_json(const std::vector<undo::Conflict>& rows, std::uint64_t limit) {
  std::map<std::string_view, std::uint64_t> counts;
  JsonArray array;
  for (const undo::Conflict& one : rows)
    if (limit == 0 || ++counts[one.table] <= limit)
      array.add(JsonObject().text("reason", one.reason).text("row", one.row).text("table", one.table));
  return array.json();
}

void put_report(JsonTree& tree, const undo::Report& report, std::uint64_t limit) {
  tree["other_changes"].set_raw(json_strings(report.other_changes));
  tree["notes"].set_raw(json_strings(report.notes));
  tree["tables"].set_raw(restore::json_array(report.tables, [&](const undo::TableSummary& table) {
    JsonTree one;
    one["name"] = table.name;
    one["inserted"] = table.inserted;
    one["updated"] = table.updated;
    one["deleted"] = table.deleted;
    one["conflicts"] = table.conflicts;
    if (limit == 0) return restore::json_of(one);
    one["warnings"] = std::int64_t{std::ranges::count(report.warnings, table.name, &undo::Conflict::table)};
    one["rows"].set_raw(restore::json_array(table.examples, [](const undo::ChangedRow& row) {
      return JsonObject().text("change", row.change).text("row", row.row).text("values", row.values).json();
    }));
    return restore::json_of(one);
  }));
  tree["conflicts"].set_raw(rows_json(report.conflicts, limit));
  tree["warnings"].set_raw(rows_json(report.warnings, limit));
}

class UndoCommand final : private sql::Cancellation {
 public:
  explicit UndoCommand(HistoryCommand& command) : command_(command), flags_(command.flags) {}

  Result<int> run() {
    if (summarizes()) command_.report_progress_as_json();
    std::filesystem::path path;
    if (!flags_.output.empty()) {
      RQ_TRY(path, command_.output_path());
    }
    RQ_TRY(history::ReplayContext context, command_.replay_context(path.parent_path().string()));
    context.row_observer = &trace_;
    RQ_CHECK(restore_states(context));
    if (!flags_.json) RQ_CHECK(command_.print(requests_.text()));
    const std::string script = context.dir + "/undo.sql";
    RQ_TRY(const undo::Report report, write_script(script));
    if (report.has_script && !path.empty()) RQ_CHECK(command_.publish(script, path));
    RQ_CHECK(command_.print(flags_.json ? json(report) : report_text(report, present_) + next_step(report)));
    if (report.has_script || summarizes()) return 0;
    return fail(Errc::BadRequest, problem_of(report));
  }

 private:
  bool summarizes() const { return flags_.json && flags_.limit != 0; }

  std::string problem_of(const undo::Report& report) const {
    if (report.conflicts.empty()) return "there is nothing to undo: the write changed no rows and no schema";
    const std::string advice = suspects_keys(report) ? "; if no key was given to a different row, add -trust-keys" : "";
    if (flags_.skip_conflicts) return "there is nothing to undo: all rows are in conflict" + advice;
    return "later writes conflict with the undo, or it has already been applied; to leave those rows as they are "
           "and undo the rest, add -skip-conflicts" +
           advice;
  }

  bool canceled() const override { return command_.canceled().load(std::memory_order_relaxed); }

  undo::Options with_flags(undo::Options options) {
    options.skip_tables = config::split_list(flags_.skip_tables);
    options.skip_conflicts = flags_.skip_conflicts;
    options.trust_keys = flags_.trust_keys;
    options.examples = flags_.limit;
    options.cancellation = this;
    options.trace = &trace_;
    return options;
  }

  // As in `history log`, a range includes the entries at both its points.
  Result<std::pair<Index, Index>> entries_in(const history::Timeline& timeline) const {
    if (flags_.ids) return std::pair(flags_.ids->first.index, flags_.ids->last.index);
    if (!flags_.from) return std::pair(Index{flags_.index}, Index{flags_.index});
    const bool by_time = flags_.from->kind == history::Point::Kind::Time;
    RQ_TRY(
        const history::Mark from,
        command_.reader.resolve(timeline, by_time ? history::Point::at_time(flags_.from->time_ms - 1) : *flags_.from));
    RQ_TRY(const history::Mark to, command_.reader.resolve(timeline, flags_.to.value_or(history::Point())));
    if (from.index > to.index) return fail(Errc::BadRequest, "-from is after -to");
    return std::pair(by_time ? from.index.next() : from.index, to.index);
  }

  // Indexes repeat after a restore. `history log` prints those of the newest timeline.
  Result<history::Timeline> timeline_of_write() {
    if (flags_.from) return command_.timeline_for(*flags_.from);
    const Index first = flags_.ids ? flags_.ids->first.index : Index{flags_.index};
    Result<history::Timeline> only = command_.timeline_for(history::Point::at(first));
    if (only || only.error().code != Errc::BadRequest) return only;
    RQ_TRY(history::Timeline newest, command_.timeline_for(history::Point()));
    if (first < newest.begin || first > newest.tail.end.index) return only;
    command_.warn("several timelines have had this index; this is the newest, and -timeline selects another");
    return newest;
  }

  Result<> restore_states(const history::ReplayContext& context) {
    RQ_TRY(const history::Timeline timeline, timeline_of_write());
    RQ_TRY(const auto entries, entries_in(timeline));
    RQ_TRY(const restore::Located present, command_.locate(history::Point()));
    present_ = present.mark;
    if (flags_.ids && timeline.id == present.timeline.id && entries.first > present_.index)
      return fail(Errc::NotFound, requests_.why_none() + "; the newest log entry is " + describe(present_));
    runs_ = context.dir + "/";
    undo::Range range(with_flags({.runs = runs_}));
    const auto check_same_rows = [this](const std::string& forked, const std::string& proven) {
      return undo::check_same_rows(with_flags({.before = forked, .after = proven}));
    };
    const auto reached = [&](const history::RunBoundary& boundary) {
      boundary.is_start ? trace_.begin_run() : trace_.end_run();
      if (boundary.runs == 1) return Result<>();
      return boundary.is_start ? range.begin_run(boundary.state) : range.end_run(boundary.state);
    };
    RQ_TRY(states_, history::restore_around(
                        context, {timeline, entries.first, entries.second, present.timeline, present_.index,
                                  std::bind_front(&UndoneRequests::select, &requests_), reached, check_same_rows}));
    if (states_.has_gap) trace_.note_gap();
    if (states_.runs == 0) return fail(Errc::BadRequest, requests_.why_none());
    const Index index = requests_.last.index;
    RQ_CHECK(command_.reader.resolve(timeline, history::Point::at(index)));  // fails if another timeline disputes it
    for (const pb::HistoryEvent& event : timeline.events)
      if (event.kind() == pb::HistoryEvent::LOAD && event.index() > index.value)
        command_.warn("after the write, at index " + std::to_string(event.index()) + ", " + history::describe(event));
    return {};
  }

  Result<undo::Report> write_script(const std::string& path) {
    const undo::Options options{
        .before = states_.before,
        .after = states_.after,
        .present = states_.present,
        .runs = states_.runs > 1 ? runs_ : "",
        .title = "Undoes " + (flags_.request == 0 ? "" : "request " + std::to_string(flags_.request) + " of ") +
                 requests_.entries() + " in database " + (flags_.database.empty() ? "main" : flags_.database) + ".",
        .foreign_keys = executor::foreign_keys(states_.settings),
        .case_sensitive_like = executor::case_sensitive_like(states_.settings),
        .edition = executor::edition(states_.settings)};
    RQ_TRY(const std::unique_ptr<io::File> file, command_.disk.open(path, io::OpenMode::CreateNew));
    std::error_code ignored;  // some file systems have no modes
    std::filesystem::permissions(path, std::filesystem::perms::owner_read | std::filesystem::perms::owner_write,
                                 ignored);
    const auto append = [&](std::string_view piece) {
      return file->write_at(std::exchange(bytes_, bytes_ + piece.size()), piece);
    };
    RQ_TRY(undo::Report report, undo::reverse(with_flags(options), append));
    RQ_CHECK(file->sync());
    return report;
  }

  std::string next_step(const undo::Report& report) const {
    if (!report.has_script) return {};
    if (flags_.output.empty()) return "\nAdd -o FILE to write the SQL that undoes this.";
    return "\nWrote " + flags_.output + " (" + friendly_size(bytes_) + "). To apply it, run the shell with " +
           (flags_.database.empty() ? "" : "-D " + flags_.database + " ") + "-f " + flags_.output + memory_advice();
  }

  // The file is one transaction, so it cannot be split as other large requests can.
  std::string memory_advice() const {
    constexpr std::uint64_t kSmallLimit = 128U << 20;
    const std::uint64_t needed = 2 * request_cost(bytes_);
    return needed <= kSmallLimit ? ""
                                 : ". The nodes need a -memory-limit of about " + friendly_size(needed) + " for it";
  }

  std::string json(undo::Report report) const {
    JsonTree tree;
    restore::put_mark(tree, requests_.first);
    restore::put_mark(tree["checked"], present_);
    tree["requests"] = requests_.is_range() ? requests_.selected : requests_.seen;
    if (requests_.is_range()) restore::put_mark(tree["last"], requests_.last);
    if (summarizes()) {
      requests_.list.put(tree);
      tree["kept"] = requests_.seen - requests_.selected;
      if (!report.has_script) tree["problem"] = problem_of(report);
      report.notes.insert(report.notes.end(), command_.warnings().begin(), command_.warnings().end());
    }
    put_report(tree, report, flags_.limit);
    if (report.has_script && !flags_.output.empty()) tree["file"] = flags_.output;
    return restore::json_of(tree);
  }

  HistoryCommand& command_;
  const HistoryFlags& flags_;
  UndoneRequests requests_{flags_};
  std::string runs_;  // see undo::Options
  undo::Trace trace_;
  history::WriteStates states_;
  history::Mark present_;
  std::uint64_t bytes_ = 0;  // of the script
};

}  // namespace

Result<int> history_undo(HistoryCommand& command) { return UndoCommand(command).run(); }

}  // namespace rq::app
