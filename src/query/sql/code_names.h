// Names of SQLite's result codes, as sqlite3.h spells them. Pure.
#pragma once

#include <sqlite3.h>

#include <string_view>

namespace rq::sql {

// Of an extended code or a primary one; of what this version doesn't know the primary one's. Never empty.
std::string_view code_name(int code);
// The inverse; SQLITE_ERROR for an unknown name.
int code_named(std::string_view name);

// An extended code of our own: the results of a request exceed their limit.
inline constexpr int kResultTooLarge = SQLITE_TOOBIG | (0x7f << 8);

}  // namespace rq::sql
