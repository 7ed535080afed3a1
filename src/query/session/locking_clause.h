// FOR UPDATE and its relatives, which SQLite does not know. A session removes them, and the leader takes the locks.
// Pure; any text is accepted.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "command/command.pb.h"

namespace rq::session {

enum class Locking : std::uint8_t { None, Waits, NoWait };

// Finds FOR UPDATE, FOR NO KEY UPDATE, FOR SHARE and FOR KEY SHARE, with OF, NOWAIT or SKIP LOCKED, in one statement.
// Text that SQLite would accept has none.
Locking locking_of(std::string_view statement);
pb::Statement::Locking locking_details(std::string_view statement);  // of one that has such a clause
// Overwrites them with spaces, so that offsets in errors stay valid.
void erase_locking_clauses(std::string& statement);

}  // namespace rq::session
