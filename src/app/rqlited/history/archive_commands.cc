// history list, log and forget: the subcommands that replay nothing.
#include <re2/re2.h>
#include <unistd.h>

#include <algorithm>
#include <functional>

#include "app/rqlited/history/command.h"
#include "app/rqlited/history/database_list.h"
#include "app/rqlited/history/write_text.h"
#include "base/go_text.h"
#include "base/json_writer.h"
#include "base/strings.h"
#include "history/inventory.h"
#include "history/maintenance.h"
#include "history/proposals.h"
#include "history/requests.h"
#include "history/rules.h"
#include "history/write_list.h"
#include "restore/history_json.h"
#include "restore/history_source.h"

namespace rq::app {
namespace {

using history::Mark;
using history::Point;
using history::Timeline;

std::string event_json(const pb::HistoryEvent& event) {
  JsonTree tree;
  restore::put_mark(tree, {Index{event.index()}, event.time_ms()});
  tree["kind"] = history::kind_of(event);
  return restore::json_of(tree);
}

std::string timeline_json(const Timeline& timeline, std::uint64_t bytes) {
  JsonTree tree;
  tree["id"] = id_text(timeline.id);
  tree["predecessor"].set_raw(timeline.predecessor ? '"' + id_text(timeline.predecessor) + '"' : "null");
  tree["bytes"] = bytes;
  tree["ranges"].set_raw(restore::json_array(history::ranges(timeline), restore::range_json));
  restore::put_mark(tree["archived"], timeline.tail.end);
  tree["bases"].set_raw(
      restore::json_array(timeline.bases, [](const history::BaseName& base) { return to_json(base.mark); }));
  tree["events"].set_raw(restore::json_array(timeline.events, event_json));
  return restore::json_of(tree);
}

std::string timeline_text(const Timeline& timeline, std::uint64_t bytes) {
  std::string text = "timeline " + id_text(timeline.id) + ": " + friendly_size(bytes) + ", " +
                     counted_text(timeline.bases.size(), "base");
  if (timeline.predecessor) text += ", successor of " + id_text(timeline.predecessor);
  const std::vector<history::Range> ranges = history::ranges(timeline);
  for (const history::Range& range : ranges)
    text += "\n  restorable  " + describe(range.from) + " to " + describe(range.to);
  if (ranges.empty() || ranges.back().to.index < timeline.tail.end.index)
    text += "\n  archived    up to " + describe(timeline.tail.end) + ", which is not restorable without a later base";
  for (const pb::HistoryEvent& event : timeline.events)
    text += "\n  event       " + describe(Mark{Index{event.index()}, event.time_ms()}) + ": " +
            history::describe(event);
  return text;
}

bool is_before(const Mark& mark, const Point& point) {
  return point.kind == Point::Kind::Index ? mark.index < point.index : mark.time_ms < point.time_ms;
}

bool is_past(const Mark& mark, const Point& point) {
  return point.kind == Point::Kind::Index ? mark.index > point.index : mark.time_ms > point.time_ms;
}

class LogPrinter {
 public:
  LogPrinter(HistoryCommand& command, const RE2& pattern) : command_(command), pattern_(pattern) {}

  bool has_printed() const { return has_printed_; }

  Result<> print_list() {
    if (!command_.flags.json) return command_.print(list_.listed().empty() ? "no write matches" : list_text(list_));
    JsonTree tree;
    list_.put(tree);
    tree["searched"] = searched_;
    tree["notes"].set_raw(json_strings(command_.warnings()));
    return command_.print(restore::json_of(tree));
  }

