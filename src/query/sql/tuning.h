// PRAGMAs that tune one connection and nothing else. Programs and dumps begin with them; here every node tunes its
// connections itself, so they are taken, change nothing, and answer what SQLite answers.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace rq::sql {

// None: `PRAGMA name = value` is none of these. Else a text that answers in its stead; empty: SQLite answers nothing
// either.
std::optional<std::string> tuning_answer(std::string_view name, std::string_view value);

// As sqlite3GetBoolean reads it.
bool pragma_truth(std::string_view value);

// The error of a PRAGMA that is refused; empty: there is nothing special to say.
std::string_view why_refused(std::string_view pragma);

}  // namespace rq::sql
