// Points that users type, and the names and files of a history archive. Every input goes to every parser.
#include <zstd.h>

#include <string>

#include "archive/test_storage.h"
#include "base/assert.h"
#include "fuzz/targets.h"
#include "history/proposals.h"
#include "history/requests.h"
#include "history/rules.h"

namespace rq::fuzz {
namespace {

using history::Point;

constexpr history::TimelineId kTimeline{1};
const history::BaseName kBase{.timeline = kTimeline, .mark = {Index{2}, 0}, .segment = 0, .random = 0};

void point(std::string_view input) {
  const Result<Point> parsed = history::parse_point(input, WallTime());
  if (!parsed || parsed->kind != Point::Kind::Time) return;
  // An offset can move a time out of the years that have four digits.
  const std::string text = history::time_text(parsed->time_ms);
  if (text.find('-') == 4) RQ_ASSERT(history::parse_point(text, WallTime()).value_or(Point()) == *parsed);
}

void names(std::string_view input) {
  if (const auto id = history::parse_id(input)) RQ_ASSERT(history::id_text(*id) == input);
  if (const auto file = history::parse_log_file(kTimeline, input))
    RQ_ASSERT(input.starts_with(history::segment_file(kTimeline, file->first)));
  if (const auto base = history::parse_base_file(kTimeline, input))
    RQ_ASSERT(history::parse_base_file(kTimeline, base->manifest_file()) == base);
  if (const auto source = history::parse_load_name(input))
    RQ_ASSERT(input.find(history::id_text(source->timeline)) != std::string_view::npos);
}

void manifest(std::string_view input) {
  const Result<history::Base> base = history::decode_base(kBase, input);
  if (base) RQ_ASSERT(history::decode_base(kBase, history::encode(*base)).value().position == base->position);
}

// The input is the only segment of a timeline. It is compressed here, or no mutation would pass the checksum.
void segment(std::string_view input) {
  std::string file(ZSTD_compressBound(input.size()), '\0');
  file.resize(ZSTD_compress(file.data(), file.size(), input.data(), input.size(), 1));
  archive::testing::MemoryFiles files{{history::segment_file(kTimeline, 0), {file, {}}}, {kBase.manifest_file(), {}}};
  const SystemClock clock;
  archive::testing::MemoryStorage storage(files, clock);
  history::Reader reader(storage);
  const Result<history::Timeline> timeline = reader.timeline(kTimeline);
  if (!timeline) return;
  for (const Point& at : {Point(), Point::at(Index{3}), Point::at_time(1500)}) (void)reader.resolve(*timeline, at);
  for (const pb::HistoryEvent& event : timeline->events) (void)history::describe(event);
  history::Cursor cursor(reader, *timeline, 0);
  while (const history::Cursor::Entry* const entry = cursor.next().value_or(nullptr)) {
    (void)history::control_proposal(entry->group);
    for (const history::Write& write : history::writes_of(*entry).value_or(std::vector<history::Write>())) {
      (void)history::json_members(write);
      for (const pb::Statement& statement : write.request.statements())
        RQ_ASSERT(history::to_text(statement).find_first_of("\n\r\x1b") == std::string::npos);
    }
  }
}

}  // namespace

void history_files(std::string_view input) {
  point(input);
  names(input);
  manifest(input);
  segment(input);
  (void)history::decode_segment(kTimeline, 0, input, "input");
  (void)history::decode_pack(input, "input");
}

}  // namespace rq::fuzz
