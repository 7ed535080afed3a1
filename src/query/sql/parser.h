// What SQLite's parser says of a text, asked on an empty database: names that are missing there are not its fault.
// Nothing runs, and PRAGMAs that act when they are compiled don't. Any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace rq::sql {

// Of the first statement that can't be parsed, in SQLite's words.
std::optional<std::string> syntax_error(std::string_view text);

// The text may yet become a statement when more follows. For a person who types it line by line.
bool wants_more(std::string_view text);

}  // namespace rq::sql