  Result<> print(const Timeline& timeline) {
    const Point end = Point::at(timeline.tail.end.index);
    const auto concrete = [&end](const Point& point) { return point.kind == Point::Kind::Latest ? end : point; };
    const Point from = concrete(command_.flags.from.value_or(Point::at({}))),
                to = concrete(command_.flags.to.value_or(end));
    std::uint64_t segment = timeline.bases.empty() ? 0 : timeline.bases.front().segment;
    for (const history::BaseName& base : timeline.bases)
      if (is_before(base.mark, from)) segment = base.segment;
    if (command_.flags.limit != 0 && !timeline.bases.empty() && !is_before(timeline.bases.front().mark, from))
      command_.warn("the archive begins at " + describe(timeline.bases.front().mark) +
                    ", so earlier writes cannot be listed or undone");
    bool begun = false;
    history::Cursor cursor(command_.reader, timeline, segment, history::Cursor::Purpose::Search);
    while (!command_.canceled()) {
      RQ_TRY(const history::Cursor::Entry* const entry, cursor.next());
      if (entry == nullptr || is_past(entry->mark, to)) return {};
      begun |= !is_before(entry->mark, from);
      if (begun) RQ_CHECK(print(*entry));
    }
    return fail(Errc::Canceled);
  }

 private:
  Result<> print(const history::Cursor::Entry& entry) {
    const auto line = [&](const std::string& text, const std::string& members) {
      has_printed_ = true;
      if (!command_.flags.json)
        return command_.print(std::to_string(entry.mark.index.value) + "  " + history::time_text(entry.mark.time_ms) +
                              "  " + text);
      std::string json = to_json(entry.mark);
      json.back() = ',';
      return command_.print(json + members + "}");
    };
    if (const pb::HistoryEvent* const barrier = entry.barrier()) {
      const std::string text = "-- " + history::describe(*barrier);
      const pb::Author author = history::control_proposal(entry.group).load_image().author();
      const history::WriteFilter::Options& wanted = command_.flags.wanted;
      if (!(wanted.user.empty() || wanted.user == author.user()) || !(wanted.table + wanted.text).empty() ||
          !RE2::PartialMatch(text, pattern_) || command_.flags.limit != 0)
        return {};
      return line(text + author_comment(author),
                  R"("event":")" + std::string(history::kind_of(*barrier)) + "\"" + history::author_members(author));
    }
    RQ_TRY(const std::vector<history::Write> writes, history::writes_of(entry));
    const bool full = command_.flags.full || command_.flags.match.empty();
    const Matches shown = ::isatty(STDOUT_FILENO) == 1 ? Matches::First : Matches::All;
    for (std::size_t i = 0; i < writes.size(); ++i) {
      const history::Write& write = writes[i];
      ++searched_;
      if (!command_.flags.filter.selects(write.request) || !request_matches(write.request, pattern_)) continue;
      if (command_.flags.limit != 0) {
        if (write.request.maintenance() == 0) list_.add(entry.mark, writes, i);
        continue;
      }
      if (command_.flags.json) {
        const std::string number = writes.size() > 1 ? ",\"request\":" + std::to_string(i + 1) : "";
        RQ_CHECK(line({}, history::json_members(write) + number));
        continue;
      }
      for (const std::string& text : full ? full_lines(write) : brief_lines(write, pattern_, shown))
        RQ_CHECK(line(text + comments_on(writes, i), {}));
    }
    return {};
  }

  HistoryCommand& command_;
  const RE2& pattern_;
  history::WriteList list_{command_.flags.filter, command_.flags.limit};
  std::uint64_t searched_ = 0;
  bool has_printed_ = false;
};

// A period of time may span several timelines; an index means only one.
Result<std::vector<Timeline>> timelines_of_log(HistoryCommand& command) {
  const HistoryFlags& flags = command.flags;
  RQ_TRY(history::Catalog catalog, command.catalog());
  if (flags.timeline) return catalog.timelines;
  Point from = flags.from.value_or(flags.to.value_or(Point())), to = flags.to.value_or(Point());
  if (from.kind == Point::Kind::Index) to = from;
  if (to.kind == Point::Kind::Index) from = to;
  RQ_TRY(const Timeline* const first, history::choose_timeline(catalog, from));
  RQ_TRY(const Timeline* const last, history::choose_timeline(catalog, to));
  return std::vector<Timeline>(std::min(first, last), last + 1);
}

}  // namespace

