// The write requests of archived entries, and how they are shown to people and to programs. Pure.
#pragma once

#include <string>
#include <vector>

#include "command/command.pb.h"
#include "history/reader.h"

namespace rq::history {

struct Write {
  int position = 0;  // among the proposals of its entry
  pb::Request request;
  bool stopped = false;  // some of its statements were canceled, timed out or skipped
};
Result<std::vector<Write>> writes_of(const Cursor::Entry& entry);  // Errc::Corrupt

// The SQL and parameters on one line, with control characters escaped.
std::string to_text(const pb::Statement& statement);
// The members "statements" and, if they apply, "stopped" and those of the author, of a JSON object.
std::string json_members(const Write& write);
// The members "user" and "token_id", each after a comma, if they are known.
std::string author_members(const pb::Author& author);

// "load", "restore", "skip", "new_chain", "extensions" or "clock".
std::string_view kind_of(const pb::HistoryEvent& event);
std::string describe(const pb::HistoryEvent& event);
std::string printable(std::string_view text);  // with control characters escaped

}  // namespace rq::history
