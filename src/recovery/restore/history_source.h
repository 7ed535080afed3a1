// What the server and the commands do alike: read the configuration of the archive, and find a point in it.
// The calls block. Errors: Errc::BadRequest, and those of history::Reader.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "archive/config.h"
#include "history/reader.h"

namespace rq::restore {

// In the file of -history, this variable is the directory of that file, so that it can be copied with its key.
inline constexpr std::string_view kConfigDirectoryVariable = "RQLITE_CONFIG_DIR";

Result<archive::HistoryConfig> read_history_config(const std::string& path, const archive::Environment& environment);

Result<std::string> parse_database(std::string_view text);  // as archive::HistoryConfig::database has it

Result<history::TimelineId> parse_timeline(std::string_view text);  // 0 for an empty text

// The timeline with this ID; with 0, the one that the point means. `reader` reads the archive of `config.database`.
Result<history::Timeline> select_timeline(const archive::HistoryConfig& config, history::Reader& reader,
                                          history::TimelineId id, const history::Point& point);

struct Located {
  history::Timeline timeline;
  history::Mark mark;
};
// Like Reader::resolve(). If a restored cluster was lost before its first write and base, `latest` is in its source.
Result<Located> locate(history::Reader& reader, history::Timeline timeline, const history::Point& point);

// What a reader of this timeline should know before trusting its times and ranges.
std::vector<std::string> warnings_about(const history::Timeline& timeline);

}  // namespace rq::restore
