// What SQLite's own check of a file says about it: damage, or only content that the file's program let in.
//
// PRAGMA quick_check also tells of rows that break a constraint, and of full-text indexes that don't fit their table:
// they were stored so, each statement that meets them says so itself, and they are the same on all nodes. And it gives
// up where a table needs a collation, a function, a tokenizer or a module that only the program has that made the file:
// pages can be judged without.
#pragma once

#include <string>

#include "base/result.h"
#include "sql/connection.h"

namespace rq::sql {

struct Soundness {
  std::string damage;  // empty: none was found
  std::string remark;  // the first other thing that was told of
};

// Of the main database, on a connection that is used for nothing else afterwards: it gets stand-ins for what it lacks,
// and ignores CHECKs. Reads the whole file; memory is bounded. `budget` stops it: Errc::Timeout (its deadline),
// Canceled. Else Io, Internal.
Result<Soundness> check_soundness(Connection& connection, const Budget& budget);

// Compiles one of SQLite's checks. A function that the schema needs and the connection lacks returns NULL from now on,
// and such a collation compares bytes.
Result<Statement> prepare_with_stand_ins(Connection& connection, const char* pragma);

}  // namespace rq::sql