Result<int> history_list(HistoryCommand& command) {
  RQ_TRY(history::Catalog catalog, command.catalog());
  std::vector<std::string> items;
  for (Timeline& timeline : catalog.timelines) {
    for (const std::string& warning : restore::warnings_about(timeline)) command.warn(warning);
    RQ_TRY(const history::Inventory files, history::inventory(command.reader.storage(), timeline));
    timeline.damage = files.damage;
    for (const std::string& name : files.first_missing)
      command.warn(name + " is missing; the states that need it are not listed");
    if (files.missing > files.first_missing.size())
      command.warn(std::to_string(files.missing - files.first_missing.size()) + " more files are missing");
    if (command.flags.json)
      items.push_back(timeline_json(timeline, files.bytes));
    else
      RQ_CHECK(command.print(timeline_text(timeline, files.bytes)));
  }
  Result<std::vector<ArchivedDatabase>> listed = archived_databases(command.catalog_files);
  if (!listed) command.warn("cannot list the databases: " + listed.error().text());
  std::vector<ArchivedDatabase> databases = listed.value_or(std::vector<ArchivedDatabase>());
  if (const std::string& only = command.flags.database; !only.empty())
    std::erase_if(databases, [&only](const ArchivedDatabase& one) { return one.listed.name != only; });
  if (command.flags.json) {
    const std::string more = databases.empty()
                                 ? ""
                                 : ",\"databases\":" +
                                       restore::json_array(databases, std::mem_fn(&ArchivedDatabase::json));
    RQ_CHECK(command.print("{\"timelines\":" + restore::json_array(items, std::identity()) + more + "}"));
  } else {
    for (const ArchivedDatabase& database : databases) RQ_CHECK(command.print(database.text()));
  }
  for (const auto& [id, why] : catalog.unreadable)
    command.warn("cannot read timeline " + id_text(id) + ": " + why.text());
  if (!catalog.unreadable.empty() || !listed) return 1;
  if (catalog.timelines.empty() && databases.empty() && !command.flags.json)
    RQ_CHECK(command.print("the archive is empty"));
  return 0;
}

Result<int> history_log(HistoryCommand& command) {
  RE2::Options options(RE2::Quiet);
  options.set_case_sensitive(false);
  const RE2 pattern(command.flags.match, options);
  RQ_TRY(const std::vector<Timeline> timelines, timelines_of_log(command));
  const std::optional<Point>&from = command.flags.from, &to = command.flags.to;
  if (from && to && from->kind == to->kind && is_past({from->index, from->time_ms}, *to))
    return fail(Errc::BadRequest, "-from is after -to");
  LogPrinter printer(command, pattern);
  for (const Timeline& timeline : timelines) {
    if (from && from->kind == Point::Kind::Index && from->index > timeline.tail.end.index)
      return fail(history::not_restorable(timeline, *from));
    for (const std::string& warning : restore::warnings_about(timeline)) command.warn(warning);
    if (timelines.size() > 1 && command.flags.limit == 0) {
      const std::string id = id_text(timeline.id);
      RQ_CHECK(command.print(command.flags.json ? R"({"timeline":")" + id + "\"}" : "-- timeline " + id));
    }
    RQ_CHECK(printer.print(timeline));
  }
  if (command.flags.limit != 0) RQ_CHECK(printer.print_list());
  const std::string& user = command.flags.wanted.user;
  if (!printer.has_printed() && command.flags.limit == 0 && !user.empty())
    command.warn("found no such write by the user " + user);
  return 0;
}

Result<int> history_forget(HistoryCommand& command) {
  archive::Storage& storage = command.reader.storage();
  SystemRng rng;
  RQ_TRY(const WallTime now, history::probe(storage, rng));
  RQ_CHECK(history::forget(storage, command.flags.timeline, now - std::chrono::hours(1)));
  RQ_CHECK(command.print("removed timeline " + id_text(command.flags.timeline)));
  return 0;
}

}  // namespace rq::app
