#include "restore/history_source.h"

#include <filesystem>

#include "base/database_name.h"
#include "base/letters.h"
#include "config/go_flags.h"
#include "history/requests.h"
#include "history/rules.h"
#include "io/posix_disk.h"
#include "restore/activity.h"

namespace rq::restore {

Result<archive::HistoryConfig> read_history_config(const std::string& path, const archive::Environment& environment) {
  io::PosixDisk disk;
  const std::filesystem::path file = std::filesystem::absolute(path), directory = file.parent_path();
  const Result<std::string> text = io::read_file(disk, file.string(), 1U << 20);
  if (!text) return fail(Errc::BadRequest, "cannot read the history configuration: " + text.error().text());
  Result<archive::HistoryConfig> config = archive::parse_history_config(*text, [&](const char* name) {
    return name == kConfigDirectoryVariable ? directory.c_str() : environment(name);
  });
  if (config) return config;
  return fail(Errc::BadRequest, path + " is not a valid JSON file for -history: " + config.error().text());
}

Result<std::string> parse_database(std::string_view text) {
  if (text.empty() || text == kMainDatabase) return std::string();
  if (is_database_name(text)) return std::string(text);
  return fail(Errc::BadRequest,
              "invalid database name " + config::go_quoted(text) + "; `rqlited history list` shows the databases");
}

Result<history::TimelineId> parse_timeline(std::string_view text) {
  if (text.empty()) return history::TimelineId();
  if (const std::optional<history::TimelineId> id = history::parse_id(lower_case(text))) return *id;
  return fail(Errc::BadRequest, "invalid timeline " + config::go_quoted(text) +
                                    ": an ID has 16 hexadecimal digits; `rqlited history list` shows them");
}

Result<history::Timeline> select_timeline(const archive::HistoryConfig& config, history::Reader& reader,
                                          history::TimelineId id, const history::Point& point) {
  if (id) return reader.timeline(id);
  RQ_TRY(history::Catalog catalog, reader.catalog());
  RQ_CHECK(note_activity(config, catalog));
  return history::select_timeline(catalog, point);
}

Result<Located> locate(history::Reader& reader, history::Timeline timeline, const history::Point& point) {
  if (point.kind == history::Point::Kind::Latest && history::is_unchanged_since_restore(timeline)) {
    RQ_TRY(history::Timeline source, reader.timeline(timeline.predecessor));
    RQ_TRY(const history::Mark mark, reader.resolve(source, history::Point::at(timeline.restored_index)));
    return Located{std::move(source), mark};
  }
  RQ_TRY(const history::Mark mark, reader.resolve(timeline, point));
  return Located{std::move(timeline), mark};
}

std::vector<std::string> warnings_about(const history::Timeline& timeline) {
  std::vector<std::string> warnings;
  for (const pb::HistoryEvent& event : timeline.events)
    if (event.kind() == pb::HistoryEvent::CLOCK)
      warnings.push_back("at index " + std::to_string(event.index()) + " " + history::describe(event));
  if (!timeline.lost_tail.empty()) warnings.push_back(timeline.lost_tail + "; the last writes are not restorable");
  if (!timeline.lost_events.empty()) warnings.push_back(timeline.lost_events + "; earlier loads are unknown");
  return warnings;
}

}  // namespace rq::restore
