// How `history log` and `history undo` show a write request to people. Pure.
#pragma once

#include <re2/re2.h>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "history/requests.h"
#include "history/write_list.h"

namespace rq::app {

// Also if the SQL has line breaks or several spaces where the pattern has one space.
bool sql_matches(std::string_view sql, const RE2& pattern);
bool request_matches(const pb::Request& request, const RE2& pattern);  // its SQL or parameters

// One line for each statement.
std::vector<std::string> full_lines(const history::Write& write);
// The same for a short request. Of a long one, such as an import, only the statements that match, and a line that says
// so. First, for a terminal: excerpts of five statements. All: every statement, or of a long one every match.
enum class Matches : bool { First, All };
std::vector<std::string> brief_lines(const history::Write& write, const RE2& pattern, Matches shown = Matches::First);

std::string list_text(const history::WriteList& list);  // without a final line feed

// Comments for the end of a line, or nothing.
std::string author_comment(const pb::Author& author);
std::string comments_on(const std::vector<history::Write>& writes, std::size_t which);

}  // namespace rq::app
